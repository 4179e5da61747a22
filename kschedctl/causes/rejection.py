"""The cause that the filters show: the requirements that select nodes, and what rejects the pod on those."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import Final

from msgspec.structs import asdict, replace

from kschedctl.causes.base import BlockCause, Remark
from kschedctl.causes.facts import Origin, Origins
from kschedctl.causes.filter_wording import LOCAL_VOLUME_STEPS, placeholders, request_placeholders, wording_of
from kschedctl.causes.reasons import SELECTING_CAUSES, SHORTAGES, STATUS_TAINTS, Narrowing, narrow
from kschedctl.causes.reasons import ReasonGroup as ReasonGroup
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.causes.steps.step import ChangeStep, patch_step
from kschedctl.objects.json_patch import pointer
from kschedctl.objects.phrases import format_names, nodes_phrase
from kschedctl.objects.report_object import NamedObject, Setting
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.scheduler.framework.rejection_cause import Cause, CauseCode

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
)
_MAX_ZONES: Final = 6
_MAX_OBSTACLES: Final = 3
_UNTRACED: Final = Origins()


class FilterRejection(BlockCause, frozen=True, kw_only=True, dict=True):
    """A filter rejects the pod on the nodes where it belongs. `surroundings` are what those nodes show beside that."""

    reasons: Sequence[ReasonGroup]
    narrowing: Narrowing
    origins: Origins
    surroundings: tuple[Remark, ...] = ()

    @property
    def main(self) -> ReasonGroup:
        """The first obstacle."""
        return self.narrowing.obstacles[0][0]

    @cached_property
    def origin(self) -> Origin:
        """The origin of the first obstacle."""
        return _origin_of(self.main, self.origins)

    @cached_property
    def limit_origins(self) -> list[Origin]:
        """The requirements that select the nodes."""
        origins = (_origin_of(limit, self.origins) for limit in self.narrowing.limits)
        return [origin for origin in origins if origin.requirement]

    @property
    def limit_text(self) -> str:
        """Those requirements as a noun phrase."""
        return " and ".join(dict.fromkeys(origin.requirement for origin in self.limit_origins))

    @property
    def traced_hint(self) -> str:
        """The advice that follows from the surroundings or the origin."""
        return next((remark.hint for remark in reversed(self.surroundings) if remark.hint), self.origin.hint)

    @property
    def is_comparison(self) -> bool:
        """See `BlockCause.is_comparison`. Some origins lie behind both sides, such as a class's binding mode."""
        is_default_selector = self.owner is not None and self.owner.kind == "Namespace"
        return not (self.recurs or self.origin.is_removable or is_default_selector)

    def node_detail(self) -> str:
        """See `BlockCause.node_detail`."""
        is_complete = self.origin.clause or self.main.cause.code in _COMPLETE_CLAUSES
        return "" if is_complete else self.main.eligible_text or self.main.text

    @cached_property
    def _values(self) -> dict[str, str]:
        origin = self.origin
        values = placeholders(self.main) | {"requirement": origin.requirement}
        values["first"] = self.narrowing.obstacles[0][1][0]
        values["zones"] = f" ({format_names(origin.zones, _MAX_ZONES)})" if origin.zones else ""
        if self.main.too_large and origin.setters:
            values |= request_placeholders(self.main, origin.setters, origin.overhead)
        return values

    def text(self) -> str:
        """See `BlockCause.text`."""
        return self._clause(*self.narrowing.obstacles[0])

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        obstacles = self.narrowing.obstacles
        yield from (
            Remark(obstacle.cause.code, self._clause(obstacle, nodes))
            for obstacle, nodes in obstacles[1:_MAX_OBSTACLES]
        )
        if obstacles[_MAX_OBSTACLES:]:
            yield Remark("OtherReasons", "other nodes fail for other reasons")
        yield from self._limit_remarks()
        yield from self.origin.remarks
        yield from self.surroundings

    def _limit_remarks(self) -> Iterator[Remark]:
        """Say which nodes the pod's requirements allow, and then which of them taints and cordons leave."""
        all_nodes, nodes, limits, _ = self.narrowing
        if not self.limit_origins:
            return
        rejected = {node for reason in limits if _origin_of(reason, self.origins).requirement for node in reason.nodes}
        allowed = nodes_phrase([node for node in all_nodes if node not in rejected])
        yield Remark("Selection", f"{self.limit_text} allow{'' if self.limit_origins[1:] else 's'} only {allowed}")
        if others := [_limit_name(reason.cause) for reason in limits if not rejected.issuperset(reason.nodes)]:
            leave = "leave" if others[1:] else "leaves"
            yield Remark("Selection", f"of those, {format_names(others, 2)} {leave} only {nodes_phrase(nodes)}")

    def _clause(self, reason: ReasonGroup, nodes: Sequence[str]) -> str:
        origin = _origin_of(reason, self.origins)
        template = wording_of(reason)[0]
        values = placeholders(reason) | {"requirement": origin.requirement} | self._node_phrases(nodes)
        if reason.cause.code == CauseCode.INSUFFICIENT_RESOURCE:
            shortages = (other_reason for other_reason in self.reasons if other_reason.cause.code == reason.cause.code)
            resources = sorted(shortage.cause.key for shortage in shortages if set(shortage.nodes).issuperset(nodes))
            if reason.too_large:
                template += " (requests {needs}, {largest} allocatable)" * bool(reason.max_allocatable)
            elif resources[1:]:
                values["key"] = " and ".join(resources)
            else:
                template += " (requests {needs}, at most {free} free)"
        return origin.clause or template.format_map(values)

    def _node_phrases(self, nodes: Sequence[str]) -> dict[str, str]:
        """Name the nodes for a positive and for a negative statement."""
        count = len(nodes)
        total = len(self.narrowing.all_nodes)
        scope = "eligible" if self.limit_origins else "otherwise eligible"
        if count == total > 1:
            return {"nodes": "every node", "any": "any node"}
        if count != len(self.narrowing.nodes) or count == total or self.origins.daemon_set:
            return {"nodes": nodes_phrase(nodes), "any": nodes_phrase(nodes).replace(" and ", " or ")}
        if count == 1:
            return dict.fromkeys(("nodes", "any"), f"{nodes[0]}, the only {scope} node")
        return {"nodes": f"the {count} {scope} nodes", "any": f"any of the {count} {scope} nodes"}

    def summary(self) -> str:
        """See `BlockCause.summary`."""
        if self.origin.is_static_binding:
            return "no existing PV matches a PVC"
        generic = {"any": "any eligible node", "nodes": "every eligible node", "holder": "", "claim": "a PVC"}
        if self.origins.daemon_set is not None:
            generic |= dict.fromkeys(("any", "nodes"), "the node of a DaemonSet pod")
        summary = wording_of(self.main)[0].format_map(self._values | generic)
        code = self.main.cause.code
        if any(limit.cause.code == CauseCode.VOLUME_TOPOLOGY for limit in self.narrowing.limits):
            summary += " that can reach the pod's volume"
        elif code == CauseCode.CORDONED and self.limit_origins:  # each selector needs its own change
            summary += f" of {self.limit_text}"
        owner = self.origin.owner if code in SHORTAGES else None
        return f"{summary}; {owner.kind} {owner.name} sets the request" if owner else summary

    def key(self) -> str:
        """See `BlockCause.key`. Two pools that are both full are two causes."""
        nodes = self.narrowing.nodes
        is_local = self.main.cause.code in SHORTAGES and not (self.main.too_large or self.origins.daemon_set)
        return f"{self.summary()} on {len(nodes)} from {min(nodes)}" if is_local else self.summary()

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        cause = self.main.cause
        limits = self.narrowing.limits
        largest = self.main.max_allocatable
        if self.main.too_large and largest and self.origin.overhead >= largest:
            return f"Correct overhead.podFixed.{cause.key} in the pod's RuntimeClass, because it alone fills a node"
        follows_pod = any(
            (reason.cause.code, reason.cause.key) == (CauseCode.POD_AFFINITY, HOSTNAME) for reason in limits
        )
        if follows_pod and self.main.too_large and not self.traced_hint:
            return (
                f"Move the pod that the pod affinity matches from {self._values['first']} to a node with enough "
                f"{cause.key} for both, or relax the affinity. A new node alone does not help"
            )
        return self._local_volume_hint() or self.traced_hint or wording_of(self.main)[1].format_map(self._values)

    def _local_volume_hint(self) -> str:
        cause = self.main.cause
        if self.main.too_large or not any(origin.is_on_one_host for origin in (self.origin, *self.limit_origins)):
            return ""
        is_own_cordon = cause.code == CauseCode.CORDONED and not self.origin.clause
        if self.traced_hint and (is_own_cordon or cause.code == CauseCode.VOLUME_TOPOLOGY):
            return ""
        code = CauseCode.CORDONED if cause.key.startswith(STATUS_TAINTS) else cause.code
        return LOCAL_VOLUME_STEPS.get(code, "").format_map(self._values)

    def own_settings(self) -> Iterator[Setting]:
        """See `BlockCause.own_settings`."""
        if self.owner is not None and self.owner != self.origins.daemon_set and self.field:
            is_origin = self.owner == self.origin.owner
            yield Setting(object=self.owner, path=self.origin.pointer if is_origin else pointer(self.field))
        if self.main.field_path and not self.mismatches:
            yield Setting(path=pointer(*self.main.field_path))

    def candidates(self) -> Iterator[ChangeStep]:
        """See `BlockCause.candidates`."""
        yield from super().candidates()
        if self.origin.is_removable and self.origin.owner is not None:
            yield patch_step(
                FixKind.SETTING, self.hint(), self.origin.owner, {"op": "remove", "path": self.origin.pointer}
            )


