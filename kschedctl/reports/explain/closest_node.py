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
        [failure_detail for failure_detail in filter_failure.details if not is_cordon_taint(failure_detail, failures)]
        for filter_failure in failures
    ]
    shortages = [
        detail for failure_details in details_by_failure for detail in failure_details if _is_resource_shortage(detail)
    ]
    constraint_failures = sum(
        (len(failure_details) if failure.details else 1) - sum(map(_is_resource_shortage, failure_details))
        for failure, failure_details in zip(failures, details_by_failure, strict=True)
    )
    return (
        constraint_failures,
        len(shortages),
        max((_relative_shortfall(detail) for detail in shortages), default=0.0),
    )


def _is_resource_shortage(detail: FailureDetail) -> bool:
    return detail.needs is not None


def _relative_shortfall(detail: FailureDetail) -> float:
    requested_amount, free_amount = detail.needs or 0, detail.free or 0
    # No eviction makes the node larger.
    too_large_penalty = 1.0 if detail.total is not None and detail.total < requested_amount else 0.0
    return too_large_penalty + (requested_amount - free_amount) / max(requested_amount, 1)


def _missing_text(failures: Sequence[Failure]) -> str:
    failure_details = [
        failure_detail
        for failure in failures
        for failure_detail in failure.details
        if not is_cordon_taint(failure_detail, failures)
    ]
    if failure_details and all(map(_is_resource_shortage, failure_details)):
        return " and ".join(map(_shortage_text, failure_details))
    failure_texts = [detail.text for detail in failure_details] or [
        reason_text for filter_failure in failures for reason_text in filter_failure.reasons
    ]
    return f"fails {plural(len(failure_texts), 'check')}: {'; '.join(failure_texts)}"


def _shortage_text(detail: FailureDetail) -> str:
    resource = detail.subject
    requested_amount = detail.needs or 0
    free_amount = detail.free or 0
    allocatable_amount = detail.total
    available_amount, availability_word = (
        (allocatable_amount, "allocatable")
        if allocatable_amount is not None and allocatable_amount < requested_amount
        else (free_amount, "free")
    )
    if available_amount > 0 and (
        exact_amount_texts := format_subtraction(resource, requested_amount, available_amount)
    ) != format_distinct_amounts(resource, (requested_amount, available_amount)):
        return (
            f"needs {amount_phrase(resource, requested_amount - available_amount, more=True)} (requests "
            f"{exact_amount_texts[0]}, {exact_amount_texts[1]} {availability_word})"
        )
    if allocatable_amount is None:
        shortfall_text, free_text = format_distinct_amounts(resource, (requested_amount - free_amount, free_amount))
        return f"needs {shortfall_text} more {resource} ({free_text} free)"
    if detail.cause.code == CauseCode.TOO_MANY_PODS:
        return f"is at its limit of {plural(allocatable_amount, 'pod')}"
    if allocatable_amount < requested_amount:
        allocatable_text, shortfall_text = format_distinct_amounts(
            resource, (allocatable_amount, requested_amount - allocatable_amount)
        )
        return f"needs {shortfall_text} more {resource} (only {allocatable_text} allocatable)"
    if free_amount < 0:
        shortfall_text, requested_text, allocatable_text = format_distinct_amounts(
            resource, (requested_amount - free_amount, allocatable_amount - free_amount, allocatable_amount)
        )
        return f"needs {shortfall_text} more {resource} (its pods request {requested_text} of {allocatable_text})"
    free_text, allocatable_text = format_distinct_amounts(resource, (free_amount, allocatable_amount))
    return (
        f"needs {amount_phrase(resource, requested_amount - free_amount, more=True)} "
        f"({free_text} of {allocatable_text} free)"
    )
