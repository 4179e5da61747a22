"""Checks for rollouts that complete in the simulation or do not start in it, but that may get stuck."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey, replica_count, workload_key
from kschedctl.control_plane.workloads.replica_sets import with_changed_template
from kschedctl.control_plane.workloads.revisions import outdated_pods
from kschedctl.control_plane.workloads.stateful_set import replicas_among
from kschedctl.control_plane.workloads.workload import user_facing_key
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight
from kschedctl.diagnosis.findings.pod_diagnosis import with_pod_cause
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import ChangesBeforeCount, CheckedScenario, SettledCluster
from kschedctl.diagnosis.findings.wording import title_of, titles_of
from kschedctl.objects.apps import DaemonSet, Deployment, ReplicaSet, StatefulSet
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.digests.template_digest import RESTARTED, ROLLOUT_KINDS, UNKNOWN_DIGEST
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.text.phrases import as_sentence, plural
from kschedctl.products.service_load_balancers import HOST_PORT_BALANCERS
from kschedctl.simulation.controllers.stateful_set import unblocked_stateful_sets
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.pods.tracked_pod import PodOrigin
from kschedctl.simulation.stages import Stage
from kschedctl.simulation.state.run_state import AppliedWorkload
from kschedctl.sources.operators.embedded_template import running_pods
from kschedctl.whatif.simulate import SimulationResult, simulate

WORKLOAD_UNFINISHED = register(
    "workload-unfinished",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A rollout or scale-up that is under way in the input would not complete.",
    "later pods would not fit",
    "Add the workload's manifest with -f, which shows why its pods do not fit",
    excuse=Excuse.LACK_OF_PODS,
)
CHANGE_UNFINISHED = register(
    "change-unfinished",
    Stage.SCHEDULE,
    Weight.BLOCKER,
    "A rollout or a pool's move that a change starts does not finish, so `capacity` counts in a half-changed cluster.",
    "the changes leave {} short of pods",
    "Simulate the changes to get a tested fix",
    excuse=Excuse.SHARED,
)
OLD_PODS_DELETED = register(
    "old-pods-deleted",
    Stage.SCHEDULE,
    Weight.NOTE,
    "A pod of a new revision is evaluated without the old pods that its rollout deletes.",
)
ROLLOUT_MAY_BE_STUCK = register(
    "rollout-may-be-stuck",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A rollout would get stuck, and the input does not show whether one starts.",
    "a rollout may get stuck",
    "Take a new snapshot without --redact, and run this again on it",
    excuse=Excuse.SHARED,
)
QUOTA_BACKOFF = register(
    "quota-backoff",
    Stage.CREATE,
    Weight.UNKNOWN,
    "A ResourceQuota rejects a workload's pods for so long that its controller may retry only after many minutes.",
    "a quota may stall {}",
    "Raise the ResourceQuota to cover the old and new pods together",
    can_change="yes",
    excuse=Excuse.SHARED,
)


@runs_on(SettledCluster)
def quota_backoffs(settled_cluster: SettledCluster) -> Iterator[Finding]:
    """Name the workloads whose failed attempts add up. The simulation itself retries as soon as quota is free."""
    for key, reason in settled_cluster.result.simulator.informer.pod_creation.quota_backoffs.items():
        yield QUOTA_BACKOFF.finding(
            f"a ResourceQuota may delay the last pod of {title_of(key)} past the rollout's deadline",
            [key],
            evidence=[
                f"Its pods are rejected repeatedly by {reason}.",
                "Its controller does not watch quotas, and doubles its wait after each failure, up to 1000 seconds.",
            ],
        )


@runs_on(SettledCluster)
def unfinished_workloads(settled_cluster: SettledCluster) -> Iterator[Finding]:
    """Let the affected workloads that were unfinished in the input continue, and name those that get stuck."""
    result = settled_cluster.result
    if not result.succeeds or result.spec.replay is not None:
        return
    applied_workloads = {workload_key(api_object) for api_object in result.spec.manifests}
    rolling_workloads = set(_workloads_in_rollout(result, applied_workloads))
    rolling_workloads.update(map(workload_key, unblocked_stateful_sets(result.api_state)))
    if not (unfinished_keys := rolling_workloads | (set(_workloads_short_of_pods(result)) - applied_workloads)):
        return
    with result.simulator.fork() as fork:
        fork.api_state.deployed.update(dict.fromkeys(sorted(unfinished_keys), AppliedWorkload(RolloutMode.ROLLING)))
        fork.settle()
        stuck_tasks = (task for task in fork.newly_unscheduled if task.pending or task.workload in rolling_workloads)
        stuck_workloads = {task.workload for task in stuck_tasks} & unfinished_keys
    if stuck_workloads:
        yield WORKLOAD_UNFINISHED.finding(
            f"the remaining pods of {titles_of(sorted(stuck_workloads))} would not fit",
            sorted(stuck_workloads),
            evidence=["The cluster shows an unfinished rollout or missing replicas, so more pods will follow."],
        )


def old_pods_deleted(workload: WorkloadKey, count: int) -> Finding:
    """Return the note for a single pod that is evaluated during its rollout."""
    message = f"this pod is evaluated after the rollout of {title_of(workload)} has deleted {plural(count, 'old pod')}"
    return OLD_PODS_DELETED.finding(message, [workload])


@runs_on(ChangesBeforeCount)
def unfinished_changes(changes: ChangesBeforeCount) -> Iterator[Finding]:
    """Name the other workloads that the changes leave stuck. For a counted one, the count itself shows that."""
    result = changes.settled.result
    problems = {
        rollout.workload: Wording(
            f"the rollout of {title_of(rollout.workload)} is stuck", (as_sentence(str(rollout.stuck)),)
        )
        for rollout in result.stuck_rollouts
    }
    replacement = changes.settled.replacement
    if replacement is not None and not replacement.fits_only_if_larger:
        old_nodes = {node.name for move in result.api_state.pool_moves for node in move.removed}
        for pod in result.simulator.newly_unscheduled:
            if pod.running_on in old_nodes:
                message = f"a pod of {title_of(pod.workload)} cannot move to the new nodes"
                problems.setdefault(pod.workload, Wording(message, (as_sentence(pod.cause),)))
    for key, problem in problems.items():
        if key not in changes.counted:
            finding = CHANGE_UNFINISHED.finding(problem, [key], blocks=[key], command=["simulate"])
            pending = [pod for pod in result.pending if pod.workload == key]
            yield with_pod_cause(finding, pending) if pending else finding


@runs_on(CheckedScenario)
def still_refused_workloads(scenario: CheckedScenario) -> Iterator[Finding]:
    """Name the workloads that a change to admission lets retry in vain. They are not the release's own pods."""
    result = scenario.result
    if not result.spec.retries_refused or any(not outcome.passed or outcome.excused for outcome in scenario.outcomes):
        return
    # A Service needs only one of its load balancer pods, which `load_balancer_pods` checks.
    balancer_labels = {row.name_label for row in HOST_PORT_BALANCERS}
    needed = (pod for pod in result.unscheduled if balancer_labels.isdisjoint(pod.pod.metadata.labels))
    reasons = {pod.workload: pod.waits_for or pod.cause for pod in needed if pod.origin is PodOrigin.NEW}
    reasons |= {pod.workload: pod.waits_for for pod in result.not_created}
    if keys := sorted(reasons):
        yield WORKLOAD_UNFINISHED.finding(
            f"{titles_of(keys)} would still lack pods after this change",
            keys,
            evidence=[as_sentence(f"The obstacle is: {reasons[keys[0]]}")],
            next_step="Search for fixes",
            command=["simulate"],
        )


