"""The wording of the `gate` report."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from typing import Final

from kschedctl.objects.phrases import format_names, nodes_phrase, plural
from kschedctl.reports.blocked import key_of_title
from kschedctl.reports.document import Headline
from kschedctl.reports.drain.model import Drain
from kschedctl.reports.drain.problems import drain_fixes
from kschedctl.reports.follow_up import follow_up_command
from kschedctl.reports.gate.model import Expectation, Gate, ScenarioResult
from kschedctl.reports.header import already_pending_facts
from kschedctl.reports.model import ClusterSummary, SourcePlace
from kschedctl.reports.next_steps import caveat_steps
from kschedctl.reports.scale_up.sentences import scale_up_facts, with_new_nodes
from kschedctl.reports.simulate.model import Simulation
from kschedctl.reports.simulate.problems import note_rows, simulation_steps, stuck_rollouts
from kschedctl.reports.simulate.sentences import rollout_state
from kschedctl.reports.simulate.sentences import verdict as simulation_verdict
from kschedctl.reports.suggest.fixes import is_complete, without_spare_advice
from kschedctl.reports.tone import Tone
from kschedctl.reports.upgrade.document import WITHOUT_SURGE_SETTING
from kschedctl.reports.verdicts import note_steps, qualified, unevaluated_steps
from kschedctl.sources.content import KUSTOMIZE_PREFIX
from kschedctl.whatif.scenarios.registry import expectation_types

NO_EFFECT: Final = "This change does not affect scheduling"
_BACKGROUND_LABELS: Final = ("note", "already pending", "already in base")


def headline(report: Gate) -> Headline:
    """Return the verdict, with the unknowns and the lost margins that limit a pass."""
    text = verdict(report)
    if margins := {margin for scenario in report.scenarios for margin in margin_rows(scenario) if report.passed}:
        text += f", but the cluster loses {plural(len(margins), 'safety margin')}"
    if report.verdict == "unknown" and report.simulated_answer() == "undecided":
        return Headline(Tone.MIXED, text)
    headline = Headline(Tone.YES if report.passed else Tone.NO, text, is_qualified=bool(margins))
    return qualified(headline, report.all_caveats())


def tone(scenario: ScenarioResult) -> Tone:
    """Return the mark for a scenario."""
    if scenario.error is not None or (scenario.simulated_answer() == "undecided" and not scenario.blockers):
        return Tone.MIXED
    if not scenario.passed:
        return Tone.NO
    return Tone.MIXED if any(caveat.is_open for caveat in scenario.caveats) else Tone.YES


def failure_text(expectation: Expectation, simulation: Simulation | None = None) -> str:
    """Say what is wrong if an expectation is not met."""
    stuck = {rollout.workload for rollout in simulation.rollouts if rollout.stuck} if simulation else set()
    workloads = {finding.workload for finding in expectation.findings}
    if simulation and expectation.rule == "schedulable" and workloads <= stuck:
        subject = f"{len(workloads)} rollouts are" if len(workloads) > 1 else "a rollout is"
        return f"{subject} {rollout_state(simulation)}"
    return expectation_types()[expectation.rule].failure or f"expectation not met: {expectation.title}"


def _release_verdict(scenario: ScenarioResult) -> str:
    if scenario.error is not None:
        return "The release could not be checked"
    if scenario.passed:
        if scenario.has_no_effect and not any(caveat.is_open for caveat in scenario.caveats):
            return NO_EFFECT
        return "This change adds no failure" if scenario.excused else "The release fits"
    failures = [blocker.summary for blocker in scenario.blockers]
    failures += (
        failure_text(expectation, scenario.simulation)
        for expectation in scenario.expectations
        if not expectation.passed
    )
    return f"The release fails: {failures[0]}"


def verdict(report: Gate) -> str:
    """Summarize the scenarios in one sentence."""
    scenario_count = len(report.scenarios)
    if report.verdict == "unknown" and report.simulated_answer() == "undecided":
        return "Cannot determine whether the gate passes: some pods were not evaluated"
    if scenario_count == 1 and report.scenarios[0].is_default:
        return _release_verdict(report.scenarios[0])
    if report.passed:
        return "1 scenario passed" if scenario_count == 1 else f"All {scenario_count} scenarios passed"
    counts_with_labels = ((len(report.failed), "failed"), (len(report.errors), "could not be run"))
    return ", ".join(
        f"{labeled_count} of {plural(scenario_count, 'scenario')} {outcome_label}"
        for labeled_count, outcome_label in counts_with_labels
        if labeled_count
    )


def advice_rows(scenario: ScenarioResult) -> list[tuple[str, str]]:
    """Return labeled rows: the causes and fixes of what failed, then the pods that were already pending."""
    if scenario.simulation is None:
        return []
    simulation = scenario.simulation
    findings = scenario.findings
    failed = [expectation for expectation in scenario.expectations if not expectation.passed]
    about_all_pods = any(expectation_types()[expectation.rule].covers_all_pods for expectation in failed)
    workloads = None if about_all_pods else {finding.workload for finding in findings if finding.workload}
    # Say only how far the stuck rollouts got. A violation already quotes a rollout's own reason.
    rollout_rows = stuck_rollouts(simulation, workloads if findings else (), with_reasons=False)
    blockers = without_spare_advice(scenario.blockers, scenario.fixes_for_question)
    return [
        *(("next step", text) for text in dict.fromkeys(blocker.next_step for blocker in blockers) if text),
        *_lost_pod_rows(simulation),
        *(("rollout", text) for _, text in rollout_rows),
        *scale_up_facts(simulation.cluster),
        *_autoscaling_outlook(scenario),
        *_step_rows(scenario, simulation, workloads),
        *(note_rows(simulation) if findings else ()),
        *_background_rows(scenario, simulation),
    ]


def _lost_pod_rows(simulation: Simulation) -> list[tuple[str, str]]:
    victims = (victim for victim in simulation.evictions if not victim.recreated)
    pods = [victim.pod for victim in victims if key_of_title(victim.workload).kind == "Pod"]
    if not pods:
        return []
    pronoun = "them" if pods[1:] else "it"
    return [("lost", f"{format_names(pods)} would be preempted, and no controller recreates {pronoun}")]


def _step_rows(
    scenario: ScenarioResult, simulation: Simulation, workloads: Collection[str] | None
) -> list[tuple[str, str]]:
    if scenario.passed:
        return [*(("next step", text) for text in caveat_steps(scenario.caveats)), *note_steps(scenario.caveats)]
    if scenario.simulated_answer() == "undecided" and (rows := unevaluated_steps(scenario.caveats)):
        return rows
    has_steps = scenario.findings or scenario.fixes_for_question
    rows = list(simulation_steps(simulation, workloads, scenario.fixes_for_question)) if has_steps else []
    unfixed = [
        expectation
        for expectation in scenario.expectations
        if not (expectation.passed or is_complete(scenario.fixes_for_question))
    ]
    hints = [text for expectation in unfixed for text in _next_steps(expectation)]
    if not (hints or rows or scenario.blockers):
        # The simulation gives no advice for a pod that was already pending, which can still fail a gate.
        hints = [finding.next_step for finding in scenario.findings if finding.next_step][:1]
    return [*rows, *(("next step", text) for text in dict.fromkeys(hints))]


def _background_rows(scenario: ScenarioResult, simulation: Simulation) -> Iterator[tuple[str, str]]:
    findings = scenario.findings
    cluster = simulation.cluster
    is_only_cause = bool(findings) and not scenario.blockers and all(finding.already_pending for finding in findings)
    for label, text in already_pending_facts(cluster, is_only_cause=is_only_cause):
        yield label, _ignored_pods_text(text, cluster) if scenario.passed else text
    yield from (("already in base", blocker.message) for blocker in scenario.excused_caveats)
    for expectation in scenario.expectations:
        yield from (("already in base", finding.summary or finding.message) for finding in expectation.excused)


def main_rows(rows: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
    """Return the rows of `advice_rows` that are about the change."""
    kept_rows = []
    is_kept = True
    for label, text in rows:
        if is_kept := label not in _BACKGROUND_LABELS if label else is_kept:
            kept_rows.append((label, text))
    return kept_rows


def margin_rows(scenario: ScenarioResult) -> list[tuple[str, str]]:
    """Return a row for each margin that the change loses."""
    return [("margin lost", margin.message) for margin in scenario.impact.lost_margins] if scenario.impact else []


def scope_rows(scenario: ScenarioResult) -> list[tuple[str, str]]:
    """Name the other changes, and the margins that were not checked."""
    if (impact := scenario.impact) is None:
        return []
    rows = [("other changes", format_names(impact.other_objects))] if impact.other_objects else []
    if impact.skips_failures:
        rows.append(("not checked", "Node and zone failures. On a cluster of this size, add survives to a scenario"))
    return rows


def _ignored_pods_text(pods: str, cluster: ClusterSummary) -> str:
    return (
        f"{pods}, which the scenario neither caused nor requires to be scheduled. "
        f"To see the cause, run: {follow_up_command(['explain'], cluster, is_about_input=True)}"
    )


def _next_steps(expectation: Expectation) -> list[str]:
    """Return advice for the rules that the simulation's own fixes do not cover."""
    if expectation.rule == "survives":
        return [*filter(None, [expectation.findings[0].next_step]), *expectation.next_steps]
    if expectation.next_steps and len(expectation.findings) == 1:
        return expectation.next_steps
    return [*expectation.next_steps, *filter(None, [expectation_types()[expectation.rule].next_step])]


