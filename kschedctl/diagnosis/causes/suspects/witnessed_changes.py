"""Propose edits that undo the changes that running pods reveal.

A running pod once passed admission and scheduling. If a pod that selects `disk=ssd` runs on node n1, and n1 lacks that
label, the label was removed later. The edit is "Restore label disk=ssd on node n1". The same reasoning applies to
taints, and to objects such as RuntimeClasses and LimitRanges.

In a `Mismatch`, `has` is the field that now rejects the pod. `required` is the value that the field must have had:
None if the field did not exist, or UNSET if the value is unknown. Each edit is a `Suspect`, which the caller tests by
simulation.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from msgspec import UNSET

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.daemon_set import matches_node
from kschedctl.diagnosis.causes.base import key_of_named
from kschedctl.diagnosis.causes.comparisons.nodes import compare_labels, compare_tolerations
from kschedctl.diagnosis.causes.comparisons.witnesses import Witnesses
from kschedctl.diagnosis.causes.managed_labels import may_take_node_out_of_use
from kschedctl.diagnosis.causes.nodes.node_affinity_fixes import selects_pool, selects_value
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.suspect import WITNESSES, Suspect, SuspectField, Tokens, value_text
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.nodes.taint_roles import is_status_taint
from kschedctl.objects.patches.json_patch import (
    add_op,
    add_with_parents,
    apply_patch,
    pointer,
    pointer_tokens,
    remove_op,
)
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.reporting.mismatch import Mismatch
from kschedctl.objects.selectors import required_node_affinity
from kschedctl.objects.text.phrases import format_names, nodes_phrase, plural
from kschedctl.objects.well_known import HOSTNAME, INSTANCE_TYPE
from kschedctl.whatif.changes.changes import LabelNodes, TaintNodes
from kschedctl.whatif.changes.object_changes import AddObject, JsonPatch


class _NodeChange(NamedTuple):
    """A change to one label or taint, which several nodes can share.

    Attributes:
        key: The key of the label or taint.
        old_value: The earlier value of the label or of the taint's field. None if the whole taint is new.
        taint: The taint as it is now. None for a label.
        taint_field: The edited field of the taint: `key`, `value` or `effect`. Empty for a label or a new taint.
    """

    key: str
    old_value: Any
    taint: Taint | None = None
    taint_field: str = ""


class NodeChanges:
    """Finds changed labels and taints on the input's nodes. The user's simulated changes are never suspected."""

    def __init__(self, witnesses: Witnesses) -> None:
        self._witnesses = witnesses
        self._store = witnesses.store
        self._by_node_rules: dict[Hashable, dict[_NodeChange, list[Node]]] = {}

    def suspects(self, spec: PodSpec, running: Sequence[Pod]) -> Iterator[Suspect]:
        """Yield edits that undo the node changes that reject a pod `spec`. `running` are its workload's pods."""
        rules = tuple((spec.node_selector or {}).items()), required_node_affinity(spec), spec.tolerations
        if rules not in self._by_node_rules:  # the workloads of a pool mostly share them
            self._by_node_rules[rules] = self._nodes_by_change(spec)
        for change, nodes in self._by_node_rules[rules].items():
            taint = change.taint
            if taint is None:
                yield from self._restore_label(change.key, change.old_value, nodes)
            elif change.old_value is not None:
                yield _restore_taint(taint, change.taint_field, change.old_value, self._store.nodes)
            elif taint.effect == "NoSchedule" and self._is_on_own_nodes(taint, nodes, spec, running):
                yield from self._remove_taint(taint, spec)

    def _nodes_by_change(self, spec: PodSpec) -> dict[_NodeChange, list[Node]]:
        """Return each change that rejects a pod `spec`, with the nodes on which running pods prove the change."""
        nodes_by_change: dict[_NodeChange, list[Node]] = {}
        for node in self._store.nodes:
            for mismatch in (*compare_tolerations(spec, node), *compare_labels(spec, node)):
                if self._is_proven_change(mismatch, node):
                    nodes_by_change.setdefault(_node_change(mismatch, node), []).append(node)
        return nodes_by_change

    def _is_proven_change(self, mismatch: Mismatch, node: Node) -> bool:
        """Return whether a pod on the node needs exactly the value that the mismatch requires.

        A status taint, such as `not-ready`, does not count, because it is no edit that a user could undo.
        """
        if mismatch.required is UNSET or is_status_taint(mismatch.key):
            return False
        witnessed = self._witnesses.mismatch_of_running_pod(mismatch, node)
        return witnessed is not None and witnessed.required == mismatch.required

    def _is_on_own_nodes(self, taint: Taint, tainted: Sequence[Node], spec: PodSpec, running: Sequence[Pod]) -> bool:
        """Return whether a new taint is on nodes that the workload is meant to use.

        One of the workload's pods must run on a `tainted` node. If none runs anywhere, all nodes that `spec` selects
        must have the taint.
        """
        if running:
            tainted_names = {node.name for node in tainted}
            return any(pod.spec.node_name in tainted_names for pod in running)
        selected = [node for node in self._store.nodes if matches_node(spec, node)]
        return bool(selected) and all(taint in node.spec.taints for node in selected)

    def _restore_label(self, key: str, value: str, proven_nodes: Sequence[Node]) -> Iterator[Suspect]:
        """Yield an edit that labels the nodes that are known to have had a label, then one that adds similar nodes.

        The second edit is for pods that need more nodes. It adds only one node, unless taints show that the similar
        nodes are reserved for the same pods.
        """
        yield _label_suspect(key, value, proven_nodes, guessed_nodes=[])
        if key == HOSTNAME:
            return
        proven_names = {node.name for node in proven_nodes}
        proven_traits = {_traits(node, key) for node in proven_nodes}
        similar_nodes = [
            node for node in self._store.nodes if node.name not in proven_names and _traits(node, key) in proven_traits
        ]
        similar_nodes.sort(key=lambda node: node.name)
        if similar_nodes:
            are_reserved = all(node.spec.taints for node in similar_nodes)
            yield _label_suspect(key, value, proven_nodes, similar_nodes if are_reserved else similar_nodes[:1])

    def _reserves_selected_pool(self, taint: Taint, spec: PodSpec) -> bool:
        """Return whether a taint is on the whole pool that `spec` selects, as if to keep other pods out of it.

        A toleration then completes the change, and the removal would open the pool again.
        """
        if not selects_pool(spec) or may_take_node_out_of_use(taint):
            return False
        untainted = [node for node in self._store.nodes if taint not in node.spec.taints]
        if not untainted or any(matches_node(spec, node) for node in untainted):
            return False
        return not any(
            selects_value(spec, node.metadata.labels.get(HOSTNAME, node.name)) for node in self._store.nodes
        )

    def _remove_taint(self, taint: Taint, spec: PodSpec) -> Iterator[Suspect]:
        """Yield an edit that removes a taint from all nodes, unless a pod on one of them tolerates the taint's key.

        Such a pod shows that the taint reserves the nodes.
        """
        nodes = sorted((node for node in self._store.nodes if taint in node.spec.taints), key=lambda node: node.name)
        names = [node.name for node in nodes]
        pods = self._store.pods_on(names)
        if any(toleration.key == taint.key for pod in pods for toleration in pod.spec.tolerations):
            return
        value_and_effect = f"{taint.value}:{taint.effect}".lstrip(":")
        evidence = []
        for node in nodes:
            path = f"/spec/taints/{node.spec.taints.index(taint)}"
            evidence.append(_node_field(node.name, path, f"taint {taint.key}", now=value_and_effect, before=""))
        yield Suspect(
            f"Remove taint {taint} from {nodes_text(names)}",
            tuple(evidence),
            changes=tuple(TaintNodes(name, taint, remove=True) for name in names),
            looks_meant=True,
            kind=FixKind.UNDO if self._reserves_selected_pool(taint, spec) else None,
        )


