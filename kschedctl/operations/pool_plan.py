"""Answer `plan --replace-pool`: search for a pool's node type and count, and report the best like any other change."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.advice.answers import CommandAnswer, answered
from kschedctl.advice.change_commands import Definitions
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.causes.steps.step import ChangeStep
from kschedctl.errors import UsageError
from kschedctl.findings.checks.orders import ORDER_DEPENDENT
from kschedctl.findings.checks.pool_replacements import ALLOCATABLE_ESTIMATED
from kschedctl.findings.finding import Finding
from kschedctl.findings.subjects import Disruptions, RepeatedQuestion
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.phrases import format_names
from kschedctl.observer import SILENT, Observer
from kschedctl.operations.answer import answer, planned_question
from kschedctl.operations.inspectors import inspector
from kschedctl.operations.prepared import PreparedSimulation
from kschedctl.reports.blocked import short_title
from kschedctl.reports.plan.build import bought_nodes, plan_report
from kschedctl.reports.plan.model import BoughtNodes, NodePlan, PoolOption, PoolReplacement
from kschedctl.reports.plan.replacement import action_text
from kschedctl.reports.suggest.build import fix_report
from kschedctl.reports.suggest.fixes import FixReport
from kschedctl.reports.summaries import caveat_of, with_caveats
from kschedctl.simulation.pool_move import PoolMove
from kschedctl.whatif.capacity.headroom import Headroom, ReserveHeadroom, check_resources
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.changes.pool_nodes import zone_of
from kschedctl.whatif.changes.pool_types import type_of
from kschedctl.whatif.changes.replace_pool import ReplacePool, merge_replacements
from kschedctl.whatif.node_planning.node_type_catalog import NodeTypeCatalog
from kschedctl.whatif.node_planning.replacement_check import PoolProblem, ReplacementCheck
from kschedctl.whatif.node_planning.replacement_search import ReplacementSearch, TypeResult
from kschedctl.whatif.node_planning.requirements import NodePlanResult, PlanRequirements
from kschedctl.whatif.risks.disruption import FailureUnit
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance
from kschedctl.whatif.risks.new_risks import gathered_on_one_node, worsened_losses
from kschedctl.whatif.scenarios.margins import is_too_large
from kschedctl.whatif.simulate import SimulationResult, simulate
from kschedctl.workloads.manifest_set import ManifestSet

_LIMIT_BY_REASON: Final = {
    "Too many pods": "pod limit",
    "max volume count": "attach limit",
    "anti-affinity": "anti-affinity",
    "free ports": "host ports",
    "topology spread": "topology spread",
    "PersistentVolume": "volumes",
    "volume": "volumes",
    "affinity/selector": "node selector",
    "taint": "taints",
}
"""By a part of kube-scheduler's own message, since the trials inspect no decision."""


def plan_replacement(
    prepared: PreparedSimulation,
    survival: FailureTolerance,
    headroom: Sequence[Headroom],
    max_cost: float | None,
    max_trials: int,
    observer: Observer,
) -> NodePlan:
    """Complete the request's `ReplacePool`. As with `--shrink`, pods that were already pending do not count.

    Raises:
        UsageError: The pool or the type was not found, or several replacements have no count.
    """
    cluster = prepared.cluster
    check_resources(headroom, cluster.session.cluster.nodes.objects)
    changes = merge_replacements(prepared.plan().changes)
    request = _request_among(changes)
    spec = prepared.plan(changes=[*changes, ReserveHeadroom(headroom)], ignore_pending=True)
    search = ReplacementSearch(cluster.session, prepared.scheduling, spec, request, survival)
    results = search.run(max_trials, observer)
    if max_cost is not None:
        results = _affordable_first(results, max_cost, request.pool)
    best = results[0]
    check = search.check(best.change)
    planned = simulate(cluster.session, prepared.scheduling, check.spec, inspector=inspector(cluster, prepared.head))

    def build_report(_: RepeatedQuestion) -> NodePlan:
        report = _report(prepared, planned, check, survival, headroom)
        move = next(move for move in planned.api_state.pool_moves if move.pool == request.pool)
        pool = _pool_report(search, results, move, planned, is_searched=request.count is None)
        is_undecided = not report.possible and (best.fits or check.fits_only_if_larger)
        pool = replace(pool, gives_up=list(_lost_margins(check, survival)), undecided=is_undecided)
        price = _new_node_price(search, best, move)
        report = replace(
            report,
            replacement=pool,
            nodes=_added_by_zone(planned, move, best.pool_type.name, price),
            cost=round(price * len(move.added), 6),
            priced=best.cost is not None,
            max_cost=max_cost,
            possible=report.possible and (max_cost is None or (best.cost or 0) <= max_cost),
            trials=search.trials,
            all_tried=search.trials < max_trials or not search.skipped,
        )
        is_usable = report.possible and report.verdict != "no"
        return replace(report, fixes=[_fix(best.change, report, pool, planned)] if is_usable else [])

    simulated = replace(
        planned_question(prepared, planned, check.problem.failed if check.problem else (), survival.mode),
        ask_again=lambda changed: plan_replacement(changed, survival, headroom, max_cost, max_trials, SILENT),
        supplies_nodes=request.count is None,
    )
    return answer(prepared, simulated, build_report)


