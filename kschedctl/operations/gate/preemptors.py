"""Find out why the pods of a release preempt others, by simulating it again without preemption."""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.diagnosis.causes.base import BlockCause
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
    causes = {entry.workload: entry.cause for entry in blocked_pods(trial.pending) if entry.reasons}
    workloads = {pod.name: pod.workload for pod in result.tasks if pod.workload.kind != "DaemonSet"}
    # DaemonSets, and workloads that preempt only their own pods, have advice that asks for no node.
    displace_others = {key for each in result.evictions if (key := workloads.get(each.preemptor)) != each.workload}

    def explained(violation: Violation) -> Violation:
        if violation.wording is None or violation.workload is None or violation.workload not in causes:
            return violation
        cause = causes[violation.workload]
        reason = f"{violation.wording.reason}: {cause.text()}"
        advice = violation.wording.advice
        if violation.workload in displace_others and not _advises_new_node(cause):
            advice = f"{cause.advice()}. Or check that {violation.workload.full_name} needs its PriorityClass"
        return replace(violation, wording=replace(violation.wording, reason=reason, advice=advice))

    return replace(outcome, findings=tuple(map(explained, outcome.findings)))


def _advises_new_node(cause: BlockCause) -> bool:
    """Return whether the diagnosis agrees with the usual advice. Unlike that, its own has been tried."""
    adds_node = any(part.action.adds_node for part in cause.advice_parts()) and not cause.revised_hint
    return adds_node or not cause.advice()
