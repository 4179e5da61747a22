"""Explain topology spread results: pods per domain, eligible nodes and skew."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import numpy as np

from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.rows import Rows
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.cause import Cause, CauseCode
from kschedctl.framework.status import Background, BackgroundOf, Cell, Detail
from kschedctl.objects.phrases import and_more, names_text, plural
from kschedctl.plugins.explanations.one_row import only
from kschedctl.plugins.explanations.wording import selector_text
from kschedctl.plugins.node_affinity import required_node_mask
from kschedctl.plugins.spread_constraints import SpreadConstraint
from kschedctl.plugins.spread_counts import (
    PLUGIN,
    REASON_LABEL,
    REASON_SKEW,
    HardCounts,
    Mask,
    SoftCounts,
    SoftState,
    SpreadRowCounts,
)

_HOLDERS = 2
"""How many of the emptiest domains to name."""


def spread_details(state: Sequence[HardCounts], rows: Rows, row: int) -> Iterator[Detail]:
    """Yield each DoNotSchedule constraint that a row violates."""
    one = only(rows, row)
    changed: SpreadRowCounts | None = one.row_states.get(PLUGIN)
    for i, hard in enumerate(state):
        constraint = hard.constraint
        code = int(one.column(constraint.column.codes)[0])
        if code < 0:
            text = f"Missing node label {constraint.key}, required by topology spread"
            yield Detail(
                PLUGIN, REASON_LABEL, text, text, cause=Cause(CauseCode.SPREAD_LABEL, constraint.key)
            )
            continue
        delta = None if changed is None else changed.deltas[:, i]
        skew = int(hard.skew(one, delta)[0])
        if skew > constraint.max_skew:
            count = int(hard.counts[code]) + (0 if delta is None else int(delta[0]))
            yield _skew_detail(hard, code, count, skew)


def _skew_detail(hard: HardCounts, code: int, count: int, skew: int) -> Detail:
    constraint = hard.constraint
    least = count + hard.own - skew
    here = f"{constraint.column.values[code]} has {_pods(count, constraint)}"
    then = "skew would be" if hard.own else "this pod is not counted, but skew is already"
    subject = f"Topology spread over {constraint.key} exceeds maxSkew {constraint.max_skew}"
    return Detail(
        plugin=PLUGIN,
        reason=REASON_SKEW,
        cause=Cause(
            CauseCode.SPREAD_MIN_DOMAINS if _needs_domain(hard) else CauseCode.SPREAD_SKEW, constraint.key
        ),
        subject=subject,
        text=f"{subject}: {here}, {_least(hard, least)}, {then} {skew}",
    )


def _needs_domain(hard: HardCounts) -> bool:
    """Check whether minDomains rules out even the emptiest domain."""
    if _too_few(hard) is None or not hard.present.any():
        return False
    return int(hard.counts[hard.present].min()) + hard.own > hard.constraint.max_skew


def _pods(count: int, constraint: SpreadConstraint) -> str:
    return f"{plural(count, 'pod')} matching {selector_text(constraint.selector)}"


def _least(hard: HardCounts, least: int) -> str:
    if (few := _too_few(hard)) is not None:
        return f"compared with 0 in a missing domain ({few})"
    return f"compared with {least} in {_holders(hard, least) or 'the emptiest domain'}"


def _minimum_note(hard: HardCounts, barred: Mask) -> str:
    """Name the emptiest domain, and say if the pod cannot use it (a common inclusion policy mistake)."""
    if (few := _too_few(hard)) is not None:
        return f"Missing domains count as empty ({few})"
    least = hard.minimum
    codes = hard.constraint.column.codes
    holders = hard.eligible & np.append(hard.counts == least, False)[codes]
    closed = ", which the pod cannot use" if barred[holders].all() else ""
    return f"The emptiest domain has {plural(least, 'matching pod')} ({_holders(hard, least)}{closed})"


def _too_few(hard: HardCounts) -> str | None:
    """Explain a minimum of 0 that is forced by minDomains."""
    domains, wanted = int(hard.present.sum()), max(hard.constraint.min_domains, 1)
    return f"minDomains is {wanted}, but nodes exist in {domains}" if domains < wanted else None


def _holders(hard: HardCounts, least: int) -> str:
    """Name a few of the domains that have `least` pods."""
    codes = np.flatnonzero(hard.present & (hard.counts == least))
    return and_more([hard.constraint.column.values[code] for code in codes[:_HOLDERS]], len(codes))


def hard_background(hard: HardCounts, pod: PodRecord, cluster: ClusterState, tolerated: Mask) -> Background:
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
        skew = count + hard.own - minimum
        rows.append((domain, count, nodes, bool(hard.present[code]), skew, skew <= constraint.max_skew))
    rows.sort(key=lambda row: (not row[3], row[1], row[0]))
    barred = ~tolerated | ~required_node_mask(pod.pod.spec, cluster)
    return Background(
        plugin=PLUGIN,
        asked=BackgroundOf.FILTER,
        title=f"{_subject(constraint, pod)}, maxSkew {constraint.max_skew}",
        columns=("domain", "pods", "nodes", "counted", "skew", "fits"),
        rows=tuple(rows),
        notes=(
            *([f"{_minimum_note(hard, barred)}; {_own(hard)}."] if hard.present.any() else []),
            *_selector_notes(constraint),
            *_let_in(hard, pod, cluster, tolerated),
            *_left_out(hard, pod, cluster, tolerated),
            *_default_notes(pod),
        ),
    )


def _subject(constraint: SpreadConstraint, pod: PodRecord) -> str:
    return f"Topology spread of {selector_text(constraint.selector)} in {pod.namespace} over {constraint.key}"


def _own(hard: HardCounts) -> str:
    return (
        "this pod would add 1 to its domain's count"
        if hard.own
        else "this pod does not match the selector and adds nothing"
    )


def _selector_notes(constraint: SpreadConstraint) -> Iterator[str]:
    if constraint.counts_nothing:
        yield "The selector is empty: kube-scheduler counts no running pod for it."
    elif constraint.selector.everything:
        yield "The selector is empty: kube-scheduler counts every pod in the namespace."


def _default_notes(pod: PodRecord) -> Iterator[str]:
    if not pod.pod.spec.topology_spread_constraints:
        yield "This is a default constraint. Its selector comes from the pod's Services and controller."


def _left_out(hard: HardCounts, pod: PodRecord, cluster: ClusterState, tolerated: Mask) -> Iterator[str]:
    """List the nodes that are not counted, each under its first cause."""
    constraint = hard.constraint
    rest = ~hard.eligible
    causes = [
        ("no label " + constraint.key, constraint.column.codes < 0),
        ("lacks the key of another hard constraint", ~hard.labelled),
    ]
    if "nodeAffinity" in constraint.honors:
        causes.append(
            (
                "the pod's node selector or affinity, nodeAffinityPolicy Honor",
                ~required_node_mask(pod.pod.spec, cluster),
            )
        )
    if "nodeTaints" in constraint.honors:
        causes.append(("taints that the pod does not tolerate, nodeTaintsPolicy Honor", ~tolerated))
    for cause, mask in causes:
        if (rest & mask).any():
            yield f"Not counted for skew: {_nodes(rest & mask, cluster)} ({cause})."
        rest = rest & ~mask


def _let_in(hard: HardCounts, pod: PodRecord, cluster: ClusterState, tolerated: Mask) -> Iterator[str]:
    """List the nodes that the pod cannot use but that count because of an Ignore policy."""
    honors = hard.constraint.honors
    barred = [
        (
            "nodeAffinity",
            "its node selector or affinity, nodeAffinityPolicy Ignore",
            ~required_node_mask(pod.pod.spec, cluster),
        ),
        ("nodeTaints", "taints, nodeTaintsPolicy Ignore", ~tolerated),
    ]
    for policy, cause, mask in barred:
        if policy not in honors and (hard.eligible & mask).any():
            yield f"Counted for skew but unusable by the pod: {_nodes(hard.eligible & mask, cluster)} ({cause})."


def _nodes(mask: Mask, cluster: ClusterState) -> str:
    return names_text(sorted(cluster.nodes.names[row] for row in np.flatnonzero(mask)))


def soft_backgrounds(state: SoftState, pod: PodRecord, cluster: ClusterState) -> Iterator[Background]:
    """Tabulate what each domain adds to the raw score for ScheduleAnyway constraints. Lower is better."""
    ignored = _nodes(state.ignored, cluster) if state.ignored.any() else ""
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
            plugin=PLUGIN,
            asked=BackgroundOf.SCORE,
            title=f"{_subject(constraint, pod)}, ScheduleAnyway",
            columns=("domain", "pods", "adds"),
            rows=tuple(sorted(rows, key=lambda row: (row[1], row[0]))),
            notes=tuple(notes),
        )


def spread_gap(state: SoftState, row: int, other: int, cluster: ClusterState) -> str:
    """Compare the matching pod counts behind two nodes' scores."""
    names = cluster.nodes.names
    parts: list[str] = []
    for soft in state.counts:
        codes = soft.constraint.column.codes
        lacking = [names[r] for r in (row, other) if codes[r] < 0]
        if lacking:
            parts.append(f"{' and '.join(lacking)} without label {soft.constraint.key}")
        elif soft.counts[row] != soft.counts[other]:
            own, rival = (_count_at(soft, r, names[r]) for r in (row, other))
            parts.append(f"{own} matching {selector_text(soft.constraint.selector)}, {rival}")
    return "; ".join(parts)


def _count_at(soft: SoftCounts, row: int, name: str) -> str:
    column = soft.constraint.column
    domain = column.values[int(column.codes[row])]
    where = name if domain == name else f"{domain} ({name})"
    return f"{where} has {plural(int(soft.counts[row]), 'pod')}"
