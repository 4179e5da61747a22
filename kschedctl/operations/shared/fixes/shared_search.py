"""Let the listed pending pods with one cause share a search for fixes.

A trial for one pod also schedules the other pending pods, which may take what the fix frees. So a search for each pod
would grow with the square of the list. Instead, the first pod of a cause is searched, and its fix is tried for the
others together: an edit as each workload's own, and new nodes in the number that all need. The pods that this does not
help share a budget.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from math import ceil
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.advice.best_effort import candidate_errors
from kschedctl.diagnosis.advice.definitions import change_target
from kschedctl.diagnosis.advice.fix import Bearing, Fix
from kschedctl.diagnosis.advice.question import FailedSimulation, FixOutcome
from kschedctl.diagnosis.advice.search.proof import limited_by
from kschedctl.diagnosis.advice.search_limits import DEFAULT_LIMITS, SearchLimits
from kschedctl.diagnosis.advice.trials import Trials
from kschedctl.diagnosis.causes.base import BlockCause
from kschedctl.diagnosis.causes.steps.candidate_fix import placed_on
from kschedctl.diagnosis.causes.steps.context import as_unbound_pod
from kschedctl.diagnosis.causes.steps.costs import COSTS
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.step import ChangeStep
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.text.phrases import join_sentences
from kschedctl.observer import Observer, announce_search
from kschedctl.operations.shared.fixes.asked_pods import AskedPods
from kschedctl.operations.shared.fixes.pod_questions import KnownTrial, candidates_for, fixes_for_pod, trials_for_all
from kschedctl.operations.shared.inputs.pod_selection import PendingList, PodEvaluationRequest
from kschedctl.reports.diagnostic.causes import cause_key
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.grouping import grouped
from kschedctl.whatif.changes.changes import AddNode
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.whatif.trial_record import TrialCause, TrialRecord

_MIN_WORKLOADS: Final = 4
"""Fewer can afford their own searches, which also find the alternatives that suit only one of them."""
_MAX_SEARCHES_PER_CAUSE: Final = 3
_BUDGETS_PER_LIST: Final = 10
_MIN_CYCLES_PER_POD: Final = 8
"""The budget of a shared search for each pending pod, which allows a few trials however long the list is."""
_NODE_KINDS: Final = frozenset({FixKind.NEW_NODE, FixKind.UNCORDON, FixKind.NODE_REPAIR})
"""These change only nodes, and so are no more about one workload than about another."""
_WITHOUT_TRIALS: Final = replace(DEFAULT_LIMITS, max_scheduled_pods=0, max_fixes=1)


class RejectedPod(NamedTuple):
    """A listed pod that the nodes reject, with its `answer` and its `cause`."""

    request: PodEvaluationRequest
    answer: Explanation
    cause: BlockCause | None

    @property
    def name(self) -> str:
        """The pod's namespace and name."""
        return self.request.pod.full_name

    def search(self, limits: SearchLimits, known: KnownTrial | None = None) -> list[Fix]:
        """Search for the fixes of this pod's workload."""
        return fixes_for_pod(self.request, self.answer, self.cause, None, limits, COSTS, known)


def limits_within(pending: PendingList, limits: SearchLimits) -> SearchLimits:
    """Return one pod's part of the list's budget. If that allows no trial, its fixes are tested for one pod."""
    share = limits.max_scheduled_pods * _BUDGETS_PER_LIST // pending.workload_count
    return replace(limits, max_scheduled_pods=min(limits.max_scheduled_pods, share))


def shared_fixes(pods: Sequence[RejectedPod], observer: Observer) -> dict[str, list[Fix]]:
    """Return the fixes of the pods that need no search of their own, by their names."""
    sharing = [pod for pod in pods if _lacks_only_a_node(pod.answer)]
    groups = grouped(sharing, lambda pod: cause_key(pod.answer.blocked_workloads[0]))
    groups = [group for group in groups if _are_many(group)]
    cluster = pods[0].request.cluster
    if (
        not groups
        or cluster.session.scheduler.transport
        or AskedPods(cluster, [pod.request for pod in pods]).is_too_large
    ):
        return {}
    announce_search("no", observer)
    fixes_by_pod: dict[str, list[Fix]] = {}
    for index, group in enumerate(groups):
        observer.progress("Searching for the fix of each cause", index, len(groups))
        # A cause may need several fixes, such as nodes of two sizes.
        for _ in range(_MAX_SEARCHES_PER_CAUSE):
            remaining = [pod for pod in group if pod.name not in fixes_by_pod]
            if _are_many(remaining):
                with candidate_errors():
                    fixes_by_pod.update(_fixes_for_cause(remaining))
    return fixes_by_pod


