"""DynamicResources: every ResourceClaim of the pod must be allocated or allocatable on the node.

Most pods have no claims and most clusters no DeviceClasses, so the allocator is imported lazily to keep
startup fast.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.cluster_event import Interest
from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import DynamicResourcesArgs
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.normalize_score import default_normalize_score
from kschedctl.control_plane.scheduler.framework.placement import GroupPostFilterResult, PodGroupInfo
from kschedctl.control_plane.scheduler.framework.plugin import (
    MISSING_STATE,
    Plugin,
    PluginContext,
    PreFilterResult,
    PreScoreResult,
    Scores,
)
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.scheduler.framework.status import Background, Code, Detail, Status
from kschedctl.control_plane.scheduler.framework.verdicts import Verdicts
from kschedctl.objects.dra import DeviceClass

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.plugins.dra_claims import DeviceClaims

from kschedctl.control_plane.scheduler.plugins.signatures import SignatureFragments

STATE_MISSING = "not found"
NO_CLAIMS_TO_DEALLOCATE = "no new claims to deallocate"


class DynamicResources(Plugin[Any, Any]):
    """Delegates to `DeviceClaims` if the pod has claims or the cluster has DeviceClasses."""

    spec = PluginSpec(
        name="DynamicResources",
        points=frozenset(
            {
                ExtensionPoint.PRE_ENQUEUE,
                ExtensionPoint.PRE_FILTER,
                ExtensionPoint.FILTER,
                ExtensionPoint.POST_FILTER,
                ExtensionPoint.SCORE,
                ExtensionPoint.RESERVE,
                ExtensionPoint.PRE_BIND,
                ExtensionPoint.POD_GROUP_POST_FILTER,
            }
        ),
        args=DynamicResourcesArgs,
        filter_state_missing=STATE_MISSING,
        score_title="Devices",
        narrows_to="The pod's devices are only reachable from",
    )

    def __init__(self, context: PluginContext) -> None:
        super().__init__(context)
        if ExtensionPoint.PRE_FILTER not in context.points:
            self.score_state_missing = STATE_MISSING  # there is no PreScore: Score reads the PreFilter state

    @cached_property
    def _device_claims(self) -> DeviceClaims:
        from kschedctl.control_plane.scheduler.plugins.dra_claims import DeviceClaims

        return DeviceClaims(self.name, self.context)

    def _may_need_devices(self, pod: PodRecord, cluster: ClusterState) -> bool:
        """Return whether the pod has claims, or might ask for an extended resource that devices back."""
        return bool(pod.pod.spec.resource_claims) or bool(cluster.objects.all(DeviceClass))

    def signature(self, pod: PodRecord, cluster: ClusterState) -> SignatureFragments | None:
        """Return an empty signature, or None for a pod with claims, which cannot be batched."""
        return None if pod.pod.spec.resource_claims else {}

    def interests(self) -> tuple[Interest, ...]:
        """Requeue on changes to ResourceClaims, DeviceClasses, ResourceSlices and nodes."""
        from kschedctl.control_plane.scheduler.plugins.queueing_hints.resource_claims import (
            OPTIONAL_OPERATIONS_INTEREST,
            claim_interests,
        )

        version_behavior = self.context.facts
        interests = claim_interests(version_behavior.devices, requeue_on_delete=version_behavior.deleted_claims_wake)
        features_requeue = version_behavior.devices.declared_features_requeue
        if features_requeue and self.context.gates.enabled("DRAOptionalNodeOperations"):
            return (*interests, OPTIONAL_OPERATIONS_INTEREST)
        return interests

    def pre_enqueue(self, pod: PodRecord, cluster: ClusterState) -> str | None:
        """Gate the pod until all its ResourceClaims exist and have the right owner."""
        return self._device_claims.pre_enqueue(pod, cluster) if pod.pod.spec.resource_claims else None

    def pre_filter(self, pod: PodRecord, cluster: ClusterState) -> PreFilterResult[Any]:
        """Compute the claims. Skip if the pod needs none."""
        if not self._may_need_devices(pod, cluster):
            return PreFilterResult(skip=True)
        return self._device_claims.pre_filter(pod, cluster)

    def filter(self, state: Any, rows: Rows) -> Verdicts:
        """Reject rows that lack the requested devices or cannot access the allocated ones."""
        return self._device_claims.filter(state, rows)

    def post_filter(self, pod: PodRecord, state: Any, cluster: ClusterState) -> Status | None:
        """Report whether a claim can be deallocated. Fail with `not found` if this PreFilter did not run."""
        if state is MISSING_STATE:
            return Status(Code.ERROR, (STATE_MISSING,))
        if not self._may_need_devices(pod, cluster):
            reasons = (NO_CLAIMS_TO_DEALLOCATE,) if self.context.facts.deallocation_is_told else ()
            return Status(Code.UNSCHEDULABLE, reasons)
        return self._device_claims.post_filter(pod, state, cluster)

    def carry_out(self, pod: PodRecord, state: Any, cluster: ClusterState) -> bool:
        """Deallocate the claim that PostFilter chose, one claim per call."""
        return self._may_need_devices(pod, cluster) and self._device_claims.apply_deallocation(pod, state, cluster)

    def group_post_filter(
        self, group: PodGroupInfo, members: Sequence[tuple[PodRecord, Any]], cluster: ClusterState
    ) -> GroupPostFilterResult | None:
        """Deallocate claims for an unschedulable group, unless it is composite or has a topology constraint.

        Fail with `not found` if this plugin's PreFilter ran for no member.
        """
        if group.is_composite or group.topology_key is not None:
            return None
        if all(state is MISSING_STATE for _, state in members):
            return GroupPostFilterResult(Status(Code.ERROR, ("not found",)), lambda: None)
        return self._device_claims.group_post_filter(group, members, cluster)

    def pre_score(self, pod: PodRecord, cluster: ClusterState, feasible: Ints) -> PreScoreResult[Any]:
        """Use the same state as PreFilter."""
        if not self._may_need_devices(pod, cluster):
            return PreScoreResult()
        return self._device_claims.pre_score(pod, cluster, feasible)

    def score(self, state: Any, rows: Rows) -> Scores | Status:
        """Favor nodes that satisfy earlier `firstAvailable` alternatives. Scores are 0 without claims."""
        return np.zeros(len(rows), np.int64) if state is None else self._device_claims.score(state, rows)

    def normalize(self, state: Any, scores: Scores, feasible: Ints) -> Scores:
        """Scale scores so that the best is 100."""
        return default_normalize_score(scores)

    def reserve(self, pod: PodRecord, state: Any, cluster: ClusterState, row: int) -> Status | None:
        """Check that Filter found devices for all claims."""
        return None if state is None else self._device_claims.reserve(pod, state, cluster, row)

    def unreserve(self, pod: PodRecord, state: Any, cluster: ClusterState, row: int) -> None:
        """Restore the claims to their state before the pod was reserved."""
        if state is not None:
            self._device_claims.unreserve(pod, state, cluster)

    def reserve_unfiltered(self, pod: PodRecord, state: Any) -> Status | None:
        """Fail if claims are pending, because Filter never searched this node."""
        return None if state is None else self._device_claims.reserve_unfiltered(state)

    def pre_bind(self, pod: PodRecord, state: Any, cluster: ClusterState, row: int) -> Status | None:
        """Allocate the claims and reserve them for the pod."""
        return None if state is None else self._device_claims.pre_bind(pod, state, cluster, row)

    def works_before_binding(self, state: Any) -> bool:
        """Return whether there are claims to update."""
        return state is not None

    def pre_filter_cause(self, pod: PodRecord, cluster: ClusterState) -> Cause:
        """Attribute the rejection to the pod's ResourceClaims."""
        return Cause(CauseCode.DEVICES)

    def details(self, state: Any, rows: Rows, row: int) -> tuple[Detail, ...]:
        """Explain which devices each request could use and why the others were rejected."""
        return () if state is None else self._device_claims.details(state, rows, row)

    def background(
        self, pod: PodRecord, cluster: ClusterState, state: Any, feasible: Ints | None
    ) -> tuple[Background, ...]:
        """Return the devices that each request would get."""
        return () if state is None else self._device_claims.background(pod, cluster, state, feasible)
