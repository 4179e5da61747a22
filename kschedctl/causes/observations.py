"""Word a rejection with the values on both sides, while the cluster is still as the scheduler saw it.

A reason has only a code and a key, such as NodeSelector and `disk`. The pod and its nodes supply the rest: "its
nodeSelector asks for disk=sdd, but the nodes have disk=ssd". A function returns an empty string if it knows no more
than the general clause in `filter_wording.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.causes.facts import FailedAttempt, Origin, Origins
from kschedctl.causes.filter_wording import WORDING, node_state, wording_of
from kschedctl.causes.naming import (
    USABLE,
    NamedNodes,
    alternatives,
    domain_noun,
    found_label,
    pools_scope,
    titles,
)
from kschedctl.causes.pods.other_pods import repelled_workloads, selects
from kschedctl.objects.node_pools import node_pool
from kschedctl.objects.pod_requests import host_ports
from kschedctl.objects.similar_names import closest_name
from kschedctl.objects.taint_roles import is_status_taint
from kschedctl.objects.tolerations import is_tolerated
from kschedctl.objects.well_known import HOSTNAME, ZONE
from kschedctl.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.scheduler.plugins.explanations.affinity import exclusive_placement_label
from kschedctl.scheduler.plugins.explanations.formatting import selector_text
from kschedctl.scheduler.plugins.spread_constraints import DO_NOT_SCHEDULE

_MAX_SCOPE_LENGTH: Final = 32
_MAX_SAMPLED_NODES: Final = 50


def with_node_scope(attempt: FailedAttempt) -> Origins:
    """Describe the nodes where a pod belongs by their pool, or else by the label that selects them."""
    narrowing = attempt.narrowing
    own = set(narrowing.nodes)
    if len(own) == len(narrowing.all_nodes):
        return attempt.origins
    others = [node for node in narrowing.all_nodes if node not in own and not attempt.is_departing(node)]
    scope, causes = _scope_apart_from(others, attempt) if others else ("", [])
    has_departures = len(own) + len(others) < len(narrowing.all_nodes)
    if others and not scope:
        pools = pools_scope(map(attempt.node, own))
        usable = "that suit it" if attempt.main.is_lasting_taint else USABLE
        scope = f"{usable} {pools}" if 0 < len(pools) < _MAX_SCOPE_LENGTH - len(usable) else usable
    elif has_departures:
        scope = f"left {scope}".rstrip()
        causes += [limit.cause for limit in narrowing.limits if limit.cause.code == CauseCode.CORDONED]
    return replace(attempt.origins, scope=scope, causes_in_scope=tuple(causes))


def _scope_apart_from(others: Sequence[str], attempt: FailedAttempt) -> tuple[str, list[Cause]]:
    """Return what the pod's nodes have and no other node has, with the requirements that this expresses."""
    nodes = [attempt.node(name) for name in attempt.eligible_nodes]
    limits = attempt.narrowing.limits
    pools = {node_pool(node) for node in nodes}
    scope = pools_scope(nodes)
    if 0 < len(scope) <= _MAX_SCOPE_LENGTH and pools.isdisjoint(node_pool(attempt.node(name)) for name in others):
        return scope, [limit.cause for limit in limits if nodes[0].metadata.labels.get(limit.cause.key) in pools]
    for limit in limits:
        scope = attempt.origins.by_cause.get(limit.cause, Origin()).scope
        if 0 < len(scope) <= _MAX_SCOPE_LENGTH and set(limit.nodes).issuperset(others):
            return scope, [limit.cause]
    return "", []


def observed_clause(attempt: FailedAttempt, nodes: NamedNodes) -> str:
    """Word the main reason of an attempt."""
    observe = _OBSERVERS.get(attempt.main.cause.code)
    return observe(attempt, nodes) if observe else ""


def _selection(attempt: FailedAttempt, nodes: NamedNodes) -> str:
    key = attempt.main.cause.key
    demand = attempt.origin.demand
    if not (demand and key):
        return ""
    if key in (HOSTNAME, "metadata.name"):
        return f"{demand}, which no node matches"
    if len(attempt.main.nodes) == len(attempt.narrowing.all_nodes) > len(nodes.names):
        nodes = NamedNodes(attempt.main.nodes, "")
    group = f"the nodes {USABLE}" if attempt.origins.bystanders.difference(attempt.main.nodes) else "the nodes"
    labels = [attempt.node(name).metadata.labels for name in nodes.names]
    if not (values := sorted({own[key] for own in labels if key in own})):
        return f"{demand}, but {nodes.lack('a zone label' if key == ZONE else 'that label')}"
    similar = closest_name((attempt.spec.node_selector or {}).get(key, ""), values)
    values.sort(key=lambda value: value != similar)
    if key == ZONE:
        return f"{demand}, but {f'{group} are' if nodes.is_group else nodes.are} in {alternatives(values)}"
    if any(key not in own for own in labels):
        return f"{demand}, but the nodes with that label have {found_label(key, values)}"
    return f"{demand}, but {f'{group} have' if nodes.is_group else nodes.have} {found_label(key, values)}"


