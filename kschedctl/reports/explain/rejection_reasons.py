"""Group per-node rejections into one reason per cause."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import Final

from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.objects.phrases import format_names
from kschedctl.objects.units import format_distinct_amounts, format_resource_amount
from kschedctl.reports.explain.model import Failure, FailureDetail, NodeReport, ReasonGroup
from kschedctl.scheduler.framework.rejection_cause import Cause, CauseCode, is_redundant_cordon_taint

_DIGITS: Final = re.compile(r"([0-9]+)")
NODE_EXCLUDING_CAUSES: Final = (
    CauseCode.NODE_NAME,
    CauseCode.NODE_SELECTOR,
    CauseCode.NODE_AFFINITY,
    CauseCode.UNTOLERATED_TAINT,
    CauseCode.CORDONED,
)
"""Causes that rule out a node whatever runs on it, the most fundamental first. Other nodes are *eligible*."""
_MAX_TAINT_ROWS: Final = 2


class _ReasonAccumulator(Struct):
    plugin: str
    subject: str
    nodes: list[str] = field(default_factory=list)
    details: list[FailureDetail] = field(default_factory=list)
    eligible_details: list[FailureDetail] = field(default_factory=list)


def group_reasons(nodes: Iterable[NodeReport]) -> list[ReasonGroup]:
    """Group all failures, most common first. A cordon's taint is not listed separately."""
    return reason_groups(group_by_failures(nodes))


def reason_groups(rejections: Iterable[tuple[list[Failure], list[str]]]) -> list[ReasonGroup]:
    """Group failures that are already paired with the names of their nodes."""
    groups: dict[tuple[str, str], _ReasonAccumulator] = {}
    for failures, names in rejections:
        entries = [(f.plugin, subject, detail) for f in failures for subject, detail in _grouping_keys(f)]
        eligible = not any(detail and detail.cause.code in NODE_EXCLUDING_CAUSES for _, _, detail in entries)
        seen_keys = set()
        for plugin, subject, detail in entries:
            if detail is not None and is_cordon_taint(detail, failures):
                continue
            if (group := groups.get((plugin, subject))) is None:
                group = groups[plugin, subject] = _ReasonAccumulator(plugin, subject)
            if (plugin, subject) not in seen_keys:
                seen_keys.add((plugin, subject))
                group.nodes += names
            if detail is not None:
                group.details.append(detail)
                if eligible:
                    group.eligible_details.append(detail)
    ordered = sorted(groups.values(), key=lambda group: -len(group.nodes))
    return [_reason_group(group) for group in ordered]


def eligible_first(reasons: Sequence[ReasonGroup]) -> list[ReasonGroup]:
    """Shorten reasons for one screen: why the eligible nodes fail, then what excludes the other nodes."""
    excluding = [reason for reason in reasons if reason.cause.code in NODE_EXCLUDING_CAUSES]
    excluded = {node for reason in excluding for node in reason.nodes}
    eligible_node_reasons = [
        replace(reason, text=reason.eligible_text or reason.text, nodes=nodes)
        for reason in reasons
        if (nodes := [node for node in reason.nodes if node not in excluded])
    ]
    if not eligible_node_reasons:
        return list(reasons)
    taints = [reason for reason in excluding if reason.cause.code == CauseCode.UNTOLERATED_TAINT]
    if len(taints) > _MAX_TAINT_ROWS:
        keys = format_names(list(dict.fromkeys(reason.cause.key for reason in taints)), 2)
        nodes = sorted({node for reason in taints for node in reason.nodes}, key=natural_key)
        excluding = [reason for reason in excluding if reason not in taints]
        excluding.append(replace(taints[0], text=f"Untolerated taints {keys}", nodes=nodes))
    return [*sorted(eligible_node_reasons, key=lambda reason: -len(reason.nodes)), *excluding]


def is_cordon_taint(detail: FailureDetail, failures: Iterable[Failure]) -> bool:
    """Check whether a detail only repeats that the node is cordoned."""
    return is_redundant_cordon_taint(
        detail.cause, (other.cause for failure in failures for other in failure.details)
    )


def count_rejecting_plugins(failures: Iterable[Failure]) -> int:
    """Count the plugins that reject a node, ignoring a cordon's taint."""
    all_failures = list(failures)
    return sum(
        not failure.details or any(not is_cordon_taint(detail, all_failures) for detail in failure.details)
        for failure in all_failures
    )


def group_by_failures(nodes: Iterable[NodeReport]) -> Iterable[tuple[list[Failure], list[str]]]:
    """Pair each distinct list of failures with the nodes that share it."""
    groups: dict[int, tuple[list[Failure], list[str]]] = {}
    for node in nodes:
        groups.setdefault(id(node.all_failures), (node.all_failures, []))[1].append(node.name)
    return groups.values()