def _affordable_first(results: Sequence[TypeResult], max_cost: float, pool: str) -> list[TypeResult]:
    if results[0].cost is None:
        raise UsageError(f"--max-cost requires the price of pool {pool}", hint="Add it to the catalogue.")
    return sorted(results, key=lambda result: not result.fits or (result.cost or 0) > max_cost)


def _new_node_price(search: ReplacementSearch, best: TypeResult, move: PoolMove) -> float:
    """Return the hourly price of one new node. Without prices, each node counts as 1."""
    if best.cost is None or not move.added:
        return 1.0
    return best.pool_type.price or search.price_of(move.added[0]) or 0


def _added_by_zone(planned: SimulationResult, move: PoolMove, type_name: str, price: float) -> list[BoughtNodes]:
    usage_by_node = planned.utilization_after.by_node()
    added = (node for node in move.added if node.name in usage_by_node)
    usages_by_zone = group_pairs((zone_of(node), usage_by_node[node.name]) for node in added)
    return [bought_nodes(type_name, zone, len(usages), price, usages) for zone, usages in usages_by_zone.items()]


def _request_among(changes: Sequence[Change]) -> ReplacePool:
    replacements = [change for change in changes if isinstance(change, ReplacePool)]
    requests = [change for change in replacements if change.count is None]
    if requests[1:]:
        raise UsageError("plan searches for one pool at a time", hint="Write POOL=TYPE:COUNT for the others.")
    return (requests or replacements)[0]


def _report(
    prepared: PreparedSimulation,
    planned: SimulationResult,
    check: ReplacementCheck,
    survival: FailureTolerance,
    headroom: Sequence[Headroom],
) -> NodePlan:
    """Report the simulation. A broken restart is a finding, as in every other command."""
    cluster = prepared.cluster
    header = prepared.checked(prepared.settled(planned), Disruptions(cluster.input, planned, survival))
    doubts = (caveat_of(finding, cluster.allowed_caveats) for finding in _further_doubts(check, survival))
    header = replace(header, cluster=with_caveats(header.cluster, *doubts))
    problem = check.problem
    failed = problem.failed if problem else ()
    blocker = problem.text if problem and failed else planned.obstacle
    type_file = planned.api_state.instance_types
    return plan_report(
        NodePlanResult((), (), 0, None, planned, planned.unscheduled, (), failed, 0, True, blocker),
        PlanRequirements(planned.spec, (), headroom, survival.nodes, survival.zones, fail_mode=survival.mode),
        NodeTypeCatalog((), (), priced=False),
        header,
        catalog_path="" if type_file is None else type_file.path,
        max_cost=None,
        changes=prepared.change_texts,
    )


def _further_doubts(check: ReplacementCheck, survival: FailureTolerance) -> Iterator[Finding]:
    """Report what the checks of a settled cluster leave to the command: a no in only some orders, and `--survive`."""
    if check.move_problem is not None and not check.fails_in_every_order:
        yield ORDER_DEPENDENT.finding("the pods fit if the nodes are drained in another order")
    if not survival.is_required:
        return
    if (problem := check.at("low").problem) and problem.failed and not check.at("high").problem:
        yield ALLOCATABLE_ESTIMATED.finding(f"at the low end of the estimate, {problem.text}")
    elif not check.problem and (problem := check.problem_in_any_order) and problem.failed:
        yield ORDER_DEPENDENT.finding(f"depending on the order in which the nodes are drained, {problem.text}")


