"""Group the reasons why nodes are not preemption candidates."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec import Struct, field

from kschedctl.objects.phrases import plural
from kschedctl.reports.explain.model import FailureDetail
from kschedctl.reports.explain.node_rejections import failure_detail
from kschedctl.reports.explain.rejection_reasons import natural_key, range_text, shortage_text
from kschedctl.reports.model import rejection_code
from kschedctl.reports.preempt.model import NoCandidates
from kschedctl.scheduler.framework.rejection_cause import Cause
from kschedctl.scheduler.framework.status import Detail
from kschedctl.whatif.evaluation.preemption import NonCandidateNode, NonCandidateReason


class _ReasonAccumulator(Struct):
    """Nodes with one reason."""

    first_node: NonCandidateNode
    subject: str
    cause: Cause
    nodes: list[str] = field(default_factory=list)
    shortages: list[FailureDetail] = field(default_factory=list)
    texts: set[str] = field(default_factory=set)
    lower_priority_counts: set[int] = field(default_factory=set)


def group_non_candidates(
    non_candidates: Sequence[NonCandidateNode], node_names: Sequence[str]
) -> list[NoCandidates]:
    """Group nodes by reason, most common first. A node may be in several groups."""
    groups: dict[tuple[NonCandidateReason, str, str, bool], _ReasonAccumulator] = {}
    for non_candidate in non_candidates:
        for subject, detail in _grouping_keys(non_candidate):
            is_shortage = detail is not None and detail.needs is not None
            key = (non_candidate.reason, non_candidate.status.plugin, subject, is_shortage)
            cause = Cause() if detail is None else detail.cause
            group = groups.setdefault(key, _ReasonAccumulator(non_candidate, subject, cause))
            if cause != group.cause:
                group.cause = Cause(cause.code, cause.key)
            name = node_names[non_candidate.row]
            if not group.nodes or group.nodes[-1] != name:
                group.nodes.append(name)
            if detail is not None and is_shortage:
                group.shortages.append(failure_detail(detail))
            group.texts.add(subject if detail is None else detail.text)
            group.lower_priority_counts.add(non_candidate.lower_priority_count)
    return [
        NoCandidates(
            why=group.first_node.reason.value,
            plugin=group.first_node.status.plugin,
            code=rejection_code(group.first_node.status.code),
            text=_reason_text(group),
            cause=group.cause,
            nodes=sorted(group.nodes, key=natural_key),
        )
        for group in sorted(groups.values(), key=lambda group: -len(group.nodes))
    ]


def _grouping_keys(non_candidate: NonCandidateNode) -> Iterator[tuple[str, Detail | None]]:
    if non_candidate.details:
        yield from ((detail.subject, detail) for detail in non_candidate.details)
    else:
        yield from ((reason, None) for reason in non_candidate.status.reasons)


def _reason_text(group: _ReasonAccumulator) -> str:
    match group.first_node.reason:
        case NonCandidateReason.NO_VICTIMS:
            return "No lower-priority pods"
        case NonCandidateReason.NOT_HELPFUL:
            return _shortage_text(group) if group.shortages else _missing_text(group)
        case NonCandidateReason.STILL_UNFIT:
            return f"{_missing_text(group)} even after evicting {_lower_priority_pods_text(group)}"
        case NonCandidateReason.UNFIT_BY_EVICTION:
            return f"{_missing_text(group)} after evicting {_lower_priority_pods_text(group)}"


def _shortage_text(group: _ReasonAccumulator) -> str:
    return shortage_text(group.subject, group.shortages, len(group.nodes))


def _missing_text(group: _ReasonAccumulator) -> str:
    if not group.shortages:
        return next(iter(group.texts)) if len(group.texts) == 1 else group.subject
    shortfalls = [(detail.needs or 0) - (detail.free or 0) for detail in group.shortages]
    return f"Needs {range_text(group.subject, shortfalls)} more {group.subject}"


def _lower_priority_pods_text(group: _ReasonAccumulator) -> str:
    return (
        "all lower-priority pods"
        if len(group.lower_priority_counts) > 1
        else plural(min(group.lower_priority_counts), "lower-priority pod")
    )
