"""Build the report from two simulations."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

import numpy as np
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.objects.units import format_resource_amount
from kschedctl.reports.compare.model import Balance, MovedPod, Side, SideBySide, WhyThere
from kschedctl.reports.explain.build import ReportHeader
from kschedctl.reports.explain.model import Explanation, NodeReport
from kschedctl.reports.explain.rejection_reasons import group_reasons
from kschedctl.reports.summaries import with_caveats
from kschedctl.simulation.bulk.pod_limit import max_pods_to_create
from kschedctl.simulation.tracked_pod import TrackedPod, pod_count
from kschedctl.whatif.changes.utilization import POOL_KEYS, ZONE_KEYS, Utilization
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.controllers import is_daemon_set_pod

ABSENT: Final = "Absent"


class ComparedSide(Struct, frozen=True):
    """One side's simulation result and report header."""

    result: SimulationResult
    head: ReportHeader

    @property
    def max_equivalent_pods(self) -> int | None:
        """The number of equivalent pods beyond which they are only counted. None means no limit."""
        return max_pods_to_create(self.result.api_state.nodes, self.result.session.scheduler.configuration)

    @property
    def counted_pod_outcomes(self) -> dict[WorkloadKey, tuple[int, str]]:
        """The number and outcome of the pods that were only counted, by workload."""
        return {
            tracked_pod.workload: (tracked_pod.extra_copies, _outcome_name(tracked_pod))
            for tracked_pod in self.result.tasks
            if tracked_pod.extra_copies
        }


def comparison_report(
    first: ComparedSide,
    second: ComparedSide,
    *,
    changes: Sequence[str],
    reschedule_running: bool,
    labels: tuple[str, str],
) -> SideBySide:
    """Build the report. Pods whose results differ should already be explained."""
    moved = list(moved_pods(first, second))
    pending = dict.fromkeys(pod for side in (first, second) for pod in side.head.cluster.already_pending)
    return SideBySide(
        cluster=with_caveats(
            replace(first.head.cluster, already_pending=list(pending), scale_up=None),
            *second.head.cluster.caveats,
        ),
        changes=list(changes),
        anew=reschedule_running,
        sides=[_side_report(side, label) for side, label in zip((first, second), labels, strict=True)],
        same=not moved,
        moved=moved,
    )


def moved_pods(first: ComparedSide, second: ComparedSide) -> Iterator[MovedPod]:
    """Yield the pods whose results differ, in order of arrival."""
    tracked_pods = [
        {tracked_pod.name: tracked_pod for tracked_pod in side.result.tasks} for side in (first, second)
    ]
    victims = {eviction.victim for side in (first, second) for eviction in side.result.evictions}
    for name in dict.fromkeys((*tracked_pods[0], *tracked_pods[1])):
        pair = [by_name.get(name) for by_name in tracked_pods]
        results = [
            (_outcome_name(tracked_pod), tracked_pod.node if tracked_pod else None) for tracked_pod in pair
        ]
        for side_index, side in enumerate((first, second)):
            if pair[side_index] is None and name in victims and (node := _current_node(side, name)):
                results[side_index] = ("Scheduled", node)
        if results[0] == results[1]:
            continue
        any_pod = next(tracked_pod for tracked_pod in pair if tracked_pod is not None)
        yield MovedPod(
            pod=name,
            workload=str(any_pod.workload),
            outcomes=[outcome for outcome, _ in results],
            nodes=[node for _, node in results],
            messages=[
                "" if tracked_pod is None or tracked_pod.placed else tracked_pod.unbound_reason
                for tracked_pod in pair
            ],
            why=list(_placement_reasons(pair)),
        )


def _current_node(side: ComparedSide, name: str) -> str | None:
    """Return the node of an existing pod that the simulation left running."""
    session = side.result.session
    namespace, _, pod = name.partition("/")
    record = session.find(namespace, pod)
    return record.pod.node_name if record is not None and session.cluster.pods.node[record.id] >= 0 else None


