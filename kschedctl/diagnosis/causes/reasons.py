"""Pick the reason that matters from all the reasons for which nodes reject a pod.

Suppose that a pod selects `pool=gpu`. Eight nodes fail that selector, and the two GPU nodes lack memory. The selector
rejects the most nodes, but it is only a *limit*: it says where the pod belongs. The shortage of memory on the
remaining nodes is the *obstacle*.

`narrow` applies the reasons in the order in which an engineer would ask about them. Which nodes does the pod select
and tolerate? These are its *own* nodes. Are they in service? What keeps the pod off them? If a reason would leave no
node at all, that reason is the obstacle. A PVC that the pod cannot use on any node outranks every other obstacle.
Nodes that are too small even when empty do not count if other pods or cordons close all that are large enough.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from enum import IntEnum
from functools import lru_cache
from typing import Annotated, Final, NamedTuple

from msgspec import field

from kschedctl.control_plane.scheduler.framework.rejection_cause import SHORTAGES, Cause, CauseCode
from kschedctl.objects.nodes.taint_roles import is_removal_taint, is_status_taint, is_system_taint
from kschedctl.objects.pods.pod_requests import is_extended_resource
from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.whatif.own_nodes import SELECTING_CAUSES, marks_foreign_node, marks_out_of_service

_NARROWING_ORDER: Final = (
    CauseCode.NODE_NAME,
    *SELECTING_CAUSES,
    CauseCode.INSUFFICIENT_RESOURCE,
    CauseCode.UNTOLERATED_TAINT,
    CauseCode.CORDONED,
    CauseCode.POD_AFFINITY,
)
"""The causes that can decide where a pod belongs, whatever else those nodes run. The hardest to change is first."""
_CONFLICTS_WITH_PODS: Final = (
    CauseCode.POD_ANTI_AFFINITY,
    CauseCode.EXISTING_POD_ANTI_AFFINITY,
    CauseCode.HOST_PORT,
    CauseCode.VOLUME_IN_USE,
    CauseCode.VOLUME_ATTACH_LIMIT,
)
"""The causes that would end if other pods left. A spread is not one: a small node may be its emptiest domain."""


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
    undersized_nodes: Annotated[list[str], doc("For quantities: the nodes that are too small even when empty.")] = []
    closest_free: Annotated[int | None, doc("For quantities: the most that is free on the closest nodes.")] = None
    max_allocatable: Annotated[int | None, doc("For quantities: the size of the largest remaining node.")] = None
    requirement: Annotated[str, doc("`text` without what the nodes have. Empty if that is no shorter.")] = ""
    comparisons: Annotated[
        dict[str, str], doc("A more exact `text` for the nodes that share all their reasons, by the first of them.")
    ] = {}

    @property
    def marks_foreign_nodes(self) -> bool:
        """Whether the reason shows that the pod was never meant for the nodes, as a failed nodeSelector does."""
        return marks_foreign_node(self.cause, self.max_allocatable)

    @property
    def excludes_nodes(self) -> bool:
        """Whether the nodes are not the pod's own, or are out of service. Other nodes are *eligible*."""
        return self.marks_foreign_nodes or marks_out_of_service(self.cause)

    @property
    def is_lasting_taint(self) -> bool:
        """Whether the reason is a taint that reserves the nodes, as opposed to one for a state such as NotReady."""
        return self.cause.code == CauseCode.UNTOLERATED_TAINT and self.marks_foreign_nodes


class PodObstacle(NamedTuple):
    """A `reason` that stops a pod where it belongs, and the `nodes` there on which no harder reason does."""

    reason: ReasonGroup
    nodes: list[str]


class Narrowing(NamedTuple):
    """Where a pod belongs, and what stops the pod there.

    Attributes:
        all_nodes: Every node that rejects the pod.
        nodes: The nodes where the pod belongs.
        limits: The reasons that rule out the other nodes.
        obstacles: What rejects the pod on `nodes`. The obstacle that is easiest to remove is first.
    """

    all_nodes: list[str]
    nodes: list[str]
    limits: list[ReasonGroup]
    obstacles: list[PodObstacle]

    @property
    def main_obstacle(self) -> PodObstacle:
        """The obstacle that the headline of a report is about."""
        return self.obstacles[0]


