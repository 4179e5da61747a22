"""Propose to add nodes, for pods that stay pending or for free capacity (headroom) that a scenario demands.

For example, if the loss of zone-a leaves six pods pending, the proposal may be two more nodes of pool `general` in
zone-b. A node type is usually a copy of an existing node, which its `like` field names. Each generator yields
alternative proposals, and the caller tests them by rerunning the user's simulation.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace as replace_change
from math import ceil
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.workloads.uneven_labels import selected_label_keys
from kschedctl.diagnosis.advice.question import Failures
from kschedctl.diagnosis.advice.trials import Trials
from kschedctl.diagnosis.causes.lost_groups import nodes_of_failing_groups, retired_pools
from kschedctl.diagnosis.causes.steps.kinds import HOST_PORT_MOVES, FixKind, Risk
from kschedctl.diagnosis.causes.steps.step import ChangeStep, Steps
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.nodes.node_pools import node_pool, pool_or_instance_type
from kschedctl.objects.nodes.unhealthy_devices import unhealthy_devices
from kschedctl.objects.pods.pod_requests import host_ports
from kschedctl.objects.well_known import ZONE
from kschedctl.simulation.pods.tracked_pod import PodOrigin
from kschedctl.whatif.changes.changes import AddNode
from kschedctl.whatif.changes.replace_pool import ReplacePool
from kschedctl.whatif.changes.targets import find_nodes
from kschedctl.whatif.changes.utilization import Utilization
from kschedctl.whatif.node_planning.node_type_catalog import NodeType
from kschedctl.whatif.node_planning.own_node_types import own_node_types, selectable_zones
from kschedctl.whatif.node_planning.requirements import PlanRequirements
from kschedctl.whatif.scenarios.headroom import missing_capacity
from kschedctl.whatif.scenarios.values import PoolHeadroom
from kschedctl.whatif.simulate import SimulationSpec

_MAX_MIXES: Final = 12
"""How many combinations of node counts one search may simulate."""
_MAX_PODS_FOR_TRIMMING: Final = 1000
"""With more pods in a simulation, a trial costs much, and the one node that it may save is a small share."""
_MIN_PODS_FOR_MODEL: Final = 100
"""A zone loss that moves fewer pods is cheap to simulate, and single pods decide more than arithmetic does."""


class _Addition(NamedTuple):
    """Some new nodes of one type in one zone."""

    node_type: NodeType
    zone: str
    node_count: int


def node_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Add the fewest nodes of the types that the question adds, or else of the cluster's own, as `plan` does."""
    nodes = failures.session.cluster.nodes.objects
    yield from _fewest_nodes(trials, failures, _planned_types(trials.question.spec))
    node_types = _addable_node_types(failures, nodes)
    yield from _fewest_nodes(trials, failures, node_types)
    # A pool may lack just the zone that a volume or a spread constraint needs. A selector can be changed.
    zones = tuple(sorted(selectable_zones(nodes) - failures.closed_zones))
    needs_zone = any(ZONE not in selected_label_keys(pod.pod.spec) for pod in failures.pods)
    if zones and needs_zone and any(node_type.zones and node_type.zones != zones for node_type in node_types):
        yield from _fewest_nodes(trials, failures, [replace(node_type, zones=zones) for node_type in node_types])


