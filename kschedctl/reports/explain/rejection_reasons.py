"""Group per-node rejections into one reason per cause."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import Final

import numpy as np
from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.arrays import Column, Ints
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode, is_redundant_cordon_taint
from kschedctl.diagnosis.causes.reasons import ReasonGroup
from kschedctl.objects.text.phrases import format_names, same_domain_phrase
from kschedctl.objects.text.units import format_in_one_unit, format_resource_amount
from kschedctl.reports.explain.model import Failure, FailureDetail, NodeReport
from kschedctl.reports.layout.node_names import natural_key
from kschedctl.reports.wording.short_reasons import short_text
from kschedctl.whatif.own_nodes import marks_foreign_node, marks_out_of_service

_MAX_FOUND: Final = 4
_MAX_DOMAINS: Final = 3
_ANTI_AFFINITIES: Final[dict[str, str]] = {
    CauseCode.POD_ANTI_AFFINITY: "Pod anti-affinity to",
    CauseCode.EXISTING_POD_ANTI_AFFINITY: "Anti-affinity of",
}


class _ReasonAccumulator(Struct):
    plugin: str
    subject: str
    rows: list[Ints] = field(default_factory=list)
    undersized_rows: list[Ints] = field(default_factory=list)
    node_count: int = 0
    details: list[FailureDetail] = field(default_factory=list)
    eligible_details: list[FailureDetail] = field(default_factory=list)
    closest_details: list[FailureDetail] = field(default_factory=list)
    """Those of the nodes that fail only on quantities."""
    comparisons: dict[str, str] = field(default_factory=dict)


_GroupKey = tuple[str, str, bool]
_KeyedRejection = tuple[Ints, dict[_GroupKey, list[FailureDetail]]]


def group_reasons(nodes: Iterable[NodeReport]) -> list[ReasonGroup]:
    """Group all failures, most common first. A cordon's taint is not listed separately."""
    rejections = []
    node_names = list[str]()
    for failures, names in group_by_failures(nodes):
        if failures:
            rejections.append((failures, np.arange(len(node_names), len(node_names) + len(names))))
            node_names += names
    return reason_groups(rejections, node_names)


def reason_groups(rejections: Iterable[tuple[list[Failure], Ints]], node_names: Sequence[str]) -> list[ReasonGroup]:
    """Group failures that are already paired with the positions of their nodes in `node_names`."""
    accumulators: dict[_GroupKey, _ReasonAccumulator] = {}
    by_reasons: dict[frozenset[_GroupKey], list[_KeyedRejection]] = {}
    for failures, rows in rejections:
        keyed_details = [
            (failure.plugin, subject, detail) for failure in failures for subject, detail in _grouping_keys(failure)
        ]
        is_otherwise_eligible = not any(detail and excludes_node(detail) for _, _, detail in keyed_details)
        is_only_short = all(detail and detail.needs is not None for _, _, detail in keyed_details)
        details_by_key: dict[_GroupKey, list[FailureDetail]] = {}
        for plugin, subject, detail in keyed_details:
            if detail is not None and is_cordon_taint(detail, failures):
                continue
            # Nodes without any GPU are another matter than those whose GPUs are taken.
            key = (plugin, subject, detail is not None and excludes_node(detail))
            if (group := accumulators.get(key)) is None:
                group = accumulators[key] = _ReasonAccumulator(plugin, subject)
            if key not in details_by_key:
                details_by_key[key] = []
                group.rows.append(rows)
                group.node_count += len(rows)
            if detail is not None:
                details_by_key[key].append(detail)
                group.details.append(detail)
                if _exceeds_allocatable(detail):
                    group.undersized_rows.append(rows)
                if is_otherwise_eligible:
                    group.eligible_details.append(detail)
                if is_only_short:
                    group.closest_details.append(detail)
        by_reasons.setdefault(frozenset(details_by_key), []).append((rows, details_by_key))
    name_order, sorted_names, ranks = _in_natural_order(tuple(node_names))
    for keys, parts in by_reasons.items():
        rows = np.concatenate([rows for rows, _ in parts])
        for key in keys:
            if details := [detail for _, details_by_key in parts for detail in details_by_key[key]]:
                accumulators[key].comparisons[sorted_names[ranks[rows].min()]] = _comparison(details, len(rows))
    largest_groups_first = sorted(accumulators.values(), key=lambda group: -group.node_count)
    return [_reason_group(group, name_order, sorted_names) for group in largest_groups_first]


