"""Find the most common pod sizes, which determine whether free capacity is usable."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping

import numpy as np
from msgspec import Struct

from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.workloads.controllers import is_daemon, is_static


class PodSize(Struct, frozen=True):
    """A pod size.

    Attributes:
        requests: The nonzero requests of one pod, in the scheduler's units.
        pods: The number of pods of this size.
    """

    requests: Mapping[str, int]
    pods: int


def common_sizes(cluster: ClusterState, most: int) -> list[PodSize]:
    """Return the most common sizes of bound pods, ignoring DaemonSet pods and static pods."""
    records = cluster.pods.records
    placed = (records[pod] for pod in np.flatnonzero(cluster.pods.node >= 0).tolist())
    return sizes_of((one for one in placed if not is_daemon(one.pod) and not is_static(one.pod)), most)


def sizes_of(pods: Iterable[PodRecord], most: int) -> list[PodSize]:
    """Return the most common sizes of some pods. Ties are in order of appearance."""
    sizes: Counter[tuple[tuple[str, int], ...]] = Counter()
    for demand, count in Counter([record.pod_class.demand for record in pods]).items():
        sizes[tuple(sorted(request for request in demand.requests.items() if request[1] > 0))] += count
    return [PodSize(dict(size), count) for size, count in sizes.most_common() if size][:most]