def _workloads_in_rollout(result: SimulationResult, applied_workloads: set[WorkloadKey]) -> Iterator[WorkloadKey]:
    api_state = result.api_state
    placed_workloads = {task.workload for task in result.tasks if task.placed and task.origin is not PodOrigin.DAEMON}
    for owner_key in placed_workloads - applied_workloads:
        workload = api_state.ownership.workload(owner_key)
        if workload is not None and outdated_pods(workload, api_state.replica_sets_of(workload), api_state.pods_of):
            yield owner_key


def _workloads_short_of_pods(result: SimulationResult) -> Iterator[WorkloadKey]:
    """Yield the workloads with missing replicas in the namespaces whose quota the manifests change."""
    api_state = result.api_state
    namespaces = {
        quota.namespace
        for quota in api_state.loaded.all(ResourceQuota)
        if (api_state.find(ResourceQuota, quota.name, quota.namespace) or quota).spec != quota.spec
    }
    workloads: list[Deployment | StatefulSet] = [*api_state.all(Deployment), *api_state.all(StatefulSet)]
    for workload in workloads:
        if workload.namespace not in namespaces:
            continue
        if len(replicas_among(workload, api_state.pods_of(workload))) < (replica_count(workload) or 0):
            yield workload_key(workload)


def _may_lack_restart_time(result: SimulationResult, key: WorkloadKey) -> bool:
    live = result.api_state.loaded.ownership.workload(key)
    applied = result.api_state.ownership.workload(key)
    if not (isinstance(live, ROLLOUT_KINDS) and isinstance(applied, ROLLOUT_KINDS)):
        return False
    added_keys = applied.spec.template.metadata.annotations.keys() - live.spec.template.metadata.annotations.keys()
    return bool(live.spec.template.metadata.kschedctl_stored_by) and RESTARTED in added_keys


