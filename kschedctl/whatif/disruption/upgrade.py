"""Simulate a node pool upgrade: add surge nodes, drain a batch, replace it, and repeat."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from copy import copy
from functools import partial

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_static_pod
from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.pod import Pod
from kschedctl.observer import SILENT, Observer
from kschedctl.products.pod_controllers import belongs_to_node
from kschedctl.simulation.controllers.node_drainer import DrainAction, DrainOptions, PodOnDrainedNode
from kschedctl.simulation.eviction.disruption_budgets import DisruptionBudgets
from kschedctl.simulation.nodes.lifecycle import add_nodes, remove_nodes
from kschedctl.simulation.pods.tracked_pod import PodOrigin, TrackedPod
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.disruption.control_plane import excludes_its_like
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.disruption.upgrade_strategy import UpgradePool
from kschedctl.whatif.simulate import SimulationSpec


class UpgradeStep(Struct, frozen=True):
    """One drain of an upgrade.

    Attributes:
        pool: The pool that is being upgraded.
        surge_nodes: The surge nodes that are added before the drain.
        nodes: The drained nodes.
        removes_surge: Whether those are temporary surge nodes, which are not replaced.
        pods: Their pods, with the replacements as they were at the end of this step.
        seconds: How long the drain takes if every pod uses its whole grace period.
        terminating_pods: The pods that are still terminating after the drain.
    """

    pool: UpgradePool
    surge_nodes: Sequence[Node]
    nodes: Sequence[Node]
    removes_surge: bool
    pods: Sequence[PodOnDrainedNode]
    seconds: float
    terminating_pods: Sequence[str]


class UpgradeSimulation(DrainSimulation):
    """Upgrades pools one after another, and stops at the first step that is blocked or leaves pods without a node.

    `pods` and `waves` cover all steps. `nodes` and the blockers are those of the step at which it stopped.

    Attributes:
        pools: The pools.
        steps: The steps that were simulated.
        recovers_after_step: Whether the pods without a node are scheduled once the last step's nodes have been
            replaced.
        exhausted_pdbs: The PDBs that block an eviction from the pools before the upgrade starts.
        karpenter_obstacles: What holds up Karpenter, and whether it blocks the upgrade.
        waited_for_node: The workloads that by design ran with a replica fewer during a step.
    """

    waits_forever = False  # the platform decides

    def __init__(
        self,
        simulator: Simulator,
        spec: SimulationSpec,
        base_session: Session,
        pools: Sequence[UpgradePool],
        options: DrainOptions,
        *,
        first_zone: int = 0,
        observer: Observer = SILENT,
        title: str = "drains",
    ) -> None:
        is_forced = options.force or all(pool.strategy.forces_drain for pool in pools)
        self._begin(simulator, spec, replace(options, force=is_forced))
        self.waited_for_node: set[WorkloadKey] = set()
        self.nodes = ()
        self.pools = pools
        self._observer = observer
        self._title = title
        self.karpenter_obstacles: dict[str, bool] = {}
        self.steps: list[UpgradeStep] = []
        self.step_count = sum(pool.step_count for pool in pools)
        self.recovers_after_step = False
        self.exhausted_pdbs = [] if options.disable_eviction else _exhausted_pdbs(self.api_state, pools)
        self._already_pending_workloads = {tracked_pod.workload for tracked_pod in self._already_pending_pods}
        with simulator.removing_many_nodes():
            for pool in pools:
                if not self._upgrade(pool, first_zone):
                    break
        self._finish(spec, base_session)
        self.duration = max(upgrade_step.seconds for upgrade_step in self.steps)

    @property
    def karpenter_blockers(self) -> list[str]:
        """What keeps Karpenter from starting the last step."""
        return [obstacle_text for obstacle_text, is_blocking in self.karpenter_obstacles.items() if is_blocking]

    @property
    def succeeds(self) -> bool:
        """Whether every step succeeded."""
        return super().succeeds and not self.karpenter_blockers

    @property
    def unscheduled(self) -> list[TrackedPod]:
        """The pods without a node. A DaemonSet that already had pending pods may have them on new nodes too."""
        return [
            pod
            for pod in super().unscheduled
            if pod.origin is not PodOrigin.DAEMON or pod.workload not in self._already_pending_workloads
        ]

    @property
    def overdue_pods(self) -> list[Pod]:
        """See `DrainSimulation.overdue_pods`. Karpenter does not wait for them (upstream `IsStuckTerminating`)."""
        pools = (pool for pool in self.pools if not pool.strategy.continues_after_timeout)
        waiting_nodes = {node.name for pool in pools for node in pool.nodes if NODE_POOL not in node.metadata.labels}
        return [pod for pod in super().overdue_pods if pod.spec.node_name in waiting_nodes]

    @property
    def returning_pods(self) -> list[TrackedPod]:
        """The replacement pods on the nodes that are being drained. Earlier steps may have used those nodes."""
        nodes = set(self.nodes)
        pods = self.steps[-1].pods
        evicted_pods = [*(pod.task for pod in pods), *(eviction.successor for eviction in self.evictions)]
        blocked_pod_names = {pod.pod.full_name for pod in pods if not pod.wave}
        pods_by_key = {pod.key: pod for pod in evicted_pods if pod and pod.node in nodes}
        return [
            pod
            for pod in pods_by_key.values()
            if not is_daemon_set_pod(pod.pod) and "/".join(pod.key) not in blocked_pod_names
        ]

    def _upgrade(self, pool: UpgradePool, first_zone: int) -> bool:
        """Upgrade one pool, and return whether every step succeeded."""
        strategy = pool.strategy
        surge_nodes = _add_node_copies(self.api_state, pool.surge_templates(first_zone))
        for batch_index, node_batch in enumerate(pool.batches(self.api_state.order.shuffled(pool.nodes, _node_name))):
            if NODE_POOL in node_batch[0].metadata.labels:
                from kschedctl.whatif.disruption.upgrade_karpenter import drift_obstacles

                for obstacle_text, is_permanent in drift_obstacles(self.api_state, node_batch):
                    self.karpenter_obstacles[obstacle_text] = is_permanent and not self.drain_options.disable_eviction
                if self.karpenter_blockers:
                    self.steps.append(UpgradeStep(pool, (), node_batch, False, (), 0, ()))
                    return False
            early_replacements = 0 if strategy.temporary_surge else pool.max_surge
            added_nodes = [
                *(() if batch_index else surge_nodes),
                *_add_node_copies(self.api_state, node_batch[:early_replacements]),
            ]
            if strategy.cordons_all and batch_index == (0 if surge_nodes else 1):
                self._cordon(map(_node_name, pool.nodes), precedes_deletion=not strategy.in_place)
            self._drain(pool, added_nodes, node_batch, removes_surge=False)
            if strategy.in_place:
                take_nodes_down = partial(_shut_down, node_batch)
                finish_replacement = partial(_reimage, self.steps[-1])
            else:
                take_nodes_down = partial(_replace_nodes, node_batch, ())
                finish_replacement = partial(_replace_nodes, node_batch, node_batch[early_replacements:])
            if not self._complete_step(take_nodes_down, finish_replacement):
                return False
        self._cordon(map(_node_name, surge_nodes), precedes_deletion=True)
        for node_batch in pool.batches(surge_nodes):
            self._drain(pool, (), node_batch, removes_surge=True)
            delete_surge_nodes = partial(_replace_nodes, node_batch, ())
            if not self._complete_step(delete_surge_nodes, delete_surge_nodes):
                return False
        return True

    def _drain(
        self, pool: UpgradePool, surge_nodes: Sequence[Node], nodes: Sequence[Node], *, removes_surge: bool
    ) -> None:
        self._observer.progress(self._title, len(self.steps), self.step_count)
        simulator = self.simulator
        api_state = self.api_state
        if api_state.journal is None:  # outside a fork, nothing undoes the earlier steps
            simulator.session.cluster.journal.forget()
        if api_state.watch.objects:  # nodes were added or cordoned since the last step settled
            simulator.settle()
        self._cordon(map(_node_name, nodes), precedes_deletion=removes_surge or not pool.strategy.in_place)
        self.nodes = tuple(node.name for node in nodes)
        start_seconds = simulator.loop.seconds
        pods = self._evict(self.nodes)
        if NODE_POOL in nodes[0].metadata.labels:
            self._outlast_pdbs(nodes)
        terminating_pods = [pod.full_name for pod in api_state.pods_on(self.nodes) if pod.is_terminating]
        drain_seconds = simulator.loop.seconds - start_seconds
        self.steps.append(UpgradeStep(pool, surge_nodes, nodes, removes_surge, pods, drain_seconds, terminating_pods))

    def _outlast_pdbs(self, nodes: Sequence[Node]) -> None:
        """Delete the pods that PDBs protect, as Karpenter does once a node's terminationGracePeriod is over."""
        from kschedctl.whatif.disruption.upgrade_karpenter import termination_grace_periods

        blocked_pods = self.pdb_blocked_pods
        grace_periods = termination_grace_periods(self.api_state, nodes) if blocked_pods else {}
        if not (expiring_pods := [drained_pod for drained_pod in blocked_pods if drained_pod.node in grace_periods]):
            return
        self.waves += 1
        for drained_pod in expiring_pods:
            drained_pod.wave = self.waves
            drained_pod.deletion = self.api_state.evict_pod(drained_pod.pod)
            pdb_names = " and ".join(pdb.name for pdb in drained_pod.blocking_pdbs)
            obstacle_text = (
                f"PDB {pdb_names} blocks evictions until the terminationGracePeriod of "
                f"{grace_periods[drained_pod.node]} ends and Karpenter deletes its pods anyway"
            )
            self.karpenter_obstacles[obstacle_text] = False
        self.simulator.settle()
        self.tasks = self.simulator.tasks

    def _complete_step(
        self, take_nodes_down: Callable[[ApiState], None], finish_replacement: Callable[[ApiState], None]
    ) -> bool:
        """If the drain completed and all pods have a node after `take_nodes_down`, finish and return True."""
        upgrade_step = self.steps[-1]
        returning_pods = self.returning_pods
        strategy = upgrade_step.pool.strategy  # in place, a returning pod would be down for as long as its node
        if (
            self.pdb_blocked_pods
            or self.refusals
            or self.unmanaged_pods
            or (returning_pods and (strategy.needs_empty_node or strategy.in_place))
        ):
            return False
        if not strategy.can_surge:
            self.waiting_for_node += filter(self._can_wait, self.unscheduled)
        # A drained node counts for topology spread, and attracts pods that tolerate the cordon, until it is deleted.
        if (returning_pods or self.unscheduled) and not self._schedules_all(take_nodes_down):
            self.recovers_after_step = self._schedules_all(finish_replacement)
            return False
        self.waited_for_node.update(pod.workload for pod in self.waiting_for_node)
        self.waiting_for_node = []  # now they must get their node
        finish_replacement(self.api_state)
        self.simulator.settle()
        self.nodes = ()
        self._open_pods = []
        self.tasks = self.simulator.tasks
        for drained_pod in upgrade_step.pods:  # a task follows its pod through later evictions
            if drained_pod.deletion is not None:
                drained_pod.deletion = replace(drained_pod.deletion, replacement=copy(drained_pod.task))
        return not self.unscheduled

    def _can_wait(self, task: TrackedPod) -> bool:
        """Return whether a replica is tied to its place by a volume or a rule, while another one runs."""
        is_tied = excludes_its_like(task) or bool(task.pod.spec.claim_names)
        replicas = self.api_state.descendant_pods(task.workload)
        return task.pending and is_tied and any(map(self.api_state.is_available, replicas))

    def _schedules_all(self, apply_node_change: Callable[[ApiState], None]) -> bool:
        """Return whether a change would leave no pod without a node."""
        unscheduled_pod_keys = [pod.key for pod in self.unscheduled]
        is_at_limit = any(reason.limits for pod in self.unscheduled for reason in pod.no_scale_up_reasons)
        with self.simulator.fork() as fork:
            if is_at_limit:  # a node that can launch only after the old one is gone comes too late
                fork.api_state.autoscaling = replace(fork.api_state.autoscaling, enabled=False)
            apply_node_change(fork.api_state)
            fork.settle()
            tracked_pods = map(fork.api_state.tracked_by_key.get, unscheduled_pod_keys)
            return not fork.newly_unscheduled and all(pod is not None and pod.placed for pod in tracked_pods)


