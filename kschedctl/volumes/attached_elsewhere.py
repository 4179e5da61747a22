"""ReadWriteOnce PVCs in use on another node. kube-scheduler ignores this, but attaching the volume fails."""

from __future__ import annotations

from collections import defaultdict
from typing import Final

import numpy as np

from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.storage import PersistentVolumeClaim

_ONCE: Final = "ReadWriteOnce"
_SHARED: Final = frozenset(("ReadWriteMany", "ReadOnlyMany"))
_ROWS: Final = 2


class ClaimUsers:
    """The running pods that currently use each PVC."""

    def __init__(self, cluster: ClusterState) -> None:
        self._cluster = cluster
        classes = cluster.pods.classes
        mounting = {
            index: claims
            for index in range(len(classes))
            if (claims := _claims(classes[index].spec, classes[index].namespace))
        }
        self._first: dict[tuple[str, str], dict[int, int]] = defaultdict(dict)
        """For each PVC, the first pod on up to two nodes. That is enough to find a user on any other node."""
        chosen = np.isin(cluster.pods.pod_class, np.array(list(mounting), np.int64))
        for pod in np.flatnonzero(chosen & (cluster.pods.node >= 0)).tolist():
            row = int(cluster.pods.node[pod])
            for key in mounting[int(cluster.pods.pod_class[pod])]:
                first = self._first[key]
                if len(first) < _ROWS:
                    first.setdefault(row, pod)

    def attached_elsewhere(self, pod: PodRecord, node: int) -> tuple[str, PodRecord] | None:
        """Return a PVC of the pod that is in use on a node other than row `node`, and its user, if any.

        The pod must be unassigned or on `node`.
        """
        cluster = self._cluster
        for key in _claims(pod.pod.spec, pod.namespace):
            claim = cluster.objects.find(PersistentVolumeClaim, key[1], key[0])
            modes = claim.spec.access_modes if claim is not None else ()
            if _ONCE not in modes or _SHARED & set(modes):
                continue
            for row, other in self._first.get(key, {}).items():
                if row != node:
                    return key[1], cluster.pods.records[other]
        return None


def _claims(spec: PodSpec, namespace: str) -> list[tuple[str, str]]:
    """Return the claims that a pod names, as namespace and name."""
    sources = (volume.persistent_volume_claim for volume in spec.volumes)
    return [(namespace, source.claim_name) for source in sources if source is not None]
