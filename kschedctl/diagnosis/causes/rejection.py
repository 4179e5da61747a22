"""Word the most common cause: a scheduler filter rejects the pod on the nodes where it belongs.

Suppose that a pod selects `pool=web`, and both nodes of that pool are full. This module uses these terms:

- A *limit* says where the pod belongs. Here the nodeSelector is a limit.
- An *obstacle* rejects the pod there. The main obstacle, worded, is the *symptom*: "each pod requests 2 cpu, but no
  node in pool web has more than 500m free".
- An *origin* says which object and field set a limit or an obstacle, and has words for that requirement.
- The *lead* is a remark that explains the symptom, and takes its place in the headline: "its replicas rise from 2 to
  8, and the nodes run out of cpu". Many rejections have no lead.

The other facts become the evidence below the headline. An *aside* is evidence that the default view leaves out.
Why each of the other nodes rejects the pod is left to the report's table of nodes.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.framework.rejection_cause import SHORTAGES, CauseCode
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.causes.base import BlockCause, Remark, last_remark_with_hint
from kschedctl.diagnosis.causes.facts import Origin, Origins
from kschedctl.diagnosis.causes.filter_wording import (
    DELETED_VOLUME_STEP,
    LOCAL_VOLUME_STEPS,
    WORDING,
    placeholders,
    request_phrase,
    shortage_clause,
    wording_of,
)
from kschedctl.diagnosis.causes.headline import choose_headline
from kschedctl.diagnosis.causes.hint_parts import HintAction, HintPart
from kschedctl.diagnosis.causes.last_resorts import LARGER_NODES, OTHER_ZONE, WITHOUT_HOST_PORT, for_oversized_request
from kschedctl.diagnosis.causes.naming import NamedNodes, alternatives, kubectl_command
from kschedctl.diagnosis.causes.reasons import Narrowing, ReasonGroup, rejected_nodes
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep, LastResort, patch_candidate
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.objects.nodes.taint_roles import is_status_taint
from kschedctl.objects.patches.json_patch import pointer
from kschedctl.objects.reporting.mismatch import Distance
from kschedctl.objects.reporting.proposal import Proposal
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.text.units import format_resource_amount
from kschedctl.objects.well_known import HOSTNAME

_GENERIC_REQUIREMENT_NAMES: Final[dict[str, str]] = {
    CauseCode.VOLUME_TOPOLOGY: "the pod's volume",
    CauseCode.NODE_SELECTOR: "the nodeSelector",
    CauseCode.NODE_AFFINITY: "the node affinity",
    CauseCode.POD_AFFINITY: "the pod affinity",
}
_COMPARISON_CODES: Final = ("ChangedValue", "PoolComparison", "Comparison")
_TAINT_OR_LABEL: Final = re.compile(r"/spec/taints/\d+|/metadata/labels/.+")
_SHORTAGE_LEADS: Final = ("Growth", "LowPriority", "Strategy", "UnstartedNeighbors")
"""The leads whose own words say which resource is short."""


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
        """The remark that gives the headline, if any does."""
        return choose_headline((*self.surroundings, *self.remarks))

    @cached_property
    def _values(self) -> dict[str, str]:
        """The values for the placeholders, such as `{nodes}`, in the main obstacle's clause and hint templates."""
        origin = self.origin
        values = placeholders(self.main, self.nodes) | {"requirement": origin.requirement}
        values["example"] = self.origins.example_node(self.nodes.names)
        values["zones"] = f"zone {alternatives(origin.zones)}" if origin.zones else "a zone that has nodes"
        if self.main.too_large and origin.setters:
            values["request"] = request_phrase(self.main.cause.key, origin.setters)
        return values

    def text(self) -> str:
        """Return the headline: the lead, or else the symptom."""
        return self.lead.reason if self.lead else self.symptom_text()

    @property
    def states_free_amount(self) -> bool:
        """Whether the headline ends with how much of a resource the nodes have free."""
        is_full = self.main.cause.code == CauseCode.INSUFFICIENT_RESOURCE and not self.main.too_large
        return is_full and self._states_amounts

    @property
    def _states_amounts(self) -> bool:
        """Whether a shortage's headline has its amounts. The lead for a grown request only has another opening."""
        return self.lead is None or self.lead.stated_change.startswith("/requests/")

    def supporting_facts(self) -> Iterator[Remark]:
        """Yield the facts below the headline, starting with those of the lead."""
        lead = self.lead
        if self.main.cause.code in SHORTAGES and not self._states_amounts:
            yield Remark(self.main.cause.code, self.symptom_text(), is_aside=self._is_shortage_told_twice)
        if lead and not lead.stated_change:  # The headline has the change already.
            yield lead
        blames_one_field = self._has_changed_setting or (lead is not None and lead.code in _COMPARISON_CODES)
        remarks = [*self.details(), *self.remarks]
        if measured := [remark for remark in self.remarks if remark.is_measured]:
            remarks.sort(key=lambda remark: remark not in (*self.origin.remarks, *measured))
        for remark in remarks:
            if remark is not lead:
                is_aside = remark.is_aside or (blames_one_field and remark in self.surroundings and not remark.hint)
                is_aside |= remark.code == "TooFewNodes" and lead is not None and lead.code == "TooFewCompanions"
                yield replace(remark, text=remark.text or remark.reason, is_aside=is_aside)

    @property
    def _is_shortage_told_twice(self) -> bool:
        """Whether the headline has the shortage, and the table of nodes has all that the symptom would add."""
        is_tabulated = set(self.main.nodes).issuperset(self.nodes.names) and not self.origin.demand
        is_in_headline = self.lead is not None and self.lead.code in _SHORTAGE_LEADS
        return is_tabulated and is_in_headline and self.main.cause.code == CauseCode.INSUFFICIENT_RESOURCE

    def stated_changes(self) -> list[str]:
        """Also return the taint or label that the headline calls new or lost."""
        has = self.mismatches[0].has if self.lead and self.lead.code == "ChangedValue" else None
        is_stated = has is not None and _TAINT_OR_LABEL.fullmatch(has.path)
        return [*super().stated_changes(), *([has.path] if has and is_stated else [])]

    @property
    def _has_changed_setting(self) -> bool:
        return any(mismatch.distance == Distance.CHANGED for mismatch in self.mismatches)

    def details(self) -> Iterator[Remark]:
        """Yield the facts about the main obstacle, and the objects behind limits that no table names."""
        if self.main.cause.code == CauseCode.PVC_UNUSABLE and not (self.lead or self.origin.clause):
            # No node has a part in this reason, so a screen has no table of nodes.
            yield Remark("Detail", self.main.text)
        yield from self.origin.remarks
        for origin in self.limit_origins:
            if origin.owner and not origin.bound_claim and origin.demand not in self.text():
                yield Remark("Selection", f"{origin.demand}, which rules out other nodes")
        yield from self.surroundings

    def _is_observed(self, reason: ReasonGroup) -> bool:
        """Return whether to word a reason with the clause that was built from the nodes' actual values.

        A host port of a Service load balancer keeps its template, which explains more than naming the port's holder.
        """
        return bool(self.origins.observed.get(reason.cause)) and wording_of(reason) is not WORDING["BalancerPort"]

    def symptom_text(self) -> str:
        """Word the main obstacle with the most specific facts that are known, or else with the filter's template."""
        reason = self.main
        origin = self.origin
        nodes = self.nodes
        if reason.cause.code == CauseCode.CORDONED:
            return self._cordon_clause(nodes)
        if origin.clause:
            return origin.clause
        if self._is_observed(reason):
            return self.origins.observed[reason.cause]
        if reason.cause.code == CauseCode.INSUFFICIENT_RESOURCE:
            volume = next((limit for limit in self.limit_origins if limit.bound_claim), None)
            if volume and reason.max_allocatable == 0 and len(reason.nodes) < len(self.narrowing.all_nodes):
                return f"{volume.demand}, and no node it can use there has {reason.cause.key}"
            subject = "each pod" if self.origins.stands_for_replicas else "it"
            after_loss = any(remark.code == "RemovedNodes" for remark in self.surroundings)
            return shortage_clause(reason, nodes, origin.demand or f"{subject} requests", after_loss=after_loss)
        if not origin.demand:
            values = placeholders(reason, nodes) | {"requirement": origin.requirement}
            return wording_of(reason).clause.format_map(values)
        rejects_only_some_nodes = nodes.scope is None
        if rejects_only_some_nodes:
            return f"{origin.demand}, which rules out {nodes}"
        if origin.bound_claim and origin.is_on_one_host:
            return f"{origin.demand}, and exists only there"
        matching_reserved_nodes = self.origins.bystanders.difference(reason.nodes)
        no_node = "none of its usable nodes" if matching_reserved_nodes else "no node"
        verb = "can reach" if origin.bound_claim else "matches"
        return f"{origin.demand}, which {no_node} {verb}"

    def _cordon_clause(self, nodes: NamedNodes) -> str:
        """Say that the pod's nodes are cordoned or being drained, after any requirement that ties the pod to them."""
        state = "being drained" if self.origin.is_drained else "cordoned"
        are_several = len(nodes.names) > 1
        tie = next((origin for origin in self.limit_origins if origin.demand), None)
        if tie is None:
            return f"{nodes.are} {state}" if are_several else f"the only node it can use, {nodes.names[0]}, is {state}"
        if tie.is_on_one_host:
            return f"{tie.demand}, which is {state}"
        qualifier = "it can use there" if tie.bound_claim else "that matches"
        subject = f"every node {qualifier}" if are_several else f"the only node {qualifier}, {nodes.names[0]},"
        return f"{tie.demand}, and {subject} is {state}"

    def summary(self) -> str:
        """Word the main obstacle without naming nodes or PVCs, so that workloads with one cause get one summary."""
        if self.origin.is_static_binding or self.origin.summary:
            return self.origin.summary or "no existing PV matches a PVC"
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

    def shared_text(self) -> str:
        """Word a shortage without the pod's own request."""
        if self.main.cause.code != CauseCode.INSUFFICIENT_RESOURCE or not self._states_amounts:
            return ""
        if self.main.too_large:
            return self.summary()
        nodes = f"nodes {self.nodes.scope}" if self.nodes.scope else "its nodes"
        resource = self.main.cause.key
        free = self.main.closest_free or 0
        amount = f" (at most {format_resource_amount(resource, free)} free)" if free > 0 else ""
        return f"{nodes} lack {resource}{amount}"

    def _is_limited_by(self, code: CauseCode) -> bool:
        return any(limit.cause.code == code for limit in self.narrowing.limits)

    def key(self) -> str:
        """Return the string by which reports group workloads with the same cause."""
        key = self.summary()
        are_nodes_full = self.main.cause.code in SHORTAGES and not self.main.too_large
        if are_nodes_full and not self.origins.daemon_set:
            # Two full pools are two causes. The number of nodes and the first name identify a pool.
            key += f" on {len(self.narrowing.nodes)} from {min(self.narrowing.nodes)}"
        if self.lead and not are_nodes_full and not self.lead.stated_change:
            key += f", {self.lead.code}"
        return key

    def hint(self) -> str:
        """Return the most specific advice in words. The filter's template is the fallback."""
        return (
            self._oversized_request_hint()
            or self._local_volume_hint()
            or self.traced_hint
            or self._worker_hint()
            or wording_of(self.main).hint.format_map(self._values)
        )

    def hint_parts(self) -> Sequence[HintPart]:
        """See `BlockCause.hint_parts`."""
        if self._oversized_request_hint() or self._local_volume_hint():
            return ()
        if self.traced_hint:
            return (last_remark_with_hint(self.surroundings) or self.origin).hint_parts
        if worker_hint := self._worker_hint():
            return [HintPart(HintAction.ADD_SUITABLE_NODE, worker_hint)]
        wording = wording_of(self.main)
        values = self._values
        return [
            HintPart(part.action, (part.text or wording.hint).format_map(values), part.node.format_map(values))
            for part in wording.parts
        ]

    def _worker_hint(self) -> str:
        """Return other advice if the filter's template would open the control plane to the pod. It may be empty."""
        opens_nodes = self.main.cause.code in (*SHORTAGES, CauseCode.CORDONED, CauseCode.UNTOLERATED_TAINT)
        is_for_spared_nodes = opens_nodes and self.origins.spared.issuperset(self.nodes.names)
        return "Add a worker node that the pod can use" if is_for_spared_nodes else ""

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
        return self.origin.alternative or next(
            (fact.alternative for fact in (*self.remarks, *self.surroundings) if fact.alternative), ""
        )

    def last_resorts(self) -> Sequence[LastResort]:
        """Return what the pod could give up, unless a setting has changed or more specific advice exists."""
        has_other_advice = self._has_changed_setting or last_remark_with_hint(self.remarks)
        if has_other_advice or self._is_limited_by(CauseCode.POD_AFFINITY):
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

    def proposals(self, workload: WorkloadKey) -> Sequence[Proposal]:
        """Return the changes of the remark or origin that gave the hint."""
        source = last_remark_with_hint(self.surroundings) or self.origin
        return source.proposals if source.proposals and self.hint() == source.hint else ()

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
        if wording_of(self.main) is WORDING["LowAttachLimit"]:
            return [kubectl_command("get", "csinode", self.nodes.names[0], "-o", "yaml")]
        return []

    def _local_volume_hint(self) -> str:
        """Return advice for a pod whose volume ties it to one node, so that new nodes do not help. It may be empty."""
        cause = self.main.cause
        has_local_volume = any(origin.is_on_one_host for origin in (self.origin, *self.limit_origins))
        if self.main.too_large or not has_local_volume:
            return ""
        if self.origin.is_deleted:
            return DELETED_VOLUME_STEP.format_map(self._values)
        names_holder = any(remark.hint_comes_first for remark in self.surroundings)
        was_already_cordoned = cause.code == CauseCode.CORDONED and not self.origin.is_drained
        if self.traced_hint and (was_already_cordoned or cause.code == CauseCode.VOLUME_TOPOLOGY or names_holder):
            # The traced hint knows why the node is cordoned, missing or full.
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
