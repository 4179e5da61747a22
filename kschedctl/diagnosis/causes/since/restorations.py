"""Build the fix with which a user can undo a change since an earlier snapshot.

A new taint is undone by "Remove the taint ...", and a deleted PriorityClass by "Recreate ...". Each fix is a
`Suspect`: an instruction, the changed fields as its evidence, and the edit itself.

A function returns None if there is no safe fix. For example, a kubelet would overwrite an edit to its node's status,
and a snapshot keeps too few fields of a Deployment to recreate it.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.causes.since.difference import StateDifference
from kschedctl.diagnosis.causes.since.matching import shared_labels
from kschedctl.diagnosis.causes.steps.suspect import Suspect, SuspectField, naming_owner, together
from kschedctl.objects.meta import ObjectMeta, TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.patches.json_patch import split_pointer
from kschedctl.objects.text.phrases import format_names, plural
from kschedctl.whatif.changes.changes import AddNode, Change, Cordon, Delete, LabelNodes, TaintNodes
from kschedctl.whatif.changes.known_fields import known_document
from kschedctl.whatif.changes.object_changes import AddObject

_REPORTED_BY_DRIVERS: Final = ("CSINode", "CSIStorageCapacity", "ResourceSlice")
_MACHINE_LABEL: Final = re.compile(r"~1(arch|os|zone|zone-id|region|instance-[a-z-]+|capacity-?[tT]ype|gpu\.[a-z.]+)$")
"""Such a label describes the machine, so its old value would be a lie."""
_STORED_WHOLE: Final = ("PriorityClass", "LimitRange", "LocalQueue", "WorkloadPriorityClass")
_WITHOUT_DEPENDENTS: Final = ("LimitRange", "ResourceQuota", "DeviceTaintRule")
"""Deleting one of these loses neither pods nor data."""

_Evidence = tuple[SuspectField, ...]


def restoration_of(culprits: Sequence[StateDifference], workload: WorkloadKey) -> Suspect | None:
    """Combine the fixes for all differences that block a workload, or return None if any difference has no fix.

    Unless all fixes edit the workload itself, the text of each field edit names its object.
    """
    fixes = [difference.restoration for difference in culprits if difference.restoration]
    if len(fixes) < len(culprits):
        return None
    if all(fix.evidence[0].owner == workload for fix in fixes):
        return together(fixes)
    return together([naming_owner(fix) if fix.is_difference else fix for fix in fixes])


def is_reported(field: SuspectField) -> bool:
    """Return whether a kubelet or a driver writes a field."""
    return field.owner.kind in _REPORTED_BY_DRIVERS or field.path.startswith("/status")


def restore_fields(suspect: Suspect, obj: TopLevel) -> Suspect | None:
    """Turn the patch that undoes a change to an object into a fix, or return None if the field only states a fact."""
    field = suspect.evidence[0]
    if is_reported(field):
        return None
    if not isinstance(obj, Node):
        return suspect
    if field.now and field.before and _MACHINE_LABEL.search(field.path):
        return None
    return _as_node_command(suspect, obj) if len(suspect.operations) == 1 else suspect


def _as_node_command(suspect: Suspect, node: Node) -> Suspect:
    """Express a node's one-operation patch as `kubectl uncordon`, `taint` or `label`, or return it unchanged.

    A patch addresses a taint by its index, which may have shifted by the time that the user applies the fix.
    """
    operation = suspect.operations[0]
    change: Change
    match operation["op"], *split_pointer(operation["path"]):
        case "remove", "spec", "unschedulable":
            text = "Remove the cordon"
            change = Cordon(node.name, False)
        case "remove", "spec", "taints", index:
            taint = node.spec.taints[int(index)]
            text = f"Remove the taint {taint}"
            change = TaintNodes(node.name, taint, remove=True)
        case "add" | "replace", "metadata", "labels", key:
            text = f"Restore the label {key}={operation['value']}"
            change = LabelNodes(node.name, key, operation["value"])
        case _:
            return suspect
    return replace(suspect, text=text, operations=(), changes=(change,))


def combine_across_nodes(fixes: Sequence[Suspect]) -> Suspect:
    """Combine the same fix for several nodes into one, such as `Remove the cordon on n1 and n2`."""
    if len(fixes) == 1:
        return fixes[0]
    names = format_names([fix.evidence[0].owner.name for fix in fixes], 2)
    return replace(together(fixes), text=f"{fixes[0].text} on {names}")


def delete_new_object(evidence: _Evidence) -> Suspect | None:
    """Return the fix that deletes a new object, or None if deleting that kind could lose pods or data."""
    key = evidence[0].owner
    if key.kind not in _WITHOUT_DEPENDENTS:
        return None
    reference = "/".join(filter(None, (key.namespace, key.kind, key.name)))
    return Suspect(f"Delete {key}", evidence, changes=(Delete(reference),), looks_meant=True)


def recreate_object(evidence: _Evidence, obj: TopLevel) -> Suspect | None:
    """Return the fix that recreates a deleted object, or None if snapshots do not keep all fields of that kind."""
    key = evidence[0].owner
    if key.kind not in _STORED_WHOLE:
        return None
    metadata = ObjectMeta(name=key.name, namespace=key.namespace, labels=obj.metadata.labels)
    manifest = known_document(replace(obj, metadata=metadata), {})
    return Suspect(f"Recreate {key}", evidence, changes=(AddObject(manifest),))


def replace_lost_nodes(evidence: _Evidence, nodes: Sequence[Node], remaining: Sequence[Node]) -> Suspect | None:
    """Return the fix that adds as many nodes as a pool has lost in a zone, or None if Karpenter manages the pool.

    The new nodes copy one of the `remaining` nodes, or else one of the lost `nodes`.
    """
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
