"""Find the pods that their kubelet has rejected, and give them the cause that a simulation of the same pod has.

For example, a CI runner creates a pod with `spec.nodeName`, and it fails with OutOfmemory. Nothing replaces it, so it
counts like a pending pod for as long as an Event would.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.controllers import is_static_pod
from kschedctl.control_plane.workloads.workload import key_of, pod_template
from kschedctl.objects.apps import Job
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod, PodStatus
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.times import epoch_seconds
from kschedctl.products.pod_controllers import task_labels
from kschedctl.simulation.kubelet import KubeletRejection
from kschedctl.simulation.recorded.control_plane_health import has_built_in_controller
from kschedctl.simulation.recorded.records import MAX_AGE, Record, Records, created_after, was_rejected
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import BlockCode, BlockReason, Stage
from kschedctl.whatif.missing_pods import Shortfall, missing_count
from kschedctl.whatif.shortfall_wording import rejected_pod_wording

_CONTESTED: Final = ("OutOf", "NodePorts")
"""The reasons for which other pods are in the way. The scheduler would have seen those."""


def unreplaced_rejections(records: Records, session: Session, pods: Iterable[Pod]) -> Iterator[Shortfall]:
    """Yield a shortfall for each of some pods that was rejected recently, and has no replacement."""
    for pod in pods:
        if was_rejected(pod) and _is_recent(records, pod) and _is_missed(records, pod):
            # A Job tries again after its backoff, and the scheduler may then choose another node.
            yield replace(rejection_shortfall(records, session, pod), is_certain=records.owner(pod) is None)


def rejection_shortfall(records: Records, session: Session, pod: Pod) -> Shortfall:
    """Return why the kubelet has rejected a pod."""
    record = records.rejection_of(pod)
    reason = rejection_reason(records, session, record)
    if reason.blocker is None:
        has_room = record.reason.startswith(_CONTESTED) and _rejection_now(session, pod) is None
        reason = replace(reason, wording=rejected_pod_wording(pod, record, has_room=has_room))
    workload = key_of(pod) if is_static_pod(pod) else records.store.workload_of(pod)
    return Shortfall(workload, reason, 1, (pod,), record)


def rejection_reason(records: Records, session: Session, record: Record) -> BlockReason:
    """Blame the node if `spec.nodeName` has sent the pod of a `record` there, and it would fail again."""
    pod = records.store.find(Pod, record.subject.name, record.subject.namespace)
    now = _rejection_now(session, pod) if pod and not is_static_pod(pod) else None
    if pod and now and now.reason == record.reason and _has_bypassed_scheduler(records, session, pod):
        node = WorkloadKey("Node", "", pod.spec.node_name)
        reason = BlockReason(Stage.START, BlockCode.KUBELET, node, str(now), pod_status=(now.reason, now.text))
        return replace(reason, settings=(Setting(path="/spec/nodeName", value=node.name),))
    return BlockReason(Stage.START, BlockCode.KUBELET, None, record.text, pod_status=(record.reason, record.message))


def _is_recent(records: Records, pod: Pod) -> bool:
    times = (pod.metadata.creation_timestamp, pod.status.start_time, records.rejection_of(pod).time)
    return not records.is_older(MAX_AGE, *times)


def _is_missed(records: Records, pod: Pod) -> bool:
    """Return whether a failed pod is still wanted, and no other has taken its place."""
    node = records.store.find(Node, pod.spec.node_name)
    if pod.is_terminating or records.store.is_namespace_terminating(pod.namespace):
        return False
    if is_static_pod(pod):
        return node is not None and not node.is_down
    if (reference := pod.metadata.controller) is None:
        return not _was_retried(records, pod)
    controller = records.owner(pod)
    if isinstance(controller, Job):
        if controller.spec.suspend or records.kubelet_rejection(controller) or not missing_count(records, controller):
            return False  # those states have their own shortfalls
    elif has_built_in_controller(pod.metadata):  # it replaces the pod at once, and repeated rejections count there
        return False
    siblings = records.store.descendant_pods(WorkloadKey(reference.kind, pod.namespace, reference.name), finished=True)
    created = epoch_seconds(pod.metadata.creation_timestamp)
    # Times have whole seconds, and a replacement can take less.
    working = (other for other in siblings if not was_rejected(other))
    return not (created_after(siblings, created) or created_after(working, created and created - 1))


def _was_retried(records: Records, pod: Pod) -> bool:
    """Return whether a newer bare pod with the labels of a bare pod runs in its namespace, or has succeeded."""
    labels = task_labels(pod.metadata).items()
    retries = (
        other
        for other in records.store.pods_in(pod.namespace, finished=True)
        if other.metadata.controller is None
        and other.status.phase in ("Running", "Succeeded")
        and labels <= other.metadata.labels.items()
    )
    return bool(labels) and created_after(retries, epoch_seconds(pod.metadata.creation_timestamp))


def _rejection_now(session: Session, pod: Pod, without: Iterable[Pod] = ()) -> KubeletRejection | None:
    """Ask the simulated kubelet about the same pod, `without` some of the node's pods."""
    admitted = session.admission.admit_existing(replace(pod, status=PodStatus()))
    if isinstance(admitted, AdmissionRejection):
        return None
    with session.cluster.fork():
        for other in filter(None, map(session.find_bound, without)):
            session.cluster.remove(other.id)
        return session.kubelet.rejection(session.cluster.add_pod(admitted), session.cluster)


def _has_bypassed_scheduler(records: Records, session: Session, pod: Pod) -> bool:
    """Every bound pod has a `nodeName`. Its creator has set it if a template does, or if the node was already full."""
    if (controller := records.owner(pod)) is not None:
        return pod_template(controller).spec.node_name == pod.spec.node_name
    created = epoch_seconds(pod.metadata.creation_timestamp)
    if created is None or not pod.status.reason.startswith(_CONTESTED):
        return False
    later_pods = (
        other
        for other in records.store.pods_on([pod.spec.node_name])
        if (epoch_seconds(other.status.start_time or other.metadata.creation_timestamp) or created) >= created
    )
    return _rejection_now(session, pod, later_pods) is not None
