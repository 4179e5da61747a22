"""VolumeBinding: each PVC needs a bound, matching or provisionable volume that the node can reach."""

from __future__ import annotations

from functools import cached_property

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.cluster_event import Interest
from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import VolumeBindingArgs
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import PluginContext, PreFilterResult, PreScoreResult, Scores
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.scheduler.framework.status import Code, Detail, Status
from kschedctl.control_plane.scheduler.framework.verdicts import Verdicts, first_failures
from kschedctl.control_plane.scheduler.plugins.resource_scoring import broken_linear_function
from kschedctl.control_plane.scheduler.plugins.volume_plugin import VolumePlugin
from kschedctl.control_plane.scheduler.volumes.binding import BindingResult, ConflictReason
from kschedctl.control_plane.scheduler.volumes.claims import claim_class_name
from kschedctl.control_plane.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.control_plane.scheduler.volumes.pod_volumes import (
    PodVolumes,
    UnusableClaim,
    VolumeClaimProblem,
    classify_claims,
)
from kschedctl.control_plane.scheduler.volumes.utilization import utilizations
from kschedctl.objects.go.semantics import quote, round_half_away

REASON_NODE_CONFLICT = "node(s) didn't match PersistentVolume's node affinity"
REASON_BIND_CONFLICT = "node(s) didn't find available persistent volumes to bind"
REASON_NOT_ENOUGH_SPACE = "node(s) did not have enough free storage"
REASON_PV_NOT_EXIST = "node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)"

OBSTACLES_BY_REASON = {
    REASON_NODE_CONFLICT: (ConflictReason.VOLUME_UNREACHABLE,),
    REASON_BIND_CONFLICT: (
        ConflictReason.SELECTED_ELSEWHERE,
        ConflictReason.NOT_PROVISIONED,
        ConflictReason.OUTSIDE_TOPOLOGY,
    ),
    REASON_NOT_ENOUGH_SPACE: (ConflictReason.NOT_ENOUGH_SPACE,),
    REASON_PV_NOT_EXIST: (ConflictReason.VOLUME_MISSING,),
}
"""The failure reasons in upstream order, each with the obstacles that cause it."""

_REASON_BY_OBSTACLE = {obstacle: reason for reason, obstacles in OBSTACLES_BY_REASON.items() for obstacle in obstacles}
_SHAPE_SCALE = 10
"""The factor from shape scores (0 to 10) to node scores (0 to 100)."""


_CAUSE_BY_OBSTACLE = {
    ConflictReason.VOLUME_MISSING: CauseCode.VOLUME_NOT_FOUND,
    ConflictReason.VOLUME_UNREACHABLE: CauseCode.VOLUME_TOPOLOGY,
    ConflictReason.SELECTED_ELSEWHERE: CauseCode.VOLUME_TOPOLOGY,
    ConflictReason.NOT_PROVISIONED: CauseCode.NO_MATCHING_VOLUME,
    ConflictReason.OUTSIDE_TOPOLOGY: CauseCode.VOLUME_TOPOLOGY,
    ConflictReason.NOT_ENOUGH_SPACE: CauseCode.STORAGE_CAPACITY,
}


class _BindingState(Struct, frozen=True, dict=True):
    """A pod's PVCs and their lazily computed binding result for each node."""

    volumes: PodVolumes
    storage: ClusterStorage
    attributes_classes: bool
    """Whether the VolumeAttributesClass feature gate is enabled."""

    @cached_property
    def binding_result(self) -> BindingResult:
        return self.storage.binder.find_pod_volumes(self.volumes, attributes_classes=self.attributes_classes)


STATE_MISSING = "not found"


