"""Decide for an ordinary pod in one pass over the nodes, without running its plugins.

Most pods differ only in their requests, their images and the pods that they are spread from. Calling each plugin for
them costs far more than the arithmetic. Only volumes are still left to their plugins. The plugins define the results,
and a property test holds both equal.
"""

from __future__ import annotations

from functools import partial
from math import log
from typing import Final
from weakref import ref

import numpy as np
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Floats, Ints, Mask
from kschedctl.control_plane.scheduler.cache.class_rows import ClassRows
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.evaluation import Evaluation
from kschedctl.control_plane.scheduler.cycle.evaluation_cache import EvaluationCache, TemplateEvaluation
from kschedctl.control_plane.scheduler.cycle.ordinary_domains import (
    Domains,
    counted_nodes,
    domain_sums,
    normalized_affinity,
    within_skew,
)
from kschedctl.control_plane.scheduler.cycle.ordinary_rules import PodRules, RuleBook, SpreadRule
from kschedctl.control_plane.scheduler.cycle.policy import SchedulingPolicy
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.int64_arithmetic import min_and_max
from kschedctl.control_plane.scheduler.framework.plugin_spec import Reads
from kschedctl.control_plane.scheduler.framework.runtime import Framework, PreFilterPhase
from kschedctl.control_plane.scheduler.framework.scoring import MAX_NODE_SCORE, run_score_plugins
from kschedctl.control_plane.scheduler.plugins.resource_fast_path import ARRAY_OPS, ResourceTable
from kschedctl.objects.dra import DeviceClass
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.well_known import HOSTNAME

_MAX_COUNTED_PODS: Final = 256
"""A rule that counts more pods than this is faster with the plugins' running counts."""
_MAX_IMAGE_SCORES: Final = 128
_NO_SCORES: Final = np.zeros(0)
_MODELED_FILTERS: Final = ("NodeResourcesFit", "PodTopologySpread", "InterPodAffinity")


class _Nodes:
    """What the present nodes offer to the pods with one node selector, node affinity and set of tolerations."""

    def __init__(self, entry: TemplateEvaluation, cluster: ClusterState) -> None:
        self.entry = entry
        self.nodes = cluster.nodes
        self.present = cluster.present
        self.mask: Mask = cluster.present.mask & entry.static_filter_mask
        self.scores = None if isinstance(scores := entry.static_scores, int) else scores
        self.normalized_scores = entry.node_scores
        self.image_scores: dict[int, Ints | None] = {}
        """By pod template: the weighted scores of ImageLocality, or None if all are 0."""
        self._domains: dict[tuple[str, str | None, str | None], Domains] = {}

    def domains(
        self, key: str, affinity_policy: str | None, taints_policy: str | None, cluster: ClusterState
    ) -> Domains:
        """Return the domains of a key under the node inclusion policies of a constraint."""
        if (domains := self._domains.get((key, affinity_policy, taints_policy))) is None:
            entry = self.entry
            is_counted = counted_nodes(entry.framework, entry.scores.pod, cluster, affinity_policy, taints_policy)
            domains = Domains.of(self.nodes.column(key), self.present.mask & is_counted)
            self._domains[key, affinity_policy, taints_policy] = domains
        return domains


class Fit(Struct, frozen=True):
    """The result of filtering, with what scoring needs.

    Attributes:
        nodes: What the nodes offer to the pod.
        phase: The PreFilter result, which Reserve reads.
        mask: bool (N,), the feasible nodes.
        resource_scores: float64 (N,), the weighted scores of the resource plugins, if a node is to be selected.
        spread: Each ScheduleAnyway constraint, with its domains and the rows of the pods that it counts.
        affinity: By topology key, the rows of the pods that score, and the weight of each.
    """

    nodes: _Nodes
    phase: PreFilterPhase
    mask: Mask
    resource_scores: Floats
    spread: list[tuple[SpreadRule, Domains, list[int]]]
    affinity: dict[str, tuple[list[int], list[int]]]


