"""Build the cause that the filters show, and choose the class that words it best."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import asdict, replace

from kschedctl.causes.base import BlockCause, FixOrder, Remark
from kschedctl.causes.facts import Origin, Origins
from kschedctl.causes.nodes.contradicting_requirements import ContradictingRequirements
from kschedctl.causes.pods.daemon_sets import DaemonSetRejection
from kschedctl.causes.reasons import SHORTAGES, Narrowing, ReasonGroup, outranks_size
from kschedctl.causes.rejection import FilterRejection, origin_of
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.objects.report_object import NamedObject
from kschedctl.objects.taint_roles import is_status_taint, is_system_taint
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.whatif.own_nodes import SELECTING_CAUSES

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
)

_UNTRACED: Final = Origins()


def filter_rejection(
    reasons: Sequence[ReasonGroup], origins: Origins = _UNTRACED, surroundings: tuple[Remark, ...] = ()
) -> FilterRejection:
    """Return what stops a pod on the nodes where it belongs. There must be a reason."""
    return _rejection(reasons, origins.narrow(reasons), origins, surroundings)


def with_closest_obstacle_first(cause: BlockCause, closest_node: str) -> BlockCause:
    """If the pod's own nodes fail on different constraints, lead with that of the node which comes closest."""
    if type(cause) is not FilterRejection or cause.is_decisive or cause.main.cause.code in SHORTAGES:
        return cause
    obstacles = sorted(cause.narrowing.obstacles, key=lambda obstacle: closest_node not in obstacle[1])
    if obstacles[0][0] is cause.main or outranks_size(cause.main, obstacles[0][0], cause.reasons):
        return cause
    return _rejection(cause.reasons, cause.narrowing._replace(obstacles=obstacles), cause.origins, ())


def _rejection(
    reasons: Sequence[ReasonGroup], narrowing: Narrowing, origins: Origins, surroundings: tuple[Remark, ...]
) -> FilterRejection:
    reason = narrowing.obstacles[0][0]
    origin = origin_of(reason, origins)
    code = reason.cause.code
    # More capacity would pay for a mere default, and the repair of one node would leave the fault of all.
    is_default = code == CauseCode.INSUFFICIENT_RESOURCE and origin.owner is not None
    is_shared_fault = any(remark.code == "SharedFault" and remark.reason for remark in surroundings)
    has_candidates = any(remark.candidates for remark in surroundings)
    hint_removes_cause = (is_default and not has_candidates) or is_shared_fault
    cause = FilterRejection(
        code=code,
        owner=origin.owner,
        field=origin.field or ".".join(map(str, reason.field_path)),
        is_decisive=origin.owner is not None and reason.too_large,
        fix_order=FixOrder.HINT_THEN_TESTED if hint_removes_cause else FixOrder.TESTED_THEN_HINT,
        after_hint=origins.after_template_change if _changes_template(reason, origin) else "",
        reasons=reasons,
        narrowing=narrowing,
        origins=origins,
        surroundings=surroundings,
    )
    return _most_specific(cause)


def _most_specific(cause: FilterRejection) -> FilterRejection:
    if cause.limit_origins and cause.code in SELECTING_CAUSES:
        contradiction = ContradictingRequirements(**asdict(cause))
        if volume := contradiction.misplaced:
            owner = NamedObject(kind="StorageClass", name=volume.immediate_class)
            return replace(contradiction, owner=owner, field="volumeBindingMode")
        return replace(contradiction, is_decisive=contradiction.is_split or bool(cause.origins.daemon_set))
    if cause.origin.is_static_binding:
        return replace(cause, code="StaticBinding", is_decisive=True, rules_out=frozenset({FixKind.STORAGE_CLASS}))
    if (daemon_set := cause.origins.daemon_set) is not None:
        pinned = replace(cause, owner=cause.owner or daemon_set, is_decisive=True)
        return DaemonSetRejection(**asdict(pinned), daemon_set=daemon_set)
    return cause


def _changes_template(reason: ReasonGroup, origin: Origin) -> bool:
    """Return whether the hint for a reason changes the pod template."""
    if reason.cause.code == CauseCode.INSUFFICIENT_RESOURCE:
        return origin.owner is None and bool(origin.hint)  # the hint for a LimitRange deletes the pod
    if reason.cause.code == CauseCode.UNTOLERATED_TAINT:
        return not (is_status_taint(reason.cause.key) or is_system_taint(reason.cause.key))
    return reason.cause.code in _TEMPLATE_CAUSES and not (origin.owner and origin.owner.kind == "Namespace")
