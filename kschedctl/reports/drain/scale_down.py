"""The part of `drain` and `plan --shrink` that says what keeps an autoscaler from removing each node."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Annotated, Final, Literal

from msgspec import Struct

from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.objects.text.phrases import count_of_total, format_names
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.layout.document import Block, FactList, ReasonsTable
from kschedctl.whatif.disruption.scale_down.blockers import NodeScaleDown

BlockerName = Literal[
    "not-managed",
    "not-initialized",
    "disabled",
    "node-annotation",
    "minimum-size",
    "node-pool-budget",
    "utilization",
    "pod-annotation",
    "bare-pod",
    "custom-controller",
    "missing-controller",
    "minimum-replicas",
    "system-pod",
    "local-storage",
    "pdb",
    "several-pdbs",
    "no-other-node",
    "several-new-nodes",
    "no-cheaper-node",
    "spot-to-spot",
    "low-savings",
]
_SHARED_MESSAGES: Final = {
    "utilization": "Requested {subject} is above the threshold of {limit}",
    "local-storage": "Runs a pod with local storage{origin}",
    "several-new-nodes": "Its pods would need several new nodes{cause}",
    "low-savings": "{subject} has the policy Balanced, and the savings are too low",
}
"""Messages without the figures of a single node."""
_MAX_NAMES: Final = 3


class ScaleDownReason(ReportObject, frozen=True):
    """One reason why an autoscaler keeps a node."""

    code: Annotated[BlockerName, doc("The rule.")]
    message: Annotated[str, doc("The reason in words.")]
    subject: Annotated[str, doc("The object, resource or constraint that it is about, if any.")]
    field: Annotated[str, doc("The annotation, field path or flag behind it, if any.")]
    value: Annotated[str, doc("The current value, if any.")]
    limit: Annotated[str, doc("The bound that applies, if any.")]
    condition: Annotated[str, doc("When it applies. Empty if it lasts until the cluster is changed.")]
    pods: Annotated[list[str], doc("The pods involved, as namespace/name.")]
    workloads: Annotated[list[str], doc("The owners of those pods.")] = []
    next_step: Annotated[
        str, doc("What to do about a threshold, or a preference of the pods that counts as a rule.")
    ] = ""


class ScaleDownReport(ReportObject, frozen=True):
    """Whether an autoscaler could remove one node on its own, before any drain."""

    node: Annotated[str, doc("Name of the node.")]
    autoscaler: Annotated[str, doc("Karpenter or Cluster Autoscaler.")]
    pool: Annotated[str, doc("Its NodePool or node group. Empty if it has none, or it is unknown.")]
    blockers: Annotated[list[ScaleDownReason], doc("What keeps the node.")]
    assumptions: Annotated[list[str], doc("What could not be checked.")]
    replacement: Annotated[str, doc("The cheaper instance type that Karpenter would launch in its place, if any.")] = (
        ""
    )
    recorded: Annotated[str, doc("The autoscaler's latest Event on why it keeps the node, if the input has one.")] = ""
    allowed_by: Annotated[str, doc("The policy and budget under which it is removed. Empty if it has blockers.")] = ""
    needed_after_others: Annotated[str, doc("Why Cluster Autoscaler keeps it once other nodes are gone, if so.")] = ""
    recorded_before_change: Annotated[bool, doc("Whether `recorded` predates a change, and may not hold.")] = False
    fix: Annotated[FixReport | None, doc("Tested changes that let it go. Only a few nodes are tried.")] = None
    fix_fails: Annotated[bool, doc("Whether it stays even if the settings among its blockers are changed.")] = False
    failing_jobs: Annotated[list[str], doc("The Jobs that fail if it is removed, as namespace/name.")] = []


def _preference_step(workloads: Sequence[str]) -> str:
    return (
        f"Run {format_names(workloads, 2)} on nodes that Karpenter does not manage, or set Karpenter's "
        "PREFERENCE_POLICY=Ignore, which holds for all pods"
    )


def _flag_step(flags: Sequence[str]) -> str:
    return f"To let Cluster Autoscaler remove such nodes, run it with {' or '.join(flags)}" if flags else ""


def scale_down_reports(results: Sequence[NodeScaleDown]) -> list[ScaleDownReport]:
    """Return the report for each node."""
    return [scale_down_report(result) for result in results]


def scale_down_report(scale_down: NodeScaleDown) -> ScaleDownReport:
    """Return the report for one node."""
    return ScaleDownReport(
        node=scale_down.node,
        autoscaler=scale_down.autoscaler.value,
        pool=scale_down.pool,
        blockers=[
            ScaleDownReason(
                code=blocker.code.value,
                message=blocker.message,
                subject=blocker.subject,
                field=blocker.field,
                value=blocker.value,
                limit=blocker.limit,
                condition=blocker.condition,
                pods=list(blocker.pods),
                workloads=(owners := list(dict.fromkeys(scale_down.owners.get(pod, pod) for pod in blocker.pods))),
                next_step=_preference_step(owners) if blocker.is_preference else _flag_step(blocker.lifted_by),
            )
            for blocker in scale_down.blockers
        ],
        assumptions=list(scale_down.assumptions),
        replacement=scale_down.replacement,
        recorded=scale_down.recorded,
        allowed_by="" if scale_down.blockers else scale_down.allowed_by,
        needed_after_others=scale_down.needed_after_others,
        recorded_before_change=scale_down.recorded_before_change,
        failing_jobs=list(scale_down.failing_jobs),
    )


def scale_down_facts(reports: Sequence[ScaleDownReport], drained_count: int) -> FactList:
    """Lay out the blockers. Nodes with the same ones share an entry."""
    return FactList.from_pairs(_scale_down_rows(reports, drained_count), is_separate=True)


def _scale_down_rows(reports: Sequence[ScaleDownReport], drained_count: int) -> Iterator[tuple[str, str]]:
    nodes_by_result: dict[tuple[str, ...], list[str]] = {}
    for report in reports:
        verb = "may keep" if report.recorded_before_change and not report.blockers else "keeps"
        lines = *map(_blocker_line, report.blockers), *_recorded_lines(report)
        nodes_by_result.setdefault((report.autoscaler, report.replacement, verb, *lines), []).append(report.node)
    for (autoscaler, replacement, verb, *blocker_lines), node_names in nodes_by_result.items():
        nodes_text = format_names(node_names, _MAX_NAMES)
        separately_note = ", each considered alone" if len(node_names) > 1 else ""
        if blocker_lines:
            yield "Scale-down", f"{autoscaler} {verb} {nodes_text}:"
            yield from (("", blocker_line) for blocker_line in blocker_lines)
        elif replacement:
            yield "Scale-down", f"{autoscaler} can replace {nodes_text} with a cheaper {replacement}{separately_note}"
        else:
            yield "Scale-down", f"Nothing in the input keeps {autoscaler} from removing {nodes_text}{separately_note}"
    if drained_count > len(reports):
        yield "note", f"Scale-down was checked for {count_of_total(len(reports), drained_count, 'node')}"


class _ReasonRow(Struct, frozen=True):
    text: str
    nodes: list[str]


def scale_down_by_reason(reports: Sequence[ScaleDownReport]) -> Iterator[Block]:
    """Lay out a table of reasons for each autoscaler, the most common first. A node can be in several rows."""
    for autoscaler in dict.fromkeys(report.autoscaler for report in reports):
        if reason_rows := _reason_rows([report for report in reports if report.autoscaler == autoscaler]):
            yield ReasonsTable.single_group(f"why {autoscaler} keeps nodes", reason_rows)
    yield assumption_facts(reports)


def shared_message(blocker: ScaleDownReason) -> str:
    """Return a blocker's message without the figures of a single node."""
    if blocker.code not in _SHARED_MESSAGES:
        return blocker.message
    cause = blocker.subject and f": {blocker.subject}"
    origin = blocker.subject and f" that {blocker.subject} adds"
    template = _SHARED_MESSAGES[blocker.code]
    text = template.format(subject=blocker.subject, limit=blocker.limit, cause=cause, origin=origin)
    return f"{text} ({blocker.condition})" if blocker.condition else text


