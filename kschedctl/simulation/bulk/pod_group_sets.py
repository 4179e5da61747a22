"""Schedule sets of pods that belong to PodGroups. Each set gets its own copies of the groups."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.objects.pod_groups import PodGroup
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.gangs.decision import GroupDecision
from kschedctl.scheduler.gangs.group import QueuedGroup
from kschedctl.scheduler.gangs.queue_run import QueueRun
from kschedctl.simulation.session import Session


def with_own_pod_group(session: Session, pod: AdmittedPod, set_number: int) -> AdmittedPod:
    """Return the pod as a member of its set's copy of its PodGroup.

    The pod is unchanged if the group is missing or is part of a CompositePodGroup.
    """
    group_ref = pod.spec.scheduling_group
    if group_ref is None:
        return pod
    cluster = session.cluster
    group = cluster.objects.find(PodGroup, group_ref.pod_group_name, pod.namespace)
    if group is None or group.spec.parent_composite_pod_group_name is not None:
        return pod
    name = f"{group.name}-set-{set_number}"
    if cluster.objects.find(PodGroup, name, pod.namespace) is None:
        metadata = replace(group.metadata, name=name, uid="")
        copy = replace(group, metadata=metadata, status=type(group.status)())
        cluster.set_objects(cluster.objects.with_object(copy), keep_derived=True)
    spec = replace(pod.spec, scheduling_group=replace(group_ref, pod_group_name=name))
    return AdmittedPod(pod.metadata, spec, pod.status, pod.node_name, pod.source, pod.mutations)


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
    for record in members:
        queue_run.add(record)
    entity = queue_run.pop()
    if not isinstance(entity, QueuedGroup):
        return PlacedGroup({}, members[0])
    decision = queue_run.decide(entity)
    assert isinstance(decision, GroupDecision)
    mark = cluster.mark()
    bound = queue_run.settle(decision).bound
    if len(bound) == len(members):
        return PlacedGroup({pod: cluster.nodes.names[row] for pod, row in bound.items()})
    cluster.undo_to(mark)
    failed = [
        member for member in decision.members() if member.attempt is None or member.attempt.placed_row is None
    ]
    unbound = [member for member in decision.members() if member.pod.id not in bound]
    return PlacedGroup({}, (failed or unbound)[0].pod)
