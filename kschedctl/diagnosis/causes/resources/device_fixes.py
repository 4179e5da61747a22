"""Propose asking for less in a ResourceClaim that cannot be allocated.

For a claim of four GPUs with a selector, the candidates ask for three, two or one GPU, or drop the selector. If the
claim was generated from a ResourceClaimTemplate, the candidates edit the template.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.dra.requests import MAX_DEVICES
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep
from kschedctl.diagnosis.causes.steps.context import FixContext
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.volumes.claim_sources import ClaimSource, resource_claim_source
from kschedctl.objects.dra import ResourceClaim
from kschedctl.objects.patches.json_patch import add_op, remove_op

_MAX_CONSECUTIVE_COUNTS: Final = 6


def device_fixes(context: FixContext, node_rows: Ints) -> Iterator[CandidateStep]:
    """Yield candidates for each unallocated ResourceClaim of the pod. The candidates are the same for all nodes."""
    generated_claim_names = {
        status.name: status.resource_claim_name for status in context.record.pod.status.resource_claim_statuses
    }
    for pod_claim in context.spec.resource_claims:
        claim_name = pod_claim.resource_claim_name or generated_claim_names.get(pod_claim.name)
        claim = context.cluster.objects.find(ResourceClaim, claim_name or "", context.record.namespace)
        if claim is not None and claim.status.allocation is None:
            yield from _relax_claim(claim, resource_claim_source(context, pod_claim, claim))


def _relax_claim(claim: ResourceClaim, claim_source: ClaimSource) -> Iterator[CandidateStep]:
    """Yield candidates that each lower one device count, or remove selectors, a capacity request or constraints."""
    for request_index, request in enumerate(claim.spec.devices.requests):
        request_path = ("spec", "devices", "requests", request_index, "exactly")
        exact_request = request.exactly
        if exact_request is None:
            continue
        request_label = f"request {request.name} of {claim_source.label}"
        for device_count in _smaller_counts(exact_request.count):
            cost_factor = round(0.5 + (exact_request.count - device_count) / exact_request.count, 2)
            fix_text = f"Lower {request_label} from {exact_request.count} to {device_count}"
            edits = claim_source.edits(add_op(device_count, *request_path, "count"))
            yield CandidateStep(
                FixKind.DEVICES, fix_text, edits, cost_factor=cost_factor, dedup_key=f"count of {request_label}"
            )
        if exact_request.allocation_mode == "All":
            edits = claim_source.edits(
                add_op("ExactCount", *request_path, "allocationMode"), add_op(1, *request_path, "count")
            )
            yield CandidateStep(FixKind.DEVICES, f"Lower {request_label} from all devices to 1", edits)
        if exact_request.selectors:
            edits = claim_source.edits(remove_op(*request_path, "selectors"))
            yield CandidateStep(FixKind.DEVICES, f"Remove the selectors from {request_label}", edits)
        if exact_request.capacity is not None:
            edits = claim_source.edits(remove_op(*request_path, "capacity"))
            yield CandidateStep(FixKind.DEVICES, f"Remove the capacity from {request_label}", edits)
    if claim.spec.devices.constraints:
        edits = claim_source.edits(remove_op("spec", "devices", "constraints"))
        yield CandidateStep(FixKind.DEVICES, f"Remove the constraints from {claim_source.label}", edits)


def _smaller_counts(device_count: int) -> list[int]:
    """Return the smaller device counts to try, the largest first: the next few counts, half the count, and 1."""
    upper_bound = min(device_count, MAX_DEVICES + 1)
    return [
        count
        for count in range(upper_bound - 1, 0, -1)
        if count >= upper_bound - _MAX_CONSECUTIVE_COUNTS or count in (upper_bound // 2, 1)
    ]
