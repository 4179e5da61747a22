"""Explain topology spread results: pods per domain, eligible nodes and skew."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Mask
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.scheduler.framework.status import Background, BackgroundPhase, Cell, Detail
from kschedctl.control_plane.scheduler.plugins.explanations.formatting import selector_text
from kschedctl.control_plane.scheduler.plugins.explanations.single_row import select_row
from kschedctl.control_plane.scheduler.plugins.node_affinity import required_node_mask
from kschedctl.control_plane.scheduler.plugins.spread_constraints import SpreadConstraint
from kschedctl.control_plane.scheduler.plugins.spread_counts import (
    PLUGIN_NAME,
    REASON_MISSING_LABEL,
    REASON_SKEW,
    HardConstraintCounts,
    SoftConstraintCounts,
    SpreadRowCounts,
    SpreadScoreState,
)
from kschedctl.objects.text.phrases import format_names, join_with_remainder, plural
from kschedctl.objects.well_known import DOMAIN_NOUNS, HOSTNAME

_MAX_NAMED_DOMAINS = 2
"""How many of the emptiest domains to name."""


def domain_name(label_value: str) -> str:
    """Quote a domain that would read as a count."""
    return f'"{label_value}"' if label_value.isdecimal() else label_value


def spread_details(state: Sequence[HardConstraintCounts], rows: Rows, row: int) -> Iterator[Detail]:
    """Yield each DoNotSchedule constraint that a row violates."""
    single_row = select_row(rows, row)
    row_counts: SpreadRowCounts | None = single_row.row_states.get(PLUGIN_NAME)
    for i, hard_counts in enumerate(state):
        constraint = hard_counts.constraint
        domain_code = int(single_row.column(constraint.column.codes)[0])
        if domain_code < 0:
            text = f"Missing node label {constraint.topology_key}, required by topology spread"
            cause = Cause(CauseCode.SPREAD_LABEL, constraint.topology_key)
            yield Detail(PLUGIN_NAME, REASON_MISSING_LABEL, text, text, cause=cause)
            continue
        count_delta = None if row_counts is None else row_counts.deltas[:, i]
        skew = int(hard_counts.skew(single_row, count_delta)[0])
        if skew > constraint.max_skew:
            pod_count = int(hard_counts.counts[domain_code]) + (0 if count_delta is None else int(count_delta[0]))
            yield _skew_detail(hard_counts, domain_code, pod_count, skew)


def _skew_detail(hard_counts: HardConstraintCounts, domain_code: int, matching_pod_count: int, skew: int) -> Detail:
    constraint = hard_counts.constraint
    min_count = matching_pod_count + hard_counts.self_match - skew
    domain = domain_name(constraint.column.values[domain_code])
    domain_text = f"{domain} has {plural(matching_pod_count, 'pod')} matching {selector_text(constraint.selector)}"
    skew_phrase = "skew would be" if hard_counts.self_match else "this pod is not counted, but skew is already"
    breach = f"Topology spread over {constraint.topology_key} exceeds maxSkew {constraint.max_skew}"
    emptiest = _emptiest_domains(hard_counts, min_count)
    text = f"{breach}: {domain_text}, compared with {min_count} in {emptiest}, {skew_phrase} {skew}"
    code = CauseCode.SPREAD_MIN_DOMAINS if _is_blocked_by_min_domains(hard_counts) else CauseCode.SPREAD_SKEW
    preposition = "on" if constraint.topology_key == HOSTNAME else "in"
    found: tuple[str, ...] = (f"{matching_pod_count} {preposition} {domain}",)
    if _min_domains_shortfall(hard_counts) is None:
        is_shared = np.count_nonzero(hard_counts.eligible_domains & (hard_counts.counts == min_count)) > 1
        found = (f"{min_count} {preposition} {'each of ' if is_shared else ''}{emptiest}", *found)
    cause = Cause(code, constraint.topology_key)
    return Detail(PLUGIN_NAME, REASON_SKEW, _violated_rule(hard_counts), text, cause=cause, found=found)


def _violated_rule(hard_counts: HardConstraintCounts) -> str:
    """Word what all nodes that a constraint rejects have in common."""
    constraint = hard_counts.constraint
    key = constraint.topology_key
    if _min_domains_shortfall(hard_counts) is None:
        verb = "would exceed" if hard_counts.self_match else "already exceeds"
        return f"Topology spread by {DOMAIN_NOUNS.get(key, key)} {verb} maxSkew {constraint.max_skew}"
    noun = DOMAIN_NOUNS.get(key, f"{key} value")
    return (
        f"With fewer than {plural(max(constraint.min_domains, 1), noun)} (minDomains), "
        f"topology spread allows only {plural(constraint.max_skew, 'pod')} per {noun}"
    )


def _is_blocked_by_min_domains(hard_counts: HardConstraintCounts) -> bool:
    """Check whether minDomains rules out even the emptiest domain."""
    if _min_domains_shortfall(hard_counts) is None or not hard_counts.eligible_domains.any():
        return False
    min_count = int(hard_counts.counts[hard_counts.eligible_domains].min())
    return min_count + hard_counts.self_match > hard_counts.constraint.max_skew


def _emptiest_domains(hard_counts: HardConstraintCounts, min_count: int) -> str:
    if (min_domains_shortfall := _min_domains_shortfall(hard_counts)) is not None:
        return f"a missing domain ({min_domains_shortfall})"
    return _format_domains_with_count(hard_counts, min_count) or "the emptiest domain"


def _minimum_note(hard_counts: HardConstraintCounts, unusable_nodes: Mask) -> str:
    """Name the emptiest domain, and say if the pod cannot use it (a common inclusion policy mistake)."""
    if (min_domains_shortfall := _min_domains_shortfall(hard_counts)) is not None:
        return f"Missing domains count as empty ({min_domains_shortfall})"
    min_count = hard_counts.minimum
    domain_codes = hard_counts.constraint.column.codes
    emptiest_nodes = hard_counts.eligible & np.append(hard_counts.counts == min_count, False)[domain_codes]
    unusable_suffix = ", which the pod cannot use" if unusable_nodes[emptiest_nodes].all() else ""
    domains = _format_domains_with_count(hard_counts, min_count)
    return f"The emptiest domain has {plural(min_count, 'matching pod')} ({domains}{unusable_suffix})"


def _min_domains_shortfall(hard_counts: HardConstraintCounts) -> str | None:
    """Explain a minimum of 0 that is forced by minDomains."""
    domain_count = int(hard_counts.eligible_domains.sum())
    min_domains = max(hard_counts.constraint.min_domains, 1)
    if domain_count >= min_domains:
        return None
    return f"minDomains is {min_domains}, but the pod's nodes span {domain_count}"


def _format_domains_with_count(hard_counts: HardConstraintCounts, pod_count: int) -> str:
    """Name a few of the domains that have `pod_count` pods."""
    domain_codes = np.flatnonzero(hard_counts.eligible_domains & (hard_counts.counts == pod_count))
    names = [domain_name(hard_counts.constraint.column.values[code]) for code in domain_codes[:_MAX_NAMED_DOMAINS]]
    return join_with_remainder(names, len(domain_codes))


def hard_constraint_table(
    hard_counts: HardConstraintCounts, pod: PodRecord, cluster: ClusterState, tolerated_nodes: Mask
) -> Background:
    """Tabulate a DoNotSchedule constraint's domains, emptiest first.

    `tolerated_nodes` is bool (N,): the nodes whose NoSchedule and NoExecute taints the pod tolerates.
    """
    constraint = hard_counts.constraint
    column = constraint.column
    eligible_node_counts = np.bincount(column.codes[hard_counts.eligible], minlength=len(column.values))
    min_pod_count = hard_counts.minimum
    rows: list[tuple[Cell, ...]] = []
    for code, domain in enumerate(column.values):
        pod_count = int(hard_counts.counts[code])
        is_counted = bool(hard_counts.eligible_domains[code])
        skew = pod_count + hard_counts.self_match - min_pod_count
        rows.append(
            (domain, pod_count, int(eligible_node_counts[code]), is_counted, skew, skew <= constraint.max_skew)
        )
    rows.sort(key=lambda row: (not row[3], row[1], row[0]))
    matching_nodes = required_node_mask(pod.pod.spec, cluster)
    notes = []
    if hard_counts.eligible_domains.any():
        unusable_nodes = ~tolerated_nodes | ~matching_nodes
        notes.append(f"{_minimum_note(hard_counts, unusable_nodes)}; {_self_match_note(hard_counts)}.")
    notes += _selector_notes(constraint)
    notes += _unusable_counted_node_notes(hard_counts, cluster, matching_nodes, tolerated_nodes)
    notes += _excluded_node_notes(hard_counts, cluster, matching_nodes, tolerated_nodes)
    notes += _default_notes(pod)
    return Background(
        plugin=PLUGIN_NAME,
        phase=BackgroundPhase.FILTER,
        title=f"{_constraint_title(constraint, pod)}, maxSkew {constraint.max_skew}",
        columns=("domain", "pods", "nodes", "counted", "skew", "fits"),
        rows=tuple(rows),
        notes=tuple(notes),
    )


def _constraint_title(constraint: SpreadConstraint, pod: PodRecord) -> str:
    return f"Topology spread of {selector_text(constraint.selector)} in {pod.namespace} over {constraint.topology_key}"


def _self_match_note(hard_counts: HardConstraintCounts) -> str:
    if hard_counts.self_match:
        return "this pod would add 1 to its domain's count"
    return "this pod does not match the selector and adds nothing"


def _selector_notes(constraint: SpreadConstraint) -> Iterator[str]:
    if constraint.counts_nothing:
        yield "The selector is empty: kube-scheduler counts no running pod for it."
    elif constraint.selector.matches_everything:
        yield "The selector is empty: kube-scheduler counts every pod in the namespace."


def _default_notes(pod: PodRecord) -> Iterator[str]:
    if not pod.pod.spec.topology_spread_constraints:
        yield "This is a default constraint. Its selector comes from the pod's Services and controller."


def _excluded_node_notes(
    hard_counts: HardConstraintCounts, cluster: ClusterState, matching_nodes: Mask, tolerated_nodes: Mask
) -> Iterator[str]:
    """List the nodes that are not counted, each under its first cause."""
    constraint = hard_counts.constraint
    unreported_nodes = ~hard_counts.eligible
    exclusion_causes = [
        ("no label " + constraint.topology_key, constraint.column.codes < 0),
        ("lacks the key of another hard constraint", ~hard_counts.has_all_keys),
    ]
    if "nodeAffinity" in constraint.honored_policies:
        exclusion_causes.append(("the pod's node selector or affinity, nodeAffinityPolicy Honor", ~matching_nodes))
    if "nodeTaints" in constraint.honored_policies:
        exclusion_causes.append(("taints that the pod does not tolerate, nodeTaintsPolicy Honor", ~tolerated_nodes))
    for cause, node_mask in exclusion_causes:
        if (unreported_nodes & node_mask).any():
            yield f"Not counted for skew: {_format_node_names(unreported_nodes & node_mask, cluster)} ({cause})."
        unreported_nodes = unreported_nodes & ~node_mask


def _unusable_counted_node_notes(
    hard_counts: HardConstraintCounts, cluster: ClusterState, matching_nodes: Mask, tolerated_nodes: Mask
) -> Iterator[str]:
    """List the nodes that the pod cannot use but that count because of an Ignore policy."""
    honored_policies = hard_counts.constraint.honored_policies
    exclusions = [
        ("nodeAffinity", "its node selector or affinity, nodeAffinityPolicy Ignore", ~matching_nodes),
        ("nodeTaints", "taints, nodeTaintsPolicy Ignore", ~tolerated_nodes),
    ]
    for policy, cause, node_mask in exclusions:
        if policy not in honored_policies and (hard_counts.eligible & node_mask).any():
            names = _format_node_names(hard_counts.eligible & node_mask, cluster)
            yield f"Counted for skew but unusable by the pod: {names} ({cause})."


def _format_node_names(node_mask: Mask, cluster: ClusterState) -> str:
    return format_names(sorted(cluster.nodes.names[row] for row in np.flatnonzero(node_mask)))


def soft_constraint_tables(state: SpreadScoreState, pod: PodRecord, cluster: ClusterState) -> Iterator[Background]:
    """Tabulate what each domain adds to the raw score for ScheduleAnyway constraints. Lower is better."""
    ignored_nodes_text = _format_node_names(state.ignored_nodes, cluster) if state.ignored_nodes.any() else ""
    for soft_counts in state.counts:
        constraint = soft_counts.constraint
        column = constraint.column
        count_by_domain = dict(zip(column.codes.tolist(), soft_counts.counts.tolist(), strict=True))
        rows = [
            (column.values[domain_code], count, round(count * soft_counts.weight + constraint.max_skew - 1, 2))
            for domain_code, count in count_by_domain.items()
            if domain_code >= 0
        ]
        notes = [
            f"Adds pods x {soft_counts.weight:.3f} + {constraint.max_skew - 1} "
            "(ln(domains of feasible nodes + 2), maxSkew - 1); "
            "the sum is rounded, and the lowest scores 100.",
            *_selector_notes(constraint),
            *_default_notes(pod),
        ]
        if ignored_nodes_text:
            notes.append(f"Score 0: {ignored_nodes_text} (missing a topology label).")
        yield Background(
            plugin=PLUGIN_NAME,
            phase=BackgroundPhase.SCORE,
            title=f"{_constraint_title(constraint, pod)}, ScheduleAnyway",
            columns=("domain", "pods", "adds"),
            rows=tuple(sorted(rows, key=lambda row: (row[1], row[0]))),
            notes=tuple(notes),
        )


def spread_score_gap(state: SpreadScoreState, row: int, other_row: int, cluster: ClusterState) -> str:
    """Compare the matching pod counts behind two nodes' scores."""
    node_names = cluster.nodes.names
    gap_phrases: list[str] = []
    for soft_counts in state.counts:
        domain_codes = soft_counts.constraint.column.codes
        unlabeled_nodes = [node_names[node_row] for node_row in (row, other_row) if domain_codes[node_row] < 0]
        if unlabeled_nodes:
            gap_phrases.append(f"{' and '.join(unlabeled_nodes)} without label {soft_counts.constraint.topology_key}")
        elif soft_counts.counts[row] != soft_counts.counts[other_row]:
            row_text = _describe_domain_count(soft_counts, row, node_names[row])
            other_text = _describe_domain_count(soft_counts, other_row, node_names[other_row])
            gap_phrases.append(f"{row_text} matching {selector_text(soft_counts.constraint.selector)}, {other_text}")
    return "; ".join(gap_phrases)


def _describe_domain_count(soft_counts: SoftConstraintCounts, row: int, node_name: str) -> str:
    column = soft_counts.constraint.column
    domain = column.values[int(column.codes[row])]
    domain_text = node_name if domain == node_name else f"{domain} ({node_name})"
    return f"{domain_text} has {plural(int(soft_counts.counts[row]), 'pod')}"
