"""Explain score differences caused by preferred node affinity."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.objects.selectors import NodeTerm, Requirement, parse_preferred_terms


def preferred_affinity_score_gap(
    pod: PodRecord, added_terms: Sequence[tuple[int, NodeTerm]], row: int, other_row: int, cluster: ClusterState
) -> str:
    """List the preferred terms that only one of two nodes matches, including those `added_terms` by the profile."""
    affinity = pod.pod.spec.affinity
    preferred_terms = affinity.node_affinity.preferred if affinity and affinity.node_affinity else ()
    nodes = cluster.nodes
    gap_phrases = []
    terms = [(weight, term, "") for weight, term in parse_preferred_terms(preferred_terms)]
    terms += [(weight, term, " of the profile") for weight, term in added_terms]
    for weight, term, source_suffix in terms:
        row_matches = term.matches(nodes.labels(row), nodes.names[row])
        other_matches = term.matches(nodes.labels(other_row), nodes.names[other_row])
        if row_matches != other_matches:
            term_text = " and ".join(map(_format_requirement, (*term.expressions, *term.fields)))
            node_name = nodes.names[row if row_matches else other_row]
            gap_phrases.append(f"{node_name} has {term_text}, weight {weight}{source_suffix}")
    return "; ".join(gap_phrases)


def _format_requirement(requirement: Requirement) -> str:
    if requirement.operator == "In" and len(requirement.values) == 1:
        return f"{requirement.key}={requirement.values[0]}"
    values_text = f" [{', '.join(requirement.values)}]" if requirement.values else ""
    return f"{requirement.key} {requirement.operator}{values_text}"
