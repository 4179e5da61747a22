"""Find the rejected node that comes closest to fitting the pod."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.objects.phrases import plural
from kschedctl.objects.units import amount_phrase, format_distinct_amounts, format_subtraction
from kschedctl.reports.explain.model import Closest, Failure, FailureDetail, NodeReport
from kschedctl.reports.explain.rejection_reasons import group_by_failures, is_cordon_taint
from kschedctl.scheduler.framework.rejection_cause import CauseCode


def closest_node(nodes: Sequence[NodeReport]) -> Closest | None:
    """Describe the closest of the rejected nodes, or return None if there are fewer than two."""
    if len([node for node in nodes if node.all_failures]) < 2:
        return None
    (best,) = nearest_nodes(nodes, 1)
    return Closest(node=best.name, text=_missing_text(best.all_failures))


def nearest_nodes(nodes: Sequence[NodeReport], max_nodes: int) -> list[NodeReport]:
    """Return up to `max_nodes` nodes, closest first. Ties keep their order."""
    rejected_nodes = [node for node in nodes if node.all_failures]
    # Nodes with identical rejections share one list of failures.
    distances = {
        id(failures): _distance_from_fitting(failures) for failures, _ in group_by_failures(rejected_nodes)
    }
    return sorted(rejected_nodes, key=lambda node: distances[id(node.all_failures)])[:max_nodes]


def _distance_from_fitting(failures: Sequence[Failure]) -> tuple[int, int, float]:
    """Rank by constraint failures, then resource shortages, then the largest relative shortfall.

    A cordon and its taint count as one failure.
    """
    details_by_failure = [[d for d in f.details if not is_cordon_taint(d, failures)] for f in failures]
    shortages = [
        detail for details in details_by_failure for detail in details if _is_resource_shortage(detail)
    ]
    constraint_failures = sum(
        (len(details) if failure.details else 1) - sum(map(_is_resource_shortage, details))
        for failure, details in zip(failures, details_by_failure, strict=True)
    )
    return (
        constraint_failures,
        len(shortages),
        max((_relative_shortfall(detail) for detail in shortages), default=0.0),
    )


def _is_resource_shortage(detail: FailureDetail) -> bool:
    return detail.needs is not None


def _relative_shortfall(detail: FailureDetail) -> float:
    needs, free = detail.needs or 0, detail.free or 0
    # No eviction makes the node larger.
    too_large_penalty = 1.0 if detail.total is not None and detail.total < needs else 0.0
    return too_large_penalty + (needs - free) / max(needs, 1)


def _missing_text(failures: Sequence[Failure]) -> str:
    details = [d for failure in failures for d in failure.details if not is_cordon_taint(d, failures)]
    if details and all(map(_is_resource_shortage, details)):
        return " and ".join(map(_shortage_text, details))
    texts = [detail.text for detail in details] or [r for f in failures for r in f.reasons]
    return f"fails {plural(len(texts), 'check')}: {'; '.join(texts)}"


def _shortage_text(detail: FailureDetail) -> str:
    resource, needs, free, total = detail.subject, detail.needs or 0, detail.free or 0, detail.total
    limit, state = (total, "allocatable") if total is not None and total < needs else (free, "free")
    if limit > 0 and (exact := format_subtraction(resource, needs, limit)) != format_distinct_amounts(
        resource, (needs, limit)
    ):
        return f"needs {amount_phrase(resource, needs - limit, more=True)} (requests {exact[0]}, {exact[1]} {state})"
    if total is None:
        missing, free_text = format_distinct_amounts(resource, (needs - free, free))
        return f"needs {missing} more {resource} ({free_text} free)"
    if detail.cause.code == CauseCode.TOO_MANY_PODS:
        return f"is at its limit of {plural(total, 'pod')}"
    if total < needs:
        allocatable_text, missing = format_distinct_amounts(resource, (total, needs - total))
        return f"needs {missing} more {resource} (only {allocatable_text} allocatable)"
    if free < 0:
        missing, requested_text, allocatable_text = format_distinct_amounts(
            resource, (needs - free, total - free, total)
        )
        return f"needs {missing} more {resource} (its pods request {requested_text} of {allocatable_text})"
    free_text, allocatable_text = format_distinct_amounts(resource, (free, total))
    return (
        f"needs {amount_phrase(resource, needs - free, more=True)} ({free_text} of {allocatable_text} free)"
    )
