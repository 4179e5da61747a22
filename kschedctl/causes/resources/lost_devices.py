"""Find the devices that a driver has stopped publishing."""

from __future__ import annotations

from collections.abc import Iterable

from kschedctl.objects.dra import ResourceClaim, ResourceSlice


def lost_devices(source: ResourceSlice, slices: Iterable[ResourceSlice], claims: Iterable[ResourceClaim]) -> list[str]:
    """Return the devices in the pool of `source` that are allocated to a claim, but that no slice lists."""
    pool = (source.spec.driver, source.spec.pool.name)
    specs = (other.spec for other in slices if (other.spec.driver, other.spec.pool.name) == pool)
    published = {device.name for spec in specs for device in spec.devices}
    allocations = (claim.status.allocation for claim in claims if claim.status.allocation)
    results = (result for allocation in allocations for result in allocation.devices.results)
    return sorted({result.device for result in results if (result.driver, result.pool) == pool} - published)
