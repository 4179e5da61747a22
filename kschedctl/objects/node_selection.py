"""Select nodes by name or by a label selector in kubectl syntax."""

from __future__ import annotations

import re
from collections.abc import Sequence
from difflib import get_close_matches

from kschedctl.errors import UsageError
from kschedctl.objects.node import Node
from kschedctl.objects.selectors import Requirement

ALL_NODES = "*"

_IN_SET = re.compile(r"(?P<key>[^\s!=,]+)\s+(?P<operator>in|notin)\s+\((?P<values>[^()]*)\)")
_EQUALITY = re.compile(r"(?P<key>[^\s!=,]+)\s*(?P<operator>==|!=|=)\s*(?P<value>[^\s!=,]*)")
_ABSENCE = re.compile(r"!\s*(?P<key>[^\s!=,]+)")
_PRESENCE = re.compile(r"(?P<key>[^\s!=,()]+)")
_AFTER_PARENTHESIS = re.compile(r"(?<=[()])")
SELECTOR_CHARS = re.compile(r"[=!,\s]")
_SEPARATORS = re.compile(r"[,\s]+")
_NODE_PREFIX = re.compile(r"nodes?/|no/")


def parse_selector(text: str) -> tuple[Requirement, ...]:
    """Parse a label selector in kubectl syntax: `a=b,c!=d,e,!f,g in (x,y)`.

    Raises:
        UsageError: The selector is malformed.
    """
    return tuple(_parse_requirement(requirement_text.strip(), text) for requirement_text in _split_requirements(text))


def _split_requirements(selector_text: str) -> list[str]:
    """Split at the commas outside parentheses. A lookahead from each comma would take quadratic time."""
    requirement_pieces: list[list[str]] = [[]]
    for chunk in _AFTER_PARENTHESIS.split(selector_text):
        first_piece, *later_pieces = [chunk] if chunk.endswith(")") else chunk.split(",")
        requirement_pieces[-1].append(first_piece)
        requirement_pieces += ([later_piece] for later_piece in later_pieces)
    return ["".join(requirement_text) for requirement_text in requirement_pieces]


def _parse_requirement(requirement_text: str, selector_text: str) -> Requirement:
    if match := _IN_SET.fullmatch(requirement_text):
        label_values = tuple(value.strip() for value in match["values"].split(","))
        return Requirement(match["key"], "In" if match["operator"] == "in" else "NotIn", label_values)
    if match := _EQUALITY.fullmatch(requirement_text):
        return Requirement(match["key"], "NotIn" if match["operator"] == "!=" else "In", (match["value"],))
    if match := _ABSENCE.fullmatch(requirement_text):
        return Requirement(match["key"], "DoesNotExist")
    if match := _PRESENCE.fullmatch(requirement_text):
        return Requirement(match["key"], "Exists")
    raise UsageError(
        f"invalid label selector {selector_text!r}"
        + (f": cannot parse {requirement_text!r}" if requirement_text != selector_text else ""),
        hint="Write key=value, key!=value, key, !key or 'key in (a,b)', with commas between them.",
    )


def select_nodes(nodes: list[Node], target: str) -> list[Node]:
    """Return the nodes that match a name, a label selector or `*`.

    Raises:
        UsageError: No node matches.
    """
    if target == ALL_NODES:
        if nodes:
            return nodes
        raise UsageError("the cluster has no nodes")
    if SELECTOR_CHARS.search(target):
        return _nodes_matching(nodes, target)
    name = _NODE_PREFIX.sub("", target)
    matching_nodes = [node for node in nodes if node.name == name]
    if not matching_nodes:
        raise UsageError(f"node {name!r} not found", hint=did_you_mean(name, [n.name for n in nodes]))
    return matching_nodes


def _nodes_matching(nodes: Sequence[Node], selector: str) -> list[Node]:
    """Return the nodes that match a selector. Reject a list of node names, which would parse as one."""
    node_names = {node.name for node in nodes}
    listed_names = [word for word in _SEPARATORS.split(selector) if word in node_names]
    if listed_names and "=" not in selector:
        hint = f"{', '.join(listed_names)}: name each node on its own, as in `drain n1 n2` or --drain n1 --drain n2."
        raise UsageError(f"expected one node or a label selector, got the list {selector!r}", hint=hint)
    requirements = parse_selector(selector)
    matching_nodes = [
        n
        for n in nodes
        if all(requirement.accepts(n.metadata.labels.get(requirement.key)) for requirement in requirements)
    ]
    if not matching_nodes:
        raise UsageError(f"no node matches {selector!r}", hint=_label_values_hint(nodes, selector))
    return matching_nodes


def did_you_mean(name: str, valid_names: Sequence[str]) -> str | None:
    """Return a hint with the known names that are closest to a name."""
    close_matches = get_close_matches(name, valid_names, n=3)
    return f"Did you mean {' or '.join(close_matches)}?" if close_matches else None


def _label_values_hint(nodes: Sequence[Node], target: str) -> str | None:
    """Return a hint that lists the values of a selector's first label."""
    label_key = parse_selector(target)[0].key
    label_values = sorted({n.metadata.labels[label_key] for n in nodes if label_key in n.metadata.labels})
    return (
        f"The values of {label_key} are {', '.join(label_values[:10])}."
        if label_values
        else f"No node has the label {label_key}."
    )
