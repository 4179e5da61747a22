"""One round of scale-up (upstream ScaleUpOrchestrator): estimate each group, choose one, cap and balance it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import chain, count, product
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.cluster_autoscaler.balancing import (
    are_nodes_similar,
    balance_scale_up,
    headroom,
)
from kschedctl.control_plane.autoscaling.cluster_autoscaler.candidates import (
    GroupCandidate,
    group_candidates,
    no_scale_up_reason,
    no_scale_up_reasons,
)
from kschedctl.control_plane.autoscaling.cluster_autoscaler.cluster_snapshot import ClusterSnapshot
from kschedctl.control_plane.autoscaling.cluster_autoscaler.estimator import estimate_nodes
from kschedctl.control_plane.autoscaling.cluster_autoscaler.expanders import ExpansionOption, best_options
from kschedctl.control_plane.autoscaling.cluster_autoscaler.limits import NodeCensus, too_many_unready
from kschedctl.control_plane.autoscaling.cluster_autoscaler.node_groups import ClusterAutoscaler
from kschedctl.control_plane.autoscaling.cluster_autoscaler.pending_pods import (
    PodsWithoutNode,
    select_unschedulable_pods,
)
from kschedctl.control_plane.autoscaling.results import NewNode, NoScaleUpCode, NoScaleUpReason, ScaleUp
from kschedctl.control_plane.autoscaling.settings import AutoscalingSettings
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.workloads.uneven_labels import required_labels
from kschedctl.objects.nodes.node_group_members import GKE_POOL
from kschedctl.objects.text.phrases import join_with_or, plural

_ROUNDS_WITHOUT_SPARE_NODES: Final = 4
"""Spare nodes pay off only over many rounds, such as those of a topology spread."""
_LARGE_GROUP_SIZE: Final = 50
"""With this many nodes per template, one rebuild of the node table costs more than the spare nodes."""

Rank = Callable[..., int]
"""Returns a sort key for some names. Of the things that upstream leaves to chance, the lowest comes first."""


def run_scale_up(
    autoscaler: ClusterAutoscaler,
    settings: AutoscalingSettings,
    snapshot: ClusterSnapshot,
    pods: Sequence[PodRecord],
    rank: Rank = lambda *names: 0,
    *,
    max_booting_nodes: int = 0,
) -> ScaleUp:
    """Return the nodes that one round adds for unschedulable pods or, if it adds none, the reasons.

    While fewer than `max_booting_nodes` are ordered, more rounds follow before the first new node is ready.
    """
    with snapshot.fork():
        pod_selection = select_unschedulable_pods(snapshot, pods, autoscaler.flags)
        scale_up = ScaleUp()
        if reason := _inactive_reason(autoscaler, snapshot):
            scale_up.reasons = {_pod_key(pod): (reason,) for pod in pods}
        elif pod_groups := pod_selection.equivalence_groups:
            first_round = ScaleUpRound(autoscaler, settings, snapshot, pod_groups)
            scale_up = first_round.run_while_booting(rank, max_booting_nodes)
    for pod, message in pod_selection.ignored:
        scale_up.reasons[_pod_key(pod)] = (no_scale_up_reason("", NoScaleUpCode.IGNORED, message),)
    scale_up.unmodeled += autoscaler.unmodeled
    if not autoscaler.flags.enable_dynamic_resource_allocation and any(pod.pod.spec.resource_claims for pod in pods):
        scale_up.unmodeled.append(
            "assuming that Cluster Autoscaler handles ResourceClaims; it needs --enable-dynamic-resource-allocation"
        )
    return scale_up


def _inactive_reason(autoscaler: ClusterAutoscaler, snapshot: ClusterSnapshot) -> NoScaleUpReason | None:
    nodes = snapshot.cluster.nodes_by_addition()
    if unready_count := too_many_unready(autoscaler.flags, nodes, snapshot.cluster.looked_at):
        message = f"stops while {unready_count} of {len(nodes)} nodes are unready (--max-total-unready-percentage)"
        return no_scale_up_reason("", NoScaleUpCode.UNAVAILABLE, message)
    if not autoscaler.groups:
        message = "node groups are unknown; add the cluster-autoscaler-status ConfigMap or use --node-groups"
        if autoscaler.status and autoscaler.status.initializing:
            message = "it is still starting, so its node groups are unknown; try again later or use --node-groups"
        elif autoscaler.status:
            message = "its status lists no node group; check its logs, --nodes and --node-group-auto-discovery"
        return no_scale_up_reason("", NoScaleUpCode.UNKNOWN, message)
    return None


def _pod_key(pod: PodRecord) -> tuple[str, str]:
    return pod.namespace, pod.name


class ScaleUpRound:
    """A round for classes of equivalent pods that fit no existing node."""

    def __init__(
        self,
        autoscaler: ClusterAutoscaler,
        settings: AutoscalingSettings,
        snapshot: ClusterSnapshot,
        pod_groups: Sequence[Sequence[PodRecord]],
        census: NodeCensus | None = None,
    ) -> None:
        """Try the pods on each group. A later round passes the `census` of the first, and gives no reasons."""
        cluster = snapshot.cluster
        self._is_first = census is None
        self._census = census or NodeCensus(autoscaler, cluster.nodes_by_addition(), cluster.looked_at)
        self._next_round = partial(ScaleUpRound, autoscaler, settings, snapshot, census=self._census)
        self._flags = autoscaler.flags
        self._version_rules = autoscaler.version_rules
        self._snapshot = snapshot
        self._equivalence_groups = pod_groups
        self._limits = self._census.limits
        self._candidates = group_candidates(
            autoscaler, settings, snapshot, [pods[0] for pods in pod_groups], self._census, with_reasons=self._is_first
        )
        self._usable_candidates = {
            candidate.group.name: candidate
            for candidate in self._candidates
            if candidate.skip_reason is None and candidate.best_fit.schedulable_classes
        }

    def run_while_booting(self, rank: Rank, max_nodes: int) -> ScaleUp:
        """Run this round, and further ones for the pods that do not fit the nodes that were ordered."""
        scale_up = self.run(rank)
        snapshot = self._snapshot
        upcoming_nodes = list(scale_up.nodes)
        templates = [fit.template for candidate in self._candidates for fit in candidate.zone_fits]
        # Upstream sorts by priority only, so small pods can break up the capacity that was ordered for large ones.
        in_order = sorted(chain(*self._equivalence_groups), key=lambda pod: (-pod.priority, rank(pod.id)))
        waiting_pods = PodsWithoutNode(in_order)
        for round_count in count(1):
            if not upcoming_nodes or len(scale_up.nodes) >= max_nodes:
                break
            snapshot.add_nodes(upcoming_nodes)
            self._census.add(upcoming_nodes)
            if not (pod_groups := waiting_pods.pack(snapshot)):
                break
            if round_count > _ROUNDS_WITHOUT_SPARE_NODES or snapshot.node_count > _LARGE_GROUP_SIZE * len(templates):
                snapshot.keep_spare_nodes(templates, scale_up.nodes, [pods[0] for pods in pod_groups])
            next_round = self._next_round(pod_groups).run(partial(rank, len(scale_up.nodes)))
            upcoming_nodes = next_round.nodes
            scale_up.nodes += upcoming_nodes
            scale_up.add_assumptions(next_round.unmodeled, next_round.notes)
        return scale_up

    def run(self, rank: Rank = lambda *names: 0) -> ScaleUp:
        """Choose a group and return its new nodes."""
        options = self.expansion_options()
        if not options:
            scale_up = ScaleUp()
            for index, pods in enumerate(self._equivalence_groups if self._is_first else ()):
                scale_up.reasons |= dict.fromkeys(map(_pod_key, pods), no_scale_up_reasons(self._candidates, index))
            return scale_up
        tied_options = best_options(options, self._flags.expander)
        tied_options.sort(key=lambda option: rank(option.group.name))
        nodes = self.new_nodes(tied_options[0], rank)
        scale_up = ScaleUp(nodes, unmodeled=list(self._assumptions(nodes)))
        chosen = self._usable_candidates[tied_options[0].group.name]
        if chosen.upcoming_nodes:
            node_count_text = plural(chosen.group.upcoming_nodes, "node")
            scale_up.notes.append(f"node group {chosen.group.name} had already requested {node_count_text}")
        competing_options = [
            option
            for option in tied_options
            if self._usable_candidates[option.group.name].best_fit.schedulable_classes
            & chosen.best_fit.schedulable_classes
        ]
        similar_groups = {candidate.group for candidate in self._similar_groups(chosen)}
        if any(option.group not in similar_groups for option in competing_options):
            group_names_text = join_with_or(sorted(option.group.name for option in competing_options))
            choice_note = f"Cluster Autoscaler may choose {group_names_text}; assuming the least wasteful"
            (scale_up.unmodeled if self._choice_matters(competing_options) else scale_up.notes).append(choice_note)
        return scale_up

    def expansion_options(self) -> list[ExpansionOption]:
        """Estimate each group that can help. Nodes that were already requested are used before any others."""
        options = []
        usable_candidates = list(self._usable_candidates.values())
        for candidate in [candidate for candidate in usable_candidates if candidate.upcoming_nodes][
            :1
        ] or usable_candidates:
            template = candidate.best_fit.template
            pod_groups = [self._equivalence_groups[index] for index in sorted(candidate.best_fit.schedulable_classes)]
            max_nodes = self._max_nodes(candidate)
            if nodes := estimate_nodes(self._snapshot, template, pod_groups, max_nodes, self._version_rules):
                options.append(ExpansionOption(candidate.group, template.node, nodes))
        return options

    def new_nodes(self, option: ExpansionOption, rank: Rank = lambda *names: 0) -> list[NewNode]:
        """Cap an option at the cluster's limits, and spread it over similar groups and their zones."""
        similar_groups = self._similar_groups(self._usable_candidates[option.group.name])
        classes = similar_groups[0].best_fit.schedulable_classes
        node_count = min(limit.cap_node_count(len(option.nodes), option.template) for limit in self._limits)
        zone_counts = [Counter(group.nodes_per_zone) for group in similar_groups]
        nodes = list[NewNode]()
        group_indexes = balance_scale_up(node_count, [group.size for group in similar_groups])
        for pods, group_index in zip(option.nodes, group_indexes, strict=False):
            group = similar_groups[group_index]
            counts = zone_counts[group_index]
            # The cloud provider keeps the zones of a group even, whichever zone the pods need.
            fit = min(
                (fit for fit in group.zone_fits if fit.schedulable_classes >= classes or not group.chooses_zone),
                key=lambda fit: (
                    counts[fit.template.zone],
                    rank(fit.template.zone, len(nodes)),
                    not fit.schedulable_classes >= classes,
                ),
            )
            counts[fit.template.zone] += 1
            is_useful = fit.schedulable_classes >= classes
            nodes.append(replace(fit.template, pods=tuple(map(_pod_key, pods)) if is_useful else ()))
        return nodes

    def _similar_groups(self, candidate: GroupCandidate) -> list[GroupCandidate]:
        """Return a group, followed by the similar groups that share its new nodes."""
        if not self._flags.balance_similar_node_groups or candidate.upcoming_nodes:
            return [candidate]
        return [candidate] + [
            other
            for other in self._usable_candidates.values()
            if other is not candidate
            and other.best_fit.schedulable_classes >= candidate.best_fit.schedulable_classes
            and are_nodes_similar(candidate.best_fit.node_info, other.best_fit.node_info, self._flags)
        ]

    def _max_nodes(self, candidate: GroupCandidate) -> int:
        node_count_bounds = (
            headroom(group.size for group in self._similar_groups(candidate)),
            self._flags.max_nodes_per_scaleup,
            self._flags.max_nodes_total - self._snapshot.node_count,
            candidate.upcoming_nodes,
        )
        return min(bound for bound in node_count_bounds if bound > 0)

    def _choice_matters(self, tied_options: Sequence[ExpansionOption]) -> bool:
        """Return whether one choice could use up capacity that other pods depend on."""
        for option, limit in product(tied_options, self._limits):
            if limit.cap_node_count(len(option.nodes) + 1, option.template) <= len(option.nodes):
                return True
        candidates = [self._usable_candidates[option.group.name] for option in tied_options]
        if len({candidate.best_fit.schedulable_classes for candidate in candidates}) <= 1:
            return False
        return any(
            len(option.nodes) >= self._max_nodes(candidate)
            for option, candidate in zip(tied_options, candidates, strict=True)
        )

    def _assumptions(self, nodes: Sequence[NewNode]) -> Iterator[str]:
        added_by_group = Counter(new_node.pool for new_node in nodes)
        for group_name in added_by_group:
            candidate = self._usable_candidates[group_name]
            yield from candidate.group.assumptions
            yield from self._label_caveats(candidate)
            if pool := _gke_pool(candidate):
                yield from self._gke_total_limit_caveats(pool, added_by_group)
            elif any(fit.schedulable_classes != candidate.best_fit.schedulable_classes for fit in candidate.zone_fits):
                yield (
                    f"node group {group_name} spans zones, but some pods fit only certain zones; "
                    "Cluster Autoscaler cannot choose the zone, so they may stay pending"
                )

    def _label_caveats(self, candidate: GroupCandidate) -> Iterator[str]:
        """The real autoscaler copies such a label too, and so adds a node that the pods cannot use."""
        group = candidate.group
        fit = candidate.best_fit
        reasons = dict.fromkeys(group.outdated_labels, "its newest nodes do not share")
        reasons |= dict.fromkeys(group.kubectl_labels, "only kubectl has set")
        specs = (self._equivalence_groups[index][0].pod.spec for index in fit.schedulable_classes if reasons)
        for key in sorted({key for spec in specs for key in required_labels(spec, fit.template.node, set(reasons))}):
            yield (
                f"the new nodes of node group {group.name} may lack the label {key}, which {reasons[key]}; "
                "first set it in the group's settings"
            )

    def _gke_total_limit_caveats(self, pool: str, added_by_group: Counter[str]) -> Iterator[str]:
        """Under a total limit, each zone of a GKE pool shows the headroom of the whole pool."""
        zonal_candidates = [candidate for candidate in self._candidates if _gke_pool(candidate) == pool]
        headrooms = {candidate.group.max_size - candidate.group.loaded_size for candidate in zonal_candidates}
        pool_growth = sum(
            candidate.size.size + added_by_group[candidate.group.name] - candidate.group.loaded_size
            for candidate in zonal_candidates
        )
        if len(zonal_candidates) > 1 and len(headrooms) == 1 and pool_growth > min(headrooms):
            yield (
                f"assuming that the maximum of GKE node pool {pool} applies per zone; "
                f"a total limit would allow only {plural(min(headrooms), 'more node')}"
            )


def _gke_pool(candidate: GroupCandidate) -> str | None:
    return next((new_node.node.metadata.labels.get(GKE_POOL) for new_node in candidate.group.templates), None)