def _reason_rows(reports: Sequence[ScaleDownReport]) -> list[_ReasonRow]:
    nodes_by_text: dict[str, dict[str, None]] = {}
    pods_by_text: dict[str, dict[str, None]] = {}
    for report in reports:
        if report.recorded and not report.blockers:
            nodes_by_text.setdefault(f"Its Event says {report.recorded}", {})[report.node] = None
        for blocker in report.blockers:
            text = shared_message(blocker)
            nodes_by_text.setdefault(text, {})[report.node] = None
            pods_by_text.setdefault(text, {}).update(dict.fromkeys(blocker.pods))
    rows = [
        _ReasonRow(
            f"{text}; see {format_names(list(pods), 2)}" if (pods := pods_by_text.get(text)) else text, list(nodes)
        )
        for text, nodes in nodes_by_text.items()
    ]
    return sorted(rows, key=lambda row: -len(row.nodes))


def assumption_facts(reports: Sequence[ScaleDownReport]) -> FactList:
    """Lay out what could not be checked."""
    assumptions = dict.fromkeys(assumption for report in reports for assumption in report.assumptions)
    return FactList.from_pairs(("note", text[0].upper() + text[1:]) for text in assumptions)


def _recorded_lines(report: ScaleDownReport) -> list[str]:
    remark = "" if report.blockers else ", although the simulation shows no blocker"
    event = "Its Event" + " from before the change" * report.recorded_before_change
    return [f"- {event} says {report.recorded}{remark}"] if report.recorded else []


def _blocker_line(blocker: ScaleDownReason) -> str:
    pods_text = f"; see {format_names(blocker.pods, _MAX_NAMES)}" if blocker.pods else ""
    return f"- {blocker.message}{pods_text}"


def managed_nodes(reports: Sequence[ScaleDownReport]) -> list[ScaleDownReport]:
    """Return the reports of the nodes that their autoscaler manages."""
    return [report for report in reports if all(blocker.code != "not-managed" for blocker in report.blockers)]
