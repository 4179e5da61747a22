"""Result tables with one row per benchmark and one column per size."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from tests.benchmarks.results import Figure, speed_ups


def figure_table(figures: Sequence[Figure]) -> str:
    """Format all results as a Markdown table, with sizes side by side."""
    sizes = sorted({figure.nodes for figure in figures})
    by_name: dict[tuple[str, str], dict[int, float]] = {}
    for figure in figures:
        by_name.setdefault((figure.benchmark, figure.unit), {})[figure.nodes] = figure.value
    rows = [
        [name, unit, *(number(values[size]) if size in values else "" for size in sizes)]
        for (name, unit), values in by_name.items()
    ]
    titles = [f"{size:,} nodes" if size else "any" for size in sizes]
    return markdown(["benchmark", "unit", *titles], rows)


def comparison_table(now: Sequence[Figure], earlier: Sequence[Figure]) -> str:
    """Format improvement factors as a Markdown table. Above 1 is better than before."""
    rows = [
        [
            figure.benchmark,
            f"{figure.nodes:,}" if figure.nodes else "",
            number(figure.value),
            figure.unit,
            f"{up:.2f}x",
        ]
        for figure, up in speed_ups(now, earlier)
    ]
    return markdown(["benchmark", "nodes", "now", "unit", "improvement"], rows)


def number(value: float) -> str:
    """Format a value with about three significant digits."""
    if value >= 100:
        return f"{value:,.0f}"
    return f"{value:.1f}" if value >= 10 else f"{value:.2f}"


def markdown(titles: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Format a Markdown table with padded columns, so that it is readable as plain text."""
    cells = [list(titles), *map(list, rows)]
    widths = [max(len(row[i]) for row in cells) for i in range(len(titles))]
    lines = ["| " + " | ".join(c.ljust(w) for c, w in zip(row, widths, strict=True)) + " |" for row in cells]
    lines.insert(1, "|" + "|".join("-" * (width + 2) for width in widths) + "|")
    return "\n".join(lines)
