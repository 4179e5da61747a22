"""What a simulation contributes to a diagnostic. A gate uses the same parts."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.diagnosis.causes.steps.fix_keys import joined_fixes
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.objects.text.phrases import as_sentence, format_names, no_replica_text, plural
from kschedctl.objects.well_known import ZONE
from kschedctl.reports.blocked import named_workload
from kschedctl.reports.diagnostic.subject import Answer, ScreenSubject, predicted_state, short_name
from kschedctl.reports.fixes.model import FixReport, is_complete
from kschedctl.reports.layout.diagnostic import Statement
from kschedctl.reports.layout.document import ReportDocument
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.model import Blocked
from kschedctl.reports.recency import Staleness, is_elsewhere
from kschedctl.reports.scale_up.document import with_new_nodes_subject
from kschedctl.reports.simulate import sentences
from kschedctl.reports.simulate.model import Rollout, Simulation
from kschedctl.reports.simulate.outages import down_workloads, outage_warnings
from kschedctl.reports.wording.header import already_pending_warnings

ONLY_ALREADY_PENDING: Final = (
    "No other pod stays pending. To leave out pods that were already pending, add --ignore-pending."
)
_CONDITIONS: Final = {
    "cordon": "with {} cordoned",
    "drain": "with {} drained",
    "remove-node": "without {}",
    "fail-domain": "if {} fails",
    "grow": "with growth of {}",
}
"""The changes that a headline names. The footer lists them all."""
_MAX_CONDITION: Final = 45


def simulation_subject(report: Simulation, answer: Answer) -> ScreenSubject:
    """Word the question and the result of `simulate`."""
    in_headline = [entry.workload for entry in answer.blocked[:1] if not entry.cause.names_workload]
    outages = [outage for outage in report.outages if outage.workload not in in_headline]
    warnings = [
        *outage_warnings(outages, is_failure=report.verdict == "no"),
        *lost_pod_warnings(report),
        *unexplained_victims(report),
    ]
    is_blocked = bool(report.cluster.blockers)
    if report.only_already_pending and not (is_blocked or is_about_pending_pods(report)):
        warnings.append(ONLY_ALREADY_PENDING)
    elif report.fits:
        warnings += already_pending_warnings(report.cluster)
    rollouts = [*sentences.completed_rollouts(report, is_brief=True), *sentences.partial_rollouts(report)]
    subject = ScreenSubject(
        result=sentences.verdict(report),
        question="whether all pods can run",
        state=partial(_state, report),
        evidence=[f"The rollout of {text}." for _, text in rollouts if report.verdict != "no"],
        warnings=warnings,
        is_qualified=any(lost_pod_warnings(report)),
    )
    return with_new_nodes_subject(subject, report.cluster)


def unevaluated_workloads(report: Simulation) -> set[NamedObject]:
    """Return the workloads whose pending pods depend on objects that could not be read."""
    unevaluated_pods = set(report.not_judged)
    return {
        named_workload(workload)
        for group in report.pending
        if unevaluated_pods.issuperset(group.pods)
        for workload in (group.workload, *group.other_workloads)
    }


def simulation_answer(report: Simulation) -> Answer:
    """Return the causes and fixes of `simulate`."""
    answer = Answer.of(report, with_workload_fixes(report.fixes_for_question, report) or report.fixes)
    if report.fits or answer.simulated == "undecided":
        return answer
    from kschedctl.reports.simulate.group_entries import blocked_of_groups  # only a failure needs it

    blocked = blocked_of_groups(answer.blocked, report.pending, report.not_created, report.refused, report.rollouts)
    # A pod whose PVC could not be read has a doubt, and no cause.
    unevaluated = unevaluated_workloads(report)
    unevaluated -= {named_workload(name) for caveat in answer.caveats if caveat.blocks for name in caveat.workloads}
    blocked = [entry for entry in blocked if entry.workload not in unevaluated or entry.stage == "create"]
    earlier = already_pending_workloads(report)
    down = set(down_workloads(report.outages))
    blocked = [_with_stated_outage(entry) if entry.workload in down else entry for entry in blocked]
    own = applied_workloads(report)
    blocked.sort(
        key=lambda entry: (
            entry.workload in earlier and entry.workload not in own,
            entry.cause.type == "Preempted",
            entry.workload not in down,
            entry.workload not in own,
            is_elsewhere(entry, report.asked_namespaces),
            Staleness.of(entry),
        )
    )
    affected = {entry.workload for entry in blocked} - earlier
    return replace(answer, blocked=blocked, figures=report.figures() if len(affected) > 1 else None)


def applied_workloads(report: Simulation) -> set[NamedObject]:
    """Return the workloads of the manifests that have pods to schedule."""
    return {named_workload(workload.title) for workload in report.workloads if workload.source}


def with_workload_fixes(fixes: Sequence[FixReport], report: Simulation) -> list[FixReport]:
    """Add the fixes for single workloads, unless the first fix for the question is enough."""
    if is_complete(fixes):
        return list(fixes)
    for_workloads = (
        [replace(fix, helps=fix.helps or [named_workload(group.workload)]) for fix in group.fixes_for_workload]
        for group in report.pending
    )
    return joined_fixes(fixes, *(group.fixes_for_workload for group in report.groups), *for_workloads)


def is_about_pending_pods(report: Simulation) -> bool:
    """Return whether the cluster's pending pods are the whole request, so that ignoring them would leave none."""
    return bool(report.pending) and not report.changes and all(pod.origin == "pending" for pod in report.pods)


def already_pending_workloads(report: Simulation) -> set[NamedObject]:
    """Return the workloads whose pending pods were all pending before any change."""
    earlier = set[str]()
    new = set[str]()
    for group in report.pending:
        (earlier if group.already_pending else new).update([group.workload, *group.other_workloads])
    return set(map(named_workload, earlier - new))


