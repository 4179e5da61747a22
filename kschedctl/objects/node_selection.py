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
    return tuple(_parse_requirement(part.strip(), text) for part in _split_requirements(text))


def _split_requirements(text: str) -> list[str]:
    """Split at the commas outside parentheses. A lookahead from each comma would take quadratic time."""
    parts: list[list[str]] = [[]]
    for chunk in _AFTER_PARENTHESIS.split(text):
        first, *others = [chunk] if chunk.endswith(")") else chunk.split(",")
        parts[-1].append(first)
        parts += ([other] for other in others)
    return ["".join(part) for part in parts]


def _parse_requirement(part: str, text: str) -> Requirement:
    if match := _IN_SET.fullmatch(part):
        values = tuple(value.strip() for value in match["values"].split(","))
        return Requirement(match["key"], "In" if match["operator"] == "in" else "NotIn", values)
    if match := _EQUALITY.fullmatch(part):
        return Requirement(match["key"], "NotIn" if match["operator"] == "!=" else "In", (match["value"],))
    if match := _ABSENCE.fullmatch(part):
        return Requirement(match["key"], "DoesNotExist")
    if match := _PRESENCE.fullmatch(part):
        return Requirement(match["key"], "Exists")
    raise UsageError(
        f"invalid label selector {text!r}" + (f": cannot parse {part!r}" if part != text else ""),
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
    matching = [node for node in nodes if node.name == name]
    if not matching:
        raise UsageError(f"node {name!r} not found", hint=did_you_mean(name, [n.name for n in nodes]))
    return matching


def _nodes_matching(nodes: Sequence[Node], selector: str) -> list[Node]:
    """Return the nodes that match a selector. Reject a list of node names, which would parse as one."""
    names = {node.name for node in nodes}
    listed_names = [word for word in _SEPARATORS.split(selector) if word in names]
    if listed_names and "=" not in selector:
        hint = f"{', '.join(listed_names)}: name each node on its own, as in `drain n1 n2` or --drain n1 --drain n2."
        raise UsageError(f"expected one node or a label selector, got the list {selector!r}", hint=hint)
    requirements = parse_selector(selector)
    matching = [n for n in nodes if all(r.accepts(n.metadata.labels.get(r.key)) for r in requirements)]
    if not matching:
        raise UsageError(f"no node matches {selector!r}", hint=_label_values_hint(nodes, selector))
    return matching


def did_you_mean(name: str, valid_names: Sequence[str]) -> str | None:
    """Return a hint with the known names that are closest to a name."""
    close_matches = get_close_matches(name, valid_names, n=3)
    return f"Did you mean {' or '.join(close_matches)}?" if close_matches else None


def _label_values_hint(nodes: Sequence[Node], target: str) -> str | None:
    """Return a hint that lists the values of a selector's first label."""
    key = parse_selector(target)[0].key
    values = sorted({n.metadata.labels[key] for n in nodes if key in n.metadata.labels})
    return f"The values of {key} are {', '.join(values[:10])}." if values else f"No node has the label {key}."
