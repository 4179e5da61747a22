"""Evaluate one pod at a time against the current cluster."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.admission.invalid import Invalid
from kschedctl.cluster.group_members import GroupMembers
from kschedctl.cluster.mutation.fargate import fargate_node, pinned_to
from kschedctl.cluster.pods import PodRecord
from kschedctl.objects.pod import Pod
from kschedctl.scheduling.decision import Decision
from kschedctl.simulation.pod_groups import waits_for_others
from kschedctl.simulation.session import Session


@contextmanager
def judging(
    session: Session, pod: Pod | PodRecord, others: Sequence[Pod] | None = None
) -> Iterator[Decision | Invalid]:
    """Yield a pod's decision, or `Invalid` if the API server would reject it, then restore the cluster.

    A new pod replaces an existing pod of the same name. A running pod is evaluated as if it were recreated.

    A group member is evaluated with its group unless `others` is None. `others` lists the new pods being
    evaluated, in order, including this one.

    Read the decision's messages inside the block, because they are built from the current cluster state.
    """
    if isinstance(pod, PodRecord):
        if others is not None and waits_for_others(session, pod) and not pod.pod.node_name:
            # Import the group cycle only when it is needed.
            from kschedctl.simulation.group_cycle import judging_member

            with judging_member(session, pod) as decision:
                yield decision
            return
        with _deciding(session, _anew(session, pod)) as decision:
            yield decision
        return
    start = session.cluster.mark()
    try:
        together = others is not None and waits_for_others(session, pod)
        for one in (pod, *(others or ())) if together else (pod,):
            take_out(session, session.find(one.namespace, one.name))
        if others is not None and together:
            from kschedctl.simulation.group_cycle import judging_new_member

            with judging_new_member(session, pod, others) as found:
                yield found
            return
        entered = session.enter(pod)
        if isinstance(entered, Invalid):
            yield entered
            return
        with _deciding(session, entered) as decision:
            yield decision
    finally:
        session.cluster.undo_to(start)


@contextmanager
def _deciding(session: Session, record: PodRecord) -> Iterator[Decision]:
    """Like `Session.deciding`, but first start the node of a Fargate pod."""
    cluster, start = session.cluster, session.cluster.mark()
    try:
        if session.runs_on_fargate(record.pod):
            take_out(session, record)
            node = fargate_node(record.pod, cluster.nodes.row_of)
            cluster.set_nodes([*cluster.nodes_by_addition(), node])
            record = cluster.add_pod(pinned_to(record.pod, node))
        with session.deciding(record) as decision:
            yield decision
    finally:
        cluster.undo_to(start)


@contextmanager
def evaluating_resize(session: Session, pod: PodRecord) -> Iterator[Decision]:
    """Yield the decision for a running pod's deferred resize. The pod stays on its node."""
    start = session.cluster.mark()
    try:
        yield session.scheduler.decide(pod, session.cluster)
    finally:
        session.cluster.undo_to(start)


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


def _anew(session: Session, record: PodRecord) -> PodRecord:
    """Unbind a pod whose node is missing from the input, so that it is evaluated like any running pod."""
    if not record.pod.node_name or session.cluster.pods.node[record.id] >= 0:
        return record
    pod = record.pod
    unbound = AdmittedPod(pod.metadata, pod.spec, pod.status, "", pod.source)
    return PodRecord(record.id, unbound, record.pod_class)
