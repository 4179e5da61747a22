"""Reduce the reasons of all nodes to one cause: the requirements that select nodes, and what rejects those nodes."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.objects.json_patch import pointer
from kschedctl.objects.phrases import format_names
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.reports.cause.model import RootCause
from kschedctl.reports.cause.origins import Origin, Origins
from kschedctl.reports.cause.settings import settings_of
from kschedctl.reports.cause.wording import (
    DELETE_POD_STEP,
    LOCAL_VOLUME_STEPS,
    STATUS_TAINTS,
    UNCORDON_STEP,
    placeholders,
    request_placeholders,
    wording_of,
)
from kschedctl.reports.explain.model import ReasonGroup
from kschedctl.reports.model import NamedObject
from kschedctl.reports.node_names import nodes_phrase
from kschedctl.scheduler.framework.rejection_cause import Cause, CauseCode

SELECTING_CAUSES: Final = (CauseCode.VOLUME_TOPOLOGY, CauseCode.NODE_SELECTOR, CauseCode.NODE_AFFINITY)
_NARROWING: Final = (
    CauseCode.NODE_NAME,
    *SELECTING_CAUSES,
    CauseCode.UNTOLERATED_TAINT,
    CauseCode.CORDONED,
    CauseCode.POD_AFFINITY,
)
"""Causes that decide where a pod belongs, whatever else those nodes run. The hardest to change is first."""
_SHORTAGES: Final = (CauseCode.INSUFFICIENT_RESOURCE, CauseCode.TOO_MANY_PODS)
_REQUIREMENTS: Final[dict[str, str]] = {
    CauseCode.VOLUME_TOPOLOGY: "the pod's volume",
    CauseCode.NODE_SELECTOR: "the nodeSelector",
    CauseCode.NODE_AFFINITY: "the node affinity",
    CauseCode.POD_AFFINITY: "the pod affinity",
}
_COMPLETE_CLAUSES: Final = (
    *SELECTING_CAUSES,
    CauseCode.INSUFFICIENT_RESOURCE,
    CauseCode.CORDONED,
    CauseCode.HOST_PORT,
    CauseCode.UNTOLERATED_TAINT,
    "",
)
_TEMPLATE_CAUSES: Final = (
    CauseCode.NODE_NAME,
    CauseCode.NODE_SELECTOR,
    CauseCode.NODE_AFFINITY,
    CauseCode.PROFILE_NODE_AFFINITY,
    CauseCode.HOST_PORT,
    CauseCode.POD_AFFINITY,
    CauseCode.SPREAD_SKEW,
    CauseCode.SPREAD_MIN_DOMAINS,
    CauseCode.SPREAD_LABEL,
    "MislabeledNodes",
)
_MAX_ZONES: Final = 6
_SPLIT_VOLUMES: Final = "no node can reach all volumes of the pod"
_MAX_CLAUSES: Final = 3
_UNTRACED: Final = Origins()

_Obstacle = tuple[ReasonGroup, list[str]]


class DiagnosedOrigins(Origins, frozen=True, kw_only=True):
    """Origins with a cause that the surroundings show, and that the reasons alone would misstate."""

    cause: RootCause


class _Rejection(NamedTuple):
    """All that `narrow` reads of a reason. Thousands of pending workloads have a few distinct lists of these."""

    code: str
    taint_order: tuple[bool, bool]
    difficulty: int
    nodes: tuple[str, ...]


def root_cause(
    reasons: Sequence[ReasonGroup], origins: Origins = _UNTRACED, *, with_cordons: bool = False
) -> RootCause | None:
    """Return what stops a pod on the nodes where it belongs, or None without reasons.

    `with_cordons` also names nodes that fail only on a cordon, which is no news if the question set it.
    """
    if not reasons:
        return None
    cause = origins.cause if isinstance(origins, DiagnosedOrigins) else _diagnose(reasons, origins, with_cordons)
    if origins.outlives_template and cause.next_step and _may_change_template(cause, main_reason(reasons), origins):
        return replace(cause, next_step=f"{cause.next_step}. {DELETE_POD_STEP}")
    return cause


def _may_change_template(cause: RootCause, reason: ReasonGroup, origins: Origins) -> bool:
    """Return whether a cause's step changes the pod template."""
    if cause.code == CauseCode.INSUFFICIENT_RESOURCE:
        has_default_request = bool(origins.by_cause.get(reason.cause, Origin()).next_step)
        return cause.object is None and has_default_request  # a LimitRange's step deletes the pod
    if cause.code == CauseCode.UNTOLERATED_TAINT:
        has_wrong_effect = cause.decisive
        return has_wrong_effect or not reason.cause.key.startswith((*STATUS_TAINTS, "node-role."))
    return cause.code in _TEMPLATE_CAUSES and not (cause.object and cause.object.kind == "Namespace")


