"""Build the report from a simulation result."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final, get_args

from msgspec.structs import replace

from kschedctl.errors import Place
from kschedctl.objects.phrases import plural
from kschedctl.reports.blocked_by import blocked_by, blocked_by_caveat
from kschedctl.reports.explain.build import ReportHead, explanation_of
from kschedctl.reports.explain.model import Explanation, NodeReport, OutcomeName, ReasonGroup
from kschedctl.reports.explain.reasons import group_reasons
from kschedctl.reports.model import ClusterSummary, SourcePlace, StageName
from kschedctl.reports.quota_increases import increases_for
from kschedctl.reports.rooms.build import rooms_of
from kschedctl.reports.rooms.fragmentation import fragmentation_of
from kschedctl.reports.simulate.allocation import allocation_samples
from kschedctl.reports.simulate.groups import groups_of_pods
from kschedctl.reports.simulate.inspection import Inspection
from kschedctl.reports.simulate.load_build import closed_nodes, load_changes
from kschedctl.reports.simulate.model import (
    EvictedVictim,
    NotCreatedGroup,
    PendingGroup,
    PodPlacement,
    RefusedGroup,
    RemovedPod,
    Rollout,
    Simulation,
    TimelineEvent,
    WorkloadPlacement,
)
from kschedctl.reports.simulate.queue import queue_report
from kschedctl.reports.suggest.model import SuggestionReport
from kschedctl.reports.summaries import pod_summary
from kschedctl.run.story import RunEvent
from kschedctl.scheduling.cycle import with_every_failure
from kschedctl.scheduling.decision import Decision, Outcome
from kschedctl.simulation.controllers.rollout import RollingUpdate
from kschedctl.simulation.kubelet import KubeletRefusal
from kschedctl.simulation.stages import BlockCode, BlockReason, Stage
from kschedctl.simulation.task import Eviction, Task, pod_count, workload_reason
from kschedctl.whatif import simulate
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.controllers import is_daemon
from kschedctl.workloads.daemon_set import pinned_node

ORDER: Final = "by priority, then age, then input order; pods from manifests and changes come last"

Places = Mapping[WorkloadKey, Place]


def explainer(head: ReportHead, *, every_failure: bool = False) -> Callable[[Decision], Explanation]:
    """Return a callback that explains a decision. It must run before the cluster changes again.

    Args:
        head: The scheduler and cluster summaries.
        every_failure: Run every filter on every node instead of stopping at the first failure.
    """

    def explain(decision: Decision) -> Explanation:
        pod = decision.pod
        who = pod_summary(pod.namespace, pod.name, priority=pod.priority)
        return explanation_of(with_every_failure(decision) if every_failure else decision, head, who)

    return explain


def simulation_report(
    found: simulate.SimulationResult,
    head: ReportHead,
    *,
    changes: Sequence[str] = (),
    rollout: str = "rolling",
    places: Places | None = None,
    detail: bool = False,
    timeline: bool = False,
    not_judged: Sequence[str] = (),
) -> Simulation:
    """Build the report. Failures must have been inspected with `explainer` or an `Inspector`.

    Args:
        found: The simulation result.
        head: The scheduler and the cluster as loaded.
        changes: The changes as text.
        rollout: The rollout mode.
        places: The location of each workload's manifest.
        detail: Include an explanation of each pod's last scheduling attempt.
        timeline: Include the event log.
        not_judged: Pods that depend on objects that could not be read.
    """
    tasks = found.relevant
    rooms = rooms_of(found.before, found.after, found.session.cluster)
    return Simulation(
        scheduler=head.scheduler,
        cluster=head.cluster,
        changes=list(changes),
        rollout=rollout,
        wanted=pod_count(tasks),
        placed=sum(task.placed for task in tasks),
        failed=pod_count(task for task in tasks if task.outcome in (Outcome.INVALID, Outcome.ERROR)),
        effects=found.effects.value,
        order=ORDER,
        seconds=found.seconds,
        passes=found.passes,
        workloads=with_blockers(
            workload_placements(tasks, places or {}, stuck_reasons(found.stuck)), head.cluster
        ),
        groups=groups_of_pods(tasks, found.session.cluster, found.group_messages),
        pending=pending_groups(tasks),
        not_created=not_created_groups(tasks),
        quota_increases=increases_for(tasks, found.session.quotas),
        refused=refused_groups(tasks),
        not_judged=list(not_judged),
        evictions=[evicted_victim(eviction) for eviction in found.evictions],
        removed=[
            RemovedPod(pod=pod.full_name, workload=str(workload), node=pod.spec.node_name or None)
            for pod, workload in found.world.removed
        ],
        lost=[pod.full_name for pod in found.lost],
        rollouts=[
            Rollout(
                workload=str(u.workload),
                steps=u.steps,
                updated=u.updated,
                old=u.old,
                stuck=u.stuck,
                kept=u.kept,
            )
            for u in found.rollouts
        ],
        load=load_changes(found.before, found.after),
        not_counted=closed_nodes(found.before, found.after),
        allocation=allocation_samples(tasks, found.after),
        rooms=rooms,
        fragmentation=fragmentation_of(rooms, found.session.cluster, tasks),
        pods=[placement(task, detail=detail) for task in tasks],
        queue=None if found.queue is None else queue_report(found.queue),
        timeline=[timeline_event(event) for event in found.story] if timeline else None,
        notes=[*found.notes, *bound_notes(tasks)],
    )


def timeline_event(event: RunEvent) -> TimelineEvent:
    """Convert an entry of the event log."""
    return TimelineEvent(
        at=event.at,
        event=event.happening.value,
        pod=event.pod,
        node=event.node,
        message=event.message,
        plugins=list(event.plugins),
        queue=event.queue,
        by=event.by,
    )


def stuck_reasons(rollouts: Iterable[RollingUpdate]) -> dict[WorkloadKey, BlockReason]:
    """Return a reason for each stuck rollout. Its controller creates no further pods."""
    return {
        u.workload: BlockReason(
            Stage.CREATE, BlockCode.ROLLOUT_STUCK, u.workload, f"the rollout is stuck: {u.stuck}"
        )
        for u in rollouts
    }


def workload_placements(
    tasks: Iterable[Task], places: Places, other_reasons: Mapping[WorkloadKey, BlockReason] | None = None
) -> list[WorkloadPlacement]:
    """Count pods by workload, in order of arrival. `other_reasons` block the workloads whose pods are all bound."""
    others = other_reasons or {}
    groups: dict[WorkloadKey, list[Task]] = {}
    for task in tasks:
        groups.setdefault(task.workload, []).append(task)
    groups |= {key: [] for key in others if key not in groups}
    return [_workload(key, group, places.get(key), others.get(key)) for key, group in groups.items()]


def with_blockers(workloads: list[WorkloadPlacement], cluster: ClusterSummary) -> list[WorkloadPlacement]:
    """Mark the workloads that a check shows to be blocked, unless the simulation blocks them no later."""
    stages = get_args(StageName)
    blockers = {title: c for c in reversed(cluster.caveats) if c.blocks for title in c.workloads}

    def marked(workload: WorkloadPlacement) -> WorkloadPlacement:
        caveat, own = blockers.get(workload.title), workload.blocked_by
        if caveat is None or (own is not None and stages.index(own.stage) <= stages.index(caveat.stage)):
            return workload
        return replace(workload, blocked_by=blocked_by_caveat(caveat))

    return list(map(marked, workloads)) if blockers else workloads


def pending_groups(tasks: Iterable[Task]) -> list[PendingGroup]:
    """Group pending pods by workload and reasons, in order of arrival.

    Workloads of the same kind and namespace share a group if their reasons are identical.
    """
    groups: dict[tuple[WorkloadKey, str, str, bool], list[Task]] = {}
    for task in tasks:
        if task.pending:
            groups.setdefault((task.workload, str(task.outcome), task.message, task.was_pending), []).append(
                task
            )
    merged: list[tuple[list[ReasonGroup], list[Task]]] = []
    alike: dict[tuple[str, str, str, str, bool], list[tuple[list[ReasonGroup], list[Task]]]] = {}
    for (key, outcome, message, was_pending), group in groups.items():
        reasons = _reasons(group)
        candidates = alike.setdefault((key.kind, key.namespace, outcome, message, was_pending), [])
        same = next((tasks for others, tasks in candidates if _printed(others) == _printed(reasons)), None)
        if same is not None:
            same += group
        else:
            candidates.append((reasons, group))
            merged.append((reasons, group))
    return [
        PendingGroup(
            workload=str(group[0].workload),
            workloads=len({task.workload for task in group}),
            outcome=_outcome(group[0]),
            pods=[task.name for task in group],
            counted=_counted(group),
            message=group[0].message,
            reasons=reasons,
            suggestions=_suggestions(group),
            other_scheduler=_other_scheduler(group[0]),
            already_pending=group[0].was_pending,
        )
        for reasons, group in merged
    ]


def _printed(reasons: Iterable[ReasonGroup]) -> list[tuple[str, list[str]]]:
    return [(reason.text, reason.nodes) for reason in reasons]


def _other_scheduler(task: Task) -> str | None:
    if task.outcome is not Outcome.NO_PROFILE or task.record is None:
        return None
    return task.record.pod.spec.scheduler_name


def not_created_groups(tasks: Iterable[Task]) -> list[NotCreatedGroup]:
    """Group the pods that were not created by workload and blocker."""
    groups: dict[tuple[WorkloadKey, BlockReason], list[Task]] = {}
    for task in tasks:
        if task.blocked is not None and task.not_created:
            groups.setdefault((task.workload, task.blocked), []).append(task)
    return [
        NotCreatedGroup(
            workload=str(key),
            pods=[task.name for task in group],
            counted=_counted(group),
            waits_for=reason.text,
            blocked_by_quota=reason.code == BlockCode.QUOTA,
            blocked_by_admission=reason.code == BlockCode.ADMISSION,
            blocked_by=blocked_by(reason),
        )
        for (key, reason), group in groups.items()
    ]


def _counted(group: Iterable[Task]) -> int:
    return sum(task.counted for task in group)


def refused_groups(tasks: Iterable[Task]) -> list[RefusedGroup]:
    """Group kubelet rejections by workload, node and reason."""
    groups: dict[tuple[WorkloadKey, str, KubeletRefusal], list[Task]] = {}
    for task in tasks:
        if task.refusal is not None:
            groups.setdefault((task.workload, task.pod.spec.node_name, task.refusal), []).append(task)
    return [
        RefusedGroup(
            workload=str(key),
            pods=[task.name for task in group],
            counted=_counted(group),
            node=node,
            reason=refusal.reason,
            message=refusal.text,
            controller=owner.kind if (owner := group[0].pod.metadata.controller) is not None else None,
        )
        for (key, node, refusal), group in groups.items()
    ]


def bound_notes(tasks: Iterable[Task]) -> list[str]:
    """Describe the pods that bypass the scheduler through `spec.nodeName`."""
    groups = Counter((t.workload, t.node) for t in tasks if t.placed and t.pod.spec.node_name)
    return [
        f"{key}: {plural(count, 'pod')} bound to {node} by spec.nodeName, bypassing the scheduler"
        for (key, node), count in groups.items()
    ]


def placement(task: Task, *, detail: bool = False) -> PodPlacement:
    """Convert one pod's result."""
    inspected = task.inspected if detail and isinstance(task.inspected, Explanation) else None
    return PodPlacement(
        namespace=task.pod.namespace,
        name=task.pod.name,
        workload=str(task.workload),
        origin=task.origin.value,
        priority=None if task.record is None else task.record.priority,
        outcome="NotCreated" if task.not_created else "Refused" if task.refusal else _outcome(task),
        node=task.node,
        came_from=task.running_on or None,
        message=task.why,
        evicts=list(task.evicted),
        detail=inspected,
    )


