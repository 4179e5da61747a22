"""Select nodes by any name that a report prints, or by a label selector in kubectl syntax."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Sequence
from difflib import get_close_matches

from kschedctl.errors import UsageError
from kschedctl.objects.go.semantics import parse_int
from kschedctl.objects.name_validation import label_key_problems, label_value_problems
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.selectors import COMPARISON_OPERATORS, Requirement
from kschedctl.objects.text.phrases import format_names
from kschedctl.objects.well_known import BETA_ZONE, INSTANCE_TYPE, ZONE

ALL_NODES = "*"

_IN_SET = re.compile(r"(?P<key>[^\s!=,]+)\s+(?P<operator>in|notin)\s*\((?P<values>[^()]*)\)")
_COMPARISON = re.compile(r"(?P<key>[^\s!=,<>]+)\s*(?P<operator>==|!=|[=<>])\s*(?P<values>[^\s!=,]*)")
_OPERATORS = {"in": "In", "=": "In", "==": "In", "notin": "NotIn", "!=": "NotIn", ">": "Gt", "<": "Lt"}
_AFTER_PARENTHESIS = re.compile(r"(?<=[()])")
SELECTOR_CHARS = re.compile(r"[=!,<>\s]")
_SEPARATORS = re.compile(r"[,\s]+")
_NAME_LIST = re.compile(r"[^=!<>(,\s]*+[,\s][^=!<>(]*")
_NODE_PREFIX = re.compile(r"^(?:nodes?|no)/", re.IGNORECASE)
_DNS_SUFFIX = re.compile(r"\..*?(?=-new-\d+$|$)")
"""What reports drop from a node's name. A simulated copy, `NODE-new-1`, keeps its number."""
_MAX_CANDIDATES = 10
_GROUPINGS: dict[str, Callable[[Node], str | None]] = {
    "pool": node_pool,
    "zone": lambda node: node.metadata.first_label((ZONE, BETA_ZONE)),
    "type": lambda node: node.metadata.first_label((INSTANCE_TYPE, "beta.kubernetes.io/instance-type")),
}
_GROUP_BY_PREFIX = {"pool": "pool", "nodepool": "pool", "nodegroup": "pool", "zone": "zone", "type": "type"}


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
    if match := _IN_SET.fullmatch(requirement_text) or _COMPARISON.fullmatch(requirement_text):
        key = match["key"]
        operator = _OPERATORS[match["operator"]]
        label_values = tuple(value.strip() for value in match["values"].split(","))
    else:
        key = requirement_text.removeprefix("!").strip()
        label_values = ()
        operator = "DoesNotExist" if requirement_text.startswith("!") else "Exists"
    lacks_number = operator in COMPARISON_OPERATORS and parse_int(label_values[0]) is None
    if not (lacks_number or label_key_problems(key) or any(map(label_value_problems, label_values))):
        return Requirement(key, operator, label_values)
    detail = f": cannot parse {requirement_text!r}" if requirement_text != selector_text else ""
    hint = "Write key=value, key!=value, key, !key or 'key in (a,b)', with commas between them."
    raise UsageError(f"invalid label selector {selector_text!r}{detail}", hint=hint)


def select_nodes(nodes: list[Node], target: str) -> list[Node]:
    """Return the nodes that match a label selector, `*`, or the name of a node, pool, zone or instance type.

    A node's full name always wins. `node/`, `pool/`, `zone/`, `type/` or `label/` says which of the others is meant.

    Raises:
        UsageError: No node matches, or the name is ambiguous.
    """
    if target == ALL_NODES:
        if nodes:
            return nodes
        raise UsageError("the cluster has no nodes")
    if SELECTOR_CHARS.search(target):
        return _nodes_matching(nodes, target)
    node_names = [node.name for node in nodes]
    node_name = match_node_name(node_names, target)
    matches = {f"node/{node_name}": [node for node in nodes if node.name == node_name]} if node_name else {}
    if node_name != target:
        matches |= _groups_named(nodes, target)
    if not matches:
        label_key = target.removeprefix("label/")
        if any(label_key in node.metadata.labels for node in nodes):
            return _nodes_matching(nodes, label_key)
        if label_key != target:  # `drain -l` has always taken a name too
            return select_nodes(nodes, label_key)
        name = _NODE_PREFIX.sub("", target)
        known_names = node_names if "." in name else list(map(_short_name, node_names))
        raise UsageError(f"node {name!r} not found", hint=did_you_mean(name, sorted(set(known_names))))
    first_match, *other_matches = matches.values()
    if any(other_match != first_match for other_match in other_matches):
        raise _ambiguity_error(target, matches)
    return first_match


def selector_target(selector: str) -> str:
    """Spell a label selector so that `select_nodes` cannot take a lone key for a name."""
    return selector if selector == ALL_NODES or SELECTOR_CHARS.search(selector) else f"label/{selector}"


def match_node_name(node_names: Collection[str], target: str) -> str | None:
    """Return the full name of the node that `[node/]NAME` means, with or without its DNS suffix.

    Raises:
        UsageError: Several nodes have this short name.
    """
    name = _NODE_PREFIX.sub("", target)
    if name in node_names:
        return name
    candidates = [node_name for node_name in node_names if _short_name(node_name) == name]
    if len(candidates) > 1:
        raise _ambiguity_error(target, candidates)
    return candidates[0] if candidates else None


def _short_name(node_name: str) -> str:
    is_address = node_name.replace(".", "").isdigit()
    return node_name if is_address else _DNS_SUFFIX.sub("", node_name, count=1)


def _groups_named(nodes: Sequence[Node], target: str) -> dict[str, list[Node]]:
    """Return the pool, zone and instance type that have this name, each by its unambiguous spelling."""
    prefix, _, name = target.rpartition("/")
    return {
        f"{group}/{name}": members
        for group, group_of in _GROUPINGS.items()
        if not prefix or _GROUP_BY_PREFIX.get(prefix.lower()) == group
        if (members := [node for node in nodes if group_of(node) == name])
    }


def _ambiguity_error(target: str, candidates: Collection[str]) -> UsageError:
    hint = f"Use one of {format_names(sorted(candidates), _MAX_CANDIDATES)}."
    return UsageError(f"the name {target!r} is ambiguous", hint=hint)


def _nodes_matching(nodes: Sequence[Node], selector: str) -> list[Node]:
    """Return the nodes that match a selector. Reject a list of node names, which would parse as one."""
    node_names = {name for node in nodes for name in (node.name, _short_name(node.name))}
    listed_names = [word for word in _SEPARATORS.split(selector) if word in node_names]
    if listed_names and _NAME_LIST.fullmatch(selector):
        hint = f"{', '.join(listed_names)}: name each node on its own, as in `drain n1 n2` or --drain n1 --drain n2."
        raise UsageError(f"expected one node or a label selector, got the list {selector!r}", hint=hint)
    requirements = parse_selector(selector)
    matching_nodes = [
        node
        for node in nodes
        if all(requirement.accepts(node.metadata.labels.get(requirement.key)) for requirement in requirements)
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
    label_values = sorted({node.metadata.labels[label_key] for node in nodes if label_key in node.metadata.labels})
    if not label_values:
        return f"No node has the label {label_key}."
    return f"The values of {label_key} are {', '.join(label_values[:10])}."