def _comparison(details: Sequence[FailureDetail], node_count: int) -> str:
    """Give one requirement, and what the filter found on some nodes."""
    first = details[0]
    subject = first.subject
    if first.cause.code == CauseCode.VOLUME_TOPOLOGY and first.found:
        return f"PVC {first.cause.name} is only reachable {first.found[0]}"
    pods = {f"{detail.cause.namespace}/{detail.cause.name}" for detail in details if detail.cause.kind == "Pod"}
    if pods and first.cause.code != CauseCode.DEVICES:  # The text for devices names their holders, and says more.
        names = format_names(sorted(pods, key=natural_key))
        if rule := _ANTI_AFFINITIES.get(first.cause.code):
            return f"{rule} {'pods' if len(pods) > 1 else 'pod'} {names} {same_domain_phrase(first.cause.key)}"
        return f"{short_text(subject, first.cause)}: {names}"
    if first.cause.code in (CauseCode.SPREAD_SKEW, CauseCode.SPREAD_MIN_DOMAINS) and first.found:
        return f"{subject}. Matching pods: {_pods_per_domain(details)}"
    if found := {phrase for detail in details for phrase in detail.found}:
        phrases = _with_key_once(sorted(found, key=natural_key), first.cause.key)
        rest = f", and {len(phrases) - _MAX_FOUND:,} more" if phrases[_MAX_FOUND:] else ""
        return f"{subject}: found {', or '.join(phrases[:_MAX_FOUND])}{rest}"
    return _reason_text(subject, details, node_count)


def _with_key_once(phrases: Sequence[str], key: str) -> Sequence[str]:
    """Join several values of one label, which the requirement has just named: `the values a, b`."""
    values = [phrase.removeprefix(f"{key}=") for phrase in phrases if phrase.startswith(f"{key}=")]
    others = [phrase for phrase in phrases if not phrase.startswith(f"{key}=")]
    if len(values) < 2 or not all(values):
        return phrases
    return [f"the values {format_names(values, _MAX_FOUND)}", *others]


def _pods_per_domain(details: Sequence[FailureDetail]) -> str:
    """Contrast the domains of some nodes with the emptiest, as in `1 in a, 3 in b, but 0 in c`.

    The last phrase of each detail is about the node's own domain. An earlier one is about the emptiest.
    """
    own = sorted({phrase for detail in details for phrase in detail.found[-1:]}, key=natural_key)
    emptiest = [f"but {phrase}" for phrase in details[0].found[:-1]]
    return ", ".join([format_names(own, _MAX_DOMAINS), *emptiest])


def excludes_node(detail: FailureDetail) -> bool:
    """Check whether a detail shows that the node is not the pod's own, or is out of service."""
    return marks_foreign_node(detail.cause, detail.total) or marks_out_of_service(detail.cause)


def is_cordon_taint(detail: FailureDetail, failures: Iterable[Failure]) -> bool:
    """Check whether a detail only repeats that the node is cordoned."""
    return is_redundant_cordon_taint(detail.cause, (other.cause for failure in failures for other in failure.details))


def count_rejecting_plugins(failures: Iterable[Failure]) -> int:
    """Count the plugins that reject a node, ignoring a cordon's taint."""
    all_failures = list(failures)
    return sum(
        not failure.details or any(not is_cordon_taint(detail, all_failures) for detail in failure.details)
        for failure in all_failures
    )


def group_by_failures(nodes: Iterable[NodeReport]) -> Iterable[tuple[list[Failure], list[str]]]:
    """Pair each distinct list of failures with the nodes that share it."""
    nodes_by_failures: dict[int, tuple[list[Failure], list[str]]] = {}
    for node in nodes:
        nodes_by_failures.setdefault(id(node.all_failures), (node.all_failures, []))[1].append(node.name)
    return nodes_by_failures.values()


@lru_cache(maxsize=4)
def _in_natural_order(node_names: tuple[str, ...]) -> tuple[Ints, Column, Ints]:
    """Return the positions of the sorted names, those names, and the rank of each. Pending workloads share them."""
    order = sorted(range(len(node_names)), key=lambda row: (natural_key(node_names[row]), node_names[row]))
    return np.array(order, np.int64), np.array([node_names[row] for row in order], object), np.argsort(order)


def _reason_group(accumulator: _ReasonAccumulator, name_order: Ints, sorted_names: Column) -> ReasonGroup:
    def names_of(parts: Sequence[Ints]) -> list[str]:
        if not parts:
            return []
        is_included = np.zeros(len(name_order), bool)
        is_included[np.concatenate(parts)] = True
        names: list[str] = sorted_names[is_included[name_order]].tolist()
        return names

    free_amounts = [detail.free for detail in accumulator.details if detail.free is not None]
    eligible_details = accumulator.eligible_details or accumulator.details
    reason_text = _reason_text(accumulator.subject, accumulator.details, accumulator.node_count)
    is_shorter = len(accumulator.subject) < len(reason_text)
    eligible_text = reason_text
    if len(eligible_details) < len(accumulator.details):
        eligible_text = _reason_text(accumulator.subject, eligible_details, accumulator.node_count)
    return ReasonGroup(
        plugin=accumulator.plugin,
        text=reason_text,
        requirement=accumulator.subject if is_shorter and not free_amounts else "",
        eligible_text="" if eligible_text == reason_text else eligible_text,
        comparisons={node: text for node, text in sorted(accumulator.comparisons.items()) if text != reason_text},
        too_large=bool(eligible_details) and all(map(_exceeds_allocatable, eligible_details)),
        nodes=names_of(accumulator.rows),
        undersized_nodes=names_of(accumulator.undersized_rows),
        reason=accumulator.details[0].reason if accumulator.details else accumulator.subject,
        cause=_common_cause(accumulator.details),
        needs=_max_known(detail.needs for detail in accumulator.details),
        min_free=min(free_amounts, default=None),
        max_free=max(free_amounts, default=None),
        closest_free=_max_known(detail.free for detail in accumulator.closest_details or eligible_details),
        max_allocatable=_max_known(detail.total for detail in eligible_details),
    )


