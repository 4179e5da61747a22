"""Group the reasons why nodes are not preemption candidates."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec import Struct, field

from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause
from kschedctl.control_plane.scheduler.framework.status import Detail
from kschedctl.objects.text.phrases import plural
from kschedctl.reports.explain.model import FailureDetail
from kschedctl.reports.explain.node_rejections import failure_detail
from kschedctl.reports.explain.rejection_reasons import range_text, shortage_text
from kschedctl.reports.layout.node_names import natural_key
from kschedctl.reports.model import rejection_code
from kschedctl.reports.preempt.model import NoCandidates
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


def group_non_candidates(non_candidates: Sequence[NonCandidateNode], node_names: Sequence[str]) -> list[NoCandidates]:
    """Group nodes by reason, most common first. A node may be in several groups."""
    accumulators: dict[tuple[NonCandidateReason, str, str, bool], _ReasonAccumulator] = {}
    for non_candidate in non_candidates:
        for subject, detail in _grouping_keys(non_candidate):
            is_shortage = detail is not None and detail.needs is not None
            grouping_key = (non_candidate.reason, non_candidate.status.plugin, subject, is_shortage)
            cause = Cause() if detail is None else detail.cause
            accumulator = accumulators.setdefault(grouping_key, _ReasonAccumulator(non_candidate, subject, cause))
            if cause != accumulator.cause:
                accumulator.cause = Cause(cause.code, cause.key)
            node_name = node_names[non_candidate.row]
            if not accumulator.nodes or accumulator.nodes[-1] != node_name:
                accumulator.nodes.append(node_name)
            if detail is not None and is_shortage:
                accumulator.shortages.append(failure_detail(detail))
            accumulator.texts.add(subject if detail is None else detail.text)
            accumulator.lower_priority_counts.add(non_candidate.lower_priority_count)
    return [
        NoCandidates(
            why=accumulator.first_node.reason.value,
            plugin=accumulator.first_node.status.plugin,
            code=rejection_code(accumulator.first_node.status.code),
            text=_reason_text(accumulator),
            cause=accumulator.cause,
            nodes=sorted(accumulator.nodes, key=natural_key),
        )
        for accumulator in sorted(accumulators.values(), key=lambda accumulator: -len(accumulator.nodes))
    ]


def _grouping_keys(non_candidate: NonCandidateNode) -> Iterator[tuple[str, Detail | None]]:
    if non_candidate.details:
        yield from ((detail.subject, detail) for detail in non_candidate.details)
    else:
        yield from ((reason, None) for reason in non_candidate.status.reasons)


def _reason_text(accumulator: _ReasonAccumulator) -> str:
    match accumulator.first_node.reason:
        case NonCandidateReason.NO_VICTIMS:
            return "No lower-priority pods"
        case NonCandidateReason.NOT_HELPFUL:
            if accumulator.shortages:
                return shortage_text(accumulator.subject, accumulator.shortages, len(accumulator.nodes))
            return _missing_text(accumulator)
        case NonCandidateReason.STILL_UNFIT:
            return f"{_missing_text(accumulator)} even after evicting {_lower_priority_pods_text(accumulator)}"
        case NonCandidateReason.UNFIT_BY_EVICTION:
            return f"{_missing_text(accumulator)} after evicting {_lower_priority_pods_text(accumulator)}"


def _missing_text(accumulator: _ReasonAccumulator) -> str:
    if not accumulator.shortages:
        return next(iter(accumulator.texts)) if len(accumulator.texts) == 1 else accumulator.subject
    shortfalls = [(detail.needs or 0) - (detail.free or 0) for detail in accumulator.shortages]
    return f"Needs {range_text(accumulator.subject, shortfalls)} more {accumulator.subject}"


def _lower_priority_pods_text(accumulator: _ReasonAccumulator) -> str:
    counts = accumulator.lower_priority_counts
    return "all lower-priority pods" if len(counts) > 1 else plural(min(counts), "lower-priority pod")
