"""Creates the pods of applied and scaled workloads, and starts their rollouts."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.objects.apps import CronJob, DaemonSet, Deployment, StatefulSet
from kschedctl.objects.platforms import FARGATE_SCHEDULER
from kschedctl.objects.pod import Pod
from kschedctl.simulation.apply import left_by_rollout
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.controllers.daemon_set import DaemonSetRollout
from kschedctl.simulation.controllers.deployment import DeploymentRollout
from kschedctl.simulation.controllers.rollout import RecreateRollout, WorkloadRollout
from kschedctl.simulation.controllers.stateful_set import StatefulSetRollout
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.replicas import add_missing, create, take_superfluous
from kschedctl.simulation.world import Deployed, World
from kschedctl.workloads import Expansion, Workload, expand
from kschedctl.workloads.paused import is_paused
from kschedctl.workloads.revisions import remaining_rollout
from kschedctl.workloads.stateful_set import missing_members, ordinal_of
from kschedctl.workloads.stateful_set_update import members_to_come
from kschedctl.workloads.workload import pod_template


class WorkloadController(Controller):
    """Reconciles the workloads in `World.resized` and `World.deployed`.

    Attributes:
        rollouts: The rollouts that it has started. They advance side by side.
    """

    def __init__(self) -> None:
        self.rollouts: list[WorkloadRollout] = []

    def reconcile(self, world: World) -> None:
        """Create missing pods, and take the first step of each new rollout."""
        resized, deployed, world.resized, world.deployed = world.resized, world.deployed, {}, {}
        started = len(self.rollouts)
        for key in resized:
            if key not in deployed and (workload := world.ownership.workload(key)) is not None:
                add_missing(world, workload, _max_pods(world, workload))
        for key, applied in deployed.items():
            if (workload := world.ownership.workload(key)) is not None:
                self._deploy(world, workload, applied)
        for rollout in self.rollouts[started:]:
            rollout.on_idle(world)

    def on_idle(self, world: World) -> bool:
        """Advance every rollout by one step."""
        return sum(rollout.on_idle(world) for rollout in self.rollouts) > 0

    def _deploy(self, world: World, workload: Workload, applied: Deployed) -> None:
        old = world.pods_of(workload) if applied.rolls else left_by_rollout(world, workload, applied)
        if not old and _keeps_its_pods(workload, applied):
            take_superfluous(world, workload)
            add_missing(world, workload, _max_pods(world, workload))
            return
        expansion = _expansion(world, workload, applied, old)
        create(world, workload, Expansion((), expansion.others, expansion.counted) if old else expansion)
        if old:
            new, updated = remaining_rollout(workload, world.pods_of(workload), old, expansion.pods)
            self.rollouts.append(_rollout(world, workload, new, updated))


def _rollout(
    world: World, workload: Workload, new: Sequence[Pod], updated: Sequence[Pod] = ()
) -> WorkloadRollout:
    match workload:
        case Deployment() if workload.spec.strategy is None or workload.spec.strategy.type != "Recreate":
            return DeploymentRollout(world, workload, new, updated)
        case StatefulSet():
            return StatefulSetRollout(world, workload, new, updated)
        case DaemonSet():
            return DaemonSetRollout(world, workload, new, updated)
        case _:
            return RecreateRollout(world, workload, new, updated)


def _keeps_its_pods(workload: Workload, applied: Deployed) -> bool:
    """Return whether only the number of pods changes."""
    if is_paused(workload):
        return True
    if applied.rollout is RolloutMode.ADD:
        return isinstance(workload, DaemonSet)  # a node never gets a second pod
    return applied.rollout is RolloutMode.ROLLING and not applied.rolls and not isinstance(workload, CronJob)


def _expansion(world: World, workload: Workload, applied: Deployed, old: Sequence[Pod]) -> Expansion:
    limit = _max_pods(world, workload)
    if isinstance(workload, StatefulSet) and (old or (applied.rolls and applied.before)):
        before = applied.before if isinstance(applied.before, StatefulSet) else workload
        return members_to_come(
            workload, before, {ordinal_of(pod.name) for pod in old if not pod.is_terminating}
        )
    if isinstance(workload, StatefulSet) and applied.rollout is RolloutMode.ADD:
        names = [
            p.name for p in world.pods_in(workload.namespace) if p.name.rpartition("-")[0] == workload.name
        ]
        return missing_members(workload, map(ordinal_of, names), limit)
    nodes, taken = world.nodes if isinstance(workload, DaemonSet) else (), world.names_in(workload.namespace)
    # A rollout needs a new ReplicaSet, even if the running one differs only in fields that are not kept.
    running = {owner.name for pod in old if (owner := pod.metadata.controller)}
    replica_sets = [known for known in world.replica_sets_of(workload) if known.metadata.name not in running]
    return expand(workload, nodes=nodes, replica_sets=replica_sets, taken=taken, most=limit)


def _max_pods(world: World, workload: Workload) -> int | None:
    """Return `World.max_equivalent` if an unschedulable pod of the workload has no effect on other pods.

    It has an effect if a gang waits for it, or if PreFilter narrows its nodes, which moves the next search's start.
    """
    pod = pod_template(workload).spec
    affinity = pod.affinity.node_affinity if pod.affinity else None
    required = affinity.required_during_scheduling_ignored_during_execution if affinity else None
    named = required is not None and any(term.match_fields for term in required.node_selector_terms)
    claims = any(volume.persistent_volume_claim is not None for volume in pod.volumes)
    if pod.scheduler_name == FARGATE_SCHEDULER:  # existing nodes do not limit these pods
        return None
    return None if pod.pod_group or named or claims else world.max_equivalent
