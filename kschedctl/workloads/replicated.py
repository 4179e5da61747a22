"""The ReplicaSet, ReplicationController and Deployment controllers: identical pods with generated names."""

from __future__ import annotations

from collections.abc import Container, Iterable
from itertools import islice

from msgspec.structs import replace

from kschedctl.admission.defaults import default_pod_spec
from kschedctl.objects.apps import (
    DaemonSet,
    Deployment,
    ReplicaSet,
    ReplicaSetSpec,
    ReplicationController,
    StatefulSet,
)
from kschedctl.objects.meta import LabelSelector, ObjectMeta
from kschedctl.objects.pod import Pod, PodTemplateSpec
from kschedctl.objects.template_digest import UNKNOWN, canonical, digest_of
from kschedctl.objects.written import WrittenPodSpec, as_read
from kschedctl.workloads.limits import pods_made
from kschedctl.workloads.names import NAME_LIMIT, generated_names, template_hash
from kschedctl.workloads.template import pod_from
from kschedctl.workloads.workload import Expansion, controlled_by, replicas_of, uid_of

HASH_LABEL = "pod-template-hash"
CHANGED = "changed"
"""The digest of a template that is known, or assumed, to differ from the running one."""
_GRACE_SECONDS = 30


def expand_replicas(
    owner: ReplicaSet | ReplicationController,
    count: int | None = None,
    taken: Container[str] = frozenset(),
    most: int | None = None,
) -> Expansion:
    """Create the pods of a ReplicaSet or ReplicationController.

    Args:
        owner: The workload.
        count: The number of pods, or None for `spec.replicas`.
        taken: Pod names already used in the namespace.
        most: See `pods_made`.
    """
    made, counted = pods_made((replicas_of(owner) or 0) if count is None else count, most, owner)
    names = islice(generated_names(f"{owner.name}-", taken), made)
    return Expansion(tuple(pod_from(owner.spec.template, owner, name) for name in names), counted=counted)


def expand_deployment(
    deployment: Deployment,
    replica_sets: Iterable[ReplicaSet] = (),
    count: int | None = None,
    taken: Container[str] = frozenset(),
    most: int | None = None,
) -> Expansion:
    """Create the ReplicaSet for a Deployment's current template, and its pods.

    Args:
        deployment: The workload.
        replica_sets: The cluster's ReplicaSets. One with the same owner and template is reused.
        count: The number of pods, or None for `spec.replicas`.
        taken: Pod names already used in the namespace.
        most: See `pods_made`.
    """
    made, counted = pods_made((replicas_of(deployment) or 0) if count is None else count, most, deployment)
    replica_set = current_replica_set(deployment, replica_sets)
    pods = expand_replicas(replica_set, made, taken).pods
    return Expansion(pods, (replica_set,), counted)


def current_replica_set(deployment: Deployment, replica_sets: Iterable[ReplicaSet] = ()) -> ReplicaSet:
    """Find or create the ReplicaSet for a Deployment's current template."""
    owned = [known for known in replica_sets if is_owned(known, deployment)]
    # Revisions that differ only in ignored fields look identical. The current one has the replicas.
    for known in sorted(owned, key=lambda known: known.spec.replicas == 0):
        if is_same_template(deployment.spec.template, known.spec.template):
            # Annotations may differ even so, and they control sidecar injection.
            metadata = replace(
                known.spec.template.metadata, annotations=deployment.spec.template.metadata.annotations
            )
            template = replace(known.spec.template, metadata=metadata)
            return replace(
                known, spec=replace(known.spec, replicas=deployment.spec.replicas, template=template)
            )
    label = template_hash(replace(deployment.spec.template, kschedctl_digest=""))
    own = {HASH_LABEL: label}
    template = deployment.spec.template
    labelled = replace(template.metadata, labels={**template.metadata.labels, **own})
    selector = deployment.spec.selector or LabelSelector(match_labels=template.metadata.labels)
    return ReplicaSet(
        api_version="apps/v1",
        kind="ReplicaSet",
        metadata=ObjectMeta(
            name=f"{deployment.name[: NAME_LIMIT - len(label) - 1]}-{label}",
            namespace=deployment.namespace,
            labels=labelled.labels,
            owner_references=controlled_by(deployment),
        ),
        spec=ReplicaSetSpec(
            replicas=deployment.spec.replicas,
            selector=replace(selector, match_labels={**selector.match_labels, **own}),
            template=replace(template, metadata=labelled),
        ),
    )


