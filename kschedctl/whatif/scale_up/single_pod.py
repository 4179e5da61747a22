"""Run the node autoscalers for one pod, or for its pod group, as `explain` and `preempt` evaluate it."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.autoscaling.settings import AutoscalingSettings
from kschedctl.objects.pod import Pod
from kschedctl.scheduler.cache.pod_group_members import GroupMembers
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.queue.timed_changes import to_api_pod
from kschedctl.simulation.group_cycle import pending_members
from kschedctl.simulation.new_pods import NewPods
from kschedctl.simulation.pod_groups import waits_for_group
from kschedctl.simulation.session import Session, as_unbound
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.evaluation.evaluate_pod import remove_existing_pod
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome


def scale_up_for_pod(
    session: Session, pod: Pod | PodRecord, new_pods: Sequence[Pod], settings: AutoscalingSettings
) -> ScaleUpOutcome:
    """Schedule a pod in a fork, without the cluster's other pending pods. See `evaluate_pod` for `new_pods`."""
    autoscaling_session = session.with_scheduler(session.scheduler_for(every_failure=False)).with_autoscaling(
        settings
    )
    with Simulator.attach(autoscaling_session).fork() as fork:
        for record in _pending_records(autoscaling_session, pod, new_pods):
            fork.api_state.enqueue(to_api_pod(record.pod), record)
        fork.settle()
        scheduled = [tracked_pod for tracked_pod in fork.tasks if tracked_pod.placed]
        unscheduled = [tracked_pod for tracked_pod in fork.tasks if not tracked_pod.placed]
        succeeds = any(tracked_pod.name == pod.full_name for tracked_pod in scheduled)
        return ScaleUpOutcome(fork.api_state.scale_up, scheduled, unscheduled, succeeds)


def _pending_records(session: Session, pod: Pod | PodRecord, new_pods: Sequence[Pod]) -> list[PodRecord]:
    """Make the pod pending, and return it with the pending members of its group."""
    is_gang = waits_for_group(session, pod)
    entered: Sequence[object]
    if isinstance(pod, PodRecord):
        if not pod.pod.node_name:
            return pending_members(session, pod) if is_gang else [pod]
        remove_existing_pod(session, pod)
        entered = NewPods(session).admit([session.cluster.add_pod(as_unbound(pod).pod)])
    else:
        pods = (pod, *(other for other in new_pods if is_gang and other != pod))
        for new_pod in pods:
            remove_existing_pod(session, session.find(new_pod.namespace, new_pod.name))
        entered = NewPods(session).enter(pods)
    records = [record for record in entered if isinstance(record, PodRecord)]
    for record in records:
        GroupMembers.for_cluster(session.cluster).add_queued_pod(record)
    return pending_members(session, records[0]) if is_gang and records else records
