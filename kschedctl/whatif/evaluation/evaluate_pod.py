"""Evaluate one pod at a time against the current cluster."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cache.mutation.fargate import fargate_node, pin_to_fargate_node
from kschedctl.control_plane.scheduler.cache.pod_group_members import GroupMembers
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.workloads.controllers import is_recreated
from kschedctl.objects.pod import Pod
from kschedctl.simulation.pods.replacement import replacement_pod
from kschedctl.simulation.pods.tracked_pod import BlockedDecision
from kschedctl.simulation.scheduler.pod_groups import waits_for_group
from kschedctl.simulation.session import Session, as_unbound
from kschedctl.simulation.single_pods.new_pods import NewPods


@contextmanager
def evaluate_pod(
    session: Session, pod: Pod | PodRecord, new_pods: Sequence[Pod] | None = None
) -> Iterator[Decision | AdmissionRejection]:
    """Yield a pod's decision, or `AdmissionRejection` if the API server would reject it, then restore the cluster.

    A new pod replaces an existing pod of the same name. A running pod is evaluated as if it were recreated.
    If a controller refuses or holds the pod, the decision is a `BlockedDecision`.

    A group member is evaluated with its group unless `new_pods` is None. `new_pods` lists the new pods being
    evaluated, in order, including this one.

    Read the decision's messages inside the block, because they are built from the current cluster state.
    """
    is_gang = new_pods is not None and waits_for_group(session, pod)
    decision_context: AbstractContextManager[Decision | AdmissionRejection]
    with session.cluster.fork():
        if isinstance(pod, Pod):
            for new_pod in (pod, *(new_pods or ())) if is_gang else (pod,):
                remove_existing_pod(session, session.find(new_pod.namespace, new_pod.name))
        if is_gang and (isinstance(pod, Pod) or not pod.pod.node_name):
            # Import the group cycle only when it is needed.
            from kschedctl.simulation.single_pods.group_cycle import evaluate_member, evaluate_new_member

            if isinstance(pod, Pod):
                decision_context = evaluate_new_member(session, pod, new_pods or ())
            else:
                decision_context = evaluate_member(session, pod)
        elif isinstance(pod_record := _create_pod(session, pod), PodRecord):
            decision_context = session.deciding(_prepare_record(session, pod_record, is_new=pod_record is not pod))
        else:
            decision_context = nullcontext(pod_record)
        with decision_context as decision:
            yield decision


def _create_pod(session: Session, pod: Pod | PodRecord) -> PodRecord | AdmissionRejection | BlockedDecision:
    """Create a new pod, or recreate a running one if that makes a difference. A pending pod already exists."""
    new_pods = NewPods(session)
    if isinstance(pod, Pod):
        return new_pods.enter([pod])[0]
    if not pod.pod.node_name:
        return pod
    if isinstance(recreated := _recreated(session, as_unbound(pod).pod), AdmissionRejection):
        return recreated
    if recreated.spec is pod.pod.spec and not (recreated.violations or new_pods.selects(pod.pod)):
        return pod
    remove_existing_pod(session, pod)
    return new_pods.admit([session.cluster.add_pod(recreated)])[0]


def _recreated(session: Session, pod: AdmittedPod) -> AdmittedPod | AdmissionRejection:
    """Return a running pod with what admission would make of its replacement."""
    if pod.source is None or not is_recreated(pod):
        return pod
    admitted = session.admit_for_evaluation(replacement_pod(pod.source), existing=True)
    if isinstance(admitted, AdmissionRejection):
        return admitted
    return replace(pod, spec=admitted.spec, mutations=admitted.mutations, violations=admitted.violations)


def _prepare_record(session: Session, pod_record: PodRecord, *, is_new: bool) -> PodRecord:
    """Unbind a running pod whose node is missing from the input, and start the node of a Fargate pod."""
    cluster = session.cluster
    if not is_new and pod_record.pod.node_name and cluster.pods.node[pod_record.id] < 0:
        pod_record = as_unbound(pod_record)
    if not session.runs_on_fargate(pod_record.pod):
        return pod_record
    remove_existing_pod(session, pod_record)
    node = fargate_node(pod_record.pod, cluster.nodes.row_of)
    cluster.set_nodes([*cluster.nodes_by_addition(), node])
    return cluster.add_pod(pin_to_fargate_node(pod_record.pod, node))


@contextmanager
def evaluate_resize(session: Session, pod: PodRecord) -> Iterator[Decision]:
    """Yield the decision for a running pod's deferred resize. The pod stays on its node."""
    with session.cluster.fork():
        yield session.scheduler.decide(pod, session.cluster)


def current_node_name(session: Session, pod: Pod | PodRecord) -> str | None:
    """Return the current node of a pod, or of the existing pod with the same name."""
    pod_record = pod if isinstance(pod, PodRecord) else session.find(pod.namespace, pod.name)
    return (pod_record.pod.node_name or None) if pod_record else None


def remove_existing_pod(session: Session, pod_record: PodRecord | None) -> None:
    """Remove a pod from its node and its group, so that another pod can replace it."""
    if pod_record is None:
        return
    session.cluster.drop_nomination(pod_record.id)
    GroupMembers.for_cluster(session.cluster).remove_pod(pod_record)
    if session.cluster.pods.node[pod_record.id] >= 0:
        session.cluster.remove(pod_record.id)
