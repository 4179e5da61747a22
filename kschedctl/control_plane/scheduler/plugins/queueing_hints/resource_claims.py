"""Queueing hints for DynamicResources."""

from __future__ import annotations

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.dra.claims import DeviceClaimProblem, resolve_pod_claims
from kschedctl.control_plane.scheduler.dra.node_operations import declares_optional_operations
from kschedctl.control_plane.scheduler.dra.version_rules import DeviceRules
from kschedctl.control_plane.scheduler.framework.cluster_event import Action, ClusterEvent, Interest, Resource
from kschedctl.objects.dra import ResourceClaim


def claim_interests(device_rules: DeviceRules, *, requeue_on_delete: bool) -> tuple[Interest, ...]:
    """Register for claim, DeviceClass, ResourceSlice and node events. `requeue_on_delete` adds claim deletions."""

    def after_claim_change(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
        return _is_schedulable_after_claim_change(event, _resolve_pod_claims(pod, cluster, device_rules))

    def after_pod_change(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
        return _resolve_pod_claims(event.new, cluster, device_rules) is not None

    claim_actions = Action.ADD | Action.UPDATE | (Action.DELETE if requeue_on_delete else Action(0))
    add_or_update = Action.ADD | Action.UPDATE
    node_actions = Action.ADD | Action.UPDATE_NODE_LABEL | Action.UPDATE_NODE_ALLOCATABLE
    return (
        Interest(Resource.NODE, node_actions),
        Interest(Resource.RESOURCE_CLAIM, claim_actions, after_claim_change),
        Interest(Resource.TARGET_POD, Action.UPDATE_POD_GENERATED_RESOURCE_CLAIM, after_pod_change),
        Interest(Resource.DEVICE_CLASS, add_or_update),
        Interest(Resource.RESOURCE_SLICE, add_or_update),
    )


def _node_declares_optional_operations(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
    return declares_optional_operations(event.new) and not declares_optional_operations(event.old)


OPTIONAL_OPERATIONS_INTEREST = Interest(
    Resource.NODE, Action.UPDATE_NODE_DECLARED_FEATURE, _node_declares_optional_operations
)
"""A node starts to declare DRAOptionalNodeOperations."""


def _is_schedulable_after_claim_change(event: ClusterEvent, pod_claims: tuple[ResourceClaim, ...] | None) -> bool:
    """Return whether devices were freed, or one of the pod's claims was added or changed status.

    `pod_claims` holds the pod's claims. It is None if any is missing, in which case only deletions count.
    """
    old_claim: ResourceClaim | None = event.old
    new_claim: ResourceClaim | None = event.new
    if new_claim is None:
        return old_claim is not None and old_claim.status.allocation is not None
    if pod_claims is None:
        return False
    if old_claim is not None and old_claim.status.allocation is not None and new_claim.status.allocation is None:
        return True
    if (new_claim.namespace, new_claim.name) not in {(claim.namespace, claim.name) for claim in pod_claims}:
        return False
    return old_claim is None or old_claim.status != new_claim.status


def _resolve_pod_claims(
    pod: PodRecord, cluster: ClusterState, device_rules: DeviceRules
) -> tuple[ResourceClaim, ...] | None:
    """Return the claims of a pod, or None if one is missing or not its own."""
    from kschedctl.control_plane.scheduler.dra.cluster_devices import ClusterDevices

    claims = {(claim.namespace, claim.name): claim for claim in ClusterDevices.for_cluster(cluster).claims()}
    resolved_claims = resolve_pod_claims(pod.pod, lambda namespace, name: claims.get((namespace, name)), device_rules)
    return None if isinstance(resolved_claims, DeviceClaimProblem) else resolved_claims
