"""Fill in what the kubelet and the controllers would have added to handwritten cluster objects.

Objects from an API server stay as they are, because there a missing field is evidence.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import reduce
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import default_node, default_pod_spec, with_defaults
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.scheduler.volumes.claims import is_fully_bound, requested_storage, volume_capacity
from kschedctl.control_plane.workloads import WORKLOAD_TYPES, Workload, WorkloadKey, replica_count, workload_key
from kschedctl.control_plane.workloads.daemon_set import daemon_pod_spec, should_run_on
from kschedctl.control_plane.workloads.job import concurrent_pods
from kschedctl.control_plane.workloads.paused_deployments import is_paused
from kschedctl.objects.apps import CronJob, DaemonSet, Deployment, Job, ReplicaSet, StatefulSet
from kschedctl.objects.core import PodDisruptionBudget
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.pod_requests import pod_requests
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim, PersistentVolumeStatus
from kschedctl.objects.well_known import ARCH, HOSTNAME, NOT_READY_TAINT, OS, UNREACHABLE_TAINT
from kschedctl.products.add_on_versions import ADD_ONS
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Store, pod_key
from kschedctl.sources.snapshots.snapshot import Header

MAX_SUPPLIED_PODS: Final = 2_000
"""Every command pays for scheduling them. Beyond this, their absence is reported instead."""
_KUBELET_MAX_PODS: Final = "110"
_PLATFORM_LABELS: Final = {OS: "linux", ARCH: "amd64"}
TAINT_BY_CONDITION: Final = {
    ("Ready", "False"): NOT_READY_TAINT,
    ("Ready", "Unknown"): UNREACHABLE_TAINT,
    ("MemoryPressure", "True"): "node.kubernetes.io/memory-pressure",
    ("DiskPressure", "True"): "node.kubernetes.io/disk-pressure",
    ("PIDPressure", "True"): "node.kubernetes.io/pid-pressure",
    ("NetworkUnavailable", "True"): "node.kubernetes.io/network-unavailable",
}
"""Upstream nodeConditionToTaintKeyStatusMap."""


class SuppliedField(Struct, frozen=True):
    """A field that was filled in: its object, its path, and its value if that is worth showing."""

    owner: WorkloadKey
    path: tuple[str, ...]
    value: str = ""


class Omissions(Struct, frozen=True):
    """What a cluster's input left out.

    Attributes:
        supplied_fields: The fields that were filled in for handwritten objects.
        supplied_pods: How many pods were created for each handwritten workload.
        incomplete_workloads: The workloads without a status that lack pods even so, each with any refusal.
    """

    supplied_fields: Sequence[SuppliedField] = ()
    supplied_pods: Mapping[WorkloadKey, int] = {}
    incomplete_workloads: Mapping[WorkloadKey, str] = {}

    def kept_in(self, manifest: TopLevel) -> TopLevel:
        """Give the manifest of an existing Node the fields that were supplied for it, which an apply would keep."""
        if type(manifest) is not Node:
            return manifest
        node = manifest
        for field in (field for field in self.supplied_fields if field.owner == ("Node", "", manifest.name)):
            node = _with_field(node, field)
        return node


def _with_field(node: Node, field: SuppliedField) -> Node:
    """Set a field unless the node has it. The hostname label has no value of its own, as it is the node's name."""
    match field.path:
        case ("metadata", "labels", label):
            labels = with_defaults(node.metadata.labels, {label: field.value or node.name})
            return replace(node, metadata=replace(node.metadata, labels=labels))
        case ("status", "allocatable", resource):
            allocatable = {resource: field.value, **default_node(node).status.allocatable}
            return replace(node, status=replace(node.status, allocatable=allocatable))
        case _:
            return replace(node, spec=replace(node.spec, taints=(*node.spec.taints, *_missing_condition_taints(node))))


def complete_cluster(
    objects: Sequence[TopLevel], headers: Sequence[Header], make_session: Callable[[Sequence[TopLevel]], Session]
) -> tuple[Sequence[TopLevel], Omissions]:
    """Return the objects as a running cluster would have them, and what that took."""
    cluster = _HandwrittenCluster(objects)
    cluster.register_nodes()
    cluster.bind_volumes()
    if keys := cluster.workloads_to_start():
        cluster.start_workloads(keys, make_session(cluster.objects))
    cluster.compute_pdb_statuses()
    workloads = [obj for obj in objects if type(obj) in WORKLOAD_TYPES]
    # Some exporters strip every status. So did early releases, but their snapshots have all pods.
    is_stripped = not any(map(_has_status, workloads)) and not any(header.is_reduced for header in headers)
    candidates = [workload for workload in workloads if is_stripped or workload.metadata.is_handwritten]
    incomplete = [
        workload_key(workload)
        for workload, _ in missing_pod_counts(candidates, cluster.objects)
        if _takes_capacity(workload) or workload_key(workload) in cluster.refusals
    ]
    refusals = {key: cluster.refusals.get(key, "") for key in incomplete}
    return cluster.objects, Omissions(cluster.fields, cluster.pod_counts, refusals)