class OrdinaryPods:
    """Decides for the ordinary pods of one profile in one cluster, with all nodes searched and no extender."""

    def __init__(
        self, policy: SchedulingPolicy, framework: Framework, cluster: ClusterState, cache: EvaluationCache
    ) -> None:
        self._policy = policy
        self._framework = framework
        self._cluster = cluster
        self._cache = cache
        self._book = RuleBook.of(policy.configuration, framework, cluster.pods.classes)
        self._spread_weight = framework.profile.weight("PodTopologySpread")
        self._affinity_weight = framework.profile.weight("InterPodAffinity")
        self._images = framework.plugin("ImageLocality")
        self._image_weight = framework.profile.weight("ImageLocality")
        self._modeled_filters = modeled_filters(framework)
        self._score = partial(run_score_plugins, framework)
        self._nodes_by_key: dict[int, _Nodes] = {}
        self._order: tuple[object, int, Ints] = (None, 0, cluster.present.order)

    def evaluate(self, pod: PodRecord) -> Evaluation | None:
        """Filter the nodes without selecting one. Return None if the pod needs the plugins.

        A pod with a hard spread constraint needs them here, because callers pin it to a node or weigh its domains.
        So does one with volumes, because callers rely on a result that equivalent pods share.
        """
        fit = self.fit(pod, is_for_selection=False)
        return None if fit is None else self._evaluation(fit)

    def _evaluation(self, fit: Fit) -> Evaluation:
        return Evaluation(fit.phase, self._cluster.present.order, fit.mask, self._score)

    def fit(self, pod: PodRecord, *, is_for_selection: bool = True) -> Fit | None:
        """Filter the nodes. Return None if that takes the plugins."""
        cluster = self._cluster
        is_overlooking = cluster.unlisted.with_affinity or cluster.unlisted.with_required_anti_affinity
        if cluster.nominations or is_overlooking or cluster.next_start >= cluster.present.count:
            return None
        if cluster.objects.has_any(DeviceClass) and any("/" in name for name in pod.pod_class.requests):
            return None
        if pod.pod.node_name or (rules := self._book.rules(pod, cluster)) is None or rules.is_large:
            return None
        terms = list(self._book.terms(rules, pod, cluster))
        if is_for_selection and not (terms or rules.hard or rules.soft or rules.has_volumes):
            return None  # `BestNodes` places such pods without scanning the nodes
        if (rules.hard or rules.has_volumes) and not is_for_selection:
            return None
        nodes = self._nodes_for(rules, pod)
        table = ResourceTable.for_cluster(cluster)
        if nodes is None or table is None:
            return None
        class_rows = ClassRows.for_cluster(cluster)
        classes = cluster.pods.classes
        if is_for_selection:
            has_capacity, resource_scores = table.evaluate(rules.formula)
        else:
            has_capacity, resource_scores = rules.formula.fits(table.columns, ARRAY_OPS), _NO_SCORES
        mask = has_capacity & nodes.mask
        fit = Fit(nodes, nodes.entry.phase, mask, resource_scores, [], {})
        counted_pods = None
        rows = list[int]()
        for index, rule in enumerate((*rules.hard, *rules.soft)):
            constraint = rule.constraint
            domains = nodes.domains(
                constraint.topology_key, constraint.node_affinity_policy, constraint.node_taints_policy, cluster
            )
            if rule.is_optional and domains.size == 1:
                continue
            if rule.pods is not counted_pods:  # the default constraints count the same pods
                counted_pods = rule.pods
                rows = class_rows.rows(rule.pods.among(classes), with_terminating=False)
                rules.is_large |= len(rows) > _MAX_COUNTED_PODS
            if not domains.is_on_every_node:
                return None
            if index < len(rules.hard):
                mask &= within_skew(rule, domains, rows)
            else:
                fit.spread.append((rule, domains, rows))
        for key, term_classes, weight in terms:
            rows = class_rows.rows(term_classes, with_terminating=True)
            rules.is_large |= len(rows) > _MAX_COUNTED_PODS
            if rows and weight is None:
                domains = nodes.domains(key, "Ignore", None, cluster)
                mask &= domain_sums(domains, rows, None).take(domains.codes) == 0
            elif rows and weight:
                scoring_rows, weights = fit.affinity.setdefault(key, ([], []))
                scoring_rows += rows
                weights += [weight] * len(rows)
        return self._with_volumes(pod, fit) if rules.has_volumes else fit

    def _with_volumes(self, pod: PodRecord, fit: Fit) -> Fit | None:
        """Run the remaining filters. Return None if one fails with an error, or if volumes count for the score."""
        cluster = self._cluster
        framework = self._framework
        if framework.has_plugin("VolumeBinding"):
            scoring = framework.plugin("VolumeBinding").pre_score(pod, cluster, cluster.present.order)
            if scoring.status is not None or (scoring.state is not None and scoring.state.volumes.delayed):
                return None
        phase = framework.run_pre_filter_plugins(pod, cluster)
        if phase.status is not None or phase.nodes is not None:
            return None
        remaining = replace(phase, skipped=phase.skipped | self._modeled_filters)
        filters = framework.run_filter_plugins(pod, remaining, Rows(cluster), row_mask=cluster.present.mask)
        return None if filters.has_errors else replace(fit, phase=phase, mask=fit.mask & filters.feasible)

    def select(self, pod: PodRecord, fit: Fit) -> Decision | None:
        """Score the feasible nodes and choose one. Return None if there is none."""
        cluster = self._cluster
        order = self._search_order()
        feasible = tied = order[fit.mask.take(order)]
        if len(feasible) > 1:
            totals = self._totals(pod, fit, feasible)
            best = (totals == totals[totals.argmax()]).nonzero()[0]
            tied = feasible[best]
        if not len(tied):
            return None
        row = tied.item(0) if len(tied) == 1 else self._policy.choose(pod, best, feasible, cluster.nodes.names)
        return Decision(
            pod,
            cluster,
            Outcome.SCHEDULED,
            framework=self._framework,
            evaluation=self._evaluation(fit),
            feasible=feasible,
            tied=tied,
            selected=row,
            evaluated=len(order),
            revision=cluster.journal.revision,
        )

    def _totals(self, pod: PodRecord, fit: Fit, feasible: Ints) -> Floats:
        """Return the total scores, float64 (F,), without the parts that are equal on all nodes."""
        cluster = self._cluster
        nodes = fit.nodes
        totals = fit.resource_scores.take(feasible)
        if nodes.scores is not None:
            totals += nodes.scores.take(feasible)
        for plugin, weight, raw_scores in nodes.normalized_scores:
            totals += weight * plugin.normalize(None, raw_scores.take(feasible), feasible)
        if (template := pod.pod_class.template) not in nodes.image_scores:
            if len(nodes.image_scores) >= _MAX_IMAGE_SCORES:
                nodes.image_scores.clear()
            scores = self._images.pre_score(pod, cluster, feasible).state
            nodes.image_scores[template] = self._image_weight * scores if scores is not None and scores.any() else None
        if (image_scores := nodes.image_scores[template]) is not None:
            totals += image_scores.take(feasible)
        if any(rows for _, _, rows in fit.spread):
            totals += self._spread_weight * _spread_scores(fit, feasible)
        if fit.affinity:
            raw: Floats = np.zeros(len(feasible))
            for key, (rows, weights) in fit.affinity.items():
                domains = nodes.domains(key, "Ignore", None, cluster)
                raw += domain_sums(domains, rows, weights).take(domains.codes.take(feasible))
            totals += self._affinity_weight * normalized_affinity(raw)
        return totals

    def _nodes_for(self, rules: PodRules, pod: PodRecord) -> _Nodes | None:
        """Run the node-only plugins on a pod without images, once for all pods that select nodes alike."""
        cluster = self._cluster
        nodes = self._nodes_by_key.get(rules.node_key)
        if nodes and nodes.nodes is cluster.nodes and nodes.present is cluster.present:
            return nodes
        entry = nodes.entry if nodes else None
        if entry is not None:
            entry.objects = ref(cluster.objects)  # only its node-only results are used, which read no other object
        if entry is None or not entry.catch_up(cluster):
            entry = self._cache.build_entry(self._framework, without_containers(pod), cluster)
        if entry is None or entry.needs_full_evaluation or entry.phase.nodes is not None:
            return None
        nodes = self._nodes_by_key[rules.node_key] = _Nodes(entry, cluster)
        return nodes

    def _search_order(self) -> Ints:
        present = self._cluster.present
        start = self._cluster.next_start
        if self._order[0] is not present or self._order[1] != start:
            self._order = present, start, np.roll(present.order, -start) if start else present.order
        return self._order[2]


