"""Fixes for ResourceClaims that cannot be allocated."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.advice.fix_context import FixContext
from kschedctl.advice.fix_generators.claim_sources import ClaimSource, resource_claim_source
from kschedctl.advice.fix_step import FixStep
from kschedctl.advice.json_patch import add_op, remove_op
from kschedctl.objects.dra import ResourceClaim
from kschedctl.scheduler.cache.arrays import Ints
from kschedctl.scheduler.dra.requests import MAX_DEVICES

_MAX_COUNTS: Final = 6


def device_fixes(context: FixContext, rows: Ints) -> Iterator[FixStep]:
    """Request fewer devices, or remove a condition."""
    names = {s.name: s.resource_claim_name for s in context.record.pod.status.resource_claim_statuses}
    for entry in context.spec.resource_claims:
        name = entry.resource_claim_name or names.get(entry.name)
        claim = context.cluster.objects.find(ResourceClaim, name or "", context.record.namespace)
        if claim is not None and claim.status.allocation is None:
            yield from _relax_claim(claim, resource_claim_source(context, entry, claim))


def _relax_claim(claim: ResourceClaim, claim_source: ClaimSource) -> Iterator[FixStep]:
    for index, request in enumerate(claim.spec.devices.requests):
        path = ("spec", "devices", "requests", index, "exactly")
        exact = request.exactly
        if exact is None:
            continue
        label = f"request {request.name} of {claim_source.label}"
        for count in _smaller_counts(exact.count):
            size = round(0.5 + (exact.count - count) / exact.count, 2)
            text = f"Lower {label} from {exact.count} to {count}"
            edits = claim_source.edits(add_op(count, *path, "count"))
            yield FixStep("devices", text, edits, cost_factor=size, dedup_key=f"count of {label}")
        if exact.allocation_mode == "All":
            edits = claim_source.edits(
                add_op("ExactCount", *path, "allocationMode"), add_op(1, *path, "count")
            )
            yield FixStep("devices", f"Lower {label} from all devices to 1", edits)
        if exact.selectors:
            edits = claim_source.edits(remove_op(*path, "selectors"))
            yield FixStep("devices", f"Remove the selectors from {label}", edits)
        if exact.capacity is not None:
            edits = claim_source.edits(remove_op(*path, "capacity"))
            yield FixStep("devices", f"Remove the capacity from {label}", edits)
    if claim.spec.devices.constraints:
        edits = claim_source.edits(remove_op("spec", "devices", "constraints"))
        yield FixStep("devices", f"Remove the constraints from {claim_source.label}", edits)


def _smaller_counts(count: int) -> list[int]:
    """Return the smaller device counts to try, largest first."""
    upper_bound = min(count, MAX_DEVICES + 1)
    return [
        n
        for n in range(upper_bound - 1, 0, -1)
        if n >= upper_bound - _MAX_COUNTS or n in (upper_bound // 2, 1)
    ]
