"""Find the target of a change: nodes by name or label selector, and other objects by KIND/NAME."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.errors import UsageError
from kschedctl.objects.kind_names import find_kind
from kschedctl.objects.kinds import KINDS
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.node_selection import ALL_NODES, SELECTOR_CHARS, did_you_mean, parse_selector, select_nodes
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.store import Store

__all__ = [
    "ALL_NODES",
    "DEFAULT_NAMESPACE",
    "find_nodes",
    "find_nodes_to_drain",
    "find_object",
    "object_exists",
    "parse_selector",
]

DEFAULT_NAMESPACE = "default"


def find_nodes(world: Store, target: str) -> list[Node]:
    """Return the nodes that match a name, a label selector or `*`, sorted by name.

    Raises:
        UsageError: No node matches.
    """
    if (named_node := world.find(Node, target)) is not None:
        return [named_node]
    nodes = world.nodes
    return select_nodes(nodes, target)


def find_nodes_to_drain(world: ApiState, *names_or_selectors: str) -> list[Node]:
    """Like `find_nodes`, but a selector skips the nodes that the simulation added, which are meant to take the pods.

    Raises:
        UsageError: A target matches no node, or only added ones.
    """
    selected_nodes: dict[str, Node] = {}
    for name_or_selector in names_or_selectors:
        nodes = matching_nodes = find_nodes(world, name_or_selector)
        if name_or_selector == ALL_NODES or SELECTOR_CHARS.search(name_or_selector):
            nodes = [node for node in matching_nodes if world.loaded.find(Node, node.name) is not None]
        if not nodes:
            hint = f"A selector never drains added nodes. Select them by name, such as {matching_nodes[0].name}."
            raise UsageError(f"{name_or_selector!r} matches only nodes that this command added", hint=hint)
        selected_nodes.update((node.name, node) for node in nodes)
    return list(selected_nodes.values())


def find_object(world: Store, reference: str, namespace: str = DEFAULT_NAMESPACE) -> TopLevel:
    """Find an object by `[NAMESPACE/]KIND/NAME`. KIND is any name that kubectl accepts.

    Raises:
        UsageError: The reference is malformed, or the object was not found.
    """
    reference_parts = reference.split("/")
    if len(reference_parts) == 3:
        namespace = reference_parts.pop(0)
    if len(reference_parts) != 2 or not all(reference_parts):
        raise UsageError(f"invalid reference {reference!r}", hint="Write KIND/NAME or NAMESPACE/KIND/NAME.")
    kind = find_kind(reference_parts[0])
    if kind is None:
        known_kinds = sorted({known_kind.kind for known_kind in KINDS})
        raise UsageError(
            f"{reference_parts[0]!r} is not a supported resource type",
            hint=did_you_mean(reference_parts[0], known_kinds),
        )
    api_object = world.find(kind.type, reference_parts[1], namespace if kind.namespaced else "")
    if api_object is None:
        namespace_suffix = f" in namespace {namespace}" if kind.namespaced else ""
        hint = _not_found_hint(reference_parts[1], kind.kind.lower(), world.all(kind.type))
        raise UsageError(f"{kind.kind} {reference_parts[1]} not found{namespace_suffix}", hint=hint)
    return api_object


def object_exists(world: Store, reference: str) -> bool:
    """Return whether a reference is valid and its object exists."""
    try:
        find_object(world, reference)
    except UsageError:
        return False
    return True


def _not_found_hint(name: str, kind: str, objects: Sequence[TopLevel]) -> str | None:
    """Suggest another namespace that has this name, or else similar names."""
    namespaces = sorted({api_object.namespace for api_object in objects if api_object.name == name})
    if namespaces:
        return f"It exists in {', '.join(namespaces[:3])}: use {namespaces[0]}/{kind}/{name}."
    return did_you_mean(name, sorted({api_object.name for api_object in objects}))