def _diagnose(reasons: Sequence[ReasonGroup], origins: Origins, with_cordons: bool) -> RootCause:
    all_nodes, nodes, limits, obstacles = narrow(reasons)
    reason = obstacles[0][0]
    if origins.daemon_set is not None:
        # The affinity that pins the pod is never the cause, if another reason rejects the pod's own node.
        own_nodes = set(all_nodes).difference(reason.nodes)
        if reason.cause.code == CauseCode.NODE_AFFINITY and len(own_nodes) == 1:
            on_own_node = [replace(each, nodes=[*own_nodes]) for each in reasons if own_nodes.issubset(each.nodes)]
            return _diagnose(on_own_node, origins, with_cordons)
        limits = [limit for limit in limits if limit.cause.code != CauseCode.NODE_AFFINITY]

    def origin_of(each: ReasonGroup) -> Origin:
        origin = origins.extended.get(each.cause) or origins.by_cause.get(each.cause, Origin())
        return replace(origin, requirement=origin.requirement or _REQUIREMENTS.get(each.cause.code, ""))

    limit_origins = [origin for origin in map(origin_of, limits) if origin.requirement]
    limit_text = " and ".join(dict.fromkeys(origin.requirement for origin in limit_origins))
    scope = "" if limit_text or origins.daemon_set or len(nodes) == len(all_nodes) else "otherwise eligible "
    clauses = [
        _clause(each, origin_of(each), _node_phrases(rejected, len(nodes), len(all_nodes), scope), reasons, rejected)
        for each, rejected in obstacles[:_MAX_CLAUSES]
    ]
    origin, (summary, step) = origin_of(reason), wording_of(reason)
    values = placeholders(reason) | {"requirement": origin.requirement, "first": obstacles[0][1][0]}
    values["zones"] = f" ({format_names(origin.zones, _MAX_ZONES)})" if origin.zones else ""
    if reason.too_large and origin.setters:
        values |= request_placeholders(reason, origin.setters, origin.overhead)
    generic = {"any": "any eligible node", "nodes": "every eligible node", "holder": "", "claim": "a PVC"}
    if origins.daemon_set is not None:
        generic |= dict.fromkeys(("any", "nodes"), "the node of a DaemonSet pod")
    summary, step = summary.format_map(values | generic), origin.next_step or step.format_map(values)
    text = "; ".join(dict.fromkeys(clauses)) + "; other nodes fail for other reasons" * (len(obstacles) > _MAX_CLAUSES)
    if limit_text and reason.cause.code in SELECTING_CAUSES:
        summary = text = f"{origin.requirement} contradicts {limit_text}: no node satisfies both"
        step = origin.next_step or f"Change {origin.requirement} to agree with {limit_text}"
        if any(each.bound_claim for each in (origin, *limit_origins)):
            step = _bound_volume_step([origin, *limit_origins])
        if origin.bound_claim and all(each.bound_claim for each in limit_origins):
            summary = _SPLIT_VOLUMES
    elif limit_text:
        there_is = "there is " * text.startswith("not enough")
        allowed = _allowed_text(all_nodes, nodes, {each.cause: origin_of(each).requirement for each in limits}, limits)
        text = f"{limit_text} allow{'' if limit_origins[1:] else 's'} {allowed}, but {there_is}{text}"
        if any(limit.cause.code == CauseCode.VOLUME_TOPOLOGY for limit in limits):
            summary += " that can reach the pod's volume"
        elif reason.cause.code == CauseCode.CORDONED:  # each selector needs its own change
            summary += f" of {limit_text}"
    follows_pod = any((limit.cause.code, limit.cause.key) == (CauseCode.POD_AFFINITY, HOSTNAME) for limit in limits)
    if follows_pod and reason.too_large and not origin.next_step:
        step = (
            f"Move the pod that the pod affinity matches from {values['first']} to a node with enough "
            f"{reason.cause.key} for both, or relax the affinity. A new node alone does not help"
        )
    is_local = any(each.is_on_one_host for each in (origin, *limit_origins))
    if is_local and not (reason.too_large or (limit_text and reason.cause.code in SELECTING_CAUSES)):
        code = CauseCode.CORDONED if reason.cause.key.startswith(STATUS_TAINTS) else reason.cause.code
        if reason.cause.code == CauseCode.CORDONED and origins.extended and not origin.clause:
            step = UNCORDON_STEP.format_map(values)  # the question did not set this cordon
        elif not (code == CauseCode.VOLUME_TOPOLOGY and origin.next_step):
            step = LOCAL_VOLUME_STEPS.get(code, "").format_map(values) or step
    if with_cordons and reason.cause.code != CauseCode.CORDONED and (cordoned := _only_cordoned(reasons)):
        text = f"only a cordon keeps it off {nodes_phrase(cordoned)}; {text}"
    is_contradiction = reason.cause.code in SELECTING_CAUSES
    remarks = [each.remark for each in (origin, *(limit_origins if is_contradiction else ())) if each.remark]
    cause = RootCause(
        code=reason.cause.code,
        summary=f"{summary}; {origin.owner.kind} {origin.owner.name} sets the request"
        if origin.owner and reason.cause.code in _SHORTAGES
        else summary,
        text="; ".join([text, *dict.fromkeys(remarks)]),
        detail="" if origin.clause or reason.cause.code in _COMPLETE_CLAUSES else reason.eligible_text or reason.text,
        next_step=step,
        object=origin.owner,
        field=origin.field or ".".join(map(str, reason.field_path)),
        decisive=origin.owner is not None and reason.too_large,
        recurs=origin.recurs,
        settings=[
            *settings_of(reason, obstacles[0][1], origin),
            *(setting for limit in reversed(limits) for setting in settings_of(limit, limit.nodes, origin_of(limit))),
        ],
        key=f"{summary} on {len(nodes)} from {min(nodes)}"
        if reason.cause.code in _SHORTAGES and not reason.too_large
        else "",
        patch=[{"op": "remove", "path": origin.path or pointer(*origin.field.split("."))}]
        if origin.is_removable
        else [],
    )
    if summary == _SPLIT_VOLUMES:
        return replace(cause, text=f"{cause.text}. New nodes do not help", decisive=True)
    misplaced = [each for each in (origin, *limit_origins) if each.immediate_class]
    if misplaced and limit_text and is_contradiction:
        return _for_misplaced_volume(cause, misplaced[0], (origin, *limit_origins))
    if origin.is_static_binding:
        return replace(cause, code="StaticBinding", summary="no existing PV matches a PVC", decisive=True)
    if origins.has_mislabeled_nodes:
        return replace(cause, code="MislabeledNodes", decisive=True)
    return cause if origins.daemon_set is None else _for_daemon_set(cause, origins.daemon_set, reason)