def without_containers(pod: PodRecord) -> PodRecord:
    """Return a pod that has only what it shares with all others of its `PodRules.node_key`."""
    spec: PodSpec = replace(pod.pod.spec, containers=(), init_containers=(), volumes=())
    return replace(pod, pod=replace(pod.pod, spec=spec))


def modeled_filters(framework: Framework) -> set[str]:
    """Name the filters that `PodRules` and the node-only results stand for."""
    plugins = framework.plugins_at(ExtensionPoint.FILTER)
    return {plugin.name for plugin in plugins if plugin.spec.reads is Reads.NODES or plugin.name in _MODELED_FILTERS}


def _spread_scores(fit: Fit, feasible: Ints) -> Ints:
    """Return the normalized scores of the ScheduleAnyway constraints, int64 (F,), rounded as upstream does."""
    raw: Floats | None = None
    for rule, domains, rows in fit.spread:
        if rule.constraint.topology_key == HOSTNAME:
            counts = np.bincount(rows, minlength=len(fit.mask))
            codes = feasible
            domain_count = len(feasible)
        else:
            counts = np.bincount(domains.counted.take(rows), minlength=domains.size)
            codes = domains.codes.take(feasible)
            domain_count = int(np.count_nonzero(np.bincount(codes)))
        scores = (counts * log(domain_count + 2) + float(rule.constraint.max_skew - 1)).take(codes)
        raw = scores if raw is None else raw + scores
    assert raw is not None
    rounded = (raw + ARRAY_OPS.half).astype(np.int64)
    low, high = min_and_max(rounded)
    normalized: Ints = MAX_NODE_SCORE * (high + low - rounded) // high if high else rounded
    return normalized
