"""Copy a node with a changed cordon, taint or label."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.node import Node, Taint
from kschedctl.objects.well_known import CORDON_TAINT

_CORDON: Final = Taint(key=CORDON_TAINT, effect="NoSchedule")


def with_cordon(node: Node, cordoned: bool) -> Node:
    """Set `spec.unschedulable` and the matching taint that the node lifecycle controller maintains."""
    node = with_taint(node, _CORDON) if cordoned else without_taint(node, _CORDON)
    return replace(node, spec=replace(node.spec, unschedulable=cordoned))


def has_simulated_cordon(node: Node) -> bool:
    """Check whether the cordon comes from `with_cordon` rather than from the input."""
    return any(taint is _CORDON for taint in node.spec.taints)


def with_taint(node: Node, taint: Taint) -> Node:
    """Add a taint, replacing any with the same key and effect."""
    other_taints = tuple(t for t in node.spec.taints if (t.key, t.effect) != (taint.key, taint.effect))
    return replace(node, spec=replace(node.spec, taints=(*other_taints, taint)))


def without_taint(node: Node, taint: Taint) -> Node:
    """Remove the taint with this key and effect. An empty effect matches any effect."""
    other_taints = tuple(t for t in node.spec.taints if t.key != taint.key or taint.effect not in ("", t.effect))
    return replace(node, spec=replace(node.spec, taints=other_taints))


def with_label(node: Node, label_name: str, new_value: str | None) -> Node:
    """Set a label, or remove it if the value is None."""
    labels = {key: value for key, value in node.metadata.labels.items() if key != label_name}
    if new_value is not None:
        labels[label_name] = new_value
    return replace(node, metadata=replace(node.metadata, labels=labels))


def with_allocatable(node: Node, amounts: Mapping[str, str]) -> Node:
    """Return a copy of a node with other allocatable amounts. The capacity of those resources is set to match."""
    status = node.status
    status = replace(status, allocatable={**status.allocatable, **amounts}, capacity={**status.capacity, **amounts})
    return replace(node, status=status)
