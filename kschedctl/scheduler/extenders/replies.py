"""Decoding of extender responses."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any, Final

import msgspec
from msgspec import Struct

from kschedctl.objects.go_semantics import INT64_MAX, INT64_MIN
from kschedctl.objects.node import Node
from kschedctl.scheduler.extenders.transport import ExtenderCallError

_JSON: Final = json.JSONDecoder()
_WHITESPACE: Final = " \t\r\n"
_JSON_TYPE_NAMES: Final[Mapping[type, str]] = {
    dict: "object",
    list: "array",
    str: "string",
    bool: "bool",
    int: "number",
    float: "number",
}


def decode_first_value(body: bytes) -> Any:
    """Decode the first JSON value and ignore the rest. Raise CallError if it is missing or malformed."""
    text = body.decode(errors="replace").lstrip(_WHITESPACE)
    if not text:
        raise ExtenderCallError("EOF")
    try:
        return _JSON.raw_decode(text)[0]
    except json.JSONDecodeError as error:
        position = error.pos + len(text[error.pos :]) - len(text[error.pos :].lstrip(_WHITESPACE))
        if position >= len(text) or error.msg.startswith("Unterminated"):
            raise ExtenderCallError("unexpected EOF") from None
        raise ExtenderCallError(f"invalid character {text[position]!r} in the reply: {error.msg}") from None
    except RecursionError:
        raise ExtenderCallError("exceeded max depth") from None


def expect_type(value: Any, expected_type: type, go_type: str) -> Any:
    """Return `value` if it is None or of type `expected_type`. Otherwise raise CallError."""
    if value is None or type(value) is expected_type:
        return value
    raise ExtenderCallError(
        f"json: cannot unmarshal {_JSON_TYPE_NAMES[type(value)]} into Go value of type {go_type}"
    )


def get_field(
    value: Mapping[str, Any], name: str, expected_type: type, struct_name: str, go_type: str
) -> Any:
    """Look up a field case-insensitively. The last non-null match wins, and None means absent.

    Raises:
        CallError: The value has the wrong type.
    """
    lower_name, match = name.lower(), None
    for key, item in value.items():
        if key.lower() == lower_name and item is not None:
            match = item
    fits_int64 = type(match) is not int or INT64_MIN <= match <= INT64_MAX
    if match is None or (type(match) is expected_type and fits_int64):
        return match
    target = f"Go struct field {struct_name}.{name} of type {go_type}"
    raise ExtenderCallError(f"json: cannot unmarshal {_JSON_TYPE_NAMES[type(match)]} into {target}")


class FilterReply(Struct, frozen=True):
    """The response to `filter`.

    Attributes:
        nodes: The accepted nodes as objects, if the response has them.
        node_names: The accepted nodes as names, if the response has them.
        failed: Reasons by node name, for rejections that preemption may resolve.
        unresolvable: Reasons by node name, for rejections that preemption cannot resolve.
    """

    nodes: tuple[Node, ...] | None
    node_names: tuple[str, ...] | None
    failed: Mapping[str, str]
    unresolvable: Mapping[str, str]


class MetaVictims(Struct, frozen=True):
    """The victims on a node by UID, and the number of PDB violations."""

    uids: tuple[str, ...]
    violations: int


def decode_filter_reply(body: bytes) -> FilterReply:
    """Decode a `filter` response. Raise CallError if it is malformed or reports an error."""
    struct_name = "ExtenderFilterResult"
    value = expect_type(decode_first_value(body), dict, f"v1.{struct_name}") or {}
    node_list = get_field(value, "Nodes", dict, struct_name, "v1.NodeList")
    names = get_field(value, "NodeNames", list, struct_name, "[]string")
    failed = _decode_failed_nodes(value, "FailedNodes", struct_name)
    unresolvable = _decode_failed_nodes(value, "FailedAndUnresolvableNodes", struct_name)
    nodes = (
        None
        if node_list is None
        else _decode_nodes(get_field(node_list, "items", list, "NodeList", "[]v1.Node") or ())
    )
    if error := get_field(value, "Error", str, struct_name, "string"):
        raise ExtenderCallError(error)
    if names is not None:
        names = tuple(expect_type(name, str, "string") or "" for name in names)
    return FilterReply(nodes, names, failed, unresolvable)


def decode_priorities(body: bytes) -> list[tuple[str, int]]:
    """Decode a `prioritize` response into `(host, score)` pairs. Raise CallError if it is malformed."""
    host_scores = []
    for entry in expect_type(decode_first_value(body), list, "v1.HostPriorityList") or ():
        entry = expect_type(entry, dict, "v1.HostPriority") or {}
        host = get_field(entry, "Host", str, "HostPriority", "string") or ""
        host_scores.append((host, get_field(entry, "Score", int, "HostPriority", "int64") or 0))
    return host_scores


def decode_preemption_reply(body: bytes) -> dict[str, MetaVictims]:
    """Decode a `preempt` response into victims by node name. Raise CallError if it is malformed."""
    struct_name = "ExtenderPreemptionResult"
    value = expect_type(decode_first_value(body), dict, f"v1.{struct_name}") or {}
    victims = get_field(value, "NodeNameToMetaVictims", dict, struct_name, "map[string]*v1.MetaVictims") or {}
    return {node: _decode_victims(node_victims) for node, node_victims in victims.items()}


def _decode_victims(value: Any) -> MetaVictims:
    value = expect_type(value, dict, "v1.MetaVictims") or {}
    pods = get_field(value, "Pods", list, "MetaVictims", "[]*v1.MetaPod") or ()
    entries = [expect_type(pod, dict, "v1.MetaPod") or {} for pod in pods]
    uids = tuple(get_field(pod, "UID", str, "MetaPod", "string") or "" for pod in entries)
    return MetaVictims(uids, get_field(value, "NumPDBViolations", int, "MetaVictims", "int64") or 0)


def _decode_failed_nodes(value: Mapping[str, Any], name: str, struct_name: str) -> dict[str, str]:
    reasons = get_field(value, name, dict, struct_name, "map[string]string") or {}
    return {node: expect_type(text, str, "string") or "" for node, text in reasons.items()}


def _decode_nodes(items: Any) -> tuple[Node, ...]:
    try:
        return tuple(msgspec.convert(_without_nulls(item), Node) for item in items)
    except msgspec.ValidationError as error:
        raise ExtenderCallError(f"json: cannot unmarshal a node of the reply: {error}") from None


def _without_nulls(value: Any) -> Any:
    match value:
        case dict():
            return {key: _without_nulls(item) for key, item in value.items() if item is not None}
        case list():
            return [_without_nulls(item) for item in value]
        case _:
            return value
