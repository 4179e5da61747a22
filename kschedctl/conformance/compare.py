"""Comparison with golden results: the first differing field and the plugin responsible."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from msgspec import Struct

from kschedctl.conformance.golden_format import GoldenResult
from kschedctl.control_plane.scheduler.plugins.default_preemption import DefaultPreemption

FieldExtractor = Callable[[GoldenResult], Any]

PREEMPTION_PLUGIN: Final = DefaultPreemption.spec.name
_PREEMPTION_PREFIX: Final = "preemption: "
_OUTCOMES_WITHOUT_DETAILS: Final = frozenset({"Invalid", "Error"})
"""Outcomes whose messages are not compared."""
_PREEMPTION_FIELDS: Final = frozenset({"preemption", "event", "selected", "victims"})
"""The fields that differ as a result of a wrong preemption decision."""

_DECISION_EVENTS: Final = frozenset({"Scheduled", "FailedScheduling", "Preempted", "Nominated"})
_OMITTED_EVENT_FIELDS: Final = frozenset({"pod", "batch"})
_UNORDERED_FIELDS: Final = frozenset({"reasons", "plugins"})


class Difference(Struct, frozen=True):
    """The first field in which a result differs from the golden one.

    Attributes:
        field: The field name, `missing` if there is no result, or `pod` if the result is for another pod.
        want: The golden value, with unordered lists sorted.
        got: kschedctl's value.
        plugin: The plugin whose result differs, or an empty string if unknown.
        preemption_only: Whether everything before preemption matches.
    """

    field: str
    want: Any
    got: Any
    plugin: str = ""
    preemption_only: bool = False


def compare(expected_result: GoldenResult, actual_result: GoldenResult | None) -> Difference | None:
    """Return the first difference from the golden result, or None if they match."""
    if actual_result is None:
        return Difference("missing", expected_result["pod"], None)
    if actual_result.get("pod") != expected_result["pod"]:
        return Difference("pod", expected_result["pod"], actual_result.get("pod"))
    for field_name, extract_field in _COMPARED_FIELDS.items():
        expected_value = extract_field(expected_result)
        actual_value = extract_field(actual_result)
        if expected_value != actual_value:
            preemption_only = field_name in _PREEMPTION_FIELDS and _same_filter_message(expected_result, actual_result)
            plugin = _responsible_plugin(field_name, expected_result, actual_result)
            return Difference(field_name, expected_value, actual_value, plugin, preemption_only=preemption_only)
        if field_name == "outcome" and expected_value in _OUTCOMES_WITHOUT_DETAILS:
            return None
    return None


def check_shape(golden_result: GoldenResult) -> None:
    """Read every field of a golden result to check its structure.

    Raises:
        AttributeError, KeyError, TypeError, ValueError: The result is malformed.
    """
    for extract_field in _COMPARED_FIELDS.values():
        extract_field(golden_result)


ExpectationKey = tuple[str, str]
"""The `(kind, name)` of an expectation other than a pod result."""


def other_expectations(expected_output: Mapping[str, Any]) -> dict[ExpectationKey, Any]:
    """Extract the expectations other than pod results: groups, extender calls, events and final pod states.

    Values are normalized for comparison by removing empty parts and sorting unordered lists.
    """
    expectations: dict[ExpectationKey, Any] = {}
    for group in expected_output.get("groups") or ():
        expectations["group", f"{group['group']} cycle {group['cycle']}"] = _normalize_value(group)
    if "order" in expected_output:
        expectations["order", "entities"] = expected_output["order"] or []
    if "extenderCalls" in expected_output:
        expectations["extenderCalls", "all"] = _normalize_value(expected_output["extenderCalls"] or [])
    if "timeline" in expected_output:
        expectations |= _timeline_expectations(expected_output["timeline"] or [])
        for pod, final_state in (expected_output.get("pods") or {}).items():
            expectations["end", pod] = _normalize_value(final_state)
    return expectations


def _timeline_expectations(events: Sequence[Mapping[str, Any]]) -> dict[ExpectationKey, Any]:
    expectations: dict[ExpectationKey, Any] = {}
    for event in events:
        event_fields = {name: value for name, value in event.items() if name not in _OMITTED_EVENT_FIELDS}
        expectations.setdefault(("events", event["pod"]), []).append(_normalize_value(event_fields))
    decisions = (event for event in events if event["event"] in _DECISION_EVENTS)
    expectations["order", "decisions"] = [
        (decision["at"], decision["event"], decision["pod"], decision.get("node", "")) for decision in decisions
    ]
    return expectations


def _normalize_value(value: Any) -> Any:
    match value:
        case dict():
            return {
                name: _normalize_value(sorted(item) if name in _UNORDERED_FIELDS and item else item)
                for name, item in sorted(value.items())
                if item not in (None, "", [], {}, False) or name == "pods"
            }
        case list():
            return [_normalize_value(item) for item in value]
        case _:
            return value


def _normalize_status(status: Mapping[str, Any] | None) -> tuple[str, str, list[str]] | None:
    """Normalize a status by sorting its reasons. Duplicates are kept."""
    if status is None:
        return None
    return status["code"], status.get("plugin") or "", sorted(status.get("reasons") or ())


def _normalize_statuses(status_by_node: Mapping[str, Any] | None) -> dict[str, tuple[str, str, list[str]] | None]:
    return {node: _normalize_status(status) for node, status in (status_by_node or {}).items()}


def _normalize_preemption(preemption: Mapping[str, Any] | None) -> dict[str, Any] | None:
    if not preemption:
        return None
    return {
        "eligible": preemption["eligible"],
        "message": preemption.get("message") or "",
        "candidates": {
            node: (list(victims["pods"]), victims["pdbViolations"])
            for node, victims in (preemption.get("candidates") or {}).items()
        },
        "failed": _normalize_statuses(preemption.get("failed")),
        "chosen": sorted(preemption.get("chosen") or ()),
        "nominated": preemption.get("nominated") or "",
    }


_COMPARED_FIELDS: Final[Mapping[str, FieldExtractor]] = {
    "outcome": lambda pod_result: pod_result["outcome"],
    "gated": lambda pod_result: pod_result.get("gated") or "",
    "preFilter": lambda pod_result: _normalize_status(pod_result.get("preFilter")),
    "feasible": lambda pod_result: sorted(pod_result.get("feasible") or ()),
    "failed": lambda pod_result: _normalize_statuses(pod_result.get("failed")),
    "absent": lambda pod_result: _normalize_status(pod_result.get("absent")),
    "scores": lambda pod_result: pod_result.get("scores") or {},
    "totals": lambda pod_result: pod_result.get("totals") or {},
    "ties": lambda pod_result: sorted(pod_result.get("ties") or ()),
    "preemption": lambda pod_result: _normalize_preemption(pod_result.get("preemption")),
    "event": lambda pod_result: pod_result.get("event") or "",
    "selected": lambda pod_result: pod_result.get("selected") or "",
    "victims": lambda pod_result: list(pod_result.get("victims") or ()),
    "nominated": lambda pod_result: pod_result.get("nominated") or "",
    "evaluated": lambda pod_result: pod_result.get("evaluated") or 0,
    "feasibleCount": lambda pod_result: pod_result.get("feasibleCount") or 0,
}
"""The compared fields, in the order they are checked."""


def _same_filter_message(expected: GoldenResult, actual: GoldenResult) -> bool:
    """Return whether two event messages match up to the end of the shorter one or the preemption text."""
    filter_messages = [(result.get("event") or "").split(_PREEMPTION_PREFIX)[0] for result in (expected, actual)]
    shorter_message, longer_message = sorted(filter_messages, key=len)
    return longer_message.startswith(shorter_message)


def _responsible_plugin(field_name: str, expected_result: GoldenResult, actual_result: GoldenResult) -> str:
    """Return the plugin responsible for a difference. A differing outcome is traced to node statuses."""
    if field_name in ("preFilter", "absent"):
        return _status_plugin(expected_result.get(field_name)) or _status_plugin(actual_result.get(field_name))
    if field_name in ("outcome", "feasible", "failed"):
        return _plugin_with_status_diff(expected_result, actual_result)
    if field_name == "scores":
        return _plugin_with_score_diff(expected_result.get(field_name) or {}, actual_result.get(field_name) or {})
    return PREEMPTION_PLUGIN if field_name in ("preemption", "victims") else ""


def _status_plugin(status: Mapping[str, Any] | None) -> str:
    return (status or {}).get("plugin") or ""


def _plugin_with_status_diff(expected_result: GoldenResult, actual_result: GoldenResult) -> str:
    """Return the plugin of the first node, by name, whose status differs."""
    if _normalize_status(expected_result.get("preFilter")) != _normalize_status(actual_result.get("preFilter")):
        return _responsible_plugin("preFilter", expected_result, actual_result)
    expected_statuses = expected_result.get("failed") or {}
    actual_statuses = actual_result.get("failed") or {}
    for node in sorted(expected_statuses.keys() | actual_statuses.keys()):
        if _normalize_status(expected_statuses.get(node)) != _normalize_status(actual_statuses.get(node)):
            return _status_plugin(expected_statuses.get(node)) or _status_plugin(actual_statuses.get(node))
    return ""


def _plugin_with_score_diff(expected_scores: Mapping[str, Any], actual_scores: Mapping[str, Any]) -> str:
    for node in sorted(expected_scores.keys() & actual_scores.keys()):
        for plugin in sorted(expected_scores[node].keys() | actual_scores[node].keys()):
            if expected_scores[node].get(plugin) != actual_scores[node].get(plugin):
                return str(plugin)
    return ""
