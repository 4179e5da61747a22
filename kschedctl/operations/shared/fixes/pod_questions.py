"""Put the questions of `explain` and `preempt` to the search for fixes: do these workloads get all their pods?"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.workloads import WorkloadKey, replica_count
from kschedctl.diagnosis.advice.best_effort import best_effort, candidate_errors
from kschedctl.diagnosis.advice.definitions import Definitions
from kschedctl.diagnosis.advice.fix import Fix
from kschedctl.diagnosis.advice.question import (
    NO_BETTER,
    STILL_FAILS,
    FailedSimulation,
    FixOutcome,
    PodToFix,
    TrialInputs,
    TrialQuestion,
)
from kschedctl.diagnosis.advice.search.loop import find_fixes
from kschedctl.diagnosis.advice.search.proof import FixQuestion, limited_by
from kschedctl.diagnosis.advice.search_limits import SearchLimits
from kschedctl.diagnosis.advice.sources.start_steps import replacement_steps
from kschedctl.diagnosis.advice.trials import MIN_RUNS, Trials, trial_options, without_preemption
from kschedctl.diagnosis.causes.base import BlockCause, key_of_named
from kschedctl.diagnosis.causes.steps.kinds import NODE_KINDS, FixKind
from kschedctl.objects.pod import Pod
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.shared.fixes.asked_pods import AskedPods
from kschedctl.operations.shared.fixes.blocked_pods import CandidateFinder, with_autoscaler_step
from kschedctl.operations.shared.fixes.questions import Ask, definitions_of, fixes_from_trials, trial_question
from kschedctl.operations.shared.inputs.inspectors import add_causes, inspector
from kschedctl.operations.shared.inputs.pod_selection import PodEvaluationRequest, requests_for_pending_pods
from kschedctl.operations.shared.inputs.prepared import head_of
from kschedctl.reports.blocked_by import workload_of_pod
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.model import ChainRoot
from kschedctl.simulation.scheduler.pod_groups import waits_for_group
from kschedctl.simulation.stages import BlockReason
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod
from kschedctl.whatif.orders import Question
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec, simulate

_ORDERS: Final = 4


class KnownTrial(NamedTuple):
    """The `result` of a joint trial, which has made some `changes` together with those for other workloads."""

    changes: Sequence[Change]
    result: SimulationResult


def candidates_for(request: PodEvaluationRequest) -> CandidateFinder:
    """Return how to look for the fixes of a requested pod."""
    origin = request.loaded_cluster
    release = AskedPods(origin, [request]).release
    listed = request.listed_in
    if listed is not None and listed.definitions is None:
        listed.definitions = definitions_of(origin, release)
    definitions = (listed and listed.definitions) or definitions_of(origin, release)
    return CandidateFinder(definitions, request.cluster.question.closed)


@best_effort
def fixes_for_pod(
    request: PodEvaluationRequest,
    report: Explanation,
    cause: BlockCause | None,
    scale_up: ScaleUpOutcome | None,
    limits: SearchLimits,
    costs: Mapping[str, float],
    known: KnownTrial | None = None,
) -> list[Fix]:
    """Return the fixes for a pod without a node. `scale_up` is a preview of what the autoscalers do."""
    session = request.cluster.session
    candidates = replace(candidates_for(request), limits=limits, costs=costs)
    is_running = isinstance(request.pod, PodRecord) and request.pod.pod.node_name
    if waits_for_group(session, request.pod) and not is_running:
        blocked = candidates.for_group(session, request.pod, request.gang_candidates)
        return find_fixes(_pod_question(request, report, candidates, blocked, None), limits, costs)
    with evaluate_pod(session, request.pod, request.gang_candidates) as decision:
        is_rejected = isinstance(decision, AdmissionRejection)
        if isinstance(request.pod, PodRecord) and (is_rejected or not request.pod.pod.source):
            return []
        blocked = candidates.for_pod(session, request.pod, decision, cause)
        if not (cause and FixKind.AUTOSCALE in cause.rules_out):  # the real autoscaler may fail to add those nodes
            blocked = with_autoscaler_step(blocked, scale_up, request.loaded_cluster.session)
        question = _pod_question(request, report, candidates, blocked, cause)
        if known is not None and question.trials is not None:
            question.trials.remember(known.changes, known.result)
        fixes = find_fixes(question, limits, costs)
    return [limited_by(fix, STILL_FAILS) if _lists_its_victim(request, fix) else fix for fix in fixes]


def _lists_its_victim(request: PodEvaluationRequest, fix: Fix) -> bool:
    """Return whether a fix leaves a preempted pod pending, which the same list of pending pods would then report."""
    if request.listed_in is None or not fix.verification.stranded_victims:
        return False
    victims = (pod for pod in request.cluster.session.loaded_pods if pod.full_name in fix.verification.victims)
    return any(map(request.listed_in.selects, victims))


def fixes_for_one_cycle(blocked: PodToFix, candidates: CandidateFinder) -> list[Fix]:
    """Return the fixes for a question about a single scheduling cycle, such as why it rejects a certain node."""
    question = FixQuestion(definitions=candidates.definitions, ask=lambda _: NO_BETTER, outcome=NO_BETTER, pod=blocked)
    return find_fixes(question, candidates.limits, candidates.costs)


def _pod_question(
    request: PodEvaluationRequest,
    report: Explanation,
    candidates: CandidateFinder,
    blocked: PodToFix,
    cause: BlockCause | None,
) -> FixQuestion:
    cluster = request.loaded_cluster
    definitions = candidates.definitions
    asked = AskedPods(cluster, [replace(request, equivalent_pods=())])
    question = replace(
        _trial_question(asked, definitions),
        causes={blocked.workload: cause} if cause else {},
        mismatches={blocked.workload: cause.mismatches if cause else ()},
        is_about_one_pod=True,
    )
    trials = Trials(question, _pod_count(request, blocked) + question.rival_count)
    trials.allow(candidates.limits.max_scheduled_pods if cluster.session.scheduler.transport is None else 0)
    blockers = report.cluster.blockers
    # No trial shows that a blocker is gone, unless it is a refusal that the simulation reproduces.
    before = trials.attempt([asked.simulation], ()) if blockers and trials.runs_left >= MIN_RUNS else None
    is_refused = before is not None and any(
        pod.not_created or pod.outcome is Outcome.INVALID for pod in before.results[0].tasks
    )
    stays_blocked = not all(blocker.stage == "create" and is_refused for blocker in blockers)
    simulation = asked.simulation
    if report.needs_preemption:
        simulation = replace(simulation, question=without_preemption(simulation.question))
    return FixQuestion(
        definitions=definitions,
        ask=lambda changes: STILL_FAILS if stays_blocked else trials.ask(changes),
        outcome=FixOutcome([simulation], is_blocked=stays_blocked, remaining=frozenset([blocked.workload])),
        trials=trials,
        pod=blocked,
        ruled_out=cause.rules_out if cause else frozenset(),
    )


def trials_for_all(requests: Sequence[PodEvaluationRequest]) -> Trials:
    """Return the trials in which the workloads of some pending pods must get all their pods."""
    cluster = requests[0].loaded_cluster
    asked = AskedPods(cluster, [replace(request, equivalent_pods=()) for request in requests])
    question = _trial_question(asked, candidates_for(requests[0]).definitions)
    return Trials(question, len(cluster.session.pending()))


def beside_others(fixes: Sequence[Fix], requests: Sequence[PodEvaluationRequest]) -> list[Fix]:
    """Limit the claims of one workload's fixes to what holds if all `requests` need their pods at once."""
    trials = trials_for_all(requests)
    simulation = AskedPods(requests[0].loaded_cluster, requests).simulation
    limited = []
    for fix in fixes:
        attempt = trials.attempt([simulation], fix.steps) if fix.is_complete else None
        holds = attempt is not None and not simulation.problem(attempt.results[0])
        limited.append(limited_by(fix, STILL_FAILS) if fix.is_complete and not holds else fix)
    return limited


