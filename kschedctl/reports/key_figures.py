"""The few numbers that an HTML page shows directly below each kind of verdict."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from kschedctl.objects.phrases import change_phrase
from kschedctl.objects.units import format_distinct_amounts
from kschedctl.reports.document import KeyFigure
from kschedctl.reports.free_capacity.eligible_nodes import eligible_nodes
from kschedctl.reports.prices import format_price
from kschedctl.reports.tone import Tone

if TYPE_CHECKING:
    from kschedctl.reports.capacity.model import Capacity
    from kschedctl.reports.compare.model import SideBySide
    from kschedctl.reports.consolidation.model import Consolidation
    from kschedctl.reports.drain.model import Drain
    from kschedctl.reports.explain.model import Explanation
    from kschedctl.reports.gate.model import Gate
    from kschedctl.reports.plan.model import NodePlan
    from kschedctl.reports.preempt.model import Preemption
    from kschedctl.reports.simulate.model import ResourceLoad, Simulation
    from kschedctl.reports.sweep.model import SweepReport


def explain_key_figures(report: Explanation) -> list[KeyFigure]:
    """Count the feasible nodes, and compare each unmet request with the most that is free."""
    if not report.feasible and not report.reasons:
        return []
    tone = Tone.PLAIN if report.feasible else Tone.NO
    key_figures = [KeyFigure("Feasible nodes", f"{report.feasible} of {report.cluster.nodes}", tone)]
    if report.scored and report.nodes:
        key_figures.append(_count_figure("Highest score", max(node.total or 0 for node in report.nodes)))
    if not report.feasible and (eligible_node_names := eligible_nodes(report.reasons)):
        key_figures.append(_count_figure("Otherwise eligible nodes", len(eligible_node_names)))
        for shortage in report.room:
            if shortage.largest_free < shortage.needs:
                request_text, free_text = format_distinct_amounts(
                    shortage.resource, (shortage.needs, shortage.largest_free)
                )
                key_figures.append(KeyFigure(f"Requested {shortage.resource}", request_text))
                key_figures.append(KeyFigure(f"Most free {shortage.resource} on one of them", free_text, Tone.NO))
    return key_figures


def preempt_key_figures(report: Preemption) -> list[KeyFigure]:
    """Count the victims and candidate nodes, if preemption was attempted."""
    if not (report.victims or report.no_candidates):
        return []
    key_figures = [_count_figure("Victims", len(report.victims))]
    if report.group is None:
        key_figures.append(KeyFigure("Candidate nodes", f"{len(report.candidates)} of {report.cluster.nodes}"))
    return key_figures + _problem_figure("PDB violations", sum(victim.breaks_budget for victim in report.victims))


def simulate_key_figures(report: Simulation) -> list[KeyFigure]:
    """Count pods by outcome."""
    from kschedctl.reports.simulate.sentences import rollout_state  # `explain` does not need it

    return [
        KeyFigure("Pods scheduled", f"{report.placed} of {report.wanted}"),
        *_pod_problem_figures(report),
        *_problem_figure(
            "Stuck rollouts" if rollout_state(report) == "stuck" else "Waiting rollouts",
            sum(bool(rollout.stuck) for rollout in report.rollouts),
        ),
        *_problem_figure("Pods lost", len(report.lost)),
        *_utilization_figures(report.load),
    ]


def drain_key_figures(report: Drain) -> list[KeyFigure]:
    """Count evictions and blockers."""
    evictable_pod_count = sum(pod.treatment in ("evict", "delete", "refuse") for pod in report.pods)
    return [
        _count_figure("Nodes to drain", len(report.nodes)),
        KeyFigure("Pods evicted", f"{len(report.evicted)} of {evictable_pod_count}"),
        *_problem_figure(
            "Pods blocked by PDBs", len({pod for blocking_pdb in report.deadlocks for pod in blocking_pdb.pods})
        ),
        *_pod_problem_figures(report),
        _count_figure("Eviction waves", report.waves),
        *(() if report.blocked else _utilization_figures(report.load)),
    ]


def capacity_key_figures(report: Capacity) -> list[KeyFigure]:
    """Count the additional pods and the nodes that take them."""
    bound_qualifier = "" if report.limit is None else "at least "
    return [
        KeyFigure("Additional pods", f"{bound_qualifier}{sum(pod.fits for pod in report.pods)}"),
        KeyFigure("Nodes used", f"{sum(node.total > 0 for node in report.nodes)} of {len(report.nodes)}"),
        *_problem_figure("Short of the target", report.target.missing if report.target else 0),
        *_utilization_figures(report.load),
    ]


def plan_key_figures(report: NodePlan) -> list[KeyFigure]:
    """Sum up the added nodes and their cost."""
    return [
        _count_figure("Nodes to add", sum(added_nodes.count for added_nodes in report.nodes)),
        *([KeyFigure("Cost per hour", format_price(report.cost))] if report.priced else []),
        KeyFigure("Pods scheduled", f"{report.placed} of {report.pods}"),
        *_problem_figure("Pods preempted", len(report.evictions), Tone.MIXED),
        *_utilization_figures(report.load),
    ]


def consolidation_key_figures(report: Consolidation) -> list[KeyFigure]:
    """Sum up the removed nodes and the savings."""
    return [
        KeyFigure("Nodes to remove", f"{len(report.nodes)} of {report.total}"),
        *([KeyFigure("Savings per hour", format_price(report.cost - report.cost_after))] if report.priced else []),
        _count_figure("Pods moved", report.moved),
        *_utilization_figures(report.load),
    ]


def compare_key_figures(report: SideBySide) -> list[KeyFigure]:
    """Count the scheduled pods on each side."""
    return [
        *(KeyFigure(f"Pods scheduled: {side.label}", f"{side.placed} of {side.wanted}") for side in report.sides),
        _count_figure("Pods that differ", len(report.moved)),
    ]


def gate_key_figures(report: Gate) -> list[KeyFigure]:
    """Count scenarios by result, or the expectations and pods of the only one."""
    if len(report.scenarios) == 1 and (simulation := report.scenarios[0].simulation):
        expectations = report.scenarios[0].expectations
        met_count = sum(expectation.passed for expectation in expectations)
        tone = Tone.PLAIN if met_count == len(expectations) else Tone.NO
        return [
            KeyFigure("Expectations met", f"{met_count} of {len(expectations)}", tone),
            KeyFigure("Pods scheduled", f"{simulation.placed} of {simulation.wanted}"),
            *_pod_problem_figures(simulation),
        ]
    return _scenario_figures(report, sum(scenario.passed for scenario in report.scenarios), len(report.scenarios))


def sweep_key_figures(report: SweepReport) -> list[KeyFigure]:
    """Count scenarios by result, unless this is a dry run."""
    if report.passed is None:
        return []
    return _scenario_figures(report, sum(trial.passed for trial in report.trials), report.scenarios)


def _scenario_figures(report: Gate | SweepReport, passed_count: int, scenario_count: int) -> list[KeyFigure]:
    return [
        KeyFigure("Scenarios passed", f"{passed_count} of {scenario_count}"),
        *_problem_figure("Failed", len(report.failed)),
        *_problem_figure("No result", len(report.errors), Tone.MIXED),
    ]


def _pod_problem_figures(report: Simulation | Drain) -> list[KeyFigure]:
    pending_pod_count = sum(group.count for group in report.pending)
    return [
        *_problem_figure("Pods pending", pending_pod_count - len(report.not_judged)),
        *_problem_figure("Pods not evaluated", len(report.not_judged), Tone.MIXED),
        *_problem_figure("Pods rejected", sum(group.count for group in report.refused)),
        *_problem_figure("Pods not created", sum(group.count for group in report.not_created)),
        *_problem_figure("Pods preempted", len(report.evictions), Tone.MIXED),
    ]


def _utilization_figures(resource_loads: Sequence[ResourceLoad]) -> list[KeyFigure]:
    return [
        KeyFigure(
            f"Cluster {resource_load.resource} requested",
            change_phrase(f"{resource_load.before.share:.0%}", f"{resource_load.after.share:.0%}", "→"),
        )
        for resource_load in resource_loads
        if resource_load.resource in ("cpu", "memory") and resource_load.before and resource_load.after
    ]


def _count_figure(label: str, count: int) -> KeyFigure:
    return KeyFigure(label, str(count))


def _problem_figure(label: str, count: int, tone: Tone = Tone.NO) -> list[KeyFigure]:
    return [KeyFigure(label, str(count), tone)] if count > 0 else []