class _HandwrittenCluster:
    """A cluster's objects while they are being completed.

    Attributes:
        objects: The objects so far. This is the original sequence until something is filled in.
        fields: The fields that were filled in.
        pod_counts: The number of pods that were created for each workload.
        refusals: Why a workload's other pods were not.
    """

    def __init__(self, objects: Sequence[TopLevel]) -> None:
        self.objects = objects
        self.fields: list[SuppliedField] = []
        self.pod_counts: dict[WorkloadKey, int] = {}
        self.refusals: dict[WorkloadKey, str] = {}
        self._handwritten = [obj for obj in objects if obj.metadata.is_handwritten]

    def register_nodes(self) -> None:
        """Do what the kubelet and the node lifecycle controller do.

        If some nodes state a pod limit or a hostname label, the others may omit it on purpose, and keep lacking it.
        """
        nodes = [obj for obj in self._handwritten if type(obj) is Node]
        stated = {key for node in nodes for key in (*default_node(node).status.allocatable, *node.metadata.labels)}
        registered_nodes = []
        for node in nodes:
            fields = list(_omitted_node_fields(node, stated))
            self.fields += fields
            registered_nodes.append(reduce(_with_field, fields, node))
        self._update(registered_nodes)

    def bind_volumes(self) -> None:
        """Do what the PersistentVolume controller does, except to a PVC that is stated to be Pending or Lost."""
        volumes = [obj for obj in self._handwritten if type(obj) is PersistentVolume]
        claims = [obj for obj in self._handwritten if type(obj) is PersistentVolumeClaim]
        unbound = [claim for claim in claims if claim.status.phase in ("", "Bound") and not is_fully_bound(claim)]
        if not unbound and all(volume.status.phase for volume in volumes):
            return
        from kschedctl.simulation.state.api_state import ApiState
        from kschedctl.simulation.volumes.pvc_binding import bind_claim

        named_volumes = {obj.spec.volume_name for obj in self.objects if type(obj) is PersistentVolumeClaim}
        free_volumes = [
            volume
            for volume in volumes
            if not volume.status.phase and volume.name not in named_volumes
            if volume.spec.claim_ref is None or any(_is_meant_for(volume, claim) for claim in unbound)
        ]
        self._update([replace(volume, status=PersistentVolumeStatus(phase="Available")) for volume in free_volumes])
        self.fields += (
            SuppliedField(WorkloadKey("PersistentVolume", "", volume.name), ("status", "phase"), "Available")
            for volume in free_volumes
        )
        api_state = ApiState(self.objects)
        for claim in unbound:
            volume = api_state.find(PersistentVolume, claim.spec.volume_name)
            if volume is not None and _is_meant_for(volume, claim) and _may_satisfy(volume, claim):
                api_state.put(bind_claim(claim, volume))
            else:
                api_state.sync_claim(claim)
            synced = api_state.find(PersistentVolumeClaim, claim.name, claim.namespace) or claim
            if is_fully_bound(synced):
                self.fields.append(SuppliedField(workload_key(claim), ("status", "phase"), "Bound"))
            elif class_name := synced != claim and synced.spec.storage_class_name:
                self.fields.append(SuppliedField(workload_key(claim), ("spec", "storageClassName"), class_name))
        self.objects = api_state.objects_except({})

    def workloads_to_start(self) -> list[WorkloadKey]:
        """Return the workloads whose pods can be supplied."""
        missing = [
            (workload, count)
            for workload, count in missing_pod_counts(self._handwritten, self.objects)
            # Without a replica count, these may only lend their selector to default topology spreading.
            if not (isinstance(workload, ReplicaSet | StatefulSet) and workload.spec.replicas is None)
        ]
        # The limit counts only the pods whose absence makes the result uncertain.
        reported_count = sum(count for workload, count in missing if _takes_capacity(workload))
        return [workload_key(workload) for workload, _ in missing] if reported_count <= MAX_SUPPLIED_PODS else []

    def start_workloads(self, keys: Sequence[WorkloadKey], session: Session) -> None:
        """Create and schedule the missing pods, given a session of `objects`. No pod of the input is preempted."""
        from kschedctl.simulation.simulator import Simulator
        from kschedctl.simulation.state.api_state import ApiState

        if session.has_autoscaler:  # a DaemonSet may then only describe the overhead of new nodes
            keys = [key for key in keys if key.kind != "DaemonSet"]
        api_state = ApiState(self.objects)
        api_state.admission_inputs = replace(session.admission_inputs, assumes_admitted=True)
        # DaemonSet pods are on a node before any others.
        api_state.scaled_workloads = dict.fromkeys(sorted(keys, key=lambda key: key.kind != "DaemonSet"))
        simulator = Simulator.start(api_state, session, SchedulingOptions(preemption=False), pending=False)
        simulator.settle()
        for tracked_pod in simulator.tasks:
            if tracked_pod.key not in api_state.uncreated_pods and api_state.pod(tracked_pod.key) is not None:
                self.pod_counts[tracked_pod.workload] = self.pod_counts.get(tracked_pod.workload, 0) + 1
            elif tracked_pod.blocked is not None:
                self.refusals.setdefault(tracked_pod.workload, tracked_pod.blocked.text)
        if self.pod_counts:
            # A reported status already counts the pods that the input omits.
            pdbs = [obj for obj in self.objects if type(obj) is PodDisruptionBudget and obj.status.is_reported]
            self.objects = _with_admitted_specs(simulator.objects(), simulator.tasks)
            self._update(pdbs)

    def compute_pdb_statuses(self) -> None:
        """Do what the disruption controller does. Preemption reads only the status."""
        pdbs = [obj for obj in self._handwritten if type(obj) is PodDisruptionBudget and not obj.status.is_reported]
        if not pdbs:
            return
        from kschedctl.simulation.eviction.disruption_budgets import (
            DisruptionBudgets,
            has_scale_subresource,
            split_by_scale,
        )
        from kschedctl.simulation.state.api_state import ApiState

        api_state = ApiState(self.objects)
        computed_pdbs = []
        for state in DisruptionBudgets(api_state).by_names({pdb.full_name for pdb in pdbs}):
            owners = (pod.metadata.controller for pod in split_by_scale(api_state, state)[1] if state.needs_scale)
            # A status would pass for proof that an unknown owner has a scale subresource, or that counting fails.
            if state.expected_pods and all(has_scale_subresource(api_state, owner) for owner in owners if owner):
                computed_pdbs.append(replace(state.source, status=state.status()))
                path = ("status", "disruptionsAllowed")
                self.fields.append(SuppliedField(workload_key(state.source), path, str(state.disruptions_allowed)))
        self._update(computed_pdbs)

    def _update(self, updated_objects: Sequence[TopLevel]) -> None:
        """Replace objects of one kind, and keep their order."""
        if updated_objects:
            kind = type(updated_objects[0])
            by_name = {obj.full_name: obj for obj in updated_objects}
            self.objects = [by_name.get(obj.full_name, obj) if type(obj) is kind else obj for obj in self.objects]