class _Difficulty(IntEnum):
    """How hard an obstacle is to remove."""

    NODE_IS_FULL = 0
    NODE_IS_TOO_SMALL = 1
    CONSTRAINT = 2


class _ReasonKey(NamedTuple):
    """All that narrowing reads of a reason, in a hashable form that can key a cache."""

    code: str
    narrowing_rank: tuple[int, ...]
    difficulty: _Difficulty
    lacks_device: bool
    nodes: tuple[str, ...]


class _IndexedNarrowing(NamedTuple):
    """A `Narrowing` that refers to reasons by their index, so that pods with similar reasons can share it."""

    all_nodes: list[str]
    nodes: list[str]
    limit_indexes: list[int]
    nodes_by_obstacle_index: dict[int, list[str]]


def rejected_nodes(reasons: Iterable[ReasonGroup]) -> set[str]:
    """Return the nodes that have any of the reasons."""
    return set[str]().union(*(reason.nodes for reason in reasons))


def main_reason(reasons: Sequence[ReasonGroup]) -> ReasonGroup:
    """Return what stops a pod on the nodes where it belongs."""
    return narrow(reasons).main_obstacle.reason


def narrow(
    reasons: Sequence[ReasonGroup],
    ignored_nodes: frozenset[str] = frozenset(),
    already_cordoned: frozenset[str] = frozenset(),
) -> Narrowing:
    """Split a pod's reasons into limits and obstacles.

    Args:
        reasons: Why the nodes reject the pod.
        ignored_nodes: The nodes that count only if there are no others.
        already_cordoned: The nodes whose cordon is in the input. A simulated drain is about the other nodes.
    """
    ignored_nodes = ignored_nodes.union(_irrelevant_small_nodes(reasons, ignored_nodes, already_cordoned))
    reason_keys = tuple(
        _ReasonKey(
            reason.cause.code, _narrowing_rank(reason), _difficulty(reason), _lacks_device(reason), tuple(reason.nodes)
        )
        for reason in reasons
    )
    indexed = _narrow_by_index(reason_keys, ignored_nodes)
    limits = [reasons[index] for index in indexed.limit_indexes]
    obstacles = [PodObstacle(reasons[index], nodes) for index, nodes in indexed.nodes_by_obstacle_index.items()]
    return Narrowing(indexed.all_nodes, indexed.nodes, limits, obstacles)


def narrow_to_pinned_nodes(reasons: Sequence[ReasonGroup]) -> Narrowing:
    """Narrow the reasons of DaemonSet pods. The node affinity that pins each to its node is never the cause."""
    pins = (reason for reason in reasons if reason.cause.code == CauseCode.NODE_AFFINITY)
    return narrow(reasons, frozenset(rejected_nodes(pins)))


def _irrelevant_small_nodes(
    reasons: Sequence[ReasonGroup], ignored_nodes: frozenset[str], already_cordoned: frozenset[str]
) -> set[str]:
    """Return the nodes that could never hold the pod, if other pods or cordons close all those that could."""
    shortages = (reason for reason in reasons if reason.cause.code in SHORTAGES)  # A low attach limit is no size.
    undersized = set[str]().union(*(reason.undersized_nodes for reason in shortages))
    if not undersized:
        return undersized
    passing_codes = (*SHORTAGES, *_CONFLICTS_WITH_PODS, CauseCode.CORDONED)
    unsuitable = rejected_nodes(reason for reason in reasons if reason.cause.code not in passing_codes)
    cordoned = rejected_nodes(reason for reason in reasons if reason.cause.code == CauseCode.CORDONED)
    suitable = rejected_nodes(reasons).difference(undersized, ignored_nodes, unsuitable, cordoned - already_cordoned)
    in_conflict = rejected_nodes(reason for reason in reasons if reason.cause.code in _CONFLICTS_WITH_PODS)
    return undersized if suitable and suitable <= in_conflict | already_cordoned else set()


