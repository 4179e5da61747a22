"""Express the fix for one workload as public changes, and extend it to the workloads with the same setting."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from kschedctl.advice.change_commands import Definitions
from kschedctl.advice.fix_commands import deployment_source
from kschedctl.advice.fix_step import Reference
from kschedctl.advice.remedy_parts import Failures, RemedyStep
from kschedctl.advice.risk import RISK_BY_KIND
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.json_patch import Operation, apply_patch, to_document, value_at
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import format_names
from kschedctl.objects.well_known import CORDON_TAINT
from kschedctl.whatif.changes.changes import Change, Cordon, Delete, LabelNodes, TaintNodes
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.daemon_set_update import uses_on_delete_strategy

_KEEP_PENDING_PODS: Final = ("StatefulSet", "ReplicaSet", "ReplicationController")
"""The controllers that do not replace a pending pod when their template changes."""


def patch_changes(target: Reference, operations: Sequence[Operation], definitions: Definitions) -> list[Change]:
    """Return a patch, followed by the deletion of the pending pods that would keep the old template."""
    obj = definitions.live_object(target)
    if isinstance(obj, Node) and definitions.file_of(target) is None and (changes := _node_changes(obj, operations)):
        return changes
    changes = [JsonPatch(target.path, tuple(operations))]
    keeps_pods = target.kind in _KEEP_PENDING_PODS or (isinstance(obj, DaemonSet) and uses_on_delete_strategy(obj))
    if keeps_pods and any(operation["path"].startswith("/spec/template/") for operation in operations):
        pods = definitions.cluster.descendant_pods(WorkloadKey(target.kind, target.namespace, target.name))
        pending_pods = (pod for pod in pods if not (pod.spec.node_name or pod.is_terminating))
        changes += [Delete(Reference("Pod", pod.namespace, pod.name).path) for pod in pending_pods]
    return changes


def _node_changes(node: Node, operations: Sequence[Operation]) -> list[Change]:
    """Name the labels, taints and cordon that a patch changes, because list indexes do not outlast a snapshot."""
    if not all(operation["path"].startswith(("/metadata/labels", "/spec/")) for operation in operations):
        return []
    try:
        new = msgspec.convert(apply_patch(to_document(node), operations), Node)
    except LookupError:  # it was written for the node as the question's own changes leave it
        return []
    is_uncordoned = node.spec.unschedulable and not new.spec.unschedulable
    return [
        *([Cordon(node.name, cordoned=False)] if is_uncordoned else []),
        *(
            LabelNodes(node.name, *label)
            for label in sorted(new.metadata.labels.items() - node.metadata.labels.items())
        ),
        *(
            TaintNodes(node.name, taint, remove=True)
            for taint in node.spec.taints
            if taint not in new.spec.taints and not (is_uncordoned and taint.key == CORDON_TAINT)
        ),
    ]


def for_same_setting(
    step: RemedyStep, key: WorkloadKey, keys: Sequence[WorkloadKey], failures: Failures
) -> RemedyStep | None:
    """Return one step that makes the patch of workload `key` in all of `keys` that have the same setting."""
    patches = [change for change in step.changes if not isinstance(change, Delete)]
    if len(keys) < 2 or not all(
        isinstance(each, JsonPatch) and each.reference == Reference(*key).path for each in patches
    ):
        return None
    operations = [operation for patch in patches if isinstance(patch, JsonPatch) for operation in patch.operations]
    definitions, documents = failures.definitions, dict(_documents(keys, failures))
    if key not in documents or step.manual:
        return None
    setting = _setting(documents[key], operations)
    sharing = [
        other for other in documents if other.kind == key.kind and _setting(documents[other], operations) == setting
    ]
    if len(sharing) < 2:
        return None
    sources = {deployment_source(obj) for other in sharing if (obj := definitions.live_object(Reference(*other)))}
    is_live = any(definitions.file_of(Reference(*other)) is None for other in sharing)
    effects = [
        RISK_BY_KIND[step.kind][1],
        "the rollouts restart their pods" if is_live else "",
        f"change it in {format_names(sorted(filter(None, sources)), 2)}" if any(sources) else "",
    ]
    return replace(
        step,
        changes=tuple(each for other in sharing for each in patch_changes(Reference(*other), operations, definitions)),
        subject="",
        consequence="; ".join(filter(None, effects)),
        workloads=frozenset(sharing),
        places=tuple(map(str, sharing)),
    )


def _documents(keys: Sequence[WorkloadKey], failures: Failures) -> Iterator[tuple[WorkloadKey, Any]]:
    """Yield the workloads that a user can patch, as the failing simulations have them."""
    for key in sorted(keys):
        workload = failures.workloads[key][0].api_state.ownership.workload(key)
        if workload is not None and workload.metadata.controller is None and failures.definitions.has(Reference(*key)):
            yield key, to_document(workload)


def _setting(document: Any, operations: Sequence[Operation]) -> list[object]:
    """Return what a patch overwrites, and what identifies the list entries that it edits, such as a topologyKey."""
    setting: list[object] = []
    for operation in operations:
        parent_path = operation["path"].rpartition("/")[0]
        parent = value_at(document, parent_path)
        setting += [value_at(document, operation["path"]), parent is None]
        if isinstance(parent, dict) and parent_path.rpartition("/")[2].isdecimal():
            setting.append({name: value for name, value in parent.items() if name not in ("name", "labelSelector")})
    return setting
