"""The cause that the volume plugins report when PreFilter rejects a pod."""

from __future__ import annotations

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.control_plane.scheduler.volumes.hints import first_claim_with_missing_pv
from kschedctl.control_plane.scheduler.volumes.pod_volumes import UnusableClaim, classify_claims


def storage_cause(pod: PodRecord, cluster: ClusterState) -> Cause:
    """Name the PVC that blocks the pod on every node."""
    catalog = ClusterStorage.of(cluster).catalog
    claims = classify_claims(pod.pod, catalog)
    if isinstance(claims, UnusableClaim):
        return Cause.of_pvc(CauseCode.PVC_UNUSABLE, pod.namespace, claims.use.key.name)
    if (claim := first_claim_with_missing_pv(pod.pod, catalog)) is not None:
        return Cause.of_pvc(CauseCode.VOLUME_NOT_FOUND, claim.namespace, claim.name)
    return Cause(CauseCode.VOLUME_TOPOLOGY)
