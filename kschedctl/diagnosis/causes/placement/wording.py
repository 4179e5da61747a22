"""Say how running pods are uneven, and why.

For example: "shop/web has 6 pods, but all run in zone-a, because node n4 joined after they started".
"""

from __future__ import annotations

from typing import Final

from kschedctl.diagnosis.causes.naming import domain_noun, listed
from kschedctl.diagnosis.causes.placement.uneven import UnevenCause
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.text.phrases import lower_first, nodes_phrase, plural
from kschedctl.objects.well_known import HOSTNAME, ZONE
from kschedctl.whatif.pod_distribution import PodDistribution

_MAX_DOMAINS: Final = 4
_MAX_REASONS: Final = 2


def located_in(topology_key: str, domain: str) -> str:
    """Place something on a node or in a zone: `on n1`, `in zone-a`. Another domain needs its label."""
    if topology_key not in (HOSTNAME, ZONE):
        return f"in {topology_key}={domain}"
    return f"{'on' if topology_key == HOSTNAME else 'in'} {domain}"


def uneven_placement_wording(distribution: PodDistribution, cause: UnevenCause) -> Wording:
    """Return a clause that continues `shop/web has 6 pods, but`, and its evidence."""
    because, *evidence = _cause_texts(distribution, cause)
    skew = _skew_sentence(distribution)
    # If the headline cannot hold the reason itself, that comes before the counts.
    sentences = [*evidence, skew] if cause.reasons else [skew, *evidence]
    return Wording(_imbalance_clause(distribution) + because, tuple(filter(None, sentences)))


def _imbalance_clause(distribution: PodDistribution) -> str:
    """Describe the imbalance for the headline, such as "all run in zone-a" or "none runs in zone-c"."""
    key = distribution.topology_key
    highest_count = distribution.counts[distribution.fullest]
    if distribution.is_together:
        return f"{'both' if highest_count == 2 else 'all'} run {located_in(key, distribution.fullest)}"
    if key != HOSTNAME and highest_count == distribution.skew:
        return f"none runs in {listed(distribution.emptiest, 2)}"
    return f"they are uneven over {domain_noun(key)}s"


def _skew_sentence(distribution: PodDistribution) -> str:
    """Return a sentence with the pod counts and the skew, or "" if that would add nothing to the headline."""
    rule = distribution.rule
    key = distribution.topology_key
    limit = f", although maxSkew is {rule.max_skew}" if rule and rule.max_skew else ""
    if distribution.is_together:
        return f"That is a skew of {distribution.skew}{limit}." if limit else ""
    domains = list(distribution.counts)
    if len(domains) > _MAX_DOMAINS:
        counts = (
            f"from {distribution.counts[domains[-1]]:,} to {distribution.counts[domains[0]]:,} per {domain_noun(key)}"
        )
    else:
        counts = listed([f"{distribution.counts[name]:,} {located_in(key, name)}" for name in domains], _MAX_DOMAINS)
    return f"The pod counts are {counts}: a skew of {distribution.skew}{limit}."


def _cause_texts(distribution: PodDistribution, cause: UnevenCause) -> list[str]:
    """Return the end of the headline, followed by whole sentences."""
    rule = distribution.rule
    rule_name = "spread constraint" if rule and rule.max_skew else "anti-affinity"
    nodes = nodes_phrase(cause.nodes)
    match cause.code:
        case "nodes-ruled-out":
            others = f"the {plural(len(cause.nodes), 'node')} with fewer" if len(cause.nodes) > 1 else nodes
            others = "the other nodes" if len(cause.nodes) > 1 and distribution.is_together else others
            reasons = [
                f"kube-scheduler rules out {nodes_phrase(reason.nodes)} ({lower_first(reason.text)})."
                for reason in cause.reasons[:_MAX_REASONS]
            ]
            return [f", because {others} cannot take them now", *reasons]
        case "unknown-topology-key":
            assert rule is not None
            return [
                f", because no node has the topologyKey of its {rule_name}",
                f"With topologyKey: {rule.term.topology_key}, the rule has no effect.",
            ]
        case "selector-misses-pods":
            return [f", because the labelSelector of its {rule_name} does not match its own pods"]
        case "nodes-came-later":
            return [
                f", because {nodes} joined after they started",
                "Kubernetes spreads pods only when it schedules them.",
            ]
        case "score-outweighs":
            detail = f" ({cause.plugin_reason})" if cause.plugin_reason else ""
            return [
                f", because the {cause.plugin} score outweighs spreading",
                f"An evicted pod would return to {distribution.fullest}, although it fits on {nodes}{detail}.",
            ]
        case "no-requests":
            return [
                ", probably because they request no cpu or memory",
                "A node hardly looks fuller to kube-scheduler when it gets such a pod.",
            ]
        case "rollout-counted-old-pods":
            return [
                f", probably because its {rule_name} counted the old pods in the last rollout",
                "With matchLabelKeys, only pods of the same revision would count.",
            ]
        case "replicas-removed":
            return [", probably because replicas were removed", "A scale-down does not follow spreading rules."]
    return ["", "Nothing in the input explains that, and past decisions cannot be replayed."]
