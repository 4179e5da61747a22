"""Search for the fixes that `explain` and `preempt` show."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.advice.answers import CommandAnswer, within
from kschedctl.advice.best_effort import best_effort, candidate_errors
from kschedctl.advice.confirmation import Confirmation
from kschedctl.advice.definitions import Definitions
from kschedctl.advice.fix import Fix
from kschedctl.advice.fix_admission import FixAdmission
from kschedctl.advice.question import PodToFix, WholeQuestion
from kschedctl.advice.search import FixSearch
from kschedctl.advice.search_limits import SearchLimits
from kschedctl.advice.trials import MIN_RUNS, Trials, trial_options
from kschedctl.causes.base import BlockCause
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.objects.mismatch import Mismatch
from kschedctl.objects.pod import Pod
from kschedctl.operations.asked_pods import AskedPods
from kschedctl.operations.blocked_pods import CandidateFinder
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.fixes import whole_question
from kschedctl.operations.inspectors import add_causes, inspector
from kschedctl.operations.pod_selection import PodEvaluationRequest
from kschedctl.operations.prepared import head_of
from kschedctl.reports.blocked_by import workload_of_pod
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.model import Caveat
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.decision import Outcome
from kschedctl.simulation.pod_groups import waits_for_group
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.whatif.simulate import simulate
from kschedctl.workloads import WorkloadKey, replica_count

_ORDERS: Final = 4


def candidates_for(request: PodEvaluationRequest) -> CandidateFinder:
    """Return how to look for the fixes of a requested pod."""
    origin = request.loaded_cluster
    release = AskedPods(origin, [request]).release
    admission = FixAdmission(origin.session, release, pod_templates=origin.pod_templates)
    return CandidateFinder(Definitions(release, origin.records.store, admission=admission), request.cluster.closed)


@best_effort
def fixes_for_pod(
    request: PodEvaluationRequest,
    report: Explanation,
    cause: BlockCause | None,
    scale_up: ScaleUpOutcome | None,
    limits: SearchLimits,
    costs: Mapping[str, float],
) -> list[Fix]:
    """Return the fixes for a pod without a node. `scale_up` is a preview of what the autoscalers do."""
    blockers = [caveat for caveat in report.cluster.caveats if caveat.blocks]
    session = request.cluster.session
    candidates = replace(candidates_for(request), limits=limits, costs=costs)
    is_running = isinstance(request.pod, PodRecord) and request.pod.pod.node_name
    if waits_for_group(session, request.pod) and not is_running:
        blocked = candidates.for_group(session, request.pod, request.gang_candidates)
        return _confirmed(request, candidates, blocked, scale_up, blockers)
    with evaluate_pod(session, request.pod, request.gang_candidates) as decision:
        is_rejected = isinstance(decision, AdmissionRejection)
        if isinstance(request.pod, PodRecord) and (is_rejected or not request.pod.pod.source):
            return []
        blocked = candidates.for_pod(session, request.pod, decision, cause)
        if cause and FixKind.AUTOSCALE in cause.rules_out:
            scale_up = None  # the real autoscaler fails to add the nodes of the preview
        return _confirmed(request, candidates, blocked, scale_up, blockers, cause.mismatches if cause else ())


def _confirmed(
    request: PodEvaluationRequest,
    candidates: CandidateFinder,
    blocked: PodToFix,
    scale_up: ScaleUpOutcome | None,
    blockers: Sequence[Caveat],
    mismatches: Sequence[Mismatch] = (),
) -> list[Fix]:
    cluster = request.loaded_cluster
    definitions = candidates.definitions
    asked = AskedPods(cluster, [replace(request, equivalent_pods=())])
    question = WholeQuestion(
        session=cluster.session,
        options=replace(trial_options(cluster.options), orders=cluster.options.orders or _ORDERS),
        spec=asked.spec(definitions.cluster),
        main=asked.simulation.question,
        definitions=definitions,
        pod_templates=cluster.pod_templates,
        find_failures=asked.find_failures,
        applies=asked.applies,
        closed_nodes=cluster.closed,
        restorations=cluster.restorations,
        mismatches={blocked.workload: mismatches},
        rival_count=len(asked.rivals),
        is_about_one_pod=True,
    )
    trials = Trials(question, _pod_count(request, blocked) + question.rival_count)
    trials.allow(candidates.limits.max_scheduled_pods if cluster.session.scheduler.transport is None else 0)
    confirmation = Confirmation(trials, asked.simulation, blocked)
    fixes = FixSearch(trials).for_workload(confirmation, scale_up)
    fixes = [confirmation.in_all_orders(fix) for fix in fixes if blocked.target.can_apply(fix.steps)]
    # No trial shows that a blocker is gone, unless it is a refusal that the simulation reproduces.
    before = trials.attempt([asked.simulation], ()) if blockers and trials.runs_left >= MIN_RUNS else None
    is_refused = before is not None and any(
        pod.not_created or pod.outcome is Outcome.INVALID for pod in before.results[0].tasks
    )
    answer = CommandAnswer(passes=all(blocker.stage == "create" and is_refused for blocker in blockers))
    return [within(fix, answer) for fix in confirmation.proven(fixes)]


def _pod_count(request: PodEvaluationRequest, blocked: PodToFix) -> int:
    """Estimate how many pods a trial schedules. Setting up four nodes is as much work as one."""
    session = request.cluster.session
    workload = session.cluster.objects.ownership.workload(blocked.workload)
    nodes = session.cluster.nodes.count
    replicas = nodes if blocked.workload.kind == "DaemonSet" else (workload and replica_count(workload)) or 1
    return max(replicas, 1 + len(request.equivalent_pods), len(request.gang_candidates)) + nodes // 4


def fixes_for_all(
    cluster: Cluster, requests: Sequence[PodEvaluationRequest], refused: Sequence[WorkloadKey] = ()
) -> list[Fix]:
    """Return the fixes with which several pods and `refused` workloads get all their pods together."""
    requests = [request for request in requests if isinstance(request.pod, Pod) or request.pod.pod.source]
    if not cluster.options.fixes or cluster.session.scheduler.transport:
        return []
    asked = AskedPods(cluster, requests, refused)
    options = trial_options(cluster.options)
    if asked.is_too_large:
        return []
    with candidate_errors():
        spec = asked.spec(cluster.records.store)
        make_inspector = inspector(cluster, head_of(cluster))
        first = simulate(cluster.session, options, spec, inspector=make_inspector)
        add_causes(first, cluster)
        if cluster.earlier is not None:
            from kschedctl.operations.since.single_pods import with_shared_restorations

            cluster = with_shared_restorations(cluster, first)
        question = whole_question(
            cluster,
            asked.release,
            options,
            first,
            asked.simulation.question,
            asked.find_failures,
            counts_blocker=asked.is_about_refused,
        )
        question = replace(question, applies=asked.applies, recorded_refusals=asked.refused_only_on_record(first))
        trials = Trials(question, len(first.tasks), first)
        return FixSearch(trials).for_question(trials.ask_question(()))
    return []


def fixes_for_refused_pod(request: PodEvaluationRequest, report: Explanation) -> list[Fix]:
    """Return the fixes with which the workload of a refused pod gets all its pods."""
    key = workload_of_pod(report.pod)
    fixes = fixes_for_all(request.loaded_cluster, [request], [key])
    # The trials reproduce the refusals of new pods, and look at the blockers that name this workload.
    blockers = (caveat for caveat in report.cluster.caveats if caveat.blocks and caveat.stage != "create")
    answer = CommandAnswer(passes=all(str(key) in blocker.workloads for blocker in blockers))
    return [within(fix, answer) for fix in fixes]