def _taint(attempt: FailedAttempt, nodes: NamedNodes) -> str:
    key = attempt.main.cause.key
    if is_status_taint(key):
        return f"{nodes.are} {node_state(key)}, with taint {key}"
    if wording_of(attempt.main) is WORDING["ControlPlane"] and key not in (attempt.spec.node_selector or {}):
        return f"it has no worker node to run on, and {nodes.have} the taint {key}"
    taints = (taint for taint in attempt.node(nodes.names[0]).spec.taints if taint.key == key and taint.is_hard)
    taint = next((taint for taint in taints if not is_tolerated(attempt.spec.tolerations, taint)), key)
    return f"it does not tolerate the taint {taint} on {nodes}"


def _pod_limit(attempt: FailedAttempt, nodes: NamedNodes) -> str:
    table = attempt.cluster.nodes
    limits = sorted({int(table.allowed_pods[table.row_of[name]]) for name in nodes.names})
    return f"{nodes.are} at the pod limit of {alternatives([str(limit) for limit in limits])}"


def _host_port(attempt: FailedAttempt, nodes: NamedNodes) -> str:
    key = attempt.main.cause.key
    holders = {
        attempt.owner_of(record)
        for record in attempt.pods_on(nodes.names[:_MAX_SAMPLED_NODES])
        if any(f"{port}/{protocol}" == key for _, protocol, port in host_ports(record.pod.spec))
    }
    if holders == {attempt.workload}:
        return f"its host port {key} allows one pod per node, and {nodes.have} one already"
    return f"its host port {key} is taken by {titles(sorted(holders))} on {nodes}" if holders else ""


def _anti_affinity(attempt: FailedAttempt, nodes: NamedNodes) -> str:
    key = attempt.main.cause.key
    noun = domain_noun(key)
    terms = (term for term in attempt.decision.pod.pod_class.terms.required_anti if term.topology_key == key)
    if label := next(filter(None, map(exclusive_placement_label, terms)), ""):
        return (
            f"exclusive placement gives each {label.rpartition('/')[2]} its own {noun}, and others have taken {nodes}"
        )
    workloads = repelled_workloads(attempt)
    if workloads == [attempt.workload]:
        taken = nodes.have if key == HOSTNAME else f"each {noun} it can use has"
        if key != HOSTNAME and nodes.scope is None:
            return f"its anti-affinity allows one pod per {noun}, which rules out {nodes}"
        return f"its anti-affinity allows one pod per {noun}, and {taken} one already"
    if not workloads:
        return ""
    if key == HOSTNAME:
        return f"it has anti-affinity to {titles(workloads)}, and {nodes.have} such a pod"
    return f"its anti-affinity forbids sharing a {noun} with {titles(workloads)}, which rules out {nodes}"


def _affinity(attempt: FailedAttempt, nodes: NamedNodes) -> str:
    key = attempt.main.cause.key
    terms = [term for term in attempt.decision.pod.pod_class.terms.required if term.topology_key == key]
    if not terms:
        return ""
    if all(key not in attempt.node(name).metadata.labels for name in nodes.names):
        return f"its pod affinity has topologyKey {key}, but {nodes.lack('that label')}"
    records = {record.pod_class.index: record for record in attempt.pods_on(attempt.cluster.nodes.names)}.values()
    for term in terms:
        if not any(selects(term, record, attempt) for record in records):
            return f"its pod affinity needs a pod with {selector_text(term.selector)}, but none is running"
    wanted = " and ".join(dict.fromkeys(selector_text(term.selector) for term in terms))
    if key == HOSTNAME:
        return f"its pod affinity needs a pod with {wanted} on the same node, but {nodes.lack('one')}"
    place = f"one in the same {domain_noun(key)}"
    return f"its pod affinity needs a pod with {wanted}, but {nodes.lack(place)}"


def _spread(attempt: FailedAttempt, nodes: NamedNodes) -> str:
    cause = attempt.main.cause
    noun = domain_noun(cause.key)
    for constraint in attempt.spec.topology_spread_constraints:
        if (constraint.topology_key, constraint.when_unsatisfiable) != (cause.key, DO_NOT_SCHEDULE):
            continue
        if cause.code == CauseCode.SPREAD_MIN_DOMAINS:
            return f"its spread constraint has minDomains {constraint.min_domains}, but there are fewer {noun}s"
        place = f"any node {nodes.scope}".rstrip() if nodes.is_group else nodes
        return f"one more pod on {place} would exceed maxSkew {constraint.max_skew} of its spread over {noun}s"
    return ""


_OBSERVERS: Final[Mapping[str, Callable[[FailedAttempt, NamedNodes], str]]] = {
    CauseCode.NODE_SELECTOR: _selection,
    CauseCode.NODE_AFFINITY: _selection,
    CauseCode.UNTOLERATED_TAINT: _taint,
    CauseCode.TOO_MANY_PODS: _pod_limit,
    CauseCode.HOST_PORT: _host_port,
    CauseCode.POD_ANTI_AFFINITY: _anti_affinity,
    CauseCode.POD_AFFINITY: _affinity,
    CauseCode.SPREAD_SKEW: _spread,
    CauseCode.SPREAD_MIN_DOMAINS: _spread,
}