def _exceeds_allocatable(detail: FailureDetail) -> bool:
    return detail.total is not None and detail.total < (detail.needs or 0)


def _common_cause(details: Iterable[FailureDetail]) -> Cause:
    """Return the cause of the details. If they differ, keep only the first one's code and key."""
    causes = list(dict.fromkeys(detail.cause for detail in details)) or [Cause()]
    return causes[0] if len(causes) == 1 else Cause(causes[0].code, causes[0].key)


def _max_known(amounts: Iterable[int | None]) -> int | None:
    return max((amount for amount in amounts if amount is not None), default=None)


def _grouping_keys(failure: Failure) -> list[tuple[str, FailureDetail | None]]:
    """Return a failure's grouping keys, falling back to its upstream reasons."""
    if failure.details:
        return [(detail.subject, detail) for detail in failure.details]
    return [(reason, None) for reason in failure.reasons]


def _reason_text(subject: str, details: Sequence[FailureDetail], node_count: int) -> str:
    """Return the range of quantities, the nodes' common text, or else the subject."""
    if shortage_details := [detail for detail in details if detail.needs is not None]:
        return shortage_text(subject, shortage_details, node_count)
    detail_texts = {detail.text for detail in details}
    return detail_texts.pop() if len(detail_texts) == 1 else subject


def shortage_text(subject: str, details: Sequence[FailureDetail], node_count: int) -> str:
    """Summarize a shortage across nodes: `Insufficient cpu: requests 4, but each node has 1 to 3 free`."""
    requested_amount = max(detail.needs or 0 for detail in details)
    allocatable_amounts = [detail.total for detail in details if detail.total is not None]
    cause = details[0].cause
    if cause.code == CauseCode.TOO_MANY_PODS and allocatable_amounts:
        return f"Too many pods: at the limit of {range_text(subject, allocatable_amounts)} per node"
    message_prefix = f"Insufficient {subject}: requests"
    if cause.code == CauseCode.VOLUME_ATTACH_LIMIT:
        message_prefix = f"Volume attach limit for {cause.key}: needs"
    if allocatable_amounts and max(allocatable_amounts) < requested_amount:
        request_text, range_phrase = _request_and_range_texts(subject, requested_amount, allocatable_amounts)
        if cause.code == CauseCode.VOLUME_ATTACH_LIMIT:
            return f"Volume attach limit for {cause.key} is {range_phrase}, but the pod needs {request_text}"
        if max(allocatable_amounts):
            return f"{message_prefix} {request_text}, only {range_phrase} allocatable"
        return f"{message_prefix} {request_text}, {'the node has' if node_count == 1 else 'these nodes have'} none"
    free_amounts = [max(detail.free or 0, 0) for detail in details]  # negative on an overcommitted node
    request_text, range_phrase = _request_and_range_texts(subject, requested_amount, free_amounts)
    if max(free_amounts) == 0 and allocatable_amounts and min(allocatable_amounts) > 0:
        request_text, sizes = _request_and_range_texts(subject, requested_amount, allocatable_amounts)
        if min(allocatable_amounts) < max(allocatable_amounts):
            return f"{message_prefix} {request_text}, none free ({sizes} per node)"
        return f"{message_prefix} {request_text}, 0 of {sizes} free"
    if " to " in range_phrase:  # Three figures in a row would read as a list.
        return f"{message_prefix} {request_text}, but each node has {range_phrase} free"
    return f"{message_prefix} {request_text}, {range_phrase} free"


def _request_and_range_texts(subject: str, requested_amount: int, amounts: Sequence[int]) -> tuple[str, str]:
    """Format a request and a range with enough precision to distinguish them."""
    min_amount = min(amounts)
    max_amount = max(amounts)
    request_text, max_text = format_in_one_unit(subject, (requested_amount, max_amount))
    if format_resource_amount(subject, min_amount) != max_text:
        request_text, min_text, max_text = format_in_one_unit(subject, (requested_amount, min_amount, max_amount))
        return request_text, min_text if min_amount == max_amount else f"{min_text} to {max_text}"
    return request_text, max_text


def range_text(subject: str, amounts: Sequence[int]) -> str:
    """Format a range such as `1200m to 3100m`, or one value if both ends round the same."""
    min_text, max_text = (format_resource_amount(subject, amount) for amount in (min(amounts), max(amounts)))
    return min_text if min_text == max_text else f"{min_text} to {max_text}"