def _with_admitted_specs(objects: list[TopLevel], tracked_pods: Iterable[TrackedPod]) -> list[TopLevel]:
    """Give the pods that stay pending what admission added, since a pod of the input is not admitted again."""
    specs = {pod.key: pod.record.pod.spec for pod in tracked_pods if pod.pending and pod.record}
    return [
        replace(obj, spec=specs[pod_key(obj)]) if type(obj) is Pod and pod_key(obj) in specs else obj
        for obj in objects
    ]


def _omitted_node_fields(node: Node, stated_by_others: set[str]) -> Iterator[SuppliedField]:
    key = WorkloadKey("Node", "", node.name)
    labels = node.metadata.labels
    for label, default in _PLATFORM_LABELS.items():
        if label not in labels:
            yield SuppliedField(key, ("metadata", "labels", label), labels.get(f"beta.{label}") or default)
    if HOSTNAME not in stated_by_others:
        yield SuppliedField(key, ("metadata", "labels", HOSTNAME))
    if "pods" not in stated_by_others:
        pod_limit = node.status.capacity.get("pods", _KUBELET_MAX_PODS)
        yield SuppliedField(key, ("status", "allocatable", "pods"), str(pod_limit))
    yield from (SuppliedField(key, ("spec", "taints"), str(taint)) for taint in _missing_condition_taints(node))