def _trial_question(asked: AskedPods, definitions: Definitions) -> TrialQuestion:
    cluster = asked.cluster
    return TrialQuestion(
        session=cluster.session,
        options=replace(trial_options(cluster.options), orders=cluster.options.orders or _ORDERS),
        spec=asked.spec(definitions.cluster),
        main=asked.simulation.question,
        definitions=definitions,
        pod_templates=cluster.pod_templates,
        find_failures=asked.find_failures,
        applies=asked.applies,
        closed_nodes=cluster.question.closed,
        restorations=cluster.question.restorations,
        rival_count=len(asked.rivals),
    )


def _pod_count(request: PodEvaluationRequest, blocked: PodToFix) -> int:
    """Estimate how many pods a trial schedules. Setting up four nodes is as much work as one."""
    session = request.cluster.session
    workload = session.cluster.objects.ownership.workload(blocked.workload)
    nodes = session.cluster.nodes.count
    replicas = nodes if blocked.workload.kind == "DaemonSet" else (workload and replica_count(workload)) or 1
    return max(replicas, 1 + len(request.equivalent_pods), len(request.gang_candidates)) + nodes // 4


def fixes_for_all(
    cluster: Cluster,
    requests: Sequence[PodEvaluationRequest],
    refused: Sequence[WorkloadKey] = (),
    ask: Ask | None = None,
) -> list[Fix]:
    """Return the fixes with which several pods and `refused` workloads get all their pods together.

    `ask` is needed if the command can fail although they do.
    """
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
            from kschedctl.operations.shared.since.single_pods import with_shared_restorations

            cluster = with_shared_restorations(cluster, first)
        question = trial_question(
            cluster,
            asked.release,
            options,
            first,
            asked.simulation.question,
            asked.find_failures,
            counts_blocker=asked.is_blocked_by,
        )
        trials = Trials(replace(question, applies=asked.applies), len(first.tasks), first)
        # If only the cluster has recorded a refusal, no trial can show that a fix ends it.
        unverified = asked.refused_only_on_record(first)
        on_record = FixOutcome(is_blocked=bool(unverified), remaining=unverified)
        fixes = (limited_by(fix, on_record) for fix in fixes_from_trials(trials, ask))
        return [fix for fix in fixes if fix.record.helped or not unverified]
    return []


