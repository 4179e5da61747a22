"""What a gate contributes to its diagnostic, for all of its scenarios or for one."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from kschedctl.diagnosis.causes.steps.fix_keys import joined_fixes
from kschedctl.objects.text.phrases import as_sentence, format_names
from kschedctl.reports.diagnostic.build import with_diagnostic
from kschedctl.reports.diagnostic.findings import finding_statement
from kschedctl.reports.diagnostic.subject import Answer, ScreenSubject
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.gate import sentences
from kschedctl.reports.gate.change_first import with_change_first
from kschedctl.reports.gate.edit_wording import edit_clauses
from kschedctl.reports.gate.failures import (
    disruption_sentences,
    failing_workloads,
    is_unrelated_to_change,
    leads_without_workload,
    unmet_expectations,
    workload_state,
)
from kschedctl.reports.gate.model import Gate, ScenarioResult
from kschedctl.reports.layout.advice import Advice
from kschedctl.reports.layout.diagnostic import Statement
from kschedctl.reports.layout.document import DocumentContext, ReportDocument
from kschedctl.reports.model import Blocked, Caveat
from kschedctl.reports.scale_up.document import with_new_nodes_subject
from kschedctl.reports.simulate.subject import (
    ONLY_ALREADY_PENDING,
    deletion_notes,
    lost_pod_warnings,
    main_notes,
    with_notes,
    with_workload_fixes,
)

_ONLY_NEW_STEP: Final = Advice(
    "Add --only-new, so that the gate fails only for what this change makes worse",
    trial_result="passes",  # It is offered only if the comparison with the base has excused every failure.
    further_options=["--only-new"],
    changes_question=True,
)
_ONLY_NEW_HINT: Final = "To fail only for what this change makes worse, add --only-new"


def with_gate_diagnostic(
    document: ReportDocument, report: Gate, context: DocumentContext, *, in_repository: bool = False
) -> ReportDocument:
    """Add the headline and the diagnostic. See `sentences.visible_place` for `in_repository`."""
    scenarios = sorted(report.scenarios, key=lambda scenario: scenario.passed)
    clusters = [scenario.simulation.cluster for scenario in scenarios if scenario.simulation]
    answer = Answer(
        simulated=report.simulated_answer(),
        blocked=[entry for scenario in scenarios for entry in failing_workloads(scenario)],
        caveats=[caveat for scenario in scenarios for caveat in _caveats(scenario, in_repository=in_repository)],
        fixes=_fixes(report),
        cluster=next(iter(clusters), None),
        other_clusters=[(each.name, each.simulation.cluster) for each in report.failed if each.simulation][1:],
        figures=scenarios[0].figures() if len(report.failed) == 1 else None,
    )
    subject = _subject(report, scenarios, in_repository=in_repository)
    if _drain_leaves_pods_pending(scenarios[0]) and (doubt := next(filter(_can_be_bypassed, answer.caveats), None)):
        # Evictions come before the replacement pods, so what may hold them up leads.
        statement = finding_statement(doubt)
        obstacle = replace(statement, text=f"{statement.text}, and evicted pods would stay pending")
        subject = replace(subject, first_obstacle=obstacle, steps=list(_surge_steps(scenarios[0])))
        answer = replace(answer, caveats=[caveat for caveat in answer.caveats if caveat != doubt])
    if clusters and all(cluster.scale_up == clusters[0].scale_up for cluster in clusters):
        subject = with_new_nodes_subject(subject, clusters[0])
    if report.all_scenarios_pass and (drawback := _drawback(scenarios)):
        subject = replace(subject, result=f"{subject.result}, but {drawback}")
    notes = (note for scenario in scenarios for note in _notes(scenario))
    deletions = {note for scenario in scenarios if scenario.simulation for note in deletion_notes(scenario.simulation)}
    is_excusable = bool(report.failed) and all(scenario.excusable for scenario in report.failed)
    leads_with_only_new = is_excusable and _needs_no_repair(subject, answer, report.failed)
    if leads_with_only_new:
        subject = replace(subject, steps=[_ONLY_NEW_STEP, *subject.steps])
    document = with_diagnostic(document, subject, answer, context)
    if len(report.failed) == 1 and not report.errors and document.verdict is not None:
        document = replace(document, verdict=with_change_first(document.verdict, report.failed[0]))
    if is_excusable and not leads_with_only_new and document.diagnostic is not None:
        document = replace(document, diagnostic=replace(document.diagnostic, acceptance=_ONLY_NEW_HINT))
    return with_notes(document, notes, deletions)


def _needs_no_repair(subject: ScreenSubject, answer: Answer, failed: Sequence[ScenarioResult]) -> bool:
    """--only-new repairs nothing, so it leads only if no step is tested, or only others' workloads fail."""
    from kschedctl.reports.diagnostic.failure import failure_diagnostic  # not for a pass

    if all(map(is_unrelated_to_change, failed)):
        return True
    _, diagnostic = failure_diagnostic(subject, answer)
    return not any(step.proof for step in diagnostic.steps)


