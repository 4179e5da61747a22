"""The reasons for which nodes reject a pod, in the order in which an engineer would ask about them.

Can the pod use its PVCs at all? Does it have nodes of its own, by the rule of `whatif/own_nodes.py`? Are they in
service? What keeps it off them? Each answer narrows the nodes, and the first reason that leaves none is the cause.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import Annotated, Final, NamedTuple

from msgspec import field

from kschedctl.objects.report_object import ReportObject, doc
from kschedctl.objects.taint_roles import is_removal_taint, is_status_taint, is_system_taint
from kschedctl.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.whatif.own_nodes import SELECTING_CAUSES, marks_foreign_node, marks_out_of_service

SHORTAGES: Final = (CauseCode.INSUFFICIENT_RESOURCE, CauseCode.TOO_MANY_PODS)
_NARROWING_ORDER: Final = (
    CauseCode.NODE_NAME,
    *SELECTING_CAUSES,
    CauseCode.INSUFFICIENT_RESOURCE,
    CauseCode.UNTOLERATED_TAINT,
    CauseCode.CORDONED,
    CauseCode.POD_AFFINITY,
)
"""The causes that can decide where a pod belongs, whatever else those nodes run. The hardest to change is first."""


class ReasonGroup(ReportObject, frozen=True, kw_only=True):
    """Nodes that are rejected for the same reason; a node may be in several groups."""

    plugin: Annotated[str, doc("The plugin. Empty if kube-scheduler names none.")]
    text: Annotated[str, doc("The reason for all of these nodes, in a sentence.")]
    nodes: Annotated[list[str], doc("Node names in natural order.")]
    reason: Annotated[str, doc("kube-scheduler's own text for this reason.")] = ""
    cause: Annotated[Cause, doc("The reason as data.")] = Cause()
    field_path: Annotated[
        list[str | int], doc("Keys and indexes that lead to the responsible pod field. Empty if none is.")
    ] = field(default_factory=list)
    needs: Annotated[int | None, doc("For quantities: the request (millicores, bytes or a count).")] = None
    min_free: Annotated[int | None, doc("For quantities: the least that is free on these nodes.")] = None
    max_free: Annotated[int | None, doc("For quantities: the most that is free on these nodes.")] = None
    eligible_text: Annotated[
        str, doc("`text` without the nodes that taints, cordons or node selection exclude. Empty if the same.")
    ] = ""
    too_large: Annotated[bool, doc("For quantities: whether those remaining nodes are too small even when empty.")] = (
        False
    )
    closest_free: Annotated[int | None, doc("For quantities: the most that is free on the closest nodes.")] = None
    max_allocatable: Annotated[int | None, doc("For quantities: the size of the largest remaining node.")] = None
    requirement: Annotated[str, doc("`text` without what the nodes have. Empty if that is no shorter.")] = ""

    @property
    def marks_foreign_nodes(self) -> bool:
        """Whether it shows that the nodes are not the pod's own."""
        return marks_foreign_node(self.cause, self.max_allocatable)

    @property
    def excludes_nodes(self) -> bool:
        """Whether the nodes are not the pod's own, or are out of service. Other nodes are *eligible*."""
        return self.marks_foreign_nodes or marks_out_of_service(self.cause)

    @property
    def is_lasting_taint(self) -> bool:
        """Whether it is a taint that says which pods the nodes are for."""
        return self.cause.code == CauseCode.UNTOLERATED_TAINT and self.marks_foreign_nodes


class Narrowing(NamedTuple):
    """Where a pod belongs, and what stops it there.

    Attributes:
        all_nodes: Every node that rejects it.
        nodes: Those where it belongs.
        limits: The reasons that rule out the others.
        obstacles: What rejects it where it belongs, with those nodes. The easiest to change is first.
    """

    all_nodes: list[str]
    nodes: list[str]
    limits: list[ReasonGroup]
    obstacles: list[tuple[ReasonGroup, list[str]]]


class _Rejection(NamedTuple):
    """All that `narrow` reads of a reason. Thousands of pending workloads have a few distinct lists of these."""

    code: str
    narrowing_rank: tuple[int, ...]
    difficulty: int
    nodes: tuple[str, ...]


def rejected_nodes(reasons: Iterable[ReasonGroup]) -> set[str]:
    """Return the nodes that have any of the reasons."""
    return set[str]().union(*(reason.nodes for reason in reasons))


def main_reason(reasons: Sequence[ReasonGroup]) -> ReasonGroup:
    """Return what stops a pod on the nodes where it belongs."""
    return narrow(reasons).obstacles[0][0]


