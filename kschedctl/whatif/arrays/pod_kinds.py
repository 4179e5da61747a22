"""What the scheduler's plugins say about each kind of pod, in a form that holds wherever the other pods are.

Array shapes use S for orders, N for nodes, P for pods and R for resources.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import cached_property

import numpy as np
from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Floats, Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.present_nodes import PresentNodes
from kschedctl.control_plane.scheduler.cycle.evaluation_cache import EvaluationCache, TemplateEvaluation
from kschedctl.control_plane.scheduler.cycle.ordinary_domains import counted_nodes
from kschedctl.control_plane.scheduler.cycle.ordinary_pods import modeled_filters, without_containers
from kschedctl.control_plane.scheduler.cycle.ordinary_rules import PodRules, RuleBook, SpreadRule, is_modeled_profile
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin
from kschedctl.control_plane.scheduler.plugins.image_locality import ImageLocality
from kschedctl.control_plane.scheduler.plugins.resource_fast_path import ResourceFormula
from kschedctl.control_plane.scheduler.volumes.attachments import may_attach
from kschedctl.simulation.session import Session
from kschedctl.whatif.disruption.crowding import Crowding


class Spread(Struct, frozen=True):
    """A topology spread constraint, which counts some `pods`, by their ids, on some `nodes`, bool (N,)."""

    rule: SpreadRule
    pods: Ints
    nodes: Mask


class Term(Struct, frozen=True):
    """A pod affinity term, with the ids of the pods that it counts. Required anti-affinity has no `weight`."""

    key: str
    pods: Ints
    weight: int | None


class PodKind(Struct, eq=False):
    """The rules of equivalent pods. Without a `formula`, the arrays lack one, and only the scheduler can tell.

    Attributes:
        pod: One of the pods, unbound.
        formula: Its resource filter and scores.
        usable: bool (N,), the nodes that pass the filters which no other pod can alter.
        scores: int64 (N,), the weighted scores that depend only on the node, or None if all are equal.
        normalized: The node-only plugins that normalize, with their weights and raw scores, int64 (N,).
        has_images: Whether some node has one of its images.
        attachments: How many volumes it attaches at most.
        hard: Its DoNotSchedule constraints.
        soft: Its ScheduleAnyway constraints.
        terms: Its own affinity terms, and those of other pods that select it.
    """

    pod: PodRecord
    formula: ResourceFormula | None = None
    usable: Mask | bool = False
    scores: Ints | None = None
    normalized: list[tuple[AnyPlugin, int, Ints]] = field(default_factory=list)
    has_images: bool = False
    attachments: int = 0
    hard: list[Spread] = field(default_factory=list)
    soft: list[Spread] = field(default_factory=list)
    terms: list[Term] = field(default_factory=list)


class PodKinds:
    """Reads the kinds of the pods in a session's cache, which must not change while this object is in use.

    Attributes:
        framework: The profile whose pods the arrays can express.
        has_formulas: Whether that decides by the formulas for ordinary pods.
    """

    def __init__(self, session: Session) -> None:
        self.session = session
        self.cluster = session.cluster
        self.framework = next(iter(session.scheduler.frameworks.values()))
        self.has_formulas = session.is_self_contained and is_modeled_profile(self.framework)
        self._entries: dict[int, TemplateEvaluation | None] = {}
        self._counted_nodes: dict[tuple[int, str | None, str | None], Mask] = {}
        pod_class = self.cluster.pods.pod_class
        self._by_class = np.argsort(pod_class, kind="stable")
        self._class_starts: list[int] = [0, *np.bincount(pod_class).cumsum().tolist()]

    @cached_property
    def free_attachments(self) -> Floats:
        """How many more volumes of any driver each node can attach, float64 (N,)."""
        return Crowding(self.session).free_attachments

    @cached_property
    def _book(self) -> RuleBook:
        return RuleBook.of(self.session.scheduler.configuration, self.framework, self.cluster.pods.classes)

    def read(self, pod: PodRecord, usable: Mask | None = None) -> PodKind:
        """Return the kind of an unbound pod. Pass the nodes that are `usable` for it if they are known."""
        attachments = len(pod.pod.spec.volumes) if may_attach(pod.pod) else 0
        is_own = self.session.scheduler.framework(pod.pod.spec.scheduler_name) is self.framework
        rules = self._book.rules(pod, self.cluster) if is_own and self.has_formulas else None
        entry = None if rules is None else self._node_results(rules, pod)
        if rules is None or entry is None:
            return PodKind(pod, attachments=attachments)
        if usable is None:
            usable = self._volume_filters(pod) if rules.has_volumes else self.cluster.present.mask
        hard = self._spreads(rules.hard, rules.node_key, pod)
        soft = self._spreads(rules.soft, rules.node_key, pod)
        if usable is None or hard is None or soft is None:
            return PodKind(pod, attachments=attachments)
        terms = self._book.terms(rules, pod, self.cluster)
        return PodKind(
            pod,
            rules.formula,
            usable & entry.static_filter_mask,
            None if isinstance(scores := entry.static_scores, int) else scores,
            entry.node_scores,
            self._images.pre_score(pod, self.cluster, self.cluster.nodes.rows).counts_nodes,
            attachments,
            hard,
            soft,
            [Term(key, self.pods_of(classes), weight) for key, classes, weight in terms if weight != 0],
        )

    def image_scores(self, kind: PodKind, is_present: Mask) -> Ints | None:
        """Return the weighted scores of ImageLocality, which depend on the nodes that exist. None if all are 0."""
        present = PresentNodes(is_present, is_present.nonzero()[0], has_all_rows=False)
        scores = self._images.scores_among(kind.pod.pod.spec, self.cluster.nodes, present).state
        weight = self.framework.profile.weight(self._images.name)
        return weight * scores if scores is not None and scores.any() else None

    @cached_property
    def _images(self) -> ImageLocality:
        plugin = self.framework.plugin("ImageLocality")
        assert isinstance(plugin, ImageLocality)
        return plugin

    def _node_results(self, rules: PodRules, pod: PodRecord) -> TemplateEvaluation | None:
        if rules.node_key not in self._entries:
            entry = EvaluationCache().build_entry(self.framework, without_containers(pod), self.cluster)
            is_usable = entry is not None and not entry.needs_full_evaluation and entry.phase.nodes is None
            self._entries[rules.node_key] = entry if is_usable else None
        return self._entries[rules.node_key]

    def _volume_filters(self, pod: PodRecord) -> Mask | None:
        """Return the nodes that a pod's volumes allow, or None if that can change. Attach limits are counted apart."""
        framework = self.framework
        cluster = self.cluster
        if not pod.pod.spec.claim_names or not all(map(framework.has_plugin, ("VolumeBinding", "VolumeRestrictions"))):
            return None
        scoring = framework.plugin("VolumeBinding").pre_score(pod, cluster, cluster.present.order)
        phase = framework.run_pre_filter_plugins(pod, cluster)
        if (
            scoring.status is not None
            or (scoring.state is not None and scoring.state.volumes.delayed)
            or phase.status is not None
            or phase.nodes is not None
            or "VolumeRestrictions" not in phase.skipped_for_good
        ):
            return None
        remaining = replace(phase, skipped=phase.skipped | modeled_filters(framework))
        filters = framework.run_filter_plugins(pod, remaining, Rows(cluster), row_mask=cluster.present.mask)
        # A node at its attach limit may get below it, so it stays usable until the scheduler is asked.
        is_full = self.free_attachments < len(pod.pod.spec.volumes)
        return None if filters.has_errors else filters.feasible | is_full

    def _spreads(self, rules: Iterable[SpreadRule], node_key: int, pod: PodRecord) -> list[Spread] | None:
        """Return the constraints that have an effect, or None if one needs the plugin."""
        spreads = []
        for rule in rules:
            column = self.cluster.nodes.column(rule.constraint.topology_key)
            if rule.is_optional and not column.values:
                continue
            if not column.is_on_every_node:
                return None
            policies = rule.constraint.node_affinity_policy, rule.constraint.node_taints_policy
            if (key := (node_key, *policies)) not in self._counted_nodes:
                self._counted_nodes[key] = counted_nodes(self.framework, pod, self.cluster, *policies)
            pods = self.pods_of(rule.pods.among(self.cluster.pods.classes))
            spreads.append(Spread(rule, pods[~self.cluster.pods.terminating[pods]], self._counted_nodes[key]))
        return spreads

    def pods_of(self, classes: Iterable[int]) -> Ints:
        """Return the ids of the pods of some classes."""
        starts = self._class_starts
        parts = [self._by_class[starts[index] : starts[index + 1]] for index in classes if index + 1 < len(starts)]
        return parts[0] if len(parts) == 1 else np.concatenate([self._by_class[:0], *parts])
