"""Find the most common pod sizes, which determine whether free capacity is usable."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_static_pod


class PodSize(Struct, frozen=True):
    """A pod size.

    Attributes:
        requests: The nonzero requests of one pod, in the scheduler's units, sorted by resource.
        pods: The number of pods of this size.
    """

    requests: Mapping[str, int]
    pods: int


def common_bound_pod_sizes(cluster: ClusterState, max_sizes: int) -> list[PodSize]:
    """Return the most common sizes of bound pods, ignoring DaemonSet pods and static pods."""
    pod_records = cluster.pods.records
    bound_pods = (pod_records[pod] for pod in np.flatnonzero(cluster.pods.node >= 0).tolist())
    records = (record for record in bound_pods if not is_daemon_set_pod(record.pod) and not is_static_pod(record.pod))
    return most_common_sizes(records, max_sizes)


def most_common_sizes(pods: Iterable[PodRecord], max_sizes: int) -> list[PodSize]:
    """Return the most common sizes of some pods. Ties are in order of appearance."""
    pod_count_by_size: Counter[tuple[tuple[str, int], ...]] = Counter()
    for demand, pod_count in Counter([pod_record.pod_class.demand for pod_record in pods]).items():
        pod_count_by_size[tuple(sorted(request for request in demand.requests.items() if request[1] > 0))] += pod_count
    return [
        PodSize(dict(request_items), pod_count)
        for request_items, pod_count in pod_count_by_size.most_common()
        if request_items
    ][:max_sizes]
