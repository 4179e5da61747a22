"""Decoding of extender responses."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any, Final

import msgspec
from msgspec import Struct

from kschedctl.control_plane.scheduler.extenders.transport import ExtenderCallError
from kschedctl.objects.go.semantics import INT64_MAX, INT64_MIN
from kschedctl.objects.node import Node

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


def decode_first_value(reply_body: bytes) -> Any:
    """Decode the first JSON value and ignore the rest. Raise CallError if it is missing or malformed."""
    reply_text = reply_body.decode(errors="replace").lstrip(_WHITESPACE)
    if not reply_text:
        raise ExtenderCallError("EOF")
    try:
        return _JSON.raw_decode(reply_text)[0]
    except json.JSONDecodeError as error:
        position = error.pos + len(reply_text[error.pos :]) - len(reply_text[error.pos :].lstrip(_WHITESPACE))
        if position >= len(reply_text) or error.msg.startswith("Unterminated"):
            raise ExtenderCallError("unexpected EOF") from None
        raise ExtenderCallError(f"invalid character {reply_text[position]!r} in the reply: {error.msg}") from None
    except RecursionError:
        raise ExtenderCallError("exceeded max depth") from None


def expect_type(json_value: Any, expected_type: type, go_type: str) -> Any:
    """Return `json_value` if it is None or of type `expected_type`. Otherwise raise CallError."""
    if json_value is None or type(json_value) is expected_type:
        return json_value
    type_name = _JSON_TYPE_NAMES[type(json_value)]
    raise ExtenderCallError(f"json: cannot unmarshal {type_name} into Go value of type {go_type}")


def get_field(
    json_value: Mapping[str, Any], field_name: str, expected_type: type, struct_name: str, go_type: str
) -> Any:
    """Look up a field case-insensitively. The last non-null match wins, and None means absent.

    Raises:
        CallError: The value has the wrong type.
    """
    lower_name = field_name.lower()
    field_value = None
    for json_key, json_element in json_value.items():
        if json_key.lower() == lower_name and json_element is not None:
            field_value = json_element
    fits_int64 = type(field_value) is not int or INT64_MIN <= field_value <= INT64_MAX
    if field_value is None or (type(field_value) is expected_type and fits_int64):
        return field_value
    go_field_text = f"Go struct field {struct_name}.{field_name} of type {go_type}"
    raise ExtenderCallError(f"json: cannot unmarshal {_JSON_TYPE_NAMES[type(field_value)]} into {go_field_text}")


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


def decode_filter_reply(reply_body: bytes) -> FilterReply:
    """Decode a `filter` response. Raise CallError if it is malformed or reports an error."""
    struct_name = "ExtenderFilterResult"
    json_value = expect_type(decode_first_value(reply_body), dict, f"v1.{struct_name}") or {}
    node_list = get_field(json_value, "Nodes", dict, struct_name, "v1.NodeList")
    node_names = get_field(json_value, "NodeNames", list, struct_name, "[]string")
    failed_nodes = _decode_failed_nodes(json_value, "FailedNodes", struct_name)
    unresolvable_nodes = _decode_failed_nodes(json_value, "FailedAndUnresolvableNodes", struct_name)
    nodes = None
    if node_list is not None:
        nodes = _decode_nodes(get_field(node_list, "items", list, "NodeList", "[]v1.Node") or ())
    if error := get_field(json_value, "Error", str, struct_name, "string"):
        raise ExtenderCallError(error)
    if node_names is not None:
        node_names = tuple(expect_type(node_name, str, "string") or "" for node_name in node_names)
    return FilterReply(nodes, node_names, failed_nodes, unresolvable_nodes)


def decode_priorities(reply_body: bytes) -> list[tuple[str, int]]:
    """Decode a `prioritize` response into `(host, score)` pairs. Raise CallError if it is malformed."""
    host_scores = []
    for host_priority in expect_type(decode_first_value(reply_body), list, "v1.HostPriorityList") or ():
        host_priority = expect_type(host_priority, dict, "v1.HostPriority") or {}
        host = get_field(host_priority, "Host", str, "HostPriority", "string") or ""
        host_scores.append((host, get_field(host_priority, "Score", int, "HostPriority", "int64") or 0))
    return host_scores


def decode_preemption_reply(reply_body: bytes) -> dict[str, MetaVictims]:
    """Decode a `preempt` response into victims by node name. Raise CallError if it is malformed."""
    struct_name = "ExtenderPreemptionResult"
    json_value = expect_type(decode_first_value(reply_body), dict, f"v1.{struct_name}") or {}
    victims = get_field(json_value, "NodeNameToMetaVictims", dict, struct_name, "map[string]*v1.MetaVictims") or {}
    return {node: _decode_victims(node_victims) for node, node_victims in victims.items()}


def _decode_victims(json_value: Any) -> MetaVictims:
    json_value = expect_type(json_value, dict, "v1.MetaVictims") or {}
    pods = get_field(json_value, "Pods", list, "MetaVictims", "[]*v1.MetaPod") or ()
    meta_pods = [expect_type(pod, dict, "v1.MetaPod") or {} for pod in pods]
    uids = tuple(get_field(pod, "UID", str, "MetaPod", "string") or "" for pod in meta_pods)
    return MetaVictims(uids, get_field(json_value, "NumPDBViolations", int, "MetaVictims", "int64") or 0)


def _decode_failed_nodes(json_value: Mapping[str, Any], field_name: str, struct_name: str) -> dict[str, str]:
    reason_by_node = get_field(json_value, field_name, dict, struct_name, "map[string]string") or {}
    return {node: expect_type(failure_reason, str, "string") or "" for node, failure_reason in reason_by_node.items()}


def _decode_nodes(raw_nodes: Any) -> tuple[Node, ...]:
    try:
        return tuple(msgspec.convert(_without_nulls(json_element), Node) for json_element in raw_nodes)
    except msgspec.ValidationError as error:
        raise ExtenderCallError(f"json: cannot unmarshal a node of the reply: {error}") from None


def _without_nulls(json_value: Any) -> Any:
    match json_value:
        case dict():
            return {key: _without_nulls(item) for key, item in json_value.items() if item is not None}
        case list():
            return [_without_nulls(item) for item in json_value]
        case _:
            return json_value
