"""The StatefulSet controller: pods with ordinals, each with its own PVCs."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice

from msgspec.structs import replace

from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.go_semantics import parse_int
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pod_volumes import PersistentVolumeClaimVolumeSource, Volume
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.workloads.limits import split_pod_count
from kschedctl.workloads.names import template_hash
from kschedctl.workloads.pod_template import pod_from_template
from kschedctl.workloads.workload import Expansion, replica_count

NAME_LABEL = "statefulset.kubernetes.io/pod-name"
INDEX_LABEL = "apps.kubernetes.io/pod-index"
REVISION_LABEL = "controller-revision-hash"


def desired_ordinals(owner: StatefulSet) -> range:
    """Return the ordinals of the desired replicas."""
    start = owner.spec.ordinals.start if owner.spec.ordinals else 0
    return range(start, start + (replica_count(owner) or 0))


def creates_in_order(owner: StatefulSet) -> bool:
    """Return whether a pod is created only once all before it are ready."""
    return owner.spec.pod_management_policy != "Parallel"


def expand_missing_replicas(
    owner: StatefulSet, existing_ordinals: Iterable[int] = (), max_pods: int | None = None
) -> Expansion:
    """Create a StatefulSet's missing replicas and their PVCs, lowest ordinal first.

    Args:
        owner: The StatefulSet.
        existing_ordinals: The ordinals of its existing pods.
        max_pods: See `split_pod_count`.

    Raises:
        UsageError: Too many pods would be generated.
    """
    ordinals, present = desired_ordinals(owner), {*existing_ordinals}
    missing_count = ordinals.stop - ordinals.start - sum(i in ordinals for i in present)
    generated_count, omitted_count = split_pod_count(missing_count, max_pods, owner)
    expansion = expand_stateful_set(owner, islice((i for i in ordinals if i not in present), generated_count))
    return Expansion(expansion.pods, expansion.others, omitted_count)


def expand_stateful_set(owner: StatefulSet, ordinals: Iterable[int] | None = None) -> Expansion:
    """Create the replicas with these ordinals, in the order given, and their PVCs."""
    revision = f"{owner.name}-{template_hash(owner.spec.template)}"
    ordinal_list = list(desired_ordinals(owner) if ordinals is None else ordinals)
    pods = tuple(_new_pod(owner, ordinal, revision) for ordinal in ordinal_list)
    claims = tuple(
        _new_claim(owner, template, ordinal)
        for ordinal in ordinal_list
        for template in owner.spec.volume_claim_templates
    )
    return Expansion(pods, claims)


def pod_ordinal(name: str) -> int:
    """Return the ordinal at the end of a pod name, or -1 if it is not a valid int32."""
    digits = name.rpartition("-")[2]
    number = parse_int(digits, 32) if digits[:1] != "+" else None
    return -1 if number is None else number


def _new_pod(owner: StatefulSet, ordinal: int, revision: str) -> Pod:
    name = f"{owner.name}-{ordinal}"
    labels = {NAME_LABEL: name, INDEX_LABEL: str(ordinal), REVISION_LABEL: revision}
    return pod_from_template(
        owner.spec.template,
        owner,
        name,
        labels=labels,
        spec=_replica_spec(owner, ordinal, owner.spec.template.spec),
    )


def _replica_spec(owner: StatefulSet, ordinal: int, spec: PodSpec) -> PodSpec:
    """Build a replica's spec. PVC volumes come first and replace template volumes of the same name."""
    templates = owner.spec.volume_claim_templates
    volumes = [_claim_volume(t.name, claim_name(owner, t, ordinal)) for t in templates]
    template_names = {t.name for t in templates}
    return replace(
        spec,
        hostname=f"{owner.name}-{ordinal}",
        subdomain=owner.spec.service_name,
        volumes=(*volumes, *(v for v in spec.volumes if v.name not in template_names)),
    )


def _claim_volume(name: str, claim: str) -> Volume:
    return Volume(name=name, persistent_volume_claim=PersistentVolumeClaimVolumeSource(claim_name=claim))


def claim_name(owner: StatefulSet, template: PersistentVolumeClaim, ordinal: int) -> str:
    """Return the name of the PVC that a volumeClaimTemplate generates for one replica."""
    return f"{template.name}-{owner.name}-{ordinal}"


def _new_claim(owner: StatefulSet, template: PersistentVolumeClaim, ordinal: int) -> PersistentVolumeClaim:
    selector = owner.spec.selector.match_labels if owner.spec.selector else {}
    metadata = ObjectMeta(
        name=claim_name(owner, template, ordinal),
        namespace=owner.namespace,
        labels={**template.metadata.labels, **selector},
        annotations=template.metadata.annotations,
    )
    return replace(template, api_version="v1", kind="PersistentVolumeClaim", metadata=metadata)