def narrow(reasons: Sequence[ReasonGroup], ignored_nodes: frozenset[str] = frozenset()) -> Narrowing:
    """Apply the requirements that select nodes one after another, until one would leave no node."""
    all_nodes, nodes, limits, obstacles = _narrow_by_position(
        tuple(
            _Rejection(reason.cause.code, _narrowing_rank(reason), _difficulty(reason), tuple(reason.nodes))
            for reason in reasons
        ),
        ignored_nodes,
    )
    ordered = sorted(
        obstacles, key=lambda pair: not outranks_size(reasons[pair[0]], reasons[obstacles[0][0]], reasons)
    )
    return Narrowing(
        all_nodes, nodes, [reasons[i] for i in limits], [(reasons[i], obstacle) for i, obstacle in ordered]
    )


def narrow_to_pinned_nodes(reasons: Sequence[ReasonGroup]) -> Narrowing:
    """Narrow the reasons of DaemonSet pods. The node affinity that pins each to its node is never the cause."""
    pins = (reason for reason in reasons if reason.cause.code == CauseCode.NODE_AFFINITY)
    return narrow(reasons, frozenset(rejected_nodes(pins)))


def outranks_size(reason: ReasonGroup, shortage: ReasonGroup, reasons: Sequence[ReasonGroup]) -> bool:
    """Return whether only an attach limit rules out a node, while those with the `shortage` are too small anyway."""
    if reason.cause.code != CauseCode.VOLUME_ATTACH_LIMIT or shortage.cause.code not in SHORTAGES:
        return False
    return shortage.too_large and bool(only_rejected_by(reason, reasons))


def only_rejected_by(reason: ReasonGroup, reasons: Sequence[ReasonGroup]) -> list[str]:
    """Return the nodes that would take the pod without one of the reasons."""
    rejected = rejected_nodes(other for other in reasons if other is not reason)
    return [node for node in reason.nodes if node not in rejected]


@lru_cache(maxsize=256)
def _narrow_by_position(
    reasons: tuple[_Rejection, ...], ignored_nodes: frozenset[str]
) -> tuple[list[str], list[str], list[int], list[tuple[int, list[str]]]]:
    """Return the fields of a `Narrowing`, with the position of each reason in its place."""
    all_nodes = list(dict.fromkeys(node for reason in reasons for node in reason.nodes))
    nodes = [node for node in all_nodes if node not in ignored_nodes] or all_nodes
    limits = list[int]()
    unusable_claim = next((i for i, reason in enumerate(reasons) if reason.code == CauseCode.PVC_UNUSABLE), None)
    narrowing = (position for position, reason in enumerate(reasons) if reason.narrowing_rank)
    for position in sorted(narrowing, key=lambda i: reasons[i].narrowing_rank):
        rejected = set(reasons[position].nodes)
        if not (remaining := [node for node in nodes if node not in rejected]):
            return all_nodes, nodes, limits, [(position if unusable_claim is None else unusable_claim, nodes)]
        if len(remaining) < len(nodes):
            nodes = remaining
            limits.append(position)
    return (
        all_nodes,
        nodes,
        limits,
        _obstacles(reasons, nodes) if unusable_claim is None else [(unusable_claim, nodes)],
    )


def _obstacles(reasons: Sequence[_Rejection], nodes: Sequence[str]) -> list[tuple[int, list[str]]]:
    """Assign each node to its hardest reason, and return the easiest of those reasons first."""
    obstacles = []
    unexplained = set(nodes)
    # A resource that every node lacks is the limit, even if some of the nodes lack another one too.
    ranks = [
        (reason.difficulty, reason.code in SHORTAGES and unexplained.issubset(reason.nodes)) for reason in reasons
    ]
    for position in sorted(range(len(reasons)), key=lambda i: ranks[i], reverse=True):
        if rejected := [node for node in reasons[position].nodes if node in unexplained]:
            obstacles.append((position, rejected))
            unexplained.difference_update(rejected)
    return sorted(obstacles, key=lambda obstacle: reasons[obstacle[0]].difficulty)


def _narrowing_rank(reason: ReasonGroup) -> tuple[int, ...]:
    """Return when a reason narrows the nodes, or nothing if it never does.

    The last taint is the cause, so those of system nodes go first, and those that report a state last.
    """
    cause = reason.cause
    if not (reason.excludes_nodes or cause.code == CauseCode.POD_AFFINITY):
        return ()
    step = _NARROWING_ORDER.index(cause.code)
    if cause.code != CauseCode.UNTOLERATED_TAINT:
        return (step,)
    return step, not is_system_taint(cause.key), is_status_taint(cause.key), is_removal_taint(cause.key)


def _difficulty(reason: ReasonGroup) -> int:
    """Rank a shortage, a request that is too large, and a constraint."""
    return int(reason.too_large) if reason.cause.code in SHORTAGES else 2
