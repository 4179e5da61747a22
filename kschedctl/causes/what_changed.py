"""Collect what may have changed about a blocked workload.

The input usually holds a state that worked: the base revision, the live object, the running revision, or running pods
on nodes that no longer suit them.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from itertools import islice
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.causes.differences import undone_differences
from kschedctl.causes.near_misses import Vocabulary, near_misses
from kschedctl.causes.suspect import WITNESSES, Suspect, SuspectField
from kschedctl.objects.apps import ReplicaSet
from kschedctl.objects.core import Namespace
from kschedctl.objects.json_patch import add_op, apply_patch, pointer, to_document, value_at
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.node_pools import node_pool
from kschedctl.objects.phrases import format_names, plural
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.tolerations import is_tolerated, tolerates
from kschedctl.objects.well_known import INSTANCE_TYPE
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Store
from kschedctl.sources.embedded_template import embedded_template_path
from kschedctl.whatif.changes.changes import LabelNodes
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.whatif.manifests import ManifestSet
from kschedctl.workloads import WORKLOAD_TYPES, WorkloadKey
from kschedctl.workloads.pod_template import template_path
from kschedctl.workloads.readiness import is_ready
from kschedctl.workloads.revisions import outdated_pods
from kschedctl.workloads.stateful_set import REVISION_LABEL
from kschedctl.workloads.workload import pod_template

_SET_BY_OTHERS: Final = ("nodeName", "hostname", "subdomain", "priority", "preemptionPolicy", "overhead", "volumes")
"""What controllers and admission put in the spec of a pod, whatever its template says."""
_MAX_OTHER_OBJECTS: Final = 20


class WhatChanged:
    """Finds suspects in a cluster, a `release` for it, and the `base` revision of that release."""

    def __init__(self, session: Session, cluster: Store, release: ManifestSet, base: ManifestSet | None) -> None:
        self._session, self._cluster, self._release = session, cluster, release
        self._vocabulary = Vocabulary(session, release.objects)
        self._manifests = {_key(each): each for each in release.objects}
        self._base = {_key(each): each for each in base.objects} if base else {}
        self._suspects: dict[WorkloadKey, list[Suspect]] = {}

    def suspects(self, key: WorkloadKey) -> list[Suspect]:
        """Return the suspects for a workload, the likeliest first."""
        if key not in self._suspects:
            obj = self._manifests.get(key) or self._cluster.ownership.workload(key)
            own = self._own_suspects(key, obj) if obj is not None and embedded_template_path(obj) is None else []
            others = (each for each in self._changes_to_others if each.evidence[0].owner != key)
            unique: dict[object, Suspect] = {}
            for suspect in (*own, *others):
                unique.setdefault(_effect(suspect), suspect)
            self._suspects[key] = sorted(unique.values(), key=lambda each: each.looks_meant)
        return self._suspects[key]

    def document(self, key: WorkloadKey) -> Any:
        """Return the document that a patch of an object applies to."""
        obj = self._manifests.get(key) or self._cluster.ownership.workload(key)
        return obj and (self._written.get(id(obj)) or to_document(obj))

    @cached_property
    def _written(self) -> Mapping[int, Any]:
        return self._release.documents_by_id()

    def _own_suspects(self, key: WorkloadKey, obj: TopLevel) -> list[Suspect]:
        if not isinstance(obj, (Pod, *WORKLOAD_TYPES)):
            return []
        spec = obj.spec if isinstance(obj, Pod) else pod_template(obj).spec
        differences = [
            each for old, source in self._versions(key, obj) for each in self._undone(key, old, obj, source)
        ]
        return [
            *(each for each in differences if not each.looks_meant and _replaces_values(each)),
            *self._changed_taints(spec),
            *near_misses(key, spec, (*template_path(key.kind), "spec"), self._vocabulary),
            *self._lost_labels(spec),
            *differences,
        ]

    @cached_property
    def _changes_to_others(self) -> list[Suspect]:
        """The release's changes to any object. They were not made for the blocked workload, so they look meant."""
        changed = (
            (key, old, obj, source)
            for key, obj in self._manifests.items()
            if not isinstance(obj, WORKLOAD_TYPES) or embedded_template_path(obj) is None
            for old, source in islice(self._stored_versions(key, obj), 1)
            if old != _fields(obj)
        )
        suspects = (each for arguments in islice(changed, _MAX_OTHER_OBJECTS) for each in self._undone(*arguments))
        return [replace(each, text=f"{each.text} in {each.evidence[0].owner}", looks_meant=True) for each in suspects]

    def _undone(self, key: WorkloadKey, old: Any, obj: TopLevel, source: str) -> list[Suspect]:
        return undone_differences(key, old, _fields(obj), source, self._vocabulary.has, self.document(key))

    def _stored_versions(self, key: WorkloadKey, obj: TopLevel) -> Iterator[tuple[Any, str]]:
        if key in self._base:
            yield _fields(self._base[key]), "the base revision"
        if (live := self._cluster.find(type(obj), key.name, key.namespace)) is not None and live is not obj:
            yield _fields(live), "the cluster"

    def _versions(self, key: WorkloadKey, obj: TopLevel) -> Iterator[tuple[Any, str]]:
        """Yield the earlier versions of an object. The running revision differs from it only in its template."""
        yield from self._stored_versions(key, obj)
        if key.kind in ("Deployment", "StatefulSet", "DaemonSet") and (running := self._running_spec(key)) is not None:
            fields = _fields(obj)
            current = fields["spec"]["template"].get("spec", {})
            spec = running if key.kind == "Deployment" else _as_template(running, current, key.kind)
            yield apply_patch(fields, [add_op(spec, "spec", "template", "spec")]), "the running revision"

    def _running_spec(self, key: WorkloadKey) -> Any:
        """Return the pod spec of the ready pods, if the workload is rolling out another revision."""
        pods, live = self._cluster.descendant_pods(key), self._cluster.ownership.workload(key)
        if live is None:
            return None
        old_pods = [
            pod
            for pod in outdated_pods(live, self._cluster.replica_sets_of(live), self._cluster.pods_of)
            if pod.spec.node_name
        ]
        if not old_pods:
            pending = {pod.metadata.labels.get(REVISION_LABEL) for pod in pods if not pod.spec.node_name}
            old_pods = [pod for pod in pods if pending and pod.metadata.labels.get(REVISION_LABEL) not in pending]
        pod = max(old_pods, key=lambda pod: (is_ready(pod), pod.metadata.creation_timestamp or ""), default=None)
        if pod is None or (owner := pod.metadata.controller) is None:
            return None
        if key.kind != "Deployment":
            return to_document(pod).get("spec", {})
        replica_set = self._cluster.find(ReplicaSet, owner.name, key.namespace)
        return value_at(to_document(replica_set), "/spec/template/spec") if replica_set else None

    @cached_property
    def _nodes(self) -> Mapping[str, Node]:
        """The nodes as they were loaded. What the user's own changes do to them is no slip."""
        return {each.name: each for each in self._session.autoscaling.loaded.objects if isinstance(each, Node)}

    def _changed_taints(self, spec: PodSpec) -> Iterator[Suspect]:
        """Yield the taints whose value a pod tolerated, as pods that were scheduled with the same toleration show."""
        for toleration in (each for each in spec.tolerations if each.value):
            index_by_node = {
                name: index
                for name, node in self._nodes.items()
                for index, taint in enumerate(node.spec.taints)
                if taint.key == toleration.key and taint.effect == "NoSchedule"
                if not is_tolerated(spec.tolerations, taint)
                and tolerates(toleration, replace(taint, value=toleration.value))
            }
            taints = {name: self._nodes[name].spec.taints[index] for name, index in index_by_node.items()}
            values: dict[Taint, set[str]] = {}
            for pod in self._cluster.pods_on(list(taints)) if taints else ():
                own = (each.value for each in pod.spec.tolerations if each.key == toleration.key and each.value)
                values.setdefault(taints[pod.spec.node_name], set()).update(own)
            for taint, tolerated in values.items():
                if tolerated == {toleration.value}:  # a pod that names the current value shows that it is meant
                    places = {name: index for name, index in index_by_node.items() if taints[name] == taint}
                    yield _restore_taint(taint, toleration.value, places)

    def _lost_labels(self, spec: PodSpec) -> Iterator[Suspect]:
        """Yield the labels that a pod needs, for the nodes whose running pods were scheduled because of them."""
        nodes = self._nodes
        for label in _required_labels(spec):
            unlabeled = {name: node for name, node in nodes.items() if label[0] not in node.metadata.labels}
            pods = self._cluster.pods_on(list(unlabeled)) if unlabeled else ()
            hosts = sorted({pod.spec.node_name for pod in pods if label in _required_labels(pod.spec)})
            shapes = {_shape(nodes[name]) for name in hosts}
            twins = sorted(name for name, node in unlabeled.items() if name not in hosts and _shape(node) in shapes)
            are_reserved = all(nodes[name].spec.taints for name in twins)
            for others in ([], twins if are_reserved else twins[:1])[: 1 + bool(twins)] if hosts else ():
                yield _restore_label(*label, hosts, others)


