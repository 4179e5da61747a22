"""Checks for applied workloads whose pods something else creates later."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WORKLOAD_TYPES, Workload, WorkloadKey, replica_count, workload_key
from kschedctl.control_plane.workloads.replica_bounds import ReplicaBounds, scale_target_key
from kschedctl.control_plane.workloads.replica_sets import is_same_template
from kschedctl.control_plane.workloads.stateful_set_update import update_partition
from kschedctl.control_plane.workloads.workload import pod_template, uses_on_delete_strategy
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight
from kschedctl.diagnosis.findings.pod_diagnosis import with_pod_cause
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import SettledCluster
from kschedctl.diagnosis.findings.wording import title_of, titles_of
from kschedctl.objects.apps import CronJob, Deployment, Job, ReplicaSet, StatefulSet
from kschedctl.objects.kinds import is_upstream_group
from kschedctl.objects.pod import PodTemplateSpec
from kschedctl.objects.text.phrases import as_sentence, plural
from kschedctl.objects.text.units import format_quantity
from kschedctl.objects.workload_autoscalers import ScaledObject
from kschedctl.products.pod_controllers import is_simulated_key
from kschedctl.simulation.controllers.horizontal_autoscaler import replica_bounds_by_workload
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.scheduler.loop import ReportingOptions
from kschedctl.simulation.stages import Stage
from kschedctl.simulation.workloads.apply import apply_object
from kschedctl.sources.operators.embedded_template import embedded_template_path
from kschedctl.whatif.orders import describe_unscheduled

if TYPE_CHECKING:
    from kschedctl.simulation.pods.tracked_pod import TrackedPod
    from kschedctl.simulation.simulator import Simulator
    from kschedctl.simulation.state.api_state import ApiState
    from kschedctl.whatif.simulate import SimulationResult

LATER_PODS_PENDING = register(
    "later-pods-pending",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "An applied workload will be scaled up, or its new template will be used later, and those pods would not run.",
    "later pods of {} would not run",
    "Correct the pod template, or free the capacity that it needs, before those pods are created",
    can_change="yes",
    excuse=Excuse.LATER_FAILURE,
)
FOREIGN_SUSPEND = register(
    "foreign-suspend",
    Stage.HOLD,
    Weight.UNKNOWN,
    "A queue or controller that is not simulated starts a Job that is suspended or has `managedBy`.",
    "another controller starts {}",
    "Check that this controller has the quota and the nodes to start the Job",
    excuse=Excuse.SHARED,
)

_JOB_CONTROLLER: Final = "kubernetes.io/job-controller"
_NEVER_ROLLING: Final = ("ReplicaSet", "ReplicationController")
_FIRST_TRIAL_PODS: Final = 5000


@runs_on(SettledCluster)
def dormant_workloads(settled: SettledCluster) -> Iterator[Finding]:
    """Start each dormant workload of the manifests in a fork, and report what stops its pods."""
    result = settled.result
    api_state = result.api_state
    simulator = result.simulator
    keys = [workload_key(obj) for obj in result.spec.manifests if isinstance(obj, Deployment | StatefulSet | Job)]
    keys += _targets_of_raised_schedules(api_state)
    bounds_by_workload = replica_bounds_by_workload(api_state) if keys else {}
    for key in dict.fromkeys(keys):
        workload = api_state.ownership.workload(key)
        if isinstance(workload, Job) and (manager := _manager_of(workload)):
            outlook = ""
            if workload.spec.suspend:
                failed = _trial(simulator, replace(workload, spec=replace(workload.spec, suspend=False)))
                outlook = f"If it started now, {_problem(failed)}." if failed else "Its pods would fit now."
            yield FOREIGN_SUSPEND.finding(
                f"{manager} decides when and where {title_of(key)} runs", [key], evidence=[outlook]
            )
        elif isinstance(workload, Deployment | StatefulSet):
            starter, replicas = _later_scale(api_state, workload, bounds_by_workload.get(key))
            if failed := _scaling_trial(simulator, workload, replicas):
                finding = LATER_PODS_PENDING.finding(
                    f"pods would be missing when {starter}", [key], evidence=[f"{_problem(failed)}."]
                )
                yield with_pod_cause(finding, failed)


def _targets_of_raised_schedules(api_state: ApiState) -> Iterator[WorkloadKey]:
    """Yield the workloads for which a cron trigger of KEDA asks for more replicas than before."""
    for scaler in api_state.all(ScaledObject):
        live = api_state.loaded.find(ScaledObject, scaler.name, scaler.namespace) or ScaledObject()
        if scaler.spec.scheduled_replicas > live.spec.scheduled_replicas:
            yield scale_target_key(scaler)


@runs_on(SettledCluster)
def deferred_updates(settled: SettledCluster) -> Iterator[Finding]:
    """Replace the pods that a changed template leaves running, all in one fork, and report what stops the new ones."""
    result = settled.result
    updates = list(_deferred_updates(result)) if result.spec.replay is None else []
    if not updates:
        return
    reasons = {workload_key(workload): reason for workload, _, reason in updates}
    with _inspected_fork(result.simulator) as fork:
        for workload, mode, _ in updates:
            apply_object(fork.api_state, workload, mode)
        fork.settle()
        if not (failed := [pod for pod in fork.newly_unscheduled if pod.workload in reasons]):
            return
        fork.explain(failed[:1])
        evidence = [
            f"The template does not roll out by itself ({', '.join(dict.fromkeys(reasons.values()))}).",
            as_sentence(f"Once it is used, {describe_unscheduled(failed)}"),
        ]
        increases = []
        blocked_pods = [(pod.record.pod, 1) for pod in failed if pod.not_created and pod.record is not None]
        for quota, limit in fork.session.quotas.exceeded_limits(blocked_pods):
            needed = format_quantity(limit.name, str(limit.used + limit.requested))
            increases.append(f"ResourceQuota {quota.full_name} to at least {limit.name}: {needed}")
    finding = LATER_PODS_PENDING.finding(
        f"pods with the new template of {titles_of(reasons)} would not run",
        reasons,
        evidence=evidence,
        next_step=f"Raise {' and '.join(increases)}" if increases else "",
    )
    yield with_pod_cause(finding, failed)


def _deferred_updates(result: SimulationResult) -> Iterator[tuple[Workload, RolloutMode, str]]:
    """Yield each workload whose new template is not in full use, how to put it to use, and what defers that."""
    api_state = result.api_state
    kept_reasons = {rollout.workload: rollout.kept_reason for rollout in result.rollouts}
    failed_keys = {pod.workload for pod in result.unscheduled if not pod.was_pending}
    for manifest in (obj for obj in result.spec.manifests if isinstance(obj, WORKLOAD_TYPES)):
        key = workload_key(manifest)
        workload = api_state.ownership.workload(key)
        live = api_state.loaded.ownership.workload(key)
        if workload is None or live is None or key in failed_keys or embedded_template_path(manifest) is not None:
            continue
        if kept_reasons.get(key):
            yield workload, RolloutMode.RECREATE, _deferring_strategy(workload)
        elif update := _update_without_rollout(workload, live, pod_template(manifest)):
            yield update


def _deferring_strategy(workload: Workload) -> str:
    """Name the update strategy that keeps old pods."""
    if isinstance(workload, StatefulSet) and not uses_on_delete_strategy(workload):
        return f"partition {update_partition(workload)}"
    return "OnDelete"


def _update_without_rollout(
    workload: Workload, live: Workload, template: PodTemplateSpec
) -> tuple[Workload, RolloutMode, str] | None:
    """Return the deferred update of a workload that is paused, is suspended, or never replaces its pods."""
    kind = workload_key(workload).kind
    if isinstance(workload, Deployment) and workload.spec.paused:
        if not is_same_template(template, workload.spec.template):
            resumed = replace(workload, spec=replace(workload.spec, paused=False, template=template))
            return resumed, RolloutMode.ROLLING, "paused"
    elif isinstance(workload, CronJob) and workload.spec.suspend:
        if not is_same_template(template, pod_template(live)):
            return replace(workload, spec=replace(workload.spec, suspend=False)), RolloutMode.ROLLING, "suspended"
    elif kind in _NEVER_ROLLING and not is_same_template(template, pod_template(live)):
        return workload, RolloutMode.RECREATE, f"a {kind} keeps its pods"
    return None


def _manager_of(job: Job) -> str:
    """Name what starts a Job in place of the Job controller, if anything shows it."""
    metadata = job.metadata
    if any(map(is_simulated_key, (*metadata.labels, *metadata.annotations, job.spec.managed_by))):
        return ""
    if job.spec.managed_by not in ("", _JOB_CONTROLLER):
        return job.spec.managed_by
    if not job.spec.suspend:
        return ""
    if (owner := metadata.controller) and not is_upstream_group(owner.api_version):
        return f"{owner.kind} {owner.name}"
    keys = (key for key in sorted(metadata.labels | metadata.annotations) if "queue" in key.lower() and "/" in key)
    return next((f"the controller of {key}" for key in keys), "")


def _later_scale(
    api_state: ApiState, workload: Deployment | StatefulSet, bounds: ReplicaBounds | None
) -> tuple[str, int]:
    """Return what will scale a workload up, and to at least how many replicas."""
    key = workload_key(workload)
    replicas = replica_count(workload) or 0
    if bounds is not None:
        if not (bounds.is_active(replicas) and bounds.scales_out):
            return "", 0
        scheduled = bounds.source.spec.scheduled_replicas if isinstance(bounds.source, ScaledObject) else 0
        later = bounds.clamp(max(scheduled, 1))
        return f"{title_of(workload_key(bounds.source))} scales {title_of(key)} to {later}", later
    if replicas:
        return "", 0
    # A controller that borrows the template, as a Rollout's workloadRef does, has ReplicaSets with its labels.
    labels = workload.spec.template.metadata.labels.items()
    for replica_set in api_state.all(ReplicaSet):
        if (
            (owner := replica_set.metadata.controller)
            and not is_upstream_group(owner.api_version)
            and replica_set.namespace == key.namespace
            and replica_count(replica_set)
            and labels
            and replica_set.spec.template.metadata.labels.items() >= labels
            and api_state.loaded.find(ReplicaSet, replica_set.name, key.namespace) is replica_set
            and api_state.pods_of(replica_set)
        ):
            return f"{owner.kind} {owner.name} rolls out the template of {title_of(key)}", 1
    live = api_state.loaded.ownership.workload(key)
    if (owner := (live or workload).metadata.controller) is not None:
        return f"{owner.kind} {owner.name} starts {title_of(key)}", 1
    return "", 0


def _scaling_trial(simulator: Simulator, workload: Deployment | StatefulSet, replicas: int) -> Sequence[TrackedPod]:
    """Return pods that would not run with more replicas. A huge count is tried in steps, until one fails."""
    tried = replica_count(workload) or 0
    while tried < replicas:
        tried = min(2 * tried + _FIRST_TRIAL_PODS, replicas)
        if failed := _trial(simulator, replace(workload, spec=replace(workload.spec, replicas=tried))):
            return failed
    return ()


def _trial(simulator: Simulator, started: Deployment | StatefulSet | Job) -> Sequence[TrackedPod]:
    """Return the pods that would not run with a workload in this form."""
    with _inspected_fork(simulator) as fork:
        fork.api_state.put(started)
        fork.api_state.scaled_workloads[workload_key(started)] = None
        fork.settle()
        failed = fork.newly_unscheduled
        fork.explain(failed[:1])
        return failed


@contextmanager
def _inspected_fork(simulator: Simulator) -> Iterator[Simulator]:
    with simulator.fork() as fork:
        fork.reporting = ReportingOptions(simulator.reporting.inspect)
        yield fork


def _problem(failed: Sequence[TrackedPod]) -> str:
    """Describe pods without their generated names, so that a gate can tell if the base revision fails alike."""
    first = failed[0]
    return f"{plural(len(failed), 'pod')} of {first.workload.full_name} would not run: {first.cause.rstrip('.')}"
