"""Count the pods that the reports of `explain` and `preempt` stand for."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import repeat
from typing import Final, Literal, Protocol

from kschedctl.diagnosis.causes.base import key_of_named
from kschedctl.objects.grouping import group_pairs
from kschedctl.reports.answer_summary import AnswerSummary
from kschedctl.reports.blocked_by import workload_of_pod
from kschedctl.reports.explain.pod_group_report import GroupReport
from kschedctl.reports.explain.present_model import ReplicaFit
from kschedctl.reports.model import Blocked, PodSummary

NO_NODE: Final = "<none>"
FailingOutcome = Literal["NotCreated", "Gated", "Unschedulable", "Blocked"]
_OUTCOME_BY_STAGE: Final[dict[str | None, FailingOutcome]] = {
    "apply": "NotCreated",
    "create": "NotCreated",
    "hold": "Gated",
    "schedule": "Unschedulable",
}


class PodReport(Protocol):
    """What the reports of both commands have."""

    @property
    def pod(self) -> PodSummary:
        """The evaluated pod."""

    @property
    def outcome(self) -> str:
        """What happens to all pods in question."""

    @property
    def group(self) -> GroupReport | None:
        """Its pod group."""

    @property
    def replicas(self) -> ReplicaFit | None:
        """The result for all replicas of its workload."""

    @property
    def together(self) -> ReplicaFit | None:
        """The same if all pods in question are scheduled at once."""

    @property
    def blocked_workloads(self) -> list[Blocked]:
        """The workloads that make the verdict no."""

    @property
    def summary(self) -> AnswerSummary | None:
        """The stored summary, which outlasts the data about every node."""

    def figures(self) -> AnswerSummary:
        """See `Report.figures`."""


def failing_outcome(report: PodReport) -> FailingOutcome:
    """Return the outcome of a report whose verdict is no, although the evaluated pod gets a node."""
    key = workload_of_pod(report.pod)
    stages = (entry.stage for entry in report.blocked_workloads if key_of_named(entry.workload) == key)
    return _OUTCOME_BY_STAGE.get(next(stages, None), "Blocked")


def node_lines(results: Iterable[tuple[str, Iterable[str]]]) -> list[str]:
    """Join the lines of reports, each after its verdict. Without a yes, a pipe must not get only node names."""
    lines = list[str]()
    passes = True
    for verdict, own_lines in results:
        passes &= verdict == "yes"
        lines += own_lines
    return lines if passes or NO_NODE in lines else []


def nodes_of_pods(report: PodReport, node: str | None) -> Iterator[str]:
    """Yield a line for each pod that a report stands for. `node` is that of the evaluated pod."""
    fit = report.together or report.replicas
    if report.outcome not in ("Scheduled", "Preempts"):
        count = fit.wanted if fit and not report.pod.exists else _wanted_pods(report)
        yield from repeat(NO_NODE, count or 1)
    elif fit is not None and fit.pods_by_node:
        yield from Counter(fit.pods_by_node).elements()
        yield from repeat(NO_NODE, fit.wanted - fit.fitting)
    else:
        yield from repeat(node or NO_NODE, report.pod.count)


def pod_figures(report: PodReport, node: str | None, victims: Iterable[str]) -> AnswerSummary:
    """Return the figures of the widest attempt in a report. `node` and `victims` are those of the evaluated pod."""
    if (fit := report.together) is not None:
        return AnswerSummary.of_pods(fit.wanted, fit.fitting, fit.preempted_pods, fit.nodes)
    if (fit := report.replicas) is not None:  # before 0.12, it has neither list
        return AnswerSummary.of_pods(fit.wanted, fit.fitting, fit.preempted_pods or victims, fit.nodes or [node])
    if any(entry.stage in ("apply", "create", "hold") for entry in report.blocked_workloads):
        node, victims = None, ()  # the pod never reaches the scheduler
    nodes = [node]
    if report.group is not None:
        victims = [*victims, *report.group.victims]
        nodes += (member.node for member in report.group.members if node)
    wanted = _wanted_pods(report)
    return AnswerSummary.of_pods(wanted, wanted if node or wanted is None else 0, victims, nodes)


def _wanted_pods(report: PodReport) -> int | None:
    """Return None for a pod that is only imagined: one more replica, or a running pod as if it were recreated."""
    pod = report.pod
    if pod.workload is None:
        return None if pod.exists and pod.running_on else pod.count
    if pod.workload.from_cluster:
        return None
    return pod.workload.pods or next((entry.pods for entry in report.blocked_workloads), None) or 1


def total_figures(reports: Sequence[PodReport]) -> AnswerSummary:
    """Add up several reports. One that covers all pods of its workload stands for the others on that workload."""
    counted = list[PodReport]()
    for own in group_pairs((workload_of_pod(report.pod), report) for report in reports).values():
        counted += [report for report in own if report.replicas or (report.together and not report.pod.exists)][
            :1
        ] or own
    return AnswerSummary.total([report.summary or report.figures() for report in counted])
