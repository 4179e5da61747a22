"""Search for the fixes that `explain` and `preempt` show. They ask whether the pods' workloads get all their pods."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.advice.answers import CommandAnswer, within
from kschedctl.advice.best_effort import best_effort, candidate_errors
from kschedctl.advice.confirmation import Confirmation
from kschedctl.advice.definitions import Definitions
from kschedctl.advice.fix import Fix
from kschedctl.advice.fix_admission import FixAdmission
from kschedctl.advice.question import FailedSimulation, PodToFix, QuestionFailures, TrialInputs, WholeQuestion
from kschedctl.advice.search import FixSearch
from kschedctl.advice.search_limits import SearchLimits
from kschedctl.advice.trials import MIN_RUNS, Trials, trial_options
from kschedctl.causes.base import BlockCause
from kschedctl.causes.steps.context import as_unbound_pod
from kschedctl.causes.steps.edits import Reference
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.findings.subjects import SettledCluster
from kschedctl.objects.apps import Deployment, ReplicaSet, ReplicationController, StatefulSet
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.mismatch import Mismatch
from kschedctl.objects.pod import Pod
from kschedctl.operations.blocked_pods import CandidateFinder
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.fixes import failures_of_checks, whole_question
from kschedctl.operations.inspectors import add_causes, inspector
from kschedctl.operations.pod_selection import PodEvaluationRequest
from kschedctl.operations.prepared import head_of
from kschedctl.reports.blocked_by import workload_of_pod
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.explain.shortfalls import CONSEQUENCES
from kschedctl.reports.model import Caveat
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.decision import Outcome
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.pod_groups import waits_for_group
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.changes import Change, Delete, Scale
from kschedctl.whatif.evaluation.candidates import template_pod
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod
from kschedctl.whatif.orders import Question
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec, simulate
from kschedctl.whatif.stalled_rollouts import ResumeRollouts
from kschedctl.workloads import WORKLOAD_TYPES, WorkloadKey, replica_count, workload_key
from kschedctl.workloads.controllers import is_recreated
from kschedctl.workloads.manifest_set import ManifestSet

_ROLLOUT_KINDS: Final = ("Deployment", "StatefulSet", "DaemonSet")
_SCALABLE: Final = (Deployment, StatefulSet, ReplicaSet, ReplicationController)
_ORDERS: Final = 4
_MAX_PODS_TO_SIMULATE: Final = 2000


class _Asked(Struct, frozen=True, dict=True):
    """The pods that were requested, and the `refused` workloads, whose controllers cannot create theirs."""

    cluster: Cluster
    requests: Sequence[PodEvaluationRequest]
    refused: Sequence[WorkloadKey] = ()

    @cached_property
    def _chains(self) -> list[tuple[WorkloadKey, ...]]:
        return [
            (
                WorkloadKey("Pod", pod.namespace, pod.name),
                *request.cluster.session.cluster.objects.ownership.owner_chain(pod),
            )
            for request in self.requests
            for pod in (
                as_unbound_pod(request.pod),
                *request.gang_candidates,
                *map(as_unbound_pod, request.equivalent_pods),
            )
        ]

    @cached_property
    def workloads(self) -> frozenset[WorkloadKey]:
        # Either of the last two can be the workload, depending on the manifests. See `Ownership.root_owner`.
        return frozenset([*self.refused, *(key for chain in self._chains for key in chain[1:][-2:])])

    @cached_property
    def rivals(self) -> list[WorkloadKey]:
        """The workload of each other pending pod that may take first what a fix frees."""
        if not (pending := self.cluster.session.pending()):
            return []
        pods = (
            request.pod if isinstance(request.pod, PodRecord) else request.cluster.session.admit(request.pod)
            for request in self.requests
        )
        priority = min((pod.priority for pod in pods if not isinstance(pod, AdmissionRejection)), default=0)
        sources = (record.pod.source for record in pending if record.priority >= priority)
        keys = map(self.cluster.records.store.workload_of, filter(None, sources))
        return [key for key in keys if key not in self.workloads]

    @cached_property
    def simulation(self) -> FailedSimulation:
        return FailedSimulation(Question(), lambda pod: pod.workload in self.workloads, own_problem=self._problem)

    def _problem(self, result: SimulationResult) -> str:
        """A rival that stays pending neither fails the question nor hides a stuck rollout."""
        if any(pod.workload in self.workloads for pod in result.unscheduled):
            return "unscheduled pods"
        is_stuck = any(rollout.workload in self.workloads for rollout in result.stuck_rollouts)
        return result.obstacle if is_stuck or not (result.succeeds or result.unscheduled) else ""

    @cached_property
    def release(self) -> ManifestSet:
        without_file = (
            request.pod for request in self.requests if isinstance(request.pod, Pod) and not request.is_from_cluster
        )
        return next(
            (request.release for request in self.requests if request.release.objects), ManifestSet(tuple(without_file))
        )

    def applies(self, obj: TopLevel) -> bool:
        """Leave out the other pods and workloads of the manifests, since each is evaluated separately."""
        key = workload_key(obj)
        return not isinstance(obj, (Pod, *WORKLOAD_TYPES)) or any(key in chain for chain in self._chains)

    def spec(self, store: Store) -> SimulationSpec:
        """Let controllers continue their work, add the additional replicas, and recreate the running pods."""
        resumed = list(self.refused)
        changes = list[Change]()
        for request in self.requests:
            pod = request.pod
            workload = request.workload
            if isinstance(pod, PodRecord) and pod.pod.source:
                resumed += [key for key in [store.workload_of(pod.pod.source)] if key.kind in _ROLLOUT_KINDS]
                is_replaced = pod.pod.node_name and is_recreated(pod.pod)
                changes += [Delete(Reference("Pod", pod.namespace, pod.name).path)] if is_replaced else []
            elif workload is not None and workload.from_cluster:
                key = WorkloadKey(workload.kind, workload.namespace, workload.name)
                if isinstance(obj := store.ownership.workload(key), _SCALABLE):
                    changes.append(Scale(Reference(*key).path, (replica_count(obj) or 0) + 1))
        return SimulationSpec(
            manifests=list(filter(self.applies, self.release.objects)),
            changes=[ResumeRollouts(tuple(resumed)), *changes],
            rollout=self.cluster.rollout,
            count_excess_pods=True,
            measures_slack=self.cluster.options.orders != 1,
            pending_of=self.workloads.union(self.rivals),
            release=self.release,
        )

    def find_failures(self, result: SimulationResult, inputs: TrialInputs) -> QuestionFailures:
        if self.simulation.problem(result):
            return QuestionFailures([self.simulation])
        caveats = [*self.cluster.summary.caveats, *self._checks_of_refused(result, inputs.release)]
        deletes_old_pods = self.cluster.rollout is RolloutMode.RECREATE
        return failures_of_checks(caveats, is_blocked=not (deletes_old_pods or all(self._fit_alone(inputs))))

    def _checks_of_refused(self, result: SimulationResult, release: ManifestSet) -> list[Caveat]:
        """Return the findings about the `refused` workloads, because only a check reproduces some refusals."""
        if not self.refused:
            return []
        caveats = self.cluster.caveats(SettledCluster(self.cluster.input, result, release))
        return list(filter(self.is_about_refused, caveats))

    def is_about_refused(self, caveat: Caveat) -> bool:
        """Return whether a finding blocks one of the `refused` workloads."""
        return any(str(key) in caveat.workloads for key in self.refused)

    def refused_only_on_record(self, result: SimulationResult) -> frozenset[WorkloadKey]:
        """Return the `refused` workloads whose refusal neither the simulation nor a check reproduces.

        The simulation creates their pods, which may then lack a node. A fix for that leaves the refusal in place.
        """
        without_node = {pod.workload for pod in result.unscheduled}
        reasons = ((pod.workload, pod.reason) for pod in result.unscheduled if pod.record is None or pod.blocked)
        reproduced = {workload for workload, reason in reasons if reason and reason.code not in CONSEQUENCES}
        reproduced |= {rollout.workload for rollout in result.stuck_rollouts} - without_node
        reproduced |= failures_of_checks(self._checks_of_refused(result, self.release)).refused.keys()
        return frozenset(self.refused) - reproduced

    def _fit_alone(self, inputs: TrialInputs) -> Iterator[bool]:
        """Try each applied Deployment as the command does: one pod beside the old ones, or else its whole rollout."""
        options = trial_options(self.cluster.options)
        manifests = inputs.spec.manifests
        store = self.cluster.records.store
        others = [manifest for manifest in manifests if not isinstance(manifest, (Pod, *WORKLOAD_TYPES))]
        for listed_manifest in manifests:
            if isinstance(listed_manifest, Deployment) and store.descendant_pods(workload_key(listed_manifest)):
                pod = template_pod(listed_manifest, self.cluster.objects).pods[0]
                pod = replace(pod, metadata=replace(pod.metadata, owner_references=()))
                spec = replace(inputs.spec, manifests=[*others, pod], pending_of=frozenset())
                tasks = simulate(inputs.session, options, spec).tasks
                if not all(task.placed for task in tasks if task.name == pod.full_name):
                    spec = replace(spec, manifests=[*others, listed_manifest])
                    result = simulate(inputs.session, replace(options, preemption=False), spec)
                    yield bool(result.rollouts) and result.succeeds


def candidates_for(request: PodEvaluationRequest) -> CandidateFinder:
    """Return how to look for the fixes of a requested pod."""
    origin = request.loaded_cluster
    release = _Asked(origin, [request]).release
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
    asked = _Asked(cluster, [replace(request, equivalent_pods=())])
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


@best_effort
def fixes_for_all(
    cluster: Cluster, requests: Sequence[PodEvaluationRequest], refused: Sequence[WorkloadKey] = ()
) -> list[Fix]:
    """Return the fixes with which several pods and `refused` workloads get all their pods together."""
    requests = [request for request in requests if isinstance(request.pod, Pod) or request.pod.pod.source]
    pod_count = sum(1 + len(request.equivalent_pods) for request in requests)
    if not cluster.options.fixes or cluster.session.scheduler.transport:
        return []
    asked = _Asked(cluster, requests, refused)
    options = trial_options(cluster.options)
    if pod_count + len(asked.rivals) > _MAX_PODS_TO_SIMULATE:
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