def _allowed_text(
    all_nodes: Sequence[str], nodes: Sequence[str], requirements: dict[Cause, str], limits: Sequence[ReasonGroup]
) -> str:
    """Count the nodes that the pod's requirements allow, apart from those that taints and cordons then leave."""
    rejected = {node for each in limits if requirements[each.cause] for node in each.nodes}
    allowed = [node for node in all_nodes if node not in rejected]
    others = [
        {CauseCode.UNTOLERATED_TAINT.value: f"taint {each.cause.key}", CauseCode.CORDONED.value: "a cordon"}.get(
            each.cause.code, "spec.nodeName"
        )
        for each in limits
        if not rejected.issuperset(each.nodes)
    ]
    if not others:
        return f"only {nodes_phrase(nodes)}"
    leave = "leave" if others[1:] else "leaves"
    return f"{nodes_phrase(allowed)}, of which {format_names(others, 2)} {leave} only {nodes_phrase(nodes)}"


def _bound_volume_step(origins: Sequence[Origin]) -> str:
    """Resolve a contradiction that involves a bound volume. Editing its PV would not move the disk."""
    claims = sorted({origin.bound_claim for origin in origins if origin.bound_claim})
    recreate = (
        f"recreate PVC {' and '.join(claims)} with a StorageClass that has volumeBindingMode: WaitForFirstConsumer. "
        "Deleting a PVC can delete its data: back it up first"
    )
    if others := " and ".join(origin.requirement for origin in origins if not origin.bound_claim):
        return f"A bound volume cannot move. Make {others} allow a node that can reach it, or {recreate}"
    return f"A bound volume cannot move, so {recreate}"


def _for_misplaced_volume(cause: RootCause, volume: Origin, origins: Sequence[Origin]) -> RootCause:
    """Name the StorageClass as the owner, because the next volume may be misplaced too."""
    others = " and ".join(origin.requirement for origin in origins if not origin.bound_claim)
    step = (
        f"If the volume holds no data that you need, recreate StorageClass {volume.immediate_class} with "
        f"WaitForFirstConsumer, and then PVC {volume.bound_claim} and its pod. Otherwise, make {others} allow a node "
        "that can reach the volume"
    )
    owner = NamedObject(kind="StorageClass", namespace=None, name=volume.immediate_class)
    return replace(cause, next_step=step, object=owner, field="volumeBindingMode", recurs=True) if others else cause


def main_reason(reasons: Sequence[ReasonGroup]) -> ReasonGroup:
    """Return the reason that `root_cause` starts from."""
    return narrow(reasons)[3][0][0]


