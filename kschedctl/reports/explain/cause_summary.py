"""Sum up a table of reasons in one plain sentence."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import filterfalse
from typing import Final

from kschedctl.objects.well_known import HOSTNAME, ZONE
from kschedctl.reports.explain.model import ReasonGroup
from kschedctl.reports.explain.rejection_reasons import NODE_EXCLUDING_CAUSES
from kschedctl.reports.node_names import nodes_phrase
from kschedctl.scheduler.framework.rejection_cause import CauseCode

SHORTAGE_CODES: Final = (CauseCode.INSUFFICIENT_RESOURCE, CauseCode.TOO_MANY_PODS)
_MAX_CLAUSES: Final = 3
_DOMAIN_NOUNS: Final = {HOSTNAME: "nodes", ZONE: "zones"}
_SAME_DOMAIN_PHRASES: Final = {HOSTNAME: "on the same node", ZONE: "in the same zone"}
_TOO_LARGE_CLAUSE: Final = "the {key} request is too large for {nodes}, even when empty"
_CLAUSES: Final[Mapping[str, str]] = {
    CauseCode.INSUFFICIENT_RESOURCE: "not enough free {key} on {any}",
    CauseCode.TOO_MANY_PODS: "the pod limit is reached on {nodes}",
    CauseCode.CORDONED: "a cordon rules out {nodes}",
    CauseCode.UNTOLERATED_TAINT: "an untolerated taint rules out {nodes}",
    CauseCode.NODE_NAME: "spec.nodeName rules out {nodes}",
    CauseCode.NODE_SELECTOR: "the nodeSelector rules out {nodes}",
    CauseCode.NODE_AFFINITY: "the pod's node affinity rules out {nodes}",
    CauseCode.PROFILE_NODE_AFFINITY: "the pod's scheduler profile rules out {nodes}",
    CauseCode.NODE_FEATURE: "a required kubelet feature is missing on {nodes}",
    CauseCode.HOST_PORT: "a host port is taken on {nodes}",
    CauseCode.POD_AFFINITY: "pod affinity needs a matching pod {together}, which rules out {nodes}",
    CauseCode.POD_ANTI_AFFINITY: "anti-affinity to a pod {together} rules out {nodes}",
    CauseCode.EXISTING_POD_ANTI_AFFINITY: "the anti-affinity of running pods rules out {nodes}",
    CauseCode.SPREAD_SKEW: "one more pod on {any} would spread the replicas too unevenly across {domain}",
    CauseCode.SPREAD_MIN_DOMAINS: "the spread constraint's minDomains requires more {domain} than exist, "
    "and until they do, the existing ones take no more replicas",
    CauseCode.SPREAD_LABEL: "the label that the spread constraint uses is missing on {nodes}",
    CauseCode.PVC_UNUSABLE: "one of the pod's PVCs is missing or not ready for use",
    CauseCode.VOLUME_NOT_FOUND: "the PersistentVolume of one of the pod's PVCs is missing",
    CauseCode.VOLUME_TOPOLOGY: "the pod's volume is not reachable from {any}",
    CauseCode.NO_MATCHING_VOLUME: "no PersistentVolume is available for the pod's PVC on {any}",
    CauseCode.STORAGE_CAPACITY: "not enough storage capacity for the pod's PVC on {any}",
    CauseCode.VOLUME_IN_USE: "another pod uses the pod's volume",
    CauseCode.VOLUME_ATTACH_LIMIT: "the pod's volumes exceed the attach limit on {nodes}",
    CauseCode.DEVICES: "the devices that the pod claims are not available on {any}",
}


def cause_text(reasons: Sequence[ReasonGroup], *, with_cordons: bool = True) -> str:
    """Say what stops the pod on the eligible nodes, or else on all. Empty if a reason has no known code."""
    nodes_by_hardest_reason = hardest_reasons(reasons)
    eligible_node_reasons = [
        (reason, nodes) for reason, nodes in nodes_by_hardest_reason if reason.cause.code not in NODE_EXCLUDING_CAUSES
    ]
    node_counts = [
        sum(len(nodes) for _, nodes in reason_node_pairs)
        for reason_node_pairs in (eligible_node_reasons, nodes_by_hardest_reason)
    ]
    nodes_by_clause: dict[tuple[str, str], list[str]] = {}
    for hardest_reason, nodes in eligible_node_reasons or nodes_by_hardest_reason:
        if (clause_template := _CLAUSES.get(hardest_reason.cause.code)) is None:
            return ""
        if hardest_reason.too_large and hardest_reason.cause.code == CauseCode.INSUFFICIENT_RESOURCE:
            clause_template = _TOO_LARGE_CLAUSE
        uses_key = any(placeholder in clause_template for placeholder in ("{key}", "{domain}", "{together}"))
        nodes_by_clause.setdefault((clause_template, hardest_reason.cause.key if uses_key else ""), []).extend(nodes)
    cause_clauses = []
    if with_cordons and eligible_node_reasons and (cordoned_nodes := _nodes_rejected_only_by_cordon(reasons)):
        cause_clauses.append(f"only a cordon keeps it off {nodes_phrase(cordoned_nodes)}")
    for (clause_template, cause_key), nodes in list(nodes_by_clause.items())[:_MAX_CLAUSES]:
        all_nodes_text, any_node_text = _node_phrases(nodes, *node_counts)
        if clause_template == _CLAUSES[CauseCode.INSUFFICIENT_RESOURCE]:
            cause_key = " and ".join(
                sorted(reason_group.cause.key for reason_group in reasons if _is_short_on_all(reason_group, nodes))
            )
        cause_clauses.append(
            clause_template.format(
                key=cause_key,
                nodes=all_nodes_text,
                any=any_node_text,
                domain=_DOMAIN_NOUNS.get(cause_key, f"{cause_key} domains"),
                together=_SAME_DOMAIN_PHRASES.get(cause_key, f'whose node has the same "{cause_key}" label'),
            )
        )
    return "; ".join(
        [*cause_clauses, "other nodes fail for other reasons"]
        if len(nodes_by_clause) > _MAX_CLAUSES
        else cause_clauses
    )


def _nodes_rejected_only_by_cordon(reasons: Sequence[ReasonGroup]) -> list[str]:
    cordoned_nodes = [node for reason in reasons if reason.cause.code == CauseCode.CORDONED for node in reason.nodes]
    otherwise_rejected = set[str]().union(
        *(reason.nodes for reason in reasons if reason.cause.code != CauseCode.CORDONED)
    )
    return [node for node in cordoned_nodes if node not in otherwise_rejected]


def _node_phrases(nodes: Sequence[str], eligible_node_count: int, total_node_count: int) -> tuple[str, str]:
    """Name the nodes for a positive and for a negative statement."""
    if len(nodes) == total_node_count > 1:
        return "every node", "any node"
    if len(nodes) != eligible_node_count or eligible_node_count == total_node_count:
        return nodes_phrase(nodes), nodes_phrase(nodes).replace(" and ", " or ")
    if len(nodes) == 1:
        return (f"{nodes[0]}, the only otherwise eligible node",) * 2
    return (
        f"the {eligible_node_count} otherwise eligible nodes",
        f"any of the {eligible_node_count} otherwise eligible nodes",
    )


def _is_short_on_all(reason: ReasonGroup, nodes: Sequence[str]) -> bool:
    return reason.cause.code == CauseCode.INSUFFICIENT_RESOURCE and set(reason.nodes).issuperset(nodes)


def hardest_reasons(reasons: Sequence[ReasonGroup]) -> list[tuple[ReasonGroup, list[str]]]:
    """Pair each reason with the nodes on which it is the hardest, if there are any. The easiest comes first."""
    reason_node_pairs, assigned_nodes = [], set[str]()
    for reason in sorted(reasons, key=reason_difficulty, reverse=True):
        if nodes := list(filterfalse(assigned_nodes.__contains__, reason.nodes)):
            reason_node_pairs.append((reason, nodes))
            assigned_nodes.update(nodes)
    return sorted(reason_node_pairs, key=lambda pair: reason_difficulty(pair[0]))


def reasons_by_node(reasons: Sequence[ReasonGroup]) -> dict[str, list[ReasonGroup]]:
    """List each node's reasons, the hardest first."""
    node_reasons: dict[str, list[ReasonGroup]] = {}
    for reason in sorted(reasons, key=reason_difficulty, reverse=True):
        for node in reason.nodes:
            node_reasons.setdefault(node, []).append(reason)
    return node_reasons


def reason_difficulty(reason: ReasonGroup) -> int:
    """Rank how hard a reason is to resolve: a shortage, a request that is too large, a constraint, an exclusion."""
    cause_code = reason.cause.code
    if cause_code in NODE_EXCLUDING_CAUSES:
        return 2 + len(NODE_EXCLUDING_CAUSES) - NODE_EXCLUDING_CAUSES.index(cause_code)
    return int(reason.too_large) if cause_code in SHORTAGE_CODES else 2