def _subject(report: Gate, scenarios: Sequence[ScenarioResult], *, in_repository: bool) -> ScreenSubject:
    """Word the result. The `scenarios` that fail come first."""
    first = scenarios[0]
    is_release = len(scenarios) == 1 and first.is_default and not first.unchanged
    has_direct_lead = not first.blockers and leads_without_workload(first)
    leading = [] if first.blockers or has_direct_lead else failing_workloads(first)[:1]
    warnings = [text for entry in leading for text in disruption_sentences(first, entry)]
    warnings += map(as_sentence, edit_clauses(report.edit) if report.edit else ())
    if not report.failed:
        warnings += _expectation_warnings(scenarios, _drawback(scenarios) if report.verdict == "yes" else "")
    warnings += (warning for scenario in scenarios for warning in _warnings(scenario))
    # An error sets the exit code, so the causes of other scenarios must not push it off the screen.
    errors = report.errors if report.failed else []
    warnings += (as_sentence(error.text) for error in _failures(errors, in_repository=in_repository))
    stated = [scenario for scenario in scenarios if scenario not in errors]
    return ScreenSubject(
        result=sentences.verdict(report),
        question="whether the release fits" if is_release else "whether the gate passes",
        failure="The release fails" if is_release else "The gate fails",
        context="even without this change" if is_unrelated_to_change(first) else "",
        state=partial(_state, scenarios),
        warnings=list(dict.fromkeys(warnings)),
        autoscale_hint=_autoscale_hint(scenarios),
        is_qualified=bool(_drawback(scenarios)),
        steps=[*_surge_steps(first), *_other_ways_to_drain(first)],
        failures=list(_failures(stated, in_repository=in_repository)),
        leads_with_failure=has_direct_lead,
        has_scenario_file=not first.is_default,
    )


def _drawback(scenarios: Sequence[ScenarioResult]) -> str:
    """Return the clause that qualifies a pass, if any."""
    if margins := sentences.lost_margins_text(scenarios):
        return f"the cluster loses {margins}"
    return next((warning.reason for scenario in scenarios for warning in scenario.warnings), "")


def _expectation_warnings(scenarios: Sequence[ScenarioResult], in_headline: str) -> Iterator[str]:
    """Yield what the expectations let pass, without repeating the headline."""
    for warning in (warning for scenario in scenarios for warning in scenario.warnings):
        lead = [] if warning.reason == in_headline else [as_sentence(warning.reason)]
        yield " ".join([*lead, *warning.evidence])


def _state(scenarios: Sequence[ScenarioResult], entry: Blocked) -> str:
    scenario = next(scenario for scenario in scenarios if entry in scenario.causes)
    return _scenario_prefix(scenario, scenarios) + workload_state(scenario, entry)


def _scenario_prefix(scenario: ScenarioResult, scenarios: Sequence[ScenarioResult]) -> str:
    """Name a scenario if several fail. Otherwise, the table of results is enough."""
    return f'in scenario "{scenario.name}", ' if sum(not other.passed for other in scenarios) > 1 else ""


def _failures(scenarios: Sequence[ScenarioResult], *, in_repository: bool) -> Iterator[Statement]:
    for scenario in scenarios:
        if scenario.error is None:
            prefix = _scenario_prefix(scenario, scenarios)
        elif scenario.is_default:
            prefix = f"the {scenario.name} could not be checked: "
        else:
            prefix = f"scenario {scenario.name} could not be run: "
        for statement in unmet_expectations(scenario, in_repository=in_repository):
            yield replace(statement, text=prefix + statement.text)


def _caveats(scenario: ScenarioResult, *, in_repository: bool) -> Iterator[Caveat]:
    for caveat in scenario.caveats:
        source = caveat.source and sentences.visible_place(scenario, caveat.source, in_repository=in_repository)
        yield replace(_with_reason_to_accept(caveat, scenario), source=source)