@runs_on(SettledCluster)
def possible_rollouts(settled_cluster: SettledCluster) -> Iterator[Finding]:
    """Simulate the rollouts that the input can neither confirm nor rule out, and name those that would be stuck."""
    result = settled_cluster.result
    if not (maybe_changed_keys := set(result.api_state.maybe_changed_workloads)):
        return
    manifests = [
        with_changed_template(api_object)
        if isinstance(api_object, (*ROLLOUT_KINDS, ReplicaSet))
        and maybe_changed_keys & {workload_key(api_object), user_facing_key(api_object)}
        else api_object
        for api_object in result.spec.manifests
    ]
    trial_spec = replace(result.spec, manifests=manifests)
    trial = simulate(settled_cluster.cluster.session, result.session.scheduler.options, trial_spec)
    stuck_workloads = [rollout.workload for rollout in trial.stuck_rollouts if rollout.workload in maybe_changed_keys]
    custom_keys = {user_facing_key(obj) for obj in manifests if running_pods(obj)} & maybe_changed_keys
    failing_keys = {pod.workload for pod in trial.unscheduled} - {pod.workload for pod in result.unscheduled}
    stuck_workloads += sorted((custom_keys & failing_keys).difference(stuck_workloads))
    # A restart cannot help a resource whose new pods have no node anyway.
    blocked_keys = custom_keys & {pod.workload for pod in result.pending if not pod.was_pending}
    if not (stuck_workloads := [key for key in stuck_workloads if key not in blocked_keys]):
        return
    # With a digest, only the template of an earlier revision can be unknown.
    loaded = result.api_state.loaded
    workloads: list[Deployment | DaemonSet] = [*loaded.all(Deployment), *loaded.all(DaemonSet)]
    digests = (obj.spec.template.kschedctl_digest for obj in workloads if workload_key(obj) in stuck_workloads)
    if custom_keys.issuperset(stuck_workloads):
        evidence = "Running pods do not show every setting for which their operator restarts them."
        step = "Pass the deployed manifests to gate with --base"
        if settled_cluster.release and settled_cluster.release.base_resources:
            step = "Check in the operator's documentation whether this edit restarts pods"
    elif any(_may_lack_restart_time(result, key) for key in stuck_workloads):
        evidence = "The manifest sets restartedAt, which the earlier kschedctl that took this snapshot did not store."
        step = "Take a new snapshot, and run this again on it"
    elif sum(digest not in ("", UNKNOWN_DIGEST) for digest in digests) == len(stuck_workloads):
        evidence = "If the pod template exactly matches the earlier revision, this is a rollback that keeps its pods."
        step = "Compare the pod template with that revision, which kubectl rollout history shows"
    else:
        evidence = "The cluster input does not show whether the pod template changed."
        step = ""
    yield ROLLOUT_MAY_BE_STUCK.finding(
        f"if this starts a rollout of {titles_of(stuck_workloads)}, that rollout would get stuck",
        stuck_workloads,
        evidence=[evidence],
        next_step=step,
        can_change="yes",
    )
