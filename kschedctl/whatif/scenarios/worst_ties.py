"""Find the score ties that would hurt an expectation about where pods land.

Such an expectation can fail however much room there is, and random ties rarely pick the one node that breaks it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.options import TiePreference
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.control_plane.workloads.daemon_set import matches_node
from kschedctl.objects.node import Node
from kschedctl.objects.pods.pod_requests import PODS, pod_requests, to_resource_units
from kschedctl.objects.quantity import ZERO
from kschedctl.simulation.order import Ties
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.whatif.changes.targets import find_nodes
from kschedctl.whatif.scenarios.check_results import ExpectationResult
from kschedctl.whatif.scenarios.headroom import falls_short
from kschedctl.whatif.scenarios.rule_ids import ExpectationRule
from kschedctl.whatif.scenarios.values import Expectations, PoolHeadroom
from kschedctl.whatif.simulate import SimulationResult

_MAX_DOMAINS: Final = 4


def worst_ties(
    expectations: Expectations, outcomes: Sequence[ExpectationResult], result: SimulationResult
) -> list[Ties]:
    """Return how to break ties against each expectation. One that holds wherever the new pods go needs none."""
    placed = [task for task in result.tasks if task.placed and task.record and not is_daemon_set_pod(task.pod)]
    ties = []
    on_nodes = _workloads_of(ExpectationRule.ON_NODES, outcomes)
    for expected, workload in zip(expectations.on_nodes, on_nodes, strict=False):
        allowed = {node.name for node in find_nodes(result.api_state, expected.nodes)}
        others = [node for node in result.api_state.nodes if node.name not in allowed]
        ties.append(_toward(others, _pods_of(workload, placed, result)))
    spread = _workloads_of(ExpectationRule.SPREAD, outcomes)
    for spreading, workload in zip(expectations.spread, spread, strict=False):
        pods = _pods_of(workload, placed, result)
        ties += (_toward(nodes, pods) for nodes in _busiest_domains(spreading.topology_key, pods, result))
    for headroom, nodes in _limited_nodes(expectations, outcomes, result):
        if _can_fill(headroom, nodes, placed, result):
            ties.append(_toward(nodes, placed))
    return list(dict.fromkeys(filter(None, ties)))


def _workloads_of(rule: ExpectationRule, outcomes: Iterable[ExpectationResult]) -> list[WorkloadKey]:
    return [outcome.workload for outcome in outcomes if outcome.rule == rule and outcome.workload]


def _pods_of(workload: WorkloadKey, tasks: Iterable[TrackedPod], result: SimulationResult) -> list[TrackedPod]:
    return [task for task in tasks if result.api_state.ownership.belongs_to_any(task.pod, (workload,))]


def _busiest_domains(topology_key: str, tasks: Iterable[TrackedPod], result: SimulationResult) -> Iterator[list[Node]]:
    """Yield the nodes of several domains, because a rollout can crowd only the one whose old pods go first."""
    nodes = result.api_state.nodes
    domain_by_node: dict[str | None, str | None] = {
        node.name: node.metadata.labels.get(topology_key) for node in nodes
    }
    for domain, _ in Counter(domain_by_node.get(task.node) for task in tasks).most_common(_MAX_DOMAINS):
        yield [node for node in nodes if domain_by_node[node.name] == domain]
    yield [node for node in nodes if domain_by_node[node.name] is None]  # one pod there fails the expectation


def _limited_nodes(
    expectations: Expectations, outcomes: Iterable[ExpectationResult], result: SimulationResult
) -> Iterator[tuple[PoolHeadroom, list[Node]]]:
    """Yield the groups of nodes on which a share of a resource must stay free."""
    for headroom in expectations.pool_headroom:
        if headroom.nodes:
            yield headroom, list(find_nodes(result.api_state, headroom.nodes))
    for pool in (pool for outcome in outcomes for pool in outcome.pools):
        nodes = list(filter(pool.group.includes, result.api_state.nodes))
        yield PoolHeadroom("", pool.resource, 100 - pool.limit.target, ()), nodes


def _can_fill(
    headroom: PoolHeadroom, nodes: Sequence[Node], tasks: Iterable[TrackedPod], result: SimulationResult
) -> bool:
    """Return whether some nodes have their headroom, but not if they also get the pods that went elsewhere."""
    resource = headroom.resource
    names = {node.name for node in nodes}
    usage = result.utilization_after.total(names).get(resource)
    if usage is None or falls_short(usage, headroom):
        return False
    further = sum(
        1 if resource == PODS else to_resource_units(resource, pod_requests(task.record.pod.spec).get(resource, ZERO))
        for task in _able_to_use(nodes, (task for task in tasks if task.node not in names))
        if task.record
    )
    return falls_short(replace(usage, requested=usage.requested + further), headroom)


def _able_to_use(nodes: Sequence[Node], tasks: Iterable[TrackedPod]) -> Iterator[TrackedPod]:
    can_use: dict[int, bool] = {}
    for task in tasks:
        assert task.record is not None
        pod_class = task.record.pod_class
        if pod_class.index not in can_use:
            can_use[pod_class.index] = any(matches_node(pod_class.spec, node) for node in nodes)
        if can_use[pod_class.index]:
            yield task


def _toward(nodes: Sequence[Node], tasks: Iterable[TrackedPod]) -> Ties:
    names = frozenset(node.name for node in nodes)
    pods = (task.pod for task in _able_to_use(nodes, tasks))
    controllers = ((pod.namespace, owner.name if (owner := pod.metadata.controller) else None) for pod in pods)
    return tuple(TiePreference(namespace, name, names) for namespace, name in dict.fromkeys(controllers))
