"""Add to a subject what the cluster's autoscaler does with the nodes."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.objects.text.phrases import as_sentence, plural
from kschedctl.reports.diagnostic.subject import ScreenSubject
from kschedctl.reports.drain.scale_down import ScaleDownReason, ScaleDownReport, managed_nodes, shared_message
from kschedctl.reports.drain.scale_down_wording import is_setting, reason_text, scale_down_step
from kschedctl.reports.grouping import grouped
from kschedctl.reports.wording.sentences import join_names
from kschedctl.whatif.disruption.scale_down.blockers import NOT_SIMULATED


def with_scale_down(
    subject: ScreenSubject, reports: Sequence[ScaleDownReport], *, is_possible: bool = True
) -> ScreenSubject:
    """Extend the result of removing nodes by hand, which `is_possible` or not, with what the autoscalers do."""
    if not (managed := managed_nodes(reports)):
        return subject
    outlook = scale_down_outlook(managed)
    removable = list(filter(_is_removable, managed))
    records = list(_recorded_warnings(managed))
    subject = replace(
        subject, warnings=[*subject.warnings, *records], is_qualified=subject.is_qualified or bool(records)
    )
    result = f"{subject.result}, {'and' if bool(removable) == is_possible else 'but'} {outlook}"
    groups = _kept_nodes(managed)
    reasons = [_keeps_text(group) for group in groups]
    if removable or not groups:
        return replace(
            subject,
            result=result,
            evidence=[*_removable_evidence(removable), *subject.evidence, *reasons],
            warnings=[*subject.warnings, *_minimum_warnings(removable)],
        )
    first_node, blocker = groups[0][0]
    if _is_busy(first_node) and is_possible:  # an autoscaler is not expected to remove such a node
        return replace(subject, evidence=[*subject.evidence, *reasons])
    step = None if _is_busy(first_node) else scale_down_step(blocker, first_node)
    # The headline has the first reason, so only its nodes are left to say.
    applies_to_all = len({report.node for report, _ in groups[0]}) == len(managed)
    reasons[:1] = [] if applies_to_all else [f"That applies to {_kept_text(groups[0])}."]
    return replace(
        subject,
        result=f"{result if is_possible else outlook}: {reason_text(blocker)}",
        evidence=[*reasons, *subject.evidence],
        is_qualified=subject.is_qualified or _is_held(first_node),
        steps=[*filter(None, [step]), *subject.steps],
    )


def with_scale_down_evidence(subject: ScreenSubject, reports: Sequence[ScaleDownReport]) -> ScreenSubject:
    """Say below a drain's own result what the autoscalers do. A manual drain does not depend on them."""
    managed = managed_nodes(reports)
    removable = list(filter(_is_removable, managed))
    evidence = [
        *subject.evidence,
        *([as_sentence(scale_down_outlook(removable))] if removable else []),
        *_minimum_warnings(removable),
        *_removable_evidence(removable),
        *map(_keeps_text, _kept_nodes(managed)),
        *_recorded_warnings(managed),
    ]
    return replace(subject, evidence=evidence)


def scale_down_outlook(reports: Sequence[ScaleDownReport]) -> str:
    """Say in a clause what each autoscaler does with its nodes."""
    by_autoscaler = grouped(managed_nodes(reports), lambda report: report.autoscaler)
    return ", and ".join(_verdict(own[0].autoscaler, own) for own in by_autoscaler)


def _kept_nodes(managed: Sequence[ScaleDownReport]) -> list[list[tuple[ScaleDownReport, ScaleDownReason]]]:
    """Group the nodes by blocker. Those with a tested fix come first, then other settings, and busy nodes last."""
    pairs = (
        (report, blocker)
        for report in sorted(
            managed, key=lambda report: (report.fix is None, not report.fix_fails, not _is_held(report))
        )
        for blocker in report.blockers
        if blocker.code == "utilization" or not _is_busy(report)
    )
    groups = grouped(pairs, lambda pair: shared_message(pair[1]))
    return sorted(
        groups,
        key=lambda group: (group[0][0].fix is None, _is_busy(group[0][0]), not is_setting(group[0][1]), -len(group)),
    )


