"""Comparison with golden results: the first differing field and the plugin responsible."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from msgspec import Struct

from kschedctl.conformance.golden_format import GoldenResult
from kschedctl.scheduler.plugins.default_preemption import DefaultPreemption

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


def compare(want: GoldenResult, got: GoldenResult | None) -> Difference | None:
    """Return the first difference from the golden result, or None if they match."""
    if got is None:
        return Difference("missing", want["pod"], None)
    if got.get("pod") != want["pod"]:
        return Difference("pod", want["pod"], got.get("pod"))
    for field, extract in _COMPARED_FIELDS.items():
        expected, actual = extract(want), extract(got)
        if expected != actual:
            preemption_only = field in _PREEMPTION_FIELDS and _same_filter_message(want, got)
            return Difference(
                field,
                expected,
                actual,
                _responsible_plugin(field, want, got),
                preemption_only=preemption_only,
            )
        if field == "outcome" and expected in _OUTCOMES_WITHOUT_DETAILS:
            return None
    return None


def check_shape(golden: GoldenResult) -> None:
    """Read every field of a golden result to check its structure.

    Raises:
        AttributeError, KeyError, TypeError, ValueError: The result is malformed.
    """
    for extract in _COMPARED_FIELDS.values():
        extract(golden)


ExpectationKey = tuple[str, str]
"""The `(kind, name)` of an expectation other than a pod result."""


def other_expectations(expected: Mapping[str, Any]) -> dict[ExpectationKey, Any]:
    """Extract the expectations other than pod results: groups, extender calls, events and final pod states.

    Values are normalized for comparison by removing empty parts and sorting unordered lists.
    """
    expectations: dict[ExpectationKey, Any] = {}
    for group in expected.get("groups") or ():
        expectations["group", f"{group['group']} cycle {group['cycle']}"] = _normalize_value(group)
    if "order" in expected:
        expectations["order", "entities"] = expected["order"] or []
    if "extenderCalls" in expected:
        expectations["extenderCalls", "all"] = _normalize_value(expected["extenderCalls"] or [])
    if "timeline" in expected:
        expectations |= _timeline_expectations(expected["timeline"] or [])
        for pod, final_state in (expected.get("pods") or {}).items():
            expectations["end", pod] = _normalize_value(final_state)
    return expectations


def _timeline_expectations(events: Sequence[Mapping[str, Any]]) -> dict[ExpectationKey, Any]:
    expectations: dict[ExpectationKey, Any] = {}
    for event in events:
        fields = {name: value for name, value in event.items() if name not in _OMITTED_EVENT_FIELDS}
        expectations.setdefault(("events", event["pod"]), []).append(_normalize_value(fields))
    expectations["order", "decisions"] = [
        (event["at"], event["event"], event["pod"], event.get("node", ""))
        for event in events
        if event["event"] in _DECISION_EVENTS
    ]
    return expectations


def _normalize_value(value: Any) -> Any:
    match value:
        case dict():
            return {
                name: _normalize_value(sorted(part) if name in _UNORDERED_FIELDS and part else part)
                for name, part in sorted(value.items())
                if part not in (None, "", [], {}, False) or name == "pods"
            }
        case list():
            return [_normalize_value(part) for part in value]
        case _:
            return value


def _normalize_status(status: Mapping[str, Any] | None) -> tuple[str, str, list[str]] | None:
    """Normalize a status by sorting its reasons. Duplicates are kept."""
    if status is None:
        return None
    return status["code"], status.get("plugin") or "", sorted(status.get("reasons") or ())


def _normalize_statuses(by_node: Mapping[str, Any] | None) -> dict[str, tuple[str, str, list[str]] | None]:
    return {node: _normalize_status(status) for node, status in (by_node or {}).items()}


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


def _text_field(name: str) -> FieldExtractor:
    return lambda result: result.get(name) or ""


def _number_field(name: str) -> FieldExtractor:
    return lambda result: result.get(name) or 0


def _list_field(name: str) -> FieldExtractor:
    return lambda result: list(result.get(name) or ())


def _set_field(name: str) -> FieldExtractor:
    return lambda result: sorted(result.get(name) or ())


def _map_field(name: str) -> FieldExtractor:
    return lambda result: result.get(name) or {}


_COMPARED_FIELDS: Final[Mapping[str, FieldExtractor]] = {
    "outcome": lambda result: result["outcome"],
    "gated": _text_field("gated"),
    "preFilter": lambda result: _normalize_status(result.get("preFilter")),
    "feasible": _set_field("feasible"),
    "failed": lambda result: _normalize_statuses(result.get("failed")),
    "absent": lambda result: _normalize_status(result.get("absent")),
    "scores": _map_field("scores"),
    "totals": _map_field("totals"),
    "ties": _set_field("ties"),
    "preemption": lambda result: _normalize_preemption(result.get("preemption")),
    "event": _text_field("event"),
    "selected": _text_field("selected"),
    "victims": _list_field("victims"),
    "nominated": _text_field("nominated"),
    "evaluated": _number_field("evaluated"),
    "feasibleCount": _number_field("feasibleCount"),
}
"""The compared fields, in the order they are checked."""


def _same_filter_message(want: GoldenResult, got: GoldenResult) -> bool:
    """Return whether two event messages match up to the end of the shorter one or the preemption text."""
    parts = [(result.get("event") or "").split(_PREEMPTION_PREFIX)[0] for result in (want, got)]
    short, long = sorted(parts, key=len)
    return long.startswith(short)


def _responsible_plugin(field: str, want: GoldenResult, got: GoldenResult) -> str:
    """Return the plugin responsible for a difference. A differing outcome is traced to node statuses."""
    if field in ("preFilter", "absent"):
        return _status_plugin(want.get(field)) or _status_plugin(got.get(field))
    if field in ("outcome", "feasible", "failed"):
        return _plugin_with_status_diff(want, got)
    if field == "scores":
        return _plugin_with_score_diff(want.get(field) or {}, got.get(field) or {})
    return PREEMPTION_PLUGIN if field in ("preemption", "victims") else ""


def _status_plugin(status: Mapping[str, Any] | None) -> str:
    return (status or {}).get("plugin") or ""


def _plugin_with_status_diff(want: GoldenResult, got: GoldenResult) -> str:
    """Return the plugin of the first node, by name, whose status differs."""
    if _normalize_status(want.get("preFilter")) != _normalize_status(got.get("preFilter")):
        return _responsible_plugin("preFilter", want, got)
    expected, actual = want.get("failed") or {}, got.get("failed") or {}
    for node in sorted(expected.keys() | actual.keys()):
        if _normalize_status(expected.get(node)) != _normalize_status(actual.get(node)):
            return _status_plugin(expected.get(node)) or _status_plugin(actual.get(node))
    return ""


def _plugin_with_score_diff(want: Mapping[str, Any], got: Mapping[str, Any]) -> str:
    for node in sorted(want.keys() & got.keys()):
        for plugin in sorted(want[node].keys() | got[node].keys()):
            if want[node].get(plugin) != got[node].get(plugin):
                return str(plugin)
    return ""
