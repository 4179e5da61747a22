"""Load node templates strictly; a misspelled `taints` field would admit pods that it should keep off."""

from __future__ import annotations

from collections.abc import Iterable

from kschedctl.errors import InputError, KschedError
from kschedctl.objects.node import Node, allocatable_of
from kschedctl.objects.storage import CsiNode
from kschedctl.observer import Observer
from kschedctl.sources.load import load
from kschedctl.sources.parsing.document import raise_all


def load_node_templates(path: str) -> list[Node]:
    """Load the nodes in a file or directory, rejecting unknown fields and unnamed nodes."""
    return [node for node, _ in load_nodes_with_drivers(path)]


def load_nodes_with_drivers(path: str) -> list[tuple[Node, CsiNode | None]]:
    """Load node templates, each with its CSINode if the input has one.

    Raises:
        InputError: The input has one problem.
        InputErrors: The input has several problems.
    """
    loaded = load([path], check_fields=True)
    problems: list[KschedError] = [
        InputError("unknown field", place=field.place, hint=field.hint) for field in loaded.unknown
    ]
    nodes = [(obj, i) for i, obj in enumerate(loaded.objects) if isinstance(obj, Node)]
    problems += [
        InputError("Node without metadata.name", place=loaded.place_of(i)) for node, i in nodes if not node.name
    ]
    csi_nodes = {obj.name: obj for obj in loaded.objects if isinstance(obj, CsiNode)}
    if len(nodes) == len(csi_nodes) == 1:  # an exported pair, of which only the Node may have been renamed
        csi_nodes = {nodes[0][0].name: next(iter(csi_nodes.values()))}
    node_names = {node.name for node, _ in nodes}
    if node_names - csi_nodes.keys():  # otherwise no attach limit can have been lost
        problems += [
            InputError(
                f"CSINode {name} matches no Node in this input",
                place=loaded.place_of(csi_node, ("metadata", "name")),
                hint="Give it the name of its Node, or remove it.",
            )
            for name, csi_node in csi_nodes.items()
            if name not in node_names
        ]
    raise_all(problems)
    return [(node, csi_nodes.get(node.name)) for node, _ in nodes]


def warn_without_pod_limit(templates: Iterable[Node], observer: Observer) -> None:
    """Name the missing field of a node type that a search would otherwise drop without a reason."""
    for node in templates:
        if "pods" not in allocatable_of(node):
            observer.warning(f"no pod fits on Node {node.name}: add status.allocatable.pods to it, such as 110")