def _key(obj: TopLevel) -> WorkloadKey:
    return WorkloadKey(
        obj.kind or type(obj).__name__, obj.namespace if KIND_BY_TYPE[type(obj)].namespaced else "", obj.name
    )


def _fields(obj: TopLevel) -> Any:
    """Return what a user sets in an object."""
    document = to_document(obj)
    return {
        **document,
        "metadata": {
            "labels": document.get("metadata", {}).get("labels", {}) if isinstance(obj, Namespace | Node) else {}
        },
    }


def _effect(suspect: Suspect) -> object:
    edits = sorted((each["path"], repr(each.get("value"))) for each in suspect.operations)
    return suspect.evidence[0].owner, *edits, repr(suspect.changes)


def _replaces_values(suspect: Suspect) -> bool:
    """Return whether an edit only brings values back. Removing one comes after correcting it."""
    return any(operation["op"] != "remove" for operation in suspect.operations)


def _as_template(pod_spec: Any, template_spec: Any, kind: str) -> Any:
    """Return the spec of a running pod without what was added to its template."""
    added = (*_SET_BY_OTHERS, *(["affinity"] if kind == "DaemonSet" else []))
    spec = {name: value for name, value in pod_spec.items() if name not in added}
    spec |= {name: template_spec[name] for name in added if name in template_spec}
    own = template_spec.get("tolerations", [])
    tolerations = pod_spec.get("tolerations", [])
    spec["tolerations"] = [
        each for each in tolerations if each in own or not each.get("key", "").startswith("node.kubernetes.io/")
    ]
    return {name: value for name, value in spec.items() if value != []}


