"""Consistency checks on a group's members, which run before its cycle."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.admission.priority import DEFAULT_POLICY
from kschedctl.cluster.group_members import GroupMembers
from kschedctl.cluster.group_tree import MAX_DEPTH, AnyGroup, entity_key
from kschedctl.cluster.pods import PodRecord
from kschedctl.gangs.context import GroupContext
from kschedctl.gangs.group import Group


def other_scheduler(root: Group) -> str | None:
    """Return an error if the members do not all have the same `schedulerName` (1.36)."""
    pods = list(root.pods())
    first = pods[0].pod.spec.scheduler_name
    return next((text for pod in pods if (text := _scheduler_problem(pod, first))), None)


def problem_of_members(context: GroupContext, root: Group) -> str | None:
    """Return an error if a queued or bound member differs in scheduler, priority or preemption policy."""
    if context.facts.groups.validates_hierarchy:
        return next(_hierarchy_problems(context, root, root, None), None)
    records, members = context.cluster.pods.records, GroupMembers.of(context.cluster)
    queued = list(root.pods())
    running = [records[pod] for leaf in root.leaves() for pod in members.scheduled(leaf.key)]
    first = queued[0].pod
    policy: str | None = None
    if context.enabled("PodGroupPreemptionPolicy"):
        policy = (root.spec_of and root.spec_of.spec.preemption_policy) or DEFAULT_POLICY
    for pod in (*queued, *running):
        text = (
            _scheduler_problem(pod, first.spec.scheduler_name)
            or _priority_problem(pod, root)
            or _policy_problem(pod, policy, first.preemption_policy)
        )
        if text is not None:
            return text
    return None


def _hierarchy_problems(
    context: GroupContext, root: Group, group: Group, parent: AnyGroup | None, depth: int = 1
) -> Iterator[str]:
    """Yield the errors of a group and its descendants (upstream `validatePodGroupSubtree`)."""
    assert root.spec_of is not None
    assert group.spec_of is not None
    first = next(root.pods()).pod
    policy = root.spec_of.spec.preemption_policy or first.preemption_policy
    if group.is_composite and depth == MAX_DEPTH:
        yield f'hierarchy depth exceeds maximum allowed depth {MAX_DEPTH} at "{entity_key(group.spec_of)}"'
    if parent is not None:
        yield from _child_problems(group.spec_of, parent, root.spec_of, policy)
    for child in group.children or ():
        yield from _hierarchy_problems(context, root, child, group.spec_of, depth + 1)
    running = () if group.is_composite else context.scope_of(group).scheduled
    same = "all pods in a pod group hierarchy should have the same"
    for pod in (record.pod for record in (*group.members, *running)):
        if pod.spec.scheduler_name != first.spec.scheduler_name:
            got = " and ".join(f'"{p.spec.scheduler_name}" ("{p.name}")' for p in (pod, first))
            yield f"{same} .spec.schedulerName set, got: {got}"
        if pod.priority != root.priority:
            got = f'{pod.priority} ("{pod.name}") and {root.priority} ("{entity_key(root.spec_of)}")'
            yield f"{same} priority as the root pod group's priority, got {got}"
        if pod.preemption_policy != policy:
            yield f'{same} preemption policy, got {pod.preemption_policy} ("{pod.name}") and {policy}'


def _child_problems(child: AnyGroup, parent: AnyGroup, root: AnyGroup, policy: str) -> Iterator[str]:
    name, parent_name, root_name = (f'"{entity_key(group)}"' for group in (child, parent, root))
    workloads = [g.spec.workload_ref.workload_name if g.spec.workload_ref else "" for g in (child, root)]
    if workloads[0] != workloads[1]:
        got = f'"{workloads[0]}" ({name}) and "{workloads[1]}" ({root_name})'
        yield f"pod group workload does not match root workload, got: {got}"
    same = "all pod groups in a hierarchy should have the same"
    if child.spec.priority != root.spec.priority:
        got = f"{child.spec.priority} ({name}) and {root.spec.priority} ({root_name})"
        yield f"{same} priority as the root pod group's priority, got {got}"
    if child.spec.preemption_policy not in (None, policy):
        yield f"{same} preemption policy, got {child.spec.preemption_policy} ({name}) and {policy}"
    if parent.spec.scheduling_policy.gang is not None and child.spec.scheduling_policy.gang is None:
        yield f"gang parent {parent_name} cannot have basic child {name}"
    if parent.spec.disrupted_together and not child.spec.disrupted_together:
        yield f"parent {parent_name} with All disruption mode cannot have child {name} with Single disruption mode"


def _priority_problem(pod: PodRecord, root: Group) -> str | None:
    if pod.priority == root.priority:
        return None
    return (
        "all pods in a single pod group should have the same priority as the pod group's priority, "
        f"got {pod.priority} and {root.priority}"
    )


def _policy_problem(pod: PodRecord, of_group: str | None, of_first: str) -> str | None:
    own = pod.pod.preemption_policy
    if own == (of_group or of_first):
        return None
    wanted = "the same preemption policy"
    if of_group is not None:
        wanted += " as the pod group's preemption policy"
    return f"all pods in a single pod group should have {wanted}, got {own} and {of_group or of_first}"


def _scheduler_problem(pod: PodRecord, first: str) -> str | None:
    own = pod.pod.spec.scheduler_name
    if own == first:
        return None
    return (
        "all pods in a single pod group should have the same .spec.schedulerName set, "
        f'got: "{own}" and "{first}"'
    )
