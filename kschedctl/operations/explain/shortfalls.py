"""What is stuck: reports on the workloads that are short of pods, at whatever stage."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from functools import cached_property
from itertools import chain
from typing import TYPE_CHECKING, NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.admission.quota import recorded_shortages
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.workload import key_of, pod_template
from kschedctl.diagnosis.advice.best_effort import best_effort, candidate_errors
from kschedctl.diagnosis.causes.base import BlockedWorkload, key_of_named, named
from kschedctl.diagnosis.causes.refusals import with_recorded_rule
from kschedctl.diagnosis.causes.stages.quota_demand import limits_exceeded_at_peak, quota_demand
from kschedctl.diagnosis.causes.steps.context import as_unbound_pod
from kschedctl.diagnosis.findings.checks.waits import waiting_finding
from kschedctl.objects.apps import Job
from kschedctl.objects.core import LimitRange
from kschedctl.objects.kueue import KueueWorkload, is_queued
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.wording import Wording, describe_command
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.explain.bound_pods import bound_pod_reports
from kschedctl.operations.explain.pod_decision import decide_pod
from kschedctl.operations.explain.progressing_rollouts import progressing_rollouts, without_ended_waits
from kschedctl.operations.explain.shortfall_fixes import ShortfallSearch
from kschedctl.operations.explain.single_pod import explain_request
from kschedctl.operations.shared.inputs.pod_selection import PodEvaluationRequest, requests_for_pending_pods
from kschedctl.reports.explain.build import ReportHeader, shortfall_explanation
from kschedctl.reports.explain.model import Explanation, ShortfallReport
from kschedctl.reports.explain.not_started import is_not_started
from kschedctl.reports.explain.shortfalls import CONSEQUENCES, record_report, shortfall_report
from kschedctl.reports.explain.with_fixes import PodFixes, explanation_with_fixes
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.model import Caveat, WorkloadProgress
from kschedctl.reports.quota_increases import (
    QuotaIncrease,
    highest_increases,
    quota_advice,
    quota_increases,
    recorded_increases,
)
from kschedctl.reports.summaries import caveat_of, pod_summary, with_caveats
from kschedctl.simulation.recorded.young_symptoms import are_recovering
from kschedctl.simulation.stages import BlockCode, Stage
from kschedctl.whatif.aborted_rollouts import AbortedRollout, aborted_rollouts
from kschedctl.whatif.missing_pods import Shortfall, lacks_ready_pods, ready_and_desired, unready_among
from kschedctl.whatif.shortfalls import find_shortfalls, next_pod
from kschedctl.whatif.unexplained_waits import unexplained_waits

if TYPE_CHECKING:
    from kschedctl.diagnosis.advice.fix import Fix
    from kschedctl.diagnosis.causes.chain.blocked_cluster import BlockedCluster
    from kschedctl.operations.shared.inputs.queue_decisions import WaitingWorkload
    from kschedctl.simulation.recorded.records import Records

_MAX_REPORTS = 3


@best_effort
def fixes_for_selection(requests: Sequence[PodEvaluationRequest], stuck: StuckWorkloads | None) -> list[FixReport]:
    """Return the fixes for several requests together with the pods that their workloads, or the `stuck` ones, lack."""
    from kschedctl.diagnosis.advice.question import FixOutcome
    from kschedctl.diagnosis.advice.search.proof import limited_by
    from kschedctl.operations.shared.fixes.pod_questions import fixes_for_all  # most reports need no simulation
    from kschedctl.reports.fixes.build import fix_report

    selections = [stuck] if stuck else []
    pending: list[PodEvaluationRequest] = []
    for request in requests:
        if (workload := request.workload) is not None and request.base_cluster is not None:
            key = WorkloadKey(workload.kind, workload.namespace, workload.name)
            selections.append(StuckWorkloads(request.base_cluster, None, key))
            pending += selections[-1].pending
    failures = _Failures.of([report for selection in selections for report in selection.answers])
    cluster = stuck.cluster if stuck else requests[0].loaded_cluster
    still_fails = FixOutcome(is_blocked=True, remaining=failures.not_refused)
    reports = []
    for fix in fixes_for_all(cluster, [*pending, *requests], failures.refused):
        is_proven = failures.are_simulated and _holds_for_each_pod(fix, stuck)
        limited = fix if is_proven else limited_by(fix, still_fails)
        if limited.record.helped or not fix.record.helped:  # otherwise, all that it seemed to help stay blocked
            reports.append(fix_report(limited))
    return reports


class _Failures(NamedTuple):
    """Why workloads lack pods, apart from pending ones.

    Attributes:
        refused: The workloads whose pods the API server refuses.
        not_refused: Those with a cause of their own at another stage.
        are_simulated: Whether a simulation shows all failures. None shows a failure to start.
    """

    refused: list[WorkloadKey]
    not_refused: frozenset[WorkloadKey]
    are_simulated: bool

    @classmethod
    def of(cls, reports: Sequence[Explanation]) -> _Failures:
        refused: dict[WorkloadKey, None] = {}
        with_own_cause = set()
        are_simulated = True
        for report in reports:
            if report.verdict != "no":
                continue
            if (shortfall := report.shortfall) is None:
                are_simulated = False
            elif not _is_consequence(report):
                with_own_cause.add(key_of_named(shortfall.workload))
                if shortfall.blocked_by.stage == "create":
                    refused[key_of_named(shortfall.workload)] = None
                else:
                    are_simulated = False
            elif shortfall.blocked_by.stage == "start":
                are_simulated = False
        return cls(list(refused), frozenset(with_own_cause.difference(refused)), are_simulated)


def _holds_for_each_pod(fix: Fix, stuck: StuckWorkloads | None) -> bool:
    """Ask about the pending pods again as the command does: each alone, which can differ from all together."""
    if stuck is None or not fix.is_complete:
        return True
    from kschedctl.operations.shared.inputs.apply_changes import with_changes_applied

    with candidate_errors():
        requests = requests_for_pending_pods(with_changes_applied(stuck.cluster, fix.changes), stuck.namespace)
        return all(decide_pod(request).answer.verdict != "no" for request in requests)
    return False


def _is_consequence(report: Explanation) -> bool:
    return report.shortfall is not None and report.shortfall.blocked_by.code in CONSEQUENCES


def is_refusal(shortfall: ShortfallReport) -> bool:
    """Return whether a workload cannot create its pods, for a lasting reason of its own."""
    blocked_by = shortfall.blocked_by
    return not shortfall.transient and blocked_by.stage == "create" and blocked_by.code not in CONSEQUENCES


def _with_rule(shortfall: Shortfall) -> Shortfall:
    if shortfall.record is None or shortfall.reason.stage is not Stage.CREATE:
        return shortfall
    reason = with_recorded_rule(shortfall.reason, shortfall.record.message, shortfall.workload.namespace)
    return replace(shortfall, reason=reason)


class StuckWorkloads:
    """The pods that a cluster lacks, optionally only in one namespace or of one workload.

    An aborted rollout lacks none, and its old revision still serves, so it counts only `with_aborts`.
    """

    def __init__(
        self,
        cluster: Cluster,
        namespace: str | None = None,
        workload: WorkloadKey | None = None,
        *,
        with_aborts: bool = True,
    ) -> None:
        self._with_aborts = with_aborts
        self.cluster = cluster
        self.namespace = namespace
        self._workload = workload
        self._records: Records = cluster.records
        self._unready_pods: dict[WorkloadKey, Pod | None] = {}
        self._counts_by_workload: dict[WorkloadKey, tuple[int, int | None]] = {}

    @cached_property
    def pending(self) -> list[PodEvaluationRequest]:
        """One request for each set of equivalent unscheduled pods, unless they only wait for their rollout."""
        transient = {pod.full_name for shortfall in self._progressing for pod in shortfall.pods}
        requests = requests_for_pending_pods(
            self.cluster, self.namespace, lambda pod: self._is_selected(pod) and pod.full_name not in transient
        )
        return [replace(request, statuses=self._statuses(request)) for request in requests]

    @cached_property
    def _progressing(self) -> list[Shortfall]:
        pending = filter(self._is_selected, self.cluster.session.pending())
        return progressing_rollouts(self.cluster, pending, self._shortfalls)

    def _is_selected(self, pod_record: PodRecord) -> bool:
        pod = pod_record.pod.source
        if self._workload is None or pod is None:
            return self._workload is None and self.namespace in (None, pod_record.namespace)
        return self._workload in self._records.store.ownership.owner_chain(pod)

    @cached_property
    def _shortfalls(self) -> list[Shortfall]:
        return without_ended_waits(self.cluster, self._find(self.namespace, self._workload))

    def _find(self, namespace: str | None, workload: WorkloadKey | None = None) -> list[Shortfall]:
        return list(map(_with_rule, find_shortfalls(self._records, self.cluster.session, namespace, workload)))

    @cached_property
    def answers(self) -> list[Explanation]:
        """The verdicts on everything but unscheduled pods: shortfalls, bound Pending pods, and their consequences."""
        return [*self._answers_on_pods, *(answer for _, answer in self._aborts)]

    @cached_property
    def reports(self) -> list[Explanation]:
        """The `answers` with their causes and fixes."""
        search = ShortfallSearch(self.cluster)
        reports = [self._with_fixes(answer, search) for answer in self._answers_on_pods]
        for rollout, answer in self._aborts:
            reports.append(self._with_cause_of_retry(self._with_fixes(answer, search), rollout))
        return reports

    @cached_property
    def _answers_on_pods(self) -> list[Explanation]:
        cluster = self.cluster
        bound_pods = [pod for pod in cluster.session.loaded_pods if is_not_started(pod.pod) and self._is_selected(pod)]
        bound_names = {pod.full_name for pod in bound_pods}
        groups = dict[object, list[Shortfall]]()
        queued = self._queued_workloads()
        queued_keys = {workload.key for workload in queued}
        progressing = {shortfall.workload for shortfall in self._progressing}
        lasting = (shortfall for shortfall in self._shortfalls if shortfall.workload not in progressing)
        waits = unexplained_waits(self._records, self._shortfalls, self.namespace, self._workload)
        for shortfall in (*lasting, *self._progressing, *waits):
            is_in_queue = shortfall.workload in queued_keys or shortfall.reason.blocker in queued_keys
            if shortfall.reason.code == "job-suspended" and is_in_queue:
                continue
            has_own_report = any(pod.full_name in bound_names for pod in shortfall.pods)
            if shortfall.reason.code == "rollout-stuck" or not has_own_report:
                groups.setdefault((shortfall.workload, shortfall.reason.text), []).append(shortfall)
        bound_reports = bound_pod_reports(cluster, bound_pods, self._shortfalls)
        reports = [*map(self._explanation, groups.values()), *map(self._queued_explanation, queued), *bound_reports]
        reports.sort(key=_is_consequence)  # a list takes the cause of a workload from its first report
        if not self.cluster.input.lacks_nodes(self.cluster.session):
            return reports
        from kschedctl.operations.explain.partial_input import without_capacity_doubts  # most inputs have Nodes

        return [without_capacity_doubts(report) if report.verdict == "no" else report for report in reports]

    @cached_property
    def _aborts(self) -> list[tuple[AbortedRollout, Explanation]]:
        aborts = []
        for rollout in aborted_rollouts(self._records) if self._with_aborts else ():
            key = rollout.workload
            if self.namespace in (None, key.namespace) and self._workload in (None, key, key_of(rollout.replica_set)):
                from kschedctl.operations.explain.aborted_rollouts import aborted_shortfall  # few clusters have one

                aborts.append((rollout, self._explanation([aborted_shortfall(rollout)])))
        return aborts

    def _with_cause_of_retry(self, report: Explanation, rollout: AbortedRollout) -> Explanation:
        if report.verdict != "no" or self.cluster.input.lacks_nodes(self.cluster.session):
            return report
        from kschedctl.operations.explain.aborted_rollouts import retried, with_cause_of_retry  # few clusters have one

        stuck = StuckWorkloads(retried(self.cluster, rollout), None, key_of(rollout.replica_set), with_aborts=False)
        for other in chain(map(explain_request, stuck.pending), stuck.reports):
            if other.verdict == "no" and other.blocked_workloads and report.blocked_workloads:
                return with_cause_of_retry(report, rollout, other)
        return report

    def _with_fixes(self, answer: Explanation, search: ShortfallSearch) -> Explanation:
        """Find the fixes for one of the `answers`, and build its report."""
        shortfall, fixes = answer.shortfall, list[FixReport]()
        if shortfall is not None:
            shortfall, fixes = self._fixes_for_creation(shortfall, search, is_recorded=bool(answer.records))
            fixes = fixes or search.for_start(key_of_named(shortfall.workload), shortfall.blocked_by.reason)
            answer = replace(answer, shortfall=shortfall, blocked_by=answer.blocked_by and shortfall.blocked_by)
        if answer.verdict != "no":
            return explanation_with_fixes(answer, PodFixes(fixes))
        from kschedctl.operations.shared.diagnosis.blocked import with_blocked  # only a failure needs it

        answer = with_blocked(answer, self._blocked_cluster, [self.entry(shortfall)] if shortfall else ())
        notes: Sequence[Caveat] = ()
        if self.cluster.earlier is not None:
            from kschedctl.operations.shared.since.single_pods import since_notes  # few questions have --since

            notes = since_notes(answer, self.cluster)
        return explanation_with_fixes(answer, PodFixes(fixes, advice=search.advice(answer, fixes), since_notes=notes))

    @cached_property
    def _blocked_cluster(self) -> BlockedCluster:
        from kschedctl.operations.shared.diagnosis.blocked import blocked_cluster  # only a failure needs it

        return blocked_cluster(self.cluster)

    def _fixes_for_creation(
        self, shortfall: ShortfallReport, search: ShortfallSearch, *, is_recorded: bool
    ) -> tuple[ShortfallReport, list[FixReport]]:
        """Return a shortfall without advice that has failed, and the fixes with which its pods are created."""
        if not is_refusal(shortfall):
            return shortfall, []
        workload = key_of_named(shortfall.workload)
        blocked_by = shortfall.blocked_by
        if blocked_by.code != BlockCode.OLD_POD_TERMINATING:
            rivals = self._quota_rivals(workload) if is_recorded and blocked_by.reason.exceeds_quota else []
            return shortfall, search.for_refusal(workload, [rival.workload for rival in rivals] or [workload])
        if not search.may_test_dead_node():
            return shortfall, []
        from kschedctl.diagnosis.advice.sources.start_steps import dead_node_of  # most reports need no simulation

        node = dead_node_of(blocked_by.reason, self._records.store)
        fixes = search.for_dead_node(workload, blocked_by.reason) if node else []
        if node is None or fixes or blocked_by.wording is None or workload.kind == "DaemonSet":
            return shortfall, fixes
        step = f"Restore node {node.name}. Releasing its pods is not enough, because not all of them could then run"
        wording = replace(blocked_by.wording, advice=step, commands=(describe_command("Node", "", node.name),))
        return replace(shortfall, blocked_by=replace(blocked_by, next_step=step, wording=wording)), []

    def entry(self, shortfall: ShortfallReport) -> BlockedWorkload:
        """Return the workload of one of the reports, with its cause."""
        from kschedctl.diagnosis.causes.stages.registry import cause_of_reason  # only a failure needs it

        key = key_of_named(shortfall.workload)
        pod = self._blocked_pod(key, is_missing=shortfall.blocked_by.stage == "create")
        reason = shortfall.blocked_by.reason
        if shortfall.quota_increases and not shortfall.too_large:  # they include the pods of other workloads
            reason = replace(reason, next_step=quota_advice(shortfall.quota_increases))
        return cause_of_reason(reason, key).entry(shortfall.count, pod)

    def _blocked_pod(self, key: WorkloadKey, *, is_missing: bool) -> Pod | None:
        store = self._records.store
        # A custom resource has no template of its own, but the ReplicaSet that was asked about has.
        if is_missing and (
            workload := store.ownership.workload(key) or store.ownership.workload(self._workload or key)
        ):
            return next_pod(self._records, workload)
        if key not in self._unready_pods:
            unready = unready_among(store, store.descendant_pods(key))
            self._unready_pods[key] = next(iter(unready), None)
        return self._unready_pods[key]

    def _queued_workloads(self) -> list[WaitingWorkload]:
        objects = self.cluster.session.cluster.objects
        if not objects.has_any(KueueWorkload) and not any(map(is_queued, objects.all(Job).values())):
            return []
        from kschedctl.operations.shared.inputs.queue_decisions import waiting_workloads  # most clusters have no Kueue

        return list(waiting_workloads(self.cluster, self.namespace, self._workload))

    def _queued_explanation(self, workload: WaitingWorkload) -> Explanation:
        shortfall = Shortfall(workload.key, workload.reason, workload.pods, is_certain=workload.is_certain)
        report = self._explanation([shortfall])
        caveats = (caveat_of(finding, self.cluster.allowed_caveats) for finding in workload.findings)
        return replace(report, cluster=with_caveats(report.cluster, *caveats), kueue=workload.decision)

    def _report(self, shortfalls: Sequence[Shortfall]) -> ShortfallReport:
        count = sum(shortfall.count for shortfall in shortfalls)
        workload = shortfalls[0].workload
        report = shortfall_report(shortfalls[0], count, *self.pod_counts(workload))
        if not (is_refusal(report) and shortfalls[0].record and shortfalls[0].reason.exceeds_quota):
            return report
        from kschedctl.diagnosis.causes.stages.quota import defaults_text, excess_requests  # only a failure needs them

        rivals = self._quota_rivals(workload)
        # A refusal that only the simulation gives is in the API server's words too.
        refusals = ((rival.record.message if rival.record else rival.reason.text, rival.count) for rival in rivals)
        increases = recorded_increases(shortfalls[0].record.message, workload.namespace, refusals)
        increases = highest_increases([*increases, *self._increases_for_rollouts(rivals)])
        store = self._records.store
        remark = ""
        if (owner := store.ownership.workload(workload)) is not None:
            limit_ranges = [
                limit_range for limit_range in store.all(LimitRange) if limit_range.namespace == workload.namespace
            ]
            remark = defaults_text(
                [increase.resource for increase in increases], pod_template(owner).spec, limit_ranges
            )
            for resource, allocatable in excess_requests(pod_template(owner).spec, self.cluster.session):
                remark = f"its {resource} request is also too large for every node ({allocatable} allocatable)"
                return replace(report, quota_increases=increases, remark=remark, too_large=resource)
        return replace(report, quota_increases=increases, remark=remark)

    def _quota_rivals(self, workload: WorkloadKey) -> list[Shortfall]:
        """Workloads compete for a quota, so a limit that covers only one of them may admit another's pods instead."""
        rivals = self._shortfalls if self._workload is None else self._find(workload.namespace)
        return [
            rival for rival in rivals if rival.workload.namespace == workload.namespace and rival.reason.exceeds_quota
        ]

    def _increases_for_rollouts(self, refused: Sequence[Shortfall]) -> list[QuotaIncrease]:
        """Return the quota limits that let the refused workloads finish, or nothing if none is in a rollout."""
        store = self._records.store
        session = self.cluster.session
        demands = {}
        for shortfall in refused:
            workload = store.ownership.workload(shortfall.workload)
            if workload is None or (pod := next_pod(self._records, workload)) is None:
                continue
            shortages = recorded_shortages(shortfall.record.message) if shortfall.record else ()
            if demand := quota_demand(workload, pod, shortfall.count, shortages, store, session):
                demands[shortfall.workload] = demand
        if not any(demand.old_pods for demand in demands.values()):
            return []
        return quota_increases(limits_exceeded_at_peak(list(demands.values()), session))

    def _explanation(self, shortfalls: Sequence[Shortfall]) -> Explanation:
        cluster = self.cluster
        shortfall = shortfalls[0]
        summary = cluster.summary
        workload = shortfall.workload
        if not (shortfall.is_certain or shortfall.is_transient):
            words = shortfall.reason.wording or Wording(shortfall.reason.text)
            finding = waiting_finding(
                workload,
                words,
                lacks_pods=lacks_ready_pods(self._records, shortfall),
                is_recovering=all(are_recovering(self._records, each.pods) for each in shortfalls),
            )
            summary = with_caveats(summary, caveat_of(finding, cluster.allowed_caveats))
        pods = [pod for shortfall in shortfalls for pod in shortfall.pods if not pod.is_terminating]
        pod = pod_summary(
            workload.namespace,
            pods[0].name if pods else "",
            running_on=pods[0].spec.node_name if pods else None,
            equal_pods=[other.name for other in pods[1:]],
        )
        header = ReportHeader(cluster.scheduler_summary(None), summary)
        records = [record_report(shortfall.record)] if shortfall.record else []
        return replace(shortfall_explanation(self._report(shortfalls), header, pod), records=records)

    def pod_counts(self, key: WorkloadKey) -> tuple[int, int | None]:
        """Return a workload's ready pods, and its desired ones if they are known."""
        if key not in self._counts_by_workload:
            self._counts_by_workload[key] = ready_and_desired(self._records, key)
        return self._counts_by_workload[key]

    @property
    def _report_count(self) -> int:
        return len(self.pending) + sum(report.shortfall is not None for report in self.answers)

    @property
    def has_missing_pods(self) -> bool:
        """Whether any pod is unscheduled, or is known to be stuck at another stage."""
        return bool(self.pending) or any(report.verdict == "no" for report in self.answers)

    @property
    def has_several_causes(self) -> bool:
        """Whether an overview is useful."""
        return self._report_count > 1

    @property
    def is_long(self) -> bool:
        """Whether there are too many reports to search for the fixes of each."""
        return self._report_count > _MAX_REPORTS

    def status(self, key: WorkloadKey, lacking: int) -> WorkloadProgress:
        """Return the counts of a workload, for a report on some of its pods."""
        ready, desired = self.pod_counts(key)
        owners = (pod.metadata.controller for pod in self._records.store.descendant_pods(key))
        has_one_revision = key.kind == "Deployment" and len({owner.name for owner in owners if owner}) == 1
        if (workload := self._records.store.ownership.workload(key)) and self._records.replica_set_refusal(workload):
            has_one_revision = False
        return WorkloadProgress(
            workload=named(key), ready=ready, desired=desired, lacking=lacking, has_one_revision=has_one_revision
        )

    def _statuses(self, request: PodEvaluationRequest) -> list[WorkloadProgress]:
        counts = Counter[WorkloadKey]()
        for pod in map(as_unbound_pod, (request.pod, *request.equivalent_pods)):
            key = self._records.store.workload_of(pod)
            # An owner that is a pod is not the one that is pending.
            counts[key._replace(name=pod.name) if key.kind == "Pod" else key] += 1
        return [self.status(key, count) for key, count in counts.items()]
