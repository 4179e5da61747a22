"""Consistency checks on a group's members, which run before its cycle."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.control_plane.admission.priority import DEFAULT_PREEMPTION_POLICY
from kschedctl.control_plane.scheduler.cache.pod_group_members import GroupMembers
from kschedctl.control_plane.scheduler.cache.pod_group_tree import MAX_DEPTH, AnyGroup, entity_key
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.gangs.context import GroupContext
from kschedctl.control_plane.scheduler.gangs.group import QueuedGroup


def scheduler_name_mismatch(root: QueuedGroup) -> str | None:
    """Return an error if the members do not all have the same `schedulerName` (1.36)."""
    pods = list(root.pods())
    first_scheduler_name = pods[0].pod.spec.scheduler_name
    return next(filter(None, (_scheduler_problem(pod, first_scheduler_name) for pod in pods)), None)


def validate_pod_group(context: GroupContext, root: QueuedGroup) -> str | None:
    """Return an error if a queued or bound member differs in scheduler, priority or preemption policy."""
    if context.facts.groups.validates_hierarchy:
        return next(_hierarchy_problems(context, root, root, None), None)
    pod_records = context.cluster.pods.records
    group_members = GroupMembers.for_cluster(context.cluster)
    queued_pods = list(root.pods())
    running_pods = [pod_records[pod] for leaf in root.leaves() for pod in group_members.scheduled_pod_ids(leaf.key)]
    first_pod = queued_pods[0].pod
    preemption_policy: str | None = None
    if context.is_gate_enabled("PodGroupPreemptionPolicy"):
        preemption_policy = (root.api_object and root.api_object.spec.preemption_policy) or DEFAULT_PREEMPTION_POLICY
    for pod in (*queued_pods, *running_pods):
        problem_text = (
            _scheduler_problem(pod, first_pod.spec.scheduler_name)
            or _priority_problem(pod, root)
            or _policy_problem(pod, preemption_policy, first_pod.preemption_policy)
        )
        if problem_text is not None:
            return problem_text
    return None


def _hierarchy_problems(
    context: GroupContext, root: QueuedGroup, group: QueuedGroup, parent: AnyGroup | None, depth: int = 1
) -> Iterator[str]:
    """Yield the errors of a group and its descendants (upstream `validatePodGroupSubtree`)."""
    assert root.api_object is not None
    assert group.api_object is not None
    first_pod = next(root.pods()).pod
    preemption_policy = root.api_object.spec.preemption_policy or first_pod.preemption_policy
    if group.is_composite and depth == MAX_DEPTH:
        yield f'hierarchy depth exceeds maximum allowed depth {MAX_DEPTH} at "{entity_key(group.api_object)}"'
    if parent is not None:
        yield from _child_problems(group.api_object, parent, root.api_object, preemption_policy)
    for child in group.children or ():
        yield from _hierarchy_problems(context, root, child, group.api_object, depth + 1)
    running_pods = () if group.is_composite else context.pod_group_info(group).scheduled_pods
    message_prefix = "all pods in a pod group hierarchy should have the same"
    for pod in (record.pod for record in (*group.members, *running_pods)):
        if pod.spec.scheduler_name != first_pod.spec.scheduler_name:
            actual_text = " and ".join(
                f'"{member.spec.scheduler_name}" ("{member.name}")' for member in (pod, first_pod)
            )
            yield f"{message_prefix} .spec.schedulerName set, got: {actual_text}"
        if pod.priority != root.priority:
            actual_text = f'{pod.priority} ("{pod.name}") and {root.priority} ("{entity_key(root.api_object)}")'
            yield f"{message_prefix} priority as the root pod group's priority, got {actual_text}"
        if pod.preemption_policy != preemption_policy:
            actual_text = f'{pod.preemption_policy} ("{pod.name}") and {preemption_policy}'
            yield f"{message_prefix} preemption policy, got {actual_text}"


def _child_problems(child: AnyGroup, parent: AnyGroup, root: AnyGroup, preemption_policy: str) -> Iterator[str]:
    child_name, parent_name, root_name = (f'"{entity_key(group)}"' for group in (child, parent, root))
    child_workload = child.spec.workload_ref.workload_name if child.spec.workload_ref else ""
    root_workload = root.spec.workload_ref.workload_name if root.spec.workload_ref else ""
    if child_workload != root_workload:
        actual_text = f'"{child_workload}" ({child_name}) and "{root_workload}" ({root_name})'
        yield f"pod group workload does not match root workload, got: {actual_text}"
    message_prefix = "all pod groups in a hierarchy should have the same"
    if child.spec.priority != root.spec.priority:
        actual_text = f"{child.spec.priority} ({child_name}) and {root.spec.priority} ({root_name})"
        yield f"{message_prefix} priority as the root pod group's priority, got {actual_text}"
    if child.spec.preemption_policy not in (None, preemption_policy):
        actual_text = f"{child.spec.preemption_policy} ({child_name}) and {preemption_policy}"
        yield f"{message_prefix} preemption policy, got {actual_text}"
    if parent.spec.scheduling_policy.gang is not None and child.spec.scheduling_policy.gang is None:
        yield f"gang parent {parent_name} cannot have basic child {child_name}"
    if parent.spec.disrupted_together and not child.spec.disrupted_together:
        yield (
            f"parent {parent_name} with All disruption mode cannot have child {child_name} with Single disruption mode"
        )


def _priority_problem(pod: PodRecord, root: QueuedGroup) -> str | None:
    if pod.priority == root.priority:
        return None
    return (
        "all pods in a single pod group should have the same priority as the pod group's priority, "
        f"got {pod.priority} and {root.priority}"
    )


def _policy_problem(pod: PodRecord, group_policy: str | None, first_policy: str) -> str | None:
    pod_policy = pod.pod.preemption_policy
    expected_policy = group_policy or first_policy
    if pod_policy == expected_policy:
        return None
    expectation = "the same preemption policy"
    if group_policy is not None:
        expectation += " as the pod group's preemption policy"
    return f"all pods in a single pod group should have {expectation}, got {pod_policy} and {expected_policy}"


def _scheduler_problem(pod: PodRecord, first_scheduler_name: str) -> str | None:
    scheduler_name = pod.pod.spec.scheduler_name
    if scheduler_name == first_scheduler_name:
        return None
    return (
        "all pods in a single pod group should have the same .spec.schedulerName set, "
        f'got: "{scheduler_name}" and "{first_scheduler_name}"'
    )