def _workload(
    key: WorkloadKey, tasks: Sequence[Task], place: Place | None, other_reason: BlockReason | None
) -> WorkloadPlacement:
    nodes: dict[str, int] = {}
    wanted = pending = not_created = refused = 0
    for task in tasks:  # one pass, because every bare pod is a workload
        wanted += (count := 1 + task.counted)
        pending += count if task.pending else 0
        not_created += count if task.not_created else 0
        refused += count if task.refusal is not None else 0
        if task.node is not None:
            nodes[task.node] = nodes.get(task.node, 0) + 1
    return WorkloadPlacement(
        kind=key.kind,
        namespace=key.namespace,
        name=key.name,
        source=source_place(place),
        wanted=wanted,
        placed=sum(nodes.values()),
        pending=pending,
        not_created=not_created,
        refused=refused,
        nodes=dict(sorted(nodes.items())),
        blocked_by=blocked_by(
            (workload_reason(tasks) if pending or not_created or refused else None) or other_reason
        ),
    )


def source_place(place: Place | None) -> SourcePlace | None:
    """Convert an optional source location."""
    return None if place is None else SourcePlace.of(place)


def evicted_victim(eviction: Eviction) -> EvictedVictim:
    """Convert a preemption victim."""
    again = eviction.successor
    return EvictedVictim(
        pod=eviction.victim,
        workload=str(eviction.workload),
        priority=eviction.priority,
        node=eviction.node,
        by=eviction.by,
        recreated=again is not None,
        rolled=eviction.retired,
        placed_on=None if again is None else again.node,
        other_scheduler=_other_scheduler(again) if again is not None else None,
    )


def _outcome(task: Task) -> OutcomeName:
    return (task.outcome or Outcome.UNSCHEDULABLE).value


def _suggestions(tasks: Sequence[Task]) -> list[SuggestionReport]:
    found = (task.inspected for task in tasks)
    return next(
        (
            list(one.suggestions)
            for one in found
            if isinstance(one, Explanation | Inspection) and one.suggestions
        ),
        [],
    )


def _reasons(tasks: Sequence[Task]) -> list[ReasonGroup]:
    """Return the filter reasons. For DaemonSet pods, only each pod's target node counts."""
    own = [node for task in tasks if (node := _own_node(task)) is not None]
    if own:
        return group_reasons(own)
    inspected = tasks[0].inspected
    return list(inspected.reasons) if isinstance(inspected, Explanation | Inspection) else []


def _own_node(task: Task) -> NodeReport | None:
    """Return the result on a DaemonSet pod's target node, or None for other pods."""
    if not is_daemon(task.pod) or not isinstance(task.inspected, Explanation | Inspection):
        return None
    name = pinned_node(task.pod)
    return next((node for node in task.inspected.nodes if node.name == name), None)
