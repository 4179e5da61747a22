"""Let a rollout that is stalled in the input continue once its unschedulable pod gets a node."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from msgspec.structs import replace

from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.api_state import ApiState, AppliedWorkload
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.session import Session
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec, simulate
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.revisions import outdated_pods


@dataclass(frozen=True)
class ResumeRollouts(Change):
    """A change that runs the controllers of some workloads, as applying their current templates would."""

    workloads: tuple[WorkloadKey, ...]

    def apply(self, world: ApiState) -> None:
        """Hand the workloads to their controllers."""
        for key in self.workloads:
            if (workload := world.ownership.workload(key)) is not None:
                world.deployed.setdefault(key, AppliedWorkload(RolloutMode.ROLLING, workload))


def with_resumed_rollouts(run: Callable[[SimulationSpec], SimulationResult], spec: SimulationSpec) -> SimulationResult:
    """Run a simulation, and run it again with the rollouts that it unblocks."""
    result = run(spec)
    if spec.ignore_pending or spec.single_pass or spec.replay or not (keys := unblocked_rollouts(result)):
        return result
    return run(replace(spec, changes=(*spec.changes, ResumeRollouts(keys))))


def simulate_and_resume(session: Session, options: SchedulingOptions, spec: SimulationSpec) -> SimulationResult:
    """Simulate as the commands `simulate` and `gate` do, for the trial of a fix."""
    return with_resumed_rollouts(partial(simulate, session, options), spec)


def unblocked_rollouts(result: SimulationResult) -> tuple[WorkloadKey, ...]:
    """Return the workloads outside the manifests that have old pods left, and whose unschedulable pod was placed."""
    api_state = result.api_state
    keys = {
        task.workload
        for task in result.tasks
        if task.was_pending and task.placed
        if (pod := api_state.loaded.pod(task.key))
        and any(
            condition.type == "PodScheduled" and condition.reason == "Unschedulable"
            for condition in pod.status.conditions
        )
    } - {rollout.workload for rollout in result.rollouts}
    return tuple(
        key
        for key in sorted(keys)
        if (workload := api_state.ownership.workload(key))
        and outdated_pods(workload, api_state.replica_sets_of(workload), api_state.pods_of)
    )
