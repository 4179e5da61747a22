"""Find the DRA devices that a driver has stopped publishing.

If a ResourceClaim holds gpu-3 of a pool, but the pool's ResourceSlices list only gpu-0 to gpu-2, then gpu-3 is lost.
"""

from __future__ import annotations

from collections.abc import Iterable

from kschedctl.objects.dra import ResourceClaim, ResourceSlice


def lost_devices(source: ResourceSlice, slices: Iterable[ResourceSlice], claims: Iterable[ResourceClaim]) -> list[str]:
    """Return the devices in the pool of `source` that are allocated to a claim, but that no slice lists."""
    pool = (source.spec.driver, source.spec.pool.name)
    published = set[str]()
    for resource_slice in slices:
        if (resource_slice.spec.driver, resource_slice.spec.pool.name) == pool:
            published.update(device.name for device in resource_slice.spec.devices)
    allocated = set[str]()
    for claim in claims:
        if claim.status.allocation:
            results = claim.status.allocation.devices.results
            allocated.update(result.device for result in results if (result.driver, result.pool) == pool)
    return sorted(allocated - published)
