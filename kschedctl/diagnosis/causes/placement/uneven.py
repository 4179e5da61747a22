"""Find out why running pods are uneven.

A pod does not keep its scores, and deleted pods and earlier labels are lost, so no past decision can be replayed.
Instead, one pod of the fullest domain is scheduled again today. The causes that this proves come first, and the
others are marked as guesses.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal

from msgspec import Struct

from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.workloads import Workload
from kschedctl.control_plane.workloads.deployment import is_rolling_update
from kschedctl.control_plane.workloads.replica_sets import HASH_LABEL
from kschedctl.diagnosis.causes.reasons import ReasonGroup
from kschedctl.objects.apps import Deployment, ReplicaSet, StatefulSet
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.times import epoch_seconds
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler
from kschedctl.simulation.store import Store
from kschedctl.whatif.pod_distribution import PodDistribution

UnevenCode = Literal[
    "nodes-ruled-out",
    "unknown-topology-key",
    "selector-misses-pods",
    "nodes-came-later",
    "score-outweighs",
    "no-requests",
    "rollout-counted-old-pods",
    "replicas-removed",
    "unknown",
]


class UnevenCause(Struct, frozen=True):
    """Why pods are uneven.

    Attributes:
        code: The kind of cause.
        nodes: The nodes of the emptiest domains that the cause is about.
        reasons: The filters that rule those nodes out.
        plugin: The score plugin that outweighs spreading.
        plugin_reason: That plugin's own account of its scores, if it has one.
    """

    code: UnevenCode
    nodes: Sequence[str] = ()
    reasons: Sequence[ReasonGroup] = ()
    plugin: str = ""
    plugin_reason: str = ""

    @property
    def is_guess(self) -> bool:
        """Whether the input only suggests the cause."""
        return self.code in ("no-requests", "rollout-counted-old-pods", "replicas-removed")


class UnevenFacts(Struct, frozen=True):
    """What the input shows about an uneven workload.

    Attributes:
        store: The cluster's objects.
        workload: The workload, if the input has it.
        distribution: Its pods by domain.
        crowded_pods: Its pods in the fullest domain.
        decision: Where one of those would go if it were recreated.
        reasons: Why that decision rejects nodes.
    """

    store: Store
    workload: Workload | None
    distribution: PodDistribution
    crowded_pods: Sequence[Pod]
    decision: Decision
    reasons: Sequence[ReasonGroup]


def uneven_cause(facts: UnevenFacts) -> UnevenCause:
    """Return the first cause that the facts support."""
    distribution = facts.distribution
    emptiest = set(distribution.emptiest)
    spare_nodes = [node for node, domain in distribution.domain_by_node.items() if domain in emptiest]
    rejected_nodes = {node for reason in facts.reasons for node in reason.nodes}
    usable_nodes = [node for node in spare_nodes if node not in rejected_nodes]
    if not usable_nodes:
        return UnevenCause("nodes-ruled-out", spare_nodes, _reasons_on(spare_nodes, facts.reasons))
    if (rule := distribution.rule) is not None:
        if not any(rule.term.topology_key in node.metadata.labels for node in facts.store.all(Node)):
            return UnevenCause("unknown-topology-key")
        if not rule.selects(facts.crowded_pods[0]):
            return UnevenCause("selector-misses-pods")
    if _joined_later(facts, usable_nodes):
        return UnevenCause("nodes-came-later", usable_nodes)
    return _outweighing_score(facts, usable_nodes) or UnevenCause(_best_guess(facts))


def _reasons_on(nodes: Sequence[str], reasons: Sequence[ReasonGroup]) -> list[ReasonGroup]:
    """Return a few reasons that together reject all the nodes, the most common first."""
    unexplained = set(nodes)
    chosen = []
    while unexplained:
        reason = max(reasons, key=lambda reason: len(unexplained.intersection(reason.nodes)))
        chosen.append(reason)
        unexplained.difference_update(reason.nodes)
    return chosen


def _joined_later(facts: UnevenFacts, node_names: Sequence[str]) -> bool:
    """Return whether all the nodes are known to be newer than all the crowded pods."""
    start_times = [
        epoch_seconds(pod.status.start_time or pod.metadata.creation_timestamp) for pod in facts.crowded_pods
    ]
    if not all(start_times):
        return False
    last_start = max(filter(None, start_times))
    nodes = filter(None, (facts.store.find(Node, name) for name in node_names))
    return all((epoch_seconds(node.metadata.creation_timestamp) or 0) > last_start for node in nodes)


def _outweighing_score(facts: UnevenFacts, usable_nodes: Sequence[str]) -> UnevenCause | None:
    """Return the cause that names the score plugin which sends a recreated pod back to the fullest domain.

    The selected node (the winner) is compared with the best of the `usable_nodes` in the emptiest domains (the rival).
    The plugin that gives the winner its largest lead is blamed. Return None if the pod goes elsewhere, or on a tie.
    """
    decision = facts.decision
    scores = decision.scores
    selected_domain = facts.distribution.domain_by_node.get(decision.selected_node or "")
    if scores is None or decision.framework is None or selected_domain != facts.distribution.fullest:
        return None
    rows = scores.feasible.tolist()
    position_by_node = {decision.node_names[row]: position for position, row in enumerate(rows)}
    winner = rows.index(decision.selected)
    rivals = [position_by_node[node] for node in usable_nodes if node in position_by_node]
    rival = max(rivals, key=lambda position: scores.totals[position], default=winner)
    if scores.totals[rival] >= scores.totals[winner]:
        return None
    plugin = max(scores.columns, key=lambda column: column.weighted[winner] - column.weighted[rival]).plugin
    plugin_reason = decision.framework.plugin(plugin).score_gap(
        decision.pod, decision.cluster, scores.feasible, rows[winner], rows[rival]
    )
    return UnevenCause("score-outweighs", [decision.node_names[rows[rival]]], (), plugin, plugin_reason)


def _best_guess(facts: UnevenFacts) -> UnevenCode:
    """Return the likeliest cause that the workload's settings suggest, for when no cause could be shown."""
    rule = facts.distribution.rule
    workload = facts.workload
    is_enforced = rule is not None and rule.is_hard
    # No score can break a hard rule, so missing requests cannot explain that.
    if not is_enforced and not any(facts.decision.pod.pod_class.requests.values()):
        return "no-requests"
    if rule is not None and isinstance(workload, Deployment) and is_rolling_update(workload):
        has_earlier_revision = len(facts.store.replica_sets_of(workload)) > 1
        if has_earlier_revision and HASH_LABEL not in rule.term.match_label_keys:
            return "rollout-counted-old-pods"
    if isinstance(workload, Deployment | ReplicaSet | StatefulSet) and (
        is_enforced or _has_hpa(facts.store, workload)
    ):
        return "replicas-removed"
    return "unknown"


def _has_hpa(store: Store, workload: Workload) -> bool:
    autoscalers = (hpa for hpa in store.all(HorizontalPodAutoscaler) if hpa.namespace == workload.namespace)
    targets = (hpa.spec.scale_target_ref for hpa in autoscalers)
    return any(target.kind == workload.kind and target.name == workload.name for target in targets)
