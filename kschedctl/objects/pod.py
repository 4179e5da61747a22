"""Pods: the fields of `spec` and `status` that scheduling, preemption or admission read."""

from collections.abc import Callable, Iterator
from typing import Final, Self

from msgspec.structs import force_setattr, replace

from kschedctl.objects.constraints import Affinity, PodAffinity, Toleration, TopologySpreadConstraint
from kschedctl.objects.containers import Container, ResourceRequirements
from kschedctl.objects.meta import Condition, Int32, Int64, KubeObject, ObjectMeta, RawQuantity, ResourceList, TopLevel
from kschedctl.objects.pod_volumes import Volume
from kschedctl.objects.workload_output import POST_START_ERROR, without_workload_output

DEFAULT_GRACE_SECONDS: Final = 30
TERMINAL_PHASES: Final = ("Succeeded", "Failed")
STARTING_REASONS: Final = ("ContainerCreating", "PodInitializing")
"""The waiting reasons of a container that is starting normally."""
CRASH_REASONS: Final = ("CrashLoopBackOff", "Error", "OOMKilled")
"""What a container that keeps crashing shows. For part of each backoff, its state is still that of its last exit."""


class SchedulingGate(KubeObject, frozen=True):
    """A gate that keeps a pod out of the queue."""

    name: str = ""


class PodSchedulingGroup(KubeObject, frozen=True):
    """`spec.schedulingGroup`: the gang that a pod belongs to."""

    pod_group_name: str = ""


class WorkloadReference(KubeObject, frozen=True):
    """`spec.workloadRef`, the 1.35 predecessor of `schedulingGroup`."""

    name: str = ""
    pod_group: str = ""
    pod_group_replica_key: str = ""


class PodResourceClaim(KubeObject, frozen=True):
    """An entry of `spec.resourceClaims`."""

    name: str = ""
    resource_claim_name: str | None = None
    resource_claim_template_name: str | None = None


class PodSpec(KubeObject, frozen=True):
    """`spec` of a pod."""

    node_name: str = ""
    scheduler_name: str = ""
    priority: Int32 | None = None
    priority_class_name: str = ""
    preemption_policy: str | None = None
    containers: tuple[Container, ...] = ()
    init_containers: tuple[Container, ...] = ()
    overhead: ResourceList = {}
    resources: ResourceRequirements | None = None
    node_selector: dict[str, str] | None = None
    affinity: Affinity | None = None
    tolerations: tuple[Toleration, ...] = ()
    topology_spread_constraints: tuple[TopologySpreadConstraint, ...] = ()
    scheduling_gates: tuple[SchedulingGate, ...] = ()
    scheduling_group: PodSchedulingGroup | None = None
    workload_ref: WorkloadReference | None = None
    volumes: tuple[Volume, ...] = ()
    resource_claims: tuple[PodResourceClaim, ...] = ()
    runtime_class_name: str | None = None
    host_network: bool = False
    host_users: bool | None = None
    restart_policy: str = ""
    termination_grace_period_seconds: Int64 | None = None
    active_deadline_seconds: Int64 | None = None
    hostname: str = ""
    subdomain: str = ""
    service_account_name: str = ""

    unread_fields = (
        "automountServiceAccountToken dnsConfig dnsPolicy enableServiceLinks ephemeralContainers "
        "evictionResponders hostAliases hostIPC hostPID hostnameOverride "
        "imagePullSecrets os podNetwork readinessGates securityContext serviceAccount "
        "setHostnameAsFQDN shareProcessNamespace"
    )

    @property
    def pod_group(self) -> str:
        """The name of the pod's group, or an empty string."""
        if self.scheduling_group is not None:
            return self.scheduling_group.pod_group_name
        return self.workload_ref.pod_group if self.workload_ref is not None else ""

    def indexed_containers(self) -> Iterator[tuple[str, int, Container]]:
        """Yield the containers and then the init containers, each with its list's field name and its index."""
        for field_name, containers in (("containers", self.containers), ("initContainers", self.init_containers)):
            for index, container in enumerate(containers):
                yield field_name, index, container

    @property
    def all_containers(self) -> tuple[Container, ...]:
        """The init containers, followed by the containers."""
        return (*self.init_containers, *self.containers)

    @property
    def claim_names(self) -> list[str]:
        """The PVCs that its volumes name, which excludes those of ephemeral volumes."""
        return [source.claim_name for volume in self.volumes if (source := volume.persistent_volume_claim)]

    @property
    def anti_affinity(self) -> PodAffinity:
        """`affinity.podAntiAffinity`, which has no terms if it is unset."""
        return (self.affinity.pod_anti_affinity if self.affinity else None) or PodAffinity()

    def memory_limit_of(self, container_name: str) -> RawQuantity | None:
        """Return a container's own memory limit, if it has one."""
        containers = (container for container in self.all_containers if container.name == container_name)
        return next((container.resources.limits.get("memory") for container in containers), None)

    def map_containers(self, transform: Callable[[Container], Container]) -> Self:
        """Return the spec with `transform` applied to its containers and init containers."""
        containers = map(transform, self.containers)
        init_containers = map(transform, self.init_containers)
        return replace(self, containers=tuple(containers), init_containers=tuple(init_containers))


