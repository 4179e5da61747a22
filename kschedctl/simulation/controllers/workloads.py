"""Creates the pods of applied and scaled workloads, and starts their rollouts."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from kschedctl.control_plane.workloads import Expansion, Workload, WorkloadKey, expand, workload_key
from kschedctl.control_plane.workloads.deployment import is_rolling_update
from kschedctl.control_plane.workloads.paused_deployments import is_paused
from kschedctl.control_plane.workloads.revisions import remaining_rollout, rolled_back_pods
from kschedctl.control_plane.workloads.stateful_set import expand_missing_replicas, pod_ordinal
from kschedctl.control_plane.workloads.stateful_set_update import replicas_created_by_update
from kschedctl.control_plane.workloads.workload import pod_template, user_facing_key
from kschedctl.objects.apps import CronJob, DaemonSet, Deployment, Job, ReplicaSet, StatefulSet
from kschedctl.objects.pod import Pod
from kschedctl.objects.selectors import required_node_affinity
from kschedctl.products.platforms import FARGATE_SCHEDULER
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.controllers.daemon_set import DaemonSetRollout, delete_excess_pods
from kschedctl.simulation.controllers.deployment import DeploymentRollout
from kschedctl.simulation.controllers.rollout import RecreateRollout, RolloutResult, WorkloadRollout
from kschedctl.simulation.controllers.staged_rollout import start_staged_rollout
from kschedctl.simulation.controllers.stateful_set import StatefulSetRollout, StatefulSetScaleDown
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.nodes.lifecycle import shutdown_mode
from kschedctl.simulation.state.api_state import ApiState, ShutdownMode
from kschedctl.simulation.state.run_state import AppliedWorkload
from kschedctl.simulation.store import pod_key
from kschedctl.simulation.workloads.apply import delete_old_pods, pods_left_to_roll
from kschedctl.simulation.workloads.replica_sets import scale_proportionally
from kschedctl.simulation.workloads.replicas import create_expansion, create_missing_pods, delete_surplus_pods
from kschedctl.simulation.workloads.stateful_set_pods import StatefulSetPods
from kschedctl.sources.operators.embedded_template import running_pods, staged_strategy


class WorkloadController(Controller):
    """Reconciles the workloads in `ApiState.scaled_workloads` and `ApiState.deployed`.

    Attributes:
        rollouts: The rollouts that it has started. They advance side by side.
    """

    def __init__(self) -> None:
        self.rollouts: list[WorkloadRollout] = []
        self._ended_rollouts: list[RolloutResult] = []
        self._scale_downs: dict[WorkloadKey, StatefulSetScaleDown] = {}
        self._outdated_instances: list[Workload] = []
        self._held_back: dict[WorkloadKey, AppliedWorkload] = {}
        self._round = 0

    @property
    def awaiting_old_pods(self) -> set[WorkloadKey]:
        """The workloads that create their new pods once the old ones have terminated, in a timed run."""
        rollouts = (rollout for rollout in self.rollouts if isinstance(rollout, RecreateRollout))
        return {*self._held_back, *(rollout.key for rollout in rollouts if rollout.awaits_old_pods)}

    def reconcile(self, api_state: ApiState) -> None:
        """Create missing pods, and take the first step of each new rollout."""
        scaled_workloads = api_state.scaled_workloads
        applied_workloads = self._held_back | api_state.deployed
        self._held_back = {}
        api_state.scaled_workloads = {}
        api_state.deployed = {}
        earlier_rollout_count = len(self.rollouts)
        for key in scaled_workloads:
            if key not in applied_workloads and (workload := api_state.ownership.workload(key)) is not None:
                self._finish_scaling(api_state, workload, None)
        for key, applied_workload in applied_workloads.items():
            if (workload := api_state.ownership.workload(key)) is not None:
                self._sync_applied_workload(api_state, workload, applied_workload)
        for rollout in self.rollouts[earlier_rollout_count:]:
            rollout.step()
        for scale_down in self._scale_downs.values():
            scale_down.step()

    def continue_scale_downs(self, api_state: ApiState) -> bool:
        """Run the next sync of each StatefulSet that has surplus pods, and return whether any acted."""
        rollouts = (rollout for rollout in self.rollouts if isinstance(rollout, StatefulSetRollout))
        acted_count = sum(rollout.on_idle(api_state) for rollout in rollouts if rollout.is_scaling_down)
        return acted_count + sum(scale_down.step() for scale_down in self._scale_downs.values()) > 0

    def on_idle(self, api_state: ApiState) -> bool:
        """Advance every rollout by one step."""
        # Apps start at different speeds. In a seeded order, each rollout sits out some rounds unless all would.
        self._round += 1
        due_rollouts: tuple[list[WorkloadRollout], list[WorkloadRollout]] = ([], [])
        for rollout in self.rollouts:
            sits_out = len(self.rollouts) > 1 and api_state.order.rank(*rollout.key, self._round) % 2
            due_rollouts[sits_out].append(rollout)
        has_advanced = any(sum(rollout.on_idle(api_state) for rollout in rollouts) for rollouts in due_rollouts)
        return self._restart_next_instance(api_state) or has_advanced

    def _restart_next_instance(self, api_state: ApiState) -> bool:
        """Replace one pod of an operator that restarts them in turn, and that waits while a peer has no node."""
        if not self._outdated_instances or self._held_back:
            return False
        waiting = {pod.workload for pod in api_state.tracked_by_key.values() if not (pod.placed or pod.was_pending)}
        for index, instance in enumerate(self._outdated_instances):
            if user_facing_key(instance) not in waiting:
                del self._outdated_instances[index]
                delete_old_pods(api_state, instance)
                self._sync_applied_workload(api_state, instance, AppliedWorkload(RolloutMode.RECREATE))
                return True
        return False

    def end_rollouts(self) -> None:
        """Make the results so far final. The changes that have waited for a rollout can neither help nor harm it."""
        self._ended_rollouts += (rollout.result() for rollout in self.rollouts)
        self.rollouts = []

    def results(self) -> list[RolloutResult]:
        """Return the result of every rollout, and of every scale-down that is stuck."""
        stuck_scale_downs = filter(None, (scale_down.stuck_result() for scale_down in self._scale_downs.values()))
        return [*self._ended_rollouts, *(rollout.result() for rollout in self.rollouts), *stuck_scale_downs]

    def fast_rollouts(self, api_state: ApiState) -> list[WorkloadRollout]:
        """Return the rollouts whose new pods are ready before their old ones are gone. Seed 0 has none."""
        return [
            rollout
            for rollout in self.rollouts
            if isinstance(rollout, DeploymentRollout) and api_state.order.rank("starts fast", *rollout.key) % 2
        ]

    def _finish_scaling(self, api_state: ApiState, workload: Workload, applied: AppliedWorkload | None) -> None:
        create_missing_pods(api_state, workload, _max_pods(api_state, workload))
        pods = StatefulSetPods(api_state, workload) if isinstance(workload, StatefulSet) else None
        if pods is not None and (pods.condemned or pods.held):
            key = workload_key(workload)
            is_resumed = applied is not None and applied.template is None and not applied.scaled
            self._scale_downs[key] = StatefulSetScaleDown(
                api_state, key, is_graceful=applied is not None, is_requested=not is_resumed
            )

    def _sync_applied_workload(
        self, api_state: ApiState, workload: Workload, applied_workload: AppliedWorkload
    ) -> None:
        if _awaits_old_pods(api_state, workload, applied_workload):
            self._held_back[workload_key(workload)] = applied_workload
            return
        strategy = staged_strategy(workload) if applied_workload.rollout is RolloutMode.ROLLING else None
        running = running_pods(workload)
        if running is not None and running.is_instance and applied_workload.rolls:
            self._outdated_instances.append(workload)
            return
        if strategy is not None and isinstance(workload, ReplicaSet) and (running is None or applied_workload.rolls):
            self.rollouts += filter(None, [start_staged_rollout(api_state, workload, strategy)])
            return
        old_pods = (
            api_state.pods_of(workload)
            if applied_workload.rolls
            else pods_left_to_roll(api_state, workload, applied_workload)
        )
        if isinstance(workload, DaemonSet):
            before = applied_workload.before
            if isinstance(before, DaemonSet) and applied_workload.rolls:
                kept_names = {pod.name for pod in rolled_back_pods(workload, before, old_pods)}
                old_pods = [pod for pod in old_pods if pod.name not in kept_names]
                api_state.maybe_changed_workloads += [workload_key(workload)] if kept_names else []
            old_pods = delete_excess_pods(api_state, workload, old_pods)
            if not old_pods and api_state.pods_of(workload) and applied_workload.rolls:
                applied_workload = replace(applied_workload, rolls=False)
        if not old_pods and _is_scale_only(workload, applied_workload):
            if not (
                is_paused(workload)
                and scale_proportionally(api_state, workload, applied_workload.before, applied_workload.template)
            ):
                delete_surplus_pods(api_state, workload, is_graceful=True)
                self._finish_scaling(api_state, workload, applied_workload)
            return
        if isinstance(workload, CronJob) and applied_workload.rollout is RolloutMode.ROLLING:
            runs = (pod for pod in api_state.pods_of(workload) if not pod.is_terminating)
            if any(pod_key(pod) in api_state.lingering for pod in runs):
                return  # this trial lets the previous runs last, so the next one has not started
            _end_previous_runs(api_state, workload)
        expansion = _expand_applied_workload(api_state, workload, applied_workload, old_pods)
        create_expansion(
            api_state, workload, Expansion((), expansion.others, expansion.counted) if old_pods else expansion
        )
        if old_pods:
            self._scale_downs.pop(workload_key(workload), None)  # the rollout takes it over
            new_pods, updated_pods = remaining_rollout(workload, api_state.pods_of(workload), old_pods, expansion.pods)
            self.rollouts.append(_new_rollout(api_state, workload, new_pods, updated_pods, applied_workload.before))


def _awaits_old_pods(api_state: ApiState, workload: Workload, applied_workload: AppliedWorkload) -> bool:
    """Return whether the pods that a workload replaces all at once still terminate. A new Job does not wait."""
    if api_state.stopwatch is None or applied_workload.rollout is not RolloutMode.RECREATE:
        return False
    old_pods = () if isinstance(workload, Job) else api_state.descendant_pods(user_facing_key(workload))
    return any(api_state.is_being_deleted(pod) and pod_key(pod) in api_state.timed_pods for pod in old_pods)


def _new_rollout(
    api_state: ApiState,
    workload: Workload,
    new_pods: Sequence[Pod],
    updated_pods: Sequence[Pod] = (),
    previous: Workload | None = None,
) -> WorkloadRollout:
    match workload:
        case Deployment() if is_rolling_update(workload):
            previous = previous if isinstance(previous, Deployment) else None
            return DeploymentRollout(api_state, workload, new_pods, updated_pods, previous)
        case StatefulSet():
            return StatefulSetRollout(api_state, workload, new_pods, updated_pods)
        case DaemonSet():
            return DaemonSetRollout(api_state, workload, new_pods, updated_pods)
        case _:
            return RecreateRollout(api_state, workload, new_pods, updated_pods)


def _end_previous_runs(api_state: ApiState, cron_job: CronJob) -> None:
    """Follow upstream syncCronJob: with Forbid the next run waits for the running one, and Replace deletes it.

    That may take until tomorrow, so it is no reason to count more as free than the next run takes.
    """
    policy = cron_job.spec.concurrency_policy
    if policy not in ("Forbid", "Replace") or cron_job.spec.suspend:
        return
    key = workload_key(cron_job)
    pods = api_state.pods_of(cron_job)
    ending_pods = [pod for pod in pods if policy == "Replace" or not _never_ends(api_state, pod)]
    if len(ending_pods) < len(pods):
        api_state.notes.append(f"{key}: the next run waits for one that cannot start, until that is deleted (Forbid)")
    elif pods:
        api_state.notes.append(f"{key}: the next run takes the place of the running one ({policy})")
    if pods and not ending_pods:  # the next run never starts beside them, so it replaces the last run
        ending_pods = [pod for pod in pods if pod.metadata.controller == pods[-1].metadata.controller]
    for pod in ending_pods:
        api_state.delete_pod(pod, shutdown_mode(api_state, pod) if policy == "Replace" else ShutdownMode.IMMEDIATE)


def _never_ends(api_state: ApiState, pod: Pod) -> bool:
    """Return whether a Job's pod is bound but cannot start, and has no deadline."""
    owner = pod.metadata.controller
    job = api_state.find(Job, owner.name, pod.namespace) if owner else None
    if pod.spec.active_deadline_seconds or (job is not None and job.spec.active_deadline_seconds):
        return False
    return bool(pod.spec.node_name) and pod.status.phase == "Pending" and not api_state.is_available(pod)