class VolumeBinding(VolumePlugin[_BindingState, _BindingState]):
    """Searches all nodes at once, and extracts a binding plan for the selected node."""

    spec = PluginSpec(
        name="VolumeBinding",
        points=frozenset(
            {
                ExtensionPoint.PRE_FILTER,
                ExtensionPoint.FILTER,
                ExtensionPoint.PRE_SCORE,
                ExtensionPoint.SCORE,
                ExtensionPoint.RESERVE,
                ExtensionPoint.PRE_BIND,
            }
        ),
        args=VolumeBindingArgs,
        filter_state_missing=STATE_MISSING,
        score_title="Volume",
        ignores_pods=True,
        narrows_to="The pod's volumes are only reachable from",
    )

    def __init__(self, context: PluginContext) -> None:
        super().__init__(context)
        self._attributes_classes = context.gates.enabled("VolumeAttributesClass")
        self._is_filter_enabled = ExtensionPoint.FILTER in context.points
        self._scores_capacity = context.gates.enabled("StorageCapacityScoring")
        shape_points = context.args.shape if context.args is not None else None
        self._is_pre_filter_enabled = ExtensionPoint.PRE_FILTER in context.points
        if self._scores_capacity and not self._is_pre_filter_enabled:
            self.score_state_missing = STATE_MISSING
        self._score_shape = [(point.utilization, point.score * _SHAPE_SCALE) for point in shape_points or ()]

    def interests(self) -> tuple[Interest, ...]:
        """Requeue on changes to PVs, PVCs, StorageClasses, storage capacity and nodes."""
        from kschedctl.control_plane.scheduler.plugins.queueing_hints.volumes import VOLUME_BINDING_INTERESTS

        return VOLUME_BINDING_INTERESTS

    def pre_filter(self, pod: PodRecord, cluster: ClusterState) -> PreFilterResult[_BindingState]:
        """Classify the pod's PVCs. Reject the pod if one is unusable on all nodes, and skip if it has none."""
        storage = ClusterStorage.of(cluster)
        volumes = classify_claims(pod.pod, storage.catalog)
        if isinstance(volumes, UnusableClaim):
            return PreFilterResult(status=Status(Code.UNRESOLVABLE, (_unusable_claim_message(volumes, pod),)))
        return PreFilterResult(self._binding_state(volumes, storage), skip=not volumes)

    def filter(self, state: _BindingState, rows: Rows) -> Verdicts:
        """Reject rows for up to two reasons: one for bound PVCs and one for unbound PVCs."""
        binding_result: BindingResult = state.binding_result
        node_count = rows.cluster.nodes.count
        error_verdicts = [Verdicts.reject(rows.column(mask), Code.ERROR, text) for mask, text in binding_result.errors]
        mask_by_reason = {
            reason: rows.column(binding_result.nodes_with_conflict(node_count, *obstacles))
            for reason, obstacles in OBSTACLES_BY_REASON.items()
        }
        rejected_rows = np.logical_or.reduce(list(mask_by_reason.values()))
        reasons = tuple((mask, reason) for reason, mask in mask_by_reason.items() if mask.any())
        codes = rejected_rows.astype(np.uint8) * np.uint8(Code.UNRESOLVABLE)
        return first_failures(*error_verdicts, Verdicts(codes if reasons else None, reasons))

    def pre_score(self, pod: PodRecord, cluster: ClusterState, feasible: Ints) -> PreScoreResult[_BindingState]:
        """Use the same state as PreFilter. Skip unless storage capacity is scored."""
        if not self._scores_capacity:
            return PreScoreResult(skip=True)
        if not self._is_pre_filter_enabled:
            return PreScoreResult(status=Status(Code.ERROR, (STATE_MISSING,)))
        storage = ClusterStorage.of(cluster)
        volumes = classify_claims(pod.pod, storage.catalog)
        usable_volumes = volumes if isinstance(volumes, PodVolumes) else PodVolumes()
        return PreScoreResult(self._binding_state(usable_volumes, storage))

    def _binding_state(self, volumes: PodVolumes, storage: ClusterStorage) -> _BindingState:
        return _BindingState(volumes, storage, self._attributes_classes)

    def score(self, state: _BindingState, rows: Rows) -> Scores:
        """Average the curve's score for each StorageClass's utilization. Scores are 0 if Filter did not run."""
        if not (self._scores_capacity and self._is_filter_enabled) or state is None or not state.volumes.delayed:
            return np.zeros(len(rows), np.int64)
        row_utilizations = [utilizations(state.binding_result, row) for row in rows.index[rows.present].tolist()]
        score_by_utilization = {used: self._mean_shape_score(used) for used in set(row_utilizations)}
        scores = np.zeros(len(rows), np.int64)
        scores[rows.present] = [score_by_utilization[used] for used in row_utilizations]
        return scores

    def _mean_shape_score(self, percentages: tuple[int, ...]) -> int:
        if not percentages:
            return 0
        shape_scores = broken_linear_function(self._score_shape, np.array(percentages, np.int64))
        return round_half_away(int(shape_scores.sum()) / len(percentages))

    def reserve(self, pod: PodRecord, state: _BindingState, cluster: ClusterState, row: int) -> Status | None:
        """Assume the PV bindings that Filter found, and select the node for PVCs to be provisioned."""
        if self._is_filter_enabled and state is not None and state.volumes.delayed:
            state.storage.reserve(state.binding_result.binding_plan(row, cluster.nodes.names[row]))
        return None

    def unreserve(self, pod: PodRecord, state: _BindingState | None, cluster: ClusterState, row: int) -> None:
        """Revert the assumed bindings."""
        if self._is_filter_enabled and state is not None and state.volumes.delayed:
            state.storage.release(state.binding_result.binding_plan(row, cluster.nodes.names[row]))

    def works_before_binding(self, state: _BindingState | None) -> bool:
        """Return whether any PVC must be bound or provisioned."""
        return state is not None and bool(state.volumes.delayed)

    def detail_inputs(self, state: _BindingState, rows: Rows) -> list[Mask] | None:
        """Return which rows cannot reach each PV, if nothing else rejects any."""
        conflicts = state.binding_result.conflicts
        if {conflict.reason for conflict in conflicts} != {ConflictReason.VOLUME_UNREACHABLE}:
            return None
        return [conflict.mask[rows.index] for conflict in conflicts]

    def details_of(self, state: _BindingState, rows: Rows, index: Ints) -> list[tuple[Detail, ...]]:
        """Return details for many rows, sharing them between nodes that cannot reach the same PVs."""
        if (masks := self.detail_inputs(state, rows)) is None:
            return super().details_of(state, rows, index)
        keys = list(zip(*(mask[index].tolist() for mask in masks), strict=True))
        row_by_key = dict(zip(keys, index.tolist(), strict=True))
        details = {key: self.details(state, rows, row) for key, row in row_by_key.items()}
        return [details[key] for key in keys]

    def details(self, state: _BindingState, rows: Rows, row: int) -> tuple[Detail, ...]:
        """Name the PVC, PV, StorageClass or capacity that blocks the node."""
        from kschedctl.control_plane.scheduler.volumes.messages import (
            capacity_shortfall,
            conflict_group_key,
            describe_conflict,
            volume_location,
        )

        node = int(rows.index[row])
        binder = state.storage.binder
        details = []
        for conflict in (conflict for conflict in state.binding_result.conflicts if conflict.mask[node]):
            requested, free_capacity = capacity_shortfall(conflict, binder, node) or (None, None)
            subject = conflict_group_key(conflict, binder, node)
            text = describe_conflict(conflict, binder, node)
            claim = conflict.claim
            reason = _REASON_BY_OBSTACLE[conflict.reason]
            cause = Cause.of_pvc(
                _CAUSE_BY_OBSTACLE[conflict.reason], claim.namespace, claim.name, claim_class_name(claim)
            )
            found = volume_location(conflict, binder)
            details.append(
                Detail(self.name, reason, subject, text, requested, free_capacity, cause=cause, found=found)
            )
        return tuple(details)


def _unusable_claim_message(unusable_claim: UnusableClaim, pod: PodRecord) -> str:
    """Return upstream's message for an unusable PVC."""
    quoted_claim_name = quote(unusable_claim.use.key.name)
    match unusable_claim.problem:
        case VolumeClaimProblem.MISSING:
            return f"persistentvolumeclaim {quoted_claim_name} not found"
        case VolumeClaimProblem.EPHEMERAL_MISSING:
            return f"waiting for ephemeral volume controller to create the persistentvolumeclaim {quoted_claim_name}"
        case VolumeClaimProblem.LOST:
            volume = quote(unusable_claim.claim.spec.volume_name if unusable_claim.claim is not None else "")
            return f"persistentvolumeclaim {quoted_claim_name} bound to non-existent persistentvolume {volume}"
        case VolumeClaimProblem.DELETED:
            return f"persistentvolumeclaim {quoted_claim_name} is being deleted"
        case VolumeClaimProblem.NOT_OWNER:
            return f"PVC {unusable_claim.use.key} was not created for pod {pod.full_name} (pod is not owner)"
        case VolumeClaimProblem.UNBOUND:
            return "pod has unbound immediate PersistentVolumeClaims"