class DaemonSetRejection(FilterRejection, frozen=True, kw_only=True, dict=True):
    """A filter rejects a DaemonSet pod on its own node."""

    daemon_set: NamedObject

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        yield from super().details()
        yield Remark("OwnNode", "a DaemonSet pod can run only on its own node, so new nodes do not help")

    def hint(self) -> str:
        """See `BlockCause.hint`. Preemption comes last, because nothing shows that its victims fit elsewhere."""
        values = placeholders(self.main)
        name = self.daemon_set.name
        if self.main.too_large:
            return f"Lower the {values['key']} request of DaemonSet {name}, or keep it off nodes this small"
        if self.code not in SHORTAGES:
            return super().hint()
        need = "a pod slot" if self.code == CauseCode.TOO_MANY_PODS else f"{values['missing']} {values['key']}"
        step = f"Free {need} on that node: shrink or move the workload that fills it"
        return f"{step}. A higher PriorityClass would preempt pods there, which may fit nowhere else"


class ContradictingRequirements(FilterRejection, frozen=True, kw_only=True, dict=True):
    """Two requirements each select nodes, but no node satisfies both."""

    @property
    def _origins(self) -> tuple[Origin, ...]:
        return self.origin, *self.limit_origins

    @property
    def is_split(self) -> bool:
        """Whether all requirements are those of bound volumes."""
        return all(origin.bound_claim for origin in self._origins)

    @property
    def misplaced(self) -> Origin | None:
        """The volume that its StorageClass placed where the pod cannot run. The next one may be misplaced too."""
        return None if self.is_split else next((origin for origin in self._origins if origin.immediate_class), None)

    def text(self) -> str:
        """See `BlockCause.text`."""
        return f"no node satisfies both {self.origin.requirement} and {self.limit_text}"

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        yield from (remark for origin in self._origins for remark in origin.remarks)
        yield from self.surroundings
        if self.is_split:
            yield Remark("SplitVolumes", "new nodes do not help")

    def summary(self) -> str:
        """See `BlockCause.summary`."""
        return "no node can reach all volumes of the pod" if self.is_split else self.text()

    def hint(self) -> str:
        """See `BlockCause.hint`. Editing the PV of a bound volume would not move the disk."""
        others = " and ".join(origin.requirement for origin in self._origins if not origin.bound_claim)
        if volume := self.misplaced:
            return (
                f"If the volume holds no data that you need, recreate StorageClass {volume.immediate_class} with "
                f"WaitForFirstConsumer, and then PVC {volume.bound_claim} and its pod. Otherwise, make {others} allow "
                "a node that can reach the volume"
            )
        if not (claims := sorted({origin.bound_claim for origin in self._origins if origin.bound_claim})):
            return self.traced_hint or f"Change {self.origin.requirement} to agree with {self.limit_text}"
        recreate = (
            f"back up the data, which deleting a PVC can destroy, and recreate PVC {' and '.join(claims)} with a "
            "StorageClass that has volumeBindingMode: WaitForFirstConsumer"
        )
        if others:
            return f"A bound volume cannot move. Make {others} allow a node that can reach it, or {recreate}"
        return f"A bound volume cannot move, so {recreate}"


