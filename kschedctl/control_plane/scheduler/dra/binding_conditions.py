"""Device binding conditions, which report whether allocated devices are ready to use."""

from __future__ import annotations

from enum import Enum

from kschedctl.control_plane.scheduler.cache.start_times import NO_START_TIME, parse_start_time
from kschedctl.objects.dra import AllocatedDeviceStatus, DeviceAllocationResult, ResourceClaim


class Readiness(Enum):
    """The state of a claim's binding conditions."""

    READY = "ready"
    WAITING = "waiting"
    FAILED = "failed"


def claim_readiness(claim: ResourceClaim) -> Readiness:
    """Evaluate the binding conditions of an allocated claim's devices, in result order."""
    allocation = claim.status.allocation
    for result in allocation.devices.results if allocation is not None else ():
        if not result.binding_conditions:
            continue
        status = next((status for status in claim.status.devices if _is_same_device(status, result)), None)
        if status is None:
            return Readiness.WAITING
        true_conditions = {condition.type for condition in status.conditions if condition.status == "True"}
        if true_conditions.intersection(result.binding_failure_conditions):
            return Readiness.FAILED
        if not true_conditions.issuperset(result.binding_conditions):
            return Readiness.WAITING
    return Readiness.READY


def is_claim_timed_out(claim: ResourceClaim, timeout: int, now: int | None) -> bool:
    """Return whether a claim has waited longer than `timeout` nanoseconds. False if `now` is unknown."""
    allocation = claim.status.allocation
    if allocation is None or now is None:
        return False
    if not any(result.binding_conditions for result in allocation.devices.results):
        return False
    allocated_at = parse_start_time(allocation.allocation_timestamp)
    return allocated_at != NO_START_TIME and allocated_at + timeout < now


def _is_same_device(status: AllocatedDeviceStatus, result: DeviceAllocationResult) -> bool:
    return (status.driver, status.pool, status.device) == (result.driver, result.pool, result.device)
