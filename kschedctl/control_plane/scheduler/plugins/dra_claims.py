"""The implementation of DynamicResources for pods that may need devices."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np
import numpy.typing as npt
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_demand import PodDemand
from kschedctl.control_plane.scheduler.cache.pod_group_members import GroupMembers, pod_group_key
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.dra.claim_tracker import ClaimTracker
from kschedctl.control_plane.scheduler.dra.claims import DeviceClaimProblem, resolve_pod_claims
from kschedctl.control_plane.scheduler.dra.cluster_devices import ClusterDevices
from kschedctl.control_plane.scheduler.dra.explain import devices_on_node, explain_rejection
from kschedctl.control_plane.scheduler.dra.features import features_from_gates
from kschedctl.control_plane.scheduler.dra.group_claims import GroupClaims
from kschedctl.control_plane.scheduler.dra.node_allocatable import ClaimStatuses
from kschedctl.control_plane.scheduler.dra.pod_claims import (
    BINDING_TIMEOUT,
    NodeFilterResult,
    NodeFit,
    NodeRejection,
    pre_filter,
    score,
)
from kschedctl.control_plane.scheduler.dra.reserve_and_bind import (
    Deallocation,
    apply_deallocation,
    bind_claims,
    plan_group_deallocation,
    plan_group_unreserve,
    post_filter,
    reserve,
)
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.placement import GroupPostFilterResult, PodGroupInfo
from kschedctl.control_plane.scheduler.framework.plugin import (
    NoState,
    PluginContext,
    PreFilterResult,
    PreScoreResult,
    Scores,
    wanted_rows,
)
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.scheduler.framework.status import Background, BackgroundPhase, Cell, Code, Detail, Status
from kschedctl.control_plane.scheduler.framework.verdicts import PASS, Reason, Verdicts
from kschedctl.control_plane.scheduler.framework.versions import GroupCycle
from kschedctl.control_plane.scheduler.plugins.allocatable_groups import AllocatableGroupCache
from kschedctl.control_plane.scheduler.plugins.dra_cycle_state import DeviceClaimState
from kschedctl.control_plane.scheduler.plugins.dra_node_resources import (
    Rejection,
    check_node_resources,
    describe_claim_usage,
    status_with_devices,
)
from kschedctl.control_plane.scheduler.plugins.dra_node_selectors import NodeSelectorCache
from kschedctl.objects.node import Node
from kschedctl.objects.pod_groups import PodGroup
from kschedctl.objects.pods.pod_requests import pod_requests

GROUP_CLAIMS_FREED = "deallocation and deletion of ResourceClaims completed"

_CODE_BY_NAME = {"unschedulable": Code.UNSCHEDULABLE, "unresolvable": Code.UNRESOLVABLE, "error": Code.ERROR}


class DeviceClaims:
    """Runs the device search for DynamicResources, once per set of equivalent nodes."""

    def __init__(self, name: str, context: PluginContext) -> None:
        self.name = name
        self.context = context
        self._features = features_from_gates(context.gates.enabled, context.facts.devices)
        self._allocatable_cache = AllocatableGroupCache()
        self._selector_cache = NodeSelectorCache()
        binding_timeout = None if context.args is None else context.args.binding_timeout
        self._binding_timeout: int = BINDING_TIMEOUT if binding_timeout is None else binding_timeout
        self._is_filter_enabled = ExtensionPoint.FILTER in context.points

    def pre_enqueue(self, pod: PodRecord, cluster: ClusterState) -> str | None:
        """Gate the pod until all its ResourceClaims exist and have the right owner."""
        if not pod.pod.spec.resource_claims:
            return None
        group = self._group_claims(pod, cluster)
        owner_uids = () if group is None else (group.uid,)
        claims = resolve_pod_claims(pod.pod, self._claim_tracker(cluster).find, self._features.rules, owner_uids)
        return claims.message if isinstance(claims, DeviceClaimProblem) else None

    def pre_filter(self, pod: PodRecord, cluster: ClusterState) -> PreFilterResult[DeviceClaimState]:
        """Compute the claims. Skip if the pod needs none."""
        tracker = self._claim_tracker(cluster)
        claims = pre_filter(
            pod.pod,
            _pod_requests(pod, cluster),
            tracker,
            self._group_claims(pod, cluster),
            in_flight_anywhere=self.context.facts.group_cycle is GroupCycle.OF_MEMBERS,
        )
        if claims is None:
            return PreFilterResult(skip=True)
        if isinstance(claims, DeviceClaimProblem):
            return PreFilterResult(status=_problem_status(claims))
        state = DeviceClaimState(
            claims, tracker, self._allocatable_cache, self._selector_cache, cluster.looked_at, self._binding_timeout
        )
        return PreFilterResult(state)

    def filter(self, state: DeviceClaimState, rows: Rows) -> Verdicts:
        """Reject rows that lack the requested devices or cannot access the allocated ones."""
        if self._features.node_allocatable:
            return self._filter_with_node_resources(state, rows)
        status_codes = np.zeros(len(rows), np.uint8)
        mask_by_reason: dict[Reason, Mask] = {}

        def row_reason(row: int) -> str:
            return state.rejection_reason(rows.node(row))

        for row_group, node_result in state.evaluate_rows(rows, wanted_rows(np.ones(len(rows), bool), rows.wanted)):
            if isinstance(node_result, NodeFit):
                continue
            if rows.undecided is None or rows.undecided[row_group].any():
                state.unavailable_claims.update(node_result.unavailable_claims)
            status_codes[row_group] = _CODE_BY_NAME[node_result.problem.code]
            reason = row_reason if node_result.is_node_specific else node_result.problem.message
            mask_by_reason.setdefault(reason, np.zeros(len(rows), bool))[row_group] = True
        return _verdicts(status_codes, mask_by_reason)

    def _filter_with_node_resources(self, state: DeviceClaimState, rows: Rows) -> Verdicts:
        """Filter node by node when devices consume node resources, since that depends on each node's pods."""
        status_codes = np.zeros(len(rows), np.uint8)
        mask_by_reason: dict[Reason, Mask] = {}
        for row in wanted_rows(np.ones(len(rows), bool), rows.wanted).tolist():
            rejection = self._row_rejection(state, rows, row)
            if rejection is None:
                continue
            status_codes[row] = rejection[0]
            for reason in rejection[1]:
                mask_by_reason.setdefault(reason, np.zeros(len(rows), bool))[row] = True
        return _verdicts(status_codes, mask_by_reason)

    def _row_rejection(self, state: DeviceClaimState, rows: Rows, row: int) -> Rejection | None:
        node = rows.node(row)
        node_pods = (rows.cluster.pods.records[i].pod for i in rows.pods(row))
        sharing_problem = state.node_resource_accounting.sharing_problem(state.claims, node, node_pods)
        if sharing_problem is not None:
            return _CODE_BY_NAME[sharing_problem.code], (sharing_problem.message,)
        node_result = state.evaluate_node(node)
        node_fit = node_result if isinstance(node_result, NodeFit) else node_result.fit
        if node_fit is not node_result and self._features.rules.node_costs_by_container:
            node_fit = None  # an unreachable claim is reported first
        device_usage = _device_usage(state, node_fit, node)
        if isinstance(device_usage, DeviceClaimProblem):
            return _CODE_BY_NAME[device_usage.code], (device_usage.message,)
        rules = self._features.rules
        rejection = check_node_resources(state.claims.pod, device_usage, rules, rows, row) if device_usage else None
        if rejection is not None or isinstance(node_result, NodeFit):
            return rejection
        if rows.undecided is None or rows.undecided[row]:
            state.unavailable_claims.update(node_result.unavailable_claims)
        return _CODE_BY_NAME[node_result.problem.code], (node_result.problem.message,)

    def post_filter(self, pod: PodRecord, state: DeviceClaimState | NoState, cluster: ClusterState) -> Status | None:
        """Report whether an unused claim can be deallocated. `apply_deallocation` applies the change."""
        deallocation = self._deallocation(pod, state, cluster)
        has_message = deallocation.has_changes or self.context.facts.deallocation_is_told
        code = Code.UNSCHEDULABLE if deallocation.to_unreserve is None else Code.UNRESOLVABLE
        return Status(code, (deallocation.message,) if has_message else ())

    def apply_deallocation(self, pod: PodRecord, state: DeviceClaimState | NoState, cluster: ClusterState) -> bool:
        """Deallocate the claim that PostFilter chose, one claim per call."""
        deallocation = state.post_filter_result if isinstance(state, DeviceClaimState) else None
        if deallocation is None or not deallocation.has_changes:
            return False
        ClusterDevices.for_cluster(cluster).record_undo(apply_deallocation(deallocation, self._claim_tracker(cluster)))
        return True

    def pre_score(self, pod: PodRecord, cluster: ClusterState, feasible: Ints) -> PreScoreResult[DeviceClaimState]:
        """Rebuild the PreFilter state. Per-node results come from the cache, which is keyed by claim spec."""
        return PreScoreResult(self.pre_filter(pod, cluster).state)

    def score(self, state: DeviceClaimState, rows: Rows) -> Scores | Status:
        """Favor nodes that satisfy earlier `firstAvailable` alternatives. Scores are 0 if Filter did not run."""
        scores = np.zeros(len(rows), np.int64)
        rules = self._features.rules
        if state is None or not self._is_filter_enabled:
            return scores
        if rules.score_requires_prioritized_list and not self._features.prioritized_list:
            return scores
        for row_group, node_result in state.evaluate_rows(rows, rows.present):
            if isinstance(node_result, NodeFit):
                node_score = score(state.claims, node_result, rules)
                if isinstance(node_score, DeviceClaimProblem):
                    return _problem_status(node_score)
                scores[row_group] = node_score
        return scores

    def reserve(self, pod: PodRecord, state: DeviceClaimState, cluster: ClusterState, row: int) -> Status | None:
        """Check that Filter found devices for all claims."""
        if state is None:
            return None
        node = cluster.nodes.objects[row]
        node_result = self._filter_result(state, node)
        problem = node_result.problem if isinstance(node_result, NodeRejection) else reserve(state.claims, node_result)
        if problem is not None:
            return _problem_status(problem)
        if self._features.node_allocatable and isinstance(node_result, NodeFit):
            self._add_device_usage(pod, _device_usage(state, node_result, node), cluster)
        return None

    def reserve_unfiltered(self, state: DeviceClaimState) -> Status | None:
        """Run Reserve for a node that Filter never evaluated."""
        problem = reserve(state.claims, NodeFit())
        return None if problem is None else _problem_status(problem)

    def unreserve(self, pod: PodRecord, state: DeviceClaimState, cluster: ClusterState) -> None:
        """Unreserve the pod's claims, and deallocate newly allocated ones that have no other consumer."""
        claim_tracker = state.ledger
        newly_allocated = {claim.name for _, claim in state.claims.unallocated}
        cluster_devices = ClusterDevices.for_cluster(cluster)
        for claim in claim_tracker.claims_for_pod(cluster.pods.records[pod.id].pod):
            cluster_devices.record_undo(claim_tracker.unreserve(claim, pod.pod.uid))
            current_claim = claim_tracker.find(claim.namespace, claim.name)
            if current_claim is not None and claim.name in newly_allocated and not current_claim.status.reserved_for:
                cluster_devices.record_undo(claim_tracker.deallocate(current_claim))

    def _add_device_usage(
        self, pod: PodRecord, device_usage: ClaimStatuses | DeviceClaimProblem, cluster: ClusterState
    ) -> None:
        """Add the node resources that an assumed pod's devices consume to its usage."""
        assumed_pod = cluster.pods.records[pod.id].pod
        if not isinstance(device_usage, DeviceClaimProblem):
            status = status_with_devices(assumed_pod, device_usage, self._features.rules)
            if status != assumed_pod.status:
                cluster.count_anew(pod.id, replace(assumed_pod, status=status))

    def demands_by_row(self, pod: PodRecord, cluster: ClusterState, feasible: Ints) -> dict[int, PodDemand]:
        """Return the pod's requests on each feasible row on which its devices consume node resources."""
        state = self.pre_filter(pod, cluster).state
        base_demand = pod.pod_class.demand
        if state is None:
            return {}
        demand_by_row: dict[int, PodDemand] = {}
        for row in feasible.tolist():
            node = cluster.nodes.objects[row]
            node_result = state.evaluate_node(node)
            device_usage = _device_usage(state, node_result, node) if isinstance(node_result, NodeFit) else ()
            if device_usage and not isinstance(device_usage, DeviceClaimProblem):
                status = status_with_devices(pod.pod, device_usage, self._features.rules)
                demand_by_row[row] = PodDemand(pod.pod.spec, status, base_demand.rules)
        return demand_by_row

    def pre_bind(self, pod: PodRecord, state: DeviceClaimState, cluster: ClusterState, row: int) -> Status | None:
        """Allocate the claims and reserve them for the pod."""
        if state is None:
            return None
        node = cluster.nodes.objects[row]
        node_result = self._filter_result(state, node)
        if isinstance(node_result, NodeRejection):
            return _problem_status(node_result.problem)
        bind_result = bind_claims(state.claims, node_result, node, state.ledger, in_flight=bool(cluster.in_flight))
        if isinstance(bind_result, DeviceClaimProblem):
            return _problem_status(bind_result)
        ClusterDevices.for_cluster(cluster).record_undo(bind_result)
        return None

    def _group_claims(self, pod: PodRecord, cluster: ClusterState) -> GroupClaims | None:
        """Return the group with which a pod shares claims, or None if groups have none."""
        group_key = pod_group_key(pod) if self._features.workload_claims else None
        group = None if group_key is None else cluster.objects.find(PodGroup, group_key[1], group_key[0])
        return None if group is None else GroupClaims(group)

    def _deallocation(self, pod: PodRecord, state: DeviceClaimState | NoState, cluster: ClusterState) -> Deallocation:
        """Return the PostFilter action, computing it only once."""
        if not isinstance(state, DeviceClaimState):
            return post_filter(None, (), pod.pod)
        if state.post_filter_result is None:
            result = post_filter(state.claims, state.unavailable_claims, pod.pod)
            group = state.claims.group
            if not result.has_changes and group is not None and not _has_scheduled_members(group, cluster):
                result = plan_group_unreserve(group, state.ledger) or result
            state.post_filter_result = result
        return state.post_filter_result

    def group_post_filter(
        self, group: PodGroupInfo, members: Sequence[tuple[PodRecord, Any]], cluster: ClusterState
    ) -> GroupPostFilterResult | None:
        """Deallocate claims of unschedulable members or, failing that, of the group (1.37)."""
        claim_states = [(pod, state) for pod, state in members if isinstance(state, DeviceClaimState)]
        deallocations = [post_filter(state.claims, state.unavailable_claims, pod.pod) for pod, state in claim_states]
        status_text = GROUP_CLAIMS_FREED
        code = Code.UNSCHEDULABLE
        if not all(deallocation.has_changes for deallocation in deallocations):
            group_deallocation = self._group_deallocation([state for _, state in claim_states], cluster)
            if group_deallocation is not None:
                deallocations.append(group_deallocation)
                status_text = group_deallocation.message
                code = Code.UNRESOLVABLE if group_deallocation.to_unreserve is not None else code
        claim_tracker = self._claim_tracker(cluster)

        def apply_deallocations() -> None:
            for deallocation in deallocations:
                ClusterDevices.for_cluster(cluster).record_undo(apply_deallocation(deallocation, claim_tracker))

        return GroupPostFilterResult(Status(code, (status_text,)), apply_deallocations)

    def _group_deallocation(self, states: Sequence[DeviceClaimState], cluster: ClusterState) -> Deallocation | None:
        group = next((state.claims.group for state in states if state.claims.group is not None), None)
        if group is None or _has_scheduled_members(group, cluster):
            return None
        members = [(state.claims, state.unavailable_claims) for state in states]
        return plan_group_deallocation(group, members) or plan_group_unreserve(group, self._claim_tracker(cluster))

    def _filter_result(self, state: DeviceClaimState, node: Node) -> NodeFilterResult:
        """Return Filter's result for a node, or an empty fit if the profile disables Filter."""
        return state.evaluate_node(node) if self._is_filter_enabled else NodeFit()

    def details(self, state: DeviceClaimState, rows: Rows, row: int) -> tuple[Detail, ...]:
        """Explain which devices each request could use and why the others were rejected."""
        node = rows.node(row)
        node_result = state.evaluate_node(node)
        if self._features.node_allocatable:
            rejection = self._row_rejection(state, rows, row)
            reasons = () if rejection is None else rejection[1]
            if isinstance(node_result, NodeFit) or node_result.problem.message not in reasons:
                text = self._describe_device_usage(state, node_result, node)
                cause = Cause(CauseCode.DEVICES)
                return tuple(Detail(self.name, reason, "devices", text, cause=cause) for reason in reasons)
        if isinstance(node_result, NodeFit):
            return ()
        reason = node_result.problem.message
        details = []
        for explanation in explain_rejection(state.claims, node, node_result, state.holders):
            held = state.held_devices(explanation.blocking_devices)
            cause = held[0].cause if held else Cause(CauseCode.DEVICES)
            details.append(Detail(self.name, reason, explanation.group_key, explanation.text, cause=cause, held=held))
        return tuple(details)

    def _describe_device_usage(self, state: DeviceClaimState, node_result: NodeFilterResult, node: Node) -> str:
        """Describe the node resources that a pod's devices consume."""
        node_fit = node_result if isinstance(node_result, NodeFit) else node_result.fit
        device_usage = _device_usage(state, node_fit, node)
        if not device_usage or isinstance(device_usage, DeviceClaimProblem):
            return "The devices consume node resources, so only one pod can use them"
        return "; ".join(map(describe_claim_usage, device_usage))

    def background(
        self, pod: PodRecord, cluster: ClusterState, state: DeviceClaimState | None, feasible: Ints | None
    ) -> tuple[Background, ...]:
        """List the devices that each request would get on the feasible nodes, or on all if none is feasible."""
        if not isinstance(state, DeviceClaimState):
            return ()
        node_rows = np.arange(cluster.nodes.count) if feasible is None else feasible
        node_results: dict[int, NodeFilterResult] = {}
        for row_group, node_result in state.evaluate_rows(Rows(cluster), node_rows):
            node_results.update(dict.fromkeys(row_group.tolist(), node_result))
        table_rows: list[tuple[Cell, ...]] = []
        for row in node_rows.tolist():
            node = cluster.nodes.objects[row]
            node_result = node_results[row]
            if isinstance(node_result, NodeFit):
                assignments = devices_on_node(state.claims, node, node_result)
                table_rows += [(node.name, assignment.request, assignment.devices) for assignment in assignments]
        if not table_rows:
            return ()
        phase = BackgroundPhase.FILTER if feasible is None else BackgroundPhase.SCORE
        columns = ("node", "request", "devices")
        return (Background(self.name, phase, "devices for the claims", columns, tuple(table_rows)),)

    def _claim_tracker(self, cluster: ClusterState) -> ClaimTracker:
        return ClusterDevices.for_cluster(cluster).ledger(self._features)


