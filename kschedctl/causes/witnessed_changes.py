"""Undo the changes that running pods show."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

from msgspec import UNSET

from kschedctl.causes.comparisons.nodes import compare_labels, compare_tolerations
from kschedctl.causes.suspect import WITNESSES, Suspect, SuspectField, Tokens, value_text
from kschedctl.causes.witnesses import Witnesses
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.json_patch import add_op, add_with_parents, apply_patch, pointer_tokens, remove_op
from kschedctl.objects.mismatch import Mismatch
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.node_pools import node_pool
from kschedctl.objects.phrases import format_names, nodes_phrase, plural
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.taint_roles import is_status_taint
from kschedctl.objects.well_known import HOSTNAME, INSTANCE_TYPE
from kschedctl.whatif.changes.changes import LabelNodes, TaintNodes
from kschedctl.whatif.changes.object_changes import AddObject, JsonPatch
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.daemon_set import matches_node


class NodeChanges:
    """Finds suspects in the nodes as they were loaded. What the user's own changes do to them is no slip."""

    def __init__(self, witnesses: Witnesses) -> None:
        self._witnesses = witnesses

    def suspects(self, spec: PodSpec, running: Sequence[Pod]) -> Iterator[Suspect]:
        """Yield the labels and taints that reject a pod `spec`, and pods that run on the same nodes."""
        own_nodes = {pod.spec.node_name for pod in running}
        selected = [] if running else [node for node in self._witnesses.store.nodes if matches_node(spec, node)]
        changed = (
            ((mismatch.key, mismatch.required, _taint(node, mismatch), _field_name(mismatch)), (node, mismatch))
            for node in self._witnesses.store.nodes
            for mismatch in (*compare_tolerations(spec, node), *compare_labels(spec, node))
            if self._is_shown(mismatch, node)
        )
        for (key, before, taint, _), places in group_pairs(changed).items():
            nodes = [node for node, _ in places]
            if taint is None:
                yield from self._restore_label(key, before, nodes)
            elif before is not None:
                yield _restore_taint(taint, _field_name(places[0][1]), before, self._witnesses.store.nodes)
            elif taint.effect == "NoSchedule":
                closes_all = bool(selected) and all(taint in node.spec.taints for node in selected)
                if closes_all or not own_nodes.isdisjoint(node.name for node in nodes):
                    yield from self._remove_taint(taint)

    def _is_shown(self, mismatch: Mismatch, node: Node) -> bool:
        if mismatch.required is UNSET or is_status_taint(mismatch.key):
            return False
        own = self._witnesses.failing_alike(mismatch, node)
        return own is not None and own.required == mismatch.required

    def _restore_label(self, key: str, value: str, hosts: Sequence[Node]) -> Iterator[Suspect]:
        """Restore it where pods prove it, and then also on nodes of the same kind."""
        names = sorted(node.name for node in hosts)
        shapes = {_shape(node, key) for node in hosts} if key != HOSTNAME else set()
        nodes = self._witnesses.store.nodes
        twins = sorted(
            (node for node in nodes if node.name not in names and _shape(node, key) in shapes),
            key=lambda node: node.name,
        )
        are_reserved = all(node.spec.taints for node in twins)
        yield _label_suspect(key, value, hosts, [])
        if twins:
            yield _label_suspect(key, value, hosts, twins if are_reserved else twins[:1])

    def _remove_taint(self, taint: Taint) -> Iterator[Suspect]:
        """Remove it from all nodes, unless it reserves one of them for some pod."""
        store = self._witnesses.store
        names = sorted(node.name for node in store.nodes if taint in node.spec.taints)
        if any(toleration.key == taint.key for pod in store.pods_on(names) for toleration in pod.spec.tolerations):
            return
        value = f"{taint.value}:{taint.effect}".lstrip(":")
        paths = (f"/spec/taints/{node.spec.taints.index(taint)}" for name in names if (node := store.find(Node, name)))
        yield Suspect(
            f"Remove taint {taint} from {nodes_text(names)}",
            tuple(
                SuspectField(WorkloadKey("Node", "", name), path, f"taint {taint.key}", value, "", WITNESSES)
                for name, path in zip(names, paths, strict=True)
            ),
            changes=tuple(TaintNodes(name, taint, remove=True) for name in names),
            looks_meant=True,
        )


