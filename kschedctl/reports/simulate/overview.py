"""Lead with a total and a table if a simulation loses nodes, or finds several unrelated pending workloads."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.diagnosis.causes.steps.fix_keys import joined_fixes
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.objects.text.phrases import as_sentence, plural
from kschedctl.reports.blocked import named_workload
from kschedctl.reports.diagnostic.causes import stated_causes
from kschedctl.reports.diagnostic.subject import Answer, ScreenSubject, short_name
from kschedctl.reports.explain.workload_overview import (
    ListedWorkload,
    WorkloadRow,
    has_unrelated_causes,
    overview_form,
    total_text,
    with_overview,
    workload_rows,
)
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.layout.advice import Advice
from kschedctl.reports.layout.table import TonedCell
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.recency import Staleness
from kschedctl.reports.scale_up.document import with_new_nodes_subject
from kschedctl.reports.scale_up.sentences import adds_nodes
from kschedctl.reports.simulate.model import Simulation
from kschedctl.reports.simulate.outages import down_workloads, outage_warnings
from kschedctl.reports.simulate.subject import (
    ONLY_ALREADY_PENDING,
    already_pending_workloads,
    applied_workloads,
    condition_text,
    lost_pod_warnings,
    unexplained_victims,
    with_workload_fixes,
)
from kschedctl.reports.wording.follow_up import follow_up_command

_LOSSES: Final = ("remove-node", "fail-domain", "drain")
_REPLICATED_KINDS: Final = ("Deployment", "StatefulSet", "ReplicaSet")
_DOWN: Final = TonedCell("down", Tone.NO)
_DEGRADED: Final = TonedCell("degraded", Tone.MIXED)
_LACKS_PODS: Final = TonedCell("lacks pods", Tone.MIXED)
_NO_EFFECT: Final = TonedCell("none", Tone.PLAIN)


def as_overview(report: Simulation, subject: ScreenSubject, answer: Answer) -> tuple[ScreenSubject, Answer]:
    """Return the subject and the answer of a failure, unchanged if a release or a single problem should lead."""
    if report.fails_only_for_others or _fails_only_for_forgotten_pods(report, answer):
        return _with_release_first(report, subject, answer), answer
    if _has_manifests(report):
        return subject, answer
    if not report.changes and has_unrelated_causes(subject, answer):
        return _of_pending_workloads(report, subject, answer)
    if _is_about_loss(report, subject, answer):
        return _of_loss(report, subject, answer)
    return subject, answer


def _fails_only_for_forgotten_pods(report: Simulation, answer: Answer) -> bool:
    """Return whether a change gets pods scheduled, and leaves pending only those that it was hardly meant for."""
    if not (report.placed and report.only_already_pending) or report.cluster.blockers or report.not_judged:
        return False
    has_change = _has_manifests(report) or (bool(report.changes) and not _has_loss(report))
    own = applied_workloads(report)
    return has_change and all(
        Staleness.of(entry).is_forgotten and entry.workload not in own for entry in answer.blocked
    )


def _has_loss(report: Simulation) -> bool:
    return any(change.removeprefix("--").partition(" ")[0] in _LOSSES for change in report.changes)


def _has_manifests(report: Simulation) -> bool:
    flags = {flag for flag, *_ in report.cluster.arguments or ()}
    is_refused = any(entry.stage == "apply" for entry in report.blocked_workloads)
    return bool(flags & {"-f", "-k"}) or is_refused or any(workload.source for workload in report.workloads)


def _all_fixes(report: Simulation) -> list[FixReport]:
    return joined_fixes(report.fixes_for_question, with_workload_fixes((), report))


def _of_pending_workloads(report: Simulation, subject: ScreenSubject, answer: Answer) -> tuple[ScreenSubject, Answer]:
    entries = sorted(answer.blocked, key=lambda entry: (entry.stage != "schedule", short_name(entry.workload)))
    rows = workload_rows(list(map(ListedWorkload, entries)), report.asked_namespaces)
    total = total_text(rows)
    if report.placed:
        total += f", and {plural(report.placed, 'other pod')} can be scheduled"
    overview, answer = with_overview(subject, answer, rows, total, _all_fixes(report))
    return replace(overview, evidence=subject.evidence), answer


def _with_release_first(report: Simulation, subject: ScreenSubject, answer: Answer) -> ScreenSubject:
    """Lead with what the manifests do, and tabulate the pods that were pending without them."""
    # The next step and the table of victims already say these.
    redundant_warnings = [ONLY_ALREADY_PENDING, *unexplained_victims(report)]
    warnings = [warning for warning in subject.warnings if warning not in redundant_warnings]
    warnings += [as_sentence(caveat.message) for caveat in answer.caveats if caveat.code == "order-dependent"]
    pending_rows = workload_rows([ListedWorkload(entry) for entry in answer.blocked], report.asked_namespaces)
    return replace(
        subject,
        result=_fitting_release_headline(report),
        evidence=[] if report.cluster.scale_up and report.cluster.scale_up.counted else subject.evidence,
        warnings=warnings,
        steps=[_ignore_pending_step(report)],
        overview=replace(overview_form(pending_rows, report.cluster), step_for=None),
    )


def _fitting_release_headline(report: Simulation) -> str:
    if own_count := sum(workload.placed for workload in report.workloads if workload.source):
        headline = f"{plural(own_count, 'pod')} of the manifests would be scheduled"
    else:
        headline = f"{plural(report.placed, 'pod')} would be scheduled"
    if victims := report.figures().victims:
        headline += f" after preempting {plural(len(victims), 'pod')}"
    if (scale_up := report.cluster.scale_up) and scale_up.counted and scale_up.count:
        headline += f" once {adds_nodes(scale_up)}"
    return (
        f"{headline}, but {plural(report.left, 'other pod')} {'was' if report.left == 1 else 'were'} already pending"
    )


def _is_about_loss(report: Simulation, subject: ScreenSubject, answer: Answer) -> bool:
    """A refused eviction or a blocker of the whole cluster comes before the pods that the loss leaves pending."""
    if not _has_loss(report):
        return False
    if not all(entry.pods and entry.stage != "evict" for entry in answer.blocked):
        return False
    earlier = already_pending_workloads(report)
    if all(entry.workload in earlier for entry in answer.blocked):
        return bool(answer.blocked) and not (report.cluster.blockers or report.not_judged)
    return bool(len(answer.blocked) > 1 and stated_causes(subject, answer)[0].entries)


def _of_loss(report: Simulation, subject: ScreenSubject, answer: Answer) -> tuple[ScreenSubject, Answer]:
    earlier = already_pending_workloads(report).difference(down_workloads(report.outages))
    affected = [entry for entry in answer.blocked if entry.workload not in earlier]
    effects = _effects(report)
    rows = workload_rows(
        [ListedWorkload(entry, effect=effects.get(entry.workload, _LACKS_PODS)) for entry in affected]
    )
    rows.sort(key=lambda row: row.effect != _DOWN)
    unaffected = [ListedWorkload(entry) for entry in answer.blocked if entry.workload in earlier]
    earlier_row = WorkloadRow(_NO_EFFECT, "already pending, see kschedctl explain", unaffected)
    # Only `-o wide` has the details: `explain` would evaluate each displaced pod without the others.
    form = replace(overview_form([*rows, earlier_row] if unaffected else rows, report.cluster), closer_look=None)
    unlisted = [outage for outage in report.outages if outage.workload not in form.listed]
    warnings = [
        *outage_warnings(unlisted, is_failure=bool(rows)),
        *lost_pod_warnings(report),
        *unexplained_victims(report),
    ]
    subject = with_new_nodes_subject(replace(subject, evidence=(), warnings=warnings, overview=form), report.cluster)
    condition = condition_text(report.changes)
    if not rows:
        verb = "was" if earlier_row.pods == 1 else "were"
        total = f"{condition}, no further pod would be pending, but {earlier_row.pods:,} already {verb}"
        form = replace(form, step_for=None)
        return replace(subject, result=total, steps=[_ignore_pending_step(report)], overview=form), answer
    total = f"{condition}, {_loss_text(rows)}"
    if subject.uncounted_nodes:
        total += f" until {subject.uncounted_nodes}"
    evidence = [*subject.evidence, *_loss_sentences(report, rows)]
    subject = replace(subject, result=total, evidence=evidence, uncounted_nodes="")
    return subject, replace(answer, fixes=list(_fixes_for_loss(report, earlier)))


def _effects(report: Simulation) -> dict[NamedObject, TonedCell]:
    """Say `degraded` only if an outage would have been listed. Those of Jobs are not, nor any before 0.9."""
    lists_outages = any(entry.cause.reason for entry in report.blocked_workloads)
    losers = (named_workload(pod.workload) for pod in report.pods if pod.origin in ("displaced", "preempted"))
    effects = {workload: _DEGRADED for workload in losers if lists_outages and workload.kind in _REPLICATED_KINDS}
    return effects | dict.fromkeys(down_workloads(report.outages), _DOWN)


def _loss_text(rows: Sequence[WorkloadRow]) -> str:
    count = sum(len(row.workloads) for row in rows)
    down_count = sum(len(row.workloads) for row in rows if row.effect == _DOWN)
    text = f"{plural(count, 'workload')} would lack {plural(sum(row.pods for row in rows), 'pod')}"
    if down_count == count:
        return f"{text} and be down"
    return f"{text}, and {down_count:,} of those workloads would be down" if down_count else text


def _loss_sentences(report: Simulation, rows: Sequence[WorkloadRow]) -> Iterator[str]:
    if report.placed:
        yield f"{plural(report.placed, 'other pod')} would be scheduled."
        if sum(member.entry.lacks_resources for row in rows for member in row.members) > 1:
            yield "Timing can change which pods get the free capacity."


def _ignore_pending_step(report: Simulation) -> Advice:
    instruction = "Add --ignore-pending to leave out the pods that were already pending"
    if report.cluster.arguments is None:
        return Advice(instruction)
    return Advice(instruction, [follow_up_command(["simulate", "--ignore-pending"], report.cluster)])


def _fixes_for_loss(report: Simulation, earlier: set[NamedObject]) -> Iterator[FixReport]:
    """The headline does not count the `earlier` workloads, so a step need not say that they stay pending."""
    for fix in _all_fixes(report):
        remaining = [name for name in fix.remaining if named_workload(name) not in earlier]
        ends_loss = bool(fix.remaining) and not remaining
        yield replace(fix, remaining=remaining, removes_cause=fix.removes_cause or ends_loss)
