"""Find the PVC that shows what a missing one was like, such as orders-1 for orders-2."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import chain
from typing import Final

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.diagnosis.causes.facts import bound_pods_of
from kschedctl.objects.storage import PersistentVolumeClaim

_ORDINAL: Final = re.compile(r"(?<=-)\d+\b")


def sibling_claim(name: str, pod: AdmittedPod, cluster: ClusterState) -> PersistentVolumeClaim | None:
    """Return the PVC that another replica mounts in place of PVC `name`, or else one with only another ordinal."""
    all_claims = cluster.objects.all(PersistentVolumeClaim).values()
    claims = {claim.name: claim for claim in all_claims if claim.namespace == pod.namespace}
    numbered = (other for other in sorted(claims) if _ORDINAL.sub("#", other) == _ORDINAL.sub("#", name))
    return next(filter(None, map(claims.get, chain(_claims_of_replicas(name, pod, cluster), numbered))), None)


def _claims_of_replicas(name: str, pod: AdmittedPod, cluster: ClusterState) -> Iterator[str]:
    volumes = {volume for volume, claim in _claim_by_volume(pod).items() if claim == name}
    for replica in bound_pods_of(root_owner(pod, cluster.objects), cluster):
        yield from (claim for volume, claim in _claim_by_volume(replica.pod).items() if volume in volumes)


def _claim_by_volume(pod: AdmittedPod) -> dict[str, str]:
    return {
        volume.name: source.claim_name for volume in pod.spec.volumes if (source := volume.persistent_volume_claim)
    }
