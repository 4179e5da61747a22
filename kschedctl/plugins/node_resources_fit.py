"""NodeResourcesFit: filters by free capacity and scores by utilization."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

import numpy as np
import numpy.typing as npt
from msgspec import Struct

from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.resources import CPU, EPHEMERAL_STORAGE, MEMORY, ResourceIndex
from kschedctl.cluster.rows import Rows
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.cause import Cause, CauseCode
from kschedctl.framework.cluster_event import Interest
from kschedctl.framework.configuration.args import NodeResourcesFitArgs
from kschedctl.framework.extension_points import ExtensionPoint
from kschedctl.framework.placement import PlacementTrial
from kschedctl.framework.plugin import Plugin, PluginContext, PreFilterResult, PreScoreResult, Scores
from kschedctl.framework.plugin_spec import PluginSpec, Reads
from kschedctl.framework.status import Code, Detail
from kschedctl.framework.verdicts import PASS, Mask, Verdicts
from kschedctl.objects.pod_requests import (
    is_extended_resource,
)
from kschedctl.objects.units import amount_texts
from kschedctl.plugins.device_backed import DeviceBackedResources
from kschedctl.plugins.explanations.usage import usage_gap
from kschedctl.plugins.packing import SCORERS, Packing, scored_requests
from kschedctl.plugins.placement_packing import placement_score
from kschedctl.plugins.signatures import Fragments, of_requests

TOO_MANY_PODS = "Too many pods"
_UNSCHEDULABLE, _UNRESOLVABLE = np.uint8(Code.UNSCHEDULABLE), np.uint8(Code.UNRESOLVABLE)


_PREFERENCES = {"LeastAllocated": "prefers emptier nodes", "MostAllocated": "prefers fuller nodes"}


class _Need(Struct, frozen=True):
    name: str
    column: int
    amount: int
    left_to_devices: bool
    """Whether DynamicResources handles the resource on nodes that do not provide it."""
    own_node: int = -1
    """For an in-place resize, the row of the node on which the pod already runs."""
    counted: int = 0
    """The amount already counted on that node."""
    resizing: str = ""
    """The UID of a pod with a deferred resize, whose new size is already in its node's totals."""

    def used(self, rows: Rows) -> npt.NDArray[np.int64]:
        """Return the amount that other pods use, int64 (R,). A resize disregards other deferred resizes."""
        used = rows.requested[:, self.column]
        if not self.resizing:
            return used
        used, records = used.copy(), rows.cluster.pods.records
        for row in np.flatnonzero(rows.index == self.own_node).tolist():
            used[row] -= self.amount
            for other in (records[pod] for pod in rows.pods(row)):
                if other.pod.is_resize_deferred and other.pod.uid != self.resizing:
                    used[row] -= other.pod_class.demand.growth.get(self.name, 0)
        return used

    def beyond(self, nodes: npt.NDArray[np.int64]) -> npt.NDArray[np.int64] | int:
        """Return the amount needed beyond what is already counted: int64 (R,), or one value for all nodes."""
        if self.own_node < 0:
            return self.amount
        return np.where(nodes == self.own_node, max(0, self.amount - self.counted), self.amount)


