"""Check whether a workload's topology spread constraints still hold after a rolling update.

kube-scheduler counts the old pods while it places the new ones, and does not rebalance afterward.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import filterfalse

from msgspec import Struct

from kschedctl.control_plane.scheduler.plugins.pod_topology_spread import PodTopologySpread
from kschedctl.control_plane.scheduler.plugins.spread_counts import HardConstraintCounts
from kschedctl.control_plane.workloads import WorkloadKey, workload_key
from kschedctl.control_plane.workloads.replica_sets import HASH_LABEL
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.constraints import TopologySpreadConstraint
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.simulation.controllers.rollout import RolloutResult
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Store
from kschedctl.whatif.own_nodes import own_nodes
from kschedctl.whatif.pod_distribution import (
    PodDistribution,
    SpreadSetting,
    bound_pods,
    domain_of,
    spread_rules,
    uneven_distribution,
)
from kschedctl.whatif.simulate import SimulationResult

_PLUGIN = PodTopologySpread.spec.name


class SpreadAfterRollout(Struct, frozen=True):
    """The state of a DoNotSchedule spread constraint after a rolling update.

    Attributes:
        workload: The workload.
        topology_key: The topology key.
        max_skew: The allowed skew.
        domain_counts: The pod count of each domain, largest first.
        is_per_revision: Whether the constraint counts only pods of the same revision.
    """

    workload: WorkloadKey
    topology_key: str
    max_skew: int
    domain_counts: tuple[int, ...]
    is_per_revision: bool = False

    @property
    def skew(self) -> int:
        """The actual skew."""
        return self.domain_counts[0] - self.domain_counts[-1]

    @property
    def is_violated(self) -> bool:
        """Whether the skew exceeds `max_skew`."""
        return self.skew > self.max_skew


def spreads_after_rollout(
    session: Session, tracked_pods: Sequence[TrackedPod], rollouts: Sequence[RolloutResult]
) -> list[SpreadAfterRollout]:
    """Return the final state of the spread constraints of completed rollouts."""
    completed_workloads = {rollout.workload for rollout in rollouts if not rollout.stuck}
    spreads: dict[tuple[WorkloadKey, str], SpreadAfterRollout] = {}
    for tracked_pod in tracked_pods:
        pod_record = tracked_pod.record
        if tracked_pod.workload not in completed_workloads or pod_record is None or not tracked_pod.placed:
            continue
        completed_workloads.discard(tracked_pod.workload)
        framework = session.scheduler.framework(pod_record.pod.spec.scheduler_name)
        if framework is None or not framework.has_plugin(_PLUGIN):
            continue
        constraint_counts: tuple[HardConstraintCounts, ...] = (
            framework.plugin(_PLUGIN).pre_filter(pod_record, session.cluster).state or ()
        )
        for hard_counts in constraint_counts:
            pods_per_domain = tuple(sorted(hard_counts.counts[hard_counts.eligible_domains].tolist(), reverse=True))
            constraint = hard_counts.constraint
            is_per_revision = any(requirement.key == HASH_LABEL for requirement in constraint.selector.requirements)
            spread = SpreadAfterRollout(
                tracked_pod.workload, constraint.topology_key, constraint.max_skew, pods_per_domain, is_per_revision
            )
            if (
                len(pods_per_domain) > 1
                and hard_counts.self_match
                and (spread.is_violated or (tracked_pod.workload, constraint.topology_key) not in spreads)
            ):
                spreads[tracked_pod.workload, constraint.topology_key] = spread
    return list(spreads.values())


def newly_together(result: SimulationResult) -> dict[WorkloadKey, PodDistribution]:
    """Return the deployed workloads that newly have all replicas in one domain, although they could be apart."""
    api_state = result.api_state
    deployed = [rollout.workload for rollout in result.rollouts]
    deployed += (workload_key(obj) for obj in result.spec.manifests if isinstance(obj, Deployment | StatefulSet))
    unfinished = set(result.affected_workloads)
    together = {}
    for key in filterfalse(unfinished.__contains__, dict.fromkeys(deployed)):
        pods = bound_pods(api_state, key)
        if len(pods) < 2:
            continue
        topology_keys = {HOSTNAME, *(rule.term.topology_key for rule in spread_rules(pods[0]))}
        if all(len(_domains_of(pods, api_state, topology_key)) > 1 for topology_key in topology_keys):
            continue  # this spares most rollouts a look at every node
        distribution = uneven_distribution(api_state, result.session, pods)
        if distribution is None or not (distribution.is_together and distribution.needs_attention):
            continue
        topology_key = distribution.topology_key
        earlier_pods = bound_pods(api_state.loaded, key)
        was_together = len(earlier_pods) > 1 and len(_domains_of(earlier_pods, api_state.loaded, topology_key)) == 1
        usable_nodes = own_nodes(pods[0], api_state.nodes, api_state.find).in_service
        if not was_together and len({domain_of(node, topology_key) for node in usable_nodes}) > 1:
            together[key] = distribution
    return together


def _domains_of(pods: Sequence[Pod], store: Store, topology_key: str) -> set[str | None]:
    nodes = filter(None, (store.find(Node, pod.spec.node_name) for pod in pods))
    return {domain_of(node, topology_key) for node in nodes}


def can_count_per_revision(store: Store, workload: WorkloadKey, constraint: TopologySpreadConstraint) -> bool:
    """Return whether `pod-template-hash` in `matchLabelKeys` would hide only a Deployment's own old pods.

    It also hides the pods of other workloads, and so switches off a constraint that several of them share.
    """
    selector = SpreadSetting(constraint, ()).selector
    if workload.kind != "Deployment" or selector is None or HASH_LABEL in constraint.match_label_keys:
        return False
    return all(store.workload_of(pod) == workload for pod in store.pods_matching(workload.namespace, selector))