def _required_labels(spec: PodSpec) -> list[tuple[str, str]]:
    """Return the labels that every node of a pod must have."""
    required = spec.affinity.node_affinity.required if spec.affinity and spec.affinity.node_affinity else None
    terms = required.node_selector_terms if required else ()
    expressions = terms[0].match_expressions if len(terms) == 1 else ()
    single_values = (
        (each.key, each.values[0]) for each in expressions if each.operator == "In" and len(each.values) == 1
    )
    return [*(spec.node_selector or {}).items(), *single_values]


def _shape(node: Node) -> object:
    return node.spec.taints, node_pool(node), node.metadata.labels.get(INSTANCE_TYPE)


def _restore_label(key: str, value: str, hosts: Sequence[str], others: Sequence[str]) -> Suspect:
    text = f"Restore label {key}={value} on {_nodes_text(hosts)}, where pods that select it still run"
    text += f", and set it on {plural(len(others), 'similar node')} ({format_names(others, 2)})" if others else ""
    path, names = pointer("metadata", "labels", key), (*hosts, *others)
    evidence = (
        SuspectField(WorkloadKey("Node", "", name), path, f"label {key}", "", value, WITNESSES) for name in names
    )
    return Suspect(text, tuple(evidence), changes=tuple(LabelNodes(name, key, value) for name in names))


def _restore_taint(taint: Taint, value: str, index_by_node: Mapping[str, int]) -> Suspect:
    names, paths = (
        sorted(index_by_node),
        {name: ("spec", "taints", index, "value") for name, index in index_by_node.items()},
    )
    evidence = (
        SuspectField(
            WorkloadKey("Node", "", name), pointer(*paths[name]), f"taint {taint.key}", taint.value, value, WITNESSES
        )
        for name in names
    )
    changes = (JsonPatch(f"Node/{name}", (add_op(value, *paths[name]),)) for name in names)
    return Suspect(
        f"Set taint {taint.key} back to {value} on {_nodes_text(names)}", tuple(evidence), changes=tuple(changes)
    )


def _nodes_text(names: Sequence[str]) -> str:
    return f"node {names[0]}" if len(names) == 1 else f"{len(names)} nodes ({format_names(names, 2)})"
