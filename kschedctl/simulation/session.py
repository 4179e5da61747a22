"""A loaded cluster with its scheduler. Every command starts from one."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from copy import copy
from functools import cached_property, partial
from typing import Final

from msgspec.structs import replace

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.admission.chain import Admission
from kschedctl.admission.context import AdmissionContext
from kschedctl.admission.gates import AdmissionGates, GroupGates
from kschedctl.admission.invalid import Invalid
from kschedctl.autoscaling.cluster_autoscaler.detection import has_cluster_autoscaler
from kschedctl.autoscaling.settings import Autoscaling, LoadedCluster
from kschedctl.cluster.build import build_cluster
from kschedctl.cluster.group_members import GroupMembers
from kschedctl.cluster.mutation.mutator import PodMutator
from kschedctl.cluster.pod_classes import PodClasses
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.cluster.store import ObjectStore
from kschedctl.extenders.call import Transport
from kschedctl.framework.configuration import SchedulerConfiguration
from kschedctl.framework.versions import FeatureGates
from kschedctl.objects.core import LimitRange, PriorityClass, RuntimeClass
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.platforms import FARGATE_SCHEDULER
from kschedctl.objects.pod import Pod
from kschedctl.objects.pod_requests import ResizeRules
from kschedctl.objects.resource import ResourceClaim
from kschedctl.objects.well_known import REGION, ZONE
from kschedctl.scheduling.cycle import Scheduler
from kschedctl.scheduling.decision import Decision
from kschedctl.scheduling.options import SchedulingOptions
from kschedctl.simulation.kubelet import Kubelet
from kschedctl.simulation.quota import QuotaLedger

_COPIED_LABELS: Final = (REGION, ZONE)
"""Node labels that the API server copies to a pod when it is bound."""
_READ_BY_ADMISSION: Final = (PriorityClass, RuntimeClass, LimitRange)


class Session:
    """A scheduler and its cache of a cluster.

    Args:
        objects: All cluster objects.
        configuration: The profiles, version and feature gates.
        options: Choices that kube-scheduler leaves open, such as tie-breaking.
        like: A session with the same scheduler and mostly the same objects, whose pod records are reused.
        missing_classes_refuse: Whether to reject a new pod whose PriorityClass or RuntimeClass is missing.
        looked_at: The snapshot time in Unix nanoseconds, if known.
        transport: Sends requests to extenders. If None, no extender is called.
        mutator: Predicts webhooks and platform admission. If None, new pods get only built-in admission.
        autoscaling: Whether and how node autoscalers act. By default, they do not.

    Attributes:
        objects: The objects as loaded.
        cluster: The scheduler's cache.
        scheduler: The scheduler.
        admission: Admits new pods.
        loaded_pods: The pods as loaded.
        quotas: The ResourceQuota usage.
        kubelet: Admits pods that set `spec.nodeName`.
        in_transaction: Whether a transaction is open.
    """

    def __init__(
        self,
        objects: Sequence[TopLevel],
        configuration: SchedulerConfiguration,
        options: SchedulingOptions | None = None,
        like: Session | None = None,
        *,
        missing_classes_refuse: bool = True,
        looked_at: int | None = None,
        transport: Transport | None = None,
        mutator: PodMutator | None = None,
        autoscaling: Autoscaling | None = None,
    ) -> None:
        self.objects, self.mutator = objects, mutator
        self.autoscaling = autoscaling or Autoscaling(LoadedCluster(objects))
        gates = configuration.gates
        context = admission_context(objects, gates, missing_classes_refuse=missing_classes_refuse)
        self.admission: Admission
        self.cluster: ClusterState
        known: Mapping[int, PodRecord] | None
        if like is not None and like.admission.context == context:
            self.admission, classes, known = like.admission, like.cluster.pods.classes, like._records
        else:
            self.admission, known = Admission(context), None
            classes = PodClasses(resize_rules(gates))
        self.scheduler_names = frozenset(profile.scheduler_name for profile in configuration.profiles)
        self.cluster = build_cluster(
            objects,
            self.admission,
            classes,
            known,
            self.scheduler_names,
            gated_are_nominated=configuration.version.facts.gated_pods_are_nominated,
        )
        self.cluster.looked_at = looked_at
        if gates.enabled("PodTopologyLabelsAdmission"):
            self.cluster.copied_labels = _COPIED_LABELS
        if self.cluster.objects.all(ResourceClaim):
            _hear_of_removals(self.cluster)
        GroupMembers.of(self.cluster)
        self.scheduler = _scheduler(configuration, options, transport)
        self._other_scheduler: Scheduler | None = None
        self.in_transaction = False
        self.loaded_pods = self.cluster.pods.records[:]
        self._loaded = len(self.loaded_pods)
        self.quotas = QuotaLedger(self.cluster, self.loaded_pods)
        self.kubelet = Kubelet(configuration)

    def __getstate__(self) -> dict[str, object]:
        """Return the state to pickle. Omit `_records`, whose `id()` keys are process-specific."""
        return {name: value for name, value in vars(self).items() if name != "_records"}

    def with_objects(self, objects: Sequence[TopLevel], options: SchedulingOptions) -> Session:
        """Return a session for other objects with the same configuration, reusing the records of unchanged pods."""
        refuse = self.admission.context.missing_classes_refuse
        return Session(
            objects,
            self.scheduler.configuration,
            options,
            like=self,
            missing_classes_refuse=refuse,
            looked_at=self.cluster.looked_at,
            transport=self.scheduler.transport,
            mutator=self.mutator,
            autoscaling=self.autoscaling,
        )

    def scheduler_asking(self, *, every_failure: bool) -> Scheduler:
        """Return a scheduler that runs every filter on every node, or one that stops at a node's first failure."""
        if self.scheduler.options.every_failure == every_failure:
            return self.scheduler
        if self._other_scheduler is None:
            options = replace(self.scheduler.options, every_failure=every_failure)
            self._other_scheduler = _scheduler(
                self.scheduler.configuration, options, self.scheduler.transport
            )
        return self._other_scheduler

    def with_scheduler(self, scheduler: Scheduler) -> Session:
        """Return a view of the same cache with another scheduler."""
        view = copy(self)
        view.scheduler, view._other_scheduler = scheduler, None
        return view

    def with_autoscaling(self, settings: Autoscaling | None) -> Session:
        """Return a view of the same cache with other autoscaler settings. None turns autoscaling off."""
        view = copy(self)
        view.autoscaling = settings or replace(self.autoscaling, enabled=False)
        return view

    @property
    def has_autoscaler(self) -> bool:
        """Whether the input shows a node autoscaler."""
        return has_cluster_autoscaler(self.autoscaling) or bool(self.cluster.objects.all(NodePool))

    def set_objects(self, objects: ObjectStore) -> None:
        """Replace everything that is neither a node nor a pod. The cluster's journal undoes it."""
        members = GroupMembers.of(self.cluster)
        if any(objects.all(kind) != self.cluster.objects.all(kind) for kind in _READ_BY_ADMISSION):
            gates, refuse = self.scheduler.configuration.gates, self.admission.context.missing_classes_refuse
            self.cluster.journal.record(partial(setattr, self, "admission", self.admission), seen=False)
            self.admission = Admission(admission_context(list(objects), gates, missing_classes_refuse=refuse))
        self.cluster.set_objects(objects)
        if objects.all(ResourceClaim):
            _hear_of_removals(self.cluster)
        # A new index would count deleted pods as members again.
        self.cluster.extension(GroupMembers, lambda _: members)
        self.cluster.on_removal(members.leave)

    def admit(self, pod: Pod, *, existing: bool = False) -> AdmittedPod | Invalid:
        """Run admission on a new pod. `existing` means that its spec comes from a pod that was admitted before."""
        if self.mutator is not None:
            return self.mutator.admit(
                pod, self.admission, self.cluster.objects, self.scheduler_names, existing=existing
            )
        return self.admission.admit_existing(pod) if existing else self.admission.admit_candidate(pod)

    def runs_on_fargate(self, pod: AdmittedPod) -> bool:
        """Return whether a pod gets its own Fargate node instead of going through kube-scheduler."""
        named = pod.spec.scheduler_name == FARGATE_SCHEDULER and FARGATE_SCHEDULER not in self.scheduler_names
        return named and self.mutator is not None and self.mutator.has_fargate

    def enter(self, pod: Pod) -> PodRecord | Invalid:
        """Admit a hypothetical pod and add it to the pod table, unbound."""
        admitted = self.admit(pod)
        return admitted if isinstance(admitted, Invalid) else self.cluster.add_pod(admitted)

    def enter_pending(self, pod: Pod) -> PodRecord | Invalid:
        """Like `enter`, but make the pod's nominated node, if any, visible to other pods."""
        admitted = self.admit(pod)
        return admitted if isinstance(admitted, Invalid) else self.cluster.add_pending(admitted)

    def find(self, namespace: str, name: str) -> PodRecord | None:
        """Return a running or pending pod of the loaded cluster, or None."""
        found = self._by_name.get((namespace, name))
        return None if found is None else self.cluster.pods.records[found]

    @cached_property
    def _by_name(self) -> dict[tuple[str, str], int]:
        records = self.cluster.pods.records[: self._loaded]
        return {(record.namespace, record.name): record.id for record in records}

    @cached_property
    def _records(self) -> dict[int, PodRecord]:
        """The records of loaded pods by `id()` of their API objects, for reuse in `with_objects`."""
        return {
            id(source): record
            for record in self.cluster.pods.records[: self._loaded]
            # Skip pods that were bound since loading, because binding can add labels.
            if (source := record.pod.source) is not None and record.pod.metadata is source.metadata
        }

    def pending(self) -> list[PodRecord]:
        """Return the loaded pods that are unbound and have no `spec.nodeName`, in order of arrival."""
        unbound = (self.cluster.pods.node[: self._loaded] < 0).nonzero()[0].tolist()
        return [r for index in unbound if not (r := self.cluster.pods.records[index]).pod.node_name]

    @cached_property
    def deferred_resizes(self) -> list[PodRecord]:
        """The loaded pods that kube-scheduler would queue for a deferred resize, highest priority first."""
        names = {name for name, framework in self.scheduler.frameworks.items() if framework.queues_resizes}
        records = [
            record
            for record in (self.loaded_pods if names else ())
            if record.pod.status.conditions
            and record.pod.awaits_resize_evaluation
            and record.pod.spec.scheduler_name in names
            and record.pod.node_name in self.cluster.nodes.row_of
            and not record.pod.is_terminating
        ]
        return sorted(records, key=lambda record: -record.priority)

    @property
    def entered(self) -> list[PodRecord]:
        """The pods added since the cluster was loaded."""
        return self.cluster.pods.records[self._loaded :]

    @contextmanager
    def deciding(self, pod: PodRecord) -> Iterator[Decision]:
        """Yield the decision for one pod. A running pod is removed from its node for the duration of the block.

        Read the decision's messages inside the block, because they are built from the current cluster state.
        """
        start = self.cluster.mark()
        if self.cluster.pods.node[pod.id] >= 0:
            self.cluster.remove(pod.id)
            pod = placed_anew(pod)
        try:
            yield self.scheduler.decide(pod, self.cluster)
        finally:
            self.cluster.undo_to(start)


