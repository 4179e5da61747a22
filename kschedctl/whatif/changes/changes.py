"""The changes that can be applied to a simulated cluster.

A `nodes` field takes a node name, a label selector or `*`. References have the form `[NAMESPACE/]KIND/NAME`.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from functools import partial
from typing import Any, ClassVar, Literal, Self

from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import default_node
from kschedctl.control_plane.apiserver.request import AdmissionRequest, Refused
from kschedctl.control_plane.autoscaling.instance_types.labels import ClusterLabels
from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_static_pod
from kschedctl.control_plane.workloads.references import ResolvedReference
from kschedctl.control_plane.workloads.replica_bounds import Autoscaler, bounds_by_target
from kschedctl.control_plane.workloads.uneven_labels import kubectl_labels
from kschedctl.control_plane.workloads.workload import (
    Workload,
    WorkloadKey,
    key_of,
    replica_count,
    user_facing_key,
    workload_key,
)
from kschedctl.errors import Place, UsageError
from kschedctl.objects.apps import Deployment, Job
from kschedctl.objects.core import Namespace, PriorityClass
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.nodes.node_selection import select_nodes
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import CsiNode
from kschedctl.objects.well_known import HOSTNAME, ZONE
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler, ScaledObject
from kschedctl.simulation.controllers.release import prune
from kschedctl.simulation.eviction.disruption_budgets import DisruptionBudgets, is_healthy
from kschedctl.simulation.modes import FailMode, ReplicaMode, RolloutMode
from kschedctl.simulation.nodes.agents.new_nodes import drop_missing_hardware
from kschedctl.simulation.nodes.hand_set_taints import hand_set_taints
from kschedctl.simulation.nodes.lifecycle import (
    add_nodes,
    evict_intolerant_pods,
    fail_domain,
    lasting_taints,
    remove_nodes,
    shutdown_mode,
)
from kschedctl.simulation.nodes.node_edits import (
    with_allocatable,
    with_cordon,
    with_doubts,
    with_label,
    with_taint,
    without_taint,
    without_taints,
)
from kschedctl.simulation.state.api_state import ApiState, ShutdownMode
from kschedctl.simulation.store import Store
from kschedctl.simulation.workloads.apply import delete_workload
from kschedctl.simulation.workloads.garbage_collector import delete_custom_resource, delete_dependents
from kschedctl.simulation.workloads.replicas import is_in_rollout, resume_controller, scale
from kschedctl.whatif.changes.patch_formats import with_merge_patch
from kschedctl.whatif.changes.priorities import check_priority, with_priority
from kschedctl.whatif.changes.targets import (
    DEFAULT_NAMESPACE,
    find_custom_owner,
    find_exact_object,
    find_nodes,
    find_nodes_to_drain,
    find_object,
    find_object_or_none,
)


class Transition(Enum):
    """The work that a change leaves to controllers, and that a later change may have to wait for."""

    POOL_MOVE = auto()
    ROLLOUTS = auto()


class Change(ABC):
    """A change to a simulated cluster."""

    place: Place | None = None
    """Where a file defines it, for error messages."""

    transition: ClassVar[Transition | None] = None
    """What it starts, if it takes time."""

    @abstractmethod
    def apply(self, api_state: ApiState) -> None:
        """Apply the change.

        Raises:
            UsageError: Its target was not found.
        """

    def waits_for(self, transition: Transition, store: Store) -> bool:
        """Return whether it builds on the result of an earlier change that takes time.

        A change that adds load or takes nodes away does. Any other may be what lets the earlier change finish.
        """
        return False

    def defined_at(self, place: Place | None) -> Self:
        """Set `place`, unless a file of its own defines it. It is no field, so that equal changes stay equal."""
        object.__setattr__(self, "place", self.place or place)
        return self

    def _update(self, api_state: ApiState, old: TopLevel, new: TopLevel) -> None:
        if new != old:  # kubectl sends nothing otherwise
            api_state.submit(AdmissionRequest.write(new, old, place=self.place))
        api_state.put(new)


class Assumption(Change):
    """A condition that a search sets for a whole simulation. It is applied after each phase of the changes."""

    def lift(self, api_state: ApiState) -> None:
        """Undo it, so that the changes of the next phase see the real objects."""


@dataclass(frozen=True, slots=True)
class Cordon(Change):
    """Cordon nodes, or uncordon them if `cordoned` is false."""

    nodes: str
    cordoned: bool = True

    def apply(self, api_state: ApiState) -> None:
        """See `Change.apply`."""
        nodes = find_nodes(api_state, self.nodes)
        for node in nodes:
            self._update(api_state, node, with_cordon(node, self.cordoned))
        if self.cordoned:
            api_state.cordoned_nodes |= {node.name for node in nodes}

    def waits_for(self, transition: Transition, store: Store) -> bool:
        """See `Change.waits_for`."""
        return self.cordoned


@dataclass(frozen=True, slots=True)
class DrainNodes(Change):
    """Cordon nodes and evict all their pods at once, except DaemonSet pods and static pods.

    PodDisruptionBudgets do not stop the evictions, but those that would are recorded for the report. A selector
    skips the nodes that earlier changes added.
    """

    nodes: str

    def apply(self, api_state: ApiState) -> None:
        """See `Change.apply`."""
        nodes = find_nodes_to_drain(api_state, self.nodes)
        for node in nodes:
            self._update(api_state, node, with_cordon(node, True))
        api_state.cordoned_nodes |= {node.name for node in nodes}
        names = [node.name for node in nodes]
        api_state.terminating_at_drain += (
            pod for pod in api_state.pods_on(names, finished=True) if pod.is_terminating
        )
        pods = api_state.pods_on(names)
        _evict(api_state, [pod for pod in pods if not is_daemon_set_pod(pod) and not is_static_pod(pod)], self.place)

    def waits_for(self, transition: Transition, store: Store) -> bool:
        """See `Change.waits_for`."""
        return True


@dataclass(frozen=True, slots=True)
class EvictPod(Change):
    """Evict a pod. A PodDisruptionBudget that would refuse is recorded for the report, as for `DrainNodes`."""

    reference: str

    def apply(self, api_state: ApiState) -> None:
        """See `Change.apply`."""
        pod = find_object(api_state, self.reference)
        if not isinstance(pod, Pod) or is_static_pod(pod):
            raise UsageError(f"cannot evict {self.reference}: only pods other than static pods can be evicted")
        _evict(api_state, [pod], self.place)


def _evict(api_state: ApiState, pods: Sequence[Pod], place: Place | None) -> None:
    pods = [
        pod for pod in pods if not isinstance(api_state.submit(AdmissionRequest.eviction(pod, place=place)), Refused)
    ]
    api_state.has_requested_evictions |= bool(pods)
    disruption_budgets = DisruptionBudgets(api_state)
    for pod in pods:
        for pdb in (blocking_pdbs := disruption_budgets.request_eviction(pod)):
            is_permanent_block = len(blocking_pdbs) > 1 or not is_healthy(pod)
            api_state.bypassed_pdbs[pdb.name] = is_permanent_block or api_state.bypassed_pdbs.get(pdb.name, False)
    for pod in pods:
        api_state.evict_pod(pod, ShutdownMode.IMMEDIATE if pod.is_terminating else shutdown_mode(api_state, pod))


@dataclass(frozen=True, slots=True)
class RemoveNode(Change):
    """Fail nodes without draining them. `mode` selects whether they are deleted or become unreachable.

    With `is_mode_assumed`, the other mode is checked too.
    """

    nodes: str
    mode: FailMode = FailMode.GONE
    is_mode_assumed: bool = field(default=False, compare=False, repr=False)

    def apply(self, api_state: ApiState) -> None:
        """See `Change.apply`."""
        remove_nodes(api_state, find_nodes(api_state, self.nodes), FailMode(self.mode))

    def waits_for(self, transition: Transition, store: Store) -> bool:
        """See `Change.waits_for`."""
        return True


@dataclass(frozen=True, slots=True, init=False)
class FailDomain(Change):
    """Fail all nodes with a label value, such as a zone.

    Without a `mode`, they are deleted. Then, or with `is_mode_assumed`, the other mode is checked too.
    """

    key: str
    value: str
    mode: FailMode
    is_mode_assumed: bool = field(compare=False, repr=False)

    def __init__(self, key: str, value: str, mode: FailMode | None = None, is_mode_assumed: bool = False) -> None:
        object.__setattr__(self, "key", key)
        object.__setattr__(self, "value", value)
        object.__setattr__(self, "mode", mode or FailMode.GONE)
        object.__setattr__(self, "is_mode_assumed", is_mode_assumed or mode is None)

    def apply(self, api_state: ApiState) -> None:
        """See `Change.apply`."""
        nodes_by_name = {
            node.name: node for node in (*api_state.loaded.all(Node), *api_state.all(Node))
        }  # some may be gone
        nodes = select_nodes([nodes_by_name[name] for name in sorted(nodes_by_name)], f"{self.key}={self.value}")
        fail_domain(api_state, self.key, self.value, nodes, FailMode(self.mode))

    def waits_for(self, transition: Transition, store: Store) -> bool:
        """See `Change.waits_for`."""
        return True


@dataclass(frozen=True, slots=True)
class AddNode(Change):
    """Add copies of an existing node or of a template.

    Attributes:
        count: The number of nodes.
        like: The node to copy, by name or label selector. A full name can also be that of a removed node.
        template: The node to copy if `like` is empty.
        name: The prefix for the new names. Defaults to the copied node's name.
        labels: Labels to add or override. A zone label brings the other labels of that zone with it.
        csi_node: The CSI drivers and attach limits of each new node.
        first: Add them before all other changes, so that a failure or a taint can include them.
        allocatable: Allocatable amounts to add or override, as for a larger instance type.
        drops_hand_set: Drop the labels and taints that only kubectl has set on the original, instead of doubting them.
    """

    count: int = 1
    like: str = ""
    template: Node | None = None
    name: str = ""
    labels: Mapping[str, str] = field(default_factory=dict)
    csi_node: CsiNode | None = None
    first: bool = field(default=False, kw_only=True, repr=False)
    allocatable: Mapping[str, str] = field(default_factory=dict, kw_only=True, repr=False)
    drops_hand_set: bool = field(default=False, kw_only=True, repr=False)

    def apply(self, api_state: ApiState) -> None:
        """See `Change.apply`."""
        if self.count < 0:
            raise UsageError(f"cannot add {self.count} nodes: the count must be 0 or more")
        source_node = api_state.find(Node, self.like) or api_state.loaded.find(Node, self.like)
        if self.like and source_node is None:
            source_node = find_nodes(api_state, self.like)[0]
        template = self.node(source_node, ClusterLabels(api_state.all(Node)))
        if source_node is not None and (source_node.kschedctl_kubectl_labels or source_node.kschedctl_kubectl_taints):
            template = self._with_hand_set(template, source_node, api_state)
        nodes = add_nodes(api_state, template, self.count, source_node)
        if self.csi_node is not None:
            for node in nodes:
                api_state.put(replace(self.csi_node, metadata=replace(self.csi_node.metadata, name=node.name)))
            drop_missing_hardware(api_state, nodes)

    def _with_hand_set(self, template: Node, source: Node, api_state: ApiState) -> Node:
        peers = [node for node in api_state.loaded.nodes if node_pool(source) and node_pool(node) == node_pool(source)]
        keys = kubectl_labels(peers or [source]).intersection(source.kschedctl_kubectl_labels).difference(self.labels)
        # A taint that the question itself adds is meant for the copies too.
        taints = hand_set_taints(api_state, api_state.loaded.find(Node, source.name) or source)
        taint_keys = {taint.key for taint in taints if taint in lasting_taints(source)}
        if not self.drops_hand_set:
            return with_doubts(template, keys, taint_keys)
        labels = {key: value for key, value in template.metadata.labels.items() if key not in keys}
        return without_taints(replace(template, metadata=replace(template.metadata, labels=labels)), taint_keys)

    def node(self, like: Node | None, cluster: ClusterLabels) -> Node:
        """Return the node to copy. A template also gets the labels of its kubelet and of its zone."""
        base_node = like or self.template
        if base_node is None:
            raise UsageError("AddNode requires `like` or `template`")
        labels = base_node.metadata.labels
        zone = self.labels.get(ZONE, "")
        if like is None:
            zone = zone or labels.get(ZONE, "")
            labels = cluster.with_kubelet_labels(labels)
            if self.name:
                labels = {**labels, HOSTNAME: self.name}
        labels = {**cluster.labels_in_zone(labels, zone), **self.labels}
        metadata = replace(base_node.metadata, name=self.name or base_node.name, labels=labels)
        node = default_node(replace(base_node, metadata=metadata))
        return with_allocatable(node, self.allocatable) if self.allocatable else node


@dataclass(frozen=True, slots=True)
class Scale(Change):
    """Set a workload's replica count. `"max"` stands for the maximum of its HPA or ScaledObject."""

    workload: str
    replicas: int | Literal["max"]

    def count(self, workload: TopLevel, *stores: Store) -> int:
        """Return the replica count for its target. Autoscalers of earlier `stores` override those of later ones.

        Raises:
            UsageError: The maximum is asked for, and the workload has no autoscaler.
        """
        if self.replicas != "max":
            return self.replicas
        autoscalers: dict[WorkloadKey, Autoscaler] = {
            workload_key(autoscaler): autoscaler for store in reversed(stores) for autoscaler in _autoscalers(store)
        }
        all_bounds = bounds_by_target(autoscalers.values())
        if bounds := all_bounds.get(workload_key(workload)) or all_bounds.get(user_facing_key(workload)):
            return bounds.maximum
        raise UsageError(
            f"cannot scale {self.workload} to max: the input has no HorizontalPodAutoscaler or ScaledObject for it",
            hint=f"Set a count, such as {self.workload}=10.",
        )

    def apply(self, api_state: ApiState) -> None:
        """See `Change.apply`."""
        workload = find_object(api_state, self.workload)
        if not isinstance(workload, WORKLOAD_TYPES):
            raise UsageError(f"cannot scale {self.workload}: not a workload")
        replicas = self.count(workload, api_state)
        if replicas < 0:
            raise UsageError(f"cannot scale {self.workload} to {replicas}: replicas must be 0 or more")
        owner = _owning_deployment(api_state, workload)
        if owner and replicas < len(api_state.pods_of(workload)):
            api_state.ignored_scaling.append(
                f"{workload_key(workload).in_words} was not scaled down, because {owner.in_words} would undo it; "
                "scale that instead"
            )
            return
        if is_in_rollout(api_state, workload):
            resume_controller(api_state, workload)
        sender = "HorizontalPodAutoscaler" if self.replicas == "max" else ""
        scale(api_state, workload, replicas, self.place, sender=sender)

    def waits_for(self, transition: Transition, store: Store) -> bool:
        """Let a scale-up wait for the new requests. A pool's move may need the replicas to satisfy a PDB."""
        workload = find_object_or_none(store, self.workload)
        current_replicas = replica_count(workload) if isinstance(workload, WORKLOAD_TYPES) else None
        is_higher = self.replicas == "max" or self.replicas > (current_replicas or 0)
        return transition is Transition.ROLLOUTS and is_higher