def _changed_path(mismatch: Mismatch) -> Tokens:
    """Return the keys and indexes that lead to the changed field. They are empty if a whole object is missing."""
    return pointer_tokens(mismatch.has.path) if mismatch.has else ()


def _node_change(mismatch: Mismatch, node: Node) -> _NodeChange:
    """Describe a mismatch without the node's name and the taint's index, so that equal changes can be grouped."""
    path = _changed_path(mismatch)
    if path[:2] != ("spec", "taints"):
        return _NodeChange(mismatch.key, mismatch.required)
    taint = node.spec.taints[int(path[2])]
    taint_field = str(path[3]) if len(path) > 3 else ""
    return _NodeChange(mismatch.key, mismatch.required, taint, taint_field)


def _node_field(node_name: str, path: str, label: str, *, now: str, before: str) -> SuspectField:
    """Return the evidence that a node's field has changed, with the running pods as its source."""
    return SuspectField(WorkloadKey("Node", "", node_name), path, label, now, before, source=WITNESSES)


def _traits(node: Node, key: str) -> object:
    """Return what similar nodes share: taints, pool, instance type, and the current value of the label `key`."""
    labels = node.metadata.labels
    return node.spec.taints, node_pool(node), labels.get(INSTANCE_TYPE), labels.get(key)


