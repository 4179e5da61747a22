"""Horizontal bar charts."""

from __future__ import annotations

from collections.abc import Sequence
from types import MappingProxyType
from typing import Final

from kschedctl.reports.charts import BarChart, StackedBars
from kschedctl.reports.tone import Tone
from kschedctl.writers.html.elements import Markup, element
from kschedctl.writers.html.figures.axes import ticks, x_axis
from kschedctl.writers.html.figures.legend import legend_line

_NEUTRAL_COLORS: Final = (5, 9, 4, 6, 7, 3, 11, 8, 10, 1)
_COLOR_BY_TONE: Final = MappingProxyType({Tone.YES: 0, Tone.NO: 2, Tone.MIXED: 6, Tone.PLAIN: 8})


def stacked_bars(chart: StackedBars) -> Markup:
    """Render stacked bars on a shared axis."""
    axis_max = max((sum(parts) for _, parts in chart.bars), default=0) or 1
    colors = [_COLOR_BY_TONE[tone] for tone in chart.tones] or [
        _NEUTRAL_COLORS[index % len(_NEUTRAL_COLORS)] for index in range(len(chart.series_labels))
    ]
    rows: list[str] = []
    for label, parts in chart.bars:
        segments = list(zip(chart.series_labels, colors, parts, strict=True))
        rows += [element("span", label), _bar(segments, axis_max), element("span", str(sum(parts)))]
    rows += [element("span"), x_axis(ticks(0, axis_max))]
    used = [
        index for index in range(len(chart.series_labels)) if any(parts[index] for _, parts in chart.bars)
    ]
    return element(
        "figure",
        element("figcaption", chart.title),
        element("div", *rows, class_="stack"),
        legend_line([(chart.series_labels[index], colors[index], "") for index in used]),
    )


def _bar(parts: Sequence[tuple[str, int, int]], axis_max: int) -> Markup:
    """Render one bar from (name, color, size) segments."""
    offset, pieces, labels = 0, [], []
    for name, color, size in parts:
        if size > 0:
            piece = element(
                "rect",
                element("title", f"{name} {size}"),
                class_=f"k{color}",
                x=f"{1000 * offset / axis_max:.1f}",
                width=f"{1000 * size / axis_max:.1f}",
                height=10,
            )
            pieces.append(piece)
            labels.append(f"{name} {size}")
            offset += size
    return element(
        "svg",
        *pieces,
        viewBox="0 0 1000 10",
        preserveAspectRatio="none",
        role="img",
        aria_label=", ".join(labels) or "none",
    )


def bars(chart: BarChart) -> Markup:
    """Render bars that extend right from zero, or left if negative."""
    values = [
        0.0,
        *(bar.value for bar in chart.bars),
        *([] if chart.reference_line is None else [chart.reference_line]),
    ]
    minimum, maximum = min(values), max(values)
    span = (maximum - minimum) or 1.0

    def to_x(value: float) -> float:
        return 1000 * (value - minimum) / span

    line = [] if chart.reference_line is None else [_threshold_line(to_x(chart.reference_line))]
    rows: list[str] = []
    for bar in chart.bars:
        start, end = sorted((to_x(0), to_x(bar.value)))
        piece = element(
            "rect",
            class_=f"k{_COLOR_BY_TONE[bar.tone] if bar.tone is not Tone.PLAIN else _NEUTRAL_COLORS[0]}",
            x=f"{start:.1f}",
            width=f"{end - start:.1f}",
            height=10,
        )
        number = f"{bar.value:+g}" if minimum < 0 else f"{bar.value:g}"
        picture = element(
            "svg",
            piece,
            *line,
            viewBox="0 0 1000 10",
            preserveAspectRatio="none",
            role="img",
            aria_label=f"{bar.label}: {number}",
        )
        value_label = element(
            "span", number, *([element("span", f" {bar.told}", class_="dim")] if bar.told else [])
        )
        rows += [element("span", bar.label), picture, value_label]
    rows += [element("span"), x_axis(ticks(minimum, maximum))]
    legend = [element("p", element("span", class_="swatch line"), chart.reference_label, class_="legend")]
    return element(
        "figure",
        element("figcaption", chart.title),
        element("div", *rows, class_="stack told-bars"),
        *(legend if chart.reference_line is not None else []),
    )


def _threshold_line(x: float) -> Markup:
    return element("rect", class_="mark-line", x=f"{min(x, 997):.1f}", width=3, height=10)
