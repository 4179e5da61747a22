"""Decoding of extender responses."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec
from msgspec import Struct

from kschedctl.extenders.go_json import decode_first_value, expect_type, get_field
from kschedctl.extenders.transport import ExtenderCallError
from kschedctl.objects.node import Node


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
