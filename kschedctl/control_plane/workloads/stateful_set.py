"""The StatefulSet controller: pods with ordinals, each with its own PVCs."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice

from msgspec.structs import replace

from kschedctl.control_plane.workloads.limits import split_pod_count
from kschedctl.control_plane.workloads.names import template_hash
from kschedctl.control_plane.workloads.pod_template import pod_from_template
from kschedctl.control_plane.workloads.workload import Expansion, Workload, replica_count
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.go.semantics import parse_int
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pod_volumes import PersistentVolumeClaimVolumeSource, Volume
from kschedctl.objects.storage import PersistentVolumeClaim

NAME_LABEL = "statefulset.kubernetes.io/pod-name"
INDEX_LABEL = "apps.kubernetes.io/pod-index"
REVISION_LABEL = "controller-revision-hash"


def desired_ordinals(stateful_set: StatefulSet) -> range:
    """Return the ordinals of the desired replicas."""
    start_ordinal = stateful_set.spec.ordinals.start if stateful_set.spec.ordinals else 0
    return range(start_ordinal, start_ordinal + (replica_count(stateful_set) or 0))


def replicas_among(workload: Workload | None, pods: Iterable[Pod]) -> list[Pod]:
    """Return the pods that count toward a workload's replicas. A surplus ordinal never stands in for a missing one."""
    if not isinstance(workload, StatefulSet):
        return list(pods)
    ordinals = desired_ordinals(workload)
    return [pod for pod in pods if pod_ordinal(pod.name) in ordinals]


def creates_in_order(stateful_set: StatefulSet) -> bool:
    """Return whether a pod is created only once all before it are ready."""
    return stateful_set.spec.pod_management_policy != "Parallel"


def expand_missing_replicas(
    stateful_set: StatefulSet, existing_ordinals: Iterable[int] = (), max_pods: int | None = None
) -> Expansion:
    """Create a StatefulSet's missing replicas and their PVCs, lowest ordinal first.

    Args:
        stateful_set: The StatefulSet.
        existing_ordinals: The ordinals of its existing pods.
        max_pods: See `split_pod_count`.

    Raises:
        UsageError: Too many pods would be generated.
    """
    ordinals = desired_ordinals(stateful_set)
    present_ordinals = {*existing_ordinals}
    missing_count = ordinals.stop - ordinals.start - sum(i in ordinals for i in present_ordinals)
    generated_count, omitted_count = split_pod_count(missing_count, max_pods, stateful_set)
    missing_ordinals = (i for i in ordinals if i not in present_ordinals)
    expansion = expand_stateful_set(stateful_set, islice(missing_ordinals, generated_count))
    return Expansion(expansion.pods, expansion.others, omitted_count)


def expand_stateful_set(stateful_set: StatefulSet, ordinals: Iterable[int] | None = None) -> Expansion:
    """Create the replicas with these ordinals, in the order given, and their PVCs."""
    revision = f"{stateful_set.name}-{template_hash(stateful_set.spec.template)}"
    ordinal_list = list(desired_ordinals(stateful_set) if ordinals is None else ordinals)
    pods = tuple(_new_pod(stateful_set, ordinal, revision) for ordinal in ordinal_list)
    claims = tuple(
        _new_claim(stateful_set, template, ordinal)
        for ordinal in ordinal_list
        for template in stateful_set.spec.volume_claim_templates
    )
    return Expansion(pods, claims)


def pod_ordinal(name: str) -> int:
    """Return the ordinal at the end of a pod name, or -1 if it is not a valid int32."""
    ordinal_text = name.rpartition("-")[2]
    parsed_ordinal = parse_int(ordinal_text, 32) if ordinal_text[:1] != "+" else None
    return -1 if parsed_ordinal is None else parsed_ordinal


def _new_pod(stateful_set: StatefulSet, ordinal: int, revision: str) -> Pod:
    name = f"{stateful_set.name}-{ordinal}"
    labels = {NAME_LABEL: name, INDEX_LABEL: str(ordinal), REVISION_LABEL: revision}
    spec = _replica_spec(stateful_set, ordinal, stateful_set.spec.template.spec)
    return pod_from_template(stateful_set.spec.template, stateful_set, name, labels=labels, spec=spec)


def _replica_spec(stateful_set: StatefulSet, ordinal: int, spec: PodSpec) -> PodSpec:
    """Build a replica's spec. PVC volumes come first and replace template volumes of the same name."""
    claim_templates = {template.name: template for template in stateful_set.spec.volume_claim_templates}
    volumes = [
        _claim_volume(name, claim_name(stateful_set, template, ordinal)) for name, template in claim_templates.items()
    ]
    return replace(
        spec,
        hostname=f"{stateful_set.name}-{ordinal}",
        subdomain=stateful_set.spec.service_name,
        volumes=(*volumes, *(v for v in spec.volumes if v.name not in claim_templates)),
    )


def _claim_volume(name: str, claim: str) -> Volume:
    return Volume(name=name, persistent_volume_claim=PersistentVolumeClaimVolumeSource(claim_name=claim))


def claim_name(stateful_set: StatefulSet, template: PersistentVolumeClaim, ordinal: int) -> str:
    """Return the name of the PVC that a volumeClaimTemplate generates for one replica."""
    return f"{template.name}-{stateful_set.name}-{ordinal}"


def _new_claim(stateful_set: StatefulSet, template: PersistentVolumeClaim, ordinal: int) -> PersistentVolumeClaim:
    selector_labels = stateful_set.spec.selector.match_labels if stateful_set.spec.selector else {}
    metadata = ObjectMeta(
        name=claim_name(stateful_set, template, ordinal),
        namespace=stateful_set.namespace,
        labels={**template.metadata.labels, **selector_labels},
        annotations=template.metadata.annotations,
    )
    return replace(template, api_version="v1", kind="PersistentVolumeClaim", metadata=metadata)


def is_ended_but_not_removed(pod: Pod) -> bool:
    """Return whether a deleted StatefulSet pod has ended, but still has the name that its replacement needs."""
    owner = pod.metadata.controller if pod.is_terminal and pod.is_terminating else None
    return owner is not None and owner.kind == "StatefulSet"
