"""The part of a `drain` report that says what keeps an autoscaler from removing each node."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Annotated, Final, Literal

from kschedctl.objects.cluster_autoscaler import SAFE_LOCAL_VOLUMES, SAFE_TO_EVICT
from kschedctl.objects.phrases import format_names, plural
from kschedctl.reports.document import FactList
from kschedctl.reports.model import ReportObject, doc

if TYPE_CHECKING:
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
]
_HINTS: Final = {
    "local-storage": f"If the data is disposable, list the volumes in the pod annotation {SAFE_LOCAL_VOLUMES}",
    "custom-controller": f'If the controller recreates its pods, annotate them {SAFE_TO_EVICT}: "true"',
    "system-pod": "A PDB that allows a disruption lets a kube-system pod move",
}
_MAX_NAMES: Final = 3


class ScaleDownReason(ReportObject, frozen=True):
    """One reason why an autoscaler keeps a node."""

    code: Annotated[BlockerName, doc("The rule.")]
    message: Annotated[str, doc("The reason in words.")]
    subject: Annotated[str, doc("The object or resource that it is about, if any.")]
    field: Annotated[str, doc("The annotation, field path or flag behind it, if any.")]
    value: Annotated[str, doc("The current value, if any.")]
    limit: Annotated[str, doc("The bound that applies, if any.")]
    condition: Annotated[str, doc("When it applies. Empty if it lasts until the cluster is changed.")]
    pods: Annotated[list[str], doc("The pods involved, as namespace/name.")]


class ScaleDownReport(ReportObject, frozen=True):
    """Whether an autoscaler could remove one node on its own, before the drain."""

    node: Annotated[str, doc("Name of the node.")]
    autoscaler: Annotated[str, doc("Karpenter or Cluster Autoscaler.")]
    pool: Annotated[str, doc("Its NodePool or node group. Empty if it has none, or it is unknown.")]
    blockers: Annotated[list[ScaleDownReason], doc("What keeps the node.")]
    assumptions: Annotated[list[str], doc("What could not be checked.")]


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
            )
            for blocker in scale_down.blockers
        ],
        assumptions=list(scale_down.assumptions),
    )


def scale_down_facts(reports: Sequence[ScaleDownReport], drained_count: int) -> FactList:
    """Lay out the blockers. Nodes with the same ones share an entry."""
    return FactList.from_pairs(_scale_down_rows(reports, drained_count), is_separate=True)


def _scale_down_rows(reports: Sequence[ScaleDownReport], drained_count: int) -> Iterator[tuple[str, str]]:
    nodes_by_blockers: dict[tuple[str, ...], list[str]] = {}
    for report in reports:
        nodes_by_blockers.setdefault((report.autoscaler, *map(_blocker_line, report.blockers)), []).append(report.node)
    for (autoscaler, *blocker_lines), node_names in nodes_by_blockers.items():
        nodes_text = format_names(node_names, _MAX_NAMES)
        if blocker_lines:
            yield "Scale-down", f"{autoscaler} keeps {nodes_text}:"
            yield from (("", blocker_line) for blocker_line in blocker_lines)
        else:
            separately_note = ", each considered alone" if len(node_names) > 1 else ""
            yield ("Scale-down", f"Found nothing that keeps {autoscaler} from removing {nodes_text}{separately_note}")
    blocker_codes = {blocker.code for report in reports for blocker in report.blockers}
    yield from (("hint", hint) for code, hint in _HINTS.items() if code in blocker_codes)
    for assumption in dict.fromkeys(assumption for report in reports for assumption in report.assumptions):
        yield "note", assumption[0].upper() + assumption[1:]
    if drained_count > len(reports):
        yield "note", f"Scale-down was checked for {len(reports)} of {plural(drained_count, 'node')}"


def _blocker_line(blocker: ScaleDownReason) -> str:
    return (
        f"- {blocker.message}; see {format_names(blocker.pods, _MAX_NAMES)}"
        if blocker.pods
        else f"- {blocker.message}"
    )