def _node_name(node: Node) -> str:
    return node.name


def _exhausted_pdbs(api_state: ApiState, pools: Sequence[UpgradePool]) -> list[str]:
    disruption_budgets = DisruptionBudgets(api_state)
    pods = api_state.pods_on(node.name for pool in pools for node in pool.nodes)
    evicted_pods = (pod for pod in pods if not is_daemon_set_pod(pod) and not is_static_pod(pod))
    return sorted({pdb.name for pod in evicted_pods for pdb in disruption_budgets.refusing(pod)})


def _add_node_copies(api_state: ApiState, nodes: Sequence[Node]) -> list[Node]:
    return [new_node for node in nodes for new_node in add_nodes(api_state, node, 1, node)]


def _replace_nodes(nodes: Sequence[Node], nodes_to_recreate: Sequence[Node], api_state: ApiState) -> None:
    _add_node_copies(api_state, nodes_to_recreate)  # first, because a copy takes its static pods from the original
    remove_nodes(api_state, nodes)


def _shut_down(nodes: Sequence[Node], api_state: ApiState) -> None:
    """Remove the pods that never finished terminating. The Node objects stay, cordoned."""
    for pod in api_state.pods_on(node.name for node in nodes):
        if pod.is_terminating:
            api_state.evict_pod(pod)


def _reimage(step: UpgradeStep, api_state: ApiState) -> None:
    _shut_down(step.nodes, api_state)
    for node in step.nodes:
        api_state.put(node)
    for drained in step.pods:  # their PDBs wait for them before the next node
        if drained.action is DrainAction.DELETE and belongs_to_node(drained.pod.metadata):
            api_state.put(drained.pod)