def _verdicts(codes: npt.NDArray[np.uint8], mask_by_reason: Mapping[Reason, Mask]) -> Verdicts:
    reasons = tuple((mask, reason) for reason, mask in mask_by_reason.items())
    return Verdicts(codes, reasons) if reasons else PASS


def _device_usage(state: DeviceClaimState, fit: NodeFit | None, node: Node) -> ClaimStatuses | DeviceClaimProblem:
    return () if fit is None else state.node_resource_accounting.claim_statuses(state.claims, fit, node)


def _pod_requests(pod: PodRecord, cluster: ClusterState) -> Mapping[str, int]:
    """Return the effective requests of the pod, resource -> whole units."""
    requests = pod_requests(pod.pod.spec)
    return {name: cluster.resources.units(name, amount) for name, amount in requests.items()}


def _has_scheduled_members(group: GroupClaims, cluster: ClusterState) -> bool:
    """Return whether any group member is on a node, excluding those in the current cycle."""
    group_key = (group.group.namespace, group.group.name)
    return any(pod not in cluster.in_flight for pod in GroupMembers.for_cluster(cluster).scheduled_pod_ids(group_key))


def _problem_status(problem: DeviceClaimProblem) -> Status:
    return Status(_CODE_BY_NAME[problem.code], (problem.message,), fault=problem.upstream_bug)
