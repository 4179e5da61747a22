"""A cache of plugin results for equivalent pods. After an assume, only affected results are recomputed.

For pods that differ only in labels, the cache holds the feasible nodes and the part of the total score that
does not depend on which other nodes are feasible. It catches up from the cluster's change log:

- Plugins that read only a node's own pods are rerun on the changed rows.
- Plugins that read pods across the cluster are rerun in full, from incrementally maintained counts.
- A cordon or taint reruns only the taint plugins, once for all pods with the same tolerations.

Only the second group reads pod labels, so StatefulSet replicas share an entry despite their per-pod labels.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import numpy as np
import numpy.typing as npt
from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.cluster.bounded_cache import MIB, BoundedCache
from kschedctl.cluster.nodes import NodeTable
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.present_nodes import PresentNodes
from kschedctl.cluster.rows import Rows
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.extension_points import ExtensionPoint
from kschedctl.framework.plugin import AnyPlugin, PreScoreResult
from kschedctl.framework.plugin_spec import Reads
from kschedctl.framework.runtime import Framework, PreFilterPhase
from kschedctl.framework.scoring import ScorePhase, run_scores, sure_scores
from kschedctl.scheduling.evaluation import Evaluation
from kschedctl.scheduling.leaders import KnownLeaders, Leaders
from kschedctl.scheduling.node_results import NodeResults
from kschedctl.scheduling.node_search import confined_rows
from kschedctl.scheduling.row_answers import RowAnswers, has_error, passing
from kschedctl.scheduling.score_groups import ScoreGroups, group_scores
from kschedctl.scheduling.shared_results import SharedResults

Ints = npt.NDArray[np.int64]
Mask = npt.NDArray[np.bool_]

_MOST = 192 * MIB
"""Enough for 2,000 templates on 5,000 nodes. Actual use is lower, because each entry also counts shared arrays."""


class _Asked(Struct):
    """The `Reads.PODS` plugins that may still apply to one pod class.

    Attributes:
        filters: Filter plugins to rerun on all rows.
        scores: Score plugins and their weights.
        with_affinity: The number of templates with inter-pod affinity when this was built.
    """

    filters: list[AnyPlugin]
    scores: list[tuple[AnyPlugin, int]]
    with_affinity: int

    def __post_init__(self) -> None:
        self.filters, self.scores = list(self.filters), list(self.scores)

    def pre_scores(
        self, pod: PodRecord, cluster: ClusterState, feasible: Ints
    ) -> Iterator[tuple[AnyPlugin, int, PreScoreResult[Any]]]:
        """Yield each plugin with its weight and PreScore result, and drop plugins that skip permanently."""
        for plugin, weight in tuple(self.scores):
            result = plugin.pre_score(pod, cluster, feasible)
            if result.for_good:
                self.scores.remove((plugin, weight))
            yield plugin, weight, result


class _Passing(Struct, frozen=True):
    """The passing nodes as a bool (N,) mask and as bytes, and whether the search can reach any of them."""

    mask: Mask
    key: bytes
    possible: bool

    @classmethod
    def of(cls, mask: Mask, order: Ints) -> _Passing:
        looked_at = mask if len(order) == len(mask) else mask[order]
        return cls(mask, mask.tobytes(), bool(np.count_nonzero(looked_at)))


class ClassEvaluation(Struct):
    """Cached results of one profile for pods that differ only in labels.

    Attributes:
        framework: The profile.
        phase: The initial PreFilter result, without the `Reads.PODS` states, which each decision rebuilds.
        nodes: The node table that this entry is valid for.
        present: The present nodes that this entry is valid for.
        objects: The object store that this entry is valid for.
        order: int64 (n,), the rows to search, in snapshot order.
        rows: Results of plugins that read a node's own pods.
        by_taints: Results of the taint plugins.
        scores: The other Score plugins, and the results of the other node-only plugins.
        pod_filters: `Reads.PODS` filters, which are rerun on all rows.
        shared: The results that pods of different templates share.
        odd: Whether a filter error or an out-of-range score requires a full evaluation.
    """

    framework: Framework
    phase: PreFilterPhase
    nodes: NodeTable
    present: PresentNodes
    objects: object
    order: Ints
    rows: RowAnswers
    by_taints: NodeResults
    scores: ScoreGroups
    pod_filters: list[AnyPlugin]
    shared: SharedResults
    odd: bool = False
    _leaders: KnownLeaders | None = None
    _scored_by_pods: bool = True
    """Whether a `Reads.PODS` plugin scored the previous pod."""
    _asked: dict[int, _Asked] = field(default_factory=dict)
    """Keyed by pod class index."""
    _passes: _Passing | None = None
    _at: tuple[int, PresentNodes] | None = None
    """The state that `_passes` is valid for."""

    @property
    def nbytes(self) -> int:
        """The approximate size of the arrays that it keeps alive, allowing 8 bytes per node for plugin states."""
        own = self.scores.fixed.nbytes + self.scores.by_node_count.nbytes
        return own + self.rows.nbytes + self.nodes.rows.nbytes

    @property
    def fixed_total(self) -> Ints | int:
        """int64 (N,) or one value for all nodes: the weighted node-only scores that need no normalizing."""
        return self.by_taints.total + self.scores.fixed.total + self.scores.by_node_count.total

    @property
    def fixed(self) -> Mask | bool:
        """Bool (N,) or True for all: the nodes that pass the node-only filters."""
        own, by_taints = self.scores.fixed.passes, self.by_taints.passes
        return by_taints if own is True else own if by_taints is True else own & by_taints

    @property
    def pod_scores(self) -> list[tuple[AnyPlugin, int]]:
        """The `Reads.PODS` score plugins and their weights."""
        return self.scores.by_pods

    @property
    def counts_nodes(self) -> bool:
        """Whether a cached result depends on the set of present nodes."""
        return bool(self.scores.node_counters)

    @property
    def leaders(self) -> KnownLeaders:
        """The highest-scoring nodes by the cached scores."""
        if self._leaders is None:
            self._leaders = self.shared.leaders(self.rows, self.fixed_total, self.node_scores)
        return self._leaders

    @property
    def node_scores(self) -> list[tuple[AnyPlugin, int, Ints]]:
        """The node-only plugins that normalize, with their weights and raw scores, int64 (N,)."""
        return self.by_taints.raw_scores + self.scores.fixed.raw_scores + self.scores.by_node_count.raw_scores

    def advance(self, cluster: ClusterState) -> bool:
        """Catch up with the cluster's changes. Return False if the entry must be rebuilt."""
        if self.rows.follower.log is not cluster.changes or self.objects is not cluster.objects:
            return False
        framework, scores = self.framework, self.scores
        if self.nodes is not cluster.nodes:
            # Any out-of-tree plugin may read taints.
            if self.nodes.generation is not cluster.nodes.generation or not framework.is_known:
                return False
            self.nodes, self.by_taints = cluster.nodes, self.shared.taints(framework, scores.pod, cluster)
            self.phase = replace(self.phase, states=self.phase.states | self.by_taints.states)
            self._passes = self._leaders = None
        if self.present is not cluster.present:
            if self.counts_nodes and not framework.is_known:
                return False
            self.present, self.order = cluster.present, confined_rows(self.phase, cluster)
            if self.counts_nodes:
                scores.by_node_count = NodeResults.of_scores(
                    scores.node_counters, framework, scores.pod, cluster
                )
                self._leaders = None
        self.rows.advance(cluster)
        return True

    def evaluate(self, pod: PodRecord, cluster: ClusterState) -> Evaluation | None:
        """Evaluate a pod from the cache. Return None if no node fits, since reasons need a full evaluation."""
        return result if isinstance(result := self.lookup(pod, cluster), Evaluation) else None

    def lookup(self, pod: PodRecord, cluster: ClusterState) -> Evaluation | PreFilterPhase | None:
        """Like `evaluate`, but if no node fits, return the PreFilter result for the full evaluation to use."""
        asked = self._asked_for(pod, cluster)
        if not asked.filters and not cluster.nominations:
            phase, passes = self.phase, self._passing(cluster)
        else:
            found = self._asked_of_pods(asked, pod, cluster)
            if found is None:
                return None
            phase, passes = found
        if self.odd or self.rows.odd:
            return None
        if not passes.possible:
            return phase if self.framework.is_known else None
        leaders = self._known_leaders(asked, pod, cluster, passes)
        return Evaluation(phase, self.order, passes.mask, self.score, leaders=leaders)

    def _asked_for(self, pod: PodRecord, cluster: ClusterState) -> _Asked:
        index, with_affinity = pod.pod_class.index, cluster.pods.classes.templates_with_affinity
        asked = self._asked.get(index)
        if asked is None or asked.with_affinity != with_affinity:
            asked = self._asked[index] = _Asked(self.pod_filters, self.pod_scores, with_affinity)
        return asked

    def _passing(self, cluster: ClusterState) -> _Passing:
        """Return the nodes that pass the cached filters, as the same object until they change."""
        if self._passes is None or self._at != (self.rows.turns, cluster.present):
            mask = self.rows.own.copy() if (fixed := self.fixed) is True else self.rows.own & fixed
            if not cluster.present.all:
                mask &= cluster.present.mask
            self._passes, self._at = _Passing.of(mask, self.order), (self.rows.turns, cluster.present)
        return self._passes

    def _asked_of_pods(
        self, asked: _Asked, pod: PodRecord, cluster: ClusterState
    ) -> tuple[PreFilterPhase, _Passing] | None:
        """Run the `Reads.PODS` filters. Return None if one of them ends the cycle."""
        results = [(plugin, plugin.pre_filter(pod, cluster)) for plugin in asked.filters]
        skipped = self.phase.skipped
        if any(result.for_good for _, result in results):
            asked.filters = [p for p, result in results if not (result.for_good and p.name in skipped)]
        if not cluster.nominations and all(result.skip and p.name in skipped for p, result in results):
            return self.phase, self._passing(cluster)
        phase = replace(self.phase, states=dict(self.phase.states), skipped=set(skipped))
        passes = self._passing(cluster).mask.copy()
        for plugin, result in results:
            if result.status is not None:
                return None
            if result.skip:
                phase.skipped.add(plugin.name)
                continue
            phase.skipped.discard(plugin.name)
            phase.states[plugin.name] = result.state
            verdicts = plugin.filter(result.state, Rows(cluster))
            if verdicts.codes is not None:
                passes &= passing(verdicts)
                self.odd = self.odd or has_error(verdicts)
        if cluster.nominations:
            refusals = self.framework.refusals_for_rivals(pod, phase, Rows(cluster), among=passes)
            if refusals is not None:
                passes[refusals.rows] = False
                self.odd = self.odd or refusals.filters.has_errors
        return phase, _Passing.of(passes, self.order)

    def _known_leaders(
        self, asked: _Asked, pod: PodRecord, cluster: ClusterState, passes: _Passing
    ) -> Leaders | None:
        """Return the highest-scoring nodes if the totals are cached and the search covers all nodes."""
        count = cluster.present.count
        if self._scored_by_pods or len(self.order) < count or cluster.next_start >= count:
            return None
        leaders = self.leaders.among(passes.mask, self.order, cluster.next_start, passes.key)
        if leaders is None or not asked.scores:
            return leaders
        scored = any(not result.skip for _, _, result in asked.pre_scores(pod, cluster, leaders.feasible))
        return None if scored else leaders

    def score(self, pod: PodRecord, cluster: ClusterState, feasible: Ints) -> ScorePhase:
        """Return total scores for the feasible nodes, int64 (F,), without the per-plugin breakdown."""
        total = (self.rows.total + self.fixed_total)[feasible]
        for plugin, weight, raw in self.node_scores:
            total += weight * plugin.normalize(None, raw[feasible], feasible)
        self._scored_by_pods = False
        for plugin, weight, result in self._asked_for(pod, cluster).pre_scores(pod, cluster, feasible):
            if result.status is not None:
                return run_scores(self.framework, pod, cluster, feasible)
            if not result.skip:
                self._scored_by_pods = True
                raw = sure_scores(plugin, result.state, Rows(cluster, feasible))
                total += weight * plugin.normalize(result.state, raw, feasible)
        return ScorePhase(feasible, (), total)


