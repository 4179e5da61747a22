"""GangScheduling: holds a gang's pods until at least minCount of them exist."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kschedctl.control_plane.scheduler.cache.pod_group_members import (
    GangKey,
    GroupKey,
    GroupMembers,
    pod_group_key,
    workload_gang_key,
)
from kschedctl.control_plane.scheduler.cache.pod_group_tree import (
    AnyGroup,
    child_groups,
    entity_key,
    group_and_ancestors,
    missing_ancestor,
)
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.cluster_event import Action, ClusterEvent, Interest, Resource
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import PERMITTED, PermitResult, Plugin
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec
from kschedctl.control_plane.scheduler.framework.status import Code, Status
from kschedctl.control_plane.scheduler.framework.versions import GroupCycle
from kschedctl.objects.pod_groups import PodGroup, PodGroupPolicy, Workload

REASON_TOO_FEW_QUEUED = "waiting for minCount pods from a gang to appear in scheduling queue"
REASON_TOO_FEW_AT_PERMIT = "waiting for minCount pods from a gang to be waiting on permit"
PERMIT_TIMEOUT_SECONDS: Final = 300.0
"""The Permit timeout in seconds for a gang's first pod, which later members share."""


class GangScheduling(Plugin[None, None]):
    """Gates incomplete gangs. It enforces minCount at Permit in 1.35; later, the group cycle does."""

    spec = PluginSpec(
        name="GangScheduling",
        points=frozenset(
            {
                ExtensionPoint.PRE_ENQUEUE,
                ExtensionPoint.RESERVE,
                ExtensionPoint.PERMIT,
                ExtensionPoint.PLACEMENT_FEASIBLE,
            }
        ),
    )

    def interests(self) -> tuple[Interest, ...]:
        """Requeue on new members and Workloads. With a group cycle, the queue handles this itself."""
        if self.context.facts.group_cycle is not GroupCycle.NONE:
            return ()
        return (
            Interest(Resource.ASSIGNED_POD, Action.ADD, _is_schedulable_after_pod_added),
            Interest(Resource.UNSCHEDULED_POD, Action.ADD, _is_schedulable_after_pod_added),
            Interest(Resource.WORKLOAD, Action.ADD, _is_schedulable_after_workload_added),
        )

    def pre_enqueue(self, pod: PodRecord, cluster: ClusterState) -> str | None:
        """Require the group to exist with minCount members or, in a hierarchy, enough ready child groups."""
        if self.context.facts.group_cycle is GroupCycle.NONE:
            return _workload_problem(pod, cluster)
        group_key = pod_group_key(pod)
        if group_key is None:
            return None
        if self.context.facts.groups.failure_messages_name_parent:
            return _quorum_problem(cluster, group_key)
        if self.context.gates.enabled("CompositePodGroup"):
            return _tree_problem(cluster, group_key)
        namespace, name = group_key
        group = cluster.objects.find(PodGroup, name, namespace)
        if group is None:
            return f'waiting for pods\'s pod group "{name}" to appear in scheduling queue'
        min_count = group.spec.min_count
        if min_count is not None and _known_member_count(cluster, group) < min_count:
            return REASON_TOO_FEW_QUEUED
        return None

    def permit(
        self, pod: PodRecord, state: None, cluster: ClusterState, row: int, waiting: Sequence[PodRecord]
    ) -> PermitResult:
        """Hold a Workload gang's member until minCount members have a node (1.35)."""
        group_key = workload_gang_key(pod)
        if group_key is None or self.context.facts.group_cycle is not GroupCycle.NONE:
            return PERMITTED
        group_policy = _gang_policy(cluster, group_key)
        if isinstance(group_policy, str):
            return PermitResult(status=Status(Code.ERROR, (group_policy,)))
        if group_policy.gang is None:
            return PERMITTED
        waiting_members = tuple(member_pod.id for member_pod in waiting if workload_gang_key(member_pod) == group_key)
        group_members = GroupMembers.for_cluster(cluster)
        placed_pod_ids = {pod.id, *group_members.scheduled_pod_ids(group_key)}
        if len(placed_pod_ids) >= group_policy.gang.min_count:
            return PermitResult(lets_go=waiting_members)
        known_pod_ids = group_members.known_pod_ids(group_key)
        unplaced_pod_ids = tuple(pod_id for pod_id in known_pod_ids if pod_id not in placed_pod_ids)
        return PermitResult(
            wait=PERMIT_TIMEOUT_SECONDS,
            reason=REASON_TOO_FEW_AT_PERMIT,
            gives_up_with=waiting_members,
            activates=unplaced_pod_ids,
        )