def drain_steps(reports: Iterable[Drain]) -> list[str]:
    """Return the next steps of blocked drains. Each names the first drain that it was found for."""
    first_nodes_by_step: dict[str, str] = {}
    for report in reports:
        step_texts: list[str] = []
        for label, row_text in drain_fixes(report):
            step_texts.append(row_text if label or not step_texts else f"{step_texts.pop()}; {row_text}")
        for step_text in step_texts:
            first_nodes_by_step.setdefault(step_text, nodes_phrase(report.nodes))
    return [f"To drain {nodes}: {step_text}" for step_text, nodes in first_nodes_by_step.items()]


def surge_step(max_surge: int, strategy: str) -> str:
    """Advise the surge with which an upgrade completes."""
    if max_surge and (platform := WITHOUT_SURGE_SETTING.get(strategy)):
        return f"{platform} has no maxSurge setting: add temporary nodes in another pool, and test with add-node"
    return f"Set maxSurge to {max_surge} for the node pool and in the scenario (verified)"


def _autoscaling_outlook(scenario: ScenarioResult) -> list[tuple[str, str]]:
    if scenario.passes_with_autoscaling is None:
        return []
    if scenario.passes_with_autoscaling:
        return [("autoscaling", "The scenario passes if new nodes count; set autoscale: true or use --autoscale")]
    return [("autoscaling", "The scenario also fails with --autoscale")]


def outcome_text(scenario: ScenarioResult) -> str:
    """Summarize a scenario's simulation, or say why it could not be run."""
    if scenario.simulation is None:
        return f"could not be run: {scenario.error}"
    if scenario.unchanged and not (scenario.simulation.wanted or scenario.simulation.removed):
        return "No manifests or changes; checked the cluster as it is"
    return with_new_nodes(simulation_verdict(scenario.simulation), scenario.simulation.cluster)


def place_text(scenario: ScenarioResult, place: SourcePlace, *, in_repository: bool = False) -> str:
    """Format a location, or the line in the repository that it was rendered from. Empty if there is none."""
    if not place.file:
        return ""
    is_invisible = place.file.startswith(KUSTOMIZE_PREFIX)
    return source_location_text(scenario.in_repository(place) if in_repository or is_invisible else place)


def source_location_text(source: SourcePlace) -> str:
    """Format `file:line`, with the Helm template if known."""
    location_text = f"{source.file}:{source.line}" if source.line else f"{source.file}"
    return f"{location_text} ({source.template})" if source.template else location_text