@lru_cache(maxsize=2**16)
def natural_key(name: str) -> tuple[tuple[int, str], ...]:
    """Return a sort key that puts `n2` before `n10`, for numbers of any length."""
    parts = _DIGITS.split(name)
    for index in range(1, len(parts), 2):
        parts[index] = parts[index].lstrip("0")
    return tuple((len(part) if index % 2 else -1, part) for index, part in enumerate(parts))


@lru_cache(maxsize=128)
def _in_natural_order(names: frozenset[str]) -> tuple[str, ...]:
    """Sort node names. Many pending workloads are rejected by the same nodes."""
    return tuple(sorted(sorted(names), key=natural_key))


def _reason_group(group: _ReasonAccumulator) -> ReasonGroup:
    causes = list(dict.fromkeys(detail.cause for detail in group.details)) or [Cause()]
    free = [detail.free for detail in group.details if detail.free is not None]
    eligible = group.eligible_details or group.details
    text = _reason_text(group)
    eligible_text = (
        _reason_text(replace(group, details=eligible)) if len(eligible) < len(group.details) else text
    )
    return ReasonGroup(
        plugin=group.plugin,
        text=text,
        eligible_text="" if eligible_text == text else eligible_text,
        too_large=bool(eligible) and all(d.total is not None and d.total < (d.needs or 0) for d in eligible),
        nodes=list(_in_natural_order(frozenset(group.nodes))),
        reason=group.details[0].reason if group.details else group.subject,
        cause=causes[0] if len(causes) == 1 else Cause(causes[0].code, causes[0].key),
        needs=max((detail.needs for detail in group.details if detail.needs is not None), default=None),
        min_free=min(free, default=None),
        max_free=max(free, default=None),
    )


def _grouping_keys(failure: Failure) -> list[tuple[str, FailureDetail | None]]:
    """Return a failure's grouping keys, falling back to its upstream reasons."""
    if failure.details:
        return [(detail.subject, detail) for detail in failure.details]
    return [(reason, None) for reason in failure.reasons]


def _reason_text(group: _ReasonAccumulator) -> str:
    """Return the range of quantities, the nodes' common text, or else the subject."""
    amounts = [detail for detail in group.details if detail.needs is not None]
    if amounts:
        return shortage_text(group.subject, amounts, len(group.nodes))
    texts = {detail.text for detail in group.details}
    return texts.pop() if len(texts) == 1 else group.subject


def shortage_text(subject: str, details: Sequence[FailureDetail], nodes: int) -> str:
    """Summarize a shortage across nodes: `Insufficient cpu: requests 4, 1.2 to 3.1 free`."""
    needs = max(d.needs or 0 for d in details)
    totals = [d.total for d in details if d.total is not None]
    cause = details[0].cause
    if cause.code == CauseCode.TOO_MANY_PODS and totals:
        return f"Too many pods: at the limit of {range_text(subject, totals)} per node"
    prefix = f"Insufficient {subject}: requests"
    if cause.code == CauseCode.VOLUME_ATTACH_LIMIT:
        prefix = f"Volume attach limit for {cause.key}: needs"
    if totals and max(totals) < needs:
        request, range_phrase = _request_and_range_texts(subject, needs, totals)
        if max(totals):
            return f"{prefix} {request}, only {range_phrase} allocatable"
        return f"{prefix} {request}, {'the node has' if nodes == 1 else 'these nodes have'} none"
    free = [max(d.free or 0, 0) for d in details]  # negative on an overcommitted node
    request, range_phrase = _request_and_range_texts(subject, needs, free)
    if max(free) == 0 and totals and 0 < min(totals) < max(totals):
        return f"{prefix} {request}, none free ({range_text(subject, totals)} per node)"
    if max(free) == 0 and totals and min(totals) > 0:
        return f"{prefix} {request}, 0 of {range_text(subject, totals)} free"
    return f"{prefix} {request}, {range_phrase} free"


def _request_and_range_texts(subject: str, needs: int, amounts: Sequence[int]) -> tuple[str, str]:
    """Format a request and a range with enough precision to distinguish them."""
    low, high = min(amounts), max(amounts)
    request_text, max_text = format_distinct_amounts(subject, (needs, high))
    if format_resource_amount(subject, low) != max_text:
        request_text, min_text, max_text = format_distinct_amounts(subject, (needs, low, high))
        return request_text, min_text if low == high else f"{min_text} to {max_text}"
    return request_text, max_text


def range_text(subject: str, amounts: Sequence[int]) -> str:
    """Format a range such as `1.2 to 3.1`, or one value if both ends round the same."""
    low, high = (format_resource_amount(subject, amount) for amount in (min(amounts), max(amounts)))
    return low if low == high else f"{low} to {high}"
