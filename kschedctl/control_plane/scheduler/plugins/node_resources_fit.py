"""NodeResourcesFit: filters by free capacity and scores by utilization."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.resource_index import CPU, EPHEMERAL_STORAGE, MEMORY, ResourceIndex
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.cluster_event import Interest
from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import NodeResourcesFitArgs
from kschedctl.control_plane.scheduler.framework.extension_points import FILTER_AND_SCORE, ExtensionPoint
from kschedctl.control_plane.scheduler.framework.placement import PlacementTrial
from kschedctl.control_plane.scheduler.framework.plugin import (
    Plugin,
    PluginContext,
    PreFilterResult,
    PreScoreResult,
    Scores,
)
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec, Reads
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.scheduler.framework.status import Code, Detail
from kschedctl.control_plane.scheduler.framework.verdicts import PASS, Verdicts
from kschedctl.control_plane.scheduler.framework.versions import DEFAULT, VersionBehavior
from kschedctl.control_plane.scheduler.plugins.dra_extended_resources import DeviceBackedResources
from kschedctl.control_plane.scheduler.plugins.explanations.utilization import utilization_score_gap
from kschedctl.control_plane.scheduler.plugins.resource_scoring import (
    MAX_NODE_SCORE,
    SCORERS,
    ScoredResource,
    scored_requests,
)
from kschedctl.control_plane.scheduler.plugins.signatures import SignatureFragments, requests_signature
from kschedctl.objects.pods.pod_requests import is_extended_resource
from kschedctl.objects.text.units import format_in_one_unit

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import ResourceSpec

TOO_MANY_PODS = "Too many pods"
INSUFFICIENT = "Insufficient "
_UNSCHEDULABLE = np.uint8(Code.UNSCHEDULABLE)
_UNRESOLVABLE = np.uint8(Code.UNRESOLVABLE)


_STRATEGY_DESCRIPTIONS = {"LeastAllocated": "prefers emptier nodes", "MostAllocated": "prefers fuller nodes"}


def placement_score(
    trial: PlacementTrial,
    resources: Sequence[ResourceSpec],
    cluster: ClusterState,
    version_behavior: VersionBehavior = DEFAULT.facts,
) -> int:
    """Score fuller placements higher, regardless of the strategy for single nodes.

    `resources` come from the plugin's scoring strategy. `cluster` is the state before the cycle.
    """
    weighted_score_sum = weight_sum = 0
    requests = [scored_requests(pod.pod_class.demand, version_behavior) for pod in trial.placed_pods]
    for resource in resources:
        column = cluster.resources.column(resource.name)
        group_request = sum(resource_amounts.get(resource.name, 0) for resource_amounts in requests)
        if column is None or (column > EPHEMERAL_STORAGE and not group_request):
            continue
        rows = trial.placement.rows
        allocatable = cluster.nodes.allocatable[rows, column]
        usage = cluster.usage.non_zero if column in (CPU, MEMORY) else cluster.usage.requested
        capacity = int(allocatable.sum())
        if not capacity:
            continue
        requested = group_request + int(usage[rows, column][allocatable != 0].sum())
        weighted_score_sum += resource.weight * (min(requested, capacity) * MAX_NODE_SCORE // capacity)
        weight_sum += resource.weight
    return weighted_score_sum // weight_sum if weight_sum else 0


class _ResourceRequest(Struct, frozen=True):
    name: str
    column: int
    amount: int
    delegated_to_dra: bool
    """Whether DynamicResources handles the resource on nodes that do not provide it."""
    current_node_row: int = -1
    """For an in-place resize, the row of the node on which the pod already runs."""
    already_counted: int = 0
    """The amount already counted on that node."""
    resizing_uid: str = ""
    """The UID of a pod with a deferred resize, whose new size is already in its node's totals."""

    def used_by_others(self, rows: Rows) -> Ints:
        """Return the amount that other pods use, int64 (R,). A resize disregards other deferred resizes."""
        used_amounts = rows.requested[:, self.column]
        if not self.resizing_uid:
            return used_amounts
        used_amounts = used_amounts.copy()
        pod_records = rows.cluster.pods.records
        for row in np.flatnonzero(rows.index == self.current_node_row).tolist():
            used_amounts[row] -= self.amount
            for other_pod in (pod_records[pod] for pod in rows.pods(row)):
                if other_pod.pod.is_resize_deferred and other_pod.pod.uid != self.resizing_uid:
                    used_amounts[row] -= other_pod.pod_class.demand.resize_growth.get(self.name, 0)
        return used_amounts

    def additional_amount(self, nodes: Ints) -> Ints | int:
        """Return the amount needed beyond what is already counted: int64 (R,), or one value for all nodes."""
        if self.current_node_row < 0:
            return self.amount
        return np.where(nodes == self.current_node_row, max(0, self.amount - self.already_counted), self.amount)


