"""Format selectors, affinity terms and pods."""

from __future__ import annotations

from kschedctl.control_plane.scheduler.cache.affinity_terms import AffinityTerm
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.objects.selectors import Requirement, Selector


def selector_text(selector: Selector) -> str:
    """Format a selector as kubectl does, without the duplicates that matchLabelKeys can add."""
    if selector.matches_nothing:
        return "no pods (no selector)"
    return ",".join(dict.fromkeys(map(_requirement_text, selector.requirements))) or "all pods"


def _requirement_text(requirement: Requirement) -> str:
    label_key = requirement.key
    values_text = ",".join(requirement.values)
    match requirement.operator:
        case "In" if len(requirement.values) == 1:
            return f"{label_key}={values_text}"
        case "In":
            return f"{label_key} in ({values_text})"
        case "NotIn" if len(requirement.values) == 1:
            return f"{label_key}!={values_text}"
        case "NotIn":
            return f"{label_key} notin ({values_text})"
        case "DoesNotExist":
            return f"!{label_key}"
    return label_key


def term_text(term: AffinityTerm) -> str:
    """Format an affinity term's selector and namespaces: `app=web in default`."""
    return f"{selector_text(term.selector)} in {_namespaces_text(term)}"


def _namespaces_text(term: AffinityTerm) -> str:
    if term.namespace_selector.matches_everything:
        return "every namespace"
    namespace_phrases = sorted(term.namespaces)
    if not term.namespace_selector.matches_nothing:
        namespace_phrases.append(f"namespaces labeled {selector_text(term.namespace_selector)}")
    return " or ".join(namespace_phrases) or "no namespace"


def pod_text(pod: int, cluster: ClusterState) -> str:
    """Format a pod with its node: `default/web-1 on n1`."""
    return f"{cluster.pods.records[pod].full_name} on {cluster.nodes.names[int(cluster.pods.node[pod])]}"