def _hear_of_removals(cluster: ClusterState) -> None:
    """Release ResourceClaims whenever a pod is removed. The device code is imported only if claims exist."""
    from kschedctl.dra.cluster_devices import ClusterDevices

    ClusterDevices.of(cluster)


def placed_anew(record: PodRecord) -> PodRecord:
    """Return a pod as it was before it was bound."""
    pod = record.pod
    status = pod.status
    if status.node_allocatable_resource_claim_statuses or status.extra_node_allocatable_resources:
        status = replace(
            status, node_allocatable_resource_claim_statuses=(), extra_node_allocatable_resources=()
        )
    unbound = AdmittedPod(pod.metadata, pod.spec, status, "", pod.source)
    return PodRecord(record.id, unbound, record.pod_class)


def resize_rules(gates: FeatureGates) -> ResizeRules | None:
    """Return how a pod's status affects its requests, or None if it does not."""
    if not gates.enabled("InPlacePodVerticalScaling"):
        return None
    return replace(
        gates.version.facts.requests,
        pod_level=gates.enabled("InPlacePodLevelResourcesVerticalScaling"),
        by_whole_pod=gates.version.facts.in_use_by_whole_pod,
        devices=gates.enabled("DRANodeAllocatableResources"),
    )


def _scheduler(
    configuration: SchedulerConfiguration, options: SchedulingOptions | None, transport: Transport | None
) -> Scheduler:
    """Create the scheduler, with plugin timing if the options request it."""
    if options is None or options.timings is None:
        return Scheduler(configuration, options, transport)
    from kschedctl.scheduling.measured import MeasuredScheduler

    return MeasuredScheduler(configuration, options, transport, options.timings)


def admission_context(
    objects: Sequence[TopLevel], gates: FeatureGates, *, missing_classes_refuse: bool = True
) -> AdmissionContext:
    """Collect the cluster objects and feature gates that admission reads."""
    objects = [obj for obj in objects if type(obj) is not Pod]
    return AdmissionContext.of(
        AdmissionGates.of(gates.enabled, gates.version.facts.admission, _group_gates(gates)),
        priority_classes=[o for o in objects if isinstance(o, PriorityClass)],
        runtime_classes=[o for o in objects if isinstance(o, RuntimeClass)],
        limit_ranges=[o for o in objects if isinstance(o, LimitRange)],
        missing_classes_refuse=missing_classes_refuse,
    )


def _group_gates(gates: FeatureGates) -> GroupGates:
    priority = gates.version.facts.group_priority_gate
    return GroupGates(
        priority=bool(priority) and gates.enabled(priority),
        preemption_policy=gates.enabled("PodGroupPreemptionPolicy"),
        topology=gates.enabled("TopologyAwareWorkloadScheduling"),
        claims=gates.enabled("DRAWorkloadResourceClaims"),
        composite=gates.enabled("CompositePodGroup"),
    )
