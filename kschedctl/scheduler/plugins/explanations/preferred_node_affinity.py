"""Explain score differences caused by preferred node affinity."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.objects.selectors import NodeTerm, Requirement, parse_preferred_terms
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState


def preferred_affinity_score_gap(
    pod: PodRecord, added_terms: Sequence[tuple[int, NodeTerm]], row: int, other_row: int, cluster: ClusterState
) -> str:
    """List the preferred terms that only one of two nodes matches, including those `added_terms` by the profile."""
    affinity = pod.pod.spec.affinity
    preferred_terms = affinity.node_affinity.preferred if affinity and affinity.node_affinity else ()
    nodes = cluster.nodes
    gap_phrases = []
    pod_terms = [(weight, term, "") for weight, term in parse_preferred_terms(preferred_terms)]
    for weight, term, source_suffix in [
        *pod_terms,
        *((added_weight, added_term, " of the profile") for added_weight, added_term in added_terms),
    ]:
        row_matches, other_matches = (
            term.matches(nodes.labels(node_row), nodes.names[node_row]) for node_row in (row, other_row)
        )
        if row_matches != other_matches:
            term_text = " and ".join(map(_format_requirement, (*term.expressions, *term.fields)))
            gap_phrases.append(
                f"{nodes.names[row if row_matches else other_row]} has {term_text}, weight {weight}{source_suffix}"
            )
    return "; ".join(gap_phrases)


def _format_requirement(requirement: Requirement) -> str:
    if requirement.operator == "In" and len(requirement.values) == 1:
        return f"{requirement.key}={requirement.values[0]}"
    values_text = f" [{', '.join(requirement.values)}]" if requirement.values else ""
    return f"{requirement.key} {requirement.operator}{values_text}"