def _tokens(mismatch: Mismatch) -> Tokens:
    return pointer_tokens(mismatch.has.path) if mismatch.has else ()


def _taint(node: Node, mismatch: Mismatch) -> Taint | None:
    tokens = _tokens(mismatch)
    return node.spec.taints[int(tokens[2])] if tokens[:2] == ("spec", "taints") else None


def _field_name(mismatch: Mismatch) -> str:
    """Return the field within a taint, if only one differs."""
    return "".join(map(str, _tokens(mismatch)[3:]))


def _shape(node: Node, key: str) -> object:
    labels = node.metadata.labels
    return node.spec.taints, node_pool(node), labels.get(INSTANCE_TYPE), labels.get(key)


def _label_suspect(key: str, value: str, hosts: Sequence[Node], others: Sequence[Node]) -> Suspect:
    names = sorted(node.name for node in hosts)
    text = f"Restore label {key}={value} on {nodes_text(names)}"
    note = ""
    if others:
        other_names = format_names([node.name for node in others], 2)
        text += f", and also set it on {other_names}"
        note = (
            "The pods need more nodes than are known to have had the label, so the choice of "
            f"{plural(len(others), 'similar node')} is a guess. First find out why the label changed, and also set "
            "it where the nodes are configured."
        )
    nodes = [*sorted(hosts, key=lambda node: node.name), *others]
    path = add_op(value, "metadata", "labels", key)["path"]
    evidence = (
        SuspectField(WorkloadKey("Node", "", node.name), path, f"label {key}", now, value, WITNESSES)
        for node in nodes
        for now in [node.metadata.labels.get(key, "")]
    )
    return Suspect(
        text, tuple(evidence), changes=tuple(LabelNodes(node.name, key, value) for node in nodes), note=note
    )


def _restore_taint(taint: Taint, field: str, value: str, nodes: Iterable[Node]) -> Suspect:
    """Restore one field of a taint, on all nodes that have it."""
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
        tuple(
            SuspectField(WorkloadKey("Node", "", name), operations[name]["path"], label, now, value, WITNESSES)
            for name in names
        ),
        changes=tuple(JsonPatch(f"Node/{name}", (operations[name],)) for name in names),
    )


def nodes_text(names: Sequence[str]) -> str:
    """Name one node or a few short ones, and otherwise count them. The command names them all."""
    return f"node {names[0]}" if len(names) == 1 else nodes_phrase(names)


def object_suspects(
    mismatches: Iterable[Mismatch],
    document: Callable[[WorkloadKey], Any],
    undone: Callable[[WorkloadKey, Any], list[Suspect]],
) -> Iterator[Suspect]:
    """Rebuild each object as it must have been, and yield what `undone` finds between that and its `document`."""
    changed = (
        (WorkloadKey(owner.kind, owner.namespace or "", owner.name), mismatch)
        for mismatch in mismatches
        if mismatch.required is not UNSET and mismatch.has and (owner := mismatch.has.object)
    )
    for key, own in group_pairs(changed).items():
        if not _tokens(own[0]):
            text = f"Create {key.kind} {key.name} again, with the value that the running pods have"
            changes = (AddObject(own[0].required),)
            yield Suspect(
                f"{text} ({own[0].required['value']})", (SuspectField(key, ""),), changes=changes, looks_meant=True
            )
            continue
        earlier = document(key)
        for mismatch in {mismatch.has: mismatch for mismatch in reversed(own)}.values():
            tokens = _tokens(mismatch)
            value = mismatch.required
            operation = remove_op(*tokens) if value is None else add_with_parents(earlier, value, *tokens)
            earlier = apply_patch(earlier, [operation])
        yield from undone(key, earlier)
