"""Gang scheduling kinds: PodGroup, CompositePodGroup, and the Workload that holds their templates."""

from __future__ import annotations

from kschedctl.objects.meta import Condition, Int32, KubeObject, TopLevel
from kschedctl.objects.pod import PodResourceClaim, PodResourceClaimStatus


class BasicPolicy(KubeObject, frozen=True):
    """The policy under which a group's pods need not be scheduled together."""


class GangPolicy(KubeObject, frozen=True):
    """At least `minCount` members are scheduled together, or none is."""

    min_count: Int32 = 0


class PodGroupPolicy(KubeObject, frozen=True):
    """The scheduling policy of a PodGroup. Exactly one field is set."""

    basic: BasicPolicy | None = None
    gang: GangPolicy | None = None


class TopologyConstraint(KubeObject, frozen=True):
    """Requires all members to run on nodes with the same value of a label."""

    key: str = ""


class SchedulingConstraints(KubeObject, frozen=True):
    """Where a group may be placed."""

    topology: tuple[TopologyConstraint, ...] = ()


class Single(KubeObject, frozen=True):
    """The disruption mode in which a group's members are disrupted individually."""


class Together(KubeObject, frozen=True):
    """The disruption mode in which a group is disrupted as a whole."""


class DisruptionMode(KubeObject, frozen=True):
    """Whether preemption evicts a group's pods individually or together. Exactly one field is set."""

    single: Single | None = None
    all: Together | None = None


class WorkloadTemplateReference(KubeObject, frozen=True):
    """The Workload template that a group was created from. Informational only."""

    workload_name: str = ""
    template_name: str = ""
    pod_group_template_name: str = ""


class PodGroupTemplateReference(KubeObject, frozen=True):
    """The 1.36 form of the template reference."""

    workload: WorkloadTemplateReference | None = None


class GroupSpec(KubeObject, frozen=True):
    """The spec fields common to PodGroup and CompositePodGroup."""

    scheduling_constraints: SchedulingConstraints | None = None
    disruption_mode: DisruptionMode | str | None = None
    """A string in 1.36: `Pod` or `PodGroup`."""
    priority_class_name: str = ""
    priority: Int32 | None = None
    preemption_policy: str | None = None
    workload_ref: WorkloadTemplateReference | None = None
    parent_composite_pod_group_name: str | None = None

    @property
    def topology_key(self) -> str | None:
        """The label whose value all members' nodes must share."""
        constraints = self.scheduling_constraints
        return constraints.topology[0].key if constraints and constraints.topology else None

    @property
    def disrupted_together(self) -> bool:
        """Whether preemption must evict either all of the group's pods or none."""
        mode = self.disruption_mode
        return mode.all is not None if isinstance(mode, DisruptionMode) else mode == "PodGroup"


class PodGroupSpec(GroupSpec, frozen=True):
    """`spec` of a pod group."""

    scheduling_policy: PodGroupPolicy = PodGroupPolicy()
    resource_claims: tuple[PodResourceClaim, ...] = ()
    pod_group_template_ref: PodGroupTemplateReference | None = None

    @property
    def min_count(self) -> int | None:
        """How many members must be scheduled together, or None without a gang policy."""
        gang_policy = self.scheduling_policy.gang
        return None if gang_policy is None else gang_policy.min_count


class PodGroupStatus(KubeObject, frozen=True):
    """`status` of a pod group."""

    conditions: tuple[Condition, ...] = ()
    resource_claim_statuses: tuple[PodResourceClaimStatus, ...] = ()


class PodGroup(TopLevel, frozen=True):
    """Pods that are scheduled in one cycle. Each references the group in `spec.schedulingGroup`."""

    spec: PodGroupSpec = PodGroupSpec()
    status: PodGroupStatus = PodGroupStatus()


class CompositeGangPolicy(KubeObject, frozen=True):
    """At least `minGroupCount` child groups are scheduled together, or none is."""

    min_group_count: Int32 = 0


class CompositePolicy(KubeObject, frozen=True):
    """The scheduling policy of a CompositePodGroup. Exactly one field is set."""

    basic: BasicPolicy | None = None
    gang: CompositeGangPolicy | None = None


class CompositePodGroupSpec(GroupSpec, frozen=True):
    """`spec` of a composite pod group."""

    scheduling_policy: CompositePolicy = CompositePolicy()

    @property
    def min_group_count(self) -> int | None:
        """How many child groups must be scheduled together, or None without a gang policy."""
        gang_policy = self.scheduling_policy.gang
        return None if gang_policy is None else gang_policy.min_group_count


class CompositePodGroup(TopLevel, frozen=True):
    """Groups that are scheduled in one cycle. Each references this group as its parent."""

    spec: CompositePodGroupSpec = CompositePodGroupSpec()


class WorkloadPodGroup(KubeObject, frozen=True):
    """A 1.35 gang, which is defined inside its Workload."""

    name: str = ""
    policy: PodGroupPolicy = PodGroupPolicy()


class WorkloadSpec(KubeObject, frozen=True):
    """`spec` of a Workload. It holds the groups in 1.35, and group templates in later versions."""

    pod_groups: tuple[WorkloadPodGroup, ...] = ()
    pod_group_templates: tuple[dict[str, object], ...] = ()
    """Validated here, but used only by controllers."""
    composite_pod_group_templates: tuple[dict[str, object], ...] = ()
    """Also only validated. These templates can be nested."""

    unread_fields = "controllerRef"


class Workload(TopLevel, frozen=True):
    """The object that controllers create groups from. Only kube-scheduler 1.35 reads it."""

    spec: WorkloadSpec = WorkloadSpec()