def fixes_for_refused_pod(request: PodEvaluationRequest, report: Explanation) -> list[Fix]:
    """Return the fixes with which the workload of a refused pod gets all its pods."""
    key = workload_of_pod(report.pod)
    # The trials reproduce the refusals of new pods, and look at the blockers that name this workload.
    blockers = (caveat for caveat in report.cluster.blockers if caveat.stage != "create")
    stays_blocked = not all(str(key) in blocker.workloads for blocker in blockers)
    return fixes_for_all(request.loaded_cluster, [request], [key], (lambda _: STILL_FAILS) if stays_blocked else None)


def fixes_at_root(request: PodEvaluationRequest, root: ChainRoot) -> list[Fix]:
    """Return the fixes with which a pod and all workloads that it waits for get their pods, or at least the root."""
    keys = [key_of_named(link.waits_for) for link in root.links]
    fixes = fixes_for_all(request.loaded_cluster, [request], keys) if root.is_simulated else []
    if complete := [fix for fix in fixes if fix.is_complete]:
        return complete
    return [limited_by(fix, STILL_FAILS) for fix in _fixes_for_root_alone(request.loaded_cluster, root)[:1]]


def _fixes_for_root_alone(cluster: Cluster, root: ChainRoot) -> list[Fix]:
    """Return the fixes that get the pending pods of a chain's root scheduled."""
    if root.stage != "schedule" or root.is_cycle:
        return []
    key = key_of_named(root.workload)
    pod_names = {pod.name for pod in cluster.records.store.descendant_pods(key)}
    requests = [
        request for request in requests_for_pending_pods(cluster, key.namespace) if request.pod.name in pod_names
    ]
    return [fix for fix in fixes_for_all(cluster, requests) if fix.is_complete] if requests else []


def fixes_by_replacement(cluster: Cluster, workload: WorkloadKey, reason: BlockReason) -> list[Fix]:
    """Return the step that replaces a pod which is stuck on its node, with the nodes that the new pods need."""
    definitions = definitions_of(cluster)
    new_pods = FailedSimulation(Question())

    def find_failures(result: SimulationResult, _: TrialInputs) -> FixOutcome:
        if all(pod.workload != workload for pod in result.tasks):
            return NO_BETTER
        return FixOutcome([] if result.succeeds else [new_pods])

    simulations = TrialQuestion(
        session=cluster.session,
        options=trial_options(cluster.options),
        spec=SimulationSpec(pending_of=frozenset()),
        main=new_pods.question,
        definitions=definitions,
        find_failures=find_failures,
        closed_nodes=cluster.question.closed,
    )
    trials = Trials(simulations, pod_count=1)
    options = [steps for steps in replacement_steps(workload, reason, definitions) if not trials.refuses(steps)]
    question = FixQuestion(
        definitions=definitions,
        ask=trials.ask,
        outcome=replace(NO_BETTER, options=[options], remaining=frozenset([workload])),
        trials=trials,
        source_kinds=NODE_KINDS,
        scope="result",
    )
    return [fix for fix in find_fixes(question, SearchLimits(max_fixes=1)) if fix.is_complete]
