"""The path of every command that simulates once: decide, find fixes, and build the report.

In each state of the cluster, a command runs its own simulation or search, and describes it as a `SimulatedQuestion`:

    def ask(request, observer):
        return DiagnosedQuestion(request, SimulatedQuestion(spec=spec, result=result), build_report)

    return answer(prepared, OpenQuestion(ask), observer)

Only a failure needs the modules that diagnose and fix it, so they are imported when one occurs.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any, Generic, Protocol, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.framework.rejection_cause import SHORTAGES
from kschedctl.diagnosis.advice.best_effort import candidate_errors, fix_errors
from kschedctl.diagnosis.advice.search_budget import current_budget
from kschedctl.diagnosis.causes.steps.fix_keys import joined_fixes
from kschedctl.diagnosis.findings.subjects import RepeatedQuestion
from kschedctl.observer import SILENT, Observer, announce_search
from kschedctl.operations.shared.budget import budget_for
from kschedctl.operations.shared.decision import decide
from kschedctl.operations.shared.inputs.inspectors import add_causes, inspector
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation
from kschedctl.operations.shared.labeled_fixes import NO_LABELS, FixableAnswer, FixLabels, FixTrial, find_fixes
from kschedctl.operations.shared.open_question import OpenQuestion
from kschedctl.operations.shared.orders import (
    OpenOrder,
    OrderFix,
    order_fix_reports,
    repeat_question,
    search_order_fixes,
    with_search_notes,
)
from kschedctl.operations.shared.standing import Standing
from kschedctl.operations.shared.workload_fixes import WorkloadFixes
from kschedctl.parallel.meter import metered
from kschedctl.reports.blocked import DiagnosedReport
from kschedctl.reports.diagnostic.subject import Answer
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.model import Caveat
from kschedctl.simulation.session import Session
from kschedctl.whatif.changes.changes import AddNode, Change
from kschedctl.whatif.cuts import OrderBudget
from kschedctl.whatif.orders import Question
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec, simulate

if TYPE_CHECKING:
    from kschedctl.diagnosis.advice.fix import Fix
    from kschedctl.diagnosis.causes.base import BlockedWorkload
    from kschedctl.operations.shared.fixes.questions import Advice, Ask
    from kschedctl.reports.diagnostic.advice_results import AdviceResults
    from kschedctl.reports.drain.scale_down import ScaleDownReport
    from kschedctl.whatif.risks.failure_tolerance import FailureTolerance

ReportT = TypeVar("ReportT", bound=DiagnosedReport)


class DiagnosedAnswer(FixableAnswer[Any], Protocol):
    """What `answer` needs of the answer in one state."""

    @property
    def report(self) -> Any:
        """The report without fixes."""

    @property
    def has_search(self) -> bool:
        """Whether `search` has any fix to look for."""

    def final_report(self, found: Any, labels: FixLabels) -> Any:
        """Build the report with the results of `search`."""


DiagnosedT = TypeVar("DiagnosedT", bound=DiagnosedAnswer)


class SimulatedQuestion(Struct, frozen=True, kw_only=True):
    """What a command has simulated, and how to simulate it again.

    Attributes:
        spec: The manifests and changes.
        main: The simulation of `spec` that must succeed, such as a drain.
        result: The inspected result of `main`. If None, `spec` is simulated when a failure needs it.
        order_trials: The simulations to repeat in other orders of events, until one of them depends on the order.
        repeat_losses: Repeats the required losses of nodes or zones, if all `order_trials` pass.
        later_trials: What must succeed after `main` but has failed, such as the loss of a node.
        find_blocked: Returns the blocked workloads, if they are not simply those of `result`.
        final_session: The cluster in which those are blocked, if it is not that of `result`.
        run_inspected: Repeats `main` in another session, for a preview of what node autoscalers would do.
        ask_again: Answers in this state with other changes, if the command can be repeated.
        is_answered_by_main: Whether `main` alone decides the answer, so that its trials verify a fix.
        supplies_nodes: Whether the command chooses new nodes itself, so that only a wrong setting needs a fix.
        wants_fixes: Whether to search for fixes. By default, a blocked workload or a refused field starts a search.
    """

    spec: SimulationSpec
    main: Question = Question()
    result: SimulationResult | None = None
    order_trials: Sequence[Question] = ()
    repeat_losses: Callable[[], RepeatedQuestion] | None = None
    later_trials: Sequence[Question] = ()
    find_blocked: Callable[[], Iterable[BlockedWorkload]] | None = None
    final_session: Session | None = None
    run_inspected: Callable[[Session], SimulationResult] | None = None
    ask_again: Callable[[PreparedSimulation], DiagnosedReport] | None = None
    is_answered_by_main: bool = False
    supplies_nodes: bool = False
    wants_fixes: bool | None = None


def answer(prepared: PreparedSimulation, question: OpenQuestion[DiagnosedT], observer: Observer) -> Any:
    """Decide a question, find its fixes, and return its report."""
    return answer_with_state(prepared, question, observer)[0]


def answer_with_state(
    prepared: PreparedSimulation, question: OpenQuestion[DiagnosedT], observer: Observer
) -> tuple[Any, DiagnosedT]:
    """Like `answer`, but also return the answer in the state that the report is about."""
    decision = decide(prepared, question, observer)
    if decision.answer.has_search:
        announce_search(decision.answer.report.verdict, observer)
    with_change = replace(question, shows_workloads=False)

    def decide_with(fix: Sequence[Change]) -> FixTrial:
        return FixTrial.of(decide(prepared.for_trial_of(fix), with_change, SILENT))

    fixes = find_fixes(decision, budget_for(prepared.cluster), decide_with, observer)
    return decision.answer.final_report(fixes.found, fixes.labels), decision.answer


class FoundFixes(Struct, frozen=True):
    """What the searches add to the answer in one state.

    Attributes:
        fixes: The fixes for the whole question.
        for_workloads: Those for single workloads.
        for_orders: The one that makes the orders of events agree, if they do not.
        notes: The changes that `--since` blames, and whether the search was cut.
        advice: The results of testing the advice of causes and findings.
        scale_down: The nodes that an autoscaler may remove, with the tested changes for those that it keeps.
    """

    fixes: Sequence[FixReport] = ()
    for_workloads: WorkloadFixes = WorkloadFixes()
    for_orders: Sequence[OrderFix] = ()
    notes: Sequence[Caveat] = ()
    advice: AdviceResults | None = None
    scale_down: Sequence[ScaleDownReport] = ()


class DiagnosedQuestion(Generic[ReportT]):
    """The answer in one state, with its blocked workloads. A gate has its own search, for its expectations.

    Attributes:
        report: The report, without the results of `--since` and of the search for fixes.
        scale_up: What the node autoscalers do, or would do, about the pending pods.
    """

    def __init__(
        self,
        prepared: PreparedSimulation,
        question: SimulatedQuestion,
        build_report: Callable[[RepeatedQuestion], ReportT],
    ) -> None:
        self._prepared = prepared
        self._question = question
        self.scale_up: ScaleUpOutcome | None = None
        if question.result is not None:
            add_causes(question.result, prepared.cluster)  # before a check changes the cluster
        repeated, self._open_order = self._repeat_in_other_orders()
        self.report = build_report(repeated)
        self._preview_autoscalers()
        if self.report.verdict == "no":
            self._list_blocked_workloads()

    @cached_property
    def result(self) -> SimulationResult:
        """The inspected result of the main simulation."""
        if self._question.result is not None:
            return self._question.result
        return diagnosed_simulation(self._prepared, self._question.spec)

    def _repeat_in_other_orders(self) -> tuple[RepeatedQuestion, OpenOrder | None]:
        question = self._question
        session = self._prepared.cluster.session
        options = self._prepared.scheduling
        problem_if_unreachable = ""
        repeated = RepeatedQuestion()
        open_order = None
        budget = OrderBudget(options.orders)
        for trial in question.order_trials:
            known_result = question.result if trial is question.main else None
            repeated = repeat_question(trial, session, options, question.spec, known_result, budget)
            problem_if_unreachable = problem_if_unreachable or repeated.problem_if_unreachable
            if repeated.comparison is not None:
                open_order = OpenOrder(repeated.comparison, session, options, question.spec, known_result)
            if repeated.comparison is not None or repeated.cuts:
                break
        if question.repeat_losses is not None and repeated.comparison is None and not repeated.cuts:
            repeated = question.repeat_losses()
            if repeated.comparison is not None:
                origin = self.result
                open_order = OpenOrder(
                    repeated.comparison, origin.base_session, origin.session.scheduler.options, origin.spec
                )
        return replace(repeated, problem_if_unreachable=problem_if_unreachable), open_order

    def _preview_autoscalers(self) -> None:
        run_inspected = self._question.run_inspected
        if run_inspected is None or not (self.result.pending and self.result.session.has_autoscaler):
            return
        from kschedctl.operations.shared.diagnosis.autoscaler_preview import with_autoscaler_preview

        report: Any = self.report  # it lists the pending pods
        self.report, self.scale_up = with_autoscaler_preview(
            report, self.result, self._prepared.cluster, run_inspected
        )

    def _list_blocked_workloads(self) -> None:
        from kschedctl.operations.shared.diagnosis import blocked

        question = self._question
        prepared = self._prepared
        found = list(question.find_blocked() if question.find_blocked else blocked.blocked_in(self.result))
        cluster = blocked.blocked_cluster(prepared.cluster, question.final_session or self.result, prepared.release)
        self.report = blocked.with_blocked(self.report, cluster, found)

    @property
    def standing(self) -> Standing:
        """What it is compared by."""
        return Standing.of_report(self.report)

    @property
    def has_search(self) -> bool:
        """Whether `search` has any fix to look for."""
        if self._open_order is not None and self._open_order.has_search:
            return True
        cluster = self._prepared.cluster
        return cluster.options.fixes and (self._wants_fixes() or (self.report.has_proposals and cluster.can_ask_again))

    def search_for_orders(self) -> FoundFixes:
        """Find only the fix for a doubt about the order of events."""
        report: Any = self.report  # each kind of report declares its own `fixes`
        fixes = report.fixes
        for_orders = search_order_fixes([self._open_order], self._prepared.cluster) if self._open_order else []
        if for_orders and self._question.is_answered_by_main:
            fixes = order_fix_reports(for_orders[0].fix, self.result, self._prepared.release, report.verdict)
        return FoundFixes(fixes, for_orders=for_orders)

    def search(self) -> FoundFixes:
        """Find the changes that `--since` blames, and the fixes. Then test the advice that no fix covers."""
        question = self._question
        prepared = self._prepared
        report: Any = self.report  # each kind of report declares its own `fixes`
        found = self.search_for_orders()
        if report.verdict == "no" and prepared.cluster.earlier is not None:
            from kschedctl.operations.shared.since.search import since_for_simulations

            trials = [question.main, *question.later_trials]
            since = since_for_simulations(
                prepared.cluster, trials, prepared.scheduling, question.spec, report.blocked_workloads
            )
            found = replace(found, notes=since.notes)
            prepared = replace(prepared, cluster=since.cluster)
        return self._search_fixes(prepared, found) if prepared.cluster.options.fixes else found

    def _search_fixes(self, prepared: PreparedSimulation, found: FoundFixes) -> FoundFixes:
        """Search for what `--no-fixes` leaves out. A command with searches of its own extends this."""
        question = self._question
        report: Any = self.report  # it may list pending pods and pod groups
        if self._wants_fixes():
            from kschedctl.operations.shared.fixes.recent_first import with_recent_first
            from kschedctl.reports.fixes.build import fix_report

            with fix_errors():
                if question.is_answered_by_main or question.ask_again is None:
                    advice = self._advice(prepared)
                    found = replace(found, for_workloads=advice.for_workloads(report, self.scale_up))
                    fixes = advice.fixes
                    if not question.later_trials:
                        blocked = report.blocked_workloads
                        fixes = with_recent_first(fixes, blocked, prepared, question.main, self.result)
                else:
                    fixes = self._fixes_asked_again(prepared, question.ask_again)
                found = replace(found, fixes=list(map(fix_report, fixes)) or found.fixes)
        with fix_errors():
            return self._with_tested_advice(found)
        return found

    def final_report(self, found: FoundFixes, labels: FixLabels = NO_LABELS) -> ReportT:
        """Build the report with the results of `search`. A command may add to it."""
        return self._report_with(found, labels)

    def _report_with(self, found: FoundFixes, labels: FixLabels = NO_LABELS) -> ReportT:
        report: Any = self.report  # each kind of report declares its own `cluster` and `fixes`
        fields = found.for_workloads.mapped(labels.applied_to).report_fields(report)
        if found.notes or found.for_orders:
            fields["cluster"] = with_search_notes(report.cluster, found.notes, found.for_orders)
        if found.advice:
            fields["cluster"] = found.advice.revised_summary(fields.get("cluster", report.cluster))
            fields["blocked_workloads"] = found.advice.revised_entries(report.blocked_workloads)
        if found.scale_down:
            fields["scale_down"] = list(found.scale_down)
        if not (fields or found.fixes):
            return self.report
        return replace(self.report, fixes=labels.applied_to(found.fixes), **fields)

    def _with_tested_advice(self, found: FoundFixes) -> FoundFixes:
        ask_again = self._question.ask_again
        # The pass of another command has steps of its own, such as the nodes of a plan.
        shows_advice = self.report.verdict == "no" or self._question.is_answered_by_main
        if not (ask_again and shows_advice and self.report.has_proposals):
            return found
        from kschedctl.operations.shared.fixes.advice_trials import AdviceTrials
        from kschedctl.reports.fixes.build import fix_report

        prepared = self._prepared

        def ask_with(changes: Sequence[Change]) -> Answer:
            current_budget().charge_question()
            return Answer.of(ask_again(prepared.for_trial_of(changes)))

        trials = AdviceTrials(prepared.cluster, prepared.release, ask_with)
        advice = trials.run(Answer.of(self._report_with(found)))
        if not advice.results:
            return found
        return replace(found, fixes=joined_fixes(found.fixes, map(fix_report, advice.fixes)), advice=advice)

    def _wants_fixes(self) -> bool:
        question = self._question
        if question.wants_fixes is not None:
            return question.wants_fixes
        causes = [entry.cause.type for entry in self.report.blocked_workloads]
        if not causes:  # a refused object without pods, such as a PVC, may still name a field to change
            return any(caveat.blocks and caveat.offers_changes for caveat in self.report.all_caveats())
        return any(cause not in SHORTAGES or not question.supplies_nodes for cause in causes)

    def _advice(self, prepared: PreparedSimulation, ask: Ask | None = None) -> Advice:
        from kschedctl.operations.shared.fixes.questions import Advice

        question = self._question
        return Advice(
            prepared, prepared.scheduling, self.result, question.main, later_trials=question.later_trials, ask=ask
        )

    def _fixes_asked_again(
        self, prepared: PreparedSimulation, ask_again: Callable[[PreparedSimulation], DiagnosedReport]
    ) -> list[Fix]:
        """Return the fixes for the simulations with which the command itself finds no blocked workload."""
        from kschedctl.diagnosis.advice.question import NO_BETTER, FixOutcome

        asked: list[Sequence[Change]] = []

        def ask(changes: Sequence[Change]) -> FixOutcome:
            if self._question.supplies_nodes and any(isinstance(change, AddNode) for change in changes):
                return NO_BETTER
            asked.append(changes)
            with metered() as meter:
                report = ask_again(prepared.for_trial_of(changes))
            current_budget().charge(meter.cycles)
            current_budget().allow_for_question(meter.cycles)
            return NO_BETTER if report.blocked_workloads else FixOutcome(is_blocked=report.verdict == "no")

        with candidate_errors():
            return [fix for fix in self._advice(prepared, ask).fixes if fix.changes in asked]
        return []


def diagnosed_simulation(prepared: PreparedSimulation, spec: SimulationSpec) -> SimulationResult:
    """Simulate again, to find the causes that a search skips for speed."""
    cluster = prepared.cluster
    result = simulate(cluster.session, prepared.scheduling, spec, inspector=inspector(cluster, prepared.head))
    add_causes(result, cluster)
    return result


def planned_question(
    prepared: PreparedSimulation, planned: SimulationResult, failed: Sequence[str], survival: FailureTolerance
) -> SimulatedQuestion:
    """Describe the inspected simulation of a plan. `failed` are the nodes or zones whose loss it does not survive."""
    from kschedctl.whatif.risks.disruption import Disruption
    from kschedctl.whatif.risks.failure_tolerance import FatalFailure
    from kschedctl.whatif.risks.loss_judge import fatal_again

    def find_blocked() -> Iterable[BlockedWorkload]:
        from kschedctl.operations.shared.diagnosis import blocked

        found = list(blocked.blocked_in(planned))
        if failed:
            lost = blocked.blocked_by_loss(prepared.cluster, planned, failed, survival.mode)
            failure = FatalFailure(tuple(failed), nodes=tuple(losses[0].nodes(planned.simulator)))
            counted = (fatal_again(failure, planned.simulator, survival) or failure).workloads
            found += [entry for entry in lost if entry.workload in counted] or lost
        return blocked.as_unschedulable(found)

    losses = [Disruption.loss_of(failed, planned.api_state, survival.mode)] if failed else []
    return SimulatedQuestion(
        spec=planned.spec,
        result=planned,
        later_trials=[Question(loss.after_changes) for loss in losses],
        find_blocked=find_blocked,
    )