def _autoscalers(store: Store) -> list[Autoscaler]:
    return [*store.all(HorizontalPodAutoscaler), *store.all(ScaledObject)]


def _owning_deployment(api_state: ApiState, workload: Workload) -> WorkloadKey | None:
    owner = workload.metadata.controller
    deployment = owner and owner.kind == "Deployment" and api_state.find(Deployment, owner.name, workload.namespace)
    return workload_key(deployment) if deployment else None


@dataclass(frozen=True, slots=True)
class Autoscale(Change):
    """Move every workload that has an HPA or a ScaledObject to one of its bounds, after all other changes."""

    mode: ReplicaMode

    def apply(self, api_state: ApiState) -> None:
        """See `Change.apply`."""
        api_state.replica_mode = ReplicaMode(self.mode)

    def waits_for(self, transition: Transition, store: Store) -> bool:
        """See `Change.waits_for`."""
        return self.mode == ReplicaMode.MAX


@dataclass(frozen=True, slots=True)
class Prioritize(Change):
    """Set the priority of a pod, or of a workload and its pods. Running pods are not restarted.

    Attributes:
        reference: The pod or workload.
        priority: A PriorityClass name or a number.
    """

    reference: str
    priority: int | str

    def apply(self, api_state: ApiState) -> None:
        """See `Change.apply`."""
        check_priority(self.priority, api_state.all(PriorityClass))
        target_object = find_object(api_state, self.reference)
        pods = api_state.pods_of(target_object) if isinstance(target_object, WORKLOAD_TYPES) else []
        if isinstance(target_object, Pod | Job):  # no request can change their priority, so it is only supposed
            api_state.put(with_priority(target_object, self.priority))
        else:
            self._update(api_state, target_object, with_priority(target_object, self.priority))
        for pod in pods:
            api_state.put(with_priority(pod, self.priority))


