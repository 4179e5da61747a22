"""What a pod's own namespace shows about the reasons that kube-scheduler recorded.

A message only counts nodes, as in `3 node(s) didn't match pod affinity rules`. The objects that the user can read
often have the rest: the affinity selects `app=redis`, but the only cache pods have `app=valkey`.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import product
from typing import Final

from kschedctl.control_plane.scheduler.cache.affinity_terms import AffinityTerm, parse_affinity_terms
from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.control_plane.scheduler.plugins.explanations.formatting import selector_text
from kschedctl.control_plane.scheduler.volumes.claims import SELECTED_NODE_ANNOTATION
from kschedctl.control_plane.scheduler.volumes.unscheduled_claims import pvc_names
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.control_plane.workloads.revisions import outdated_pods
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.diagnosis.causes.naming import kubectl_command
from kschedctl.diagnosis.causes.steps.suspect import field_label, value_text
from kschedctl.diagnosis.causes.suspects.field_differences import field_differences
from kschedctl.objects.apps import Deployment, ReplicaSet
from kschedctl.objects.patches.json_patch import to_document
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.pod_requests import host_ports
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.objects.text.phrases import format_names, join_with_or
from kschedctl.simulation.store import Store

_ALL_ADDRESSES: Final = "0.0.0.0"
_MAX_LABELS: Final = 6
_FIELDS_BY_CODE: Final[dict[str, tuple[str, ...]]] = {
    CauseCode.UNTOLERATED_TAINT: ("tolerations",),
    CauseCode.NODE_SELECTOR: ("nodeSelector", "nodeAffinity"),
    CauseCode.NODE_AFFINITY: ("nodeAffinity",),
    CauseCode.HOST_PORT: ("hostPort", "hostNetwork"),
    CauseCode.VOLUME_TOPOLOGY: ("claimName",),
    CauseCode.SPREAD_SKEW: ("topologySpreadConstraints",),
    CauseCode.SPREAD_LABEL: ("topologySpreadConstraints",),
    CauseCode.POD_AFFINITY: ("podAffinity",),
    CauseCode.POD_ANTI_AFFINITY: ("podAntiAffinity",),
}
"""The fields of a pod template that the filter behind each reason reads."""
_FIELDS_THAT_NO_FILTER_READS: Final = ("preferredDuringSchedulingIgnoredDuringExecution", "limits")


def neighbors_of(pod: Pod, store: Store) -> list[Pod]:
    """Return the other pods in a pod's namespace that have not finished."""
    in_namespace = (other for other in store.all(Pod) if other.namespace == pod.namespace)
    return [other for other in in_namespace if other.name != pod.name and not other.is_terminal]


def unmet_affinity(pod: Pod, store: Store) -> Wording | None:
    """Explain a required pod affinity that no node can meet, because it selects no scheduled pod, or return None."""
    terms = parse_affinity_terms(pod.spec, pod.namespace).required
    if all(term.selector.matches(pod.metadata.labels) for term in terms):
        return None  # kube-scheduler exempts the first pod of a group that selects itself.
    neighbors = neighbors_of(pod, store)
    for term in terms:
        searches_elsewhere = term.namespaces != {pod.namespace} or not term.namespace_selector.matches_nothing
        if searches_elsewhere or _selects(term, pod):
            continue
        selected = [other for other in neighbors if _selects(term, other)]
        demand = f"its required pod affinity selects {selector_text(term.selector)}"
        if not selected:
            return Wording(
                f"{demand}, but no pod in namespace {pod.namespace} matches",
                (_existing_labels(term, neighbors),),
                f"Correct the labelSelector in the pod affinity of {store.workload_of(pod).full_name}, or start the "
                "pods that it selects",
                (kubectl_command("get", "pods", "--show-labels", namespace=pod.namespace),),
            )
        if not any(other.spec.node_name for other in selected):
            return Wording(f"{demand}, but no such pod has a node", (), f"Find out why {selected[0].name} is pending")
    return None


def _selects(term: AffinityTerm, pod: Pod) -> bool:
    """Return whether a term is known to select a pod. The labels of the pod's Namespace may be unreadable."""
    is_searched = pod.namespace in term.namespaces or term.namespace_selector.matches_everything
    return is_searched and term.selector.matches(pod.metadata.labels)


def _existing_labels(term: AffinityTerm, pods: Sequence[Pod]) -> str:
    """Say which values the scheduled pods have for the label keys that a term selects by."""
    keys = {requirement.key for requirement in term.selector.requirements}
    scheduled = [pod for pod in pods if pod.spec.node_name]
    labels = {f"{key}={value}" for pod in scheduled for key, value in pod.metadata.labels.items() if key in keys}
    if not labels:
        return "no scheduled pod there has a label with such a key"
    return f"the scheduled pods there have {format_names(sorted(labels), _MAX_LABELS)}"