def _with_reason_to_accept(caveat: Caveat, scenario: ScenarioResult) -> Caveat:
    reasons = dict.fromkeys(filter(None, map(scenario.caveat_reasons.get, caveat.allow_values)))
    if not (caveat.accepted and reasons):
        return caveat
    suffix = f'; the scenario says "{"; ".join(reasons)}"'
    return replace(caveat, reason=(caveat.reason or caveat.message) + suffix)


def _fixes(report: Gate) -> list[FixReport]:
    """Return the fix for all scenarios, if there are several, and then those of each."""
    if report.all_scenarios_pass:
        return report.fixes  # These remove a doubt.
    fixes = [fix for fix in report.fixes[:1] if len(report.scenarios) > 1 and fix.steps]
    for scenario in report.failed:
        if scenario.simulation is not None:
            own_fixes = with_workload_fixes(scenario.fixes_for_question, scenario.simulation)
            if len(report.failed) > 1:
                from kschedctl.diagnosis.advice.search.proof import beside_other_failures  # slow to import

                own_fixes = [beside_other_failures(fix, fix.proof) for fix in own_fixes]
            fixes = joined_fixes(fixes, (replace(fix, scenario=scenario.name) for fix in own_fixes))
    return fixes


def _surge_steps(scenario: ScenarioResult) -> Iterator[Advice]:
    for expectation in scenario.expectations:
        if expectation.smallest_surge is not None:
            yield Advice(expectation.next_steps[-1], trial_result="passes" if expectation.can_set_surge else None)


def _drain_leaves_pods_pending(scenario: ScenarioResult) -> bool:
    """Return whether a scenario's worst failure is that the pods of a drained node cannot be scheduled."""
    leading = [] if scenario.blockers else failing_workloads(scenario)[:1]
    return any(entry.during == "drain" and entry.stage == "schedule" for entry in leading)


def _can_be_bypassed(caveat: Caveat) -> bool:
    """Return whether a doubt is about evictions, and comes with another way to drain."""
    return caveat.is_open and caveat.stage == "evict" and bool(caveat.alternative)


def _other_ways_to_drain(scenario: ScenarioResult) -> Iterator[Advice]:
    """Yield how to get past what may hold up the evictions of a scenario that fails."""
    for caveat in () if scenario.passed else scenario.caveats:
        if _can_be_bypassed(caveat):
            yield Advice(caveat.alternative)


def _warnings(scenario: ScenarioResult) -> Iterator[str]:
    if (simulation := scenario.simulation) is None:
        return
    yield from lost_pod_warnings(simulation)
    yield from sentences.coverage_sentences(scenario)
    yield from sentences.counting_sentences(scenario)
    margins = [as_sentence(text) for _, text in sentences.margin_rows(scenario)]
    if margins and not scenario.passed:
        yield f"The cluster also loses {sentences.lost_margins_text([scenario])}."
    yield from margins
    findings = scenario.findings
    if any(finding.excusable for finding in findings) and not scenario.excusable:
        yield "This change does not cause all of these problems. To leave the others out, add --only-new."
    if findings and not scenario.blockers and all(finding.already_pending for finding in findings):
        # Without a scenario file, they are the release's own pods, and leaving them out would hide its failure.
        may_be_ignored = simulation.only_already_pending and not scenario.is_default
        yield ONLY_ALREADY_PENDING if may_be_ignored else "These pods were already pending."


def _autoscale_hint(scenarios: Sequence[ScenarioResult]) -> str:
    if not any(scenario.passes_with_autoscaling for scenario in scenarios):
        return ""
    return "It passes with the nodes that an autoscaler would add, which count only with --autoscale."


def _notes(scenario: ScenarioResult) -> Iterator[str]:
    """Yield what explains a failure, or what a pass leaves out."""
    if (simulation := scenario.simulation) is None:
        return
    if not scenario.passed:
        yield from main_notes(simulation)
        return
    yield from (note for note, kind in simulation.note_kinds.items() if kind != "unchanged")
    pods = simulation.cluster.already_pending
    namespaces = {workload.namespace for workload in simulation.workloads if workload.source}
    if namespaces or (scenario.is_default and not scenario.unchanged):
        # Another team's pods would be on the screen of every release. The wide view lists them.
        pods = [pod for pod in pods if pod.partition("/")[0] in namespaces]
    if pods:
        verb = "were" if len(pods) > 1 else "was"
        yield f"{format_names(pods)} {verb} already pending, which does not fail this gate"
    if scenario.excused:
        yield sentences.excused_text(scenario)
