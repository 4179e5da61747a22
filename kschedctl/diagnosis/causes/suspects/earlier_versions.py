"""Find the earlier versions of an object that the input holds, in a form that can be compared with the object.

A Deployment that is being applied can have three: its manifest at the base revision, the live Deployment, and the
template of the old ReplicaSet whose pods still run. Any of them may be the last version that worked.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.control_plane.workloads.revisions import outdated_pods
from kschedctl.control_plane.workloads.stateful_set import REVISION_LABEL
from kschedctl.objects.apps import ReplicaSet
from kschedctl.objects.core import Namespace
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.patches.json_patch import add_op, apply_patch, to_document, value_at
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import StorageClass
from kschedctl.simulation.store import Store

_SET_BY_OTHERS: Final = ("nodeName", "hostname", "subdomain", "priority", "preemptionPolicy", "overhead", "volumes")
"""What controllers and admission put in the spec of a pod, whatever its template says."""


class EarlierVersion(NamedTuple):
    """The `compared_fields` that an object once had, and the name of their `source` in messages."""

    fields: Any
    source: str


def compared_fields(obj: TopLevel) -> Any:
    """Return an object as JSON, with only the metadata that affects scheduling.

    Selectors read the labels of Nodes and Namespaces, and an annotation makes a StorageClass the default.
    """
    document = to_document(obj)
    metadata = document.get("metadata", {})
    if isinstance(obj, StorageClass):
        kept_metadata = {"annotations": metadata.get("annotations", {})}
    elif isinstance(obj, Namespace | Node):
        kept_metadata = {"labels": metadata.get("labels", {})}
    else:
        kept_metadata = {"labels": {}}
    return {**document, "metadata": kept_metadata}


def stored_versions(
    key: WorkloadKey, obj: TopLevel, base: TopLevel | None, cluster: Store
) -> Iterator[EarlierVersion]:
    """Yield an object's manifest at the `base` revision, and then the live object unless that is `obj` itself."""
    if base is not None:
        yield EarlierVersion(compared_fields(base), "the base revision")
    live = cluster.find(type(obj), key.name, key.namespace)
    if live is not None and live is not obj:
        yield EarlierVersion(compared_fields(live), "the cluster")


def earlier_versions(
    key: WorkloadKey, workload: TopLevel, base: TopLevel | None, cluster: Store
) -> Iterator[EarlierVersion]:
    """Yield the stored versions of a workload and, during a rollout, the workload with its old pods' spec."""
    yield from stored_versions(key, workload, base, cluster)
    if key.kind not in ("Deployment", "StatefulSet", "DaemonSet"):
        return
    old_spec = _old_revision_spec(key, cluster)
    if old_spec is None:
        return
    fields = compared_fields(workload)
    if (spec := value_at(fields, "/spec/template/spec")) is None:
        return  # The input has the workload without its template.
    if key.kind != "Deployment":
        old_spec = _as_template_spec(old_spec, spec, key.kind)
    yield EarlierVersion(apply_patch(fields, [add_op(old_spec, "spec", "template", "spec")]), "the running revision")


def _old_revision_spec(key: WorkloadKey, cluster: Store) -> Any:
    """Return, as JSON, the pod spec of the revision that a rollout is replacing, or None if there is none.

    A Deployment's old template is in a ReplicaSet. For other kinds, the spec of an old pod has to do.
    """
    pod = _old_revision_pod(key, cluster)
    if pod is None or pod.metadata.controller is None:
        return None
    if key.kind != "Deployment":
        return to_document(pod).get("spec", {})
    replica_set = cluster.find(ReplicaSet, pod.metadata.controller.name, key.namespace)
    return value_at(to_document(replica_set), "/spec/template/spec") if replica_set else None


def _old_revision_pod(key: WorkloadKey, cluster: Store) -> Pod | None:
    """Return the bound pod of an old revision that best shows what worked: ready if possible, then the newest."""
    live = cluster.ownership.workload(key)
    if live is None:
        return None
    outdated = outdated_pods(live, cluster.replica_sets_of(live), cluster.pods_of)
    old_pods = [pod for pod in outdated if pod.spec.node_name]
    if not old_pods:
        # The workload does not show which revision is new, so assume that the pending pods have the new one.
        pods = cluster.descendant_pods(key)
        pending_revisions = {pod.metadata.labels.get(REVISION_LABEL) for pod in pods if not pod.spec.node_name}
        if pending_revisions:
            old_pods = [pod for pod in pods if pod.metadata.labels.get(REVISION_LABEL) not in pending_revisions]
    return max(old_pods, key=lambda pod: (is_ready(pod), pod.metadata.creation_timestamp or ""), default=None)


def _as_template_spec(pod_spec: Any, current_template_spec: Any, kind: str) -> Any:
    """Estimate the template spec from which a running pod was created.

    The fields that controllers and admission fill in are taken from the current template, so that they do not show up
    as differences. The automatic `node.kubernetes.io/` tolerations are dropped for the same reason.
    """
    filled_in: list[str] = list(_SET_BY_OTHERS)
    if kind == "DaemonSet":  # The controller pins each pod to its node with a node affinity.
        filled_in.append("affinity")
    spec = {name: value for name, value in pod_spec.items() if name not in filled_in}
    spec |= {name: current_template_spec[name] for name in filled_in if name in current_template_spec}
    written_tolerations = current_template_spec.get("tolerations", [])
    spec["tolerations"] = [
        toleration
        for toleration in pod_spec.get("tolerations", [])
        if toleration in written_tolerations or not toleration.get("key", "").startswith("node.kubernetes.io/")
    ]
    return {name: value for name, value in spec.items() if value != []}
