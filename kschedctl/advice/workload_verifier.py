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
from kschedctl.advice.fix_context import as_unbound_pod
from kschedctl.advice.fix_step import FixStep, FixSteps, ObjectPatch, PodEviction, Reference, pod_patches
from kschedctl.advice.risk import HOST_PORT_MOVES, Risk
from kschedctl.advice.rollout_surge import pod_revision
from kschedctl.advice.template_patches import template_document, translate_patches
from kschedctl.advice.verifier import FixVerifier, Verification
from kschedctl.errors import EndlessError, UnsupportedError
from kschedctl.objects.apps import CronJob, DaemonSet, Deployment, Job
from kschedctl.objects.json_patch import add_op, apply_patch, to_document
from kschedctl.objects.manifest_spec import with_dry_run_of, with_pod_spec
from kschedctl.objects.pod import Pod
from kschedctl.objects.pod_requests import host_ports
from kschedctl.objects.template_digest import ROLLOUT_KINDS
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.simulation.api_state import ApiState, ShutdownMode
from kschedctl.simulation.apply import apply_object
from kschedctl.simulation.controllers.deployment import resolve_fenceposts
from kschedctl.simulation.controllers.workloads import WorkloadController
from kschedctl.simulation.simulator import Simulator
from kschedctl.sources.embedded_template import embedded_template_path
from kschedctl.workloads import Ownership, Workload, replica_count, workload_key
from kschedctl.workloads.daemon_set_update import uses_on_delete_strategy
from kschedctl.workloads.limits import TooManyPodsError
from kschedctl.workloads.replica_sets import with_changed_template

_MIN_RUNS: Final = 8
_NODES_PER_POD: Final = 4
"""Setting up this many nodes counts as much work as scheduling one pod."""


class WorkloadProgress(Struct, frozen=True):
    """What a simulation knows about a workload beyond the scheduler's cache.

    Attributes:
        pending: The pending pods, or None for those of the input.
        is_rolling_out: Whether a rollout is unfinished, or None to infer that from the pods' revisions.
        draining_nodes: The nodes that the workload still has to leave.
    """

    pending: Sequence[PodRecord] | None = None
    is_rolling_out: bool | None = None
    draining_nodes: Collection[str] = ()


