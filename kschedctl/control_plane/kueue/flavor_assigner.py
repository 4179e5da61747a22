"""Choose a flavor for each resource of a workload (upstream `scheduler/flavorassigner`)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec import Struct, field

from kschedctl.control_plane.kueue.pod_resources import Amounts
from kschedctl.control_plane.kueue.preemption import PreemptionTarget, classical_preemptions
from kschedctl.control_plane.kueue.quota_tree import QueueNode
from kschedctl.control_plane.kueue.waiting import (
    FlavorMismatch,
    FlavorProblem,
    Shortage,
    WaitCode,
    Waiting,
    waiting_for_flavor,
)
from kschedctl.control_plane.kueue.workload_info import AssignedPodSet, FlavorResource, PodSetInfo, Usage, WorkloadInfo
from kschedctl.objects.kueue import ResourceFlavor
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pods.tolerations import is_tolerated
from kschedctl.objects.selectors import Requirement, required_node_affinity

NO_FIT, NO_CANDIDATES, PREEMPT, RECLAIM, FIT = range(5)
"""How a resource fits in a flavor, from worst to best."""

_Mode = tuple[int, int]
"""One of the above, and the height of the Cohort that it borrows from."""
_NO_FIT: Final[_Mode] = (NO_FIT, 0)
_BY_PERMANENCE: Final = (WaitCode.NO_MATCHING_FLAVOR, WaitCode.EXCEEDS_MAXIMUM, WaitCode.QUOTA_IN_USE)


class Assignment(Struct):
    """The flavors for a workload.

    Attributes:
        pod_sets: The pod sets that have flavors.
        usage: Their total.
        borrowing: The height of the highest Cohort that it borrows from.
        contested: The resources that fit only after preemption.
        has_flavors: Whether every pod set has flavors.
        waiting: Why it does not fit now.
        last_tried: See `WorkloadInfo`.
        targets: The workloads to preempt.
    """

    pod_sets: list[AssignedPodSet] = field(default_factory=list)
    usage: Usage = field(default_factory=dict)
    borrowing: int = 0
    contested: list[FlavorResource] = field(default_factory=list)
    has_flavors: bool = True
    waiting: Waiting | None = None
    last_tried: dict[tuple[int, str], int] = field(default_factory=dict)
    targets: list[PreemptionTarget] = field(default_factory=list)


class FlavorAssigner:
    """Assigns the flavors of a ClusterQueue to one workload. Without `may_preempt`, it has no victims."""

    def __init__(self, workload: WorkloadInfo, queue: QueueNode, *, may_preempt: bool) -> None:
        self._workload = workload
        self._queue = queue
        self._may_preempt = may_preempt
        self._fungibility = queue.spec.flavor_fungibility

    def get_initial_assignments(self) -> Assignment:
        """Try all pods, and then search for the largest number that partial admission allows."""
        full_assignment = self._assign([pod_set.count for pod_set in self._workload.pod_sets])
        if not full_assignment.waiting or full_assignment.targets:
            return full_assignment
        pod_sets = self._workload.source.spec.pod_sets
        deltas = [0 if ps.min_count is None else max(ps.count - ps.min_count, 0) for ps in pod_sets]
        best = full_assignment
        total_delta = sum(deltas)
        low = 0
        high = total_delta and total_delta + 1
        while low < high:
            middle = (low + high) // 2
            counts = [ps.count - delta * middle // total_delta for ps, delta in zip(pod_sets, deltas, strict=True)]
            reduced = self._assign(counts)
            if not reduced.waiting or reduced.targets:
                best = reduced
                high = middle
            else:
                low = middle + 1
        return best

    def _assign(self, counts: Sequence[int]) -> Assignment:
        assignment = Assignment()
        for index, (pod_set, count) in enumerate(zip(self._workload.pod_sets, counts, strict=True)):
            if not self._assign_pod_set(assignment, index, pod_set, count):
                assignment.has_flavors = False
                return assignment
        if assignment.contested:
            requests = {key: amount for key, amount in assignment.usage.items() if amount}
            assignment.targets = self._targets(requests, assignment.contested)
        return assignment

    def _targets(self, requests: Usage, contested: list[FlavorResource]) -> list[PreemptionTarget]:
        return classical_preemptions(self._workload, self._queue, requests, contested) if self._may_preempt else []

    def _assign_pod_set(self, assignment: Assignment, index: int, pod_set: PodSetInfo, count: int) -> bool:
        """Add a pod set to the assignment, and return whether it has flavors.

        Kueue reports the first failure in a Go map's order. This reports the one that is hardest to fix.
        """
        queue = self._queue
        requests = {resource: amount * count for resource, amount in pod_set.requests.items()}
        if "pods" in queue.group_index:
            requests["pods"] = count
        requests_by_group: dict[int, Amounts] = {}
        for resource, amount in requests.items():
            if resource in queue.group_index:
                requests_by_group.setdefault(queue.group_index[resource], {})[resource] = amount
            elif amount:
                assignment.waiting = Waiting(WaitCode.UNCOVERED_RESOURCE, resource, pod_set.name)
                return False
        choices = [
            self._find_flavor(index, pod_set, queue.group_flavors[group], group_requests, assignment.usage)
            for group, group_requests in requests_by_group.items()
        ]
        if failures := [waiting_for_flavor(pod_set.name, choice.problems) for choice in choices if not choice.modes]:
            assignment.waiting = min(failures, key=lambda waiting: _BY_PERMANENCE.index(waiting.code))
            return False
        flavors = {}
        for choice in choices:
            for resource, (mode, borrowing) in choice.modes.items():
                key = (choice.flavor, resource)
                flavors[resource] = choice.flavor
                assignment.usage[key] = assignment.usage.get(key, 0) + requests[resource]
                assignment.borrowing = max(assignment.borrowing, borrowing)
                if mode != FIT:
                    assignment.contested.append(key)
                if choice.stopped_at is not None:
                    assignment.last_tried[index, resource] = choice.stopped_at
        assignment.pod_sets.append(
            AssignedPodSet(pod_set.name, count, flavors, {resource: requests[resource] for resource in flavors})
        )
        if problems := [problem for choice in choices for problem in choice.problems]:
            assignment.waiting = waiting_for_flavor(pod_set.name, problems)
        return True

    def _find_flavor(
        self, index: int, pod_set: PodSetInfo, flavors: list[ResourceFlavor], requests: Amounts, earlier_usage: Usage
    ) -> _FlavorChoice:
        """Follow findFlavorForPodSets for one resource group."""
        choice = _FlavorChoice()
        best_mode = _NO_FIT
        for position in range(self._workload.last_tried.get((index, next(iter(requests))), -1) + 1, len(flavors)):
            flavor = flavors[position]
            if mismatch := check_flavor(pod_set.spec, flavor):
                choice.problems.append(mismatch)
                continue
            modes = self._fit_in_flavor(flavor.metadata.name, requests, earlier_usage, choice.problems)
            if not modes:
                continue
            mode = min(modes.values(), key=self._preference)
            stops = not self._should_try_next_flavor(mode)
            if stops or best_mode is _NO_FIT or self._preference(mode) > self._preference(best_mode):
                choice.flavor = flavor.metadata.name
                choice.modes = modes
                best_mode = mode
            if stops:
                choice.stopped_at = position if position < len(flavors) - 1 else None
                break
        if best_mode[0] == FIT:
            choice.problems = []
        return choice

    def _fit_in_flavor(
        self, flavor: str, requests: Amounts, earlier_usage: Usage, problems: list[FlavorProblem]
    ) -> dict[str, _Mode]:
        """Follow fitsResourceQuota for each resource. Return nothing if one does not fit even with preemption."""
        queue = self._queue
        totals = {(flavor, name): earlier_usage.get((flavor, name), 0) + amount for name, amount in requests.items()}
        if too_large := [
            Shortage(*key, total, maximum, True)
            for key, total in totals.items()
            if total > (maximum := queue.potential_available(key))
        ]:
            problems += too_large
            return {}
        modes = {}
        contested = []
        fits = True
        for key, total in totals.items():
            borrowing, may_reclaim = queue.lowest_subtree_that_fits(key, total)
            modes[key[1]] = FIT, borrowing
            if total > (available := max(0, queue.available(key))):
                problems.append(Shortage(*key, total, available))
                contested.append(key)
                may_borrow = queue.spec.preemption.borrow_within_cohort.policy != "Never"
                fits = fits and (total <= queue.nominal[key] or may_reclaim or may_borrow)
        if not fits:
            return {}
        for key in contested:
            modes[key[1]] = self._simulate_preemption(key, totals[key])
        return modes

    def _simulate_preemption(self, key: FlavorResource, amount: int) -> _Mode:
        targets = self._targets({key: amount}, [key])
        freed = [(target.queue, {key: target.workload.usage[key]}) for target in targets]
        for queue, usage in freed:
            queue.remove_usage(usage)
        borrowing, _ = self._queue.lowest_subtree_that_fits(key, amount)
        for queue, usage in freed:
            queue.add_usage(usage)
        if not targets:
            return NO_CANDIDATES, borrowing
        return PREEMPT if any(target.queue is self._queue for target in targets) else RECLAIM, borrowing

    def _preference(self, mode: _Mode) -> tuple[int, int]:
        """Follow isPreferred: the greater key is better."""
        if self._fungibility.preference == "PreemptionOverBorrowing":
            return -mode[1], mode[0]
        return mode[0], -mode[1]

    def _should_try_next_flavor(self, mode: _Mode) -> bool:
        return (
            mode[0] == NO_CANDIDATES
            or (mode[0] != FIT and self._fungibility.when_can_preempt == "TryNextFlavor")
            or (mode[1] > 0 and self._fungibility.when_can_borrow == "TryNextFlavor")
        )


class _FlavorChoice(Struct):
    """The flavor for one resource group. `modes` is empty if there is none."""

    flavor: str = ""
    modes: dict[str, _Mode] = field(default_factory=dict)
    problems: list[FlavorProblem] = field(default_factory=list)
    stopped_at: int | None = None


def check_flavor(spec: PodSpec, flavor: ResourceFlavor) -> FlavorMismatch | None:
    """Return why a pod cannot use a flavor. Only requirements on the flavor's own label keys count."""
    tolerations = (*spec.tolerations, *flavor.spec.tolerations)
    for taint in flavor.spec.node_taints:
        if taint.is_hard and not is_tolerated(tolerations, taint, allow_comparison=True):
            return FlavorMismatch(flavor.name, taint)
    labels = flavor.spec.node_labels
    if spec.node_selector and any(labels.get(key, value) != value for key, value in spec.node_selector.items()):
        return FlavorMismatch(flavor.name)
    required = required_node_affinity(spec)
    if not required or not required.node_selector_terms:
        return None
    for term in required.node_selector_terms:
        rules = (rule for rule in term.match_expressions if rule.key in labels)
        if all(Requirement(rule.key, rule.operator, rule.values).accepts(labels[rule.key]) for rule in rules):
            return None
    return FlavorMismatch(flavor.name)
