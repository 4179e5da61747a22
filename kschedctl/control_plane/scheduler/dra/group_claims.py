"""Claims that the members of a group share."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import Struct

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.dra.claim_tracker import ClaimTracker
from kschedctl.objects.dra import ResourceClaim, ResourceClaimConsumer
from kschedctl.objects.pod import PodResourceClaim
from kschedctl.objects.pod_groups import PodGroup


class GroupClaims(Struct, frozen=True):
    """A PodGroup's view of its shared ResourceClaims."""

    group: PodGroup

    @property
    def uid(self) -> str:
        """`metadata.uid`, or `namespace/name` if unset."""
        return self.group.metadata.uid or self.group.full_name

    @property
    def consumer(self) -> ResourceClaimConsumer:
        """The `status.reservedFor` entry that reserves a claim for the whole pod group."""
        return ResourceClaimConsumer(
            api_group="scheduling.k8s.io", resource="podgroups", name=self.group.name, uid=self.uid
        )

    def shares_claim(self, pod_claim: PodResourceClaim) -> bool:
        """Return whether the claim of a pod's entry belongs to the group: the group has the same entry."""
        return pod_claim in self.group.spec.resource_claims

    def claims(self, ledger: ClaimTracker) -> Iterator[ResourceClaim]:
        """Yield the group's existing claims, in spec order."""
        statuses = self.group.status.resource_claim_statuses
        generated_names = {status.name: status.resource_claim_name for status in statuses}
        for group_claim in self.group.spec.resource_claims:
            claim_name = group_claim.resource_claim_name or generated_names.get(group_claim.name)
            claim = None if claim_name is None else ledger.find(self.group.namespace, claim_name)
            owner = None if claim is None else claim.metadata.controller
            if claim is None or (group_claim.resource_claim_name is None and (owner is None or owner.uid != self.uid)):
                continue
            yield claim

    def first_reserved_claim(self, ledger: ClaimTracker) -> ResourceClaim | None:
        """Return the first claim that is allocated, not in flight, and reserved for the group."""
        for claim in self.claims(ledger):
            is_reserved = any(consumer.uid == self.uid for consumer in claim.status.reserved_for)
            is_in_flight = (claim.namespace, claim.name) in ledger.in_flight
            is_allocated = claim.status.allocation is not None and not is_in_flight
            if is_allocated and is_reserved:
                return claim
        return None


def pod_consumer(pod: AdmittedPod) -> ResourceClaimConsumer:
    """Return the entry with which a claim is reserved for a pod."""
    return ResourceClaimConsumer(resource="pods", name=pod.name, uid=pod.uid)
