"""The Python API of `explain`: whether pods and workloads get their nodes, and why not.

    from kschedctl import Cluster, ExplainQuestion, explain_selection

    cluster = Cluster.load("prod.json.gz")
    result = explain_selection(cluster, ExplainQuestion(references=["web-7"], namespace="shop"))
    print(result.verdict)
    for answer in result.reports:
        print(answer.pod.full_name, answer.outcome)

Each report is a `kschedctl.reports.explain.model.Explanation`, the model that `-o json` prints.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, BinaryIO

from msgspec.structs import replace

from kschedctl.diagnosis.advice.search_limits import (
    DEFAULT_LIMITS,
    FULL_LIMITS,
    MAX_POD_NODE_PAIRS,
    SearchLimits,
    default_limits_for,
)
from kschedctl.diagnosis.causes.steps.costs import COSTS
from kschedctl.errors import Place
from kschedctl.objects.pod import Pod
from kschedctl.observer import SILENT, Observer
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.explain.joint_trials import JointTrials
from kschedctl.operations.explain.node_details import NodeDetailSelection
from kschedctl.operations.explain.pod_decision import DecidedPod, Details, decide_pod
from kschedctl.operations.explain.selection import PodSelection, SelectedPods, select_for_explain
from kschedctl.operations.explain.single_pod import PodSearch
from kschedctl.operations.shared.inputs.pod_selection import PodEvaluationRequest, requests_for_pending_pods
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.model import Blocked, Caveat, VerdictName
from kschedctl.reports.report_list import ReportList
from kschedctl.reports.summaries import with_caveats
from kschedctl.sources.loading.paths import rereadable

if TYPE_CHECKING:
    from kschedctl.operations.explain.named_workload import NamedWorkload
    from kschedctl.operations.explain.present.replicas import ReplicaTrial
    from kschedctl.operations.explain.shortfalls import StuckWorkloads

_MIN_PODS_FOR_PROGRESS = 10


class ExplainQuestion(PodSelection, frozen=True, kw_only=True):
    """What to explain, and in how much detail.

    Attributes:
        suggest: Search longer for fixes, and include disruptive ones.
        costs: The cost of each kind of fix, or None for the defaults.
        detail_nodes: Nodes to report in detail.
        with_node_capacities: Include every node's capacity in the reports on named pods and workloads.
        is_overview: In a long list, do not search for the fixes of each pod.
    """

    suggest: bool = False
    costs: Mapping[str, float] | None = None
    detail_nodes: NodeDetailSelection | None = None
    with_node_capacities: bool = True
    is_overview: bool = False


class ExplainAnswer:
    """The answer to an `ExplainQuestion`. Pending pods can number thousands, so their reports are built lazily."""

    def __init__(self, selected: SelectedPods, question: ExplainQuestion, observer: Observer = SILENT) -> None:
        self.selected = selected
        self._question = question
        self._observer = observer
        costs = COSTS if question.costs is None else question.costs
        self._details = Details(question.with_node_capacities and not selected.pending, question.detail_nodes)
        self._search = PodSearch(self._limits(), costs, observer)
        self._workloads = _named_workloads(selected)
        requests = []
        for index, request in enumerate(selected.requests):
            workload = self._workloads.get(index)
            requests += [*workload.stuck.pending, workload.one_more] if workload else [request]
        self._joint = JointTrials(requests)
        self._named_reports = [] if selected.pending else self._explain_named()

    def __iter__(self) -> Iterator[Explanation]:
        """Yield the reports. Those of a list are not kept."""
        yield from self._named_reports
        yield from self._listed_reports(self._search)

    @cached_property
    def reports(self) -> list[Explanation]:
        """All reports. A workload can have several: for its pending pods, for other missing ones, and for one more."""
        return list(self)

    @property
    def verdict(self) -> VerdictName:
        """The worst verdict of the reports, which is also unknown if the input may hide a pending pod."""
        return self._report_list.summary.verdict

    @property
    def findings(self) -> list[Caveat]:
        """What makes the answer uncertain."""
        return self._report_list.summary.findings

    @property
    def blocked_workloads(self) -> list[Blocked]:
        """The workloads that make the verdict no."""
        return self._report_list.summary.blocked

    @cached_property
    def fixes(self) -> list[FixReport]:
        """A fix for all reports together, if there is one, and then their own."""
        return self.selected.summary_of(self._report_list).fixes

    @cached_property
    def _report_list(self) -> ReportList:
        report_list = self.selected.report_list(self.reports, with_shared_fixes=False)
        list(report_list)
        return report_list

    def outlines(self) -> list[Explanation]:
        """Return short forms of a list's reports, without a search for the fixes of pending pods.

        Raises:
            KschedError: A pod cannot be evaluated.
        """
        return [report.outline() for report in self._listed_reports(PodSearch(None))]

    def _limits(self) -> SearchLimits | None:
        """Return the limits of the search for each pod's fixes."""
        selected = self.selected
        if self._question.is_overview and selected.stuck is not None and selected.stuck.is_long:
            return None
        return (
            FULL_LIMITS if self._question.suggest else default_limits_for(len(selected.requests), selected.node_count)
        )

    def _listed_reports(self, search: PodSearch) -> Iterator[Explanation]:
        selected = self.selected
        held_nodes, evictions, seconds = selected.held_nodes_note, selected.eviction_note, selected.cordoned_seconds
        # A single report is printed without its List, so it takes over the List's findings.
        is_single = selected.stuck is not None and len(selected.requests) + len(selected.stuck.answers) == 1
        for report in self._reports_on_missing_pods(search):
            summary = with_caveats(report.cluster, held_nodes, evictions if is_single else None)
            recent = evictions.reason if evictions else ""
            noted = replace(report, cluster=summary, recent_evictions=recent, cordoned_seconds=seconds)
            yield noted if held_nodes or evictions else report

    def _reports_on_missing_pods(self, search: PodSearch) -> Iterator[Explanation]:
        """Decide as many pods at once as memory allows. Any list that gets the default search is one such batch."""
        requests = self.selected.requests if self.selected.pending else ()
        for start in range(0, len(requests), self._batch_size):
            pods = self._first_batch if start == 0 else self._decide_batch(start)
            yield from map(search.for_list(pods).report, pods)
        yield from self.selected.stuck.reports if self.selected.stuck else ()

    @cached_property
    def _first_batch(self) -> list[DecidedPod]:
        """Kept, since an overview and the reports both need it."""
        return self._decide_batch(0)

    @property
    def _batch_size(self) -> int:
        return max(1, MAX_POD_NODE_PAIRS // max(1, self.selected.node_count))

    def _decide_batch(self, start: int) -> list[DecidedPod]:
        requests = self.selected.requests
        pods = []
        for index, request in enumerate(requests[start : start + self._batch_size], start):
            if len(requests) >= _MIN_PODS_FOR_PROGRESS:
                self._observer.progress("Explaining pending pods", index, len(requests))
            pods.append(self._decide(request))
        return pods

    def _explain_named(self) -> list[Explanation]:
        """Decide about all named pods and workloads, and only then search for their fixes."""
        parts_by_request: list[Sequence[DecidedPod | StuckWorkloads]] = []
        for index, request in enumerate(self.selected.requests):
            workload = self._workloads.get(index)
            parts_by_request.append(self._decide_workload(workload) if workload else [self._decide(request)])
        answers = [part.answer for parts in parts_by_request for part in parts if isinstance(part, DecidedPod)]
        trials = iter(self._joint.for_manifests(answers))
        decided_by_request = [
            [self._together(part, next(trials)) if isinstance(part, DecidedPod) else part for part in parts]
            for parts in parts_by_request
        ]
        verdicts = [
            part.answer.verdict for parts in decided_by_request for part in parts if isinstance(part, DecidedPod)
        ]
        manifest_search = self._search.for_manifests(self.selected.requests, verdicts)
        reports = list(self.selected.idle)
        for decided in decided_by_request:
            search = manifest_search.for_workload([part for part in decided if isinstance(part, DecidedPod)])
            for part in decided:
                if isinstance(part, DecidedPod):
                    reports.append(search.report(part))
                else:
                    reports += (report for report in part.reports if report.shortfall is not None)
        return reports

    def _decide_workload(self, workload: NamedWorkload) -> Sequence[DecidedPod | StuckWorkloads]:
        """Decide about the pods that a workload lacks, and then whether it could get a new one."""
        stuck = workload.stuck
        pending = list(map(self._decide, stuck.pending))
        if not workload.needs_one_more:
            return [*pending, stuck]
        answers = [*(pod.answer for pod in pending), *(answer for answer in stuck.answers if answer.shortfall)]
        if any(answer.verdict == "no" for answer in answers):
            new_pod = decide_pod(workload.one_more, self._details)
        else:
            new_pod = self._decide(replace(workload.one_more, is_spare=workload.has_all_pods))
        answer = new_pod.answer
        # A bound pod that is still starting has no report of its own here.
        if notes := [note for own in stuck.answers if own.not_started for note in own.recovery_notes]:
            answer = replace(answer, cluster=with_caveats(answer.cluster, *notes))
        # Beside pending pods that get their nodes, it would compete with them for the same capacity.
        if (answer.verdict == "yes" and any(own.together for own in answers)) or workload.repeats_refusal(answer):
            return [*pending, stuck]
        return [*pending, stuck, replace(new_pod, answer=answer)]

    def _decide(self, request: PodEvaluationRequest) -> DecidedPod:
        pod = decide_pod(request, self._details)
        return self._together(pod, self._joint.for_missing_pods(pod.answer))

    def _together(self, pod: DecidedPod, trial: ReplicaTrial | None) -> DecidedPod:
        """Decide with a pod's share of the joint simulation."""
        if trial is None:
            return pod
        blocked = [*pod.answer.blocked_workloads, *trial.blocked]
        answer = replace(pod.answer, together=trial.fit, cluster=trial.summary, blocked_workloads=blocked)
        return replace(pod, answer=answer, joint=self._joint.attempt)


def _named_workloads(selected: SelectedPods) -> dict[int, NamedWorkload]:
    """Return the workloads of the cluster among the requests, by their index."""
    requests = {index: request for index, request in enumerate(selected.requests) if request.base_cluster is not None}
    if not requests:
        return {}
    from kschedctl.operations.explain.named_workload import NamedWorkload  # a manifest does not need it

    return {index: NamedWorkload(request) for index, request in requests.items()}


def explain_selection(cluster: Cluster, question: ExplainQuestion, *, observer: Observer = SILENT) -> ExplainAnswer:
    """Answer as `kschedctl explain` does for pods and workloads.

    The verdict is yes if all missing pods in question fit together, and the named workloads could replace their pods.

    Raises:
        InputError: The manifests are invalid or contain no pod.
        InputErrors: There are several such problems.
        UsageError: An object was not found, or would create no pod.
        UnsupportedError: The result depends on an unsupported feature.
    """
    return ExplainAnswer(select_for_explain(cluster, question, observer), question, observer)


def explain(
    cluster: Cluster,
    *paths: str,
    namespace: str | None = None,
    stdin: BinaryIO | None = None,
    observer: Observer = SILENT,
) -> list[Explanation]:
    """Explain each pod and workload in the manifests. See `explain_selection` for the errors.

    The manifests' other objects are applied first, along with the PVCs and ResourceClaims that controllers
    would create. `together` has each workload's result if all of them are scheduled at once.
    """
    if not paths:
        return []
    question = ExplainQuestion(
        manifests=[rereadable(path, stdin) for path in paths], namespace=namespace, rollout=cluster.question.rollout
    )
    return explain_selection(cluster, question, observer=observer).reports


def explain_existing(cluster: Cluster, name: str, namespace: str = "default", kind: str = "pod") -> Explanation:
    """Explain a pod or workload in the cluster. Of several reports, return the first with the worst verdict.

    A running pod is evaluated as if it were recreated.

    Raises:
        UsageError: The object was not found, or would create no pod.
    """
    answer = explain_selection(cluster, ExplainQuestion(references=[f"{namespace}/{kind}/{name}"]))
    return min(answer.reports, key=lambda report: ("no", "unknown", "yes").index(report.verdict))


def explain_stuck(cluster: Cluster, namespace: str | None = None) -> Iterator[Explanation]:
    """Explain the pods that workloads lack, in one namespace or in all, as `explain` without arguments does.

    The unscheduled pods come first, as from `explain_pending`. The other reports have `shortfall` or `not_started`.
    """
    return iter(explain_selection(cluster, ExplainQuestion(namespace=namespace)))


def explain_pending(cluster: Cluster, namespace: str | None = None) -> Iterator[Explanation]:
    """Explain the unscheduled pods, in one namespace or in all. They must fit together.

    Equivalent pods share one report and are listed in `pod.equal_pods`. Reports are built lazily to limit
    memory use.
    """
    selected = SelectedPods(requests_for_pending_pods(cluster, namespace), pending=True)
    return iter(ExplainAnswer(selected, ExplainQuestion()))


def explain_pod(cluster: Cluster, pod: Pod, place: Place | None = None) -> Explanation:
    """Explain a pod that does not exist yet. `place` is its source location."""
    return PodSearch(DEFAULT_LIMITS).report(
        decide_pod(PodEvaluationRequest(cluster, pod, place), Details(node_capacities=True))
    )
