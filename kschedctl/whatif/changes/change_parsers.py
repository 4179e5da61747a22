"""Parsers for the changes whose argument is more than a node name."""

from __future__ import annotations

import os
import re
from typing import Final

from kschedctl.errors import UsageError
from kschedctl.objects.name_validation import label_key_problems, label_value_problems
from kschedctl.objects.node import Taint
from kschedctl.simulation.modes import ReplicaMode
from kschedctl.sources.document import load_documents
from kschedctl.sources.node_templates import load_node_templates
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.changes.changes import (
    AddNode,
    Autoscale,
    Change,
    Delete,
    FailDomain,
    LabelNodes,
    Prioritize,
    Scale,
    TaintNodes,
)
from kschedctl.workloads.limits import MAX_ADDED_NODES, MAX_REPLICAS

_TAINT_EFFECTS: Final = ("NoSchedule", "PreferNoSchedule", "NoExecute")
_LIKE_PREFIX: Final = "like="
_INTEGER: Final = re.compile(r"-?\d{1,10}")
_HIGHEST_PRIORITY: Final = 2_000_001_000


class MalformedChangeError(ValueError):
    """A change's argument is malformed. The message names the faulty part."""


def parse_fail_domain(text: str, context: ChangeContext) -> list[Change]:
    """Parse `KEY=VALUE`."""
    key, equals, value = text.partition("=")
    if not equals or not value:
        raise MalformedChangeError(f"missing value for label {key}" if key else "missing label")
    _check_label(key, value)
    return [FailDomain(key, value, context.fail_mode)]


def parse_add_node(text: str, context: ChangeContext) -> list[Change]:
    """Parse `FILE[=N]` or `like=NODE[=N]`. NODE may be a label selector."""
    if text.startswith(_LIKE_PREFIX):
        name, count = _split_name_and_count(text.removeprefix(_LIKE_PREFIX))
        if not name:
            raise MalformedChangeError("missing node name")
        return [AddNode(count, like=name)]
    name, count = (text, 1) if os.path.exists(context.resolve_path(text)) else _split_name_and_count(text)
    path = context.resolve_path(name)
    if path != "-" and not os.path.exists(path):
        raise MalformedChangeError(f"file {path} not found; to copy an existing node, use like={name}")
    nodes = load_node_templates(path)
    if not nodes:
        raise MalformedChangeError(f"{path} contains no Node")
    return [AddNode(count, template=node) for node in nodes]


def _split_name_and_count(text: str) -> tuple[str, int]:
    """`NAME=3` -> NAME, 3; `NAME` -> NAME, 1."""
    name, equals, number = text.rpartition("=")
    return (name, _parse_bounded_int(number, MAX_ADDED_NODES)) if equals and number.isdecimal() else (text, 1)


def _parse_bounded_int(text: str, max_value: int) -> int:
    if len(text) > len(str(max_value)) or int(text) > max_value:
        raise MalformedChangeError(f"{text} exceeds the limit of {max_value:,}")
    return int(text)


def parse_scale(text: str, context: ChangeContext) -> list[Change]:
    """Parse `KIND/NAME=N`."""
    workload, equals, number = text.rpartition("=")
    if not equals:
        raise MalformedChangeError("missing replica count")
    if not number.isdecimal():
        raise MalformedChangeError(f"invalid replica count {number!r}")
    return [
        Scale(
            context.qualify_reference(_validate_reference(workload)), _parse_bounded_int(number, MAX_REPLICAS)
        )
    ]


def parse_replicas(text: str, context: ChangeContext) -> list[Change]:
    """Parse `current`, `min` or `max`."""
    if text not in tuple(ReplicaMode):
        raise MalformedChangeError("unknown mode (to set a count, use --scale)")
    return [Autoscale(ReplicaMode(text))]


def parse_priority(text: str, context: ChangeContext) -> list[Change]:
    """Parse `KIND/NAME=CLASS` or `KIND/NAME=NUMBER`."""
    reference, equals, priority_text = text.rpartition("=")
    if not equals or not priority_text:
        raise MalformedChangeError("missing PriorityClass or priority value")
    value = int(priority_text) if _INTEGER.fullmatch(priority_text) else priority_text
    if isinstance(value, int) and abs(value) > _HIGHEST_PRIORITY:
        raise MalformedChangeError(f"priority {value} is out of range")
    return [Prioritize(context.qualify_reference(_validate_reference(reference)), value)]


def parse_delete(text: str, context: ChangeContext) -> list[Change]:
    """Parse `KIND/NAME`."""
    return [Delete(context.qualify_reference(_validate_reference(text)))]


def parse_taint(text: str, context: ChangeContext) -> list[Change]:
    """Parse `NODE KEY[=VALUE]:EFFECT`. A trailing `-` removes the taint and makes the effect optional."""
    nodes, taint_text = _split_nodes_and_argument(text, "taint")
    remove = taint_text.endswith("-")
    key_and_value, colon, effect = taint_text.removesuffix("-").rpartition(":")
    if not colon and remove:
        key_and_value, effect = effect, ""
    elif not colon:
        raise MalformedChangeError(f"taint {taint_text!r} is missing an effect")
    if effect not in (*_TAINT_EFFECTS, "") or (not effect and not remove):
        raise MalformedChangeError(
            f"invalid taint effect {effect!r}; expected one of {', '.join(_TAINT_EFFECTS)}"
        )
    key, _, value = key_and_value.partition("=")
    _check_label(key, value)
    return [TaintNodes(nodes, Taint(key=key, value=value, effect=effect), remove)]


def parse_label(text: str, context: ChangeContext) -> list[Change]:
    """Parse `NODE KEY=VALUE`, or `NODE KEY-` to remove a label."""
    nodes, label_text = _split_nodes_and_argument(text, "label")
    key, equals, value = label_text.partition("=")
    if not equals and not label_text.endswith("-"):
        raise MalformedChangeError(f"label {label_text!r} needs a value, or a trailing - to remove it")
    if not equals:
        key = key.removesuffix("-")
    _check_label(key, value)
    return [LabelNodes(nodes, key, value if equals else None)]


def parse_patch(text: str, context: ChangeContext) -> list[Change]:
    """Read a file with one patch per document."""
    if text.startswith(("{", "[")):
        raise MalformedChangeError("inline patches are not supported; pass a file, or - for stdin")
    changes: list[Change] = []
    for document in load_documents(context.resolve_path(text)):
        try:
            changes.append(context.patch(document.data if isinstance(document.data, dict) else {}))
        except UsageError as error:
            raise UsageError(f"{document.place()}: {error.message}") from error
    return changes


def _split_nodes_and_argument(text: str, argument_name: str) -> tuple[str, str]:
    """Split at the last space, because a node selector may contain spaces."""
    nodes, _, argument = text.rpartition(" ")
    if not nodes.strip():
        raise MalformedChangeError(f"expected nodes and a {argument_name}, separated by a space")
    return nodes.strip(), argument


def _validate_reference(text: str) -> str:
    """Validate `[NAMESPACE/]KIND/NAME`."""
    parts = text.split("/")
    if len(parts) == 1 and text:
        raise MalformedChangeError(f"{text!r} has no kind")
    if len(parts) > 3 or not all(parts):
        raise MalformedChangeError(f"expected KIND/NAME or NAMESPACE/KIND/NAME, got {text!r}")
    return text


def _check_label(key: str, value: str) -> None:
    if problems := label_key_problems(key):
        raise MalformedChangeError(f"invalid label key {key!r}: {problems[0]}")
    if problems := label_value_problems(value):
        raise MalformedChangeError(f"invalid label value {value!r}: {problems[0]}")