def rolled_back(
    live: Deployment, template: PodTemplateSpec, replica_sets: Iterable[ReplicaSet]
) -> Deployment:
    """Give a Deployment the template of the earlier, still scaled-up ReplicaSet that `template` returns to, if any."""
    active = [known for known in replica_sets if known.spec.replicas != 0 and is_owned(known, live)]
    for known in active if len(active) > 1 else ():
        earlier = known.spec.template
        # ReplicaSets have no digest, so one that looks like the live template is no evidence of a rollback.
        if is_same_template(template, earlier) and _comparable(earlier) != _comparable(live.spec.template):
            return replace(live, spec=replace(live.spec, template=earlier))
    return live


def is_same_template(one: PodTemplateSpec, other: PodTemplateSpec) -> bool:
    """Return whether two pod templates are equal, as far as the input shows."""
    return not template_changed(other, one)


def template_changed(old: PodTemplateSpec, new: PodTemplateSpec) -> bool | None:
    """Return whether a template changed, or None if only fields that the input lacks can differ."""
    if [c.image for c in old.spec.containers] != [c.image for c in new.spec.containers]:
        return True  # the usual change, and cheap to see
    if new.kschedctl_digest == CHANGED or _comparable(old) != _comparable(new):
        return True
    before, after = _digest(old), _digest(new)
    if before and after and UNKNOWN not in (before, after):
        return before != after
    # A snapshot drops most annotations, so only those on both sides can be compared.
    annotations = new.metadata.annotations
    return (
        any(annotations.get(key, value) != value for key, value in old.metadata.annotations.items()) or None
    )


def with_changed_template(
    workload: Deployment | StatefulSet | DaemonSet,
) -> Deployment | StatefulSet | DaemonSet:
    """Return a workload that starts a rollout when it is applied."""
    template = replace(workload.spec.template, kschedctl_digest=CHANGED)
    return replace(workload, spec=replace(workload.spec, template=template))


def _digest(template: PodTemplateSpec) -> str:
    spec = template.spec
    return template.kschedctl_digest or (digest_of(spec.written) if isinstance(spec, WrittenPodSpec) else "")


def is_owned(replica_set: ReplicaSet, deployment: Deployment) -> bool:
    """Return whether the Deployment owns the ReplicaSet, by UID if both have one and otherwise by name."""
    owner = replica_set.metadata.controller
    if owner is None or owner.kind != "Deployment" or replica_set.namespace != deployment.namespace:
        return False
    if owner.uid and deployment.metadata.uid:
        return owner.uid == uid_of(deployment)
    return owner.name == deployment.name


def _comparable(template: PodTemplateSpec) -> tuple[dict[str, str], object]:
    """Normalize a template for comparison, since live objects have defaults that manifests lack."""
    from kschedctl.sources.reduction import reduced

    labels = {key: value for key, value in template.metadata.labels.items() if key != HASH_LABEL}
    spec = default_pod_spec(reduced(Pod(spec=as_read(template.spec))).spec)
    # The digest covers local storage, which older snapshots lack.
    spec = replace(spec, volumes=tuple(volume for volume in spec.volumes if volume.has_source))
    grace = spec.termination_grace_period_seconds
    spec = replace(spec, termination_grace_period_seconds=_GRACE_SECONDS if grace is None else grace)
    return labels, canonical(spec)