def fails_alike(first: Explanation, second: Explanation) -> bool:
    """Return whether two pods lack only a node, have one cause, and are rejected for the same reasons."""
    if not (_lacks_only_a_node(first) and _lacks_only_a_node(second)):
        return False
    has_one_cause = cause_key(first.blocked_workloads[0]) == cause_key(second.blocked_workloads[0])
    return has_one_cause and first.reasons == second.reasons and first.requests == second.requests


def _are_many(pods: Sequence[RejectedPod]) -> bool:
    return len({pod.request.owner for pod in pods}) >= _MIN_WORKLOADS


def _lacks_only_a_node(answer: Explanation) -> bool:
    """Pod groups, preemptors and pods that wait for an autoscaler, a check or a workload have their own steps."""
    if answer.evaluated_outcome != "Unschedulable" or answer.group or answer.needs_preemption or answer.kueue:
        return False
    if answer.cluster.scale_up or answer.cluster.blockers:
        return False
    return [(entry.stage, entry.root) for entry in answer.blocked_workloads] == [("schedule", None)]


def _fixes_for_cause(pods: Sequence[RejectedPod]) -> dict[str, list[Fix]]:
    """Search for the first pod, and return its fixes and those of the others that the same idea helps."""
    first, *others = pods
    assert first.request.listed_in is not None
    budget = max(
        limits_within(first.request.listed_in, DEFAULT_LIMITS).max_scheduled_pods,
        _MIN_CYCLES_PER_POD * len(first.request.cluster.session.pending()),
    )
    fixes = first.search(replace(DEFAULT_LIMITS, max_scheduled_pods=budget))
    fixes_by_pod = {first.name: fixes}
    if not fixes:
        return fixes_by_pod
    best = fixes[0]
    if best.is_complete and _edits_only_its_workload(best, first):
        fixes_by_pod.update(_own_edits(others, best.kinds))
    for_nodes = next(filter(_changes_only_nodes, fixes), None)
    if for_nodes is None:
        return fixes_by_pod
    # Nodes must not take the place of a repair that a pod's own search may find.
    if for_nodes is not best and best.bearing is Bearing.REPAIR:
        others = [pod for pod in others if pod.name in fixes_by_pod]
    for name, fix in _shared_nodes(others, for_nodes, budget) if others else ():
        fixes_by_pod.setdefault(name, []).append(fix)
    return fixes_by_pod


def _edits_only_its_workload(fix: Fix, pod: RejectedPod) -> bool:
    """Return whether a fix changes nothing but the objects that define a pod, and its pending pods."""
    if fix.target is None or not fix.changes:
        return False
    pending = (Reference("Pod", own.namespace, own.name) for own in (pod.request.pod, *pod.request.equivalent_pods))
    paths = {reference.path for reference in (*fix.target.targets, *pending)}
    return all(target is not None and target.path in paths for target in map(change_target, fix.changes))


def _changes_only_nodes(fix: Fix) -> bool:
    return fix.is_complete and len(fix.steps) == 1 and _NODE_KINDS.issuperset(fix.kinds)


def _own_edits(pods: Sequence[RejectedPod], kinds: Sequence[FixKind]) -> Iterator[tuple[str, list[Fix]]]:
    """Yield for each pod the edit of its own workload that has these `kinds`, if that passes in a trial of all."""
    edits = []
    for pod in pods:
        fix = next(iter(pod.search(_WITHOUT_TRIALS)), None)
        if fix is not None and fix.kinds == kinds and _edits_only_its_workload(fix, pod):
            edits.append((pod, fix))
    if not edits:
        return
    # Several pods of one workload have the same edit, which applies only once.
    changes = {repr(change): change for _, fix in edits for change in fix.changes}
    trials = trials_for_all([pod.request for pod, _ in edits])
    result = trials.result(trials.question.main, (ChangeStep(FixKind.EDIT, changes=tuple(changes.values())),))
    for pod, edit in edits:
        fixes = pod.search(_WITHOUT_TRIALS, KnownTrial(edit.changes, result))
        if fixes and fixes[0].is_complete and fixes[0].key == edit.key:
            yield pod.name, fixes