class NodeResourcesFit(Plugin[tuple[_Need, ...], tuple[Packing, ...]]):
    """Reports a separate reason for every insufficient resource."""

    spec = PluginSpec(
        name="NodeResourcesFit",
        points=frozenset(
            {
                ExtensionPoint.PRE_FILTER,
                ExtensionPoint.FILTER,
                ExtensionPoint.PRE_SCORE,
                ExtensionPoint.SCORE,
                ExtensionPoint.PLACEMENT_SCORE,
            }
        ),
        args=NodeResourcesFitArgs,
        reads=Reads.USAGE,
        judges_deferred_pods=True,
        filter_state_missing='error reading "PreFilterNodeResourcesFit" from cycleState: not found',
        score_title="Fit",
    )

    def __init__(self, context: PluginContext) -> None:
        super().__init__(context)
        self._ignored = frozenset(context.args.ignored_resources)
        self._ignored_groups = frozenset(context.args.ignored_resource_groups)
        self._strategy = context.args.scoring_strategy
        self._devices = DeviceBackedResources(context)

    def signature(self, pod: PodRecord, cluster: ClusterState) -> Fragments | None:
        """Return the requests, or None if devices back any of them, since allocations differ per pod."""
        found = of_requests(pod.pod.spec)
        asked = pod.pod_class.requests
        return None if self._devices.left_to_devices(asked, cluster) else found

    def interests(self) -> tuple[Interest, ...]:
        """Requeue on freed resources and on new or larger nodes."""
        from kschedctl.plugins.hints.resources import ResourceHints

        gates = self.context.gates
        hints = ResourceHints(
            self._devices,
            resizes=gates.enabled("InPlacePodVerticalScaling"),
            device_classes=gates.enabled("DRAExtendedResource"),
            shrinking_nodes=self.context.facts.shrunk_nominated_node_requeues,
        )
        return hints.interests()

    def pre_filter(self, pod: PodRecord, cluster: ClusterState) -> PreFilterResult[tuple[_Need, ...]]:
        """Compute the pod's requests from its spec alone. This never rejects the pod."""
        amounts = {name: max(0, amount) for name, amount in pod.pod_class.demand.desired.items()}
        left = self._devices.left_to_devices(amounts, cluster)
        own_node, counted, resizing = self._running(pod, cluster)
        needs = [
            _Need(name, column, amounts[name], name in left, own_node, counted.get(name, 0), resizing)
            for name in _in_order(cluster.resources, amounts)
            if amounts[name] and (column := cluster.resources.column(name)) is not None
        ]
        return PreFilterResult(tuple(need for need in needs if not self._is_ignored(need.name)))

    def _running(self, pod: PodRecord, cluster: ClusterState) -> tuple[int, Mapping[str, int], str]:
        """Return `own_node`, `counted` and `resizing` for the needs of a pod that may be running already."""
        row = cluster.nodes.row_of.get(pod.pod.node_name, -1)
        gate = self.context.gates.enabled("InPlacePodVerticalScalingSchedulerPreemption")
        if row < 0 or not gate:
            return -1, {}, ""
        if self.context.facts.resizes_are_queued:
            return (row, {}, pod.pod.uid) if pod.pod.is_resize_deferred else (-1, {}, "")
        there = (cluster.pods.records[other] for other in cluster.usage.pods[row])
        same = next((record for record in there if record.pod.uid == pod.pod.uid), None)
        return row, {} if same is None else same.pod_class.requests, ""

    def _is_ignored(self, name: str) -> bool:
        if not is_extended_resource(name):
            return False
        return name in self._ignored or name.split("/")[0] in self._ignored_groups

    def filter(self, state: tuple[_Need, ...], rows: Rows) -> Verdicts:
        """Reject rows that are at their pod limit or short of any resource."""
        full = _is_full(state, rows)
        reasons: list[tuple[Mask, str]] = [(full, TOO_MANY_PODS)] if np.count_nonzero(full) else []
        failed, hopeless = full, []
        allocatable = rows.allocatable
        for need in state:
            total = allocatable[:, need.column]
            short = self._is_short(need, total, need.used(rows), rows.cluster, rows.index)
            if np.count_nonzero(short):
                reasons.append((short, f"Insufficient {need.name}"))
                failed = failed | short
                hopeless.append(short & (need.amount > total))
        if not reasons:
            return PASS
        codes = failed.view(np.uint8) * _UNSCHEDULABLE
        for too_small in hopeless:
            codes[too_small] = _UNRESOLVABLE
        return Verdicts(codes, tuple(reasons))

    def _is_short(
        self,
        need: _Need,
        total: npt.NDArray[np.int64],
        requested: npt.NDArray[np.int64],
        cluster: ClusterState,
        nodes: npt.NDArray[np.int64],
    ) -> Mask:
        """Return the rows that are short of a resource that devices cannot provide instead, bool (R,)."""
        short = need.beyond(nodes) > total - requested
        if not need.left_to_devices:
            return short
        return short & self._devices.offered(need.name, total, cluster, nodes)

    def pre_score(
        self, pod: PodRecord, cluster: ClusterState, feasible: npt.NDArray[np.int64]
    ) -> PreScoreResult[tuple[Packing, ...]]:
        """Compute the pod's request for each configured resource. This never skips."""
        facts = self.context.facts
        requests = scored_requests(pod.pod_class.demand, facts)
        packing: list[Packing] = []
        for resource in self._strategy.resources:
            column = cluster.resources.column(resource.name)
            if column is None:
                continue
            added = requests.get(resource.name, 0)
            devices = self._devices.counts(resource.name, cluster) if added else None
            packing.append(Packing(column, resource.weight, added, devices))
        state = self._devices.with_node_costs(
            tuple(packing), pod, cluster, feasible, lambda demand: scored_requests(demand, facts)
        )
        reads_devices = any(p.devices is not None or p.added_by_node is not None for p in state)
        return PreScoreResult(state, reads_devices=reads_devices)

    def score(self, state: tuple[Packing, ...], rows: Rows) -> Scores:
        """Return the strategy's score of each row."""
        return SCORERS[self._strategy.type](state, rows, self._strategy)

    def score_placement(self, trial: PlacementTrial, cluster: ClusterState) -> int:
        """Score a placement by its resulting utilization."""
        return placement_score(trial, self._strategy.resources, cluster, self.context.facts)

    def score_gap(
        self, pod: PodRecord, cluster: ClusterState, feasible: npt.NDArray[np.int64], row: int, other: int
    ) -> str:
        """Compare the two nodes' utilization of the scored resources."""
        state = self.pre_score(pod, cluster, feasible).state
        assert state is not None
        strategy, gap = self._strategy.type, usage_gap(state, row, other, cluster)
        return gap and f"{strategy} {_PREFERENCES.get(strategy, 'scores by its shape')}; {gap}"

    def details(self, state: tuple[_Need, ...], rows: Rows, row: int) -> tuple[Detail, ...]:
        """Report the requested, free and allocatable amount of each insufficient resource."""
        return self.details_of(state, rows, np.array([row]))[0]

    def details_of(
        self, state: tuple[_Need, ...], rows: Rows, index: npt.NDArray[np.int64]
    ) -> list[tuple[Detail, ...]]:
        """Return details for many rows, sharing them between rows with equal amounts."""
        allowed, count = rows.allowed_pods[index], rows.pod_count[index]
        facts = [_is_full(state, rows)[index], allowed - count, allowed]
        allocatable = rows.allocatable
        for need in state:
            total, requested = allocatable[index, need.column], need.used(rows)[index]
            short = self._is_short(need, total, requested, rows.cluster, rows.index[index])
            facts += [short, total - requested, total]
        lacking = np.repeat(np.array(facts[::3], bool), 3, axis=0)
        table = np.where(lacking, np.array(facts, np.int64), 0)
        made: dict[tuple[int, ...], tuple[Detail, ...]] = {}
        found = []
        for row in map(tuple, table.T.tolist()):
            if row not in made:
                made[row] = tuple(self._lacks(state, row))
            found.append(made[row])
        return found

    def _lacks(self, state: tuple[_Need, ...], facts: Sequence[int]) -> Iterator[Detail]:
        """Yield details from `(is short, free, allocatable)` triples: pods first, then each resource."""
        full, places, allowed, *amounts = facts
        if full:
            text = f"Too many pods: node has {allowed - places}, limit is {allowed}"
            yield Detail(
                self.name,
                TOO_MANY_PODS,
                "pods",
                text,
                1,
                places,
                allowed,
                Cause(CauseCode.TOO_MANY_PODS, "pods"),
            )
        for at, need in enumerate(state):
            short, free, whole = amounts[3 * at : 3 * at + 3]
            if short:
                needs, left, all_ = amount_texts(need.name, (need.amount, abs(free), whole))
                text = f"Insufficient {need.name}: requests {needs}, {left} of {all_} free"
                if free < 0:
                    text = f"Insufficient {need.name}: requests {needs}, 0 of {all_} free (overcommitted by {left})"
                cause = Cause(CauseCode.INSUFFICIENT_RESOURCE, need.name)
                yield Detail(
                    self.name, f"Insufficient {need.name}", need.name, text, need.amount, free, whole, cause
                )


def _is_full(state: tuple[_Need, ...], rows: Rows) -> Mask:
    """Return the rows that are at their pod limit, bool (R,). A resize adds no pod to its node."""
    full = rows.pod_count >= rows.allowed_pods
    return full & (rows.index != state[0].own_node) if state and state[0].resizing else full


def _in_order(resources: ResourceIndex, amounts: dict[str, int]) -> list[str]:
    """Order cpu, memory and ephemeral-storage first, then the rest by name (random upstream)."""
    named = [resources.names[c] for c in (CPU, MEMORY, EPHEMERAL_STORAGE)]
    return [n for n in named if n in amounts] + sorted(n for n in amounts if n not in named)