def spare_node_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Propose one more of a fix's new nodes, if other pods fill those before their DaemonSet pods arrive.

    The planner finds nothing for such a pod, because it can use no other node.
    """
    additions = [change for step in failures.steps if not step.text for change in step.changes]
    if failures.pods and all(pod.origin is PodOrigin.DAEMON for pod in failures.pods):
        for addition in [change for change in additions if isinstance(change, AddNode)][-1:]:
            changes = (replace_change(addition, count=1),)
            yield (ChangeStep(FixKind.NEW_NODE, changes=changes, purpose="the DaemonSet pods of the new nodes"),)


def _planned_types(spec: SimulationSpec) -> list[NodeType]:
    """Return the node types that the user's own changes add, such as those of a saved plan.

    Additions named `large-zone-a` and `large-zone-b` become the one type `large` with both zones.
    """
    node_types: dict[str, NodeType] = {}
    for change in spec.changes:
        if not isinstance(change, AddNode) or not change.name or change.csi_node:
            continue
        zone = change.labels.get(ZONE, "")
        name = change.name.removesuffix(f"-{zone}")
        zones = {zone} if zone else set()
        if name in node_types:
            zones.update(node_types[name].zones)
        node_types[name] = NodeType(name, change.like, change.template, zones=tuple(sorted(zones)))
    return list(node_types.values())


def _fewest_nodes(trials: Trials, failures: Failures, node_types: Sequence[NodeType]) -> Iterator[Steps]:
    """Run the capacity planner, and yield at most one proposal: the cheapest mix of `node_types` for the pending pods.

    Nothing is proposed if nodes would only work around wrong settings, or if too few simulations are left to search.
    """
    from kschedctl.whatif.node_planning.cheapest_mix import find_cheapest_mix
    from kschedctl.whatif.node_planning.zone_spares import estimate_zone_spares

    failing = [(simulation, result) for simulation, result in failures.failing if simulation.headroom is None]
    max_mixes = min(_MAX_MIXES, (trials.runs_left - 1) // max(1, len(failing)))
    if failures.are_misconfigured or not (failing and node_types) or max_mixes < 2:
        return
    is_costly = any(len(result.tasks) > _MAX_PODS_FOR_TRIMMING for _, result in failing)
    requirements = PlanRequirements(
        failures.spec,
        node_types,
        max_trials=max_mixes,
        must_schedule=lambda pod: failing[0][0].counts(pod) and pod.workload not in trials.question.misconfigured,
        questions=[simulation.question for simulation, _ in failing],
        first_results=[result for _, result in failing],
        # Nodes that just suffice in one order of events would fail in the next one.
        keeps_margin=is_costly or all(simulation.unordered for simulation, _ in failing),
    )
    options = trials.question.options
    first, first_result = failing[0]
    estimate = None
    if first.is_any_zone and first.workloads and len(first_result.tasks) >= _MIN_PODS_FOR_MODEL and not failures.steps:
        estimate = estimate_zone_spares(
            failures.session, options, replace(requirements, keeps_margin=False), first.workloads
        )
        trials.spend(1)
    if estimate is None:
        plan = find_cheapest_mix(failures.session, options, requirements)
        trials.spend((plan.trials - 1) * len(failing))
        estimate = plan.columns, plan.mix
    additions = [
        _Addition(node_types[column.node_type_index], column.zone, count)
        for column, count in zip(*estimate, strict=True)
        if count
    ]
    if additions:
        yield (_add_nodes_step(failures, additions),)


def headroom_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Propose enough nodes of the preferred type to make up the missing headroom, spread evenly over its zones."""
    if failures.pods:
        return  # Pending pods are fixed first, because they would use up the new capacity.
    cluster = failures.session.cluster
    for simulation, result in failures.failing:
        headroom = simulation.headroom
        if headroom is None:
            continue
        nodes = find_nodes(result.api_state, headroom.nodes or "*")
        selected = {node.name for node in nodes if headroom.group is None or headroom.group.includes(node)}
        node_types = _addable_node_types(failures, [node for node in cluster.nodes.objects if node.name in selected])
        if not node_types:
            continue
        node_type = node_types[0]
        one_node = Utilization.from_cluster(cluster).total({node_type.like}).get(headroom.resource)
        if not one_node or not one_node.allocatable:
            continue
        node_count = ceil(missing_capacity(headroom, result) / one_node.allocatable)
        zones = node_type.zones or ("",)
        count_by_zone = Counter(zones[index % len(zones)] for index in range(node_count))
        additions = [_Addition(node_type, zone, count) for zone, count in count_by_zone.items()]
        purpose = _limit_in_words(headroom)
        today = Utilization.from_cluster(trials.question.session.cluster).total(selected).get(headroom.resource)
        if headroom.group and today and 100 * today.requested_fraction > 100 - headroom.percent:
            purpose += ", which is already exceeded today"
        yield (replace(_add_nodes_step(failures, additions), purpose=purpose),)


