"""ImageLocality: favors nodes that already have the pod's images."""

from __future__ import annotations

import numpy as np
import numpy.typing as npt

from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.rows import Rows
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.extension_points import ExtensionPoint
from kschedctl.framework.plugin import Plugin, PreScoreResult, Scores
from kschedctl.framework.plugin_spec import PluginSpec, Reads
from kschedctl.framework.scoring import MAX_SCORE
from kschedctl.framework.versions import ImageVolumes
from kschedctl.objects.pod import PodSpec
from kschedctl.plugins.signatures import Fragments

_MIB = 1024 * 1024
_LOW = 23 * _MIB
_HIGH_PER_CONTAINER = 1000 * _MIB


class ImageLocality(Plugin[None, npt.NDArray[np.int64]]):
    """Scores by the total size of present images, each scaled by the fraction of nodes that have it."""

    spec = PluginSpec(
        name="ImageLocality",
        points=frozenset({ExtensionPoint.SCORE}),
        reads=Reads.NODES,
        score_title="Image",
    )

    def signature(self, pod: PodRecord, cluster: ClusterState) -> Fragments:
        """Return the images of all containers."""
        return {"ImageNames": sorted(set(images_of(pod.pod.spec, ImageVolumes.IGNORED)))}

    def pre_score(
        self, pod: PodRecord, cluster: ClusterState, feasible: npt.NDArray[np.int64]
    ) -> PreScoreResult[npt.NDArray[np.int64]]:
        """Compute scores of all nodes, int64 (N,)."""
        spec = pod.pod.spec
        nodes, there, volumes = cluster.nodes, cluster.present, self.context.facts.image_volumes
        spreads = [spread for name in images_of(spec, volumes) if (spread := nodes.images.get(name))]
        present, met = np.zeros(nodes.count, np.int64), bool(spreads)
        is_exact = all(spread.known_counts is None for spread in spreads)
        if is_exact and sum(abs(spread.size) * len(spread.rows) for spread in spreads) < _LOW * there.count:
            return PreScoreResult(present, counts_nodes=met)  # the usual case: too few nodes have the images
        for spread in spreads:
            if held := (spread if there.all else spread.among(there.mask)):
                present[held.rows] += held.spread_size(there.count)
        holders = len(spec.init_containers) + len(spec.containers)
        if volumes is ImageVolumes.COUNTED:
            holders += len(image_volumes(spec))
        high = _HIGH_PER_CONTAINER * holders
        if high <= _LOW:
            return PreScoreResult(np.zeros(nodes.count, np.int64), counts_nodes=met)
        clamped = np.minimum(np.maximum(present, _LOW), high)
        return PreScoreResult(MAX_SCORE * (clamped - _LOW) // (high - _LOW), counts_nodes=met)

    def score(self, state: npt.NDArray[np.int64], rows: Rows) -> Scores:
        """Return the score of each row."""
        return np.zeros(len(rows), np.int64) if rows.emptied else np.asarray(rows.column(state))

    def score_gap(
        self, pod: PodRecord, cluster: ClusterState, feasible: npt.NDArray[np.int64], row: int, other: int
    ) -> str:
        """Return the images that only one of the nodes holds."""
        parts = []
        for name in dict.fromkeys(images_of(pod.pod.spec, self.context.facts.image_volumes)):
            spread = cluster.nodes.images.get(name)
            holding = [
                cluster.nodes.names[r] for r in (row, other) if spread is not None and r in spread.rows
            ]
            if len(holding) == 1:
                parts.append(f"{holding[0]} already has {name}")
        return "; ".join(parts)


def images_of(spec: PodSpec, volumes: ImageVolumes) -> list[str]:
    """Return the images of a pod by their names on nodes; an image that is used twice counts twice."""
    names = [c.image for c in (*spec.init_containers, *spec.containers)]
    if volumes is not ImageVolumes.IGNORED:
        names += image_volumes(spec)
    return [_normalized(name) for name in names]


def image_volumes(spec: PodSpec) -> list[str]:
    """Return the images that a pod mounts as volumes, as its spec names them."""
    return [volume.image.reference for volume in spec.volumes if volume.image is not None]


def _normalized(name: str) -> str:
    """Append `:latest` if the name has no tag, that is, no colon after the last slash."""
    return name if name.rfind(":") > name.rfind("/") else f"{name}:latest"
