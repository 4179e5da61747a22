"""The reasons for which nodes reject a pod, and their narrowing to the nodes where it belongs."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from typing import Annotated, Final, NamedTuple

from msgspec import field

from kschedctl.objects.report_object import ReportObject, doc
from kschedctl.scheduler.framework.rejection_cause import Cause, CauseCode

NODE_EXCLUDING_CAUSES: Final = (
    CauseCode.NODE_NAME,
    CauseCode.NODE_SELECTOR,
    CauseCode.NODE_AFFINITY,
    CauseCode.UNTOLERATED_TAINT,
    CauseCode.CORDONED,
)
"""Causes that rule out a node whatever runs on it, the most fundamental first. Other nodes are *eligible*."""
SELECTING_CAUSES: Final = (CauseCode.VOLUME_TOPOLOGY, CauseCode.NODE_SELECTOR, CauseCode.NODE_AFFINITY)
SHORTAGES: Final = (CauseCode.INSUFFICIENT_RESOURCE, CauseCode.TOO_MANY_PODS)
STATUS_TAINTS: Final = ("node.kubernetes.io/", "node.c", "karpenter.sh/", "ToBeDeletedByClusterAutoscaler")
"""Prefixes of taints that mark a faulty or departing node. No pod should tolerate them to get scheduled."""
_NARROWING: Final = (
    CauseCode.NODE_NAME,
    *SELECTING_CAUSES,
    CauseCode.UNTOLERATED_TAINT,
    CauseCode.CORDONED,
    CauseCode.POD_AFFINITY,
)
"""Causes that decide where a pod belongs, whatever else those nodes run. The hardest to change is first."""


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
    taint_order: tuple[bool, bool]
    difficulty: int
    nodes: tuple[str, ...]


def main_reason(reasons: Sequence[ReasonGroup]) -> ReasonGroup:
    """Return what stops a pod on the nodes where it belongs."""
    return narrow(reasons).obstacles[0][0]


def narrow(reasons: Sequence[ReasonGroup]) -> Narrowing:
    """Apply the requirements that select nodes one after another, until one would leave no node."""
    all_nodes, nodes, limits, obstacles = _narrow_by_position(
        tuple(
            _Rejection(reason.cause.code, _taint_order(reason), _difficulty(reason), tuple(reason.nodes))
            for reason in reasons
        )
    )
    ordered = sorted(
        obstacles, key=lambda pair: not outranks_size(reasons[pair[0]], reasons[obstacles[0][0]], reasons)
    )
    return Narrowing(
        all_nodes, nodes, [reasons[i] for i in limits], [(reasons[i], obstacle) for i, obstacle in ordered]
    )


def outranks_size(reason: ReasonGroup, shortage: ReasonGroup, reasons: Sequence[ReasonGroup]) -> bool:
    """Return whether only an attach limit rules out a node, while those with the `shortage` are too small anyway."""
    if reason.cause.code != CauseCode.VOLUME_ATTACH_LIMIT or shortage.cause.code not in SHORTAGES:
        return False
    return shortage.too_large and bool(only_rejected_by(reason, reasons))


def only_rejected_by(reason: ReasonGroup, reasons: Sequence[ReasonGroup]) -> list[str]:
    """Return the nodes that would take the pod without one of the reasons."""
    rejected = {node for other_reason in reasons if other_reason is not reason for node in other_reason.nodes}
    return [node for node in reason.nodes if node not in rejected]


@lru_cache(maxsize=256)
def _narrow_by_position(
    reasons: tuple[_Rejection, ...],
) -> tuple[list[str], list[str], list[int], list[tuple[int, list[str]]]]:
    nodes = all_nodes = list(dict.fromkeys(node for reason in reasons for node in reason.nodes))
    positions = range(len(reasons))
    limits = list[int]()
    for code in _NARROWING:
        # The last taint is the cause, so those that reserve nodes go first.
        for position in sorted(
            (i for i in positions if reasons[i].code == code), key=lambda i: reasons[i].taint_order
        ):
            rejected = set(reasons[position].nodes)
            if not (remaining := [node for node in nodes if node not in rejected]):
                return all_nodes, nodes, limits, [(position, nodes)]
            if len(remaining) < len(nodes):
                nodes = remaining
                limits = [*limits, position]
    obstacles = []
    unexplained = dict.fromkeys(nodes)
    for position in sorted(positions, key=lambda i: reasons[i].difficulty, reverse=True):
        if rejected_nodes := [node for node in reasons[position].nodes if node in unexplained]:
            obstacles.append((position, rejected_nodes))
            for node in rejected_nodes:
                del unexplained[node]
    return all_nodes, nodes, limits, sorted(obstacles, key=lambda obstacle: reasons[obstacle[0]].difficulty)


def _taint_order(reason: ReasonGroup) -> tuple[bool, bool]:
    return not reason.cause.key.startswith("node-role."), reason.cause.key.startswith(STATUS_TAINTS)


def _difficulty(reason: ReasonGroup) -> int:
    """Rank a shortage, a request that is too large, and a constraint."""
    return int(reason.too_large) if reason.cause.code in SHORTAGES else 2