class ContainerStateWaiting(KubeObject, frozen=True):
    """`state.waiting` of a container. Its message is untrusted text."""

    reason: str = ""
    message: str = ""

    def __post_init__(self) -> None:
        if self.reason.startswith(POST_START_ERROR):  # older kubelets append the hook's error
            force_setattr(self, "reason", POST_START_ERROR)
        force_setattr(self, "message", without_workload_output(self.reason, self.message))


class ContainerStateTerminated(KubeObject, frozen=True):
    """`state.terminated` of a container. Its message is never read, since the container can write anything there."""

    reason: str = ""
    exit_code: Int32 = 0


class ContainerStateRunning(KubeObject, frozen=True):
    """`state.running` of a container. Only its presence is read."""


class ContainerState(KubeObject, frozen=True):
    """`state` of a container."""

    waiting: ContainerStateWaiting | None = None
    running: ContainerStateRunning | None = None
    terminated: ContainerStateTerminated | None = None


class ContainerStatus(KubeObject, frozen=True):
    """A container's actual resources, and why it waits or has ended.

    Only a crash loop keeps its `restart_count`, so that healthy replicas stay equivalent.
    """

    name: str = ""
    resources: ResourceRequirements | None = None
    allocated_resources: ResourceList = {}
    state: ContainerState | None = None
    last_state: ContainerState = ContainerState()
    restart_count: Int32 = 0

    def __post_init__(self) -> None:
        if self.restart_count and self.waiting_reason != "CrashLoopBackOff":
            force_setattr(self, "restart_count", 0)

    @property
    def is_running(self) -> bool:
        """Whether `state.running` is set."""
        return self.state is not None and self.state.running is not None

    @property
    def waiting_reason(self) -> str:
        """`state.waiting.reason`, or "" if the container is not waiting."""
        return self.state.waiting.reason if self.state and self.state.waiting else ""

    @property
    def failure_reason(self) -> str:
        """The waiting reason, unless the container is starting normally."""
        return "" if (reason := self.waiting_reason) in STARTING_REASONS else reason

    @property
    def has_crashed_again(self) -> bool:
        """Whether the container has just failed, as it did the time before."""
        exits = (self.state.terminated if self.state else None, self.last_state.terminated)
        return all(terminated is not None and terminated.reason in CRASH_REASONS for terminated in exits)

    @property
    def last_exit(self) -> ContainerStateTerminated | None:
        """How the container last ended, unless it has completed and is not being restarted."""
        terminated = (self.state.terminated if self.state else None) or self.last_state.terminated
        is_failure = terminated and (terminated.exit_code or terminated.reason == "OOMKilled" or self.failure_reason)
        return terminated if is_failure else None


class PodResourceClaimStatus(KubeObject, frozen=True):
    """The claim generated for an entry of `spec.resourceClaims`."""

    name: str = ""
    resource_claim_name: str | None = None


class ExtendedResourceMapping(KubeObject, frozen=True):
    """Maps a container's extended resource to a request in the generated ResourceClaim."""

    container_name: str = ""
    resource_name: str = ""
    request_name: str = ""


class ExtendedResourceClaimStatus(KubeObject, frozen=True):
    """The claim that backs the pod's extended resources."""

    resource_claim_name: str = ""
    request_mappings: tuple[ExtendedResourceMapping, ...] = ()


