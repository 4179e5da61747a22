"""One round of scale-up (upstream ScaleUpOrchestrator): estimate each group, choose one, cap and balance it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import combinations

from msgspec.structs import replace

from kschedctl.autoscaling.cluster_autoscaler.balancing import are_similar, distribute, headroom
from kschedctl.autoscaling.cluster_autoscaler.candidates import (
    GroupCandidate,
    group_candidates,
    no_node,
    reasons_for,
)
from kschedctl.autoscaling.cluster_autoscaler.estimator import estimate
from kschedctl.autoscaling.cluster_autoscaler.expanders import ExpansionOption, best_options
from kschedctl.autoscaling.cluster_autoscaler.groups import ClusterAutoscaler
from kschedctl.autoscaling.cluster_autoscaler.limits import cluster_limits, too_many_unready
from kschedctl.autoscaling.cluster_autoscaler.pending import select_pods
from kschedctl.autoscaling.cluster_autoscaler.trial import TrialCluster
from kschedctl.autoscaling.results import NewNode, NoNodeCode, NoNodeReason, ScaleUp
from kschedctl.autoscaling.settings import Autoscaling
from kschedctl.cluster.pods import PodRecord
from kschedctl.objects.node_group_members import GKE_POOL
from kschedctl.objects.phrases import either, plural


def run_round(
    autoscaler: ClusterAutoscaler, settings: Autoscaling, trial: TrialCluster, pods: Sequence[PodRecord]
) -> ScaleUp:
    """Return the nodes that one round adds for unschedulable pods or, if it adds none, the reasons."""
    with trial.fork():
        selection = select_pods(trial, pods, autoscaler.flags)
        result = ScaleUp()
        if reason := _why_inactive(autoscaler, trial):
            result.reasons = {_key(pod): (reason,) for pod in pods}
        elif selection.classes:
            result = ScaleUpRound(autoscaler, settings, trial, selection.classes).run()
    for pod, message in selection.ignored:
        result.reasons[_key(pod)] = (no_node("", NoNodeCode.IGNORED, message),)
    result.unmodeled += autoscaler.unmodeled
    if not autoscaler.flags.enable_dynamic_resource_allocation and any(
        p.pod.spec.resource_claims for p in pods
    ):
        result.unmodeled.append(
            "assuming that Cluster Autoscaler handles ResourceClaims; it needs --enable-dynamic-resource-allocation"
        )
    return result


def _why_inactive(autoscaler: ClusterAutoscaler, trial: TrialCluster) -> NoNodeReason | None:
    nodes = trial.cluster.nodes_by_addition()
    if unready := too_many_unready(autoscaler.flags, nodes):
        message = f"stops while {unready} of {len(nodes)} nodes are unready (--max-total-unready-percentage)"
        return no_node("", NoNodeCode.UNAVAILABLE, message)
    if not autoscaler.groups:
        message = "node groups are unknown; add the cluster-autoscaler-status ConfigMap or use --node-groups"
        return no_node("", NoNodeCode.UNKNOWN, message)
    return None


def _key(pod: PodRecord) -> tuple[str, str]:
    return pod.namespace, pod.name


class ScaleUpRound:
    """A round for classes of equivalent pods that fit no existing node."""

    def __init__(
        self,
        autoscaler: ClusterAutoscaler,
        settings: Autoscaling,
        trial: TrialCluster,
        classes: Sequence[Sequence[PodRecord]],
    ) -> None:
        self._flags, self._facts = autoscaler.flags, autoscaler.facts
        self._trial, self._classes = trial, classes
        self._limits = cluster_limits(self._flags, trial.cluster.nodes_by_addition())
        self._all = group_candidates(autoscaler, settings, trial, [pods[0] for pods in classes], self._limits)
        self._usable = {c.group.name: c for c in self._all if c.skipped is None and c.best.accepted}

    def run(self) -> ScaleUp:
        """Choose a group and return its new nodes."""
        options = self.options()
        if not options:
            result = ScaleUp()
            for index, pods in enumerate(self._classes):
                result.reasons |= dict.fromkeys(map(_key, pods), reasons_for(self._all, index))
            return result
        tied = best_options(options, self._flags.expander)
        nodes = self.new_nodes(tied[0])
        result = ScaleUp(nodes, unmodeled=list(self._assumptions(nodes)))
        chosen = self._usable[tied[0].group.name]
        if chosen.upcoming:
            count = plural(chosen.group.upcoming, "node")
            result.notes.append(f"node group {chosen.group.name} had already requested {count}")
        rivals = [o for o in tied if self._usable[o.group.name].best.accepted & chosen.best.accepted]
        if not {o.group for o in rivals} <= {c.group for c in self._balanced_with(chosen)}:
            names = either(sorted(option.group.name for option in rivals))
            text = f"Cluster Autoscaler may choose {names}; assuming the least wasteful"
            (result.unmodeled if self._choice_matters(rivals) else result.notes).append(text)
        return result

    def options(self) -> list[ExpansionOption]:
        """Estimate each group that can help. Nodes that were already requested are used before any others."""
        options, usable = [], list(self._usable.values())
        for candidate in [c for c in usable if c.upcoming][:1] or usable:
            template = candidate.best.template
            classes = [self._classes[index] for index in sorted(candidate.best.accepted)]
            if nodes := estimate(self._trial, template, classes, self._max_nodes(candidate), self._facts):
                options.append(ExpansionOption(candidate.group, template.node, nodes))
        return options

    def new_nodes(self, option: ExpansionOption) -> list[NewNode]:
        """Cap an option at the cluster's limits, and spread it over similar groups and their zones."""
        groups = self._balanced_with(self._usable[option.group.name])
        count = min(limit.cap(len(option.nodes), option.template) for limit in self._limits)
        zones, nodes = [Counter(group.zones) for group in groups], []
        for pods, index in zip(option.nodes, distribute(count, [g.size for g in groups]), strict=False):
            templates = {
                fit.template.zone: fit.template
                for fit in groups[index].fits
                if fit.accepted >= groups[0].best.accepted
            }
            # The cloud provider keeps the zones of a group even.
            zone = min(templates, key=zones[index].__getitem__)
            zones[index][zone] += 1
            nodes.append(replace(templates[zone], pods=tuple(map(_key, pods))))
        return nodes

    def _balanced_with(self, candidate: GroupCandidate) -> list[GroupCandidate]:
        """Return a group, followed by the similar groups that share its new nodes."""
        if not self._flags.balance_similar_node_groups or candidate.upcoming:
            return [candidate]
        return [candidate] + [
            other
            for other in self._usable.values()
            if other is not candidate
            and other.best.accepted >= candidate.best.accepted
            and are_similar(candidate.best.empty, other.best.empty, self._flags)
        ]

    def _max_nodes(self, candidate: GroupCandidate) -> int:
        bounds = (
            headroom(group.size for group in self._balanced_with(candidate)),
            self._flags.max_nodes_per_scaleup,
            self._flags.max_nodes_total - self._trial.cluster.present.count,
            candidate.upcoming,
        )
        return min(bound for bound in bounds if bound > 0)

    def _choice_matters(self, tied: Sequence[ExpansionOption]) -> bool:
        """Return whether one choice could use up capacity that other pods depend on."""
        if any(
            limit.cap(len(o.nodes) + 1, o.template) <= len(o.nodes) for o in tied for limit in self._limits
        ):
            return True
        candidates = [self._usable[option.group.name] for option in tied]
        return any(a.best.accepted != b.best.accepted for a, b in combinations(candidates, 2)) and any(
            len(option.nodes) >= self._max_nodes(c) for option, c in zip(tied, candidates, strict=True)
        )

    def _assumptions(self, nodes: Sequence[NewNode]) -> Iterator[str]:
        added = Counter(new.pool for new in nodes)
        for name in added:
            candidate = self._usable[name]
            yield from candidate.group.assumptions
            if pool := _gke_pool(candidate):
                yield from self._gke_total_limit(pool, added)
            elif any(fit.accepted != candidate.best.accepted for fit in candidate.fits):
                yield (
                    f"node group {name} spans zones, but some pods fit only certain zones; "
                    "Cluster Autoscaler cannot choose the zone, so they may stay pending"
                )

    def _gke_total_limit(self, pool: str, added: Counter[str]) -> Iterator[str]:
        """Under a total limit, each zone of a GKE pool shows the headroom of the whole pool."""
        zones = [candidate for candidate in self._all if _gke_pool(candidate) == pool]
        shown = {c.group.max_size - c.group.loaded_size for c in zones}
        growth = sum(c.size.size + added[c.group.name] - c.group.loaded_size for c in zones)
        if len(zones) > 1 and len(shown) == 1 and growth > min(shown):
            yield (
                f"assuming that the maximum of GKE node pool {pool} applies per zone; "
                f"a total limit would allow only {plural(min(shown), 'more node')}"
            )


def _gke_pool(candidate: GroupCandidate) -> str | None:
    return next((new.node.metadata.labels.get(GKE_POOL) for new in candidate.group.templates), None)
