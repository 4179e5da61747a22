"""Measure how much more of its present mix of pods a pool can take.

Free capacity overstates that, since some of it is in gaps that fit no pod, or on nodes that lack another resource.
Growth in replicas understates it, since one workload's limit ends it. So the pool is filled with pods of the sizes
and node selectors that it has now, in their present proportions, each on the emptiest node that fits. They stand for
any new workloads, so no quota and no rule between pods applies.
"""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Sequence
from typing import Final

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.volumes.unscheduled_claims import pvc_names
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_static_pod
from kschedctl.control_plane.workloads.daemon_set import matches_node
from kschedctl.objects.selectors import required_node_affinity
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.products.placeholder_pods import is_placeholder
from kschedctl.whatif.changes.utilization import PODS, ResourceUsage
from kschedctl.whatif.growth.pools import ATTACHMENTS, free_by_node, pods_on, pool_usage

_NODES_PER_POD_IN_STEP: Final = 32
"""A large pool takes several pods in each step, so that the number of steps does not grow with it."""
_MAX_STEPS: Final = 50_000
_GOLDEN_RATIO: Final = (5**0.5 - 1) / 2
"""Its multiples spread evenly between 0 and 1, so that the single pods do not all have their turn at once."""


class MeasuredRoom(Struct, frozen=True):
    """What still fits in a pool.

    Attributes:
        resource: The resource that is fullest after that.
        amounts: The requests that fit, by resource.
        share: Their fraction of the present requests for `resource`. None if the pool has no pods to copy, in which
            case `amounts` is its free capacity.
    """

    resource: str
    amounts: dict[str, int]
    share: float | None


class _PodSize(Struct, frozen=True):
    """The `count` pods of a pool that have the same requests and can use the same nodes."""

    requests: Ints
    can_use: Mask
    count: int


def measure_room(cluster: ClusterState, nodes: Sequence[str]) -> MeasuredRoom | None:
    """Return the usable room of some nodes, or None if they report no allocatable resources."""
    usage = pool_usage(cluster, nodes)
    if not usage:
        return None
    resources = list(usage)
    free = np.column_stack([free_by_node(cluster, nodes, resource) for resource in resources])
    sizes = _pod_sizes(cluster, nodes, resources)
    if not sizes:
        return MeasuredRoom(resources[0], dict(zip(resources, free.sum(axis=0).tolist(), strict=True)), None)
    amounts = dict(zip(resources, _fill(free, sizes).tolist(), strict=True))

    def fullness(resource: str) -> tuple[float, float]:
        now = usage[resource]
        filled = ResourceUsage(now.requested + amounts[resource], now.allocatable)
        return filled.requested_fraction, now.requested_fraction

    resource = max(resources, key=fullness)
    return MeasuredRoom(resource, amounts, amounts[resource] / max(usage[resource].requested, 1))


def _pod_sizes(cluster: ClusterState, nodes: Sequence[str], resources: Sequence[str]) -> list[_PodSize]:
    """Return the pool's mix, sorted so that the order of the input does not matter."""
    node_objects = [cluster.nodes.objects[cluster.nodes.row_of[name]] for name in nodes]
    masks: dict[str, Mask] = {}
    counts: Counter[tuple[tuple[int, ...], str]] = Counter()
    for record in filter(_is_in_mix, pods_on(cluster, nodes)):
        spec = record.pod_class.spec
        selection = repr((spec.node_selector, required_node_affinity(spec)))
        if selection not in masks:
            masks[selection] = np.array([matches_node(spec, node) for node in node_objects])
        requests = {**record.pod_class.requests, **_attachments_of(record, cluster), PODS: 1}
        counts[tuple(requests.get(name, 0) for name in resources), selection] += 1
    return [
        _PodSize(np.array(amounts), masks[selection], count) for (amounts, selection), count in sorted(counts.items())
    ]


def _is_in_mix(record: PodRecord) -> bool:
    """Leave out the pods that come with each node, and those that need devices, which are not counted here."""
    pod = record.pod
    return not (is_daemon_set_pod(pod) or is_static_pod(pod) or is_placeholder(pod.spec) or pod.spec.resource_claims)


def _attachments_of(record: PodRecord, cluster: ClusterState) -> dict[str, int]:
    attachments: dict[str, int] = {}
    for name in pvc_names(record.pod):
        claim = cluster.objects.find(PersistentVolumeClaim, name, record.namespace)
        volume = cluster.objects.find(PersistentVolume, claim.spec.volume_name) if claim else None
        if volume and volume.spec.csi:
            resource = ATTACHMENTS + volume.spec.csi.driver
            attachments[resource] = attachments.get(resource, 0) + 1
    return attachments


def _fill(free: Ints, sizes: Sequence[_PodSize]) -> Ints:
    """Add pods until those that no longer fit make up half of the mix, and return the added requests.

    `free` has a row for each node, and is used up. The mix is weighed by the resource that it exhausts first.
    """
    totals = np.array([size.requests * size.count for size in sizes])
    scarcest = int(np.argmax(totals.sum(axis=0) / np.maximum(free.sum(axis=0), 1)))
    weights = totals[:, scarcest].tolist()
    fitting_weight = sum(weights)
    blocked_weight = 0
    largest_blocked_single = 0  # it does not count, so that one large pod cannot decide the result
    step_size = max(len(free) // _NODES_PER_POD_IN_STEP, 1)
    turns = [((index + 1) * _GOLDEN_RATIO % 1 * step_size / size.count, index) for index, size in enumerate(sizes)]
    heapq.heapify(turns)
    added: Ints = np.zeros_like(free[0])
    for _ in range(_MAX_STEPS):
        if not turns or blocked_weight - largest_blocked_single > fitting_weight:
            break
        turn, index = heapq.heappop(turns)
        size = sizes[index]
        rows = np.flatnonzero(size.can_use & (free >= size.requests).all(axis=1))
        if len(rows):
            rows = rows[np.argsort(-free[rows, scarcest], kind="stable")[:step_size]]
            free[rows] -= size.requests
            added += len(rows) * size.requests
            heapq.heappush(turns, (turn + len(rows) / size.count, index))
            continue
        fitting_weight -= weights[index]
        blocked_weight += weights[index]
        if size.count == 1:
            largest_blocked_single = max(largest_blocked_single, weights[index])
    return added
