"""The public changes that bring back an earlier value. A snapshot has only a part of most objects."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.causes.since.difference import StateDifference
from kschedctl.causes.since.matching import shared_labels
from kschedctl.causes.suspect import Suspect, SuspectField, naming_owner, together
from kschedctl.objects.json_patch import split_pointer
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.meta import ObjectMeta, TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import format_names, plural
from kschedctl.whatif.changes.changes import AddNode, Change, Cordon, Delete, LabelNodes, TaintNodes
from kschedctl.whatif.changes.known_fields import known_document
from kschedctl.whatif.changes.object_changes import AddObject
from kschedctl.workloads import WorkloadKey

_REPORTED_BY_DRIVERS: Final = ("CSINode", "CSIStorageCapacity", "ResourceSlice")
_MACHINE_LABEL: Final = re.compile(r"~1(arch|os|zone|zone-id|region|instance-[a-z-]+|capacity-?[tT]ype|gpu\.[a-z.]+)$")
"""Such a label describes the machine, so its old value would be a lie."""
_STORED_WHOLE: Final = ("PriorityClass", "LimitRange", "LocalQueue", "WorkloadPriorityClass")
_WITHOUT_DEPENDENTS: Final = ("LimitRange", "ResourceQuota", "DeviceTaintRule")
"""Deleting one of these loses neither pods nor data."""

_Evidence = tuple[SuspectField, ...]


def restoration_of(culprits: Sequence[StateDifference], workload: WorkloadKey) -> Suspect | None:
    """Return the edit that undoes all the differences that block a workload, if each has one."""
    parts = [difference.restoration for difference in culprits if difference.restoration]
    if len(parts) < len(culprits):
        return None
    if all(part.evidence[0].owner == workload for part in parts):
        return together(parts)
    return together([naming_owner(part) if part.is_difference else part for part in parts])


def is_reported(field: SuspectField) -> bool:
    """Return whether a kubelet or a driver writes a field."""
    return field.owner.kind in _REPORTED_BY_DRIVERS or field.path.startswith("/status")


def of_fields(suspect: Suspect, obj: TopLevel) -> Suspect | None:
    """Return the edit for changed fields, unless a node or a driver only reports them."""
    field = suspect.evidence[0]
    is_machine_fact = isinstance(obj, Node) and field.now and field.before and _MACHINE_LABEL.search(field.path)
    if is_reported(field) or is_machine_fact:
        return None
    if isinstance(obj, Node) and not suspect.operations[1:] and (named := _node_change(suspect, obj)):
        return replace(suspect, text=named[0], operations=(), changes=(named[1],))
    return suspect


def _node_change(suspect: Suspect, node: Node) -> tuple[str, Change] | None:
    """Use the changes that kubectl has commands for, since list indexes do not outlast a snapshot."""
    operation = suspect.operations[0]
    match operation["op"], *split_pointer(operation["path"]):
        case "remove", "spec", "unschedulable":
            return "Remove the cordon", Cordon(node.name, False)
        case "remove", "spec", "taints", index:
            taint = node.spec.taints[int(index)]
            return f"Remove the taint {taint}", TaintNodes(node.name, taint, remove=True)
        case "add" | "replace", "metadata", "labels", key:
            return f"Restore the label {key}={operation['value']}", LabelNodes(node.name, key, operation["value"])
    return None


def of_several(parts: Sequence[Suspect]) -> Suspect:
    """Join the same edit of several nodes."""
    if not parts[1:]:
        return parts[0]
    names = format_names([part.evidence[0].owner.name for part in parts], 2)
    return replace(together(parts), text=f"{parts[0].text} on {names}")


def of_added(evidence: _Evidence) -> Suspect | None:
    """Return the deletion of a new object, if that is safe."""
    key = evidence[0].owner
    if key.kind not in _WITHOUT_DEPENDENTS:
        return None
    reference = "/".join(filter(None, (key.namespace, key.kind, key.name)))
    return Suspect(f"Delete {key}", evidence, changes=(Delete(reference),), looks_meant=True)


def of_removed(evidence: _Evidence, obj: TopLevel) -> Suspect | None:
    """Return the creation of a deleted object, if a snapshot has all that it needs."""
    key = evidence[0].owner
    if key.kind not in _STORED_WHOLE:
        return None
    metadata = ObjectMeta(name=key.name, namespace=key.namespace, labels=obj.metadata.labels)
    manifest = known_document(replace(obj, metadata=metadata), {})
    return Suspect(f"Recreate {key}", evidence, changes=(AddObject(manifest),))


def of_lost_nodes(evidence: _Evidence, nodes: Sequence[Node], remaining: Sequence[Node]) -> Suspect | None:
    """Return the addition of as many nodes as a pool has lost in a zone. Only Karpenter can add its own."""
    node = nodes[0]
    if NODE_POOL in node.metadata.labels:
        return None
    if remaining:
        addition = AddNode(len(nodes), like=remaining[0].name)
    else:
        metadata = ObjectMeta(name=node.name, labels=shared_labels(node))
        addition = AddNode(len(nodes), template=replace(node, metadata=metadata))
    text = f"Add {plural(len(nodes), 'node')} to bring {evidence[0].label} back to {evidence[0].before}"
    return Suspect(text, evidence, changes=(addition,), looks_meant=True)
