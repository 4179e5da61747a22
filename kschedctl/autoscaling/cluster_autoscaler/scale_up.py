"""One round of scale-up (upstream ScaleUpOrchestrator): estimate each group, choose one, cap and balance it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import combinations

from msgspec.structs import replace

from kschedctl.autoscaling.cluster_autoscaler.balancing import are_nodes_similar, balance_scale_up, headroom
from kschedctl.autoscaling.cluster_autoscaler.candidates import (
    GroupCandidate,
    group_candidates,
    no_scale_up_reason,
    no_scale_up_reasons,
)
from kschedctl.autoscaling.cluster_autoscaler.cluster_snapshot import ClusterSnapshot
from kschedctl.autoscaling.cluster_autoscaler.estimator import estimate_nodes
from kschedctl.autoscaling.cluster_autoscaler.expanders import ExpansionOption, best_options
from kschedctl.autoscaling.cluster_autoscaler.limits import cluster_limits, too_many_unready
from kschedctl.autoscaling.cluster_autoscaler.node_groups import ClusterAutoscaler
from kschedctl.autoscaling.cluster_autoscaler.pending_pods import select_unschedulable_pods
from kschedctl.autoscaling.results import NewNode, NoScaleUpCode, NoScaleUpReason, ScaleUp
from kschedctl.autoscaling.settings import AutoscalingSettings
from kschedctl.objects.node_group_members import GKE_POOL
from kschedctl.objects.phrases import join_with_or, plural
from kschedctl.scheduler.cache.pod_table import PodRecord


def run_scale_up(
    autoscaler: ClusterAutoscaler,
    settings: AutoscalingSettings,
    snapshot: ClusterSnapshot,
    pods: Sequence[PodRecord],
) -> ScaleUp:
    """Return the nodes that one round adds for unschedulable pods or, if it adds none, the reasons."""
    with snapshot.fork():
        selection = select_unschedulable_pods(snapshot, pods, autoscaler.flags)
        result = ScaleUp()
        if reason := _inactive_reason(autoscaler, snapshot):
            result.reasons = {_pod_key(pod): (reason,) for pod in pods}
        elif selection.equivalence_groups:
            result = ScaleUpRound(autoscaler, settings, snapshot, selection.equivalence_groups).run()
    for pod, message in selection.ignored:
        result.reasons[_pod_key(pod)] = (no_scale_up_reason("", NoScaleUpCode.IGNORED, message),)
    result.unmodeled += autoscaler.unmodeled
    if not autoscaler.flags.enable_dynamic_resource_allocation and any(
        p.pod.spec.resource_claims for p in pods
    ):
        result.unmodeled.append(
            "assuming that Cluster Autoscaler handles ResourceClaims; it needs --enable-dynamic-resource-allocation"
        )
    return result


def _inactive_reason(autoscaler: ClusterAutoscaler, snapshot: ClusterSnapshot) -> NoScaleUpReason | None:
    nodes = snapshot.cluster.nodes_by_addition()
    if unready := too_many_unready(autoscaler.flags, nodes):
        message = f"stops while {unready} of {len(nodes)} nodes are unready (--max-total-unready-percentage)"
        return no_scale_up_reason("", NoScaleUpCode.UNAVAILABLE, message)
    if not autoscaler.groups:
        message = "node groups are unknown; add the cluster-autoscaler-status ConfigMap or use --node-groups"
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
        classes: Sequence[Sequence[PodRecord]],
    ) -> None:
        self._flags, self._version_rules = autoscaler.flags, autoscaler.version_rules
        self._snapshot, self._equivalence_groups = snapshot, classes
        self._limits = cluster_limits(self._flags, snapshot.cluster.nodes_by_addition())
        self._candidates = group_candidates(
            autoscaler, settings, snapshot, [pods[0] for pods in classes], self._limits
        )
        self._usable_candidates = {
            c.group.name: c
            for c in self._candidates
            if c.skip_reason is None and c.best_fit.schedulable_classes
        }

    def run(self) -> ScaleUp:
        """Choose a group and return its new nodes."""
        options = self.expansion_options()
        if not options:
            result = ScaleUp()
            for index, pods in enumerate(self._equivalence_groups):
                result.reasons |= dict.fromkeys(
                    map(_pod_key, pods), no_scale_up_reasons(self._candidates, index)
                )
            return result
        tied_options = best_options(options, self._flags.expander)
        nodes = self.new_nodes(tied_options[0])
        result = ScaleUp(nodes, unmodeled=list(self._assumptions(nodes)))
        chosen = self._usable_candidates[tied_options[0].group.name]
        if chosen.upcoming_nodes:
            count = plural(chosen.group.upcoming_nodes, "node")
            result.notes.append(f"node group {chosen.group.name} had already requested {count}")
        competing_options = [
            o
            for o in tied_options
            if self._usable_candidates[o.group.name].best_fit.schedulable_classes
            & chosen.best_fit.schedulable_classes
        ]
        if not {o.group for o in competing_options} <= {c.group for c in self._similar_groups(chosen)}:
            names = join_with_or(sorted(option.group.name for option in competing_options))
            text = f"Cluster Autoscaler may choose {names}; assuming the least wasteful"
            (result.unmodeled if self._choice_matters(competing_options) else result.notes).append(text)
        return result

    def expansion_options(self) -> list[ExpansionOption]:
        """Estimate each group that can help. Nodes that were already requested are used before any others."""
        options, usable = [], list(self._usable_candidates.values())
        for candidate in [c for c in usable if c.upcoming_nodes][:1] or usable:
            template = candidate.best_fit.template
            classes = [
                self._equivalence_groups[index] for index in sorted(candidate.best_fit.schedulable_classes)
            ]
            if nodes := estimate_nodes(
                self._snapshot, template, classes, self._max_nodes(candidate), self._version_rules
            ):
                options.append(ExpansionOption(candidate.group, template.node, nodes))
        return options

    def new_nodes(self, option: ExpansionOption) -> list[NewNode]:
        """Cap an option at the cluster's limits, and spread it over similar groups and their zones."""
        groups = self._similar_groups(self._usable_candidates[option.group.name])
        count = min(limit.cap_node_count(len(option.nodes), option.template) for limit in self._limits)
        zones, nodes = [Counter(group.nodes_per_zone) for group in groups], []
        for pods, index in zip(option.nodes, balance_scale_up(count, [g.size for g in groups]), strict=False):
            templates = {
                fit.template.zone: fit.template
                for fit in groups[index].zone_fits
                if fit.schedulable_classes >= groups[0].best_fit.schedulable_classes
            }
            # The cloud provider keeps the zones of a group even.
            zone = min(templates, key=zones[index].__getitem__)
            zones[index][zone] += 1
            nodes.append(replace(templates[zone], pods=tuple(map(_pod_key, pods))))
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
        bounds = (
            headroom(group.size for group in self._similar_groups(candidate)),
            self._flags.max_nodes_per_scaleup,
            self._flags.max_nodes_total - self._snapshot.cluster.present.count,
            candidate.upcoming_nodes,
        )
        return min(bound for bound in bounds if bound > 0)

    def _choice_matters(self, tied: Sequence[ExpansionOption]) -> bool:
        """Return whether one choice could use up capacity that other pods depend on."""
        if any(
            limit.cap_node_count(len(o.nodes) + 1, o.template) <= len(o.nodes)
            for o in tied
            for limit in self._limits
        ):
            return True
        candidates = [self._usable_candidates[option.group.name] for option in tied]
        return any(
            a.best_fit.schedulable_classes != b.best_fit.schedulable_classes
            for a, b in combinations(candidates, 2)
        ) and any(len(option.nodes) >= self._max_nodes(c) for option, c in zip(tied, candidates, strict=True))

    def _assumptions(self, nodes: Sequence[NewNode]) -> Iterator[str]:
        added = Counter(new_node.pool for new_node in nodes)
        for name in added:
            candidate = self._usable_candidates[name]
            yield from candidate.group.assumptions
            if pool := _gke_pool(candidate):
                yield from self._gke_total_limit_caveats(pool, added)
            elif any(
                fit.schedulable_classes != candidate.best_fit.schedulable_classes
                for fit in candidate.zone_fits
            ):
                yield (
                    f"node group {name} spans zones, but some pods fit only certain zones; "
                    "Cluster Autoscaler cannot choose the zone, so they may stay pending"
                )

    def _gke_total_limit_caveats(self, pool: str, added: Counter[str]) -> Iterator[str]:
        """Under a total limit, each zone of a GKE pool shows the headroom of the whole pool."""
        zones = [candidate for candidate in self._candidates if _gke_pool(candidate) == pool]
        headrooms = {c.group.max_size - c.group.loaded_size for c in zones}
        growth = sum(c.size.size + added[c.group.name] - c.group.loaded_size for c in zones)
        if len(zones) > 1 and len(headrooms) == 1 and growth > min(headrooms):
            yield (
                f"assuming that the maximum of GKE node pool {pool} applies per zone; "
                f"a total limit would allow only {plural(min(headrooms), 'more node')}"
            )


def _gke_pool(candidate: GroupCandidate) -> str | None:
    return next((new_node.node.metadata.labels.get(GKE_POOL) for new_node in candidate.group.templates), None)