def narrow(reasons: Sequence[ReasonGroup]) -> tuple[list[str], list[str], list[ReasonGroup], list[_Obstacle]]:
    """Return all nodes, those where the pod belongs, the reasons that limit it to them, and what rejects it there."""
    all_nodes, nodes, limits, obstacles = _narrow_by_position(
        tuple(
            _Rejection(each.cause.code, _taint_order(each), _difficulty(each), tuple(each.nodes)) for each in reasons
        )
    )
    return all_nodes, nodes, [reasons[i] for i in limits], [(reasons[i], rejected) for i, rejected in obstacles]


@lru_cache(maxsize=256)
def _narrow_by_position(
    reasons: tuple[_Rejection, ...],
) -> tuple[list[str], list[str], list[int], list[tuple[int, list[str]]]]:
    nodes = all_nodes = list(dict.fromkeys(node for reason in reasons for node in reason.nodes))
    positions, limits = range(len(reasons)), list[int]()
    for code in _NARROWING:
        # The last taint is the cause, so those that reserve nodes go first.
        for position in sorted(
            (i for i in positions if reasons[i].code == code), key=lambda i: reasons[i].taint_order
        ):
            rejected = set(reasons[position].nodes)
            if not (remaining := [node for node in nodes if node not in rejected]):
                return all_nodes, nodes, limits, [(position, nodes)]
            if len(remaining) < len(nodes):
                nodes, limits = remaining, [*limits, position]
    obstacles, unexplained = [], dict.fromkeys(nodes)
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
    return int(reason.too_large) if reason.cause.code in _SHORTAGES else 2


def _clause(
    reason: ReasonGroup, origin: Origin, phrases: tuple[str, str], reasons: Sequence[ReasonGroup], nodes: list[str]
) -> str:
    values = placeholders(reason) | {"requirement": origin.requirement, "nodes": phrases[0], "any": phrases[1]}
    if origin.clause:
        return origin.clause
    template = wording_of(reason)[0]
    if reason.cause.code != CauseCode.INSUFFICIENT_RESOURCE:
        return template.format_map(values)
    if reason.too_large:
        return (template + " (requests {needs}, {largest} allocatable)" * bool(reason.max_allocatable)).format_map(
            values
        )
    short = [each for each in reasons if each.cause.code == reason.cause.code and set(each.nodes).issuperset(nodes)]
    if short[1:]:
        return template.format_map(values | {"key": " and ".join(sorted(each.cause.key for each in short))})
    return (template + " (requests {needs}, at most {free} free)").format_map(values)


def _node_phrases(nodes: Sequence[str], eligible_count: int, total_count: int, scope: str) -> tuple[str, str]:
    """Name the nodes for a positive and for a negative statement."""
    if len(nodes) == total_count > 1:
        return "every node", "any node"
    if len(nodes) != eligible_count or eligible_count == total_count or (len(nodes) == 1 and not scope):
        return nodes_phrase(nodes), nodes_phrase(nodes).replace(" and ", " or ")
    if not scope:
        return "all of them", "any of them"
    if len(nodes) == 1:
        return (f"{nodes[0]}, the only {scope}node",) * 2
    return f"the {len(nodes)} {scope}nodes", f"any of the {len(nodes)} {scope}nodes"


def _only_cordoned(reasons: Sequence[ReasonGroup]) -> list[str]:
    rejected = set[str]().union(*(reason.nodes for reason in reasons if reason.cause.code != CauseCode.CORDONED))
    return [node for reason in reasons for node in reason.nodes if node not in rejected]


def _for_daemon_set(cause: RootCause, daemon_set: NamedObject, reason: ReasonGroup) -> RootCause:
    """Say that the pod cannot move. Preemption comes last, because nothing shows that its victims fit elsewhere."""
    step, values = cause.next_step, placeholders(reason)
    if cause.code in _SHORTAGES:
        need = "{missing} {key}".format_map(values) if cause.code != CauseCode.TOO_MANY_PODS else "a pod slot"
        step = f"Free {need} on that node: shrink or move the workload that fills it"
        if cause.code != CauseCode.TOO_MANY_PODS and (reason.closest_free or 0) > 0:
            step = (
                f"Keep the {values['key']} request of DaemonSet {daemon_set.name} within {values['free']} on such "
                f"nodes, or shrink or move the workload that fills the node (this pod lacks {values['missing']})"
            )
        step += ". A higher PriorityClass would preempt pods there, which may fit nowhere else"
    if reason.too_large:
        step = f"Lower the {values['key']} request of DaemonSet {daemon_set.name}, or keep it off nodes this small"
    return replace(
        cause,
        text=f"{cause.text}. A DaemonSet pod can run only on its own node, so new nodes do not help",
        next_step=step,
        object=cause.object or daemon_set,
        decisive=True,
    )
