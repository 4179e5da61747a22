"""What the plugins that check a pod's PVCs share."""

from __future__ import annotations

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.plugin import FilterState, Plugin, ScoreState
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause
from kschedctl.control_plane.scheduler.plugins.signatures import SignatureFragments, volumes_signature
from kschedctl.control_plane.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.control_plane.scheduler.volumes.hints import storage_hint


class VolumePlugin(Plugin[FilterState, ScoreState]):
    """A plugin whose PreFilter rejects a pod for its PVCs."""

    def signature(self, pod: PodRecord, cluster: ClusterState) -> SignatureFragments:
        """Return the volumes."""
        return volumes_signature(pod)

    def pre_filter_cause(self, pod: PodRecord, cluster: ClusterState) -> Cause:
        """Name the PVC that blocks the pod."""
        from kschedctl.control_plane.scheduler.plugins.explanations.volumes import storage_cause

        return storage_cause(pod, cluster)

    def advice(self, pod: PodRecord, cluster: ClusterState) -> str | None:
        """Suggest a fix for a missing or unready PVC, StorageClass or PV."""
        return storage_hint(pod.pod, ClusterStorage.of(cluster).catalog)
