"""Evaluate one pod at a time against the current cluster."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext

from kschedctl.admission.invalid import Invalid
from kschedctl.cluster.group_members import GroupMembers
from kschedctl.cluster.mutation.fargate import fargate_node, pinned_to
from kschedctl.cluster.pods import PodRecord
from kschedctl.objects.pod import Pod
from kschedctl.scheduling.decision import Decision
from kschedctl.simulation.new_pods import NewPods
from kschedctl.simulation.pod_groups import waits_for_others
from kschedctl.simulation.session import Session, placed_anew
from kschedctl.simulation.task import BlockedDecision


@contextmanager
def judging(
    session: Session, pod: Pod | PodRecord, others: Sequence[Pod] | None = None
) -> Iterator[Decision | Invalid]:
    """Yield a pod's decision, or `Invalid` if the API server would reject it, then restore the cluster.

    A new pod replaces an existing pod of the same name. A running pod is evaluated as if it were recreated.
    If a controller refuses or holds the pod, the decision is a `BlockedDecision`.

    A group member is evaluated with its group unless `others` is None. `others` lists the new pods being
    evaluated, in order, including this one.

    Read the decision's messages inside the block, because they are built from the current cluster state.
    """
    together = others is not None and waits_for_others(session, pod)
    evaluation: AbstractContextManager[Decision | Invalid]
    with session.cluster.fork():
        if isinstance(pod, Pod):
            for new in (pod, *(others or ())) if together else (pod,):
                take_out(session, session.find(new.namespace, new.name))
        if together and (isinstance(pod, Pod) or not pod.pod.node_name):
            # Import the group cycle only when it is needed.
            from kschedctl.simulation.group_cycle import judging_member, judging_new_member

            if isinstance(pod, Pod):
                evaluation = judging_new_member(session, pod, others or ())
            else:
                evaluation = judging_member(session, pod)
        elif isinstance(record := _created(session, pod), PodRecord):
            evaluation = session.deciding(_prepared(session, record, is_new=record is not pod))
        else:
            evaluation = nullcontext(record)
        with evaluation as decision:
            yield decision


def _created(session: Session, pod: Pod | PodRecord) -> PodRecord | Invalid | BlockedDecision:
    """Create a new pod, or recreate a running one if a hook applies to it. A pending pod already exists."""
    new_pods = NewPods(session)
    if isinstance(pod, Pod):
        return new_pods.enter([pod])[0]
    if not (pod.pod.node_name and new_pods.selects(pod.pod)):
        return pod
    take_out(session, pod)
    return new_pods.admit([session.cluster.add_pod(placed_anew(pod).pod)])[0]


def _prepared(session: Session, record: PodRecord, *, is_new: bool) -> PodRecord:
    """Unbind a running pod whose node is missing from the input, and start the node of a Fargate pod."""
    cluster = session.cluster
    if not is_new and record.pod.node_name and cluster.pods.node[record.id] < 0:
        record = placed_anew(record)
    if not session.runs_on_fargate(record.pod):
        return record
    take_out(session, record)
    node = fargate_node(record.pod, cluster.nodes.row_of)
    cluster.set_nodes([*cluster.nodes_by_addition(), node])
    return cluster.add_pod(pinned_to(record.pod, node))


@contextmanager
def evaluating_resize(session: Session, pod: PodRecord) -> Iterator[Decision]:
    """Yield the decision for a running pod's deferred resize. The pod stays on its node."""
    with session.cluster.fork():
        yield session.scheduler.decide(pod, session.cluster)


def running_on(session: Session, pod: Pod | PodRecord) -> str | None:
    """Return the current node of a pod, or of the existing pod with the same name."""
    record = pod if isinstance(pod, PodRecord) else session.find(pod.namespace, pod.name)
    return (record.pod.node_name or None) if record else None


def take_out(session: Session, record: PodRecord | None) -> None:
    """Remove a pod from its node and its group, so that another pod can replace it."""
    if record is None:
        return
    session.cluster.drop_nomination(record.id)
    GroupMembers.of(session.cluster).leave(record)
    if session.cluster.pods.node[record.id] >= 0:
        session.cluster.remove(record.id)