@dataclass(frozen=True, slots=True)
class Delete(Change):
    """Delete an object. What it owns or contains is deleted with it, and a node's pods are evicted.

    If the manifests have the object, it is deleted first and then created again, unless `after_manifests` is set.
    """

    reference: str
    after_manifests: bool = field(default=False, kw_only=True, repr=False)

    def apply(self, api_state: ApiState) -> None:
        """See `Change.apply`."""
        if custom_owner := find_custom_owner(api_state, self.reference):
            delete_custom_resource(api_state, custom_owner)
            return
        target_object = find_object(api_state, self.reference)
        api_state.submit(AdmissionRequest.deletion(target_object, place=self.place))
        match target_object:
            case Node():
                remove_nodes(api_state, [target_object])
            case Namespace():
                prune(api_state, [target_object])
            case Pod() if is_static_pod(target_object):
                api_state.notes.append(
                    f"static pod {target_object.full_name} keeps running; only its kubelet can remove it"
                )
            case Pod():
                delete_dependents(api_state, key_of(target_object))
                api_state.evict_pod(target_object, ShutdownMode.PROMPT)
            case _ if isinstance(target_object, WORKLOAD_TYPES):
                delete_workload(api_state, target_object)
                if owner := _owning_deployment(api_state, target_object):
                    api_state.scaled_workloads.setdefault(owner)
            case _:
                delete_dependents(api_state, key_of(target_object))
                api_state.drop(target_object)

    def waits_for(self, transition: Transition, store: Store) -> bool:
        """See `Change.waits_for`."""
        return isinstance(find_object_or_none(store, self.reference), Node)