class NodeResourcesFit(Plugin[tuple[_ResourceRequest, ...], tuple[ScoredResource, ...]]):
    """Reports a separate reason for every insufficient resource."""

    spec = PluginSpec(
        name="NodeResourcesFit",
        points=FILTER_AND_SCORE | {ExtensionPoint.PLACEMENT_SCORE},
        args=NodeResourcesFitArgs,
        reads=Reads.USAGE,
        judges_deferred_pods=True,
        filter_state_missing='error reading "PreFilterNodeResourcesFit" from cycleState: not found',
        score_title="Fit",
        details_are_amounts=True,
    )

    def __init__(self, context: PluginContext) -> None:
        super().__init__(context)
        self._ignored_resources = frozenset(context.args.ignored_resources)
        self._ignored_groups = frozenset(context.args.ignored_resource_groups)
        self._scoring_strategy = context.args.scoring_strategy
        self._device_resources = DeviceBackedResources(context)

    def signature(self, pod: PodRecord, cluster: ClusterState) -> SignatureFragments | None:
        """Return the requests, or None if devices back any of them, since allocations differ per pod."""
        signature_fragments = requests_signature(pod.pod.spec)
        requests = pod.pod_class.requests
        return None if self._device_resources.delegated_to_dra(requests, cluster) else signature_fragments

    def interests(self) -> tuple[Interest, ...]:
        """Requeue on freed resources and on new or larger nodes."""
        from kschedctl.control_plane.scheduler.plugins.queueing_hints.resources import ResourceHints

        gates = self.context.gates
        hints = ResourceHints(
            self._device_resources,
            resizes=gates.enabled("InPlacePodVerticalScaling"),
            device_classes=gates.enabled("DRAExtendedResource"),
            shrinking_nodes=self.context.facts.shrunk_nominated_node_requeues,
        )
        return hints.interests()

    def pre_filter(self, pod: PodRecord, cluster: ClusterState) -> PreFilterResult[tuple[_ResourceRequest, ...]]:
        """Compute the pod's requests from its spec alone. This never rejects the pod."""
        amounts = {name: max(0, amount) for name, amount in pod.pod_class.demand.spec_requests.items()}
        dra_resources = self._device_resources.delegated_to_dra(amounts, cluster)
        row, counted, resizing_uid = self._resize_context(pod, cluster)
        requests = [
            _ResourceRequest(
                name, column, amounts[name], name in dra_resources, row, counted.get(name, 0), resizing_uid
            )
            for name in _ordered_resource_names(cluster.resources, amounts)
            if amounts[name] and (column := cluster.resources.column(name)) is not None
        ]
        return PreFilterResult(tuple(request for request in requests if not self._is_ignored(request.name)))

    def _resize_context(self, pod: PodRecord, cluster: ClusterState) -> tuple[int, Mapping[str, int], str]:
        """Return `current_node_row`, `already_counted` and `resizing_uid` for a pod that may be running."""
        row = cluster.nodes.row_of.get(pod.pod.node_name, -1)
        gate_enabled = self.context.gates.enabled("InPlacePodVerticalScalingSchedulerPreemption")
        if row < 0 or not gate_enabled:
            return -1, {}, ""
        if self.context.facts.resizes_are_queued:
            return (row, {}, pod.pod.uid) if pod.pod.is_resize_deferred else (-1, {}, "")
        node_pods = (cluster.pods.records[other_pod_id] for other_pod_id in cluster.usage.pods[row])
        cached_pod = next((record for record in node_pods if record.pod.uid == pod.pod.uid), None)
        return row, {} if cached_pod is None else cached_pod.pod_class.requests, ""

    def _is_ignored(self, resource_name: str) -> bool:
        # Upstream applies both ignore lists only to extended resources.
        if not is_extended_resource(resource_name):
            return False
        return resource_name in self._ignored_resources or resource_name.split("/")[0] in self._ignored_groups

    def filter(self, state: tuple[_ResourceRequest, ...], rows: Rows) -> Verdicts:
        """Reject rows that are at their pod limit or short of any resource."""
        at_pod_limit = _is_at_pod_limit(state, rows)
        reasons: list[tuple[Mask, str]] = [(at_pod_limit, TOO_MANY_PODS)] if np.count_nonzero(at_pod_limit) else []
        failed_rows = at_pod_limit
        unresolvable_masks = []
        allocatable = rows.allocatable
        for request in state:
            allocatable_amount = allocatable[:, request.column]
            requested = request.used_by_others(rows)
            is_insufficient = self._is_insufficient(request, allocatable_amount, requested, rows.cluster, rows.index)
            if np.count_nonzero(is_insufficient):
                reasons.append((is_insufficient, INSUFFICIENT + request.name))
                failed_rows = failed_rows | is_insufficient
                unresolvable_masks.append(is_insufficient & (request.amount > allocatable_amount))
        if not reasons:
            return PASS
        codes = failed_rows.view(np.uint8) * _UNSCHEDULABLE
        # As upstream, a request above the node's allocatable is unresolvable: preemption cannot help.
        for too_small_rows in unresolvable_masks:
            codes[too_small_rows] = _UNRESOLVABLE
        return Verdicts(codes, tuple(reasons))

    @staticmethod
    def free_after_placement(state: tuple[_ResourceRequest, ...], rows: Rows) -> tuple[list[int], Ints] | None:
        """Return the k columns that `filter` compares, and what the pod would leave of them, int64 (R, 1 + k).

        The pod slots come first. A row passes if no amount is negative. None if devices or a resize also decide.
        """
        if any(request.delegated_to_dra or request.current_node_row >= 0 or request.resizing_uid for request in state):
            return None
        columns = [request.column for request in state]
        amounts = np.array([request.amount for request in state], np.int64)
        free = rows.allocatable[:, columns] - rows.requested[:, columns] - amounts
        return columns, np.column_stack([rows.allowed_pods - rows.pod_count - 1, free])

    def _is_insufficient(
        self, request: _ResourceRequest, allocatable: Ints, requested: Ints, cluster: ClusterState, nodes: Ints
    ) -> Mask:
        """Return the rows that are short of a resource that devices cannot provide instead, bool (R,)."""
        is_insufficient = request.additional_amount(nodes) > allocatable - requested
        if not request.delegated_to_dra:
            return is_insufficient
        return is_insufficient & self._device_resources.nodes_providing(request.name, allocatable, cluster, nodes)

    def pre_score(
        self, pod: PodRecord, cluster: ClusterState, feasible: Ints
    ) -> PreScoreResult[tuple[ScoredResource, ...]]:
        """Compute the pod's request for each configured resource. This never skips."""
        version_behavior = self.context.facts
        requests = scored_requests(pod.pod_class.demand, version_behavior)
        resources: list[ScoredResource] = []
        for resource in self._scoring_strategy.resources:
            column = cluster.resources.column(resource.name)
            if column is None:
                continue
            pod_request = requests.get(resource.name, 0)
            device_counts = self._device_resources.device_counts(resource.name, cluster) if pod_request else None
            resources.append(ScoredResource(column, resource.weight, pod_request, device_counts))
        state = self._device_resources.with_node_costs(
            tuple(resources), pod, cluster, feasible, lambda demand: scored_requests(demand, version_behavior)
        )
        reads_devices = any(scored.devices is not None or scored.pod_request_by_node is not None for scored in state)
        return PreScoreResult(state, reads_devices=reads_devices)

    def score(self, state: tuple[ScoredResource, ...], rows: Rows) -> Scores:
        """Return the strategy's score of each row."""
        return SCORERS[self._scoring_strategy.type](state, rows, self._scoring_strategy)

    def score_placement(self, trial: PlacementTrial, cluster: ClusterState) -> int:
        """Score a placement by its resulting utilization."""
        return placement_score(trial, self._scoring_strategy.resources, cluster, self.context.facts)

    def score_gap(self, pod: PodRecord, cluster: ClusterState, feasible: Ints, row: int, other: int) -> str:
        """Compare the two nodes' utilization of the scored resources."""
        state = self.pre_score(pod, cluster, feasible).state
        assert state is not None
        strategy = self._scoring_strategy.type
        gap = utilization_score_gap(state, row, other, cluster)
        if gap and not all(name in pod.pod_class.requests for name in ("cpu", "memory")):
            gap += "; a missing request counts as 100m cpu or 200Mi memory"
        return gap and f"{strategy} {_STRATEGY_DESCRIPTIONS.get(strategy, 'scores by its shape')}; {gap}"

    def details(self, state: tuple[_ResourceRequest, ...], rows: Rows, row: int) -> tuple[Detail, ...]:
        """Report the requested, free and allocatable amount of each insufficient resource."""
        return self.details_of(state, rows, np.array([row]))[0]

    def detail_inputs(self, state: tuple[_ResourceRequest, ...], rows: Rows) -> list[Ints]:
        """Return the amounts that the rows are short of."""
        return list(self._reported_amounts(state, rows, slice(None)))

    def _reported_amounts(self, state: tuple[_ResourceRequest, ...], rows: Rows, index: Ints | slice) -> Ints:
        """Return the triples of `_insufficiency_details`, with zeros for what suffices, int64 (3 * triples, k)."""
        allowed_pods = rows.allowed_pods[index]
        pod_counts = rows.pod_count[index]
        columns = [_is_at_pod_limit(state, rows)[index], allowed_pods - pod_counts, allowed_pods]
        allocatable = rows.allocatable
        for request in state:
            total = allocatable[index, request.column]
            requested = request.used_by_others(rows)[index]
            is_insufficient = self._is_insufficient(request, total, requested, rows.cluster, rows.index[index])
            columns += [is_insufficient, total - requested, total]
        is_reported = np.repeat(np.array(columns[::3], bool), 3, axis=0)
        return np.where(is_reported, np.array(columns, np.int64), 0)

    def details_of(self, state: tuple[_ResourceRequest, ...], rows: Rows, index: Ints) -> list[tuple[Detail, ...]]:
        """Return details for many rows, sharing them between rows with equal amounts."""
        reported_amounts = self._reported_amounts(state, rows, index)
        interned_details: dict[tuple[int, ...], tuple[Detail, ...]] = {}
        row_details = []
        for row in map(tuple, reported_amounts.T.tolist()):
            if row not in interned_details:
                interned_details[row] = tuple(self._insufficiency_details(state, row))
            row_details.append(interned_details[row])
        return row_details

    def _insufficiency_details(
        self, state: tuple[_ResourceRequest, ...], row_amounts: Sequence[int]
    ) -> Iterator[Detail]:
        """Yield details from `(is short, free, allocatable)` triples: pods first, then each resource."""
        at_pod_limit, free_slots, allowed_pods, *resource_amounts = row_amounts
        if at_pod_limit:
            text = f"Too many pods: node has {allowed_pods - free_slots}, limit is {allowed_pods}"
            cause = Cause(CauseCode.TOO_MANY_PODS, "pods")
            yield Detail(self.name, TOO_MANY_PODS, "pods", text, 1, free_slots, allowed_pods, cause)
        for position, request in enumerate(state):
            is_insufficient, free, total = resource_amounts[3 * position : 3 * position + 3]
            if not is_insufficient:
                continue
            amounts = (request.amount, abs(free), total)
            request_text, free_text, total_text = format_in_one_unit(request.name, amounts)
            reason = INSUFFICIENT + request.name
            text = f"{reason}: requests {request_text}, {free_text} of {total_text} free"
            if free < 0:
                text = f"{reason}: requests {request_text}, 0 of {total_text} free (overcommitted by {free_text})"
            cause = Cause(CauseCode.INSUFFICIENT_RESOURCE, request.name)
            yield Detail(self.name, reason, request.name, text, request.amount, free, total, cause)


def _is_at_pod_limit(state: tuple[_ResourceRequest, ...], rows: Rows) -> Mask:
    """Return the rows that are at their pod limit, bool (R,). A resize adds no pod to its node."""
    is_full = rows.pod_count >= rows.allowed_pods
    return is_full & (rows.index != state[0].current_node_row) if state and state[0].resizing_uid else is_full


def _ordered_resource_names(resources: ResourceIndex, resource_amounts: dict[str, int]) -> list[str]:
    """Order cpu, memory and ephemeral-storage first, then the rest by name (random upstream)."""
    standard_names = [resources.names[column] for column in (CPU, MEMORY, EPHEMERAL_STORAGE)]
    other_names = sorted(name for name in resource_amounts if name not in standard_names)
    return [name for name in standard_names if name in resource_amounts] + other_names
