"""Say what happens to a pod or its workload: the part of a headline that precedes the reason.

What exists gets the present tense ("shop/web has 1 of 2 pods"), and what is only imagined gets "would".
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from kschedctl.objects.text.phrases import plural
from kschedctl.reports.blocked_by import workload_of_pod
from kschedctl.reports.diagnostic.subject import predicted_state, short_name
from kschedctl.reports.model import Blocked, ClusterSummary, PodSummary, StageName, WorkloadProgress

BATCH_KINDS: Final = ("Job", "CronJob")
"""The kinds whose pods finish, so that a count of ready pods says little."""
_PRESENT_PREDICATES: Final = {
    "create": "is not created",
    "start": "does not run",
    "hold": "is waiting",
}


def pod_title(pod: PodSummary) -> str:
    """Name the evaluated pod within a sentence: `shop/web-1`, or `one more pod of shop/web`."""
    if (workload := pod.workload) is None:
        return (
            f"{pod.full_name} and {plural(len(pod.equal_pods), 'equivalent pod')}" if pod.equal_pods else pod.full_name
        )
    noun = f"{workload.role} pod" if workload.role else "pod"
    article = "one more" if workload.from_cluster and workload.kind != "DaemonSet" else "one"
    return f"{'a' if (article, noun) == ('one', 'pod') else article} {noun} of {workload.namespace}/{workload.name}"


def pod_label(pod: PodSummary) -> str:
    """Name the evaluated pod in a table."""
    if (workload := pod.workload) is None:
        return f"{pod.full_name} and {len(pod.equal_pods)} more" if pod.equal_pods else pod.full_name
    label = f"{pod.namespace}/{workload.kind}/{workload.name}"
    return f"{label} ({workload.role})" if workload.role else label


def pod_state(pod: PodSummary, cluster: ClusterSummary, entry: Blocked) -> str:
    """Say what happens to the blocked workload of a report on one pod."""
    if entry.cause.code == "other-scheduler" and (pod.running_on or not pod.exists):
        return predicted_state(entry)
    if status := next((status for status in pod.statuses if status.workload == entry.workload), None):
        if not status.lacking:
            return _additional_pod_state(status, entry)
        if not cluster.changes:
            return present_state(status, "schedule" if entry.stage != "start" else entry.stage)
        return predicted_state(replace(entry, pods=status.lacking))
    workload = workload_of_pod(pod)
    if (workload.kind, workload.name) != (entry.workload.kind, entry.workload.name):
        return predicted_state(entry)
    if pod.running_on:
        outcome = "stay pending" if entry.stage == "schedule" else "not run"
        return f"{pod.full_name} runs on {pod.running_on}, but would {outcome} if it were recreated"
    if pod.exists and entry.stage in ("schedule", "hold"):
        verb = "would stay" if cluster.changes else "are" if pod.equal_pods else "is"
        return f"{pod_title(pod)} {verb} pending"
    if pod.workload and (pod.workload.from_cluster or pod.workload.role) and entry.stage == "schedule":
        return f"{pod_title(pod)} would stay pending"
    if workload.kind == "DaemonSet" and (entry.pods or 0) > 1:
        return predicted_state(entry)
    return predicted_state(replace(entry, pods=None))  # one replica stands for all


def present_state(status: WorkloadProgress, stage: StageName | None) -> str:
    """Say what a workload lacks now."""
    name = short_name(status.workload)
    kind = status.workload.kind
    predicate = _PRESENT_PREDICATES.get(stage or "", "is pending")
    if kind == "Pod":
        return f"{name} {predicate}"
    if status.desired and kind not in BATCH_KINDS:
        if status.ready < status.desired:
            return f"{name} has {_ready_count(status)}" + (" ready" if stage == "start" else "")
        if kind == "Deployment" and not status.has_one_revision:  # what it lacks comes on top of its replicas
            return stuck_rollout_state(name)
    if stage == "create":
        return f"{kind} {name} cannot create pods"
    if stage == "hold":
        return f"{kind} {name} is waiting"
    if status.lacking > 1:  # a reason speaks of "it" and "its", so the subject must be singular
        return f"{kind} {name} has {status.lacking:,} pods {'that do not run' if stage == 'start' else 'pending'}"
    return f"1 pod of {kind} {name} {predicate}"


def stuck_rollout_state(name: str) -> str:
    """Say that a workload's new revision does not get its pods."""
    return f"the rollout of {name} is stuck"


def ready_text(status: WorkloadProgress) -> str:
    """Say how many pods a workload has ready. Empty if that says nothing about its health."""
    if not status.desired or status.workload.kind in BATCH_KINDS:
        return ""
    return f"{short_name(status.workload)} has {_ready_count(status)} ready"


def new_pod_predicate(entry: Blocked) -> str:
    """Say what would happen to a new pod of a blocked workload."""
    predicates = {"schedule": "would not fit", "create": "would be rejected", "hold": "would wait"}
    return predicates.get(entry.stage or "", "would not start")


def _additional_pod_state(status: WorkloadProgress, entry: Blocked) -> str:
    predicate = new_pod_predicate(entry)
    if present := ready_text(status):
        link = "and a new one" if status.ready < (status.desired or 0) else "but one more"
        return f"{present}, {link} {predicate}"
    return f"a new pod of {status.workload.kind} {short_name(status.workload)} {predicate}"


def _ready_count(status: WorkloadProgress) -> str:
    return f"{status.ready:,} of {status.desired:,} pods"
