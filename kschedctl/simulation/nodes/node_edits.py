"""Copy a node with a changed cordon, taint, label or annotation."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.node import Node, Taint
from kschedctl.objects.well_known import CORDON_TAINT

_CORDON: Final = Taint(key=CORDON_TAINT, effect="NoSchedule")
_FINAL_CORDON: Final = Taint(key=CORDON_TAINT, effect="NoSchedule")
"""Kubernetes has one taint for both, so only their identity tells them apart."""
_COPY_OF: Final = "kschedctl.dev/copy-of"
_DOUBTFUL_LABELS: Final = "kschedctl.dev/doubtful-labels"
_DOUBTFUL_TAINTS: Final = "kschedctl.dev/doubtful-taints"


def with_cordon(node: Node, cordoned: bool, *, precedes_deletion: bool = False) -> Node:
    """Set `spec.unschedulable` and the matching taint that the node lifecycle controller maintains."""
    taint = _FINAL_CORDON if precedes_deletion else _CORDON
    node = with_taint(node, taint) if cordoned else without_taint(node, taint)
    return replace(node, spec=replace(node.spec, unschedulable=cordoned))


def has_simulated_cordon(node: Node) -> bool:
    """Check whether the cordon comes from `with_cordon` rather than from the input."""
    return any(taint is _CORDON or taint is _FINAL_CORDON for taint in node.spec.taints)


def is_about_to_be_deleted(node: Node) -> bool:
    """Check whether the simulation has cordoned a node that it deletes after the drain, as most upgrades do."""
    return any(taint is _FINAL_CORDON for taint in node.spec.taints)


def as_copy_of(node: Node, original: Node) -> Node:
    """Record in a simulated node which real one it copies, because no step may name the copy."""
    annotations = {**node.metadata.annotations, _COPY_OF: original_of(original) or original.name}
    return replace(node, metadata=replace(node.metadata, annotations=annotations))


def original_of(node: Node) -> str | None:
    """Return the name of the real node that a simulated one copies."""
    return node.metadata.annotations.get(_COPY_OF)


def with_doubts(node: Node, label_keys: Collection[str], taint_keys: Collection[str]) -> Node:
    """Record in a simulated node which of its labels and taints a real one may lack."""
    doubts = {_DOUBTFUL_LABELS: label_keys, _DOUBTFUL_TAINTS: taint_keys}
    annotations = node.metadata.annotations | {name: ",".join(sorted(keys)) for name, keys in doubts.items() if keys}
    return replace(node, metadata=replace(node.metadata, annotations=annotations))


def doubtful_labels(node: Node) -> set[str]:
    """Return the keys of those labels."""
    return set(filter(None, node.metadata.annotations.get(_DOUBTFUL_LABELS, "").split(",")))


def doubtful_taints(node: Node) -> set[str]:
    """Return the keys of those taints."""
    return set(filter(None, node.metadata.annotations.get(_DOUBTFUL_TAINTS, "").split(",")))


def with_taint(node: Node, taint: Taint) -> Node:
    """Add a taint, replacing any with the same key and effect."""
    other_taints = tuple(t for t in node.spec.taints if (t.key, t.effect) != (taint.key, taint.effect))
    return replace(node, spec=replace(node.spec, taints=(*other_taints, taint)))


def without_taint(node: Node, taint: Taint) -> Node:
    """Remove the taint with this key and effect. An empty effect matches any effect."""
    other_taints = tuple(t for t in node.spec.taints if t.key != taint.key or taint.effect not in ("", t.effect))
    return replace(node, spec=replace(node.spec, taints=other_taints))


def without_taints(node: Node, keys: Collection[str]) -> Node:
    """Remove the taints with some keys."""
    other_taints = tuple(taint for taint in node.spec.taints if taint.key not in keys)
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
