"""The cause that the filters show: the requirements that select nodes, and what rejects the pod on those."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import Final

from msgspec.structs import replace

from kschedctl.causes.base import BlockCause, Remark
from kschedctl.causes.facts import Origin, Origins
from kschedctl.causes.filter_wording import (
    LOCAL_VOLUME_STEPS,
    WORDING,
    placeholders,
    request_placeholders,
    shortage_clause,
    wording_of,
)
from kschedctl.causes.naming import USABLE, NamedNodes, alternatives, kubectl_command, listed
from kschedctl.causes.reasons import SHORTAGES, Narrowing, only_rejected_by
from kschedctl.causes.reasons import ReasonGroup as ReasonGroup
from kschedctl.causes.steps.candidate import CandidateStep, LastResort, patch_candidate
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.objects.json_patch import pointer
from kschedctl.objects.mismatch import Distance
from kschedctl.objects.report_object import Setting
from kschedctl.objects.taint_roles import is_status_taint, is_system_taint
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.whatif.own_nodes import SELECTING_CAUSES

_REQUIREMENTS: Final[dict[str, str]] = {
    CauseCode.VOLUME_TOPOLOGY: "the pod's volume",
    CauseCode.NODE_SELECTOR: "the nodeSelector",
    CauseCode.NODE_AFFINITY: "the node affinity",
    CauseCode.POD_AFFINITY: "the pod affinity",
}
_SELF_EXPLAINING: Final = (
    *SELECTING_CAUSES,
    CauseCode.INSUFFICIENT_RESOURCE,
    CauseCode.CORDONED,
    CauseCode.HOST_PORT,
    CauseCode.UNTOLERATED_TAINT,
    CauseCode.SPREAD_LABEL,
    CauseCode.EXISTING_POD_ANTI_AFFINITY,
    CauseCode.CSI_DRIVER_MISSING,
    CauseCode.NODE_FEATURE,
)
"""The causes to whose clause the plugin's own text adds nothing."""
_BESIDE_A_COMPARISON: Final = ("Selection", "Contradiction", "UnmatchedVolume", "IdleNodes", "OtherPool", "NodeLabels")
_ABOUT_CLOSED_NODES: Final = ("CordonedNodes", "IdleNodes", "LostZone", "NodesDown", "SomeNodesDown")
_DIVISIBLE_RESOURCES: Final = ("cpu", "memory", "ephemeral-storage")
_MAX_REASON_LENGTH: Final = 100
MAX_OBSTACLES: Final = 3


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
        return origin_of(self.main, self.origins)

    @cached_property
    def limit_origins(self) -> list[Origin]:
        """The requirements that select the nodes."""
        origins = (origin_of(limit, self.origins) for limit in self.narrowing.limits)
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
    def recurs(self) -> bool:
        """Whether the setting behind the first obstacle would block other pods too."""
        return self.origin.recurs

    @property
    def is_comparison(self) -> bool:
        """See `BlockCause.is_comparison`. Some origins lie behind both sides, such as a class's binding mode."""
        is_default_selector = self.owner is not None and self.owner.kind == "Namespace"
        return not (self.recurs or self.origin.is_removable or is_default_selector)

    @cached_property
    def nodes(self) -> NamedNodes:
        """The nodes of the first obstacle."""
        return self.origins.named_nodes(self.narrowing.obstacles[0][1], self.narrowing)

    @cached_property
    def lead(self) -> Remark | None:
        """The fact that is the real cause, if the filter is only its symptom. A later one rests on more evidence."""
        remarks = (*self.origin.remarks, *self.surroundings, *self.remarks)
        return next((remark for remark in reversed(remarks) if remark.reason), None)

    @cached_property
    def _values(self) -> dict[str, str]:
        origin = self.origin
        values = placeholders(self.main, self.nodes) | {"requirement": origin.requirement}
        values["zones"] = f"zone {alternatives(origin.zones)}" if origin.zones else "a zone that has nodes"
        if self.main.too_large and origin.setters:
            values |= request_placeholders(self.main, origin.setters, origin.overhead)
        return values

    def text(self) -> str:
        """See `BlockCause.text`."""
        if self.lead:
            return self.lead.reason
        clauses = [self.symptom_text(), *(remark.headline_clause for remark in self.surroundings)]
        text = ", and ".join(filter(None, clauses))
        return text if len(text) <= _MAX_REASON_LENGTH else clauses[0]

    def symptom_text(self) -> str:
        """Word the first obstacle."""
        return self._clause(*self.narrowing.obstacles[0])

    def supporting_facts(self) -> Iterator[Remark]:
        """See `BlockCause.supporting_facts`. What explains the reason precedes what merely surrounds it."""
        lead = self.lead
        if lead and not lead.covers_symptom:
            yield Remark(self.main.cause.code, self.symptom_text())
        if lead:
            yield lead
        # A refiner adds its own evidence right after its reason.
        start = next((index for index, remark in enumerate(self.remarks) if remark is lead), len(self.remarks))
        for remark in (*self.remarks[start:], *self.details(), *self.remarks[:start]):
            if remark is not lead and not self._is_superseded(remark):
                yield replace(remark, text=remark.text or remark.reason, is_aside=self._is_aside(remark))

    def _is_aside(self, remark: Remark) -> bool:
        """Return whether a fact is about other nodes or pods, although one setting is known to be at fault.

        A fact that the headline already gives is an aside too.
        """
        if remark.headline_clause and not self.lead and self.text() != self.symptom_text():
            return True
        if remark.is_aside or remark in self.remarks:
            return remark.is_aside
        if self.mismatches and self.mismatches[0].distance == Distance.CHANGED:
            return remark.code not in ("Detail", "DefaultRequest") and not remark.hint
        if self.lead and self.lead.code == "Comparison":
            return remark not in self.origin.remarks
        return self.lead is not None and remark.code in ("IdleNodes", "Contradiction", "NodeLabels")

    def _is_superseded(self, remark: Remark) -> bool:
        """Return whether a fact only repeats the lead, or supports the symptom that it has replaced."""
        if self.lead and self.lead.code == "Strategy" and remark.code in ("IdleNodes", "OtherPool"):
            return True
        if self.lead is None or not self.lead.covers_symptom or self.lead.code == "Growth":
            return False
        codes = ("Detail", self.main.cause.code, *(_BESIDE_A_COMPARISON if self.lead.code == "Comparison" else ()))
        return remark.covers_symptom or remark.code in codes

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        obstacles = self.narrowing.obstacles
        explains_itself = self.main.cause.code in _SELF_EXPLAINING or self._has_low_attach_limit
        if self._has_low_attach_limit and self.nodes.names[1:]:
            yield Remark("Detail", f"the limit is too low on {self.nodes}")
        if not (self.origin.clause or explains_itself or self._is_observed(self.main)):
            yield Remark("Detail", self.main.eligible_text or self.main.text)
        yield from self.origin.remarks
        for obstacle, nodes in obstacles[1:MAX_OBSTACLES]:
            # Nodes that have the first obstacle too need no second explanation.
            is_aside = set(nodes).issubset(self.main.nodes)
            opening = "other nodes do not help, because " if obstacle is obstacles[1][0] else ""
            yield Remark(obstacle.cause.code, opening + self._clause(obstacle, nodes), is_aside=is_aside)
        yield from self._further_shortages()
        yield from self._selection_remarks()
        yield from self.surroundings
        yield from self._closed_node_remarks()
        if obstacles[MAX_OBSTACLES:]:
            yield Remark("OtherReasons", "other nodes fail for other reasons", is_aside=True)

    @property
    def _has_low_attach_limit(self) -> bool:
        return wording_of(self.main) is WORDING["LowAttachLimit"]

    def _is_observed(self, reason: ReasonGroup) -> bool:
        return bool(self.origins.observed.get(reason.cause)) and wording_of(reason) is not WORDING["BalancerPort"]

    @cached_property
    def _pin(self) -> Origin | None:
        """The requirement that turns a node out of service into an outage, such as a local volume."""
        cause = self.main.cause
        if cause.code != CauseCode.CORDONED:
            return None
        return next((origin for origin in self.limit_origins if origin.demand), None)

    def _selection_remarks(self) -> Iterator[Remark]:
        """Say what keeps the pod off other nodes, unless the reason does."""
        origins = [origin for origin in self.limit_origins if not self._is_named(origin)]
        demands = [origin.demand or f"it must satisfy {origin.requirement}" for origin in origins]
        if demands and self.lead and self.lead.code == "EmptiestDomain":  # its reason is about those other nodes
            yield Remark("Selection", listed(demands))
            return
        for origin, demand in zip(origins, demands, strict=True):
            yield Remark("Selection", f"{demand}, which rules out other nodes", is_aside=not self._confines(origin))

    def _confines(self, origin: Origin) -> bool:
        """Return whether a requirement is part of the cause: it is a bound volume, or alone rules out a node."""
        if self.main.cause.code in (CauseCode.UNTOLERATED_TAINT, CauseCode.STORAGE_CAPACITY):
            key = self.main.cause.key
            return origin.is_on_one_host or is_status_taint(key) or is_system_taint(key)
        limits = (limit for limit in self.narrowing.limits if origin_of(limit, self.origins) == origin)
        return bool(origin.bound_claim) or any(only_rejected_by(limit, self.reasons) for limit in limits)

    def _is_named(self, limit: Origin) -> bool:
        """Return whether another sentence shows a requirement already, as `in pool gpu` does for `pool=gpu`."""
        if self._pin and (limit is self._pin or self._pin.is_on_one_host):
            return True
        if any(limit.requirement == fact.requirement or fact.code == "MislabeledNodes" for fact in self.surroundings):
            return True
        in_scope = map(self.origins.by_cause.get, self.origins.causes_in_scope)
        return limit.owner is None and self.nodes.is_group and limit in in_scope

    def _closed_node_remarks(self) -> Iterator[Remark]:
        """Name the taints and cordons on nodes that the pod selects."""
        limits = self.narrowing.limits
        if self.origins.daemon_set or any(remark.code in _ABOUT_CLOSED_NODES for remark in self.surroundings):
            return
        named = {node for reason in limits if origin_of(reason, self.origins).requirement for node in reason.nodes}
        counts_nodes = any(remark.code == "TooFewNodes" for remark in self.surroundings)
        for reason in limits if self.limit_origins or counts_nodes else ():
            if nodes := [node for node in reason.nodes if node not in named]:
                named.update(nodes)
                values = placeholders(reason, NamedNodes(nodes))
                if is_system_taint(reason.cause.key):
                    text = f"the taint {reason.cause.key} reserves {values['nodes']} for system pods"
                    yield Remark("Selection", text, is_aside=not counts_nodes)
                elif reason.cause.code not in SHORTAGES and reason.cause not in self.origins.causes_in_scope:
                    yield Remark("Selection", wording_of(reason)[0].format_map(values))

    def _further_shortages(self) -> Iterator[Remark]:
        """Name the other resources that all of the same nodes lack, since freeing one would not do."""
        for reason in self.reasons if self.main.cause.code == CauseCode.INSUFFICIENT_RESOURCE else ():
            is_further = reason.cause.code == self.main.cause.code and reason.cause != self.main.cause
            if is_further and set(reason.nodes).issuperset(self.nodes.names):
                yield Remark(reason.cause.code, shortage_clause(reason, self.nodes, "it also requests"))

    def _clause(self, reason: ReasonGroup, names: Sequence[str]) -> str:
        origin = origin_of(reason, self.origins)
        nodes = self.origins.named_nodes(names, self.narrowing)
        if reason.cause.code == CauseCode.CORDONED:
            return self._cordon_clause(nodes)
        if origin.clause:
            return origin.clause
        if self._is_observed(reason):
            return self.origins.observed[reason.cause]
        if reason.cause.code == CauseCode.INSUFFICIENT_RESOURCE:
            subject = "each pod" if self.origins.has_controller else "it"
            return shortage_clause(reason, nodes, origin.demand or f"{subject} requests")
        if origin.demand and nodes.scope is None:
            return f"{origin.demand}, which rules out {nodes}"
        if origin.demand:
            none = f"no node {USABLE}" if self.origins.bystanders.difference(reason.nodes) else "no node"
            return f"{origin.demand}, which {none} {'can reach' if origin.bound_claim else 'matches'}"
        return wording_of(reason)[0].format_map(placeholders(reason, nodes) | {"requirement": origin.requirement})

    def _cordon_clause(self, nodes: NamedNodes) -> str:
        state = "being drained" if self.origin.is_drained else "cordoned"
        if self._pin and self._pin.is_on_one_host:
            return f"{self._pin.demand}, which is {state}"
        if self._pin:
            place = "it can use there" if self._pin.bound_claim else "that matches"
            subject = f"every node {place} is" if nodes.names[1:] else f"the only node {place}, {nodes.names[0]}, is"
            return f"{self._pin.demand}, and {subject} {state}"
        if nodes.names[1:]:
            return f"{nodes.are} {state}"
        return f"the only node it can use, {nodes.names[0]}, is {state}"

    def summary(self) -> str:
        """See `BlockCause.summary`."""
        if self.origin.is_static_binding:
            return "no existing PV matches a PVC"
        nodes = "the DaemonSet's nodes" if self.origins.daemon_set else "the usable nodes"
        generic = {"nodes": nodes, "nodes_are": f"{nodes} are", "holder": "", "claim": "a PVC"}
        summary = wording_of(self.main)[0].format_map(self._values | generic)
        code = self.main.cause.code
        if any(limit.cause.code == CauseCode.VOLUME_TOPOLOGY for limit in self.narrowing.limits):
            summary += ", and its volume rules out others"
        elif code == CauseCode.CORDONED and self.limit_origins:  # each selector needs its own change
            summary += f", and {self.limit_text} rules out others"
        owner = self.origin.owner if code in SHORTAGES else None
        return f"{summary}, and {owner.kind} {owner.name} sets the request" if owner else summary

    def key(self) -> str:
        """See `BlockCause.key`. Two pools that are both full are two causes."""
        nodes = self.narrowing.nodes
        is_local = self.main.cause.code in SHORTAGES and not (self.main.too_large or self.origins.daemon_set)
        key = f"{self.summary()} on {len(nodes)} from {min(nodes)}" if is_local else self.summary()
        return (
            f"{key}, {self.lead.code}"
            if self.lead and self.lead.covers_symptom and self.lead.code != "Growth"
            else key
        )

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

    def alternative(self) -> str:
        """See `BlockCause.alternative`."""
        if self.main.too_large and self.last_resort():
            return "Add a node with more than {needs} {key}".format_map(self._values)
        return self.origin.alternative

    def last_resort(self) -> LastResort | None:
        """See `BlockCause.last_resort`. Any advice that is more specific than the filter's own rules it out."""
        wording = wording_of(self.main)
        has_changed = any(mismatch.distance == Distance.CHANGED for mismatch in self.mismatches)
        if has_changed or self.traced_hint or any(remark.hint for remark in self.remarks):
            return None
        if self.origins.daemon_set or any(
            limit.cause.code == CauseCode.POD_AFFINITY for limit in self.narrowing.limits
        ):
            return None
        # The size of a node is no plausible request for a pod that asks for several times as much.
        is_near = (self.main.needs or 0) <= 2 * (self.main.max_allocatable or 0)
        if wording is WORDING["TooLarge"] and is_near and self.main.cause.key in _DIVISIBLE_RESOURCES:
            return LastResort((FixKind.REQUEST,), "the pod can do with less")
        other_nodes = {node for reason in self.reasons for node in reason.nodes}.difference(self.main.nodes)
        if wording is WORDING["Zone"] and self.origins.bystanders.issuperset(other_nodes):
            return LastResort((FixKind.SELECTOR_RELAX, FixKind.SELECTOR_DROP), "the pod may run in another zone")
        return None

    def hint_commands(self) -> list[str]:
        """See `BlockCause.hint_commands`."""
        hint = self.hint()
        cause = self.main.cause
        sources: list[Remark | Origin] = [*self.surroundings, self.origin]
        if source := next((source for source in sources if source.hint and source.hint == hint), None):
            return list(source.commands)
        if cause.code == CauseCode.PVC_UNUSABLE and cause.name:
            return [kubectl_command("describe", "pvc", cause.name, namespace=cause.namespace)]
        if wording_of(self.main) is WORDING["OutOfService"]:
            return [kubectl_command("describe", "node", self.nodes.names[0])]
        if self._has_low_attach_limit:
            return [kubectl_command("get", "csinode", self.nodes.names[0], "-o", "yaml")]
        return []

    def _local_volume_hint(self) -> str:
        cause = self.main.cause
        if self.main.too_large or not any(origin.is_on_one_host for origin in (self.origin, *self.limit_origins)):
            return ""
        is_own_cordon = cause.code == CauseCode.CORDONED and not self.origin.is_drained
        if self.traced_hint and (is_own_cordon or cause.code == CauseCode.VOLUME_TOPOLOGY):
            return ""
        code = CauseCode.CORDONED if is_status_taint(cause.key) else cause.code
        return LOCAL_VOLUME_STEPS.get(code, "").format_map(self._values)

    def settings(self) -> list[Setting]:
        """See `BlockCause.settings`. If a fact of the surroundings is the real cause, its fields go first."""
        leading = self.lead.settings if self.lead and self.lead in self.surroundings else ()
        return [*leading, *super().settings()]

    def own_settings(self) -> Iterator[Setting]:
        """See `BlockCause.own_settings`."""
        if self.owner is not None and self.owner != self.origins.daemon_set and self.field:
            is_origin = self.owner == self.origin.owner
            yield Setting(object=self.owner, path=self.origin.pointer if is_origin else pointer(self.field))
        if self.main.field_path and not self.mismatches:
            yield Setting(path=pointer(*self.main.field_path))

    def candidates(self) -> Iterator[CandidateStep]:
        """See `BlockCause.candidates`."""
        yield from super().candidates()
        if self.origin.is_removable and self.origin.owner is not None:
            yield patch_candidate(
                FixKind.SETTING, self.hint(), self.origin.owner, {"op": "remove", "path": self.origin.pointer}
            )


def origin_of(reason: ReasonGroup, origins: Origins) -> Origin:
    """Return where a reason comes from. A requirement that was not traced gets a general name."""
    origin = origins.by_cause.get(reason.cause, Origin())
    return replace(origin, requirement=origin.requirement or _REQUIREMENTS.get(reason.cause.code, ""))
