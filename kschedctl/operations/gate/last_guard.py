"""Hold a scenario against its two end states, with and without the change. No excuse reaches these findings."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.findings.checks import end_losses
from kschedctl.diagnosis.findings.finding import Finding
from kschedctl.operations.gate.baseline import Baseline
from kschedctl.reports.model import Caveat
from kschedctl.reports.summaries import caveat_of
from kschedctl.whatif.orders import Question, attempts
from kschedctl.whatif.scenarios.check_results import ExpectationResult
from kschedctl.whatif.scenarios.displaced_pods import Displacement, displacements, further_displacements
from kschedctl.whatif.scenarios.owner_deletions import find_cascades
from kschedctl.whatif.scenarios.rule_ids import ExpectationRule
from kschedctl.whatif.scenarios.unmeant_deletions import UnmeantDeletions
from kschedctl.whatif.simulate import SimulationResult

_POD_RULES: Final = (ExpectationRule.SCHEDULABLE, ExpectationRule.MAX_PENDING, ExpectationRule.NO_PREEMPTION)


class LastGuard:
    """The losses of a baseline's release, in any simulation of it."""

    def __init__(self, baseline: Baseline) -> None:
        self._baseline = baseline

    def caveats(self, result: SimulationResult, outcomes: Sequence[ExpectationResult]) -> list[Caveat]:
        """Return a finding for each loss. A failed expectation about pods already names those that are lost."""
        is_reported = any(outcome.rule in _POD_RULES and not outcome.passed for outcome in outcomes)
        displaced = [] if is_reported else self._displaced(result)
        findings = [end_losses.displaced_pods(displaced)] if displaced else []
        findings += self._deletions(result)
        return list(map(self._caveat, findings))

    def problem(self, result: SimulationResult) -> str:
        """Describe the pods that are lost in one order of events. What is deleted is the same in all."""
        displaced = self._unaccepted(result)
        return end_losses.displaced_pods(displaced).message if displaced else ""

    def victims(self, result: SimulationResult) -> set[WorkloadKey]:
        """Return the workloads whose lost pods fail the scenario."""
        return {each.workload for each in self._unaccepted(result)}

    def _unaccepted(self, result: SimulationResult) -> list[Displacement]:
        return [each for each in self._displaced(result) if self._caveat(end_losses.displaced_pods([each])).blocks]

    def _caveat(self, finding: Finding) -> Caveat:
        return caveat_of(finding, self._baseline.cluster.allowed_caveats)

    def _displaced(self, result: SimulationResult) -> list[Displacement]:
        expectations = self._baseline.expectations
        after = displacements(result, expectations) if expectations.keeps_running_pods else []
        if not after or (before := self._without_change(result)) is None:
            return []
        return further_displacements(after, displacements(before, expectations))

    def _without_change(self, result: SimulationResult) -> SimulationResult | None:
        """Simulate the same order of events, since that also picks the victims of a preemption."""
        first = self._baseline.result
        if first is None or not result.spec.order.seed:
            return first
        options = self._baseline.inputs(self._baseline.release).options
        (attempt,) = attempts(Question(), first.base_session, options, first.spec, [result.spec.order])
        return attempt.result or first

    def _deletions(self, result: SimulationResult) -> Iterator[Finding]:
        base = self._baseline.base
        if not (result.spec.manifests or base):
            return
        if base is not None and (before := self._baseline.result) is not None:
            deletions = UnmeantDeletions(before, result, base)
            yield from end_losses.undeclared_data(list(deletions.claims()))
            yield from end_losses.bystanders(list(deletions.bystanders()))
        for cascade in result.cached(find_cascades):
            yield from end_losses.awaiting_sync(cascade)
