"""Find the target of a change: nodes by name or label selector, and other objects by KIND/NAME."""

from __future__ import annotations

import re
from collections.abc import Sequence
from difflib import get_close_matches

from kschedctl.errors import UsageError
from kschedctl.objects.kind_names import kind_named
from kschedctl.objects.kinds import KINDS
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.selectors import Requirement
from kschedctl.simulation.store import Store
from kschedctl.simulation.world import World

EVERY_NODE = "*"
DEFAULT_NAMESPACE = "default"

_IN_SET = re.compile(r"(?P<key>[^\s!=,]+)\s+(?P<operator>in|notin)\s+\((?P<values>[^()]*)\)")
_EQUALITY = re.compile(r"(?P<key>[^\s!=,]+)\s*(?P<operator>==|!=|=)\s*(?P<value>[^\s!=,]*)")
_ABSENCE = re.compile(r"!\s*(?P<key>[^\s!=,]+)")
_PRESENCE = re.compile(r"(?P<key>[^\s!=,()]+)")
_COMMA = re.compile(r",(?![^(]*\))")
_SELECTOR_SIGNS = re.compile(r"[=!,\s]")
_SEPARATORS = re.compile(r"[,\s]+")
_NODE_PREFIX = re.compile(r"nodes?/|no/")


def parse_selector(text: str) -> tuple[Requirement, ...]:
    """Parse a label selector in kubectl syntax: `a=b,c!=d,e,!f,g in (x,y)`.

    Raises:
        UsageError: The selector is malformed.
    """
    return tuple(_requirement(part.strip(), text) for part in _COMMA.split(text))


def _requirement(part: str, text: str) -> Requirement:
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


def find_nodes(world: Store, target: str) -> list[Node]:
    """Return the nodes that match a name, a label selector or `*`, sorted by name.

    Raises:
        UsageError: No node matches.
    """
    if (named := world.find(Node, target)) is not None:
        return [named]
    nodes = world.nodes
    if target == EVERY_NODE:
        if nodes:
            return nodes
        raise UsageError("the cluster has no nodes")
    if _SELECTOR_SIGNS.search(target):
        return _matching(nodes, target)
    name = _NODE_PREFIX.sub("", target)
    found = [node for node in nodes if node.name == name]
    if not found:
        raise UsageError(f"node {name!r} not found", hint=_similar(name, [n.name for n in nodes]))
    return found


def find_nodes_to_drain(world: World, *targets: str) -> list[Node]:
    """Like `find_nodes`, but a selector skips the nodes that the simulation added, which are meant to take the pods.

    Raises:
        UsageError: A target matches no node, or only added ones.
    """
    selected: dict[str, Node] = {}
    for target in targets:
        nodes = matches = find_nodes(world, target)
        if target == EVERY_NODE or _SELECTOR_SIGNS.search(target):
            nodes = [node for node in matches if world.loaded.find(Node, node.name) is not None]
        if not nodes:
            hint = f"A selector never drains added nodes. Select them by name, such as {matches[0].name}."
            raise UsageError(f"{target!r} matches only nodes that this command added", hint=hint)
        selected.update((node.name, node) for node in nodes)
    return list(selected.values())


def _matching(nodes: Sequence[Node], selector: str) -> list[Node]:
    """Return the nodes that match a selector. Reject a list of node names, which would parse as one."""
    names = {node.name for node in nodes}
    several = [word for word in _SEPARATORS.split(selector) if word in names]
    if several and "=" not in selector:
        hint = (
            f"{', '.join(several)}: name each node on its own, as in `drain n1 n2` or --drain n1 --drain n2."
        )
        raise UsageError(f"expected one node or a label selector, got the list {selector!r}", hint=hint)
    requirements = parse_selector(selector)
    found = [n for n in nodes if all(r.accepts(n.metadata.labels.get(r.key)) for r in requirements)]
    if not found:
        raise UsageError(f"no node matches {selector!r}", hint=_label_values(nodes, selector))
    return found


def find_object(world: Store, reference: str, namespace: str = DEFAULT_NAMESPACE) -> TopLevel:
    """Find an object by `[NAMESPACE/]KIND/NAME`. KIND is any name that kubectl accepts.

    Raises:
        UsageError: The reference is malformed, or the object was not found.
    """
    parts = reference.split("/")
    if len(parts) == 3:
        namespace = parts.pop(0)
    if len(parts) != 2 or not all(parts):
        raise UsageError(f"invalid reference {reference!r}", hint="Write KIND/NAME or NAMESPACE/KIND/NAME.")
    kind = kind_named(parts[0])
    if kind is None:
        known = sorted({k.kind for k in KINDS})
        raise UsageError(f"{parts[0]!r} is not a supported resource type", hint=_similar(parts[0], known))
    found = world.find(kind.type, parts[1], namespace if kind.namespaced else "")
    if found is None:
        where = f" in namespace {namespace}" if kind.namespaced else ""
        hint = _elsewhere(parts[1], kind.kind.lower(), world.all(kind.type))
        raise UsageError(f"{kind.kind} {parts[1]} not found{where}", hint=hint)
    return found


def is_there(world: Store, reference: str) -> bool:
    """Return whether a reference is valid and its object exists."""
    try:
        find_object(world, reference)
    except UsageError:
        return False
    return True


def _elsewhere(name: str, kind: str, objects: Sequence[TopLevel]) -> str | None:
    """Suggest another namespace that has this name, or else similar names."""
    spaces = sorted({obj.namespace for obj in objects if obj.name == name})
    if spaces:
        return f"It exists in {', '.join(spaces[:3])}: use {spaces[0]}/{kind}/{name}."
    return _similar(name, sorted({obj.name for obj in objects}))


def _similar(name: str, known: Sequence[str]) -> str | None:
    close = get_close_matches(name, known, n=3)
    return f"Did you mean {' or '.join(close)}?" if close else None


def _label_values(nodes: Sequence[Node], target: str) -> str | None:
    """Return a hint that lists the values of a selector's first label."""
    key = parse_selector(target)[0].key
    values = sorted({n.metadata.labels[key] for n in nodes if key in n.metadata.labels})
    return f"The values of {key} are {', '.join(values[:10])}." if values else f"No node has the label {key}."
