"""Explain topology spread results: pods per domain, eligible nodes and skew."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import numpy as np

from kschedctl.objects.phrases import format_names, join_with_remainder, plural
from kschedctl.scheduler.cache.arrays import Mask
from kschedctl.scheduler.cache.node_rows import Rows
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.scheduler.framework.status import Background, BackgroundPhase, Cell, Detail
from kschedctl.scheduler.plugins.explanations.formatting import selector_text
from kschedctl.scheduler.plugins.explanations.single_row import select_row
from kschedctl.scheduler.plugins.node_affinity import required_node_mask
from kschedctl.scheduler.plugins.spread_constraints import SpreadConstraint
from kschedctl.scheduler.plugins.spread_counts import (
    PLUGIN_NAME,
    REASON_MISSING_LABEL,
    REASON_SKEW,
    HardConstraintCounts,
    SoftConstraintCounts,
    SpreadRowCounts,
    SpreadScoreState,
)

_MAX_NAMED_DOMAINS = 2
"""How many of the emptiest domains to name."""


def spread_details(state: Sequence[HardConstraintCounts], rows: Rows, row: int) -> Iterator[Detail]:
    """Yield each DoNotSchedule constraint that a row violates."""
    single_row = select_row(rows, row)
    row_counts: SpreadRowCounts | None = single_row.row_states.get(PLUGIN_NAME)
    for i, hard in enumerate(state):
        constraint = hard.constraint
        code = int(single_row.column(constraint.column.codes)[0])
        if code < 0:
            text = f"Missing node label {constraint.topology_key}, required by topology spread"
            yield Detail(
                PLUGIN_NAME,
                REASON_MISSING_LABEL,
                text,
                text,
                cause=Cause(CauseCode.SPREAD_LABEL, constraint.topology_key),
            )
            continue
        delta = None if row_counts is None else row_counts.deltas[:, i]
        skew = int(hard.skew(single_row, delta)[0])
        if skew > constraint.max_skew:
            count = int(hard.counts[code]) + (0 if delta is None else int(delta[0]))
            yield _skew_detail(hard, code, count, skew)


def _skew_detail(hard: HardConstraintCounts, code: int, count: int, skew: int) -> Detail:
    constraint = hard.constraint
    min_count = count + hard.self_match - skew
    domain_text = f"{constraint.column.values[code]} has {_format_matching_pods(count, constraint)}"
    skew_phrase = "skew would be" if hard.self_match else "this pod is not counted, but skew is already"
    subject = f"Topology spread over {constraint.topology_key} exceeds maxSkew {constraint.max_skew}"
    return Detail(
        plugin=PLUGIN_NAME,
        reason=REASON_SKEW,
        cause=Cause(
            CauseCode.SPREAD_MIN_DOMAINS if _is_blocked_by_min_domains(hard) else CauseCode.SPREAD_SKEW,
            constraint.topology_key,
        ),
        subject=subject,
        text=f"{subject}: {domain_text}, {_describe_minimum(hard, min_count)}, {skew_phrase} {skew}",
    )


def _is_blocked_by_min_domains(hard: HardConstraintCounts) -> bool:
    """Check whether minDomains rules out even the emptiest domain."""
    if _min_domains_shortfall(hard) is None or not hard.eligible_domains.any():
        return False
    return int(hard.counts[hard.eligible_domains].min()) + hard.self_match > hard.constraint.max_skew


def _format_matching_pods(count: int, constraint: SpreadConstraint) -> str:
    return f"{plural(count, 'pod')} matching {selector_text(constraint.selector)}"


def _describe_minimum(hard: HardConstraintCounts, min_count: int) -> str:
    if (shortfall := _min_domains_shortfall(hard)) is not None:
        return f"compared with 0 in a missing domain ({shortfall})"
    return (
        f"compared with {min_count} in {_format_domains_with_count(hard, min_count) or 'the emptiest domain'}"
    )


def _minimum_note(hard: HardConstraintCounts, unusable: Mask) -> str:
    """Name the emptiest domain, and say if the pod cannot use it (a common inclusion policy mistake)."""
    if (shortfall := _min_domains_shortfall(hard)) is not None:
        return f"Missing domains count as empty ({shortfall})"
    min_count = hard.minimum
    codes = hard.constraint.column.codes
    emptiest_nodes = hard.eligible & np.append(hard.counts == min_count, False)[codes]
    unusable_suffix = ", which the pod cannot use" if unusable[emptiest_nodes].all() else ""
    return (
        f"The emptiest domain has {plural(min_count, 'matching pod')} "
        f"({_format_domains_with_count(hard, min_count)}{unusable_suffix})"
    )


def _min_domains_shortfall(hard: HardConstraintCounts) -> str | None:
    """Explain a minimum of 0 that is forced by minDomains."""
    domains, min_domains = int(hard.eligible_domains.sum()), max(hard.constraint.min_domains, 1)
    return f"minDomains is {min_domains}, but nodes exist in {domains}" if domains < min_domains else None


def _format_domains_with_count(hard: HardConstraintCounts, pod_count: int) -> str:
    """Name a few of the domains that have `pod_count` pods."""
    codes = np.flatnonzero(hard.eligible_domains & (hard.counts == pod_count))
    return join_with_remainder(
        [hard.constraint.column.values[code] for code in codes[:_MAX_NAMED_DOMAINS]], len(codes)
    )


def hard_constraint_table(
    hard: HardConstraintCounts, pod: PodRecord, cluster: ClusterState, tolerated: Mask
) -> Background:
    """Tabulate a DoNotSchedule constraint's domains, emptiest first.

    `tolerated` is bool (N,): the nodes whose NoSchedule and NoExecute taints the pod tolerates.
    """
    constraint = hard.constraint
    column = constraint.column
    eligible = np.bincount(column.codes[hard.eligible], minlength=len(column.values))
    minimum = hard.minimum
    rows: list[tuple[Cell, ...]] = []
    for code, (domain, count, nodes) in enumerate(
        zip(column.values, hard.counts.tolist(), eligible.tolist(), strict=True)
    ):
        skew = count + hard.self_match - minimum
        rows.append(
            (domain, count, nodes, bool(hard.eligible_domains[code]), skew, skew <= constraint.max_skew)
        )
    rows.sort(key=lambda row: (not row[3], row[1], row[0]))
    unusable = ~tolerated | ~required_node_mask(pod.pod.spec, cluster)
    return Background(
        plugin=PLUGIN_NAME,
        phase=BackgroundPhase.FILTER,
        title=f"{_constraint_title(constraint, pod)}, maxSkew {constraint.max_skew}",
        columns=("domain", "pods", "nodes", "counted", "skew", "fits"),
        rows=tuple(rows),
        notes=(
            *(
                [f"{_minimum_note(hard, unusable)}; {_self_match_note(hard)}."]
                if hard.eligible_domains.any()
                else []
            ),
            *_selector_notes(constraint),
            *_unusable_counted_node_notes(hard, pod, cluster, tolerated),
            *_excluded_node_notes(hard, pod, cluster, tolerated),
            *_default_notes(pod),
        ),
    )


def _constraint_title(constraint: SpreadConstraint, pod: PodRecord) -> str:
    return f"Topology spread of {selector_text(constraint.selector)} in {pod.namespace} over {constraint.topology_key}"


def _self_match_note(hard: HardConstraintCounts) -> str:
    return (
        "this pod would add 1 to its domain's count"
        if hard.self_match
        else "this pod does not match the selector and adds nothing"
    )


def _selector_notes(constraint: SpreadConstraint) -> Iterator[str]:
    if constraint.counts_nothing:
        yield "The selector is empty: kube-scheduler counts no running pod for it."
    elif constraint.selector.matches_everything:
        yield "The selector is empty: kube-scheduler counts every pod in the namespace."


def _default_notes(pod: PodRecord) -> Iterator[str]:
    if not pod.pod.spec.topology_spread_constraints:
        yield "This is a default constraint. Its selector comes from the pod's Services and controller."


def _excluded_node_notes(
    hard: HardConstraintCounts, pod: PodRecord, cluster: ClusterState, tolerated: Mask
) -> Iterator[str]:
    """List the nodes that are not counted, each under its first cause."""
    constraint = hard.constraint
    unreported = ~hard.eligible
    causes = [
        ("no label " + constraint.topology_key, constraint.column.codes < 0),
        ("lacks the key of another hard constraint", ~hard.has_all_keys),
    ]
    if "nodeAffinity" in constraint.honored_policies:
        causes.append(
            (
                "the pod's node selector or affinity, nodeAffinityPolicy Honor",
                ~required_node_mask(pod.pod.spec, cluster),
            )
        )
    if "nodeTaints" in constraint.honored_policies:
        causes.append(("taints that the pod does not tolerate, nodeTaintsPolicy Honor", ~tolerated))
    for cause, mask in causes:
        if (unreported & mask).any():
            yield f"Not counted for skew: {_format_node_names(unreported & mask, cluster)} ({cause})."
        unreported = unreported & ~mask


def _unusable_counted_node_notes(
    hard: HardConstraintCounts, pod: PodRecord, cluster: ClusterState, tolerated: Mask
) -> Iterator[str]:
    """List the nodes that the pod cannot use but that count because of an Ignore policy."""
    honors = hard.constraint.honored_policies
    exclusions = [
        (
            "nodeAffinity",
            "its node selector or affinity, nodeAffinityPolicy Ignore",
            ~required_node_mask(pod.pod.spec, cluster),
        ),
        ("nodeTaints", "taints, nodeTaintsPolicy Ignore", ~tolerated),
    ]
    for policy, cause, mask in exclusions:
        if policy not in honors and (hard.eligible & mask).any():
            yield (
                "Counted for skew but unusable by the pod: "
                f"{_format_node_names(hard.eligible & mask, cluster)} ({cause})."
            )


def _format_node_names(mask: Mask, cluster: ClusterState) -> str:
    return format_names(sorted(cluster.nodes.names[row] for row in np.flatnonzero(mask)))


def soft_constraint_tables(
    state: SpreadScoreState, pod: PodRecord, cluster: ClusterState
) -> Iterator[Background]:
    """Tabulate what each domain adds to the raw score for ScheduleAnyway constraints. Lower is better."""
    ignored = _format_node_names(state.ignored_nodes, cluster) if state.ignored_nodes.any() else ""
    for soft in state.counts:
        constraint = soft.constraint
        column = constraint.column
        by_code = dict(zip(column.codes.tolist(), soft.counts.tolist(), strict=True))
        rows = [
            (column.values[code], count, round(count * soft.weight + constraint.max_skew - 1, 2))
            for code, count in by_code.items()
            if code >= 0
        ]
        notes = [
            f"Adds pods x {soft.weight:.3f} + {constraint.max_skew - 1} "
            "(ln(domains of feasible nodes + 2), maxSkew - 1); "
            "the sum is rounded, and the lowest scores 100.",
            *_selector_notes(constraint),
            *_default_notes(pod),
        ]
        if ignored:
            notes.append(f"Score 0: {ignored} (missing a topology label).")
        yield Background(
            plugin=PLUGIN_NAME,
            phase=BackgroundPhase.SCORE,
            title=f"{_constraint_title(constraint, pod)}, ScheduleAnyway",
            columns=("domain", "pods", "adds"),
            rows=tuple(sorted(rows, key=lambda row: (row[1], row[0]))),
            notes=tuple(notes),
        )


def spread_score_gap(state: SpreadScoreState, row: int, other: int, cluster: ClusterState) -> str:
    """Compare the matching pod counts behind two nodes' scores."""
    names = cluster.nodes.names
    parts: list[str] = []
    for soft in state.counts:
        codes = soft.constraint.column.codes
        unlabeled_nodes = [names[r] for r in (row, other) if codes[r] < 0]
        if unlabeled_nodes:
            parts.append(f"{' and '.join(unlabeled_nodes)} without label {soft.constraint.topology_key}")
        elif soft.counts[row] != soft.counts[other]:
            row_text, other_text = (_describe_domain_count(soft, r, names[r]) for r in (row, other))
            parts.append(f"{row_text} matching {selector_text(soft.constraint.selector)}, {other_text}")
    return "; ".join(parts)


def _describe_domain_count(soft: SoftConstraintCounts, row: int, name: str) -> str:
    column = soft.constraint.column
    domain = column.values[int(column.codes[row])]
    domain_text = name if domain == name else f"{domain} ({name})"
    return f"{domain_text} has {plural(int(soft.counts[row]), 'pod')}"
