"""Find the workloads that are visibly not well, although no rule knows the cause.

These rules start from the symptom, so that an unfamiliar failure does not pass as health. Their results are
uncertain, because a slow start, a standby replica or a paused rollout can look the same.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from kschedctl.control_plane.admission.object_quota import REVISION_COUNT, recorded_room
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.controllers import is_static_pod
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.control_plane.workloads.replica_sets import is_same_template
from kschedctl.control_plane.workloads.workload import key_of
from kschedctl.objects.apps import DaemonSet, Deployment, StatefulSet
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.digests.template_digest import ROLLOUT_KINDS
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.wording import Wording, describe_command, quotation
from kschedctl.objects.text.phrases import duration_phrase
from kschedctl.simulation.recorded.control_plane_health import is_unobserved, unobserved_since
from kschedctl.simulation.recorded.records import SILENT_GRACE, SLOW_GRACE, Records, created_after
from kschedctl.simulation.recorded.slow_starts import slow_pod_wording
from kschedctl.simulation.recorded.young_symptoms import are_recovering
from kschedctl.simulation.stages import BlockReason, Stage
from kschedctl.simulation.workloads.replicas import is_in_rollout
from kschedctl.whatif.missing_pods import Shortfall, missing_count
from kschedctl.whatif.shortfalls import highest_owners, root_key

_RollingWorkload = Deployment | StatefulSet | DaemonSet
_MIN_REPEATS: Final = 3
"""A controller warns once or twice in a normal rollout, such as after a conflicting write."""


def unexplained_waits(
    records: Records, known: Iterable[Shortfall], namespace: str | None = None, only: WorkloadKey | None = None
) -> list[Shortfall]:
    """Return one shortfall for each such workload that has neither a `known` one nor an unscheduled pod.

    `namespace` and `only` limit them to one namespace or workload.
    """
    objects = records.objects if only is None else records.store.descendant_pods(only)
    pods = (obj for obj in objects if type(obj) is Pod and namespace in (None, obj.namespace))
    unready_pods = [pod for pod in pods if not is_ready(pod) and not pod.is_terminal]
    explained = {shortfall.workload for shortfall in known}
    explained.update(records.store.workload_of(pod) for pod in unready_pods if not pod.spec.node_name)
    waits = {wait.workload: wait for wait in _slow_pods(records, unready_pods, explained)}
    # A recovering pod is only a note, so it must not hide another symptom of its workload.
    explained.update(key for key, wait in waits.items() if not are_recovering(records, wait.pods))
    for workload in records.workloads:
        if not isinstance(workload, ROLLOUT_KINDS) or namespace not in (None, workload.namespace):
            continue
        if only is not None and only not in (key_of(workload), *highest_owners(records, workload)):
            continue
        key = root_key(records, workload)
        if key not in explained and (wording := _controller_symptom(records, workload)):
            reason = BlockReason(Stage.HOLD, "no-progress", None, wording.reason, wording=wording)
            waits[key] = Shortfall(key, reason, missing_count(records, workload), is_certain=False)
    return [waits[key] for key in sorted(waits)]


def _slow_pods(records: Records, unready_pods: Iterable[Pod], explained: set[WorkloadKey]) -> Iterator[Shortfall]:
    pods_by_workload: dict[WorkloadKey, list[Pod]] = {}
    reasons: dict[WorkloadKey, BlockReason] = {}
    for pod in sorted(unready_pods, key=lambda pod: are_recovering(records, [pod])):
        key = key_of(pod) if is_static_pod(pod) else records.store.workload_of(pod)
        if key not in explained and (wording := slow_pod_wording(records, pod)):
            pods_by_workload.setdefault(key, []).append(pod)
            reasons.setdefault(key, BlockReason(Stage.START, "not-ready", None, wording.reason, wording=wording))
    for key, pods in pods_by_workload.items():
        yield Shortfall(key, reasons[key], len(pods), tuple(pods), is_certain=False)


def _controller_symptom(records: Records, workload: _RollingWorkload) -> Wording | None:
    if workload.metadata.deletion_timestamp:
        return None
    if is_unobserved(workload):
        return _ignored_spec(records, workload)
    if not workload.status.observed_generation:  # it is handwritten
        return None
    if isinstance(workload, Deployment) and workload.spec.paused:
        return _paused_rollout(records, workload)
    return _recorded_warning(records, workload) or _idle_rollout(records, workload)


def _ignored_spec(records: Records, workload: _RollingWorkload) -> Wording | None:
    """A controller that fails early in its work does not update the status, and may record nothing."""
    age = records.age(unobserved_since(records, workload)) or 0
    if age <= SLOW_GRACE:
        return None
    reason = f"its controller has not acted on its spec for {duration_phrase(age)}"
    for quota in () if isinstance(workload, Deployment) else records.store.all(ResourceQuota):
        if quota.namespace == workload.namespace and recorded_room(quota, REVISION_COUNT) == 0:
            return Wording(
                reason,
                (f"A new template needs a ControllerRevision, and ResourceQuota {quota.full_name} allows no more.",),
                f"Ask the quota's owner to raise {REVISION_COUNT}",
                (describe_command(*key_of(quota)),),
            )
    advice = "Read its Events, and search the log of kube-controller-manager for its name"
    return Wording(reason, (), advice, (describe_command(*key_of(workload)),))


def _paused_rollout(records: Records, deployment: Deployment) -> Wording | None:
    active = [replica_set for replica_set in records.store.replica_sets_of(deployment) if replica_set.spec.replicas]
    is_complete = len(active) == 1 and is_same_template(deployment.spec.template, active[0].spec.template)
    is_empty = not active and (deployment.spec.replicas == 0 or deployment.status.replicas > 0)
    changes = (deployment.metadata.creation_timestamp, deployment.status.kschedctl_changed_at)
    if is_complete or is_empty or not records.is_older(SLOW_GRACE, *changes):
        return None
    return Wording(
        "its rollout is paused",
        advice="Find out who has set spec.paused, and resume the rollout if the pause is no longer needed",
        commands=(describe_command(*key_of(deployment)),),
    )


def _recorded_warning(records: Records, workload: _RollingWorkload) -> Wording | None:
    """Quote a repeated Warning or a lasting condition, whatever its reason, if the workload has not moved since."""
    warnings = []
    for controller in (workload, *records.store.replica_sets_of(workload)):
        for record in records.events_of(controller):
            is_own = record.component in ("", f"{record.subject.kind.lower()}-controller")
            if is_own and record.is_warning and record.event and record.event.count >= _MIN_REPEATS:
                warnings.append(record)
    for condition in workload.status.conditions:
        failure = records.condition(workload, condition.type, "False")
        if failure is not None and records.is_older(SLOW_GRACE, failure.time):
            warnings.append(failure)
    if not warnings:
        return None
    pods = records.store.pods_of(workload)
    is_unfinished = missing_count(records, workload) or is_in_rollout(records.store, workload)
    for warning in warnings if is_unfinished or not all(map(is_ready, pods)) else ():
        # A refusal has a rule of its own, which knows when it has ended.
        if not (warning.event and warning.event.is_failed_create) and not created_after(pods, warning.seconds):
            return Wording(
                f"its controller reports {warning.reason}",
                quotation("The message is", warning.message),
                "Read its Events, and correct what they name",
                (describe_command(*warning.subject),),
            )
    return None


def _idle_rollout(records: Records, workload: _RollingWorkload) -> Wording | None:
    if not is_in_rollout(records.store, workload):
        return None
    pods = records.store.pods_of(workload)
    times = [pod.metadata.deletion_timestamp or pod.metadata.creation_timestamp for pod in pods]
    age = records.age(workload.status.kschedctl_changed_at, *times) or 0
    if age <= SILENT_GRACE:  # the latest pod may have used most of that time to become ready
        return None
    reason = f"its rollout has not moved for {duration_phrase(age)}"
    if (pod := next((pod for pod in pods if not is_ready(pod)), None)) is None:
        advice = "Check its Events, its update strategy and minReadySeconds"
        return Wording(reason, (), advice, (describe_command(*key_of(workload)),))
    state = "is still terminating" if pod.is_terminating else "is not ready"
    evidence = f"Pod {pod.name} on {pod.spec.node_name} {state}, and counts as unavailable."
    return Wording(reason, (evidence,), "Check that pod and its node", (describe_command(*key_of(pod)),))
