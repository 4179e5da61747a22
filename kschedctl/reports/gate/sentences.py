"""The wording of the `gate` report."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.text.phrases import format_names, join_with_or, plural
from kschedctl.objects.text.units import format_sum
from kschedctl.reports.drain.upgrade_document import WITHOUT_SURGE_SETTING
from kschedctl.reports.gate.model import Expectation, Gate, ScenarioResult
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.model import ClusterSummary, SourcePlace
from kschedctl.reports.scale_up.sentences import scale_up_facts, with_new_nodes
from kschedctl.reports.simulate.model import Simulation
from kschedctl.reports.simulate.sentences import rollout_state, stuck_rollouts
from kschedctl.reports.simulate.sentences import verdict as simulation_verdict
from kschedctl.reports.wording.follow_up import follow_up_command
from kschedctl.reports.wording.header import already_pending_facts
from kschedctl.reports.wording.set_aside import full_names, set_aside_sentences
from kschedctl.sources.files.content import KUSTOMIZE_PREFIX, RENDERED_PREFIX
from kschedctl.whatif.changes.utilization import ResourceUsage
from kschedctl.whatif.growth.pools import share_text
from kschedctl.whatif.scenarios.max_utilization import percent_text, pool_phrase
from kschedctl.whatif.scenarios.pool_counting import PoolCounting
from kschedctl.whatif.scenarios.registry import expectation_types

NO_EFFECT: Final = "This change does not affect scheduling"

NOT_CHECKED = "not checked"
_VISIBLE_SHARE: Final = 0.005
"""A smaller share of a pool is lost when `capacity` rounds."""
_PLAIN_PHRASES: Final = {
    " (Node objects deleted)": ", if lost nodes leave the cluster",
    " (nodes unreachable)": ", if lost nodes stay NotReady",
    "the manifests have no unknown fields that affect scheduling, and no unsupported API versions": (
        "the manifests use supported API versions and known scheduling fields"
    ),
}
"""For the default view. The titles themselves name JUnit test cases, so they never change."""


def tone(scenario: ScenarioResult) -> Tone:
    """Return the mark for a scenario."""
    if scenario.error is not None or (scenario.simulated_answer() == "undecided" and not scenario.blockers):
        return Tone.MIXED
    if not scenario.passed:
        return Tone.NO
    return Tone.MIXED if any(caveat.is_open for caveat in scenario.caveats) else Tone.YES


def plain_title(title: str) -> str:
    """Reword the title of an expectation for the default view."""
    for phrase, plain_phrase in _PLAIN_PHRASES.items():
        title = title.replace(phrase, plain_phrase)
    return title


def unmet_title(expectation: Expectation, simulation: Simulation | None) -> str:
    """Return the part of an expectation that is not met. A rollout can be stuck although its pods have nodes."""
    has_nodes = simulation is not None and not simulation.left and any(each.stuck for each in simulation.rollouts)
    return "every rollout completes" if expectation.rule == "schedulable" and has_nodes else expectation.title


def failure_text(expectation: Expectation, simulation: Simulation | None = None) -> str:
    """Say what is wrong if an expectation is not met."""
    stuck = {rollout.workload for rollout in simulation.rollouts if rollout.stuck} if simulation else set()
    workloads = {finding.workload for finding in expectation.findings}
    if simulation and expectation.rule == "schedulable" and workloads <= stuck:
        subject = f"{len(workloads)} rollouts are" if len(workloads) > 1 else "a rollout is"
        return f"{subject} {rollout_state(simulation)}"
    return expectation_types()[expectation.rule].failure or f"expectation not met: {expectation.title}"


def failure_texts(scenario: ScenarioResult) -> list[str]:
    """Say in a few words what fails, for a table of scenarios."""
    texts = [blocker.summary for blocker in scenario.blockers]
    texts += (
        failure_text(expectation, scenario.simulation)
        for expectation in scenario.expectations
        if not all(map(scenario.repeats_blocker, expectation.findings))
    )
    return list(dict.fromkeys(filter(None, texts)))


def has_nothing_to_show(scenario: ScenarioResult) -> bool:
    """Return whether a change has no effect and leaves no doubt."""
    return scenario.has_no_effect and not any(caveat.is_open for caveat in scenario.caveats)


def _release_verdict(scenario: ScenarioResult) -> str:
    if scenario.error is not None:
        return f"The {scenario.name} could not be checked"
    if scenario.unchanged:
        return f"The cluster {'has' if scenario.passed else 'lacks'} the required spare capacity"
    if not scenario.passed:
        return "The release fails"
    if has_nothing_to_show(scenario):
        return NO_EFFECT
    return "This change adds no failure" if scenario.excused else "The release fits"


def verdict(report: Gate) -> str:
    """Summarize the scenarios in one sentence."""
    scenario_count = len(report.scenarios)
    if report.verdict == "unknown" and report.simulated_answer() == "undecided":
        return "Cannot determine whether the gate passes: some pods were not evaluated"
    if scenario_count == 1 and report.scenarios[0].is_default:
        return _release_verdict(report.scenarios[0])
    if report.all_scenarios_pass:
        return "1 scenario passed" if scenario_count == 1 else f"All {scenario_count} scenarios passed"
    counts_with_labels = ((len(report.failed), "failed"), (len(report.errors), "could not be run"))
    return ", ".join(
        f"{labeled_count} of {plural(scenario_count, 'scenario')} {outcome_label}"
        for labeled_count, outcome_label in counts_with_labels
        if labeled_count
    )


def detail_rows(scenario: ScenarioResult) -> list[tuple[str, str]]:
    """Return the labeled rows that the full views add to a diagnostic."""
    if (simulation := scenario.simulation) is None:
        return []
    cluster = simulation.cluster
    return [
        *stuck_rollouts(simulation),
        *scale_up_facts(cluster),
        *_autoscaling_outlook(scenario),
        *(
            (label, _ignored_pods_text(pods, cluster) if scenario.passed else pods)
            for label, pods in already_pending_facts(cluster)
        ),
    ]


def excused_rows(scenario: ScenarioResult) -> list[tuple[str, str]]:
    """Return a row for each problem that does not count, because the change is not to blame for it."""
    texts = [blocker.reason or blocker.message for blocker in scenario.excused_caveats]
    for expectation in scenario.expectations:
        texts += (next(iter(finding.facts), finding.message) for finding in expectation.excused)
    return [("not counted", text) for text in texts]


def excused_text(scenario: ScenarioResult) -> str:
    """Sum up those problems in one line. The wide view lists them."""
    count = len(set(excused_rows(scenario)))
    verb = "do" if count > 1 else "does"
    return f"{plural(count, 'existing problem')} {verb} not count against this change, see -o wide"


def coverage_sentences(scenario: ScenarioResult) -> Iterator[str]:
    """Say what the expectations about capacity cover, and what more nodes cannot help."""
    for expectation in scenario.expectations:
        if growth := expectation.growth:
            scope = f" of {format_names(growth.selections)}" if growth.selections else ""
            yield f"Replicas grew in workloads with {share_text(growth.share)}{scope}."
            if growth.all_requests_fit and growth.share < 1:
                yield "The other requests have room to grow as much, apart from DaemonSets and fixed-size stores."
        yield from set_aside_sentences(expectation.set_aside, "node or zone")
    failed = (expectation for expectation in scenario.expectations if not expectation.passed)
    if pinned := list(dict.fromkeys(workload for expectation in failed for workload in expectation.pinned_obstacles)):
        setting = "--except-pinned" if scenario.is_default else "exceptPinned: true under survives"
        yield (
            f"More nodes cannot help the pods of {full_names(pinned)}, which cannot move. "
            f"To test only the other pods, add {setting}."
        )


def counting_sentences(scenario: ScenarioResult) -> Iterator[str]:
    """Say why `capacity` has another figure for a pool that the screen shows, if the change is not the reason."""
    shown: dict[str, tuple[PoolCounting, str, int]] = {}
    stated = (expectation for expectation in scenario.expectations if scenario.passed or not expectation.passed)
    for checked in (pool for expectation in stated for pool in expectation.pools[:1]):
        if checked.name and checked.counting:
            shown.setdefault(checked.name, (checked.counting, checked.resource, checked.allocatable))
    split = [name for name, (counting, _, _) in shown.items() if counting.is_split]  # it matters only for a ceiling
    for changed in scenario.impact.pools if scenario.impact and scenario.passed else ():
        if changed.name and changed.counting:
            shown.setdefault(changed.name, (changed.counting, "cpu", changed.after.allocatable.get("cpu", 0)))
    amounts, cron_jobs = [], set[str]()
    for name, (counting, resource, allocatable) in shown.items():
        if (amount := counting.run_requests.get(resource, 0)) > _VISIBLE_SHARE * allocatable:
            amounts.append(f"{format_sum(resource, amount)} {resource} in pool {name}")
            cron_jobs.update(counting.cron_jobs)
    if amounts:
        runs = f"CronJob{'s' * (len(cron_jobs) > 1)} {format_names(sorted(cron_jobs), 1)}"
        yield f"Unlike capacity, this counts a run of {runs}: {format_names(amounts, 2)}."
    if split:
        yield f"Unlike capacity, this counts all parts of pool {format_names(split, 2)} together."


def met_title(expectation: Expectation) -> str:
    """Return what a passed expectation has shown, which is less than its title if something was excused."""
    if expectation.excused and not expectation.relative_title:
        return f"no worse than without this change: {expectation.title}"
    return expectation.relative_title or expectation.title


def met_expectation_text(expectation: Expectation) -> str:
    """Return the title of an expectation, with the figure that comes closest to its limit."""
    title = met_title(expectation)
    if expectation.rule != "max-utilization":
        return title
    if not expectation.pools:
        return f"{title} (none of them has that resource)"
    fullest = expectation.pools[0]
    share = percent_text(ResourceUsage(fullest.requested, fullest.allocatable))
    return f"{title} (highest: {share} {pool_phrase(fullest.name, fullest.nodes)})"


def margin_rows(scenario: ScenarioResult) -> list[tuple[str, str]]:
    """Return a row for each margin that the change loses. Losses with the same effect share one."""
    margins = scenario.impact.lost_margins if scenario.impact else []
    losses = group_pairs((margin.effect, f"{margin.kind} {margin.domain}") for margin in margins if margin.effect)
    texts = [margin.message for margin in margins if not margin.effect]
    texts += (f"If {join_with_or(domains)} fails, {effect}" for effect, domains in losses.items())
    return [("margin lost", text) for text in texts]


def lost_margins_text(scenarios: Sequence[ScenarioResult]) -> str:
    """Return words such as `its safety margin for a drain`, or an empty string if the change loses none."""
    kinds = {margin.kind for scenario in scenarios if scenario.impact for margin in scenario.impact.lost_margins}
    disruptions = [f"{kind} loss" if kind in ("node", "zone") else kind for kind in sorted(kinds)]
    return f"its safety margin for a {join_with_or(disruptions)}" if kinds else ""


def scope_rows(scenario: ScenarioResult) -> list[tuple[str, str]]:
    """Name the other changes, and the margins that were not checked."""
    if (impact := scenario.impact) is None:
        return []
    rows = [("other changes", format_names(impact.other_objects))] if impact.other_objects else []
    if impact.skips_failures and any(expectation.rule == "survives" for expectation in scenario.expectations):
        rows.append((NOT_CHECKED, "Other failures and later rollouts, because of the size of the cluster"))
    elif impact.skips_failures:
        rows.append((NOT_CHECKED, "Node and zone failures. On a cluster of this size, ask for them with --survive"))
    return rows


def _ignored_pods_text(pods: str, cluster: ClusterSummary) -> str:
    return (
        f"{pods}, which the scenario neither caused nor requires to be scheduled. "
        f"To see the cause, run: {follow_up_command(['explain'], cluster, is_about_input=True)}"
    )


def surge_step(max_surge: int, strategy: str) -> str:
    """Advise the surge with which an upgrade completes."""
    if max_surge and (platform := WITHOUT_SURGE_SETTING.get(strategy)):
        return f"{platform} has no maxSurge setting: add temporary nodes in another pool, and test with add-node"
    return f"Set maxSurge to {max_surge} for the node pool and in the scenario"


def _autoscaling_outlook(scenario: ScenarioResult) -> list[tuple[str, str]]:
    if scenario.passes_with_autoscaling is None:
        return []
    if scenario.passes_with_autoscaling:
        return [("autoscaling", "The scenario passes if new nodes count; set autoscale: true or use --autoscale")]
    return [("autoscaling", "The scenario also fails with --autoscale")]


def outcome_text(scenario: ScenarioResult) -> str:
    """Summarize a scenario's simulation, or say why it could not be run."""
    if (simulation := scenario.simulation_of_change) is None:
        return f"could not be run: {scenario.error}"
    if scenario.unchanged and not (simulation.wanted or simulation.removed):
        return "No manifests or changes; checked the cluster as it is"
    return with_new_nodes(simulation_verdict(simulation), simulation.cluster)


def visible_place(scenario: ScenarioResult, place: SourcePlace, *, in_repository: bool = False) -> SourcePlace:
    """Return a line that the reader can open. With `in_repository`, that is the one that it was rendered from."""
    is_invisible = (place.file or "").startswith((KUSTOMIZE_PREFIX, RENDERED_PREFIX))
    return scenario.in_repository(place) if in_repository or is_invisible else place


def place_text(scenario: ScenarioResult, place: SourcePlace, *, in_repository: bool = False) -> str:
    """Format the `visible_place`. Empty if there is none."""
    return source_location_text(visible_place(scenario, place, in_repository=in_repository)) if place.file else ""


def source_location_text(source: SourcePlace) -> str:
    """Format `file:line`, with the Helm template if known."""
    location_text = f"{source.file}:{source.line}" if source.line else f"{source.file}"
    return f"{location_text} ({source.template})" if source.template else location_text
