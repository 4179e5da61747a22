"""Build the savings report from the plans of its steps."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from kschedctl.objects.text.phrases import as_sentence, plural
from kschedctl.reports.consolidation.margins import lost_margin_sentences
from kschedctl.reports.consolidation.model import Consolidation
from kschedctl.reports.consolidation.pools import pool_changes
from kschedctl.reports.consolidation.subject import fails_with_all_nodes
from kschedctl.reports.plan.bill import Bill
from kschedctl.reports.plan.chained import merged_cluster
from kschedctl.reports.plan.model import NodePlan, PoolOption
from kschedctl.reports.savings.model import NodeToRemove, PoolAtLimit, Savings, SavingStep


def savings_report(
    moves: Sequence[NodePlan],
    removals: Consolidation,
    why_same_type: Mapping[str, str],
    bill: Bill,
    *,
    changes: Sequence[str],
    failing_pools: Sequence[str],
    is_resized: bool,
) -> Savings:
    """Build the report. `bill` is today's, and `removals` is the search that follows the `moves`."""
    steps = list(map(_move_step, moves))
    clusters = [move.cluster for move in moves]
    removes_nodes = removals.is_found and removals.verdict != "no"
    if removes_nodes:
        steps.append(_removal_step(removals))
    if removes_nodes or not moves:  # the findings of a step that is not taken have no say
        clusters.append(removals.cluster)
    if is_resized and steps:
        steps.insert(0, SavingStep(action="right-size", verdict=steps[0].verdict, monthly_bill=0))
    has_failed = not steps and fails_with_all_nodes(removals)
    return Savings(
        blocked_workloads=removals.blocked_workloads if has_failed else [],
        scheduler=removals.scheduler,
        cluster=merged_cluster(clusters),
        changes=list(changes),
        catalogue=removals.catalogue or "",
        headroom=removals.headroom,
        survives=removals.survives,
        steps=list(_with_bills(steps, bill)),
        bill=bill.changed_by(-sum(step.saving for step in steps)),
        pools=list(_pools(moves, removals, why_same_type)),
        failing_pools=list(failing_pools),
        failed_plan=replace(removals, fragmentation=None) if has_failed else None,
        set_aside=moves[0].set_aside if moves else removals.set_aside,
    )


def rival_text(rival: PoolOption | None) -> str:
    """Say why a pool does not move to the other type that came closest."""
    if rival is None:
        return "no cheaper type"
    if rival.obstacle:
        return rival.obstacle.reason
    if not rival.fits:
        return f"{rival.node_type} does not fit ({rival.limited_by})"
    nodes = plural(rival.count, f"{rival.node_type} node")
    return f"{nodes} would be a risk ({rival.uncertain})" if rival.uncertain else f"{nodes} would save nothing"


def _move_step(move: NodePlan) -> SavingStep:
    pool = move.replacement
    assert pool is not None
    best = pool.options[0]
    return SavingStep(
        action="replace-pool",
        verdict=move.verdict,
        pool=pool.pool,
        types_before=pool.types_before,
        node_type=best.node_type,
        count=best.count,
        add=[replace(added, pool=pool.pool) for added in move.nodes],
        remove=[NodeToRemove(name=name, pool=pool.pool, round=1) for name in pool.removed],
        moved=pool.moved,
        saving=round((pool.cost_before or 0) - (best.cost or 0), 6),
        monthly_bill=0,
        gives_up=list(map(as_sentence, pool.gives_up)),
    )


def _removal_step(removals: Consolidation) -> SavingStep:
    return SavingStep(
        action="remove-nodes",
        verdict=removals.verdict,
        remove=[NodeToRemove(name=node.name, pool=node.pool, round=node.round) for node in removals.nodes],
        moved=removals.moved,
        saving=round(removals.cost - removals.cost_after, 6),
        monthly_bill=0,
        gives_up=list(lost_margin_sentences(removals)),
    )


def _with_bills(steps: Sequence[SavingStep], bill: Bill) -> Iterator[SavingStep]:
    for step in steps:
        before, bill = bill, bill.changed_by(-step.saving)
        yield replace(step, monthly_saving=before.monthly_after - bill.monthly_after, monthly_bill=bill.monthly_after)


def _pools(
    moves: Sequence[NodePlan], removals: Consolidation, why_same_type: Mapping[str, str]
) -> Iterator[PoolAtLimit]:
    for move in moves:
        assert move.replacement is not None
        best = move.replacement.options[0]
        limit = f"needs all its nodes ({best.limited_by})" if best.limited_by else ""
        yield PoolAtLimit(pool=move.replacement.pool, why_same_type="", why_not_fewer=limit)
    limits = {pool.name: str(pool.limit) for pool in pool_changes(removals, max_detailed=0)}
    for pool, reason in why_same_type.items():
        yield PoolAtLimit(pool=pool, why_same_type=reason, why_not_fewer=limits.get(pool, ""))
