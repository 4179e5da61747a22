"""Explain why the members of a PodGroup (a gang) are not scheduled.

kube-scheduler gives each member a different message, although they share one cause. Here they all get the same
explanation, such as "PodGroup ml/train needs 4 pods at once, but it has only 3".
"""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.control_plane.scheduler.cache.pod_group_members import GroupMembers
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.causes.base import BlockCause
from kschedctl.diagnosis.causes.stages.base import StageCause
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.pod_groups import PodGroup
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.text.phrases import format_names, plural
from kschedctl.simulation.pods.tracked_pod import TrackedPod, pod_count


class GroupBlocks(StageCause, frozen=True, kw_only=True):
    """The pod group with this `title` fails as a whole. `member` is what stops the evaluated pod."""

    is_typed_by_code = True

    title: str
    member: BlockCause

    def key(self) -> str:
        """See `BlockCause.key`."""
        return self.title

    def settings(self) -> list[Setting]:
        """See `BlockCause.settings`."""
        return self.member.settings()


def gang_wordings(pending: Sequence[TrackedPod], cluster: ClusterState) -> dict[WorkloadKey, Wording]:
    """Return one wording for all workloads of each PodGroup with pending pods."""
    members = group_pairs(((pod.pod.namespace, name), pod) for pod in pending if (name := pod.pod.spec.pod_group))
    wordings: dict[WorkloadKey, Wording] = {}
    for (namespace, name), pods in members.items():
        if (group := cluster.objects.find(PodGroup, name, namespace)) is None:
            continue
        bound_count = len(GroupMembers.for_cluster(cluster).scheduled_pod_ids((namespace, name)))
        if wording := _group_wording(group, pods, bound_count):
            wordings.update(dict.fromkeys((pod.workload for pod in pods), wording))
    return wordings


def _group_wording(group: PodGroup, pending: Sequence[TrackedPod], bound_count: int) -> Wording | None:
    """Explain that a group has too few pods for its minCount, or that nodes reject some. Otherwise return None."""
    min_count = group.spec.min_count or 0
    needs = f"PodGroup {group.full_name} needs {plural(min_count, 'pod')} at once"
    total = bound_count + pod_count(pending)
    if total < min_count and all(pod.outcome is Outcome.GATED for pod in pending):
        advice = f"Create {plural(min_count - total, 'more pod')} in the group, or lower its minCount to {total}"
        return Wording(f"{needs}, but it has only {total}", advice=advice)
    rejected = (pod for pod in pending if pod.outcome is Outcome.UNSCHEDULABLE)
    reasons = format_names(sorted({reason for pod in rejected for reason in pod.event_reasons}), 2)
    if not reasons:
        return None
    if bound_count >= min_count:
        return Wording(f'the nodes that PodGroup {group.full_name} may use reject it with "{reasons}"')
    evidence = "kube-scheduler schedules none of its pods unless minCount of them fit."
    return Wording(f'{needs}, but the nodes reject some of them with "{reasons}"', (evidence,))
