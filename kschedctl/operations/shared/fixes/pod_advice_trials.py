"""Test the advice of `explain`. Its changes must get the workload all its pods, and not only the evaluated one."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from msgspec.structs import replace

from kschedctl.diagnosis.advice.best_effort import candidate_errors
from kschedctl.diagnosis.advice.question import TrialInputs
from kschedctl.diagnosis.advice.search_budget import current_budget
from kschedctl.diagnosis.advice.trials import trial_options
from kschedctl.diagnosis.causes.base import key_of_named
from kschedctl.diagnosis.causes.diagnosis.blocked import blocked_workloads
from kschedctl.diagnosis.findings.subjects import SettledCluster
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.shared.diagnosis import blocked
from kschedctl.operations.shared.fixes.advice_trials import AdviceTrials
from kschedctl.operations.shared.fixes.asked_pods import AskedPods, has_gated_manifest
from kschedctl.operations.shared.inputs.inspectors import add_causes, inspector
from kschedctl.operations.shared.inputs.pod_selection import PodEvaluationRequest
from kschedctl.operations.shared.inputs.prepared import head_of
from kschedctl.reports.cause.build import blocked_report
from kschedctl.reports.diagnostic.advice_results import AdviceResults
from kschedctl.reports.diagnostic.subject import Answer
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.fixes.model import FixReport
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.simulate import simulate


def advice_results(
    report: Explanation, fixes: Sequence[FixReport], cluster: Cluster, requests: Sequence[PodEvaluationRequest] = ()
) -> AdviceResults:
    """Test the advice of the report on some `requests`, or on the pods that a workload of the cluster lacks."""
    answer = Answer.of(report, list(fixes))
    entries = report.blocked_workloads
    workloads = [] if requests else [entry.workload for entry in entries]
    workloads += (link.waits_for for entry in entries if entry.root for link in entry.root.links)
    with candidate_errors():
        asked = AskedPods(cluster, requests, list(map(key_of_named, workloads)))
        if asked.is_too_large:
            return AdviceResults()
        advice = AdviceTrials(cluster, asked.release, partial(_answer_with, asked)).run(answer)
        if not advice.results or _is_reproduced(answer, unchanged := _answer_with(asked, ())):
            return advice
        if unchanged.simulated == "yes":  # A simulation can still show that the advice leads to a new problem.
            return AdviceResults([fix for fix in advice.results if fix.record.uncovered])
    return AdviceResults()


def _is_reproduced(answer: Answer, simulated: Answer) -> bool:
    """Return whether the simulation has the report's problems. Otherwise, it cannot show that they are gone."""
    codes = {caveat.code for caveat in answer.caveats if caveat.blocks or (caveat.is_open and caveat.proposals)}
    has_failures = answer.simulated != "no" or simulated.simulated == "no" or bool(codes)
    return has_failures and codes <= {caveat.code for caveat in simulated.caveats}


def _answer_with(asked: AskedPods, changes: Sequence[Change]) -> Answer:
    """Simulate the workloads with some changes. For `explain`, a pod that needs preemption does not fit."""
    current_budget().charge_question()
    cluster = asked.cluster
    inputs = TrialInputs(cluster.session, asked.spec(cluster.records.store), asked.release)
    inputs = inputs.with_changes(changes, asked.applies, cluster.pod_templates)
    options = replace(trial_options(cluster.options), preemption=False)
    result = simulate(inputs.session, options, inputs.spec, inspector=inspector(cluster, head_of(cluster)))
    add_causes(result, cluster)
    caveats = [*cluster.summary.caveats, *cluster.caveats(SettledCluster(cluster.input, result, inputs.release))]
    found = (entry for entry in blocked.blocked_in(result) if entry.workload in asked.workloads)
    entries = blocked_workloads(
        blocked.named_by_findings(found, caveats, caveats), blocked.blocked_cluster(cluster, result, inputs.release)
    )
    return Answer(
        simulated="no" if asked.simulation.problem(result) or has_gated_manifest(inputs) else "yes",
        blocked=list(map(blocked_report, entries)),
        caveats=caveats,
    )
