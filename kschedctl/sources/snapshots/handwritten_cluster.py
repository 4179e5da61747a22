"""Tell a cluster that someone typed from the export of a real one.

A typed cluster exists only in its files: nothing can be exported from it, and kubectl cannot change it. Cleaning tools
strip the metadata of an export, so its absence is not enough. Any trace of a real cluster decides against handwriting.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.sources.snapshots.snapshot import Header

_KUBELET_LABELS: Final = ("beta.kubernetes.io/arch", "beta.kubernetes.io/os")
"""The kubelet still sets these deprecated labels, which people have no reason to type."""


def is_handwritten_cluster(objects: Sequence[TopLevel], headers: Iterable[Header]) -> bool:
    """Return whether the input has Nodes, and nothing in it comes from an API server or a kubelet."""
    if any(header.taken_at or header.missing for header in headers):
        return False
    if not all(obj.metadata.is_handwritten for obj in objects):
        return False
    nodes = [obj for obj in objects if type(obj) is Node]
    return bool(nodes) and not any(map(_shows_kubelet, nodes))


def _shows_kubelet(node: Node) -> bool:
    """A kubelet reports memory in Ki, and lists huge pages even if the node has none."""
    status = node.status
    amounts = [(name, str(amount)) for name, amount in (*status.capacity.items(), *status.allocatable.items())]
    return (
        bool(status.node_info or node.spec.provider_id)
        or any(label in node.metadata.labels for label in _KUBELET_LABELS)
        or any(condition.last_heartbeat_time or condition.last_transition_time for condition in status.conditions)
        or any(condition.reason.startswith("Kubelet") for condition in status.conditions)
        or any(name == "memory" and not amount.endswith(("M", "Mi", "G", "Gi", "T", "Ti")) for name, amount in amounts)
        or any(name.startswith("hugepages-") and amount == "0" for name, amount in amounts)
    )
