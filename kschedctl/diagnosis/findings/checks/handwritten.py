"""Checks for what a handwritten or trimmed cluster leaves out, and for what was filled in."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

import msgspec

from kschedctl.control_plane.admission.defaults import default_node
from kschedctl.diagnosis.findings.checks.kinds import KIND_ABSENT, PDB_STATUS_MISSING
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import ClusterInput, CreatedPods
from kschedctl.diagnosis.findings.wording import export_command, listed, titles_of
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.patches.json_patch import pointer
from kschedctl.objects.reporting.report_object import NamedObject, Setting
from kschedctl.objects.text.phrases import as_sentence, format_names, plural
from kschedctl.objects.well_known import ARCH, HOSTNAME, OS
from kschedctl.simulation.handwritten import SuppliedField
from kschedctl.simulation.stages import Stage

FIELD_ASSUMED = register(
    "field-assumed",
    Stage.SCHEDULE,
    Weight.NOTE,
    "A handwritten Node, PV or PVC got a field that a kubelet or a controller would have set.",
)
PODS_ASSUMED = register(
    "pods-assumed",
    Stage.CREATE,
    Weight.NOTE,
    "The pods of a handwritten workload in the cluster input were created and scheduled first.",
)
WORKLOAD_PODS_MISSING = register(
    "workload-pods-missing",
    Stage.CREATE,
    Weight.UNKNOWN,
    "A workload in the cluster input lacks pods that could not be supplied, and no status says why. A note in a "
    "gate whose release leaves that workload alone, and fits next to its pods.",
    "the input lacks pods of {}",
    "Add its pods to the cluster input, or pass the workload with -f to simulate their creation",
    excuse=Excuse.SHARED,
)
NODE_FIELD_MISSING = register(
    "node-field-missing",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "Only some handwritten nodes have the hostname label that a pod's rules use. A note for the pod limit.",
    "some nodes lack the hostname label",
    "Add that label to each node in the cluster input, with the node's name as its value",
    excuse=Excuse.SHARED,
)
_MAX_NAMES: Final = 3
_KUBELET_LABELS: Final = (HOSTNAME, OS, ARCH)


@runs_on(ClusterInput)
def supplied_fields(cluster: ClusterInput) -> Iterator[Finding]:
    """Report the fields that were filled in and may matter to any question."""
    fields = (field for field in cluster.omissions.supplied_fields if field.owner.kind != "PodDisruptionBudget")
    yield from _assumed_fields(field for field in fields if field.path[-1] not in _KUBELET_LABELS)


@runs_on(ClusterInput)
def supplied_pods(cluster: ClusterInput) -> Iterator[Finding]:
    """Report the pods that were created for handwritten workloads."""
    if counts := cluster.omissions.supplied_pods:
        pods_text = plural(sum(counts.values()), "pod")
        message = f"the input lacks {pods_text} of {titles_of(counts)}, which the simulation has added"
        yield PODS_ASSUMED.finding(message, counts)


def workloads_without_pods(cluster: ClusterInput, namespace: str | None = None) -> Iterator[Finding]:
    """Report the workloads whose pods are neither in the input nor supplied, so that they take no capacity."""
    incomplete = cluster.omissions.incomplete_workloads
    keys_by_refusal = group_pairs((incomplete[key], key) for key in incomplete if namespace in (None, key.namespace))
    for refusal, keys in keys_by_refusal.items():
        reason = as_sentence(f"They cannot be created: {refusal}") if refusal else "No status says why."
        yield WORKLOAD_PODS_MISSING.finding(
            f"the cluster input lacks pods of {titles_of(keys)}, so it may be incomplete", keys, evidence=[reason]
        )


runs_on(ClusterInput)(workloads_without_pods)


@runs_on(CreatedPods)
def supplied_for_pods(created: CreatedPods) -> Iterator[Finding]:
    """Report what was filled in and matters only to some pods: node labels, and PDB statuses for preemption."""
    fields = created.cluster.omissions.supplied_fields
    used_labels = _used_node_labels(created, _KUBELET_LABELS) if fields else ()
    yield from _assumed_fields(field for field in fields if field.path[-1] in used_labels)
    pdb_fields = [field for field in fields if field.owner.kind == "PodDisruptionBudget" and created.effects.preempts]
    for value, keys in group_pairs((field.value, field.owner) for field in pdb_fields).items():
        names = format_names([f"{key.namespace}/{key.name}" for key in keys], _MAX_NAMES)
        yield PDB_STATUS_MISSING.finding(f"no status for PDB {names}; computed disruptionsAllowed: {value}", keys)


@runs_on(CreatedPods)
def missing_node_fields(created: CreatedPods) -> Iterator[Finding]:
    """Report the fields that only some handwritten nodes have. Anti-affinity ignores a node without its label."""
    nodes = [node for node in created.session.cluster.nodes.objects if node.metadata.is_handwritten]
    unlabeled = [node.name for node in nodes if HOSTNAME not in node.metadata.labels]
    if unlabeled and _used_node_labels(created, (HOSTNAME,)):
        yield NODE_FIELD_MISSING.finding(
            f"the pods' rules use the label {HOSTNAME}, which is missing on {listed(unlabeled)}"
        )
    if without_limit := [node.name for node in nodes if "pods" not in default_node(node).status.allocatable]:
        message = f"no status.allocatable.pods on {format_names(without_limit, _MAX_NAMES)}, so no pod fits there"
        yield NODE_FIELD_MISSING.finding(message, weight=Weight.NOTE)


@runs_on(CreatedPods)
def unknown_priorities(created: CreatedPods) -> Iterator[Finding]:
    """Report the running pods that seem preemptible because neither they nor a PriorityClass state their priority."""
    session = created.cluster.session
    pods = (record.pod.source for record in session.loaded_pods) if created.effects.preempts else ()
    names = {pod.spec.priority_class_name for pod in pods if pod and pod.spec.node_name and pod.spec.priority is None}
    if missing := sorted(names - {"", *session.admission.context.priority_classes}):
        yield KIND_ABSENT.finding(
            f"the input has no PriorityClass {listed(missing)}, so its running pods count as priority 0",
            commands=[export_command("priorityclasses")],
        )


def _used_node_labels(created: CreatedPods, labels: Sequence[str]) -> list[str]:
    """Return the labels that the placement rules of the pods name."""
    specs = {record.pod_class.index: record.pod.spec for record in created.pods}.values()
    rules = msgspec.json.encode(
        [(spec.node_selector, spec.affinity, spec.topology_spread_constraints) for spec in specs]
    )
    return [label for label in labels if f'"{label}"'.encode() in rules]


def _assumed_fields(fields: Iterable[SuppliedField]) -> Iterator[Finding]:
    owners_by_field = group_pairs(((field.owner.kind, field.path, field.value), field.owner) for field in fields)
    for (kind, path, value), keys in owners_by_field.items():
        if path[1] == "labels":
            field_text = f"label {path[2]}={value}" if value else f"label {path[2]}"
        else:
            field_text = f"{'.'.join(path)}: {value}"
        names = format_names([key.name for key in keys], _MAX_NAMES)
        owners = (NamedObject(kind=kind, namespace=key.namespace or None, name=key.name) for key in keys[:_MAX_NAMES])
        settings = [Setting(object=owner, path=pointer(*path), value=value or None) for owner in owners]
        yield FIELD_ASSUMED.finding(f"assuming {field_text} on {kind} {names}", settings=settings)
