"""Released classes that stepped a rollout or a drain by hand, on top of the simulation's controllers."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from kschedctl._compat.rollouts import OldPod
from kschedctl._compat.runners import Runner
from kschedctl.objects.core import PodDisruptionBudget
from kschedctl.objects.pod import Pod
from kschedctl.simulation.controllers.node_drainer import DrainAction, DrainOptions, NodeDrainer, PodOnDrainedNode
from kschedctl.simulation.controllers.rollout import RolloutResult
from kschedctl.simulation.controllers.workloads import _new_rollout
from kschedctl.simulation.disruption_budgets import DisruptionBudgets
from kschedctl.simulation.store import pod_key
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.workloads import Workload


class Roll:
    """Replaces `old` pods with `new` ones by the workload's strategy. Settle the runner after each step."""

    def __init__(self, runner: Runner, workload: Workload, new: Sequence[TrackedPod], old: Sequence[OldPod]) -> None:
        self._runner = runner
        self._world = runner._simulator.api_state
        self._tasks = {task.pod.name: task for task in new}
        self._rollout = _new_rollout(self._world, workload, [task.pod for task in new])
        # The caller chooses the old pods, and reads the outcome from its own tasks.
        keys = {pod.name: (workload.namespace, pod.name) for pod in old}
        vars(self._rollout).update(_old_pod_keys=keys, _create_pods=self._create, _delete_pods=self._delete)

    def step(self) -> bool:
        """Create and delete the pods that are due, and return whether there were any."""
        return self._rollout.on_idle(self._world)

    def result(self) -> RolloutResult:
        """Return how far the rollout got."""
        return self._rollout.result()

    def _create(self, pods: Iterable[Pod]) -> None:
        for pod in pods:
            self._rollout._created_pods[self._tasks[pod.name]] = None
            self._world._request_pod(self._tasks[pod.name], pod, is_admitted=False)

    def _delete(self, pods: Iterable[Pod]) -> None:
        for pod in pods:
            self._world.delete_pod(pod, self._runner._shutdown)


def roll(simulator: Runner, workload: Workload, new: Sequence[TrackedPod], old: Sequence[OldPod]) -> RolloutResult:
    """Run a rollout to its end."""
    rollout = Roll(simulator, workload, new, old)
    while rollout.step():
        simulator.settle()
    return rollout.result()


class Waves:
    """Evicts pods as PDBs allow. The simulation counts healthy pods itself, so `budgets` is not updated."""

    def __init__(self, runner: Runner, budgets: DisruptionBudgets) -> None:
        self._runner = runner
        self._world = runner._simulator.api_state
        for pdb in (budget.source for budget in budgets.all):
            if self._world.find(PodDisruptionBudget, pdb.name, pdb.namespace) != pdb:
                self._world.put(pdb)

    def is_still_there(self, drained: PodOnDrainedNode) -> bool:
        """Return whether a pod has not been evicted or preempted."""
        record = self._runner.session.find(*pod_key(drained.pod))
        return record is None or drained.action is DrainAction.ENDING or self._runner.runs(record.id)

    def run(self, pods: Sequence[PodOnDrainedNode], before: int = 0) -> int:
        """Evict pods, and return the number of waves, starting from `before`."""
        drainer = NodeDrainer(self._world, (), DrainOptions(), before)
        for drained in (drained for drained in pods if drained.is_evictable):
            drained.pod = self._world.find(Pod, drained.pod.name, drained.pod.namespace) or drained.pod
            drainer._due_positions.add(len(drainer._pods_to_evict))
            drainer._pods_to_evict.append(drained)
        while drainer.on_idle(self._world):
            self._runner.settle()
        return drainer.waves
