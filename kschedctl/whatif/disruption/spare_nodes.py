"""Prove without simulating that the pods of some nodes are all rescheduled, in any order of events.

A pod that is scheduled can make only its own node infeasible for another. So a replacement pod that has more feasible
nodes than there are pods to schedule always finds one unchanged. With a hard spread constraint, that must hold in
every domain, because any of them may be the emptiest when its turn comes. With fewer nodes, `crowding` may still
show that the other pods are too small to take them all.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable, Sequence
from functools import cached_property
from typing import Final

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.pod_class import PodClass
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.runtime import Framework
from kschedctl.control_plane.scheduler.framework.scoring import run_score_plugins
from kschedctl.control_plane.scheduler.plugins.node_affinity import required_node_mask
from kschedctl.control_plane.scheduler.plugins.spread_constraints import DO_NOT_SCHEDULE
from kschedctl.control_plane.scheduler.volumes.claims import claim_uses
from kschedctl.control_plane.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.control_plane.workloads import Workload, replica_count, workload_key
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_static_pod
from kschedctl.control_plane.workloads.deployment import is_rolling_update, resolve_fenceposts
from kschedctl.control_plane.workloads.replacement_pods import is_replaced_after_termination
from kschedctl.control_plane.workloads.replica_sets import expand_deployment, with_changed_template
from kschedctl.control_plane.workloads.revisions import outdated_pods
from kschedctl.control_plane.workloads.stateful_set import desired_ordinals, pod_ordinal
from kschedctl.objects.apps import Deployment, Job, StatefulSet
from kschedctl.objects.core import PodDisruptionBudget
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pods.tolerations import is_tolerated
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.simulation.eviction.disruption_budgets import DisruptionBudgets, selector_keys
from kschedctl.simulation.eviction.drain_requests import DrainRequests
from kschedctl.simulation.eviction.operator_budgets import lifting_rule
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.nodes.lifecycle import UNREACHABLE_NO_EXECUTE, shutdown_mode, tolerates_forever
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.state.api_state import ShutdownMode
from kschedctl.simulation.store import pod_key
from kschedctl.whatif.disruption.crowding import Crowding
from kschedctl.whatif.disruption.feasible_nodes import (
    FeasibleNodes,
    feasible_nodes,
)
from kschedctl.whatif.disruption.lessons import ClusterLessons, Lessons
from kschedctl.whatif.disruption.pending_rivals import CORDON, PendingRivals
from kschedctl.whatif.orders import ENOUGH_SLACK

_INDEPENDENT_REPLICAS: Final = ("ReplicaSet", "ReplicationController", "Job")
_MAX_CROWDING_PODS: Final = 250
"""More pods, as of a zone, take long to learn about and hardly ever pass."""


class _Replacement(Struct, frozen=True):
    """What is known about the replacement of a pod.

    Attributes:
        feasible: The nodes that it fits on now. None if the proof does not apply to it.
        completes_drain: Whether it avoids cordoned nodes, and counts for the PDBs as the old pod did.
        keeps_labels: Whether it has the old pod's labels, apart from those that are copied from the node.
        pod: The replacement, if the proof applies to it.
    """

    feasible: FeasibleNodes | None = None
    completes_drain: bool = False
    keeps_labels: bool = False
    pod: AdmittedPod | None = None


class SpareNodes:
    """Settles the easy trials of `survives`, `drainable` and `check`. False means only that one must be simulated.

    The proof covers replicas that are created at once and that only resources, host ports, node constraints,
    anti-affinity between nodes and one hard spread constraint can keep pending. So it does the pods of a settled
    StatefulSet with their own bound PVCs, unless their node stays unreachable. Quotas must admit all new pods at once.
    The proof does not cover other PVCs, devices, pod groups, hooks, required pod affinity, extenders or custom plugins
    and controllers.

    Args:
        simulator: A settled cluster, which must not change while this object is in use.
        needs_slack: Leave the tight losses and drains to the simulation, even if they are certain to pass.
        lessons: What has been learned in the other clusters of a plan.

    Attributes:
        rivals: The cluster's pending pods.
    """

    def __init__(self, simulator: Simulator, *, needs_slack: bool = True, lessons: Lessons | None = None) -> None:
        self._simulator = simulator
        self._needs_slack = needs_slack
        self.rivals = PendingRivals(simulator)
        self._crowding = Crowding(simulator.session)
        self._lessons = ClusterLessons(lessons, simulator, self._crowding)
        self._replacements: dict[Hashable, _Replacement] = {}
        self._guesses: dict[int, FeasibleNodes] = {}
        self._profiles_that_score: set[str] = set()
        self._displaced: dict[tuple[str, ...], list[tuple[Pod, _Replacement]] | None] = {}

    def covers_failure(self, nodes: Sequence[str], mode: FailMode = FailMode.UNREACHABLE) -> bool:
        """Return whether every replacement pod is certain to be scheduled. The default mode implies the other."""
        displaced = self._displaced_pods(nodes)
        return displaced is not None and (
            mode is FailMode.GONE or all(self._is_independent(pod) for pod, _ in displaced)
        )

    def covers_drain(self, nodes: Sequence[str]) -> bool:
        """Return whether a drain of nodes is certain to succeed.

        A PDB that allows each eviction now allows it again in a later wave, once the replacement pods are ready.
        """
        displaced_pods = self._displaced_pods(nodes)
        api_state = self._simulator.api_state
        if displaced_pods is None or any(map(self._requests.first_refusal, nodes)):
            return False
        return all(
            replacement.completes_drain
            and pod.namespace not in self._namespaces_with_shifting_pdbs
            and shutdown_mode(api_state, pod) is ShutdownMode.GRACEFUL
            and not self._pdbs.refusing(pod)
            for pod, replacement in displaced_pods
        )

    def covers_deletion(self, pods: Sequence[Pod]) -> bool:
        """Return whether running pods are certain to come back after they are deleted."""
        return self._rescheduled(pods, ()) is not None

    def covers_replacement(self, pods: Sequence[Pod]) -> bool:
        """Return whether running pods are certain to be replaced in turn, as in a StatefulSet's rollout."""
        api_state = self._simulator.api_state
        return self.covers_deletion(pods) and all(
            shutdown_mode(api_state, pod) is ShutdownMode.GRACEFUL for pod in pods
        )

    def covers_rollout(self, deployment: Deployment, *, may_add_nodes: bool = True) -> bool:
        """Return whether a Deployment is certain to get all pods of a new revision.

        Without `may_add_nodes`, no pod may be left waiting, because an autoscaler would add a node for it.
        """
        api_state = self._simulator.api_state
        replicas = replica_count(deployment) or 0
        pods = api_state.pods_of(deployment)
        are_plain = all(
            self._is_independent(pod) and shutdown_mode(api_state, pod) is ShutdownMode.GRACEFUL for pod in pods
        )
        if not are_plain or self.rivals.priorities is None or (pod := self._next_pod(deployment)) is None:
            return False
        if not self._fit_quotas([(pod, replicas)]):
            return False
        feasible = self._lessons.feasible_nodes(workload_key(deployment), pod, self._nodes_for)
        spare = feasible.count if feasible else 0
        if (needed_nodes := self._needed_nodes(replicas, self.rivals.count)) is not None and spare >= needed_nodes:
            return True
        if feasible and not self.rivals.priorities:
            spare = self._crowding.slots(feasible)
            if spare >= replicas == len(pods) and all(map(api_state.is_available, pods)):
                return True
        # A new pod that finds no slot waits for an old one to go, unless it can preempt.
        goes_first = not is_rolling_update(deployment) or resolve_fenceposts(deployment, replicas)[1] > 0
        may_preempt = self._simulator.session.cluster.pods.classes.has_priority_below(pod.spec.priority or 0)
        needed_slots = replicas if may_preempt else 0 if goes_first else 1
        if api_state.autoscaling.enabled and not may_add_nodes and is_rolling_update(deployment):
            needed_slots = max(needed_slots, resolve_fenceposts(deployment, replicas)[0])
        return len(pods) == replicas and spare >= needed_slots and self._takes_their_slots(pod, pods)

    def _fit_quotas(self, pods: Sequence[tuple[AdmittedPod, int]]) -> bool:
        """Return whether the quotas admit some numbers of new pods, even if no old one is gone yet."""
        ledger = self._simulator.session.quotas
        limited = [(pod, count) for pod, count in pods if ledger.quotas_in(pod.namespace)]
        return not (any(ledger.block_reason(pod) for pod, _ in limited) or ledger.exceeded_limits(limited))

    def _takes_their_slots(self, new_pod: AdmittedPod, pods: Sequence[Pod]) -> bool:
        """Return whether a new pod fits exactly wherever an old one leaves, so that the spare slots stay as many."""
        session = self._simulator.session
        cluster = session.cluster
        is_one_revision = len({pod.metadata.owner_references for pod in pods}) == 1
        are_ready = all(map(self._simulator.api_state.is_available, pods))
        if self.rivals.priorities or not (is_one_revision and are_ready and _ignores_revisions(new_pod.spec)):
            return False
        if (old := _bound_records(pods, cluster)) is None:
            return False
        rows = [cluster.nodes.row_of[pod.spec.node_name] for pod in pods]
        is_overcommitted = (cluster.usage.requested[rows] > cluster.nodes.allocatable[rows]).any()
        framework = session.scheduler.framework(new_pod.spec.scheduler_name)
        if (
            framework is None
            or is_overcommitted
            or (cluster.usage.pod_count[rows] > cluster.nodes.allowed_pods[rows]).any()
        ):
            return False
        with cluster.fork():
            record = cluster.add_pod(new_pod)
            requests = cluster.pods.classes.requests
            is_exclusive = record.pod_class.terms.required_anti or record.pod_class.ports
            if (is_exclusive and len(set(rows)) < len(rows)) or not all(
                (requests[other.pod_class.index] == requests[record.pod_class.index]).all() for other in old
            ):
                return False
            for other in old:
                cluster.remove(other.id)
            feasible = feasible_nodes(framework, record, session)
            fits_on_all = feasible is not None and feasible.domains is None and bool(feasible.mask[rows].all())
            return fits_on_all and self._can_be_scored(framework, record)

    def _next_pod(self, deployment: Deployment) -> AdmittedPod | None:
        """Return a pod of the next revision, if the proofs apply to it. What a quota admits depends on the cluster."""
        if self._simulator.session.quotas.quotas_in(deployment.namespace):
            return self._expand_next_pod(deployment)
        key = workload_key(deployment)
        if (pod := self._lessons.pod(key, deployment)) is None and (pod := self._expand_next_pod(deployment)):
            self._lessons.add_pod(key, deployment, pod)
        return pod

    def _expand_next_pod(self, deployment: Deployment) -> AdmittedPod | None:
        session = self._simulator.session
        expansion = expand_deployment(with_changed_template(deployment), desired_count=1)
        if session.quotas.object_block_reason(deployment.namespace, expansion.others):
            return None
        (template_pod,) = expansion.pods
        pod = session.admit(template_pod)
        if not (isinstance(pod, AdmittedPod) and self._is_independent(template_pod)):
            return None
        return None if template_pod.spec.node_name or self._simulator.informer.pod_creation.hooks.selects(pod) else pod

    @cached_property
    def _requests(self) -> DrainRequests:
        return DrainRequests(self._simulator.api_state)

    @cached_property
    def _pdbs(self) -> DisruptionBudgets:
        return DisruptionBudgets(self._simulator.api_state)

    @cached_property
    def _namespaces_with_shifting_pdbs(self) -> set[str]:
        """The namespaces with a PDB whose effect depends on the nodes that pods run on."""
        copied_labels = self._simulator.session.cluster.copied_labels
        return {
            pdb.namespace
            for pdb in self._simulator.api_state.all(PodDisruptionBudget)
            if lifting_rule(pdb) is not None or not selector_keys(pdb).isdisjoint(copied_labels)
        }

    def _displaced_pods(self, nodes: Sequence[str]) -> list[tuple[Pod, _Replacement]] | None:
        """Return the pods that need another node, or None unless all are certain to get one."""
        if (key := tuple(nodes)) not in self._displaced:
            pods = self._simulator.api_state.pods_on(nodes)
            moving = [pod for pod in pods if not (is_daemon_set_pod(pod) or is_static_pod(pod))]
            self._displaced[key] = self._rescheduled(moving, nodes)
        return self._displaced[key]

    def _rescheduled(self, pods: Sequence[Pod], lost_nodes: Sequence[str]) -> list[tuple[Pod, _Replacement]] | None:
        replaced = self._among_many_nodes(pods, lost_nodes)
        return self._in_free_capacity(pods, lost_nodes) if replaced is None and not self._needs_slack else replaced

    def _needed_nodes(self, lost_nodes: int, pending_rivals: int | None) -> int | None:
        """Return how many feasible nodes a pod needs if it can lose that many. None if no number is enough."""
        # The margin keeps a trial that is tight after a release among those that are repeated in other orders.
        lost_nodes += ENOUGH_SLACK
        if lost_nodes >= self._simulator.session.cluster.present.count or pending_rivals is None:
            return None
        return lost_nodes + pending_rivals

    def _among_many_nodes(self, pods: Sequence[Pod], lost: Sequence[str]) -> list[tuple[Pod, _Replacement]] | None:
        """Return the replacements if each has so many feasible nodes that their capacity does not matter."""
        # In the worst case, each replacement and each pending rival fills one of the nodes that a pod could use.
        unusable_count = len(lost) + len(pods)
        needed_count = self._needed_nodes(unusable_count, self.rivals.count_after_loss(lost))
        if needed_count is None:
            return None

        def have_enough_nodes(feasible_by_pod: Sequence[FeasibleNodes]) -> bool:
            return all(feasible.count >= needed_count for feasible in feasible_by_pod)

        return self._replaced_pods(pods, lost, have_enough_nodes)

    def _in_free_capacity(self, pods: Sequence[Pod], lost: Sequence[str]) -> list[tuple[Pod, _Replacement]] | None:
        """Return the replacements if none can be crowded out by the others."""
        if len(pods) > _MAX_CROWDING_PODS or (pending_count := self.rivals.count_after_loss(lost)) is None:
            return None
        lost_rows = [self._simulator.session.cluster.nodes.row_of[node] for node in lost]
        return self._replaced_pods(
            pods, lost, lambda feasible: self._crowding.leaves_a_node_for_each(feasible, lost_rows, pending_count)
        )

    def _replaced_pods(
        self, pods: Sequence[Pod], lost: Sequence[str], are_enough: Callable[[Sequence[FeasibleNodes]], bool]
    ) -> list[tuple[Pod, _Replacement]] | None:
        """Return each pod with its replacement, if the proofs apply to all and their feasible nodes `are_enough`."""
        cluster = self._simulator.session.cluster
        if (records := _bound_records(pods, cluster)) is None:
            return None
        classes = [record.pod_class for record in records]
        kinds = [(own.index, *pod.metadata.annotations.items()) for pod, own in zip(pods, classes, strict=True)]

        def may_fit() -> bool:
            guesses = [self._best_guess(kind, own) for kind, own in zip(kinds, classes, strict=True)]
            feasible = list(filter(None, guesses))
            known = (self._replacements[kind] for kind in kinds if kind in self._replacements)
            if len(lost) == 1 and not self.rivals.count_after_loss(lost) and all(own.keeps_labels for own in known):
                feasible = [nodes.after_leaving(cluster.nodes.row_of[lost[0]]) for nodes in feasible]
            return all(guesses) and are_enough(feasible)

        # Learning about the replacements costs nearly as much as the trial, so a guess must pass first.
        if not (may_fit() and all(self._is_independent(pod) or self._is_settled_replica(pod) for pod in pods)):
            return None
        unknown = {kind: pod for kind, pod in zip(kinds, pods, strict=True) if kind not in self._replacements}
        was_guess = bool(unknown)
        while unknown:  # a StatefulSet creates one pod at a time
            one_per_owner = {pod.metadata.owner_references: kind for kind, pod in unknown.items()}
            self._learn({kind: unknown.pop(kind) for kind in one_per_owner.values()})
        if was_guess and not may_fit():
            return None
        counts = Counter(kinds).items()
        if not self._fit_quotas([(pod, count) for kind, count in counts if (pod := self._replacements[kind].pod)]):
            return None
        return [(pod, self._replacements[kind]) for pod, kind in zip(pods, kinds, strict=True)]

    def _best_guess(self, kind: Hashable, running: PodClass) -> FeasibleNodes | None:
        """Return a replacement's nodes, or until they are known, the selected ones that have the requests free."""
        if kind in self._replacements:
            return self._replacements[kind].feasible
        if running.index not in self._guesses:
            cluster = self._simulator.session.cluster
            has_capacity = self._crowding.nodes_with_room_for(running)
            selected = required_node_mask(running.spec, cluster) & cluster.present.mask
            self._guesses[running.index] = FeasibleNodes(running, has_capacity & selected)
        return self._guesses[running.index]

    def _is_independent(self, pod: Pod) -> bool:
        """Return whether a pod is replaced at once, whatever happens to other pods."""
        owner = pod.metadata.controller
        return (
            owner is not None
            and owner.kind in _INDEPENDENT_REPLICAS
            and not (pod.is_terminating or pod.spec.resource_claims or pod.spec.pod_group)
            and not any(volume.persistent_volume_claim or volume.ephemeral for volume in pod.spec.volumes)
            and not tolerates_forever(pod.spec, UNREACHABLE_NO_EXECUTE)
            and not is_replaced_after_termination(pod, self._simulator.api_state.find)
        )

    def _is_settled_replica(self, pod: Pod) -> bool:
        """Return whether a pod is of a StatefulSet whose replicas are all ready and current, and shares no volume."""
        api_state = self._simulator.api_state
        session = self._simulator.session
        stateful_set = self._owner_of(pod)
        if not isinstance(stateful_set, StatefulSet) or pod.spec.resource_claims or pod.spec.pod_group:
            return False
        if self._crowding.free_attachments[session.cluster.nodes.row_of[pod.spec.node_name]] < 0:
            return False  # its node is over the attach limit, and feasible only while the old pod holds the volume
        replicas = api_state.pods_of(stateful_set)
        users = ClusterStorage.of(session.cluster).volume_users
        return (
            {pod_ordinal(replica.name) for replica in replicas}
            == set(desired_ordinals(stateful_set)[: len(replicas) + 1])
            and not outdated_pods(stateful_set, (), api_state.pods_of)
            and all(map(api_state.is_available, replicas))
            and all(
                not use.ephemeral
                and (claim := api_state.find(PersistentVolumeClaim, use.key.name, pod.namespace))
                and claim.spec.volume_name
                and len(users.pods_using(use.key)) == 1
                for use in claim_uses(pod)
            )
        )

    def _learn(self, pod_by_kind: dict[Hashable, Pod]) -> None:
        """Evaluate the replacement of one pod of each kind in the unchanged cluster."""
        self._replacements |= dict.fromkeys(pod_by_kind, _Replacement())
        api_state = self._simulator.api_state
        session = self._simulator.session
        for kind, pod in self._new_pods(pod_by_kind).items():
            framework = session.scheduler.framework(pod.spec.scheduler_name)
            if pod.source is not None and list(claim_uses(pod)) != list(claim_uses(pod_by_kind[kind])):
                continue
            if framework is None or pod.source is None:
                continue
            if not (feasible := self._lessons.feasible_nodes(kind, pod, self._nodes_for)):
                continue
            changed_labels = pod.labels.items() ^ pod_by_kind[kind].metadata.labels.items()
            self._replacements[kind] = _Replacement(
                feasible,
                framework.runs_plugin_at("NodeUnschedulable", ExtensionPoint.FILTER)
                and not is_tolerated(pod.spec.tolerations, CORDON, allow_comparison=True)
                and not changed_labels
                and api_state.becomes_ready(pod.source),
                keeps_labels=all(key in session.cluster.copied_labels for key, _ in changed_labels),
                pod=pod,
            )

    def _new_pods(self, pod_by_kind: dict[Hashable, Pod]) -> dict[Hashable, AdmittedPod]:
        """Return the replacements that reach the scheduler. Those that are not known yet come from the controllers."""
        owners = {kind: self._owner_of(pod) for kind, pod in pod_by_kind.items()}
        new_pods = {kind: pod for kind, owner in owners.items() if (pod := self._lessons.pod(kind, owner))}
        if not (unknown := {kind: pod for kind, pod in pod_by_kind.items() if kind not in new_pods}):
            return new_pods
        with self._simulator.fork(without=self.rivals.inert_pods | self.rivals.surplus_pods) as fork:
            deletions = {kind: fork.api_state.evict_pod(pod) for kind, pod in unknown.items()}
            fork.sync()
            pod_creation = fork.informer.pod_creation
            for kind, deletion in deletions.items():
                new_pod = deletion.replacement
                record = new_pod.record if new_pod and new_pod in pod_creation.schedulable else None
                if record is not None and not pod_creation.hooks.selects(record.pod):
                    new_pods[kind] = record.pod
        for kind in unknown.keys() & new_pods.keys():
            if not isinstance(owners[kind], Job):  # it may give up after the evictions of a plan
                self._lessons.add_pod(kind, owners[kind], new_pods[kind])
        return new_pods

    def _owner_of(self, pod: Pod) -> Workload | None:
        ownership = self._simulator.api_state.ownership
        return ownership.workload(ownership.owner_chain(pod)[0])

    def _nodes_for(self, pod: AdmittedPod) -> FeasibleNodes | None:
        session = self._simulator.session
        if (framework := session.scheduler.framework(pod.spec.scheduler_name)) is None:
            return None
        with session.cluster.fork():
            record = session.cluster.add_pod(pod)
            feasible = feasible_nodes(framework, record, session)
            return feasible if feasible and feasible.mask.any() and self._can_be_scored(framework, record) else None

    def _can_be_scored(self, framework: Framework, pod: PodRecord) -> bool:
        """Rule out a scoring error, which comes from the profile or from the pod's preferences for nodes."""
        spec = pod.pod.spec
        cluster = self._simulator.session.cluster
        has_preferences = (spec.affinity and spec.affinity.node_affinity) or any(
            constraint.when_unsatisfiable != DO_NOT_SCHEDULE for constraint in spec.topology_spread_constraints
        )
        if has_preferences or spec.scheduler_name not in self._profiles_that_score:
            if run_score_plugins(framework, pod, cluster, np.flatnonzero(cluster.present.mask)).error is not None:
                return False
            self._profiles_that_score.add(spec.scheduler_name)
        return True


def _bound_records(pods: Sequence[Pod], cluster: ClusterState) -> list[PodRecord] | None:
    """Return the record of each pod, or None unless all are on a node. A pod can outlive its Node."""
    rows = {cluster.nodes.row_of.get(pod.spec.node_name) for pod in pods}
    records = (cluster.pods.records[pod_id] for row in rows if row is not None for pod_id in cluster.usage.pods[row])
    by_key = {(record.namespace, record.name): record for record in records}
    return [by_key[pod_key(pod)] for pod in pods] if all(pod_key(pod) in by_key for pod in pods) else None


def _ignores_revisions(spec: PodSpec) -> bool:
    """Return whether a pod's slots stay the same as its replicas move and change their revision."""
    has_label_keys = any(term.match_label_keys or term.mismatch_label_keys for term in spec.anti_affinity.required)
    return not has_label_keys and all(
        rule.when_unsatisfiable != DO_NOT_SCHEDULE for rule in spec.topology_spread_constraints
    )
