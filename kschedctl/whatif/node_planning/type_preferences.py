"""Which node types a search prefers if prices do not decide: few types, and small nodes."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from kschedctl.control_plane.autoscaling.instance_types.labels import ClusterLabels
from kschedctl.control_plane.scheduler.cache.arrays import Floats
from kschedctl.control_plane.scheduler.cache.resource_index import CPU, EPHEMERAL_STORAGE, MEMORY
from kschedctl.objects.node import Node
from kschedctl.objects.well_known import ARCH
from kschedctl.whatif.node_planning.lower_bound import PackingProblem


def fewest_types(problem: PackingProblem) -> list[int | None]:
    """Return limits that leave only the first types needed to fit every pod, since one pool is easiest to grow."""
    fits = np.array([problem.most[:, problem.shape == shape].any(axis=1) for shape in range(len(problem.limit))])
    limits: list[int | None] = [0] * len(problem.limit)
    while fits.any():
        shape = int((fits @ problem.count).argmax())
        limits[shape] = problem.limit[shape]
        fits = fits & ~fits[shape]
    return limits


def node_size_ranks(new_nodes: Sequence[Node], node_capacity: Floats, existing_nodes: Sequence[Node]) -> Floats:
    """Rank nodes from 0 to 1 by size. New architectures rank last, because images may not run on them."""
    known_architectures = ClusterLabels(existing_nodes).architectures or ("amd64",)
    architectures = [node.metadata.labels.get(ARCH, known_architectures[0]) for node in new_nodes]
    is_new_architecture = np.array([architecture not in known_architectures for architecture in architectures])
    # One core weighs as much as 8Gi of memory, and any device as much as 16 cores.
    node_size = (
        node_capacity[:, CPU] / 1000
        + node_capacity[:, MEMORY] / 2**33
        + 16 * node_capacity[:, EPHEMERAL_STORAGE + 1 : -1].clip(0, 8).sum(axis=1)
    )
    return np.asarray((node_size / node_size.max(initial=1) + is_new_architecture) / 2)
