"""Load node templates strictly; a misspelled `taints` field would admit pods that it should keep off."""

from __future__ import annotations

from kschedctl.errors import InputError, KschedError
from kschedctl.objects.node import Node
from kschedctl.objects.storage import CsiNode
from kschedctl.sources.document import raise_all
from kschedctl.sources.load import load


def load_node_templates(path: str) -> list[Node]:
    """Load the nodes in a file or directory, rejecting unknown fields and unnamed nodes."""
    return [node for node, _ in load_nodes_with_drivers(path)]


def load_nodes_with_drivers(path: str) -> list[tuple[Node, CsiNode | None]]:
    """Load node templates, each with the CSINode of the same name if the input has one.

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
    raise_all(problems)
    csi_nodes = {obj.name: obj for obj in loaded.objects if isinstance(obj, CsiNode)}
    return [(node, csi_nodes.get(node.name)) for node, _ in nodes]