def _shared_nodes(pods: Sequence[RejectedPod], fix: Fix, budget: int) -> Iterator[tuple[str, Fix]]:
    """Yield a fix that changes nodes for each pod whose workload gets all its pods with it, and preempts none."""
    trials = trials_for_all([pod.request for pod in pods])
    fix = _with_enough_nodes(pods, fix, trials)
    result = trials.result(trials.question.main, fix.steps)
    if not (nodes_by_workload := _placed_workloads(pods, result)):
        return
    helped = [pod for pod in pods if pod.request.owner in nodes_by_workload]
    checks = trials_for_all([pod.request for pod in helped])
    checks.remember(fix.changes, result)
    if not (fix := limited_by(fix, checks.outcome(fix.steps))).is_complete:
        return
    checks.allow(budget)
    simulation = FailedSimulation(checks.question.main, lambda task: task.workload in nodes_by_workload)
    fix = limited_by(fix, FixOutcome(depends_on_order=bool(checks.other_orders([simulation], fix.steps))))
    candidates = candidates_for(pods[0].request)
    ownership = pods[0].request.cluster.session.cluster.objects.ownership
    for pod in helped:
        owner = pod.request.owner
        target = candidates.target([as_unbound_pod(pod.request.pod)], ownership)
        placement = placed_on(nodes_by_workload[owner], 0)
        cause = TrialCause(owner, "deployed", pod.cause.code if pod.cause else "")
        yield pod.name, replace(fix, target=target, verification=placement, record=TrialRecord(frozenset([cause])))


def _placed_workloads(pods: Sequence[RejectedPod], result: SimulationResult) -> dict[WorkloadKey, list[str]]:
    """Return the nodes of each workload whose pods all get one without preemption."""
    owners = {pod.request.owner for pod in pods}
    placed = {}
    for key, tasks in group_pairs((task.workload, task) for task in result.tasks).items():
        if key in owners and all(task.placed and not task.victims for task in tasks):
            placed[key] = list(dict.fromkeys(task.node or "" for task in tasks))
    return placed


def _with_enough_nodes(pods: Sequence[RejectedPod], fix: Fix, trials: Trials) -> Fix:
    """Raise a fix that adds nodes for one workload to the smallest count beyond which no more workloads are helped."""
    (step,) = fix.steps
    origin = step.origin
    if origin is None or len(origin.steps) > 1 or (for_count := origin.steps[0].with_node_count) is None:
        return fix
    session = trials.question.session
    own_count = sum(change.count for change in step.changes if isinstance(change, AddNode))

    def with_count(count: int) -> Fix:
        if count <= own_count:
            return fix
        candidate = for_count(count)
        larger = replace(
            step,
            text=candidate.text,
            changes=candidate.explicit_changes,
            consequence=join_sentences(step.effect, "That number also covers other pending workloads."),
            origin=replace(origin, steps=(candidate,)),
        )
        return replace(fix, steps=(larger,), candidates=(candidate,))

    def result(count: int) -> SimulationResult:
        return trials.result(trials.question.main, with_count(count).steps)

    def helped(count: int) -> Collection[WorkloadKey]:
        return _placed_workloads(pods, result(count)).keys()

    def on_new_nodes(count: int) -> list[WorkloadKey]:
        """Return the workload of each pending pod that goes to a new node, in the order of the queue."""
        tasks = (task for task in result(count).tasks if task.was_pending and task.node)
        return [task.workload for task in tasks if task.node not in session.cluster.nodes.row_of]

    pods_per_node = len(on_new_nodes(own_count)) / max(1, own_count)
    if not pods_per_node or len(helped(own_count)) == len({pod.request.owner for pod in pods}):
        return fix
    low, high = own_count, max(own_count, ceil(len(session.pending()) / pods_per_node))
    most = helped(high)
    # Usually, the nodes just have to hold the pods up to the last of these in the queue. That saves most trials.
    ahead = max((index for index, key in enumerate(on_new_nodes(high), 1) if key in most), default=0)
    estimate = ceil(ahead / pods_per_node)
    guesses = [estimate - 1, estimate]
    while low < high:
        count = min(max(guesses.pop(), low), high - 1) if guesses else (low + high) // 2
        if len(helped(count)) >= len(most):
            high = count
        else:
            low = count + 1
    return with_count(high)