def _with_stated_outage(entry: Blocked) -> Blocked:
    """Keep a cause from saying that its workload is down, which the headline or a warning does."""
    sentence = as_sentence(no_replica_text(entry.workload.kind, entry.workload.name))
    if sentence not in entry.cause.evidence:
        return entry
    return replace(entry, cause=replace(entry.cause, asides=[*entry.cause.asides, sentence]))


def _state(report: Simulation, entry: Blocked) -> str:
    if entry.workload not in down_workloads(report.outages):
        return blocked_state(report, entry)
    state = f"{short_name(entry.workload)} would be down"
    condition = condition_text(report.changes)
    return f"{condition}, {state}" if condition else state


def blocked_state(report: Simulation, entry: Blocked) -> str:
    """Say what happens to a blocked workload, as in `the rollout of shop/web would get stuck`."""
    name = short_name(entry.workload)
    stuck = [
        rollout for rollout in report.rollouts if rollout.stuck and named_workload(rollout.workload) == entry.workload
    ]
    if stuck and entry.stage != "apply":
        pods_exist = entry.stage == "start" or entry.workload in already_pending_workloads(report)
        if pods_exist and not stuck[0].steps and sentences.rollout_state(report) == "stuck":
            return f"the rollout of {name} is stuck"
        predicate = "get stuck" if sentences.rollout_state(report) == "stuck" else "have to wait"
        state = f"the rollout of {name} would {predicate}{_progress(stuck[0], entry)}"
    elif entry.stage == "schedule" and entry.workload in already_pending_workloads(report):
        pending = "pending" if is_about_pending_pods(report) else "already pending"
        if entry.pods and entry.pods > 1:
            return f"{name} has {entry.pods:,} pods {pending}"
        return f"{pods_phrase(entry)} is {pending}"
    else:
        state = predicted_state(entry)
    condition = condition_text(report.changes) if entry.stage != "apply" else ""
    return f"{condition}, {state}" if condition else state


def _progress(rollout: Rollout, entry: Blocked) -> str:
    """Say how far a stuck rollout gets. A new pod that has a node but does not start is no progress."""
    return f" after updating {plural(rollout.updated, 'pod')}" if rollout.updated and entry.stage != "start" else ""


def pods_phrase(entry: Blocked) -> str:
    """Name the affected pods, as in `3 pods of shop/web`."""
    name = short_name(entry.workload)
    return f"{plural(entry.pods, 'pod')} of {name}" if entry.pods and entry.workload.kind != "Pod" else name


def condition_text(changes: Sequence[str]) -> str:
    """Word the changes that take nodes away or add pods, as in `with n1 cordoned`. Empty if there are none."""
    kinds_and_targets = [change.removeprefix("--").partition(" ")[::2] for change in changes]
    kinds = {kind for kind, _ in kinds_and_targets if kind in _CONDITIONS}
    if not kinds:
        return ""
    targets = [target.removesuffix(" (unreachable)") for kind, target in kinds_and_targets if kind in kinds]
    names = format_names([target.replace(f"{ZONE}=", "zone ") for target in targets], 2)
    template = _CONDITIONS[min(kinds)]
    condition = (template.replace("fails", "fail") if len(targets) > 1 else template).format(names)
    return condition if len(kinds) == 1 and len(condition) <= _MAX_CONDITION else "with the simulated changes"


def lost_pod_warnings(report: Simulation) -> Iterator[str]:
    """Name the pods that are deleted permanently."""
    victims = (victim for victim in report.evictions if not victim.recreated)
    preempted = [victim.pod for victim in victims if WorkloadKey.parse(victim.workload).kind == "Pod"]
    removed = [pod for pod in report.lost if pod not in preempted]
    for pods, fate in ((preempted, "preempted and lost"), (removed, "lost")):
        if pods:
            pronoun = "them" if len(pods) > 1 else "it"
            yield f"{format_names(pods)} would be {fate}, because no controller recreates {pronoun}."


def unexplained_victims(report: Simulation) -> Iterator[str]:
    """Name the victims that neither the headline of a yes nor a cause does."""
    explained = {entry.workload for entry in report.blocked_workloads if entry.cause.type == "Preempted"}
    owners = [named_workload(victim.workload) for victim in report.evictions if victim.recreated or victim.rolled]
    owners = [owner for owner in owners if owner not in explained]
    if owners and report.verdict == "no":
        names = format_names(list(dict.fromkeys(map(short_name, owners))), 2)
        yield f"{plural(len(owners), 'running pod')} of {names} would be preempted."


def main_notes(report: Simulation) -> list[str]:
    """Return the remarks on the changes and rollouts that may need action."""
    return [note for note in report.notes if note not in (*report.next_steps, *report.background_notes)]


def with_notes(document: ReportDocument, notes: Iterable[str], deletions: Container[str]) -> ReportDocument:
    """Add a simulation's remarks to a diagnostic. A failure leaves all but the `deletions` to `-o wide`."""
    diagnostic = document.diagnostic
    assert diagnostic is not None
    statements = list(diagnostic.notes)
    details = list(diagnostic.details)
    for note in dict.fromkeys(notes):
        if document.verdict.tone is Tone.YES or note in deletions:
            statements.append(Statement(note))
        else:
            details.append(("note", note))
    return replace(document, diagnostic=replace(diagnostic, notes=statements, details=details))


def deletion_notes(report: Simulation) -> list[str]:
    """Return the remarks on when a change deletes an object."""
    return [note for note, kind in report.note_kinds.items() if kind == "deletion"]
