"""Run the node autoscalers for one pod, or for its pod group, as `explain` and `preempt` evaluate it."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.control_plane.autoscaling.settings import AutoscalingSettings
from kschedctl.control_plane.scheduler.cache.pod_group_members import GroupMembers
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.queue.timed_changes import to_api_pod
from kschedctl.objects.pod import Pod
from kschedctl.simulation.scheduler.pod_groups import waits_for_group
from kschedctl.simulation.session import Session, as_unbound
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.single_pods.group_cycle import pending_members
from kschedctl.simulation.single_pods.new_pods import NewPods
from kschedctl.whatif.evaluation.evaluate_pod import remove_existing_pod
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome


def scale_up_for_pod(
    session: Session,
    pod: Pod | PodRecord,
    new_pods: Sequence[Pod],
    settings: AutoscalingSettings,
    equivalent_pods: Sequence[PodRecord] = (),
) -> ScaleUpOutcome:
    """Schedule a pod and its `equivalent_pods` in a fork, without others. See `evaluate_pod` for `new_pods`."""
    autoscaling_session = session.with_scheduler(session.scheduler_for(every_failure=False)).with_autoscaling(settings)
    with Simulator.attach(autoscaling_session).fork() as forked_simulator:
        records = [*_pending_records(autoscaling_session, pod, new_pods), *equivalent_pods]
        for pod_record in {record.full_name: record for record in records}.values():
            forked_simulator.api_state.enqueue(to_api_pod(pod_record.pod), pod_record)
        forked_simulator.settle()
        scheduled_pods = [tracked_pod for tracked_pod in forked_simulator.tasks if tracked_pod.placed]
        unscheduled_pods = [tracked_pod for tracked_pod in forked_simulator.tasks if not tracked_pod.placed]
        scheduled_names = {tracked_pod.name for tracked_pod in scheduled_pods}
        succeeds = scheduled_names.issuperset([pod.full_name, *(other.full_name for other in equivalent_pods)])
        return ScaleUpOutcome(forked_simulator.api_state.scale_up, scheduled_pods, unscheduled_pods, succeeds)


def _pending_records(session: Session, pod: Pod | PodRecord, new_pods: Sequence[Pod]) -> list[PodRecord]:
    """Make the pod pending, and return it with the pending members of its group."""
    is_gang = waits_for_group(session, pod)
    admission_results: Sequence[object]
    if isinstance(pod, PodRecord):
        if not pod.pod.node_name:
            return pending_members(session, pod) if is_gang else [pod]
        remove_existing_pod(session, pod)
        admission_results = NewPods(session).admit([session.cluster.add_pod(as_unbound(pod).pod)])
    else:
        pods = (pod, *(gang_member for gang_member in new_pods if is_gang and gang_member != pod))
        for new_pod in pods:
            remove_existing_pod(session, session.find(new_pod.namespace, new_pod.name))
        admission_results = NewPods(session).enter(pods)
    pod_records = [pod_record for pod_record in admission_results if isinstance(pod_record, PodRecord)]
    for pod_record in pod_records:
        GroupMembers.for_cluster(session.cluster).add_queued_pod(pod_record)
    return pending_members(session, pod_records[0]) if is_gang and pod_records else pod_records
