"""Find out why the pods of a release preempt others, by simulating it again without preemption."""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.operations.gate.baseline import Baseline
from kschedctl.operations.shared.diagnosis.blocked import blocked_pods
from kschedctl.operations.shared.inputs.inspectors import inspector
from kschedctl.operations.shared.inputs.prepared import head_of
from kschedctl.whatif.scenarios.check_results import ExpectationResult, Violation
from kschedctl.whatif.simulate import SimulationResult, simulate


def with_preemption_causes(
    outcome: ExpectationResult, baseline: Baseline, result: SimulationResult
) -> ExpectationResult:
    """Add to each violation of `noPreemption` why no node would take the preemptor as it is."""
    cluster = baseline.cluster
    options = replace(baseline.inputs(baseline.release).options, preemption=False)
    trial = simulate(cluster.session, options, result.spec, inspector=inspector(cluster, head_of(cluster)))
    reasons = {entry.workload: entry.cause.text() for entry in blocked_pods(trial.pending) if entry.reasons}

    def explained(violation: Violation) -> Violation:
        if violation.wording is None or violation.workload not in reasons:
            return violation
        reason = f"{violation.wording.reason}: {reasons[violation.workload]}"
        return replace(violation, wording=replace(violation.wording, reason=reason))

    return replace(outcome, findings=tuple(map(explained, outcome.findings)))