class WorkloadVerifier:
    """Simulates fixes that already schedule one pod.

    `max_scheduled_pods` limits the pods scheduled over all simulations.
    """

    def __init__(
        self, verifier: FixVerifier, ownership: Ownership, workload_progress: WorkloadProgress, max_scheduled_pods: int
    ) -> None:
        self._verifier, self._progress, self._ownership = verifier, workload_progress, ownership
        session, owner_chain = verifier.session, ownership.owner_chain(verifier.pod)
        owners = [w for w in map(ownership.workload, owner_chain) if w and not isinstance(w, CronJob)]
        self._workload_key = workload_key(owners[-1]) if owners else owner_chain[-1]
        self._workload = owners[-1] if owners and embedded_template_path(owners[-1]) is None else None
        pending_pods = session.pending() if workload_progress.pending is None else workload_progress.pending
        self._pending_records = [r for r in pending_pods if r.pod.source and self._owns_pod(r.pod.source)]
        node_count = session.cluster.nodes.count
        self._replica_count = max(len(self._pending_records), (replica_count(owners[-1]) or 1) if owners else 1)
        affordable_runs = max_scheduled_pods // (
            (node_count if self._workload_key.kind == "DaemonSet" else self._replica_count)
            + node_count // _NODES_PER_POD
        )
        self._runs_left = (
            affordable_runs
            if affordable_runs >= _MIN_RUNS
            and (self._workload or self._pending_records or self._workload_key.kind == "Pod")
            else 0
        )

    def _owns_pod(self, pod: Pod) -> bool:
        return (
            pod.namespace == self._workload_key.namespace
            and not pod.is_terminating
            and self._workload_key in self._ownership.owner_chain(pod)
        )

    @cached_property
    def _namespace_pods(self) -> list[Pod]:
        return bound_pods(self._verifier.session.cluster, {self._workload_key.namespace})

    @cached_property
    def _running_pods(self) -> list[Pod]:
        return list(filter(self._owns_pod, self._namespace_pods))

    @cached_property
    def _is_rolling_out(self) -> bool:
        if not isinstance(self._workload, ROLLOUT_KINDS):
            return False
        if self._progress.is_rolling_out is not None:
            return self._progress.is_rolling_out
        return any(pod_revision(pod) != pod_revision(self._verifier.pod) for pod in self._running_pods)

    def verify(self, steps: FixSteps, verification: Verification) -> tuple[FixSteps, Verification] | None:
        """Return the fix, with more nodes or another rollout strategy if it needs them.

        Return None if it restarts or evicts pods and still leaves a replica unscheduled.
        """
        result = self._verify(steps, verification)
        if result and steps[0].kind == "new-node" and host_ports(self._verifier.pod.spec) and self._is_rolling_out:
            first_step, *other_steps = result[0]
            return (replace(first_step, risk=Risk.TRADE_OFF, note=HOST_PORT_MOVES), *other_steps), result[1]
        return result

    def _verify(self, steps: FixSteps, verification: Verification) -> tuple[FixSteps, Verification] | None:
        needs_new_claims = any(step.kind == "devices" for step in steps)  # a pod keeps its generated claims
        if not self._replaces_pending_pods() if pod_patches(steps) else needs_new_claims:
            verification = replace(
                verification, stale_pods=tuple(pod_record.name for pod_record in self._pending_records)
            )
        if pod_patches(steps) and steps[0].kind != "gate" and self._change_stops_all_pods():
            steps = (replace(steps[0], risk=Risk.DISRUPTIVE, note="stops all running pods at once"), *steps[1:])
        if any(map(_changes_claim_template, steps)) and self._running_pods:
            note = "the StatefulSet must be recreated, and its replicas end up on different storage"
            steps = (replace(steps[0], risk=Risk.DISRUPTIVE, note=note), *steps[1:])
        is_single_pod = self._workload_key.kind == "Pod" and not self._verifier.session.quotas.quotas_in(
            self._workload_key.namespace
        )
        # A replacement pod can take the freed capacity while the evicted pod is still terminating.
        is_single_pod &= not any(displacement.target_node for displacement in verification.evicted_pods)
        if is_single_pod or steps[0].kind == "gate":
            return steps, replace(verification, unscheduled_replicas=0 if is_single_pod else None)
        workload_verification = self._simulate_workload(steps, verification) if self._runs_left > 0 else verification
        evicts_pods = any(step.kind in ("move", "evict", "scale-down") for step in steps)
        if evicts_pods and workload_verification.unscheduled_replicas is None and self._replica_count > 1:
            return None
        if workload_verification.stranded_victims > 1:
            steps = (replace(steps[0], risk=Risk.DISRUPTIVE), *steps[1:])
        if not workload_verification.unscheduled_replicas:
            return steps, workload_verification
        if len(steps) == 1 and steps[0].with_node_count is not None:
            return self._find_node_count(steps[0].with_node_count, verification, workload_verification)
        for strategy_step in self._rollout_strategies() if self._running_pods and pod_patches(steps) else ():
            if (
                retried_verification := self._simulate_workload((*steps, strategy_step), verification)
            ).unscheduled_replicas == 0:
                return (*steps, strategy_step), retried_verification
        return None if evicts_pods or pod_patches(steps) else (steps, workload_verification)

    def rollout_fixes(self) -> Iterator[tuple[FixSteps, Verification]]:
        """Yield a strategy that completes a stuck rollout without any other change."""
        for strategy in self._rollout_strategies() if self._runs_left > 0 and self._is_rolling_out else ():
            verification = self._simulate_workload((strategy,), Verification("", ()))
            if (
                verification.unscheduled_replicas == 0
                and verification.node
                and self._simulate_workload((), verification).unscheduled_replicas
            ):
                yield (strategy,), verification

    def _rollout_strategies(self) -> Iterator[FixStep]:
        workload = self._workload
        if isinstance(workload, Deployment) and not resolve_fenceposts(workload, self._replica_count)[1]:
            target = Reference("Deployment", workload.namespace, workload.name)
            rolling_update = {"maxSurge": 0, "maxUnavailable": 1}
            operations = (add_op({"type": "RollingUpdate", "rollingUpdate": rolling_update}, "spec", "strategy"),)
            yield FixStep(
                "rollout",
                "Set maxSurge: 0 and maxUnavailable: 1",
                (ObjectPatch(target, operations),),
                command=kubectl.patch(target, operations),
                note="its only replica is down during rollouts, which causes an outage"
                if self._replica_count == 1
                else f"1 of {self._replica_count} replicas is down during rollouts",
            )

    def _change_stops_all_pods(self) -> bool:
        workload = self._workload
        strategy = workload.spec.strategy if isinstance(workload, Deployment) else None
        recreates_pods = isinstance(workload, Job) or (strategy is not None and strategy.type == "Recreate")
        return recreates_pods and bool(self._running_pods)

    def _replaces_pending_pods(self) -> bool:
        workload = self._workload
        return isinstance(workload, Deployment) or (
            isinstance(workload, DaemonSet) and not uses_on_delete_strategy(workload)
        )

    def _find_node_count(
        self, with_node_count: Callable[[int], FixStep], verification: Verification, single_node_result: Verification
    ) -> tuple[FixSteps, Verification]:
        """Double the node count while that helps, then bisect for the smallest count with the same result."""
        verify_node_count = cache(
            lambda node_count: (
                single_node_result
                if node_count == 1
                else self._simulate_workload((with_node_count(node_count),), verification)
            )
        )
        upper_bound = 1
        while (
            verify_node_count(upper_bound).unscheduled_replicas
            and upper_bound < self._replica_count
            and (upper_bound < 4 or verify_node_count(upper_bound) != verify_node_count(upper_bound // 4))
        ):
            upper_bound *= 2
        node_count = bisect_left(
            range(upper_bound),
            True,
            1,
            key=lambda n: (
                verify_node_count(n).unscheduled_replicas == verify_node_count(upper_bound).unscheduled_replicas
            ),
        )
        return (with_node_count(node_count),), verify_node_count(node_count)

    def _simulate_workload(self, steps: FixSteps, verification: Verification) -> Verification:
        """Apply a fix as its commands would, let the controllers converge, and count the replicas left over."""
        self._runs_left -= 1
        verifier, cluster = self._verifier, self._verifier.session.cluster
        other_namespaces = {displacement.pod.partition("/")[0] for displacement in verification.evicted_pods} - {
            self._workload_key.namespace
        }
        if verification.victims:  # other replicas may preempt in any namespace
            other_namespaces = {pod_record.namespace for pod_record in cluster.pods.records} - {
                self._workload_key.namespace
            }
        pods = [
            *self._namespace_pods,
            *bound_pods(cluster, other_namespaces),
            *map(as_unbound_pod, self._pending_records),
        ]
        api_state = ApiState([*cluster.nodes_by_addition(), *cluster.objects, *pods])
        with Simulator(
            api_state, verifier.session_view(allow_preemption=bool(verification.victims))
        ).fork() as forked_simulator:
            try:
                self._apply_fix(
                    forked_simulator,
                    verifier.compose_steps(steps),
                    verifier.apply(forked_simulator, steps),
                    replace_pending=self._is_rolling_out or bool(verification.stale_pods),
                )
                forked_simulator.settle()
                for pod in filter(self._owns_pod, forked_simulator.api_state.pods_on(self._progress.draining_nodes)):
                    forked_simulator.api_state.evict_pod(pod)
                forked_simulator.settle()
            except (
                EndlessError,
                TooManyPodsError,
                UnsupportedError,
            ):  # past a limit of the simulation, so verified for one pod only
                return verification
            rollouts = [
                r.result()
                for c in forked_simulator.controllers
                if isinstance(c, WorkloadController)
                for r in c.rollouts
            ]
            moved_pod_names = {
                displacement.pod for displacement in verification.evicted_pods if displacement.target_node
            }
            own_pods = [tracked_pod for tracked_pod in forked_simulator.tasks if self._owns_pod(tracked_pod.pod)]
            unplaced_pods = [
                tracked_pod
                for tracked_pod in forked_simulator.tasks
                if not tracked_pod.placed and (self._owns_pod(tracked_pod.pod) or tracked_pod.name in moved_pod_names)
            ]
            pdb_violation_count = sum(eviction.violates_pdb for eviction in forked_simulator.api_state.evictions)
            nodes = verification.nodes or tuple(
                dict.fromkeys(tracked_pod.node for tracked_pod in own_pods if tracked_pod.node)
            )
            return replace(
                verification,
                node=verification.node or next(iter(nodes), ""),
                nodes=nodes,
                victims=tuple(eviction.victim for eviction in forked_simulator.api_state.evictions)
                or verification.victims,
                unscheduled_replicas=max(
                    len(unplaced_pods), pdb_violation_count, *(r.old for r in rollouts if r.stuck)
                ),
                stranded_victims=sum(
                    eviction.successor is not None and not eviction.successor.placed
                    for eviction in forked_simulator.api_state.evictions
                ),
                rescheduled_victims=sum(
                    eviction.successor is not None and eviction.successor.placed
                    for eviction in forked_simulator.api_state.evictions
                ),
                waits_for=unplaced_pods[0].waits_for if unplaced_pods else "",
                restarts=len(self._running_pods)
                if pod_patches(steps) and any(not r.kept_reason for r in rollouts)
                else 0,
            )

    def _apply_fix(
        self, forked_simulator: Simulator, steps: FixSteps, edited_pod: Pod, *, replace_pending: bool
    ) -> None:
        api_state = forked_simulator.api_state
        pending_pods = [
            api_state.enqueue(as_unbound_pod(pod_record), pod_record).pod for pod_record in self._pending_records
        ]
        recreates_pending = replace_pending or any(step.kind in ("devices", "storage-class") for step in steps)
        for pod in pending_pods if recreates_pending else ():
            api_state.delete_pod(pod)
        for edit in (edit for step in steps for edit in step.edits if isinstance(edit, PodEviction)):
            self._verifier.evict(
                forked_simulator, edit, ShutdownMode.GRACEFUL if edit.is_recreated else ShutdownMode.IMMEDIATE
            )
        if self._workload is not None:
            apply_object(
                api_state,
                self._patched_workload(api_state.ownership.workload(self._workload_key) or self._workload, steps),
            )
        elif not pending_pods:
            api_state.create_pod(edited_pod)
        elif recreates_pending:
            for pod in pending_pods:
                api_state.create_pod(replace(pod, spec=edited_pod.spec))

    def _patched_workload(self, workload: Workload, steps: FixSteps) -> Workload:
        assert not isinstance(workload, CronJob)
        document = template_document(workload)
        if patches := translate_patches(pod_patches(steps), to_document(self._verifier.pod), document):
            pod = msgspec.convert(apply_patch(document, (op for patch in patches for op in patch)), Pod)
            workload = with_dry_run_of(workload, with_pod_spec(workload, pod.spec))
        return (
            with_changed_template(workload)
            if self._is_rolling_out and isinstance(workload, ROLLOUT_KINDS)
            else workload
        )


def _changes_claim_template(step: FixStep) -> bool:
    return step.kind == "storage-class" and any(
        isinstance(edit, ObjectPatch) and edit.target.kind == "StatefulSet" for edit in step.edits
    )
