"""Verify a fix for the whole workload: all replicas, the rollout that it starts, and quotas."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Collection, Iterator, Sequence
from functools import cache, cached_property
from typing import Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.advice import kubectl
from kschedctl.advice.evictions import bound_pods
from kschedctl.advice.json_patch import add, document_of, patched
from kschedctl.advice.measure import Departure, Measure, Measures, ObjectPatch, Reference, pod_patches
from kschedctl.advice.proof import Proof, Prover
from kschedctl.advice.risk import Risk
from kschedctl.advice.situation import placed_anew
from kschedctl.advice.surge import revision_of
from kschedctl.advice.transfer import template_document, transferred
from kschedctl.cluster.pods import PodRecord
from kschedctl.errors import KschedError
from kschedctl.objects.apps import CronJob, DaemonSet, Deployment, Job
from kschedctl.objects.pod import Pod
from kschedctl.objects.template_digest import ROLLED_KINDS
from kschedctl.simulation.apply import release
from kschedctl.simulation.controllers.deployment import surge_and_unavailable
from kschedctl.simulation.controllers.workloads import WorkloadController
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.world import Shutdown, World
from kschedctl.sources.held_template import held_at
from kschedctl.workloads import Ownership, Workload, key_of, replicas_of
from kschedctl.workloads.daemon_set_update import replaces_on_delete
from kschedctl.workloads.replicated import with_changed_template

_MIN_RUNS: Final = 8
_NODES_PER_POD: Final = 4
"""Setting up this many nodes counts as much work as scheduling one pod."""


class Progress(Struct, frozen=True):
    """What a simulation knows about a workload beyond the scheduler's cache.

    Attributes:
        pending: The pending pods, or None for those of the input.
        rolling: Whether a rollout is unfinished, or None to infer that from the pods' revisions.
        draining: The nodes that the workload still has to leave.
    """

    pending: Sequence[PodRecord] | None = None
    rolling: bool | None = None
    draining: Collection[str] = ()


class WorkloadProver:
    """Simulates fixes that already schedule one pod. `work` limits the pods scheduled over all simulations."""

    def __init__(self, prover: Prover, ownership: Ownership, progress: Progress, work: int) -> None:
        self._prover, self._progress, self._ownership = prover, progress, ownership
        session, chain = prover.session, ownership.chain(prover.pod)
        known = [w for w in map(ownership.workload, chain) if w and not isinstance(w, CronJob)]
        self._key = key_of(known[-1]) if known else chain[-1]
        self._workload = known[-1] if known and held_at(known[-1]) is None else None
        pending = session.pending() if progress.pending is None else progress.pending
        self._pending = [r for r in pending if r.pod.source and self._owns(r.pod.source)]
        nodes = session.cluster.nodes.count
        self._replicas = max(len(self._pending), (replicas_of(known[-1]) or 1) if known else 1)
        runs = work // (
            (nodes if self._key.kind == "DaemonSet" else self._replicas) + nodes // _NODES_PER_POD
        )
        self._runs = (
            runs if runs >= _MIN_RUNS and (self._workload or self._pending or self._key.kind == "Pod") else 0
        )

    def _owns(self, pod: Pod) -> bool:
        return (
            pod.namespace == self._key.namespace
            and not pod.is_terminating
            and self._key in self._ownership.chain(pod)
        )

    @cached_property
    def _neighbors(self) -> list[Pod]:
        return bound_pods(self._prover.session.cluster, {self._key.namespace})

    @cached_property
    def _running(self) -> list[Pod]:
        return list(filter(self._owns, self._neighbors))

    @cached_property
    def _rolling(self) -> bool:
        if not isinstance(self._workload, ROLLED_KINDS):
            return False
        if self._progress.rolling is not None:
            return self._progress.rolling
        return any(revision_of(pod) != revision_of(self._prover.pod) for pod in self._running)

    def verify(self, changes: Measures, proof: Proof) -> tuple[Measures, Proof] | None:
        """Return the fix, with more nodes or another rollout strategy if it needs them.

        Return None if it restarts or evicts pods and still leaves a replica unscheduled.
        """
        new_claims = any(change.kind == "devices" for change in changes)  # a pod keeps its generated claims
        if not self._replaces_pending_pods() if pod_patches(changes) else new_claims:
            proof = replace(proof, stale=tuple(record.name for record in self._pending))
        if pod_patches(changes) and changes[0].kind != "gate" and self._change_stops_all_pods():
            changes = (
                replace(changes[0], risk=Risk.DISRUPTIVE, note="stops all running pods at once"),
                *changes[1:],
            )
        alone = self._key.kind == "Pod" and not self._prover.session.quotas.of(self._key.namespace)
        # A replacement pod can take the freed capacity while the evicted pod is still terminating.
        alone &= not any(move.target for move in proof.moves)
        if alone or changes[0].kind == "gate":
            return changes, replace(proof, remaining=0 if alone else None)
        result = self._simulate(changes, proof) if self._runs > 0 else proof
        evicts = any(change.kind in ("move", "evict", "scale-down") for change in changes)
        if evicts and result.remaining is None and self._replicas > 1:
            return None
        if not result.remaining:
            return changes, result
        if len(changes) == 1 and changes[0].resized is not None:
            return self._enough_nodes(changes[0].resized, proof, result)
        for strategy in self._strategies() if self._running and pod_patches(changes) else ():
            if (retried := self._simulate((*changes, strategy), proof)).remaining == 0:
                return (*changes, strategy), retried
        return None if evicts or pod_patches(changes) else (changes, result)

    def rollout_fixes(self) -> Iterator[tuple[Measures, Proof]]:
        """Yield a strategy that completes a stuck rollout without any other change."""
        for strategy in self._strategies() if self._runs > 0 and self._rolling else ():
            proof = self._simulate((strategy,), Proof("", ()))
            if proof.remaining == 0 and proof.node and self._simulate((), proof).remaining:
                yield (strategy,), proof

    def _strategies(self) -> Iterator[Measure]:
        workload = self._workload
        if isinstance(workload, Deployment) and not surge_and_unavailable(workload, self._replicas)[1]:
            target = Reference("Deployment", workload.namespace, workload.name)
            limits = {"maxSurge": 0, "maxUnavailable": 1}
            operations = (add({"type": "RollingUpdate", "rollingUpdate": limits}, "spec", "strategy"),)
            yield Measure(
                "rollout",
                "Set maxSurge: 0 and maxUnavailable: 1",
                (ObjectPatch(target, operations),),
                command=kubectl.patch(target, operations),
                note="its only replica is down during rollouts, which causes an outage"
                if self._replicas == 1
                else f"1 of {self._replicas} replicas is down during rollouts",
            )

    def _change_stops_all_pods(self) -> bool:
        workload = self._workload
        strategy = workload.spec.strategy if isinstance(workload, Deployment) else None
        recreates = isinstance(workload, Job) or (strategy is not None and strategy.type == "Recreate")
        return recreates and bool(self._running)

    def _replaces_pending_pods(self) -> bool:
        workload = self._workload
        return isinstance(workload, Deployment) or (
            isinstance(workload, DaemonSet) and not replaces_on_delete(workload)
        )

    def _enough_nodes(
        self, resized: Callable[[int], Measure], proof: Proof, first: Proof
    ) -> tuple[Measures, Proof]:
        """Double the node count while that helps, then bisect for the smallest count with the same result."""
        result = cache(lambda count: first if count == 1 else self._simulate((resized(count),), proof))
        high = 1
        while (
            result(high).remaining
            and high < self._replicas
            and (high < 4 or result(high) != result(high // 4))
        ):
            high *= 2
        count = bisect_left(range(high), True, 1, key=lambda n: result(n).remaining == result(high).remaining)
        return (resized(count),), result(count)

    def _simulate(self, changes: Measures, proof: Proof) -> Proof:
        """Apply a fix as its commands would, let the controllers converge, and count the replicas left over."""
        self._runs -= 1
        prover, cluster = self._prover, self._prover.session.cluster
        foreign = {move.pod.partition("/")[0] for move in proof.moves} - {self._key.namespace}
        if proof.victims:  # other replicas may preempt in any namespace
            foreign = {record.namespace for record in cluster.pods.records} - {self._key.namespace}
        pods = [*self._neighbors, *bound_pods(cluster, foreign), *map(placed_anew, self._pending)]
        world = World([*cluster.nodes_by_addition(), *cluster.objects, *pods])
        with Simulator(world, prover.view(preempting=bool(proof.victims))).fork() as fork:
            try:
                self._start(
                    fork,
                    prover.fitted(changes),
                    prover.apply(fork, changes),
                    replace_pending=self._rolling or bool(proof.stale),
                )
                fork.settle()
                for pod in filter(self._owns, fork.world.pods_on(self._progress.draining)):
                    fork.world.evict_pod(pod)
                fork.settle()
            except KschedError:  # past a limit of the simulation, so verified for one pod only
                return proof
            rollouts = [
                r.result() for c in fork.controllers if isinstance(c, WorkloadController) for r in c.rollouts
            ]
            moved = {move.pod for move in proof.moves if move.target}
            own = [task for task in fork.tasks if self._owns(task.pod)]
            unplaced = [
                task
                for task in fork.tasks
                if not task.placed and (self._owns(task.pod) or task.name in moved)
            ]
            violations = sum(eviction.breaks_budget for eviction in fork.world.evictions)
            nodes = proof.nodes or tuple(dict.fromkeys(task.node for task in own if task.node))
            return replace(
                proof,
                node=proof.node or next(iter(nodes), ""),
                nodes=nodes,
                victims=tuple(eviction.victim for eviction in fork.world.evictions) or proof.victims,
                remaining=max(len(unplaced), violations, *(r.old for r in rollouts if r.stuck)),
                waits_for=unplaced[0].waits_for if unplaced else "",
                restarts=len(self._running)
                if pod_patches(changes) and any(not r.kept for r in rollouts)
                else 0,
            )

    def _start(self, fork: Simulator, changes: Measures, edited: Pod, *, replace_pending: bool) -> None:
        world = fork.world
        pending = [world.enqueue(placed_anew(record), record).pod for record in self._pending]
        recreated = replace_pending or any(change.kind in ("devices", "storage-class") for change in changes)
        for pod in pending if recreated else ():
            world.delete_pod(pod)
        for edit in (edit for change in changes for edit in change.edits if isinstance(edit, Departure)):
            self._prover.evict(fork, edit, Shutdown.GRACEFUL if edit.returns else Shutdown.IMMEDIATE)
        if self._workload is not None:
            release(world, self._edited(world.ownership.workload(self._key) or self._workload, changes))
        elif not pending:
            world.create_pod(edited)
        elif recreated:
            for pod in pending:
                world.create_pod(replace(pod, spec=edited.spec))

    def _edited(self, workload: Workload, changes: Measures) -> Workload:
        assert not isinstance(workload, CronJob)
        document = template_document(workload)
        if patches := transferred(pod_patches(changes), document_of(self._prover.pod), document):
            pod = msgspec.convert(patched(document, (op for patch in patches for op in patch)), Pod)
            template = replace(workload.spec.template, spec=pod.spec)
            workload = replace(workload, spec=replace(workload.spec, template=template))
        return (
            with_changed_template(workload)
            if self._rolling and isinstance(workload, ROLLED_KINDS)
            else workload
        )
