"""Explain score differences caused by preferred node affinity."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.objects.selectors import NodeTerm, Requirement, parse_preferred_terms
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState


def preferred_affinity_score_gap(
    pod: PodRecord, added: Sequence[tuple[int, NodeTerm]], row: int, other: int, cluster: ClusterState
) -> str:
    """List the preferred terms that only one of two nodes matches, including those `added` by the profile."""
    affinity = pod.pod.spec.affinity
    preferred = affinity.node_affinity.preferred if affinity and affinity.node_affinity else ()
    nodes = cluster.nodes
    parts = []
    pod_terms = [(weight, term, "") for weight, term in parse_preferred_terms(preferred)]
    for weight, term, source_suffix in [*pod_terms, *((w, t, " of the profile") for w, t in added)]:
        row_matches, other_matches = (term.matches(nodes.labels(r), nodes.names[r]) for r in (row, other))
        if row_matches != other_matches:
            term_text = " and ".join(map(_format_requirement, (*term.expressions, *term.fields)))
            parts.append(
                f"{nodes.names[row if row_matches else other]} has {term_text}, weight {weight}{source_suffix}"
            )
    return "; ".join(parts)


def _format_requirement(requirement: Requirement) -> str:
    if requirement.operator == "In" and len(requirement.values) == 1:
        return f"{requirement.key}={requirement.values[0]}"
    values = f" [{', '.join(requirement.values)}]" if requirement.values else ""
    return f"{requirement.key} {requirement.operator}{values}"
