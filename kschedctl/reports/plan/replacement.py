"""Word the plan for a pool's node type and size."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.objects.phrases import format_names, plural
from kschedctl.reports.document import CAUSE_LABEL, GIVES_UP_LABEL, Block, FactList, Headline, KeyFigure, wide_only
from kschedctl.reports.follow_up import follow_up_command
from kschedctl.reports.plan.model import NodePlan, PoolOption, PoolReplacement
from kschedctl.reports.prices import format_price
from kschedctl.reports.suggest.sentences import question_rows
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import capitalized


def action_text(pool: PoolReplacement) -> str:
    """Say what to do with the pool."""
    best = pool.options[0]
    target = _nodes_text(best.count, best.node_type)
    if not pool.removed and best.count == sum(pool.types_before.values()):
        return f"Keep pool {pool.pool} at {target}"
    keeps_type = not best.node_type or list(pool.types_before) == [best.node_type]
    return f"{'Resize' if keeps_type else 'Move'} pool {pool.pool} to {target}"


def headline(report: NodePlan, pool: PoolReplacement) -> Headline:
    """State the best option and its cost, or that there is none."""
    best = pool.options[0]
    target = _nodes_text(best.count, best.node_type)
    if report.simulated_answer() == "undecided":
        return Headline(Tone.MIXED, f"Cannot determine whether pool {pool.pool} fits on {target}")
    if report.possible:
        return Headline(Tone.YES, action_text(pool) + _saving_text(pool.cost_before, best.cost))
    if best.fits:
        return Headline(Tone.NO, f"Pool {pool.pool} on {target} exceeds the cost limit")
    if pool.options[1:]:
        return Headline(Tone.NO, f"None of {len(pool.options)} node types for pool {pool.pool} fits all pods")
    if pool.searched:
        return Headline(Tone.NO, f"No plan found for pool {pool.pool} on {best.node_type or 'its node type'}")
    return Headline(Tone.NO, f"Pool {pool.pool} does not fit on {target}")


def key_figures(pool: PoolReplacement) -> list[KeyFigure]:
    """Sum up the nodes and their cost, before and after."""
    best = pool.options[0]
    costs = {"Cost per hour today": pool.cost_before, "Cost per hour after": best.cost}
    return [
        KeyFigure("Nodes today", str(sum(pool.types_before.values()))),
        KeyFigure("Nodes after", str(best.count)),
        *(KeyFigure(title, format_price(cost)) for title, cost in costs.items() if cost is not None),
        KeyFigure("Pods moved", str(pool.moved)),
    ]


def fact_rows(report: NodePlan, pool: PoolReplacement) -> Iterator[tuple[str, str]]:
    """Yield why there is no plan, or else what the plan does."""
    best = pool.options[0]
    if report.simulated_answer() == "no":
        yield from _failure_rows(report, pool)
    today = " and ".join(_nodes_text(count, node_type) for node_type, count in pool.types_before.items())
    yield "today", today + _cost_text(pool.cost_before)
    yield "after" if report.possible else "tried", _nodes_text(best.count, best.node_type) + _cost_text(best.cost)
    if len(pool.zones) > 1:
        yield "zones", ", ".join(f"{count} in {zone}" for zone, count in pool.zones.items())
    if report.verdict == "no" or not report.possible:
        return
    if best.limited_by and not pool.options[1:]:
        yield "limited by", best.limited_by
    yield from ((GIVES_UP_LABEL, margin) for margin in pool.gives_up)
    if pool.removed:
        is_whole = len(pool.removed) == sum(pool.types_before.values())
        nodes = "the old nodes" if is_whole else format_names(pool.removed, 4)
        first = "Add the new nodes, cordon" if report.nodes else "Cordon"
        others = [change for change in report.changes if not change.startswith("replace-pool")]
        rollouts = f"roll out the other changes ({format_names(others)}), " if others else ""
        yield "steps", f"{first} {nodes}, {rollouts}then drain and delete one node at a time"
        elsewhere = f", {pool.moved_elsewhere} of them to other pools" if pool.moved_elsewhere else ""
        yield "moves", plural(pool.moved, "pod") + " by eviction" * bool(others) + elsewhere


def comparison_blocks(pool: PoolReplacement) -> Iterator[Block]:
    """Yield one row for each node type, if there are several."""
    has_prices = any(option.cost is not None for option in pool.options)
    notes = [] if has_prices else ["No prices given: ranked by total cpu and memory"]
    if any(option.estimated for option in pool.options):
        notes.append("* Allocatable is estimated")
    if pool.options[1:]:
        columns = [Column("node type", CellKind.NAME), Column("nodes", CellKind.NUMBER)]
        columns += [Column("hourly", CellKind.NUMBER)] if has_prices else []
        columns += [Column("change", CellKind.NUMBER)] if pool.cost_before else []
        rows = [_option_row(option, pool, has_prices=has_prices) for option in pool.options]
        yield Table(
            [*columns, Column("limited by")], rows, row_noun="node type", is_essential=True, min_rows=8, notes=notes
        )
    if pool.not_compared:
        text = f"{format_names(pool.not_compared, 3)}: not offered in the pool's zones, or beyond --trials"
        yield FactList.from_pairs([("not tried", text)])
    limits = (
        f"With {_nodes_text(option.count - option.fits, option.node_type)}, {option.reason}"
        for option in pool.options
        if option.reason and pool.searched
    )
    yield wide_only(FactList.from_pairs(("limit", text) for text in limits))


def _failure_rows(report: NodePlan, pool: PoolReplacement) -> Iterator[tuple[str, str]]:
    if report.blocker:
        yield CAUSE_LABEL, capitalized(report.blocker)
    if pool.options[0].fits:
        yield CAUSE_LABEL, f"It costs more than {format_price(report.max_cost or 0)} per hour"
        yield "next step", "Raise --max-cost, or add cheaper node types to the catalog"
    elif rows := question_rows(report.fixes_for_question):
        yield from rows
    elif pool.options[1:]:
        yield "next step", f"If these pods can use pool {pool.pool}, add a node type that suits them to the catalog"
    else:
        command = follow_up_command(["plan", "--replace-pool", pool.pool], report.cluster, has_changes=True)
        yield "next step", f"Compare other node types and counts: {command}"


def _option_row(option: PoolOption, pool: PoolReplacement, *, has_prices: bool) -> Row:
    cost = option.cost if option.fits else None
    cells: list[str | int] = [option.node_type + "*" * bool(option.estimated), option.count if option.fits else "-"]
    if has_prices:
        cells.append("-" if cost is None else format_price(cost))
    if pool.cost_before:
        cells.append("-" if cost is None else f"{cost / pool.cost_before - 1:+.0%}")
    limit = option.limited_by if option.fits else f"no fit: {option.limited_by}"
    return Row([*cells, "; ".join(filter(None, (limit, option.uncertain)))])


def _nodes_text(count: int, node_type: str) -> str:
    return plural(count, f"{node_type} node".strip())


def _cost_text(cost: float | None) -> str:
    return "" if cost is None else f", {format_price(cost)} per hour"


def _saving_text(before: float | None, after: float | None) -> str:
    if before is None or after is None or before == after:
        return ""
    return f", for {format_price(abs(after - before))} {'more' if after > before else 'less'} per hour"