class NodeAllocatableMapped(KubeObject, frozen=True):
    """The amount of a node resource that a ResourceClaim's devices represent."""

    name: str = ""
    quantity: RawQuantity | None = None


class NodeAllocatableOverheadOfClaim(KubeObject, frozen=True):
    """The additional node resource overhead of a ResourceClaim's devices."""

    name: str = ""
    per_pod: RawQuantity | None = None
    per_container: RawQuantity | None = None


class NodeAllocatableClaimStatus(KubeObject, frozen=True):
    """Node resources consumed through one ResourceClaim (feature gate DRANodeAllocatableResources)."""

    resource_claim_name: str = ""
    containers: tuple[str, ...] = ()
    resources: ResourceList = {}
    """Used in 1.36. Replaced by `mapping` and `overhead` in 1.37."""
    mapping: tuple[NodeAllocatableMapped, ...] = ()
    overhead: tuple[NodeAllocatableOverheadOfClaim, ...] = ()


class ExtraNodeResources(KubeObject, frozen=True):
    """Node resources that devices add to a container or, if the name is empty, to the whole pod."""

    container_name: str = ""
    requests: ResourceList = {}
    limits: ResourceList = {}


class PodStatus(KubeObject, frozen=True):
    """`status` of a pod."""

    phase: str = ""
    nominated_node_name: str = ""
    start_time: str | None = None
    conditions: tuple[Condition, ...] = ()
    container_statuses: tuple[ContainerStatus, ...] = ()
    init_container_statuses: tuple[ContainerStatus, ...] = ()
    resources: ResourceRequirements | None = None
    allocated_resources: ResourceList = {}
    resource_claim_statuses: tuple[PodResourceClaimStatus, ...] = ()
    extended_resource_claim_status: ExtendedResourceClaimStatus | None = None
    node_allocatable_resource_claim_statuses: tuple[NodeAllocatableClaimStatus, ...] = ()
    extra_node_allocatable_resources: tuple[ExtraNodeResources, ...] = ()
    """Replaces `node_allocatable_resource_claim_statuses` in 1.38."""
    reason: str = ""
    """Why the kubelet rejected or evicted the pod, such as `OutOfcpu`."""
    message: str = ""
    """The kubelet's words for `reason`. A snapshot keeps them only for a pod that it evicted or rejected."""
    kschedctl_ready_time: str | None = None
    """When the pod of a ReplicaSet last became ready, if that was long after `start_time`."""

    @property
    def all_container_statuses(self) -> tuple[ContainerStatus, ...]:
        """The statuses of the init containers, followed by those of the containers."""
        return (*self.init_container_statuses, *self.container_statuses)


class Pod(TopLevel, frozen=True):
    """A pod, existing or hypothetical."""

    spec: PodSpec = PodSpec()
    status: PodStatus = PodStatus()

    @property
    def uid(self) -> str:
        """`metadata.uid`, or `namespace/name` if unset."""
        return self.metadata.uid or self.full_name

    @property
    def priority(self) -> int:
        """`spec.priority`, or 0 if unset."""
        return self.spec.priority or 0

    @property
    def is_terminal(self) -> bool:
        """Whether the pod has succeeded or failed. The scheduler ignores such pods."""
        return self.status.phase in TERMINAL_PHASES

    @property
    def is_terminating(self) -> bool:
        """Whether deletion has begun. The pod still occupies its resources."""
        return self.metadata.deletion_timestamp is not None


class PodTemplateSpec(KubeObject, frozen=True):
    """The pod template of a workload."""

    metadata: ObjectMeta = ObjectMeta()
    spec: PodSpec = PodSpec()
    kschedctl_digest: str = ""
    """Our digest of the fields that are not kept (see `template_digest`). Empty if it is unknown."""
    kschedctl_references: tuple[str, ...] = ()
    """The ConfigMaps and Secrets that the pods of a cluster's workload require. See `references.stored_form`."""
    kschedctl_security: str = ""
    """What Pod Security admission reads of a cluster's workload (see `security_fields`). Empty if it is unknown."""
    kschedctl_no_host_data: bool = False
    """Whether its hostPath volumes are known to hold no data of the workload (see `host_paths`)."""
