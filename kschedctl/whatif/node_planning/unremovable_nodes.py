"""Find the nodes that cannot be removed, regardless of which others are."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from enum import StrEnum
from functools import partial
from itertools import chain
from typing import Any, Final

from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.mutation.fargate import is_fargate_node
from kschedctl.control_plane.workloads.controllers import is_recreated, is_static_pod
from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.objects.cluster_autoscaler import SAFE_LOCAL_VOLUMES, SAFE_TO_EVICT
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.taint_roles import CONTROL_PLANE_ROLES, SYSTEM_POOL_TAINT
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.pod_requests import parse_quantities, pod_requests
from kschedctl.simulation.eviction.drain_requests import DrainRequests
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.volumes.attachments import host_data_volume, local_volumes_by_node, uses_local_volume
from kschedctl.whatif.disruption.control_plane import ControlPlaneNodes
from kschedctl.whatif.disruption.overdue_pods import hangs_drain
from kschedctl.whatif.disruption.scale_down.blockers import BlockerCode
from kschedctl.whatif.disruption.scale_down.rules import ScaleDownRules
from kschedctl.whatif.own_nodes import is_in_service, own_nodes
from kschedctl.whatif.unmet_demands import unmet_demands


class KeepReasonCode(StrEnum):
    """Why a node cannot be removed."""

    KEPT_BY_USER = "asked"
    """The user asked to keep it."""
    CONTROL_PLANE = "control-plane"
    """It is part of the control plane, or of a system pool of fixed size."""
    ANNOTATION = "annotation"
    """It or one of its pods has an annotation that blocks autoscaler scale-down."""
    PRICE = "price"
    """The catalogue has no price for it."""
    BARE_POD = "bare-pod"
    """It runs a pod that has no controller."""
    BUDGET = "budget"
    """A PDB permanently blocks the eviction of one of its pods."""
    ADMISSION = "admission"
    """Admission refuses its cordon, or the eviction of one of its pods."""
    NO_CAPACITY = "room"
    """Its pods would be unschedulable elsewhere."""
    PODS_RETURN = "return"
    """Its pods tolerate the cordon and would return."""
    FAILURE = "failure"
    """The cluster needs it to survive a failure."""
    DRAIN = "drain"
    """Its drain gets stuck, although its pods fit elsewhere."""
    SEARCH_LIMIT = "trials"
    """The search reached its limit before trying it."""
    AUTOSCALER = "autoscaler"
    """Another scale-down rule of the autoscaler protects it, such as a minimum size."""
    DATA = "data"
    """It may hold data in a hostPath volume, or in a local volume that no pod uses now."""
    RESTART = "restart"
    """Without it, a workload could no longer restart, roll out or start its next run."""
    AWAITED = "pending"
    """A pending pod waits for capacity on such nodes."""


SCALE_DOWN_REASONS: Final = (KeepReasonCode.ANNOTATION, KeepReasonCode.AUTOSCALER)
"""The reasons that do not stop `kubectl drain`."""

_REASON_BY_BLOCKER: Final = {
    BlockerCode.NODE_ANNOTATION: KeepReasonCode.ANNOTATION,
    BlockerCode.POD_ANNOTATION: KeepReasonCode.ANNOTATION,
    BlockerCode.BARE_POD: KeepReasonCode.BARE_POD,
    BlockerCode.PDB: KeepReasonCode.BUDGET,
    BlockerCode.SEVERAL_PDBS: KeepReasonCode.BUDGET,
}


class KeepReason(Struct, frozen=True):
    """Why a node stays.

    Attributes:
        code: The reason.
        text: The reason in words.
        pods: The pods involved.
        inspection: What `inspect` returned for the first of them.
        own_nodes: The other nodes that this pod is meant for. Only their rejections explain why it stays.
        is_tried: False if the code is that of another node of the same pool and size.
        effect: What would happen without the node, if that is the reason.
        needed_by: The workload or PDB that needs the node, as `namespace/name`.
    """

    code: KeepReasonCode
    text: str
    pods: tuple[str, ...] = ()
    inspection: Any = None
    own_nodes: frozenset[str] = frozenset()
    is_tried: bool = True
    effect: str = ""
    needed_by: str = ""

    @classmethod
    def of_effect(cls, code: KeepReasonCode, effect: str, workload: WorkloadKey) -> KeepReason:
        """Say that a node stays because of what would happen to a workload without it."""
        return cls(code, f"Without it, {effect}", effect=effect, needed_by=workload.full_name)

    def for_similar_node(self) -> KeepReason:
        """Return the reason of a node for which this one stands."""
        text = "A similar node of its pool is needed, so it was not tried"
        return KeepReason(self.code, self.text if self.code is KeepReasonCode.SEARCH_LIMIT else text, is_tried=False)


def no_other_node_reason(pending: Sequence[TrackedPod], node: str, api_state: ApiState) -> KeepReason:
    """Say that a node stays because the replacements of some of its pods are `pending`."""
    first = pending[0]
    names = tuple(pod.name for pod in pending)
    pod = first.record.pod if first.record else first.pod
    if local := next((task for task in pending if uses_local_volume(task.pod, node, api_state)), None):
        text = "Its pods use local volumes, which cannot move"
        return KeepReason(KeepReasonCode.NO_CAPACITY, text, names, needed_by=local.workload.full_name)
    reason = partial(KeepReason, KeepReasonCode.NO_CAPACITY, needed_by=first.workload.full_name)
    own = own_nodes(pod, api_state.nodes, api_state.find)
    if others := own.names - {node}:
        return reason("Its pods cannot be rescheduled", names, first.inspected, others)
    unmet = unmet_demands(own.demands, [other for other in api_state.nodes if other.name != node], "its")
    return reason(f"It runs {first.workload.full_name}, and no other node {unmet}", names)


def awaited_nodes(settled: Simulator, awaited_pods: Collection[str]) -> dict[str, KeepReason]:
    """Return the nodes that would take one of some pods if they had room. Removing one deepens that shortage."""
    api_state = settled.api_state
    waiting = {pod.workload: pod for pod in settled.tasks if pod.name in awaited_pods and not pod.placed}
    reasons: dict[str, KeepReason] = {}
    for workload, pod in sorted(waiting.items(), reverse=True):
        requests = pod_requests(pod.pod.spec)
        text = f"Pending pods of {workload.full_name} wait for room on them"
        for node in own_nodes(pod.pod, api_state.nodes, api_state.find).nodes:
            sizes = parse_quantities(node.status.allocatable)
            is_large_enough = all(amount <= sizes.get(name, amount) for name, amount in requests.items())
            if is_large_enough and (is_in_service(node) or any(map(is_recreated, api_state.pods_on([node.name])))):
                reasons[node.name] = KeepReason(KeepReasonCode.AWAITED, text, needed_by=workload.full_name)
    return reasons


def find_unremovable_nodes(
    api_state: ApiState,
    nodes_to_keep: Collection[str],
    unpriced_nodes: Collection[str],
    *,
    waived: Collection[KeepReasonCode] = (),
) -> dict[str, KeepReason]:
    """Map each node that can never be removed to the reason.

    A PDB that blocks an eviction now always will, because every pod that could become healthy already is.

    Args:
        api_state: The settled cluster.
        nodes_to_keep: The nodes that the user wants to keep.
        unpriced_nodes: The nodes that match no type in the catalogue.
        waived: The reasons to ignore.
    """
    scale_down_rules = ScaleDownRules(api_state)
    requests = DrainRequests(api_state)
    control_plane = ControlPlaneNodes(api_state).names
    data_reasons = group_pairs(local_data_reasons(api_state))
    keep_reason_by_node = {}
    for node in api_state.nodes:
        reasons = chain(
            _keep_reasons(node, scale_down_rules, nodes_to_keep, unpriced_nodes, control_plane),
            _hung_drain_reasons(api_state, node),
            data_reasons.get(node.name, ()),
        )
        if reason := next((reason for reason in reasons if reason.code not in waived), None):
            keep_reason_by_node[node.name] = reason
        elif refusal := requests.first_refusal(node.name):
            text = refusal.reason.text
            pods = (refusal.pod,) if refusal.pod else ()
            keep_reason_by_node[node.name] = KeepReason(KeepReasonCode.ADMISSION, text[0].upper() + text[1:], pods)
    return keep_reason_by_node


def _keep_reasons(
    node: Node,
    scale_down_rules: ScaleDownRules,
    nodes_to_keep: Collection[str],
    unpriced_nodes: Collection[str],
    control_plane: Collection[str],
) -> Iterator[KeepReason]:
    if node.name in nodes_to_keep:
        yield KeepReason(KeepReasonCode.KEPT_BY_USER, "Excluded by --keep")
    if node.name in control_plane or any(role_label in node.metadata.labels for role_label in CONTROL_PLANE_ROLES):
        yield KeepReason(KeepReasonCode.CONTROL_PLANE, "Control plane node")
    if any(taint.key == SYSTEM_POOL_TAINT for taint in node.spec.taints) and not scale_down_rules.is_autoscaled(node):
        yield KeepReason(KeepReasonCode.CONTROL_PLANE, f"Reserved for system add-ons by taint {SYSTEM_POOL_TAINT}")
    if is_fargate_node(node):
        yield KeepReason(KeepReasonCode.PODS_RETURN, "Fargate would start another node for its pod")
    if node.name in unpriced_nodes:
        yield KeepReason(KeepReasonCode.PRICE, "Unknown price: no node type in the catalog matches")
    for blocker in scale_down_rules.permanent_blockers(node):
        code = _REASON_BY_BLOCKER.get(blocker.code, KeepReasonCode.AUTOSCALER)
        # Volume names would give each workload a reason of its own.
        has_volumes = blocker.code is BlockerCode.LOCAL_STORAGE
        text = "Runs a pod with local storage" if has_volumes else blocker.message
        yield KeepReason(code, text, blocker.pods, needed_by=blocker.subject if code is KeepReasonCode.BUDGET else "")


def _hung_drain_reasons(api_state: ApiState, node: Node) -> Iterator[KeepReason]:
    pods = api_state.pods_on([node.name], finished=True)
    if names := tuple(pod.full_name for pod in pods if hangs_drain(api_state, pod)):
        yield KeepReason(KeepReasonCode.DRAIN, "Its drain would wait for a pod that is stuck terminating", names)


def local_data_reasons(api_state: ApiState) -> Iterator[tuple[str, KeepReason]]:
    """Yield the nodes whose deletion may lose data, although no pod would stay pending."""
    waiver = "(--allow-caveat host-path-data)"
    for pod in _pods_with_own_data(api_state):
        annotations = pod.metadata.annotations
        disposable = annotations.get(SAFE_LOCAL_VOLUMES, "").split(",")
        if annotations.get(SAFE_TO_EVICT) != "true" and (volume := host_data_volume(pod, api_state, disposable)):
            owner = f"Pod/{pod.name}" if is_static_pod(pod) else api_state.workload_of(pod)
            text = f"{owner} may have data in hostPath volume {volume} {waiver}"
            yield pod.spec.node_name, KeepReason(KeepReasonCode.DATA, text, (pod.full_name,))
    for node, volumes in local_volumes_by_node(api_state).items():
        yield node, KeepReason(KeepReasonCode.DATA, f"It holds the bound PersistentVolume {min(volumes)} {waiver}")


def _pods_with_own_data(api_state: ApiState) -> Iterator[Pod]:
    """Skip the pods that only serve their node: those of DaemonSets, and static pods that other nodes have too."""
    pods = api_state.pods_on((node.name for node in api_state.nodes), finished=True)
    for pod in pods:
        if api_state.workload_of(pod).kind == "CronJob" if pod.is_terminal else is_recreated(pod):
            yield pod
    static_pods = group_pairs(
        (pod.full_name.removesuffix(pod.spec.node_name), pod) for pod in filter(is_static_pod, pods)
    )
    yield from (copies[0] for copies in static_pods.values() if len(copies) == 1)