def _is_scale_only(workload: Workload, applied_workload: AppliedWorkload) -> bool:
    """Return whether only the number of pods changes."""
    if is_paused(workload):
        return True
    if applied_workload.rollout is RolloutMode.ADD:
        return isinstance(workload, DaemonSet)  # a node never gets a second pod
    return (
        applied_workload.rollout is RolloutMode.ROLLING
        and not applied_workload.rolls
        and not isinstance(workload, CronJob)
    )


def _expand_applied_workload(
    api_state: ApiState, workload: Workload, applied_workload: AppliedWorkload, old_pods: Sequence[Pod]
) -> Expansion:
    max_pods = _max_pods(api_state, workload)
    if isinstance(workload, StatefulSet) and (old_pods or (applied_workload.rolls and applied_workload.before)):
        old_stateful_set = applied_workload.before if isinstance(applied_workload.before, StatefulSet) else workload
        return replicas_created_by_update(
            workload, old_stateful_set, {pod_ordinal(pod.name) for pod in old_pods if not pod.is_terminating}
        )
    if isinstance(workload, StatefulSet) and applied_workload.rollout is RolloutMode.ADD:
        replica_names = [
            pod.name for pod in api_state.pods_in(workload.namespace) if pod.name.rpartition("-")[0] == workload.name
        ]
        return expand_missing_replicas(workload, map(pod_ordinal, replica_names), max_pods)
    nodes = api_state.nodes if isinstance(workload, DaemonSet) else ()
    used_names = api_state.pod_names_in(workload.namespace)
    # A rollout needs a new ReplicaSet, even if the running one differs only in fields that are not kept.
    running_owners = {owner.name for pod in old_pods if (owner := pod.metadata.controller)}
    replica_sets = [
        replica_set
        for replica_set in api_state.replica_sets_of(workload)
        if replica_set.metadata.name not in running_owners
    ]
    return expand(workload, nodes=nodes, replica_sets=replica_sets, taken=used_names, most=max_pods)


def _max_pods(api_state: ApiState, workload: Workload) -> int | None:
    """Return `ApiState.max_equivalent_pods` if an unschedulable pod of the workload has no effect on other pods.

    It has an effect if a gang waits for it, or if PreFilter narrows its nodes, which moves the next search's start.
    """
    pod_spec = pod_template(workload).spec
    required_affinity = required_node_affinity(pod_spec)
    selects_by_name = required_affinity is not None and any(
        term.match_fields for term in required_affinity.node_selector_terms
    )
    has_pvcs = any(volume.persistent_volume_claim is not None for volume in pod_spec.volumes)
    if pod_spec.scheduler_name == FARGATE_SCHEDULER:  # existing nodes do not limit these pods
        return None
    return None if pod_spec.pod_group or selects_by_name or has_pvcs else api_state.max_equivalent_pods