def _kept_text(group: Sequence[tuple[ScaleDownReport, ScaleDownReason]]) -> str:
    first, *others = dict.fromkeys(report.node for report, _ in group)
    return f"{first} (and {plural(len(others), 'similar node')})" if others else first


def _keeps_text(group: Sequence[tuple[ScaleDownReport, ScaleDownReason]]) -> str:
    report, blocker = group[0]
    return f"{report.autoscaler} keeps {_kept_text(group)} because {reason_text(blocker)}."


def _verdict(autoscaler: str, reports: Sequence[ScaleDownReport]) -> str:
    removable = [report for report in reports if _is_removable(report)]
    if not removable:
        if any(NOT_SIMULATED in report.assumptions for report in reports):
            return f"{autoscaler} removes none of the nodes that were checked"
        if any(all(blocker.condition for blocker in report.blockers) for report in reports if report.blockers):
            return f"{autoscaler} keeps {'its nodes' if len(reports) > 1 else reports[0].node} for now"
        return (
            f"{autoscaler} removes no node today"
            if len(reports) > 1
            else f"{autoscaler} would not remove {reports[0].node}"
        )
    verb = " or ".join(sorted({"replace" if report.replacement else "remove" for report in removable}))
    nodes = f"any of {len(removable)} nodes" if len(removable) > 1 else removable[0].node
    if needed_count := sum(bool(report.needed_after_others) for report in removable):
        nodes = f"up to {plural(len(removable) - needed_count, 'node')}"
    jobs = sorted({job for report in removable for job in report.failing_jobs})
    loss = f", which can make Job {join_names(jobs, 2)} fail" if jobs else ""
    return f"{autoscaler} {'may' if any(report.recorded for report in removable) else 'can'} {verb} {nodes}{loss}"


def _removable_evidence(removable: Sequence[ScaleDownReport]) -> Iterator[str]:
    for same in grouped((report for report in removable if report.allowed_by), lambda report: report.allowed_by):
        nodes = _nodes_text([report.node for report in same])
        yield f"{'Each of' if len(same) > 1 else 'Node'} {nodes} can go because {same[0].allowed_by}."
    for reason, count in Counter(filter(None, (report.needed_after_others for report in removable))).items():
        yield f"{count} of them must stay: {reason}."


def _minimum_warnings(removable: Sequence[ScaleDownReport]) -> Iterator[str]:
    if any(not report.pool for report in removable):
        yield "The node group is unknown, so its minimum size may prevent that (see --node-groups)."


def _recorded_warnings(managed: Sequence[ScaleDownReport]) -> Iterator[str]:
    if recorded := [report for report in managed if report.recorded and not report.blockers]:
        nodes_text = _nodes_text([report.node for report in recorded])
        event = "an Event" + " from before the change" * recorded[0].recorded_before_change
        yield as_sentence(f"the simulation shows no blocker for {nodes_text}, but {event} says {recorded[0].recorded}")


def autoscaler_removes_nodes(reports: Sequence[ScaleDownReport]) -> bool:
    """Return whether nothing in the input keeps an autoscaler from removing one of the nodes."""
    return any(_is_removable(report) and not report.recorded for report in managed_nodes(reports))


def _is_removable(report: ScaleDownReport) -> bool:
    is_refused = report.recorded and not report.recorded_before_change
    return not (report.blockers or is_refused or NOT_SIMULATED in report.assumptions)


def _is_held(report: ScaleDownReport) -> bool:
    """Return whether a setting keeps a node that is not busy."""
    return not _is_busy(report) and any(map(is_setting, report.blockers))


def _is_busy(report: ScaleDownReport) -> bool:
    return any(blocker.code == "utilization" for blocker in report.blockers)


def _nodes_text(nodes: Sequence[str]) -> str:
    return join_names(nodes, 3)
