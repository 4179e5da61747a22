"""Storage utilization after placing a pod, for scoring."""

from __future__ import annotations

from collections import defaultdict

from kschedctl.control_plane.scheduler.volumes.binding import BindingResult
from kschedctl.control_plane.scheduler.volumes.claims import requested_storage, volume_capacity
from kschedctl.control_plane.scheduler.volumes.provisioning import NO_CAPACITY
from kschedctl.control_plane.scheduler.volumes.static_matching import NO_VOLUME
from kschedctl.objects.go.semantics import truncating_div
from kschedctl.objects.quantity import parse_quantity

MAX_UTILIZATION = 100


def utilizations(binding_result: BindingResult, row: int) -> tuple[int, ...]:
    """Return the utilization percentage of each StorageClass if the pod were placed on a node.

    Statically bound PVs count against their own size. Only if there are none, provisioned volumes count
    against the published capacity for the node.
    """
    requested_by_class: dict[str, int] = defaultdict(int)
    capacity_by_class: dict[str, int] = defaultdict(int)
    for binding in binding_result.static_bindings:
        if binding.volume_by_node[row] != NO_VOLUME:
            volume = binding.pool.volumes[binding.volume_by_node[row]]
            class_name = volume.spec.storage_class_name
            requested_by_class[class_name] += requested_storage(binding.claim).value()
            capacity_by_class[class_name] += volume_capacity(volume).value()
    if not requested_by_class:
        for provision in binding_result.provisions:
            capacity_index = int(provision.options.source[row])
            if provision.mask[row] and provision.options.capacities is not None and capacity_index != NO_CAPACITY:
                class_name = provision.claim.spec.storage_class_name or ""
                requested_by_class[class_name] += requested_storage(provision.claim).value()
                # The last PVC of a StorageClass wins, because upstream assigns here instead of adding.
                raw_capacity = provision.options.capacities[capacity_index].capacity
                capacity_by_class[class_name] = parse_quantity(raw_capacity or 0).value()
    return tuple(_percent(requested, capacity_by_class[name]) for name, requested in requested_by_class.items())


def _percent(requested_bytes: int, capacity_bytes: int) -> int:
    if capacity_bytes == 0 or requested_bytes > capacity_bytes:
        return MAX_UTILIZATION
    return truncating_div(requested_bytes * 100, capacity_bytes)
