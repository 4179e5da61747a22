"""The parts of a question that fail, and the steps that are applied to them."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterator, Sequence
from functools import cached_property

from msgspec import Struct

from kschedctl.advice.change_commands import Definitions
from kschedctl.advice.lost_groups import failed_zones
from kschedctl.advice.risk import Risk
from kschedctl.objects.node import Node
from kschedctl.objects.well_known import ZONE
from kschedctl.scheduler.cycle.decision import Outcome
from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.session import Session
from kschedctl.simulation.tracked_pod import TrackedPod, pod_count
from kschedctl.whatif.changes.changes import Change, Cordon, DrainNodes, FailDomain
from kschedctl.whatif.changes.targets import find_nodes
from kschedctl.whatif.changes.utilization import ZONE_KEYS
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.orders import Question
from kschedctl.whatif.scenarios.baseline import blocking_reasons
from kschedctl.whatif.scenarios.headroom import missing_capacity
from kschedctl.whatif.scenarios.values import PoolHeadroom
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec
from kschedctl.workloads import WorkloadKey


class RemedyStep(Struct, frozen=True):
    """One change of a remedy.

    Attributes:
        kind: The kind of fix; see `RISK_BY_KIND`.
        text: The change as an instruction. Empty if it only adds nodes.
        places: The workloads in which to make it, if `text` does not say so.
        changes: All that it does. The trial, the commands and a saved fix come from these.
        subject: What it changes, if that is one object.
        workloads: Those that it changes, which must get their pods for it to be worth its trade-off.
        scaled: The workload that gets more replicas, if any.
        manual: The changes that need a person, such as a repair or a value that only the user knows.
    """

    kind: str
    text: str = ""
    changes: tuple[Change, ...] = ()
    subject: str = ""
    risk: Risk | None = None
    consequence: str = ""
    workloads: frozenset[WorkloadKey] = frozenset()
    places: tuple[str, ...] = ()
    scaled: WorkloadKey | None = None
    manual: tuple[Change, ...] = ()

    def replaces(self, earlier: RemedyStep) -> bool:
        """Return whether it raises a limit again, so that the earlier step has no effect left."""
        return self.kind in ("quota", "pool-limit") and (self.kind, self.subject) == (earlier.kind, earlier.subject)


WorkloadFixes = Callable[[SimulationResult, TrackedPod], Sequence[RemedyStep]]
"""Returns the fixes for the workload of an unschedulable pod, best first."""


def _any_pod(_: TrackedPod) -> bool:
    return True


class FailedPart(Struct, frozen=True):
    """One simulation of a question that fails.

    Attributes:
        question: Runs it.
        counts: Selects the pods that must be scheduled.
        headroom: The free capacity that it must leave, if that is what fails.
        unordered: The question that `question` asks in another order of events, if it does.
        is_hypothetical: Whether its pods lack a node only under a restriction, such as no preemption.
    """

    question: Question
    counts: Callable[[TrackedPod], bool] = _any_pod
    headroom: PoolHeadroom | None = None
    unordered: Question | None = None
    is_hypothetical: bool = False

    def problem(self, result: SimulationResult) -> str:
        """Say why the part fails. Empty if it passes."""
        if self.headroom is not None:
            return "headroom" if missing_capacity(self.headroom, result) else ""
        if any(map(self.counts, result.unscheduled)):
            return "unscheduled pods"
        return "" if result.succeeds or result.unscheduled else result.obstacle


class Failures(Struct, frozen=True, dict=True):
    """The failing parts with the steps so far. A generator reports its own simulations to `spend`."""

    session: Session
    options: SchedulingOptions
    spec: SimulationSpec
    definitions: Definitions
    parts: Sequence[FailedPart]
    results: Sequence[SimulationResult]
    workload_fixes: WorkloadFixes
    spend: Callable[[int], None]
    misconfigured: Container[WorkloadKey] = ()
    max_runs: int = 0

    @property
    def failing(self) -> list[tuple[FailedPart, SimulationResult]]:
        """The parts that still fail, with their results."""
        return [(part, result) for part, result in zip(self.parts, self.results, strict=True) if part.problem(result)]

    @property
    def any_left(self) -> bool:
        """Whether any part still fails."""
        return bool(self.failing)

    @cached_property
    def pods(self) -> list[TrackedPod]:
        """The pods that lack a node."""
        return [pod for part, result in self.failing for pod in result.unscheduled if part.counts(pod)]

    @cached_property
    def workloads(self) -> dict[WorkloadKey, tuple[SimulationResult, TrackedPod]]:
        """One unschedulable pod of each workload, with the result that has it."""
        return {
            pod.workload: (result, pod)
            for part, result in reversed(self.failing)
            for pod in reversed(result.unscheduled)
            if part.counts(pod) and pod.pending and pod.outcome is Outcome.UNSCHEDULABLE
        }

    @cached_property
    def workloads_by_cause(self) -> list[list[WorkloadKey]]:
        """The `workloads` in groups that the scheduler rejects for the same reasons, the largest group first."""
        groups: dict[tuple[str, ...], list[WorkloadKey]] = {}
        for key, (_, pod) in self.workloads.items():
            groups.setdefault(tuple(blocking_reasons(pod)), []).append(key)
        return sorted(groups.values(), key=len, reverse=True)

    @cached_property
    def blocked(self) -> frozenset[WorkloadKey]:
        """The workloads that lack pods, or whose rollout or eviction does not finish."""
        keys = {pod.workload for pod in self.pods}
        for _, result in self.failing:
            keys.update(rollout.workload for rollout in result.stuck_rollouts)
            keys.update(
                pod.workload for pod in (result.pdb_blocked_pods if isinstance(result, DrainSimulation) else ())
            )
        return frozenset(keys)

    @cached_property
    def closed_nodes(self) -> set[str]:
        """The nodes that the question drains or cordons permanently. An upgrade replaces its nodes."""
        result = self.results[0]
        names = set(result.nodes if type(result) is DrainSimulation else ())
        for change in self.spec.changes:
            if isinstance(change, DrainNodes) or (isinstance(change, Cordon) and change.cordoned):
                names.update(node.name for node in find_nodes(result.api_state, change.nodes))
        return names

    def emptied(self, group_of: Callable[[Node], str | None]) -> str | None:
        """Return the zone or pool whose nodes are exactly the closed ones, if those are several and others stay."""
        nodes = self.session.cluster.nodes.objects
        closed = {group_of(node) for node in nodes if node.name in self.closed_nodes}
        others = {group_of(node) for node in nodes if node.name not in self.closed_nodes}
        return closed.pop() if len(closed) == 1 < len(self.closed_nodes) and others and not closed & others else None

    @cached_property
    def closed_zones(self) -> set[str | None]:
        """The zones that have failed, or that the question evacuates or fails."""
        failed = {c.value for c in self.spec.changes if isinstance(c, FailDomain) and c.key in ZONE_KEYS}
        failed |= failed_zones(self.session.cluster.nodes.objects)
        return {*failed, *filter(None, [self.emptied(lambda node: node.metadata.labels.get(ZONE))])}

    def improves_on(self, earlier: Failures, step: RemedyStep) -> bool:
        """Return whether a step got further. It may uncover what fails at a later stage."""
        if not self.any_left or step.kind == "quota":  # a rollout asks a quota for more at each step
            return True
        if step.kind in ("pdb", "scale-up"):
            needs_quota = any(pod.blocked_by_quota and step.scaled == pod.workload for pod in self.pods)
            return needs_quota or self._blocking_pdbs < earlier._blocking_pdbs
        if step.workloads:
            lacking = {pod.workload for pod in self.pods}
            return lacking < {pod.workload for pod in earlier.pods} and lacking.isdisjoint(step.workloads)
        return self._deficit < earlier._deficit

    @property
    def _blocking_pdbs(self) -> set[str]:
        drains = (result for result in self.results if isinstance(result, DrainSimulation))
        return {pdb.pdb_name for drain in drains for pdb in drain.blocking_pdbs if not pdb.pending_pods}

    @property
    def _deficit(self) -> tuple[int, float]:
        return (
            pod_count(self.pods) + sum(result.held_back for part, result in self.failing if not part.headroom),
            sum(missing_capacity(part.headroom, result) for part, result in self.failing if part.headroom),
        )


Generator = Callable[[Failures], Iterator[tuple[RemedyStep, ...]]]
