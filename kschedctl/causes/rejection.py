"""Word the most common cause: a scheduler filter rejects the pod on the nodes where it belongs.

Suppose that a pod selects `pool=web`, and both nodes of that pool are full. This module uses these terms:

- A *limit* says where the pod belongs. Here the nodeSelector is a limit.
- An *obstacle* rejects the pod there. The main obstacle, worded, is the *symptom*: "each pod requests 2 cpu, but no
  node in pool web has more than 500m free".
- An *origin* says which object and field set a limit or an obstacle, and has words for that requirement.
- The *lead* is a remark that explains the symptom, and takes its place in the headline: "its replicas rise from 2 to
  8, and the nodes run out of cpu". Many rejections have no lead.

The other facts become the evidence below the headline. An *aside* is evidence that the default view leaves out.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import Final

from msgspec.structs import replace

from kschedctl.causes.base import BlockCause, Remark, last_remark_with_hint
from kschedctl.causes.facts import Origin, Origins
from kschedctl.causes.filter_wording import (
    LOCAL_VOLUME_STEPS,
    WORDING,
    placeholders,
    request_phrase,
    shortage_clause,
    wording_of,
)
from kschedctl.causes.last_resorts import LARGER_NODES, OTHER_ZONE, WITHOUT_HOST_PORT, for_oversized_request
from kschedctl.causes.naming import NamedNodes, alternatives, kubectl_command, listed
from kschedctl.causes.reasons import SHORTAGES, Narrowing, PodObstacle, only_rejected_by, rejected_nodes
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

_GENERIC_REQUIREMENT_NAMES: Final[dict[str, str]] = {
    CauseCode.VOLUME_TOPOLOGY: "the pod's volume",
    CauseCode.NODE_SELECTOR: "the nodeSelector",
    CauseCode.NODE_AFFINITY: "the node affinity",
    CauseCode.POD_AFFINITY: "the pod affinity",
}
_SELF_EXPLAINING_CAUSES: Final = (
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
_REMARKS_REPLACED_BY_COMPARISON: Final = (
    "Selection",
    "Contradiction",
    "UnmatchedVolume",
    "IdleNodes",
    "OtherPool",
    "NodeLabels",
)
_REMARKS_ABOUT_UNAVAILABLE_NODES: Final = ("CordonedNodes", "IdleNodes", "LostZone", "NodesDown", "SomeNodesDown")
_MAX_HEADLINE_LENGTH: Final = 100
MAX_OBSTACLES: Final = 3


class FilterRejection(BlockCause, frozen=True, kw_only=True, dict=True):
    """A filter rejects the pod on the nodes where it belongs.

    Attributes:
        reasons: All reasons for which nodes reject the pod.
        narrowing: The same reasons, split into limits and obstacles.
        origins: Where the requirement behind each reason comes from.
        surroundings: Facts about the nodes and their pods at the time of the attempt. `remarks` are found later.
    """

    reasons: Sequence[ReasonGroup]
    narrowing: Narrowing
    origins: Origins
    surroundings: tuple[Remark, ...] = ()

    @property
    def main(self) -> ReasonGroup:
        """The reason of the main obstacle."""
        return self.narrowing.main_obstacle.reason

    @cached_property
    def origin(self) -> Origin:
        """The origin of the main obstacle."""
        return origin_of(self.main, self.origins)

    @cached_property
    def limit_origins(self) -> list[Origin]:
        """The origins of the limits by which the pod selects nodes. Taints and cordons are not among them."""
        origins = (origin_of(limit, self.origins) for limit in self.narrowing.limits)
        return [origin for origin in origins if origin.requirement]

    @property
    def limit_text(self) -> str:
        """The requirements that select nodes as one phrase, such as `nodeSelector pool=web and the pod's volume`."""
        return " and ".join(dict.fromkeys(origin.requirement for origin in self.limit_origins))

    @property
    def traced_hint(self) -> str:
        """The specific advice from the surroundings, or else from the origin. It is empty if neither has any."""
        remark = last_remark_with_hint(self.surroundings)
        return remark.hint if remark else self.origin.hint

    @property
    def recurs(self) -> bool:
        """Whether the setting behind the main obstacle would block other pods too."""
        return self.origin.recurs

    @property
    def is_comparison(self) -> bool:
        """Whether the fault is on one of the compared sides, and not in a third object such as a StorageClass."""
        is_default_selector = self.owner is not None and self.owner.kind == "Namespace"
        return not (self.recurs or self.origin.is_removable or is_default_selector)

    @cached_property
    def nodes(self) -> NamedNodes:
        """The nodes of the main obstacle."""
        return self.origins.named_nodes(self.narrowing.main_obstacle.nodes, self.narrowing)

    @cached_property
    def lead(self) -> Remark | None:
        """The last remark that offers a headline, if any does. A later remark rests on more evidence."""
        remarks = (*self.origin.remarks, *self.surroundings, *self.remarks)
        return next((remark for remark in reversed(remarks) if remark.reason), None)

    @cached_property
    def _values(self) -> dict[str, str]:
        """The values for the placeholders, such as `{nodes}`, in the main obstacle's clause and hint templates."""
        origin = self.origin
        values = placeholders(self.main, self.nodes) | {"requirement": origin.requirement}
        values["zones"] = f"zone {alternatives(origin.zones)}" if origin.zones else "a zone that has nodes"
        if self.main.too_large and origin.setters:
            values["request"] = request_phrase(self.main.cause.key, origin.setters)
        return values

    def text(self) -> str:
        """Return the headline: the lead, or else the symptom with what the surroundings add, if that fits."""
        if self.lead:
            return self.lead.reason
        symptom = self.symptom_text()
        clauses = [symptom, *(remark.headline_clause for remark in self.surroundings)]
        headline = ", and ".join(clause for clause in clauses if clause)
        return headline if len(headline) <= _MAX_HEADLINE_LENGTH else symptom

    @property
    def states_free_amount(self) -> bool:
        """Whether the headline ends with how much of a resource the nodes have free."""
        if self.main.cause.code != CauseCode.INSUFFICIENT_RESOURCE or self.main.too_large:
            return False
        if self.lead:
            # The lead for a grown request is the shortage's own clause with another opening.
            return self.lead.code == "Growth" and self.lead.covers_symptom
        return self.text() == self.symptom_text()

    def symptom_text(self) -> str:
        """Word the main obstacle."""
        return self._obstacle_clause(self.narrowing.main_obstacle)

    def supporting_facts(self) -> Iterator[Remark]:
        """Yield the facts below the headline. Facts that explain the headline precede those that only surround it."""
        lead = self.lead
        if lead:
            if not lead.covers_symptom:
                yield Remark(self.main.cause.code, self.symptom_text())
            yield lead
        # The remarks that were added after the lead are its evidence, so they move to the front.
        lead_index = next((index for index, remark in enumerate(self.remarks) if remark is lead), len(self.remarks))
        lead_evidence = self.remarks[lead_index:]
        earlier_remarks = self.remarks[:lead_index]
        for remark in (*lead_evidence, *self.details(), *earlier_remarks):
            if remark is not lead and not self._is_superseded_by_lead(remark):
                text = remark.text or remark.as_evidence or remark.reason
                yield replace(remark, text=text, is_aside=self._is_aside(remark))

    def _is_aside(self, remark: Remark) -> bool:
        """Return whether the default view should leave out a fact, because it repeats or distracts from the headline.

        Once a single setting is known to be at fault, facts about other nodes and pods are a distraction.
        """
        is_in_headline = bool(remark.headline_clause) and not self.lead and self.text() != self.symptom_text()
        if is_in_headline or remark.is_aside:
            return True
        if remark in self.remarks:
            # The final diagnosis added this remark on purpose.
            return False
        has_changed_setting = bool(self.mismatches) and self.mismatches[0].distance == Distance.CHANGED
        if has_changed_setting:
            return remark.code not in ("Detail", "DefaultRequest") and not remark.hint
        if self.lead is None:
            return False
        if self.lead.code == "Comparison":
            # The headline compares two fields, so only facts about the requirement itself still help.
            return remark not in self.origin.remarks
        return remark.code in ("IdleNodes", "Contradiction", "NodeLabels")

    @property
    def _lead_replaces_symptom(self) -> bool:
        """Whether the lead names another fault than the symptom. A grown request is still the same shortage."""
        return self.lead is not None and self.lead.covers_symptom and self.lead.code != "Growth"

    def _is_superseded_by_lead(self, remark: Remark) -> bool:
        """Return whether to drop a fact, because it repeats the lead or supports a symptom that is not shown."""
        if self.lead is None:
            return False
        if self.lead.code == "Strategy" and remark.code in ("IdleNodes", "OtherPool"):
            # The rollout strategy is at fault, so free capacity elsewhere is beside the point.
            return True
        if not self._lead_replaces_symptom:
            return False
        if self.lead.code == "Comparison" and remark.code in _REMARKS_REPLACED_BY_COMPARISON:
            return True
        return remark.covers_symptom or remark.code in ("Detail", self.main.cause.code)

    def details(self) -> Iterator[Remark]:
        """Yield the facts about the main obstacle, and then the facts that say why no other node helps."""
        yield from self._main_obstacle_details()
        yield from self.origin.remarks
        yield from self._other_obstacle_remarks()
        yield from self._further_shortages()
        yield from self._selection_remarks()
        yield from self.surroundings
        yield from self._taint_and_cordon_remarks()
        if len(self.narrowing.obstacles) > MAX_OBSTACLES:
            yield Remark("OtherReasons", "other nodes fail for other reasons", is_aside=True)

    def _main_obstacle_details(self) -> Iterator[Remark]:
        """Yield what the symptom leaves out: all nodes with a low attach limit, or the plugin's own explanation."""
        if self._has_low_attach_limit:
            if len(self.nodes.names) > 1:
                yield Remark("Detail", f"the limit is too low on {self.nodes}")
            return
        has_specific_clause = bool(self.origin.clause) or self._is_observed(self.main)
        if not has_specific_clause and self.main.cause.code not in _SELF_EXPLAINING_CAUSES:
            yield Remark("Detail", self.main.eligible_text or self.main.text)

    def _other_obstacle_remarks(self) -> Iterator[Remark]:
        """Say what rejects the pod on the rest of the nodes where it belongs."""
        for index, obstacle in enumerate(self.narrowing.obstacles[1:MAX_OBSTACLES]):
            opening = "other nodes do not help, because " if index == 0 else ""
            # Nodes that have the main obstacle too need no second explanation.
            is_aside = set(obstacle.nodes).issubset(self.main.nodes)
            yield Remark(obstacle.reason.cause.code, opening + self._obstacle_clause(obstacle), is_aside=is_aside)

    @property
    def _has_low_attach_limit(self) -> bool:
        """Whether the main obstacle is a volume attach limit so low that the CSI driver is probably misconfigured."""
        return wording_of(self.main) is WORDING["LowAttachLimit"]

    def _is_observed(self, reason: ReasonGroup) -> bool:
        """Return whether to word a reason with the clause that was built from the nodes' actual values.

        A host port of a Service load balancer keeps its template, which explains more than naming the port's holder.
        """
        return bool(self.origins.observed.get(reason.cause)) and wording_of(reason) is not WORDING["BalancerPort"]

    @cached_property
    def _tie_to_cordoned_nodes(self) -> Origin | None:
        """The limit, such as a local volume, that ties the pod to cordoned nodes, if a cordon is the main obstacle."""
        if self.main.cause.code != CauseCode.CORDONED:
            return None
        return next((origin for origin in self.limit_origins if origin.demand), None)

    def _selection_remarks(self) -> Iterator[Remark]:
        """Name the requirements that keep the pod off other nodes, unless another sentence names them."""
        origins = [origin for origin in self.limit_origins if not self._is_named_elsewhere(origin)]
        demands = [origin.demand or f"it must satisfy {origin.requirement}" for origin in origins]
        if demands and self.lead and self.lead.code == "EmptiestDomain":
            # The headline is already about the nodes that the requirements rule out.
            yield Remark("Selection", listed(demands))
            return
        for origin, demand in zip(origins, demands, strict=True):
            is_aside = not self._contributes_to_cause(origin)
            yield Remark("Selection", f"{demand}, which rules out other nodes", is_aside=is_aside)

    def _contributes_to_cause(self, limit_origin: Origin) -> bool:
        """Return whether the reader must know a limit to understand why the pod cannot go elsewhere.

        That holds for a bound volume, and for a requirement without which some node would take the pod.
        """
        main_cause = self.main.cause
        if main_cause.code in (CauseCode.UNTOLERATED_TAINT, CauseCode.STORAGE_CAPACITY):
            # These obstacles explain themselves, unless the limit ties the pod to one host or to unsuitable nodes.
            return limit_origin.is_on_one_host or is_status_taint(main_cause.key) or is_system_taint(main_cause.key)
        if limit_origin.bound_claim:
            return True
        limits = (limit for limit in self.narrowing.limits if origin_of(limit, self.origins) == limit_origin)
        return any(only_rejected_by(limit, self.reasons) for limit in limits)

    def _is_named_elsewhere(self, limit_origin: Origin) -> bool:
        """Return whether another sentence already shows a limit, as `in pool gpu` shows the selector `pool=gpu`."""
        tie = self._tie_to_cordoned_nodes
        if tie and (limit_origin is tie or tie.is_on_one_host):
            return True
        for remark in self.surroundings:
            if remark.requirement == limit_origin.requirement or remark.code == "MislabeledNodes":
                return True
        shown_by_node_phrase = [self.origins.by_cause.get(cause) for cause in self.origins.causes_in_scope]
        # The phrase for the nodes does not say that another object sets the limit.
        return limit_origin.owner is None and self.nodes.is_group and limit_origin in shown_by_node_phrase

    def _taint_and_cordon_remarks(self) -> Iterator[Remark]:
        """Name the taints and cordons on nodes that the pod selects, since the reader expects those nodes to count."""
        remark_codes = {remark.code for remark in self.surroundings}
        if self.origins.daemon_set or remark_codes.intersection(_REMARKS_ABOUT_UNAVAILABLE_NODES):
            return
        reports_node_count = "TooFewNodes" in remark_codes
        if not (self.limit_origins or reports_node_count):
            return
        limits = self.narrowing.limits
        explained_nodes = rejected_nodes(limit for limit in limits if origin_of(limit, self.origins).requirement)
        for limit in limits:
            nodes = [node for node in limit.nodes if node not in explained_nodes]
            if not nodes:
                continue
            explained_nodes.update(nodes)
            values = placeholders(limit, NamedNodes(nodes))
            if is_system_taint(limit.cause.key):
                text = f"the taint {limit.cause.key} reserves {values['nodes']} for system pods"
                yield Remark("Selection", text, is_aside=not reports_node_count)
            elif limit.cause.code not in SHORTAGES and limit.cause not in self.origins.causes_in_scope:
                yield Remark("Selection", wording_of(limit).clause.format_map(values))

    def _further_shortages(self) -> Iterator[Remark]:
        """Name the other resources that all of the same nodes lack, since freeing one resource would not be enough."""
        if self.main.cause.code != CauseCode.INSUFFICIENT_RESOURCE:
            return
        for reason in self.reasons:
            is_other_resource = reason.cause.code == self.main.cause.code and reason.cause != self.main.cause
            if is_other_resource and set(reason.nodes).issuperset(self.nodes.names):
                yield Remark(reason.cause.code, shortage_clause(reason, self.nodes, "it also requests"))

    def _obstacle_clause(self, obstacle: PodObstacle) -> str:
        """Word an obstacle with the most specific facts that are known. The filter's template is the fallback."""
        reason = obstacle.reason
        origin = origin_of(reason, self.origins)
        nodes = self.origins.named_nodes(obstacle.nodes, self.narrowing)
        if reason.cause.code == CauseCode.CORDONED:
            return self._cordon_clause(nodes)
        if origin.clause:
            return origin.clause
        if self._is_observed(reason):
            return self.origins.observed[reason.cause]
        if reason.cause.code == CauseCode.INSUFFICIENT_RESOURCE:
            subject = "each pod" if self.origins.has_controller else "it"
            return shortage_clause(reason, nodes, origin.demand or f"{subject} requests")
        if not origin.demand:
            values = placeholders(reason, nodes) | {"requirement": origin.requirement}
            return wording_of(reason).clause.format_map(values)
        rejects_only_some_nodes = nodes.scope is None
        if rejects_only_some_nodes:
            return f"{origin.demand}, which rules out {nodes}"
        if origin.bound_claim and origin.is_on_one_host:
            return f"{origin.demand}, which no other node can reach"
        matching_reserved_nodes = self.origins.bystanders.difference(reason.nodes)
        no_node = "none of its usable nodes" if matching_reserved_nodes else "no node"
        verb = "can reach" if origin.bound_claim else "matches"
        return f"{origin.demand}, which {no_node} {verb}"

    def _cordon_clause(self, nodes: NamedNodes) -> str:
        """Say that the pod's nodes are cordoned or being drained, after any requirement that ties the pod to them."""
        state = "being drained" if self.origin.is_drained else "cordoned"
        are_several = len(nodes.names) > 1
        tie = self._tie_to_cordoned_nodes
        if tie is None:
            return f"{nodes.are} {state}" if are_several else f"the only node it can use, {nodes.names[0]}, is {state}"
        if tie.is_on_one_host:
            return f"{tie.demand}, which is {state}"
        qualifier = "it can use there" if tie.bound_claim else "that matches"
        subject = f"every node {qualifier}" if are_several else f"the only node {qualifier}, {nodes.names[0]},"
        return f"{tie.demand}, and {subject} is {state}"

    def summary(self) -> str:
        """Word the main obstacle without naming nodes or PVCs, so that workloads with one cause get one summary."""
        if self.origin.is_static_binding:
            return "no existing PV matches a PVC"
        nodes = "the DaemonSet's nodes" if self.origins.daemon_set else "the usable nodes"
        generic_values = {"nodes": nodes, "nodes_are": f"{nodes} are", "holder": "", "claim": "a PVC"}
        summary = wording_of(self.main).clause.format_map(self._values | generic_values)
        code = self.main.cause.code
        if self._is_limited_by(CauseCode.VOLUME_TOPOLOGY):
            summary += ", and its volume rules out others"
        elif code == CauseCode.CORDONED and self.limit_origins:
            # Each selector needs its own change, so different selectors are different causes.
            summary += f", and {self.limit_text} rules out others"
        if code in SHORTAGES and self.origin.owner:
            summary += f", and {self.origin.owner.kind} {self.origin.owner.name} sets the request"
        return summary

    def _is_limited_by(self, code: CauseCode) -> bool:
        return any(limit.cause.code == code for limit in self.narrowing.limits)

    def key(self) -> str:
        """Return the string by which reports group workloads with the same cause."""
        key = self.summary()
        are_nodes_full = self.main.cause.code in SHORTAGES and not self.main.too_large
        if are_nodes_full and not self.origins.daemon_set:
            # Two full pools are two causes. The number of nodes and the first name identify a pool.
            key += f" on {len(self.narrowing.nodes)} from {min(self.narrowing.nodes)}"
        if self.lead and self._lead_replaces_symptom:
            key += f", {self.lead.code}"
        return key

    def hint(self) -> str:
        """Return the most specific advice in words. The filter's template is the fallback."""
        return (
            self._oversized_request_hint()
            or self._local_volume_hint()
            or self.traced_hint
            or wording_of(self.main).hint.format_map(self._values)
        )

    def _oversized_request_hint(self) -> str:
        """Return advice for a request that fits no node, if "add a larger node" would mislead. It may be empty."""
        if not self.main.too_large:
            return ""
        resource = self.main.cause.key
        largest_node_size = self.main.max_allocatable
        if largest_node_size and self.origin.overhead >= largest_node_size:
            return f"Correct overhead.podFixed.{resource} in the pod's RuntimeClass, because it alone fills a node"
        must_share_node = any(
            limit.cause.code == CauseCode.POD_AFFINITY and limit.cause.key == HOSTNAME
            for limit in self.narrowing.limits
        )
        if must_share_node and not self.traced_hint:
            return (
                f"Move the pod that the pod affinity matches from {self._values['first']} to a node with enough "
                f"{resource} for both, or relax the affinity. A new node alone does not help"
            )
        return ""

    def alternative(self) -> str:
        """See `BlockCause.alternative`."""
        return self.origin.alternative

    def last_resorts(self) -> Sequence[LastResort]:
        """Return what the pod could give up, unless a setting has changed or more specific advice exists."""
        has_changed_setting = any(mismatch.distance == Distance.CHANGED for mismatch in self.mismatches)
        if has_changed_setting or last_remark_with_hint(self.remarks) or self._is_limited_by(CauseCode.POD_AFFINITY):
            return ()
        if self.traced_hint:
            return (last_remark_with_hint(self.surroundings) or self.origin).last_resorts
        wording = wording_of(self.main)
        if wording is WORDING["TooLarge"]:
            return for_oversized_request(self.main)
        if wording is WORDING[CauseCode.INSUFFICIENT_RESOURCE]:
            return [LARGER_NODES]  # Other rules may keep the pod off the nodes that are large enough.
        if wording is WORDING[CauseCode.HOST_PORT]:
            return [WITHOUT_HOST_PORT]
        # "Zone" means that the pod's nodeSelector or node affinity fails on the zone label.
        if wording is WORDING["Zone"] and not self.origins.daemon_set:
            nodes_in_zone = rejected_nodes(self.reasons).difference(self.main.nodes)
            # The zone has no nodes, or only nodes that are reserved for other pods.
            if nodes_in_zone <= self.origins.bystanders:
                return [OTHER_ZONE]
        return ()

    def hint_commands(self) -> list[str]:
        """Return the commands of the remark or origin that gave the hint, or else one that shows the faulty object."""
        hint = self.hint()
        hint_sources: list[Remark | Origin] = [*self.surroundings, self.origin]
        for source in hint_sources:
            if hint and source.hint == hint:
                return list(source.commands)
        cause = self.main.cause
        if cause.code == CauseCode.PVC_UNUSABLE and cause.name:
            return [kubectl_command("describe", "pvc", cause.name, namespace=cause.namespace)]
        if wording_of(self.main) is WORDING["OutOfService"]:
            return [kubectl_command("describe", "node", self.nodes.names[0])]
        if self._has_low_attach_limit:
            return [kubectl_command("get", "csinode", self.nodes.names[0], "-o", "yaml")]
        return []

    def _local_volume_hint(self) -> str:
        """Return advice for a pod whose volume ties it to one node, so that new nodes do not help. It may be empty."""
        cause = self.main.cause
        has_local_volume = any(origin.is_on_one_host for origin in (self.origin, *self.limit_origins))
        if self.main.too_large or not has_local_volume:
            return ""
        was_already_cordoned = cause.code == CauseCode.CORDONED and not self.origin.is_drained
        if self.traced_hint and (was_already_cordoned or cause.code == CauseCode.VOLUME_TOPOLOGY):
            # The traced hint knows why the node is cordoned or missing.
            return ""
        # A node that is down gets the same advice as a cordoned node.
        code = CauseCode.CORDONED if is_status_taint(cause.key) else cause.code
        return LOCAL_VOLUME_STEPS.get(code, "").format_map(self._values)

    def settings(self) -> list[Setting]:
        """Return the responsible fields. If the lead is a fact of the surroundings, its fields come first."""
        lead_settings = self.lead.settings if self.lead and self.lead in self.surroundings else ()
        return [*lead_settings, *super().settings()]

    def own_settings(self) -> Iterator[Setting]:
        """Yield the field of another object that sets the requirement, and the pod's field if no mismatch names it."""
        is_set_by_other_object = self.owner is not None and self.owner != self.origins.daemon_set
        if is_set_by_other_object and self.field:
            path = self.origin.pointer if self.owner == self.origin.owner else pointer(self.field)
            yield Setting(object=self.owner, path=path)
        if self.main.field_path and not self.mismatches:
            yield Setting(path=pointer(*self.main.field_path))

    def candidates(self) -> Iterator[CandidateStep]:
        """Yield the fixes that the facts propose, and then the removal of the origin's field if that is the hint."""
        yield from super().candidates()
        if self.origin.is_removable and self.origin.owner is not None:
            yield patch_candidate(
                FixKind.SETTING, self.hint(), self.origin.owner, {"op": "remove", "path": self.origin.pointer}
            )


def origin_of(reason: ReasonGroup, origins: Origins) -> Origin:
    """Return where a reason comes from. A requirement that was not traced gets a general name."""
    origin = origins.by_cause.get(reason.cause, Origin())
    return replace(origin, requirement=origin.requirement or _GENERIC_REQUIREMENT_NAMES.get(reason.cause.code, ""))