def _missing_condition_taints(node: Node) -> Iterator[Taint]:
    for condition in node.status.conditions:
        key = TAINT_BY_CONDITION.get((condition.type, condition.status))
        is_covered = any(taint.key == key for taint in node.spec.taints) or (
            condition.type == "Ready" and node.is_down
        )
        if key and not is_covered:
            yield Taint(key=key, effect="NoSchedule")


def _is_meant_for(volume: PersistentVolume, claim: PersistentVolumeClaim) -> bool:
    """Return whether a PV that a PVC names is neither released nor reserved for another PVC."""
    reference = volume.spec.claim_ref
    is_own = reference is None or (reference.namespace or "default", reference.name) == (claim.namespace, claim.name)
    return is_own and volume.status.phase not in ("Released", "Failed")


def _may_satisfy(volume: PersistentVolume, claim: PersistentVolumeClaim) -> bool:
    """Compare the size and access modes that a PV states. A PVC that is already bound may be expanding."""
    if claim.status.phase == "Bound" or volume.spec.claim_ref is not None:
        return True
    is_large_enough = not volume.spec.capacity or volume_capacity(volume).nano >= requested_storage(claim).nano
    access_modes = set(volume.spec.access_modes)
    return is_large_enough and (not access_modes or access_modes.issuperset(claim.spec.access_modes))


def missing_pod_counts(candidates: Sequence[TopLevel], objects: Sequence[TopLevel]) -> Iterator[tuple[Workload, int]]:
    """Yield each workload among `candidates` that lacks pods in `objects`, and has no status that says why."""
    workloads = [
        obj
        for obj in candidates
        if isinstance(obj, WORKLOAD_TYPES)
        and not (isinstance(obj, CronJob) or _status_explains_shortfall(obj) or is_paused(obj))
        if not (obj.metadata.controller or obj.metadata.deletion_timestamp)
    ]
    if not workloads:
        return
    store = Store(objects)
    # A finished or rejected pod shows that the controller has acted, and says more than a supplied one would.
    with_ended_pods = {store.workload_of(obj) for obj in objects if type(obj) is Pod and obj.is_terminal}
    for workload in workloads:
        pod_count = len(store.pods_of(workload))
        if workload_key(workload) in with_ended_pods or any(
            map(_status_explains_shortfall, store.replica_sets_of(workload))
        ):
            continue
        if pod_count and not workload.metadata.is_handwritten:  # pods come and go during an export
            continue
        if (missing_count := _desired_count(workload, store) - pod_count) > 0:
            yield workload, missing_count


def _takes_capacity(workload: Workload) -> bool:
    """Return False only for a DaemonSet without requests and host ports."""
    if not isinstance(workload, DaemonSet):
        return True
    spec = default_pod_spec(workload.spec.template.spec)
    return bool(pod_requests(spec)) or any(port.host_port for container in spec.containers for port in container.ports)


def _status_explains_shortfall(workload: Workload) -> bool:
    """Return whether it has a status other than a handwritten claim that all of its pods exist."""
    if isinstance(workload, CronJob) or not _has_status(workload):
        return False
    if not workload.metadata.is_handwritten:
        return True
    if isinstance(workload, DaemonSet):
        status = workload.status  # people copy `desiredNumberScheduled` alone, but no controller writes it alone
        return bool(status.observed_generation) and status.current_number_scheduled < status.desired_number_scheduled
    if isinstance(workload, Job):
        return workload.status.active < max(concurrent_pods(workload), 1)
    return workload.status.replicas < (replica_count(workload) or 0)


def _has_status(workload: TopLevel) -> bool:
    """Return whether the input has anything that a workload's controller reported."""
    status = getattr(workload, "status", None)
    return status is not None and status != type(status)()


def _desired_count(workload: Workload, store: Store) -> int:
    if isinstance(workload, DaemonSet):
        spec = daemon_pod_spec(workload)
        return sum(should_run_on(spec, node) for node in store.nodes)
    if isinstance(workload, Job):
        return 0 if workload.spec.suspend else concurrent_pods(workload)
    if isinstance(workload, Deployment) and _describes_add_on(workload):
        return 0
    return replica_count(workload) or 0


def _describes_add_on(deployment: Deployment) -> bool:
    """Return whether it is in the input for the flags or the version of an autoscaler or of Kueue."""
    return deployment.kschedctl_autoscaler is not None or any(add_on.version([deployment]) for add_on in ADD_ONS)