def _outcome_name(tracked_pod: TrackedPod | None) -> str:
    if tracked_pod is None:
        return ABSENT
    return (
        "Scheduled"
        if tracked_pod.placed
        else (tracked_pod.outcome.value if tracked_pod.outcome else "NotCreated")
    )


def _placement_reasons(pair: Sequence[TrackedPod | None]) -> Iterator[WhyThere]:
    for side_index, (tracked_pod, other) in enumerate(zip(pair, reversed(pair), strict=True)):
        explanation = tracked_pod.inspected if tracked_pod else None
        if not isinstance(explanation, Explanation) or tracked_pod is None or tracked_pod.node is None:
            continue
        nodes = {node.name: node for node in explanation.nodes}
        own_node, other_node = nodes.get(tracked_pod.node), nodes.get(other.node or "") if other else None
        if own_node is None or other_node is None:
            continue
        if not other_node.feasible:
            texts = [group.text for group in group_reasons([other_node])]
            yield WhyThere(side=side_index, rejected="; ".join(texts), ahead=None, plugins={})
        elif own_node.total is not None and other_node.total is not None:
            yield WhyThere(
                side=side_index,
                rejected="",
                ahead=own_node.total - other_node.total,
                plugins=_score_differences(own_node, other_node),
            )


def _score_differences(own_node: NodeReport, other_node: NodeReport) -> dict[str, int]:
    """Return the nonzero weighted score differences by plugin, largest first."""
    differences = {
        plugin: score.weighted - other_node.scores[plugin].weighted
        for plugin, score in own_node.scores.items()
        if plugin in other_node.scores and score.weighted != other_node.scores[plugin].weighted
    }
    return dict(sorted(differences.items(), key=lambda item: -abs(item[1])))


def _side_report(side: ComparedSide, label: str) -> Side:
    result = side.result
    cluster = result.session.cluster
    used_node_rows = {
        int(cluster.pods.node[record.id])
        for record in cluster.pods.records
        if cluster.pods.node[record.id] >= 0
        and not (record.pod.source and is_daemon_set_pod(record.pod.source))
    }
    return Side(
        label=label,
        scheduler=side.head.scheduler,
        cluster=side.head.cluster,
        wanted=pod_count(result.tasks),
        placed=sum(tracked_pod.placed for tracked_pod in result.tasks),
        evicted=len(result.evictions),
        scale_up=side.head.cluster.scale_up,
        nodes=cluster.nodes.count,
        nodes_used=len(used_node_rows),
        balance=_resource_balance(result.utilization_after),
    )


def _resource_balance(after: Utilization) -> list[Balance]:
    total, zones, pools = after.total(), after.by_label(ZONE_KEYS), after.by_label(POOL_KEYS)
    balance = []
    for column, name in enumerate(after.resources):
        allocatable, used = (
            after.allocatable[after.is_schedulable, column],
            after.requested[after.is_schedulable, column],
        )
        has_resource = allocatable > 0
        if not has_resource.any() or not used.any():
            continue
        free = int((allocatable - used)[has_resource].max())
        balance.append(
            Balance(
                resource=name,
                used=round(total[name].requested_fraction, 4),
                deviation=round(float(np.std(used[has_resource] / allocatable[has_resource])), 4),
                zones=_min_and_max(
                    {
                        zone: usage[name].requested_fraction
                        for zone, usage in zones.items()
                        if usage[name].allocatable
                    }
                ),
                pools=_min_and_max(
                    {
                        pool: usage[name].requested_fraction
                        for pool, usage in pools.items()
                        if usage[name].allocatable
                    }
                ),
                largest_free=free,
                largest_free_text=format_resource_amount(name, free),
            )
        )
    return balance


def _min_and_max(shares: Mapping[str, float]) -> list[float]:
    return [round(min(shares.values()), 4), round(max(shares.values()), 4)] if shares else []


def paired_balances(sides: Sequence[Side]) -> Iterator[tuple[Balance | None, Balance | None]]:
    """Pair both sides' balance by resource."""
    by_resource = [{balance.resource: balance for balance in side.balance} for side in sides]
    for name in dict.fromkeys((*by_resource[0], *by_resource[1])):
        yield by_resource[0].get(name), by_resource[1].get(name)