def _is_schedulable_after_pod_added(pod: PodRecord, event: ClusterEvent, _: ClusterState) -> bool:
    return workload_gang_key(pod) is not None and workload_gang_key(pod) == workload_gang_key(event.new)


def _is_schedulable_after_workload_added(pod: PodRecord, event: ClusterEvent, _: ClusterState) -> bool:
    group_key = workload_gang_key(pod)
    return group_key is not None and group_key[:2] == (event.new.namespace, event.new.name)


def _gang_policy(cluster: ClusterState, group_key: GangKey) -> PodGroupPolicy | str:
    """Return the policy of a Workload's gang, or an error message."""
    namespace, name, group, _ = group_key
    workload = cluster.objects.find(Workload, name, namespace)
    if workload is None:
        return f'failed to get workload {namespace}/{name}: workload.scheduling.k8s.io "{name}" not found'
    group_policy = next((pod_group.policy for pod_group in workload.spec.pod_groups if pod_group.name == group), None)
    return f'pod group "{group}" doesn\'t exist for a workload "{name}"' if group_policy is None else group_policy


def _workload_problem(pod: PodRecord, cluster: ClusterState) -> str | None:
    """Return why a member of a Workload gang is gated, if it is (1.35)."""
    group_key = workload_gang_key(pod)
    if group_key is None:
        return None
    namespace, name, _, _ = group_key
    if cluster.objects.find(Workload, name, namespace) is None:
        return f'waiting for pods\'s workload "{name}" to appear in scheduling queue'
    group_policy = _gang_policy(cluster, group_key)
    if isinstance(group_policy, str):
        return group_policy
    if group_policy.gang is None:
        return None
    known_count = len(GroupMembers.for_cluster(cluster).known_pod_ids(group_key))
    return REASON_TOO_FEW_QUEUED if known_count < group_policy.gang.min_count else None


def _quorum_problem(cluster: ClusterState, group_key: GroupKey) -> str | None:
    if missing_ancestor(cluster, group_key) is not None:
        return f'pod group "{group_key[1]}" or one of its composite pod group ancestors has not been created yet'
    root_group = group_and_ancestors(cluster, group_key)[-1]
    if is_ready(cluster, root_group):
        return None
    if root_group.spec.scheduling_policy.gang is None:
        return f"waiting for {entity_key(root_group)} tree to have at least one ready child group"
    return f"waiting for {entity_key(root_group)} to meet its quorum"


def _tree_problem(cluster: ClusterState, group_key: GroupKey) -> str | None:
    missing_group = missing_ancestor(cluster, group_key)
    if missing_group is not None:
        kind, name = missing_group
        kind_text = "pod group" if kind is PodGroup else "composite pod group"
        group_path = f"{kind.__name__.lower()}/{group_key[0]}/{name}"
        return f"failed to build hierarchy snapshot: {kind_text} object not found in state for {group_path}"
    root_group = group_and_ancestors(cluster, group_key)[-1]
    if is_ready(cluster, root_group):
        return None
    if isinstance(root_group, PodGroup):
        return REASON_TOO_FEW_QUEUED
    return f'waiting for composite pod group "{root_group.name}" tree to meet quorum'


def is_ready(cluster: ClusterState, group: AnyGroup) -> bool:
    """Return whether enough members are known, in a group itself or in enough of its children."""
    if isinstance(group, PodGroup):
        return _known_member_count(cluster, group) >= (group.spec.min_count or 1)
    ready_child_count = sum(is_ready(cluster, child_group) for child_group in child_groups(cluster, group))
    return ready_child_count >= (group.spec.min_group_count or 1)


def _known_member_count(cluster: ClusterState, group: PodGroup) -> int:
    return len(GroupMembers.for_cluster(cluster).known_pod_ids((group.namespace, group.name)))