@dataclass(frozen=True, slots=True)
class TaintNodes(Change):
    """Add or remove a taint. Adding a NoExecute taint evicts the pods that do not tolerate it."""

    nodes: str
    taint: Taint
    remove: bool = False

    def apply(self, api_state: ApiState) -> None:
        """See `Change.apply`."""
        nodes = find_nodes(api_state, self.nodes)
        for node in nodes:
            self._update(
                api_state, node, without_taint(node, self.taint) if self.remove else with_taint(node, self.taint)
            )
        if self.taint.effect == "NoExecute" and not self.remove:
            evict_intolerant_pods(api_state, [node.name for node in nodes], self.taint, ShutdownMode.PROMPT)

    def waits_for(self, transition: Transition, store: Store) -> bool:
        """See `Change.waits_for`."""
        return not self.remove


@dataclass(frozen=True, slots=True)
class LabelNodes(Change):
    """Set a node label, or remove it if `value` is None."""

    nodes: str
    key: str
    value: str | None

    def apply(self, api_state: ApiState) -> None:
        """See `Change.apply`."""
        for node in find_nodes(api_state, self.nodes):
            self._update(api_state, node, with_label(node, self.key, self.value))


@dataclass(frozen=True, slots=True)
class Patch(Change):
    """Apply a JSON merge patch (RFC 7386). Changing a pod template starts a rollout.

    Attributes:
        patch: The patch. Its `kind` and `metadata.name` identify the target.
        rollout: What happens to the running pods of a patched workload.
        namespace: The namespace to use if the patch has none.
    """

    patch: dict[str, Any]
    rollout: RolloutMode = RolloutMode.ROLLING
    namespace: str = DEFAULT_NAMESPACE

    @property
    def reference(self) -> ResolvedReference:
        """The object that it patches."""
        metadata = self.patch.get("metadata") or {}
        namespace = str(metadata.get("namespace") or self.namespace)
        return ResolvedReference(namespace, str(self.patch.get("kind")), str(metadata.get("name")))

    def apply(self, api_state: ApiState) -> None:
        """See `Change.apply`."""
        from kschedctl.whatif.changes.dropped_fields import record_dropped_fields  # slow to import
        from kschedctl.whatif.changes.patching import patch_object

        reference = self.reference
        original = find_exact_object(api_state, reference)
        patcher = partial(with_merge_patch, patch=self.patch)
        patched = patch_object(api_state, original, patcher, self.rollout, f"cannot patch {reference}", self.place)
        record_dropped_fields(api_state, original, self.patch, patched, self.place)
