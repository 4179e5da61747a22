"""Ask a command's question again in other orders of events, and in the fail mode that was not chosen."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace as replace_change
from typing import TYPE_CHECKING

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.advice.best_effort import best_effort
from kschedctl.diagnosis.findings.subjects import RepeatedQuestion
from kschedctl.objects.nodes.node_pools import is_in_cloud_pool
from kschedctl.objects.text.phrases import lower_first
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.operations.cluster import Cluster
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.model import Caveat, ClusterSummary, VerdictName
from kschedctl.reports.summaries import with_caveats
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.session import Session
from kschedctl.whatif.changes.changes import Change, FailDomain, RemoveNode
from kschedctl.whatif.cuts import OrderBudget
from kschedctl.whatif.orders import (
    OrderComparison,
    Question,
    attempts,
    can_repeat,
    compare_orders,
    describe_unscheduled,
)
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec

if TYPE_CHECKING:
    from kschedctl.diagnosis.advice.fix import Fix
    from kschedctl.whatif.risks.failure_tolerance import FailureTolerance
    from kschedctl.whatif.risks.loss_judge import LossJudge


def repeat_question(
    question: Question,
    session: Session,
    options: SchedulingOptions,
    spec: SimulationSpec,
    first: SimulationResult | None = None,
    budget: OrderBudget | None = None,
    is_shared: Callable[[OrderComparison], bool] | None = None,
) -> RepeatedQuestion:
    """Return what the repeats show, for the checks.

    `first` is the result in the order of the input, with `measures_slack`. It is simulated if it is needed. The
    trials of one check share a `budget`. `is_shared` tells whether the orders disagree without the change too.
    """
    repeated = RepeatedQuestion()
    if can_repeat(session, options, spec):
        first = first or (None if question.passed else _first_result(question, session, options, spec))
        repeated = _in_other_orders(question, session, options, spec, first, budget, is_shared)
    if repeated.is_shared or question.title or (changes := with_unreachable_nodes(spec.changes, session)) is None:
        return repeated
    result = None if question.passed else first or _first_result(question, session, options, spec)
    (unreachable,) = attempts(question, session, options, replace(spec, changes=changes), [spec.order])
    if result is not None and question.problem(result):
        return replace(repeated, problem_if_unreachable=_problem_of_others(result, unreachable.result))
    return replace(repeated, problem_if_unreachable=unreachable.problem)


def _problem_of_others(failure: SimulationResult, other: SimulationResult | None) -> str:
    """Describe the workloads that lack pods only in another simulation, so that one failure hides no doubt.

    In a shortage, timing picks the victims. Other pods that lack resources are then the same failure.
    """
    failing = set(failure.affected_workloads)
    has_shortage = any(pod.lacking_resources and not pod.was_pending for pod in failure.unscheduled)
    pods = [
        pod
        for pod in (other.unscheduled if other else ())
        if pod.workload not in failing and not (has_shortage and pod.lacking_resources)
    ]
    return describe_unscheduled(pods) if pods else ""


def _in_other_orders(
    question: Question,
    session: Session,
    options: SchedulingOptions,
    spec: SimulationSpec,
    first: SimulationResult | None,
    budget: OrderBudget | None,
    is_shared: Callable[[OrderComparison], bool] | None,
) -> RepeatedQuestion:
    budget = budget or OrderBudget(options.orders)
    comparison = compare_orders(question, session, options, spec, first, budget=budget)
    is_cut_pass = budget.cuts and not (first and question.problem(first))
    repeated = RepeatedQuestion(cuts=budget.cuts if is_cut_pass else ())
    if comparison is not None and is_shared is not None and is_shared(comparison):
        return replace(repeated, comparison=comparison, is_shared=True)
    return repeated if comparison is None else RepeatedQuestion(comparison)


def with_unreachable_nodes(changes: Sequence[Change], session: Session) -> list[Change] | None:
    """Return the changes with failed nodes that stay in the cluster, or None if no fail mode is in doubt."""
    others = [
        replace_change(change, mode=FailMode.UNREACHABLE)
        if isinstance(change, FailDomain | RemoveNode)
        and change.is_mode_assumed
        and not _is_cloud_node(change, session)
        else change
        for change in changes
    ]
    return None if others == list(changes) else others


def repeat_losses(judge: LossJudge, tolerance: FailureTolerance) -> RepeatedQuestion:
    """Return what other orders show about the losses that a cluster survives in the order of the input."""
    if not (verdicts := judge.verdicts(judge.required_losses(tolerance), tolerance.is_exceeded_by)):
        return RepeatedQuestion(cuts=judge.cuts)
    return RepeatedQuestion(judge.comparison(verdicts[0], tolerance))


def _first_result(
    question: Question, session: Session, options: SchedulingOptions, spec: SimulationSpec
) -> SimulationResult:
    return question.run(session, options, replace(spec, measures_slack=True, record_events=False))


def _is_cloud_node(failure: FailDomain | RemoveNode, session: Session) -> bool:
    """Return whether one node of a cloud pool fails. The provider then deletes its Node object."""
    if isinstance(failure, RemoveNode):
        return any(node.name == failure.nodes and is_in_cloud_pool(node) for node in session.cluster.nodes.objects)
    nodes = [node for node in session.cluster.nodes.objects if node.metadata.labels.get(HOSTNAME) == failure.value]
    return failure.key == HOSTNAME and len(nodes) == 1 and is_in_cloud_pool(nodes[0])


class OpenOrder(Struct, frozen=True):
    """Orders of events that disagree, and what a search for a fix needs. For `first`, see `repeat_question`."""

    comparison: OrderComparison
    session: Session
    options: SchedulingOptions
    spec: SimulationSpec
    first: SimulationResult | None = None

    @property
    def has_search(self) -> bool:
        """Whether a fix is wanted, and runs are left to test one."""
        comparison = self.comparison
        can_test = bool(comparison.spare_runs) and comparison.failure.result is not None
        return self.options.fixes and can_test and not comparison.advice


class OrderFix(Struct, frozen=True):
    """A fix with which all orders pass, and the `caveats` about those orders with it as their next step."""

    fix: Fix
    caveats: Sequence[Caveat]


def search_order_fixes(orders: Sequence[OpenOrder], cluster: Cluster) -> list[OrderFix]:
    """Return at most one fix for each disagreement."""
    return [fix for order in orders for fix in _search_order_fix(order, cluster)]


@best_effort
def _search_order_fix(order: OpenOrder, cluster: Cluster) -> list[OrderFix]:
    if not order.has_search:
        return []
    from kschedctl.operations.shared.fixes.questions import fix_for_all_orders  # few questions depend on the order
    from kschedctl.reports.fixes.build import fix_report

    comparison = order.comparison
    first = order.first or _first_result(comparison.question, order.session, order.options, order.spec)
    if (fix := fix_for_all_orders(comparison, order.session, order.options, order.spec, first)) is None:
        return []
    clause = " and ".join(lower_first(step.text) for step in fix_report(fix).steps)
    return [OrderFix(fix, cluster.caveats(RepeatedQuestion(comparison, clause, changes=fix)))]


def with_order_steps(caveats: Sequence[Caveat], fixes: Sequence[OrderFix]) -> list[Caveat]:
    """Return some findings, of which those about orders have their fix as the next step."""
    with_step: dict[tuple[str, str], Caveat] = {}
    for fix in fixes:
        for caveat in fix.caveats:
            with_step.setdefault((caveat.code, caveat.message), caveat)
    return [with_step.get((caveat.code, caveat.message), caveat) for caveat in caveats]


def with_search_notes(summary: ClusterSummary, notes: Sequence[Caveat], fixes: Sequence[OrderFix]) -> ClusterSummary:
    """Return a report's cluster section with the search's notes, and the next steps for its doubts about orders."""
    summary = replace(summary, caveats=with_order_steps(summary.caveats, fixes))
    return with_caveats(summary, *notes) if notes else summary


@best_effort
def order_fix_reports(
    fix: Fix, first: SimulationResult, release: ManifestSet, verdict: VerdictName
) -> list[FixReport]:
    """Report the fix with which a question passes in all orders. It does not lift a blocker."""
    from kschedctl.diagnosis.advice.definitions import Definitions
    from kschedctl.diagnosis.advice.fix_admission import FixAdmission
    from kschedctl.diagnosis.advice.question import FixOutcome
    from kschedctl.diagnosis.advice.search.proof import limited_by
    from kschedctl.reports.fixes.build import fix_report

    definitions = Definitions(
        release, first.api_state.loaded, admission=FixAdmission(first.session, release, first.api_state)
    )
    outcome = FixOutcome(is_blocked=verdict == "no" and first.succeeds)
    return [fix_report(limited_by(replace(fix, definitions=definitions), outcome))]
