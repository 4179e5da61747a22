"""Running pods as evidence that a policy admits their template."""

from __future__ import annotations

from collections import Counter
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.apiserver.policies.bindings import BoundPolicy
from kschedctl.control_plane.apiserver.policies.documents import written_template
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.apiserver.state import KnownCluster
from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import ExistingPodIndex
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.objects.apps import ReplicaSet
from kschedctl.objects.pod import Pod
from kschedctl.objects.times import epoch_seconds

_SECONDS_TO_TAKE_EFFECT: Final = 2
"""The API server reloads policies every second, and timestamps are rounded down."""


def witness_of(cluster: KnownCluster, request: AdmissionRequest) -> tuple[AdmissionRequest, bool] | None:
    """Return the request for the newest live pod of a new pod's template, and whether no typed field has changed."""
    if not (request.creates_pod and request.owners) or written_template(request.submitted):
        return None
    sample = cluster.cached(_existing_pods).sample_for(request.owners)
    if sample is None or (request.controller is not None and sample.template is None):
        return None
    if sample.owners[0] != request.owners[0] and request.workload[1:] in cluster.cached(_rolling_deployments):
        return None
    if request.controller is None:
        pod = request.predecessor or sample.pod
        is_unchanged = True
    else:
        pod = sample.pod
        template = pod_template(request.controller)
        is_unchanged = template.spec == sample.template
    pod = replace(pod, spec=replace(pod.spec, node_name=""))
    return AdmissionRequest.write(pod, sender=request.sender, owners=request.owners), is_unchanged


def is_admitted_under(pod: Pod, bound: BoundPolicy) -> bool:
    """Return whether a pod was created while a policy and its binding were in force."""
    created, *starts = (epoch_seconds(obj.metadata.creation_timestamp) for obj in (pod, bound.policy, bound.binding))
    return not bound.is_changed and all(
        created and start and created >= start + _SECONDS_TO_TAKE_EFFECT for start in starts
    )


def _existing_pods(cluster: KnownCluster) -> ExistingPodIndex:
    return ExistingPodIndex(cluster.objects)


def _rolling_deployments(cluster: KnownCluster) -> set[tuple[str, str]]:
    """Return the owners of several active ReplicaSets. Their newest pod may be of an earlier template."""
    active = (obj for obj in cluster.store.all(ReplicaSet).values() if obj.spec.replicas != 0)
    counts = Counter((obj.namespace, owner.name) for obj in active if (owner := obj.metadata.controller))
    return {key for key, count in counts.items() if count > 1}