def _limit_in_words(headroom: PoolHeadroom) -> str:
    """Name a requirement as the user gave it. Only --max-utilization has a group of nodes."""
    if headroom.group is None:
        return f"a headroom of {headroom.percent:g}% {headroom.resource}"
    pool = f" in pool {headroom.group.pool}" if headroom.group.pool else ""
    return f"the limit of {100 - headroom.percent:g}% {headroom.resource}{pool}"


def _addable_node_types(failures: Failures, nodes: Sequence[Node]) -> list[NodeType]:
    """Return the types among `nodes` that a user can add by hand, outside zones and pools that fail or are vacated.

    The types that are already being added come first, and then the types of the pool that the pending pods ran in.
    """
    if failures.session.has_autoscaler:  # Karpenter decides how many nodes its pools have
        nodes = [node for node in nodes if NODE_POOL not in node.metadata.labels]
    failing = nodes_of_failing_groups(failures.session)
    nodes = [node for node in nodes if node.name not in failing]
    closed_pools = {*retired_pools(failures.session.cluster.nodes.objects), failures.evacuated_group(node_pool)} - {
        None
    }
    nodes = [node for node in nodes if node_pool(node) not in closed_pools]
    replaced = {change.pool for change in failures.spec.changes if isinstance(change, ReplacePool)}
    nodes = [node for node in nodes if pool_or_instance_type(node) not in replaced]
    nodes = [node for node in nodes if node.metadata.labels.get(ZONE) not in failures.closed_zones]
    healthy_pools = {node_pool(node) for node in nodes if not unhealthy_devices(node)}
    nodes = [node for node in nodes if not unhealthy_devices(node) or node_pool(node) not in healthy_pools]
    node_types = own_node_types(nodes, (pod.pod for pod in failures.pods), may_waste_devices=not failures.pods).shapes
    # Pods that a drain or a failure displaces go back to their own pool if they can.
    origins = {pod.running_on for pod in failures.pods}
    origin_pools = {node_pool(node) for node in failures.session.cluster.nodes.objects if node.name in origins}
    origin_pool_nodes = {node.name for node in nodes if len(origin_pools) == 1 and node_pool(node) in origin_pools}
    added = {change.like for change in failures.spec.changes if isinstance(change, AddNode)}
    return sorted(
        node_types, key=lambda node_type: (node_type.like not in added, node_type.like not in origin_pool_nodes)
    )


def _add_nodes_step(failures: Failures, additions: Iterable[_Addition]) -> ChangeStep:
    """Return the step that adds nodes, with a warning if a stuck rollout would move a hostPort to a new node."""
    stuck = {rollout.workload for _, result in failures.failing for rollout in result.stuck_rollouts}
    moves_port = any(pod.workload in stuck and host_ports(pod.pod.spec) for pod in failures.pods)
    are_displaced = any(pod.origin is PodOrigin.DISPLACED for pod in failures.pods)
    return ChangeStep(
        FixKind.NEW_NODE,
        risk=Risk.TRADE_OFF if moves_port else None,
        consequence=HOST_PORT_MOVES if moves_port else "",
        purpose="the pods of a lost or drained node" if are_displaced else "all pods to fit",
        changes=tuple(
            replace_change(_like_node_in(zone, node_type, failures).add_nodes_change(zone, count), first=True)
            for node_type, zone, count in additions
        ),
    )


def _like_node_in(zone: str, node_type: NodeType, failures: Failures) -> NodeType:
    """Return the node type as a copy of an equivalent node in `zone`, or unchanged if that is needless or impossible.

    For a node without a pool, the instruction names the node to copy, which should be in the zone of the new nodes.
    """
    nodes = failures.definitions.cluster.nodes
    model = next((node for node in nodes if node.name == node_type.like), None)
    if model is None or node_pool(model) or model.metadata.labels.get(ZONE, "") == zone:
        return node_type
    pods = [pod.pod for _, pod in failures.workloads.values()]
    for node in nodes:
        if node.metadata.labels.get(ZONE) == zone and node.status.allocatable == model.status.allocatable:
            distinct_types = own_node_types([model, node], pods).shapes
            if len(distinct_types) == 1 and zone in distinct_types[0].zones:
                return replace(node_type, like=node.name)
    return node_type