def filter_rejection(
    reasons: Sequence[ReasonGroup], origins: Origins = _UNTRACED, surroundings: tuple[Remark, ...] = ()
) -> FilterRejection:
    """Return what stops a pod on the nodes where it belongs. There must be a reason."""
    if origins.daemon_set is not None:
        reasons = _on_own_node(reasons)
    narrowing = narrow(reasons)
    if origins.daemon_set is not None:
        limits = [limit for limit in narrowing.limits if limit.cause.code != CauseCode.NODE_AFFINITY]
        narrowing = narrowing._replace(limits=limits)
    return _rejection(reasons, narrowing, origins, surroundings)


def led_by_node(cause: BlockCause, node: str) -> BlockCause:
    """Of several constraints that each reject some eligible nodes, lead with the one on the closest `node`."""
    if type(cause) is not FilterRejection or cause.is_decisive or cause.main.cause.code in SHORTAGES:
        return cause
    obstacles = sorted(cause.narrowing.obstacles, key=lambda obstacle: node not in obstacle[1])
    if obstacles[0][0] is cause.main:
        return cause
    return _rejection(cause.reasons, cause.narrowing._replace(obstacles=obstacles), cause.origins, ())


def _rejection(
    reasons: Sequence[ReasonGroup], narrowing: Narrowing, origins: Origins, surroundings: tuple[Remark, ...]
) -> FilterRejection:
    reason = narrowing.obstacles[0][0]
    origin = _origin_of(reason, origins)
    code = reason.cause.code
    cause = FilterRejection(
        code=code,
        owner=origin.owner,
        field=origin.field or ".".join(map(str, reason.field_path)),
        is_decisive=origin.owner is not None and reason.too_large,
        recurs=origin.recurs,
        # More capacity would pay for a mere default.
        hint_first=code == CauseCode.INSUFFICIENT_RESOURCE and origin.owner is not None,
        needs_pod_deletion=origins.outlives_template and _changes_template(reason, origin),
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
            return replace(contradiction, owner=owner, field="volumeBindingMode", recurs=True)
        return replace(contradiction, is_decisive=contradiction.is_split or bool(cause.origins.daemon_set))
    if cause.origin.is_static_binding:
        return replace(cause, code="StaticBinding", is_decisive=True, rules_out=frozenset({FixKind.STORAGE_CLASS}))
    if (daemon_set := cause.origins.daemon_set) is not None:
        pinned = replace(cause, owner=cause.owner or daemon_set, is_decisive=True)
        return DaemonSetRejection(**asdict(pinned), daemon_set=daemon_set)
    return cause


def _on_own_node(reasons: Sequence[ReasonGroup]) -> Sequence[ReasonGroup]:
    """The affinity that pins a DaemonSet pod is never the cause, if another reason rejects the pod's own node."""
    narrowing = narrow(reasons)
    reason = narrowing.obstacles[0][0]
    own_nodes = set(narrowing.all_nodes).difference(reason.nodes)
    if reason.cause.code != CauseCode.NODE_AFFINITY or len(own_nodes) != 1:
        return reasons
    return [replace(reason, nodes=[*own_nodes]) for reason in reasons if own_nodes.issubset(reason.nodes)]


def _origin_of(reason: ReasonGroup, origins: Origins) -> Origin:
    origin = origins.by_cause.get(reason.cause, Origin())
    return replace(origin, requirement=origin.requirement or _REQUIREMENTS.get(reason.cause.code, ""))


def _limit_name(cause: Cause) -> str:
    if cause.code == CauseCode.UNTOLERATED_TAINT:
        return f"taint {cause.key}"
    return "a cordon" if cause.code == CauseCode.CORDONED else "spec.nodeName"


def _changes_template(reason: ReasonGroup, origin: Origin) -> bool:
    """Return whether the hint for a reason changes the pod template."""
    if reason.cause.code == CauseCode.INSUFFICIENT_RESOURCE:
        return origin.owner is None and bool(origin.hint)  # the hint for a LimitRange deletes the pod
    if reason.cause.code == CauseCode.UNTOLERATED_TAINT:
        return not reason.cause.key.startswith((*STATUS_TAINTS, "node-role."))
    return reason.cause.code in _TEMPLATE_CAUSES and not (origin.owner and origin.owner.kind == "Namespace")