def only_rejected_by(reason: ReasonGroup, reasons: Sequence[ReasonGroup]) -> list[str]:
    """Return the nodes that reject the pod for `reason`, and for none of its other `reasons`."""
    rejected_otherwise = rejected_nodes(other for other in reasons if other is not reason)
    return [node for node in reason.nodes if node not in rejected_otherwise]


@lru_cache(maxsize=256)
def _narrow_by_index(reasons: tuple[_ReasonKey, ...], ignored_nodes: frozenset[str]) -> _IndexedNarrowing:
    """Remove the nodes of one limit after another, and find the obstacles on the nodes that remain.

    The result is cached, because thousands of pending workloads have only a few distinct lists of reasons.
    """
    all_nodes = list(dict.fromkeys(node for reason in reasons for node in reason.nodes))
    nodes = [node for node in all_nodes if node not in ignored_nodes] or all_nodes
    possible_limits = [index for index, reason in enumerate(reasons) if reason.narrowing_rank]
    possible_limits.sort(key=lambda index: reasons[index].narrowing_rank)
    limits = []
    total_obstacles = [index for index, reason in enumerate(reasons) if reason.code == CauseCode.PVC_UNUSABLE]
    for index in possible_limits:
        rejected = set(reasons[index].nodes)
        remaining = [node for node in nodes if node not in rejected]
        if not remaining:
            total_obstacles.append(index)
            break
        if len(remaining) < len(nodes):
            nodes = remaining
            limits.append(index)
    # An unusable PVC, or else a reason that leaves no node, explains all of the remaining nodes by itself.
    obstacles = {total_obstacles[0]: nodes} if total_obstacles else _group_by_hardest_reason(reasons, nodes)
    return _IndexedNarrowing(all_nodes, nodes, limits, obstacles)


def _group_by_hardest_reason(reasons: Sequence[_ReasonKey], nodes: Sequence[str]) -> dict[int, list[str]]:
    """Group nodes by the index of their hardest reason, because removing an easier one would not open the node.

    The group with the easiest reason is first, since its nodes come closest to taking the pod.
    """

    def hardness(index: int) -> tuple[_Difficulty, bool, bool]:
        reason = reasons[index]
        # A resource that every node lacks is the obstacle, even if some of the nodes lack another resource too.
        is_short_everywhere = reason.code in SHORTAGES and set(nodes).issubset(reason.nodes)
        return reason.difficulty, is_short_everywhere, reason.lacks_device

    nodes_by_index = {}
    unassigned = set(nodes)
    for index in sorted(range(len(reasons)), key=hardness, reverse=True):
        rejected = [node for node in reasons[index].nodes if node in unassigned]
        if rejected:
            nodes_by_index[index] = rejected
            unassigned.difference_update(rejected)
    easiest_first = sorted(nodes_by_index, key=lambda index: reasons[index].difficulty)
    return {index: nodes_by_index[index] for index in easiest_first}


def _narrowing_rank(reason: ReasonGroup) -> tuple[int, ...]:
    """Return the sort key for applying a reason as a limit, or an empty tuple if the reason can never be a limit.

    If taints cover all nodes, the taint that is applied last becomes the obstacle. So the taints of system nodes,
    which are rarely the fault, come first. Taints for a node's state or removal come last.
    """
    cause = reason.cause
    if not (reason.excludes_nodes or cause.code == CauseCode.POD_AFFINITY):
        return ()
    position = _NARROWING_ORDER.index(cause.code)
    if cause.code != CauseCode.UNTOLERATED_TAINT:
        return (position,)
    return position, not is_system_taint(cause.key), is_status_taint(cause.key), is_removal_taint(cause.key)


def _lacks_device(reason: ReasonGroup) -> bool:
    """Return whether a device such as a GPU is lacking. That is harder to free than cpu or memory."""
    return reason.cause.code == CauseCode.INSUFFICIENT_RESOURCE and is_extended_resource(reason.cause.key)


def _difficulty(reason: ReasonGroup) -> _Difficulty:
    if reason.cause.code not in SHORTAGES:
        return _Difficulty.CONSTRAINT
    return _Difficulty.NODE_IS_TOO_SMALL if reason.too_large else _Difficulty.NODE_IS_FULL
