"""Schedule sets of pods that belong to PodGroups. Each set gets its own copies of the groups."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.gangs.decision import GroupDecision
from kschedctl.control_plane.scheduler.gangs.group import QueuedGroup
from kschedctl.control_plane.scheduler.gangs.queue_run import QueueRun
from kschedctl.objects.pod_groups import PodGroup
from kschedctl.simulation.session import Session


def with_own_pod_group(session: Session, pod: AdmittedPod, set_number: int) -> AdmittedPod:
    """Return the pod as a member of its set's copy of its PodGroup.

    The pod is unchanged if the group is missing or is part of a CompositePodGroup.
    """
    group_ref = pod.spec.scheduling_group
    if group_ref is None:
        return pod
    cluster = session.cluster
    pod_group = cluster.objects.find(PodGroup, group_ref.pod_group_name, pod.namespace)
    if pod_group is None or pod_group.spec.parent_composite_pod_group_name is not None:
        return pod
    copy_name = f"{pod_group.name}-set-{set_number}"
    if cluster.objects.find(PodGroup, copy_name, pod.namespace) is None:
        metadata = replace(pod_group.metadata, name=copy_name, uid="")
        group_copy = replace(pod_group, metadata=metadata, status=type(pod_group.status)())
        cluster.set_objects(cluster.objects.with_object(group_copy), keep_derived=True)
    spec = replace(pod.spec, scheduling_group=replace(group_ref, pod_group_name=copy_name))
    return AdmittedPod(pod.metadata, spec, pod.status, pod.node_name, pod.source, pod.mutations, pod.violations)


class PlacedGroup(Struct, frozen=True):
    """The result of scheduling a group.

    Attributes:
        nodes: The node of each member, by pod ID. Empty unless all members were scheduled.
        blocking: The first unschedulable member, if any.
    """

    nodes: Mapping[int, str]
    blocking: PodRecord | None = None


def place_group(session: Session, members: Sequence[PodRecord]) -> PlacedGroup:
    """Place all members of one group, or none."""
    cluster = session.cluster
    queue_run = QueueRun(session.scheduler, cluster)
    for pod_record in members:
        queue_run.add(pod_record)
    queued_entity = queue_run.pop()
    if not isinstance(queued_entity, QueuedGroup):
        return PlacedGroup({}, members[0])
    decision = queue_run.decide(queued_entity)
    assert isinstance(decision, GroupDecision)
    undo_mark = cluster.mark()
    row_by_bound_pod = queue_run.settle(decision).bound
    if len(row_by_bound_pod) == len(members):
        return PlacedGroup({pod: cluster.nodes.names[row] for pod, row in row_by_bound_pod.items()})
    cluster.undo_to(undo_mark)
    failed_members = [
        member for member in decision.members() if member.attempt is None or member.attempt.placed_row is None
    ]
    unbound_members = [member for member in decision.members() if member.pod.id not in row_by_bound_pod]
    return PlacedGroup({}, (failed_members or unbound_members)[0].pod)
