"""Checks for the pods that a workload has recently lost to preemption or eviction."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.findings.finding import Finding, Weight
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import ClusterInput, SinglePod
from kschedctl.diagnosis.findings.wording import title_of
from kschedctl.objects.events import PREEMPTED, CoreEvent
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.text.phrases import as_sentence
from kschedctl.simulation.stages import Stage
from kschedctl.sources.recorded.evidence import is_eviction_event

if TYPE_CHECKING:
    from kschedctl.simulation.store import Store

RECENTLY_PREEMPTED = register(
    "recently-preempted", Stage.SCHEDULE, Weight.NOTE, "An Event shows that a pod of the workload was preempted."
)
RECENTLY_EVICTED = register(
    "recently-evicted", Stage.EVICT, Weight.NOTE, "An Event or a pod's status shows that a pod was evicted."
)


def may_have_evictions(cluster: ClusterInput) -> bool:
    """Return whether it is worth importing the code that reads evictions."""
    return any(map(_may_record_eviction, cluster.objects))


def _may_record_eviction(obj: TopLevel) -> bool:
    if type(obj) is CoreEvent:
        return is_eviction_event(obj)
    if type(obj) is not Pod or not (obj.is_terminal or obj.is_terminating):
        return False
    return bool(obj.status.reason) or any(condition.type == "DisruptionTarget" for condition in obj.status.conditions)


@runs_on(SinglePod)
def other_evictions(single_pod: SinglePod) -> Iterator[Finding]:
    """Report the recent evictions of a pod's workload, apart from the preemptions that Events record."""
    cluster = single_pod.cluster
    decision = single_pod.decision
    if decision is None or not cluster.cached(may_have_evictions):
        return
    from kschedctl.diagnosis.findings.eviction_words import (  # few inputs have an eviction
        eviction_wording,
        evictions_summary,
    )
    from kschedctl.simulation.recorded.evictions import past_evictions

    workload = root_owner(decision.pod.pod, decision.cluster.objects)
    evictions = [
        eviction
        for eviction in past_evictions(cluster.session.autoscaling.loaded)
        if eviction.workload == workload and eviction.is_recent and eviction.reason != PREEMPTED
    ]
    if evictions:
        evidence = eviction_wording(evictions[0]).evidence
        yield RECENTLY_EVICTED.finding(evictions_summary(evictions), [workload], evidence=evidence)


@runs_on(SinglePod)
def past_preemptions(single_pod: SinglePod) -> Iterator[Finding]:
    """Report the latest preemption of a pod's workload, with the preemptor and both priorities."""
    cluster = single_pod.cluster
    decision = single_pod.decision
    if decision is None or not cluster.cached(_has_preemptions):
        return
    # Few inputs have a preemption.
    from kschedctl.simulation.recorded.preemptions import MAX_USER_PRIORITY, RecordedPreemptions

    preemptions = RecordedPreemptions.of(cluster.session.autoscaling.loaded)
    store = preemptions.records.store
    workload = store.workload_of(Pod(metadata=decision.pod.pod.metadata))
    if not (events := preemptions.events(workload)):
        return
    latest = events[0]
    preemptor = preemptions.preemptor(latest)
    priority = priority_of(preemptor, store, cluster) if preemptor else None
    victim_priority = priority_of(workload, store, cluster)
    if priority is not None and victim_priority is not None and victim_priority >= priority:
        victim_priority = None  # A victim has the lower priority, so one of the two has changed since.
    message = f"a pod of {_with_priority(workload, victim_priority)} was preempted"
    if preemptor == workload:
        own_count = sum(preemptions.preemptor(event) == workload for event in events)
        message = f"the new pods of {title_of(workload)} preempted {own_count:,} of its old pods of a lower priority"
    elif preemptor:
        message += f" by {_with_priority(preemptor, priority)}"
    evidence = [
        f"That was at {latest.last_seen}." if latest.last_seen else "",
        f"There were {len(events):,} preemptions in the last hour." if len(events) > 1 else "",
    ]
    step = ""
    if priority is not None and decision.pod.priority < priority <= MAX_USER_PRIORITY:
        step = f"To avoid another preemption, give {workload.full_name} a PriorityClass of at least {priority}"
    if decision.selected_node is None:  # a failure shows only its own next steps
        evidence.append(as_sentence(step))
    yield RECENTLY_PREEMPTED.finding(message, filter(None, (workload, preemptor)), evidence=evidence, next_step=step)


def _with_priority(workload: WorkloadKey, priority: int | None) -> str:
    return title_of(workload) if priority is None else f"{title_of(workload)} (priority {priority})"


def _has_preemptions(cluster: ClusterInput) -> bool:
    return any(type(obj) is CoreEvent and obj.reason == PREEMPTED for obj in cluster.objects)


def priority_of(workload: WorkloadKey, store: Store, cluster: ClusterInput) -> int | None:
    """Return the priority of a workload's pods, if it has any."""
    replicas = store.descendant_pods(workload)
    names = [workload.name] if workload.kind == "Pod" else [pod.name for pod in replicas]
    pods = (cluster.session.find(workload.namespace, name) for name in names)
    return next((pod.priority for pod in pods if pod is not None), None)
