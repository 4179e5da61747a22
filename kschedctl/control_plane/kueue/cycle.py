"""One cycle of Kueue's scheduler over the heads of a cohort's queues (upstream `scheduler/scheduler.go`)."""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum, auto

from msgspec import Struct

from kschedctl.control_plane.kueue.flavor_assigner import Assignment
from kschedctl.control_plane.kueue.preemption import PreemptionTarget
from kschedctl.control_plane.kueue.quota_tree import QueueNode
from kschedctl.control_plane.kueue.workload_info import Usage, WorkloadInfo


class EntryStatus(Enum):
    """What a cycle decided for a head."""

    NOT_NOMINATED = auto()
    SKIPPED = auto()
    PREEMPTS = auto()
    ADMITTED = auto()


class Entry(Struct):
    """The head of a queue with its assignment, which does not consider the other heads."""

    workload: WorkloadInfo
    queue: QueueNode
    assignment: Assignment
    status: EntryStatus = EntryStatus.NOT_NOMINATED


def process_entries(entries: Sequence[Entry]) -> None:
    """Set the status of the heads of one tree: those that borrow least first, then by priority and age.

    Each takes its quota before the next is checked again. The usage is restored afterward.
    """
    entries = [entry for entry in entries if entry.assignment.has_flavors]
    if not entries:
        return
    entries.sort(key=lambda entry: (entry.assignment.borrowing, -entry.workload.priority, entry.workload.queued_at))
    saved_usage = [(node, node.usage.copy()) for node in entries[0].queue.root.subtree()]
    preempted: dict[WorkloadInfo, PreemptionTarget] = {}
    for entry in entries:
        queue = entry.queue
        assignment = entry.assignment
        if assignment.contested and not assignment.targets:
            # Keep borrowers from taking what it waits for, unless it could take that back.
            if queue.spec.preemption.reclaim_within_cohort != "Any":
                queue.add_usage(_resources_to_reserve(queue, assignment))
        elif any(target.workload in preempted for target in assignment.targets) or not _fits(
            queue, assignment.usage, [*preempted.values(), *assignment.targets]
        ):
            entry.status = EntryStatus.SKIPPED
        else:
            preempted |= {target.workload: target for target in assignment.targets}
            queue.add_usage(assignment.usage)
            entry.status = EntryStatus.PREEMPTS if assignment.targets else EntryStatus.ADMITTED
    for node, usage in saved_usage:
        node.usage = usage


def _fits(queue: QueueNode, usage: Usage, targets: Sequence[PreemptionTarget]) -> bool:
    for target in targets:
        target.queue.remove_usage(target.workload.usage)
    fits = all(amount <= max(0, queue.available(key)) for key, amount in usage.items())
    for target in targets:
        target.queue.add_usage(target.workload.usage)
    return fits


def _resources_to_reserve(queue: QueueNode, assignment: Assignment) -> Usage:
    reserved = {}
    for key, amount in assignment.usage.items():
        unused = queue.nominal[key] - queue.usage[key]
        limit = queue.borrowing_limit.get(key)
        if not assignment.borrowing:
            reserved[key] = max(0, min(amount, unused))
        else:
            reserved[key] = amount if limit is None else min(amount, unused + limit)
    return reserved
