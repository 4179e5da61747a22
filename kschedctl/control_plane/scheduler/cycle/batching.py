"""OpportunisticBatching: consecutive pods with the same signature reuse the first pod's scores."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec
import numpy as np
from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin
from kschedctl.control_plane.scheduler.framework.runtime import Framework
from kschedctl.control_plane.scheduler.framework.scoring import run_score_plugins
from kschedctl.control_plane.scheduler.framework.status import Code
from kschedctl.control_plane.scheduler.framework.versions import VersionBehavior

_SIGNATURE_POINTS = (ExtensionPoint.PRE_FILTER, ExtensionPoint.FILTER, ExtensionPoint.PRE_SCORE, ExtensionPoint.SCORE)
"""The extension points whose plugins must contribute to the pod signature."""
ScoredNode = tuple[int, int]
"""`(total score, node)`, with a node number chosen by the caller."""


class NodeHeap:
    """A max-heap of nodes by total score. The sequence of swaps determines the order of ties."""

    def __init__(self, nodes: Iterable[ScoredNode]) -> None:
        """Heapify nodes given in search order."""
        self._nodes = list(nodes)
        for index in range(len(self._nodes) // 2 - 1, -1, -1):
            self._sift_down(index, len(self._nodes))

    def __len__(self) -> int:
        return len(self._nodes)

    @property
    def nodes(self) -> list[ScoredNode]:
        """The nodes in heap array order."""
        return list(self._nodes)

    def pop(self) -> ScoredNode:
        """Remove and return the highest-scoring node."""
        last_index = len(self._nodes) - 1
        self._nodes[0], self._nodes[last_index] = self._nodes[last_index], self._nodes[0]
        self._sift_down(0, last_index)
        return self._nodes.pop()

    def _sift_down(self, index: int, heap_size: int) -> None:
        while (child := 2 * index + 1) < heap_size:
            if child + 1 < heap_size and self._nodes[child + 1][0] > self._nodes[child][0]:
                child += 1
            if self._nodes[child][0] <= self._nodes[index][0]:
                return
            self._nodes[index], self._nodes[child] = self._nodes[child], self._nodes[index]
            index = child


class _Batch(Struct):
    """The scores left over from a profile's last scored cycle.

    Attributes:
        signature: The signature of the scored pod.
        heap: The nodes that were not selected, as indices into `names`.
        names: The names of the scored nodes.
        raw_scores: Raw scores by plugin, int64 (F,), indexed like `names`.
    """

    signature: bytes
    heap: NodeHeap
    names: list[str]
    raw_scores: dict[str, Ints]


class _ProfileBatchState(Struct):
    """The batching state of one profile.

    Attributes:
        batch: The leftover scores, if any.
        last_cycle: The number of the last successful cycle.
        last_chosen_node: The node selected in that cycle.
    """

    batch: _Batch | None = None
    last_cycle: int = -1
    last_chosen_node: str = ""


class OpportunisticBatch(Struct):
    """Node hints for pods with the same signature as the previous pod.

    Batch expiry is not modeled, because cycles in recordings and runs are only microseconds apart.

    Attributes:
        facts: Version-specific behavior.
        enabled: Whether the OpportunisticBatching feature gate is on and there are no extenders.
        hinted_pod_count: The number of pods scheduled on their hinted node.
    """

    facts: VersionBehavior
    enabled: bool
    hinted_pod_count: int = 0
    _state_by_profile: dict[str, _ProfileBatchState] = field(default_factory=dict)
    _last_unsignable_plugin: dict[str, AnyPlugin] = field(default_factory=dict)
    """Per profile, the last plugin that could not sign a pod. It is tried first, as it usually fails again."""
    _signing_plugins: dict[str, tuple[AnyPlugin, ...]] = field(default_factory=dict)

    def sign_pod(self, framework: Framework, pod: PodRecord, cluster: ClusterState) -> bytes | None:
        """Encode the pod fields that affect scheduling, or return None if the pod cannot be batched."""
        if not self.enabled:
            return None
        scheduler_name = framework.profile.scheduler_name
        last_unsignable = self._last_unsignable_plugin.get(scheduler_name)
        if last_unsignable is not None and last_unsignable.signature(pod, cluster) is None:
            return None
        signature_parts: dict[str, object] = {"scheduler": scheduler_name}
        for plugin in self._get_signing_plugins(framework):
            signature_fragments = plugin.signature(pod, cluster)
            if signature_fragments is None:
                self._last_unsignable_plugin[scheduler_name] = plugin
                return None
            signature_parts |= signature_fragments
        return msgspec.json.encode(signature_parts, order="deterministic")

    def _get_signing_plugins(self, framework: Framework) -> tuple[AnyPlugin, ...]:
        """Return the plugins that contribute to the signature."""
        scheduler_name = framework.profile.scheduler_name
        if scheduler_name not in self._signing_plugins:
            plugins = dict.fromkeys(plugin for point in _SIGNATURE_POINTS for plugin in framework.plugins_at(point))
            self._signing_plugins[scheduler_name] = tuple(plugins)
        return self._signing_plugins[scheduler_name]

    def get_node_hint(
        self, framework: Framework, pod: PodRecord, cluster: ClusterState, signature: bytes | None, cycle: int
    ) -> str:
        """Return the node to try first, or an empty string. `cycle` counts cycles across all profiles."""
        batch_state = self._state_by_profile.get(framework.profile.scheduler_name)
        if (
            batch_state is None
            or batch_state.batch is None
            or not len(batch_state.batch.heap)
            or cycle != batch_state.last_cycle + 1
        ):
            return ""
        if pod.pod.nominated_node_name and not self.facts.nominated_pods_take_hints:
            return ""
        if signature is None or signature != batch_state.batch.signature:
            return ""
        last_row = cluster.row_of(batch_state.last_chosen_node)
        if last_row is None:
            return ""
        pre_filter_phase = framework.run_pre_filter_plugins(pod, cluster)
        if pre_filter_phase.status is not None:
            return ""
        filter_code = framework.run_filter_plugins(pod, pre_filter_phase, Rows(cluster, np.array([last_row]))).codes[0]
        if filter_code == Code.ERROR:
            return ""
        if filter_code == Code.SUCCESS and not (
            self.facts.batches_score_the_last_node_again and _rescore_last_node(framework, pod, cluster, batch_state)
        ):
            return ""
        return batch_state.batch.names[batch_state.batch.heap.pop()[1]]

    def store_schedule_results(self, decision: Decision, signature: bytes | None, node_hint: str, cycle: int) -> None:
        """Store a successful cycle's result for the next cycle. `node_hint` is the hint that it was given, if any."""
        if not self.enabled or decision.outcome is not Outcome.SCHEDULED or decision.framework is None:
            return
        chosen_node = decision.selected_node or ""
        scheduler_name = decision.framework.profile.scheduler_name
        batch_state = self._state_by_profile.setdefault(scheduler_name, _ProfileBatchState())
        batch_state.last_cycle = cycle
        batch_state.last_chosen_node = chosen_node
        if node_hint and node_hint == chosen_node:
            self.hinted_pod_count += 1
        else:
            batch_state.batch = None if signature is None else _batch_of_remaining_nodes(decision, signature)