class ClassCache:
    """One cluster's cached evaluations, keyed by profile and pod template."""

    def __init__(self) -> None:
        self._kept: BoundedCache[tuple[str, int], ClassEvaluation | None] = BoundedCache(_MOST)
        self._shared = SharedResults()

    def evaluate(self, framework: Framework, pod: PodRecord, cluster: ClusterState) -> Evaluation | None:
        """Evaluate a schedulable pod from the cache, or return None if it needs a full evaluation."""
        return result if isinstance(result := self.lookup(framework, pod, cluster), Evaluation) else None

    def lookup(
        self, framework: Framework, pod: PodRecord, cluster: ClusterState
    ) -> Evaluation | PreFilterPhase | None:
        """Like `evaluate`, but return the PreFilter result of an unschedulable pod if it is cached."""
        kept = self._class_of(framework, pod, cluster)
        return None if kept is None or kept.odd else kept.lookup(pod, cluster)

    def _class_of(
        self, framework: Framework, pod: PodRecord, cluster: ClusterState
    ) -> ClassEvaluation | None:
        """Return the up-to-date entry for the pod's template, or None if it cannot be cached."""
        if pod.pod.node_name:
            return None
        key = (framework.profile.scheduler_name, pod.pod_class.template)
        kept = self._kept.get(key)
        is_current = key in self._kept if kept is None else kept.advance(cluster)
        if is_current:
            return kept
        made = self._made(framework, pod, cluster)
        self._kept.put(key, made, 0 if made is None else made.nbytes)
        return made

    def _made(self, framework: Framework, pod: PodRecord, cluster: ClusterState) -> ClassEvaluation | None:
        """Build a cache entry, or return None if a plugin's result cannot be cached."""
        phase = framework.run_pre_filter(pod, cluster)
        if phase.status is not None:
            return None
        filters = [
            p
            for p in framework.at(ExtensionPoint.FILTER)
            if p.name not in phase.skipped or p.spec.reads is Reads.PODS
        ]
        if any(p.spec.reads is Reads.ANYTHING or not framework.is_prepared(p) for p in filters):
            return None
        scores = group_scores(framework, phase, pod, cluster)
        if scores is None:
            return None
        for plugin in filters:
            if plugin.spec.reads is Reads.NODES and not plugin.spec.reads_only_taints:
                scores.fixed.add_filter(
                    plugin, framework.filter_state(plugin, pod, phase, cluster), Rows(cluster)
                )
        by_taints = self._shared.taints(framework, pod, cluster)
        own = [
            (p, framework.filter_state(p, pod, phase, cluster))
            for p in filters
            if p.spec.reads in (Reads.USAGE, Reads.ROW)
        ]
        of_pods = [p for p in filters if p.spec.reads is Reads.PODS]
        states = phase.states | by_taints.states | dict.fromkeys(p.name for p in of_pods)
        return ClassEvaluation(
            framework=framework,
            phase=replace(phase, states=states),
            nodes=cluster.nodes,
            present=cluster.present,
            objects=cluster.objects,
            order=confined_rows(phase, cluster),
            rows=self._shared.rows(cluster, own, scores.by_row),
            by_taints=by_taints,
            scores=scores,
            pod_filters=of_pods,
            shared=self._shared,
            odd=scores.fixed.failed or scores.by_node_count.failed or by_taints.failed,
        )