def conflicts(code: str, pod: Pod, store: Store) -> Iterator[str]:
    """Yield clauses that name the pods of the namespace which keep `pod` off their nodes for the reason `code`."""
    scheduled = [other for other in neighbors_of(pod, store) if other.spec.node_name]
    if code == CauseCode.HOST_PORT:
        if names := [other.name for other in scheduled if _share_host_port(pod, other)]:
            yield f"its host port is held by {format_names(names, 2)}"
    elif code == CauseCode.POD_ANTI_AFFINITY:
        for term in parse_affinity_terms(pod.spec, pod.namespace).required_anti:
            if names := [other.name for other in scheduled if _selects(term, other)]:
                yield f"its anti-affinity to {selector_text(term.selector)} selects {format_names(names, 2)}"
    elif code == CauseCode.EXISTING_POD_ANTI_AFFINITY:
        for other in scheduled:
            for term in parse_affinity_terms(other.spec, other.namespace).required_anti:
                if _selects(term, pod):
                    yield f"pod {other.name} has an anti-affinity to {selector_text(term.selector)}"
    elif code == CauseCode.VOLUME_IN_USE:
        for claim in _bound_claims(pod, store):
            names = [other.name for other in scheduled if claim.name in pvc_names(other)]
            if names and "ReadWriteOncePod" in claim.spec.access_modes:
                yield f"PVC {claim.name} is in use by {names[0]}"


def _share_host_port(pod: Pod, other: Pod) -> bool:
    """Return whether two pods bind the same protocol and port on overlapping host addresses."""
    for (address, *port), (other_address, *other_port) in product(host_ports(pod.spec), host_ports(other.spec)):
        if port == other_port and (address == other_address or _ALL_ADDRESSES in (address, other_address)):
            return True
    return False


def ready_old_pods(pod: Pod, store: Store) -> list[Pod]:
    """Return the ready pods that a Deployment's rollout has yet to replace, if `pod` is one of its new pods."""
    deployment = store.ownership.workload(store.workload_of(pod))
    if not isinstance(deployment, Deployment):
        return []
    old_pods = outdated_pods(deployment, store.replica_sets_of(deployment), store.pods_of)
    if any(old_pod.name == pod.name for old_pod in old_pods):
        return []
    return [old_pod for old_pod in old_pods if is_ready(old_pod)]


def template_edits(code: str, resource: str, pod: Pod, store: Store) -> Iterator[str]:
    """Yield a clause for each edit since the last working ReplicaSet that concerns the reason `code`.

    `resource` is what the nodes lack, if the reason is a shortage.
    """
    old_pod = max(ready_old_pods(pod, store), key=lambda old: old.metadata.creation_timestamp or "", default=None)
    old_set = _replica_set_of(old_pod, store) if old_pod else None
    new_set = _replica_set_of(pod, store)
    if old_set is None or new_set is None:
        return
    fields = (resource,) if code == CauseCode.INSUFFICIENT_RESOURCE else _FIELDS_BY_CODE.get(code, ())
    # With an empty affinity on both sides, the path of an added rule says which kind of affinity it is.
    old_spec = {"affinity": {}, **to_document(pod_template(old_set).spec)}
    new_spec = {"affinity": {}, **to_document(pod_template(new_set).spec)}
    for path, old, new in field_differences(old_spec, new_spec, ("spec",), is_exact=True):
        if set(path).isdisjoint(fields) or not set(path).isdisjoint(_FIELDS_THAT_NO_FILTER_READS):
            continue
        change = f"from {value_text(old) or 'unset'} to {value_text(new) or 'unset'}"
        yield f"since ReplicaSet {old_set.name}, whose pods are ready, {field_label(path)} changed {change}"


def _replica_set_of(pod: Pod, store: Store) -> ReplicaSet | None:
    owner = pod.metadata.controller
    return store.find(ReplicaSet, owner.name, pod.namespace) if owner else None


def _bound_claims(pod: Pod, store: Store) -> list[PersistentVolumeClaim]:
    claims = (store.find(PersistentVolumeClaim, name, pod.namespace) for name in pvc_names(pod))
    return [claim for claim in claims if claim is not None and claim.spec.volume_name]


def with_bound_volumes(wording: Wording, code: str, pod: Pod, store: Store) -> Wording:
    """Name the volumes that tie a pod to some nodes, and what to ask for. `code` is that of the leading reason.

    The selected-node annotation names the node for which a volume was provisioned. That node can reach the volume, but
    the namespace does not show whether the node still exists, or whether it is one of the cordoned nodes.
    """
    claims = _bound_claims(pod, store)
    if not claims:
        return wording
    evidence = list(wording.evidence)
    nodes = set()
    for claim in claims:
        fact = f"PVC {claim.name} is bound to PV {claim.spec.volume_name}"
        if node := claim.metadata.annotations.get(SELECTED_NODE_ANNOTATION):
            fact += f", which was provisioned for node {node}"
            nodes.add(node)
        evidence.append(fact)
    volumes = "that PV" if len(claims) == 1 else "those PVs"
    target = f"node {join_with_or(sorted(nodes))}" if nodes else f"the node of {volumes}"
    alternative = f"or to add a node that can reach {volumes}"
    if code == CauseCode.CORDONED:
        advice = f"Ask an administrator to uncordon {target} if it is cordoned, {alternative}"
    elif code == CauseCode.VOLUME_TOPOLOGY:
        advice = f"Ask an administrator to check that {target} exists and accepts this pod, {alternative}"
    else:
        advice = f"{wording.advice}. The node must be able to reach {volumes}"
    warning = "Do not delete the PVC, because the pod would lose its data"
    return Wording(wording.reason, tuple(evidence), f"{advice}. {warning}", wording.commands)
