"""The ResourceSlices of a node that has the same devices as another."""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.objects.dra import ResourceSlice


def copy_resource_slice(device_slice: ResourceSlice, old_node: str, new_node: str) -> ResourceSlice:
    """Copy a ResourceSlice for another node, with a pool name unique to that node."""
    pool = device_slice.spec.pool
    pool = replace(pool, name=new_node if pool.name == old_node else f"{pool.name}-{new_node}")
    return replace(
        device_slice,
        metadata=replace(device_slice.metadata, name=f"{device_slice.name}-{new_node}", uid=""),
        spec=replace(device_slice.spec, node_name=new_node, pool=pool),
    )
