"""Resolution of a pod's `spec.resourceClaims` to ResourceClaim objects."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Literal

from msgspec import Struct

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.dra.version_rules import DeviceRules
from kschedctl.objects.dra import ResourceClaim
from kschedctl.objects.pod import PodResourceClaim
from kschedctl.objects.reporting.upstream_bug import UpstreamBug

ClaimLookup = Callable[[str, str], ResourceClaim | None]
"""A function that looks up a ResourceClaim by namespace and name."""


class DeviceClaimProblem(Struct, frozen=True):
    """The reason a pod cannot be scheduled, either on one node or on any node."""

    code: Literal["unschedulable", "unresolvable", "error"]
    message: str
    upstream_bug: UpstreamBug | None = None
    """The known kube-scheduler bug that caused the problem, if any."""


def unresolvable(text: str) -> DeviceClaimProblem:
    """Return a problem that removing pods does not solve."""
    return DeviceClaimProblem("unresolvable", text)


def resolve_pod_claims(
    pod: AdmittedPod, find_claim: ClaimLookup, rules: DeviceRules, owner_uids: Collection[str] = ()
) -> tuple[ResourceClaim, ...] | DeviceClaimProblem:
    """Return a pod's claims in spec order, or the first problem.

    Args:
        pod: The pod.
        find_claim: Looks up claims in the cluster.
        rules: Version-specific behavior.
        owner_uids: UIDs, in addition to the pod's, that may own its generated claims.
    """
    owner_uids = (pod.uid, *owner_uids)
    claims: list[ResourceClaim] = []
    for pod_claim in pod.spec.resource_claims:
        claim_or_problem = _resolve_entry(pod, pod_claim, find_claim, rules, owner_uids)
        if isinstance(claim_or_problem, DeviceClaimProblem):
            return claim_or_problem
        if claim_or_problem is not None:
            claims.append(claim_or_problem)
    return tuple(claims)


def _resolve_entry(
    pod: AdmittedPod,
    pod_claim: PodResourceClaim,
    find_claim: ClaimLookup,
    rules: DeviceRules,
    owner_uids: Collection[str],
) -> ResourceClaim | DeviceClaimProblem | None:
    """Return the claim of one entry, or None if no claim is needed for it."""
    claim_name = pod_claim.resource_claim_name
    must_check_owner = claim_name is None
    if claim_name is None:
        if pod_claim.resource_claim_template_name is None:
            error_prefix = f'pod "{pod.full_name}", spec.resourceClaim "{pod_claim.name}"'
            return unresolvable(f"{error_prefix}: none of the supported fields are set")
        status = next((status for status in pod.status.resource_claim_statuses if status.name == pod_claim.name), None)
        if status is None:
            return unresolvable(f'pod "{pod.full_name}": ResourceClaim not created yet')
        if status.resource_claim_name is None:
            return None
        claim_name = status.resource_claim_name
    claim = find_claim(pod.namespace, claim_name)
    if claim is None:
        return unresolvable(f'could not find ResourceClaim "{pod.namespace}/{claim_name}"')
    if claim.metadata.deletion_timestamp is not None:
        return unresolvable(f'resourceclaim "{claim.name}" is being deleted')
    controller = claim.metadata.controller
    if must_check_owner and (controller is None or controller.uid not in owner_uids):
        owner_kind = "Pod" if rules.capitalizes_owner_error else "pod"
        owner_text = f"{owner_kind} {pod.full_name} ({owner_kind} is not owner)"
        return unresolvable(f"ResourceClaim {claim.full_name} was not created for {owner_text}")
    return claim