def _batch_of_remaining_nodes(decision: Decision, signature: bytes) -> _Batch | None:
    """Return a batch of the nodes that were scored but not selected."""
    scores = decision.scores
    if scores is None or len(scores.feasible) < 2:
        return None
    node_names = [decision.cluster.nodes.names[row] for row in scores.feasible.tolist()]
    heap = NodeHeap(zip(scores.totals.tolist(), range(len(node_names)), strict=True))
    heap.pop()
    return _Batch(signature, heap, node_names, {column.plugin: column.raw for column in scores.columns})


def _rescore_last_node(
    framework: Framework, pod: PodRecord, cluster: ClusterState, batch_state: _ProfileBatchState
) -> bool:
    """Rescore the last selected node and merge it with the other nodes' old scores. Return False on failure."""
    batch = batch_state.batch
    assert batch is not None
    heap_indexes = [index for _, index in batch.heap.nodes]
    node_names = [batch.names[index] for index in heap_indexes] + [batch_state.last_chosen_node]
    row_list = [cluster.row_of(node_name) for node_name in node_names]
    if None in row_list:
        return False
    rows = np.array(row_list, np.int64)
    old_scores = {plugin: raw_scores[heap_indexes] for plugin, raw_scores in batch.raw_scores.items()}
    scores = run_score_plugins(framework, pod, cluster, rows, cached_scores=old_scores)
    if scores.error is not None:
        return False
    batch.names = node_names
    batch.raw_scores = {score_column.plugin: score_column.raw for score_column in scores.columns}
    batch.heap = NodeHeap(zip(scores.totals.tolist(), range(len(node_names)), strict=True))
    return True