def _label_suspect(key: str, value: str, proven_nodes: Sequence[Node], guessed_nodes: Sequence[Node]) -> Suspect:
    """Return the edit that sets a label on both groups of nodes, with a warning if any nodes are guessed."""
    names = sorted(node.name for node in proven_nodes)
    text = f"Restore label {key}={value} on {nodes_text(names)}"
    note = ""
    if guessed_nodes:
        other_names = format_names([node.name for node in guessed_nodes], 2)
        text += f", and also set it on {other_names}"
        note = (
            "The pods need more nodes than are known to have had the label, so the choice of "
            f"{plural(len(guessed_nodes), 'similar node')} is a guess. First find out why the label changed, "
            "and also set it where the nodes are configured."
        )
    nodes = [*sorted(proven_nodes, key=lambda node: node.name), *guessed_nodes]
    path = pointer("metadata", "labels", key)
    evidence = (
        _node_field(node.name, path, f"label {key}", now=node.metadata.labels.get(key, ""), before=value)
        for node in nodes
    )
    return Suspect(
        text, tuple(evidence), changes=tuple(LabelNodes(node.name, key, value) for node in nodes), note=note
    )


def _restore_taint(taint: Taint, field: str, value: str, nodes: Iterable[Node]) -> Suspect:
    """Return the edit that sets a taint's key, value or effect back to `value`, on all nodes with that taint."""
    label = f"taint {taint.key}" if field == "value" else f"the {field} of taint {taint.key}"
    operations = {
        node.name: add_op(value, "spec", "taints", node.spec.taints.index(taint), field)
        for node in nodes
        if taint in node.spec.taints
    }
    names = sorted(operations)
    now = getattr(taint, field)
    return Suspect(
        f"Set {label} back to {value_text(value)} on {nodes_text(names)}",
        tuple(_node_field(name, operations[name]["path"], label, now=now, before=value) for name in names),
        changes=tuple(JsonPatch(f"Node/{name}", (operations[name],)) for name in names),
    )


def nodes_text(names: Sequence[str]) -> str:
    """Name one node or a few short ones, and otherwise count them. The command names them all."""
    return f"node {names[0]}" if len(names) == 1 else nodes_phrase(names)


def object_suspects(
    mismatches: Iterable[Mismatch],
    current_document: Callable[[WorkloadKey], Any],
    edits_back_to: Callable[[WorkloadKey, Any], list[Suspect]],
) -> Iterator[Suspect]:
    """Yield the edits that restore objects other than nodes to what running pods show them to have been.

    Args:
        mismatches: The comparisons that running pods fail with objects such as their RuntimeClass.
        current_document: Returns an object's current fields as JSON.
        edits_back_to: Returns the edits that take an object back to the given earlier fields.
    """
    mismatches_by_object: dict[WorkloadKey, list[Mismatch]] = {}
    for mismatch in mismatches:
        owner = mismatch.has.object if mismatch.has else None
        if owner is not None and mismatch.required is not UNSET:
            key = key_of_named(owner)
            mismatches_by_object.setdefault(key, []).append(mismatch)
    for key, object_mismatches in mismatches_by_object.items():
        if _changed_path(object_mismatches[0]):
            yield from edits_back_to(key, _earlier_document(current_document(key), object_mismatches))
        else:
            yield _recreate_priority_class(key, manifest=object_mismatches[0].required)


def _earlier_document(document: Any, mismatches: Sequence[Mismatch]) -> Any:
    """Return a copy of an object's JSON with the required values. The first mismatch for each field wins."""
    mismatch_by_field = {mismatch.has: mismatch for mismatch in reversed(mismatches)}
    for mismatch in mismatch_by_field.values():
        path = _changed_path(mismatch)
        old_value = mismatch.required
        operation = remove_op(*path) if old_value is None else add_with_parents(document, old_value, *path)
        document = apply_patch(document, [operation])
    return document


def _recreate_priority_class(key: WorkloadKey, manifest: Any) -> Suspect:
    """Return the edit that recreates a deleted PriorityClass, the only kind that running pods fully describe."""
    text = f"Create {key.kind} {key.name} again, with the value that the running pods have ({manifest['value']})"
    return Suspect(text, (SuspectField(key, ""),), changes=(AddObject(manifest),), looks_meant=True)
