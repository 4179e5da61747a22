"""Find the rejected node that comes closest to fitting the pod."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.objects.text.phrases import plural
from kschedctl.objects.text.units import amount_phrase, format_distinct_amounts, format_subtraction
from kschedctl.reports.explain.model import Closest, Failure, FailureDetail, NodeReport
from kschedctl.reports.explain.rejection_reasons import group_by_failures, is_cordon_taint


def closest_node(nodes: Sequence[NodeReport]) -> Closest | None:
    """Describe the closest of the rejected nodes, or return None if there are fewer than two."""
    if len([node for node in nodes if node.all_failures]) < 2:
        return None
    (nearest_node,) = nearest_nodes(nodes, 1)
    return Closest(node=nearest_node.name, text=_missing_text(nearest_node.all_failures))


def nearest_nodes(nodes: Sequence[NodeReport], max_nodes: int) -> list[NodeReport]:
    """Return up to `max_nodes` nodes, closest first. Ties keep their order."""
    rejected_nodes = [node for node in nodes if node.all_failures]
    # Nodes with identical rejections share one list of failures.
    distance_by_failures = {
        id(failures): _distance_from_fitting(failures) for failures, _ in group_by_failures(rejected_nodes)
    }
    return sorted(rejected_nodes, key=lambda node: distance_by_failures[id(node.all_failures)])[:max_nodes]


def _distance_from_fitting(failures: Sequence[Failure]) -> tuple[int, int, float]:
    """Rank by constraint failures, then resource shortages, then the largest relative shortfall.

    A cordon and its taint count as one failure.
    """
    details_by_failure = [
        [detail for detail in failure.details if not is_cordon_taint(detail, failures)] for failure in failures
    ]
    shortages = [detail for details in details_by_failure for detail in details if _is_resource_shortage(detail)]
    constraint_failures = sum(
        (len(details) if failure.details else 1) - sum(map(_is_resource_shortage, details))
        for failure, details in zip(failures, details_by_failure, strict=True)
    )
    return constraint_failures, len(shortages), max(map(_relative_shortfall, shortages), default=0.0)


def _is_resource_shortage(detail: FailureDetail) -> bool:
    return detail.needs is not None


def _relative_shortfall(detail: FailureDetail) -> float:
    requested = detail.needs or 0
    free = detail.free or 0
    # No eviction makes the node larger.
    too_large_penalty = 1.0 if detail.total is not None and detail.total < requested else 0.0
    return too_large_penalty + (requested - free) / max(requested, 1)


def _missing_text(failures: Sequence[Failure]) -> str:
    details = [detail for failure in failures for detail in failure.details if not is_cordon_taint(detail, failures)]
    if details and all(map(_is_resource_shortage, details)):
        return " and ".join(map(_shortage_text, details))
    failure_texts = [detail.text for detail in details] or [text for failure in failures for text in failure.reasons]
    return f"fails {plural(len(failure_texts), 'check')}: {'; '.join(failure_texts)}"


def _shortage_text(detail: FailureDetail) -> str:
    resource = detail.subject
    requested = detail.needs or 0
    free = detail.free or 0
    allocatable = detail.total
    is_too_small = allocatable is not None and allocatable < requested
    available = (allocatable or 0) if is_too_small else free
    if available > 0:
        exact_texts = format_subtraction(resource, requested, available)
        if exact_texts != format_distinct_amounts(resource, (requested, available)):
            return (
                f"needs {amount_phrase(resource, requested - available, more=True)} (requests "
                f"{exact_texts[0]}, {exact_texts[1]} {'allocatable' if is_too_small else 'free'})"
            )
    if allocatable is None:
        shortfall_text, free_text = format_distinct_amounts(resource, (requested - free, free))
        return f"needs {shortfall_text} more {resource} ({free_text} free)"
    if detail.cause.code == CauseCode.TOO_MANY_PODS:
        return f"is at its limit of {plural(allocatable, 'pod')}"
    if allocatable < requested:
        allocatable_text, shortfall_text = format_distinct_amounts(resource, (allocatable, requested - allocatable))
        return f"needs {shortfall_text} more {resource} (only {allocatable_text} allocatable)"
    if free < 0:
        shortfall_text, requested_text, allocatable_text = format_distinct_amounts(
            resource, (requested - free, allocatable - free, allocatable)
        )
        return f"needs {shortfall_text} more {resource} (its pods request {requested_text} of {allocatable_text})"
    free_text, allocatable_text = format_distinct_amounts(resource, (free, allocatable))
    return f"needs {amount_phrase(resource, requested - free, more=True)} ({free_text} of {allocatable_text} free)"
