"""Run the node autoscalers for one pod, or for its pod group, as `explain` and `preempt` evaluate it."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.autoscaling.settings import Autoscaling
from kschedctl.cluster.group_members import GroupMembers
from kschedctl.cluster.pods import PodRecord
from kschedctl.objects.pod import Pod
from kschedctl.run.entries import as_written
from kschedctl.simulation.group_cycle import waiting_members
from kschedctl.simulation.new_pods import NewPods
from kschedctl.simulation.pod_groups import waits_for_others
from kschedctl.simulation.session import Session, placed_anew
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.evaluation.explain import take_out
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome


def scale_up_for_pod(
    session: Session, pod: Pod | PodRecord, others: Sequence[Pod], settings: Autoscaling
) -> ScaleUpOutcome:
    """Schedule a pod in a fork, without the cluster's other pending pods. See `judging` for `others`."""
    view = session.with_scheduler(session.scheduler_asking(every_failure=False)).with_autoscaling(settings)
    with Simulator.attach(view).fork() as fork:
        for record in _pending_records(view, pod, others):
            fork.world.enqueue(as_written(record.pod), record)
        fork.settle()
        scheduled = [task for task in fork.tasks if task.placed]
        unscheduled = [task for task in fork.tasks if not task.placed]
        succeeds = any(task.name == pod.full_name for task in scheduled)
        return ScaleUpOutcome(fork.world.scale_up, scheduled, unscheduled, succeeds)


def _pending_records(session: Session, pod: Pod | PodRecord, others: Sequence[Pod]) -> list[PodRecord]:
    """Make the pod pending, and return it with the pending members of its group."""
    together = waits_for_others(session, pod)
    entered: Sequence[object]
    if isinstance(pod, PodRecord):
        if not pod.pod.node_name:
            return waiting_members(session, pod) if together else [pod]
        take_out(session, pod)
        entered = NewPods(session).admit([session.cluster.add_pod(placed_anew(pod).pod)])
    else:
        pods = (pod, *(other for other in others if together and other != pod))
        for new in pods:
            take_out(session, session.find(new.namespace, new.name))
        entered = NewPods(session).enter(pods)
    records = [record for record in entered if isinstance(record, PodRecord)]
    for record in records:
        GroupMembers.of(session.cluster).arrive(record)
    return waiting_members(session, records[0]) if together and records else records