def _pool_report(
    search: ReplacementSearch,
    results: Sequence[TypeResult],
    move: PoolMove,
    planned: SimulationResult,
    *,
    is_searched: bool,
) -> PoolReplacement:
    removed = {node.name for node in move.removed}
    own_nodes = {node.name for node in move.nodes}
    targets = [task.node for task in planned.tasks if task.running_on in removed and task.node]
    return PoolReplacement(
        pool=move.pool,
        types_before=dict(Counter(map(type_of, search.members)).most_common()),
        cost_before=search.cost_of(search.members),
        options=[_option(result, is_searched=is_searched) for result in results],
        searched=is_searched,
        not_compared=search.skipped,
        zones=dict(Counter(sorted(filter(None, map(zone_of, move.nodes))))),
        removed=sorted(removed),
        moved=len(move.pods),
        moved_elsewhere=sum(node not in own_nodes for node in targets),
        gives_up=[],
        undecided=False,
    )


def _option(result: TypeResult, *, is_searched: bool) -> PoolOption:
    minimum = "" if not is_searched else "minimum size" if result.change.count == 1 else "one node per zone"
    return PoolOption(
        node_type=result.change.node_type,
        count=result.change.count or 0,
        fits=result.fits,
        cost=result.cost,
        limited_by=_limit_name(result.limit) if result.limit else minimum,
        reason=result.limit.text if result.limit else "",
        uncertain=result.doubt,
        estimated=list(result.pool_type.estimates),
    )


def _limit_name(problem: PoolProblem) -> str:
    if problem.failed:
        return "--survive"
    if problem.restart is not None:
        workload = problem.restart.workload
        return f"{'next run' if workload.kind == 'CronJob' else 'restart'} of {workload.name}"
    if not problem.pods:
        return problem.text
    pod = next((pod for pod in problem.pods if pod.event_reasons), problem.pods[0])
    reasons = pod.event_reasons
    limits = [reason.removeprefix("Insufficient ") for reason in reasons if reason.startswith("Insufficient ")]
    others = [name for part, name in _LIMIT_BY_REASON.items() if any(part in reason for reason in reasons)]
    # Selectors, taints and volumes also rule out the nodes of other pools and zones, so they count only alone.
    limits += (name for name in others if name not in ("volumes", "node selector", "taints"))
    return f"{', '.join(limits or others[:1]) or 'pods'} for {pod.workload.name}"


def _lost_margins(check: ReplacementCheck, survival: FailureTolerance) -> Iterator[str]:
    if check.move_problem is not None:
        return
    if is_too_large(check.result):
        yield "Node and zone failures were not compared in a cluster of this size (see --survive)"
        return
    after = check.result.simulator
    losses_by_unit = {unit: worsened_losses(check.before, after, unit, survival.mode) for unit in FailureUnit}
    if exposed := {unit: sorted(losses) for unit, losses in losses_by_unit.items() if losses}:
        units = " or ".join(unit.singular for unit in exposed)
        names = format_names(sorted({short_title(str(key)) for keys in exposed.values() for key in keys}), 1)
        yield f"{names} would no longer survive the loss of a {units} (see --survive)"
    moved = {task.workload for task in check.result.tasks if task.running_on}
    if workloads := gathered_on_one_node(check.before.api_state, after.api_state, moved):
        yield f"All replicas of {format_names([short_title(str(key)) for key in workloads], 1)} would share one node"


def _fix(change: ReplacePool, report: NodePlan, pool: PoolReplacement, planned: SimulationResult) -> FixReport:
    consequence = "That restarts the pods of the old nodes." if pool.removed else "No pod moves."
    step = ChangeStep(FixKind.NEW_NODE, action_text(pool), changes=(change,), consequence=consequence)
    is_racing = any(caveat.code == ORDER_DEPENDENT.id for caveat in report.cluster.caveats)
    answer = CommandAnswer(passes=True, depends_on_order=is_racing)
    return fix_report(answered((step,), (), Definitions(ManifestSet(), planned.api_state.loaded), answer))
