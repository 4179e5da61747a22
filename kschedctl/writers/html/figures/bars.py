"""Horizontal bar charts."""

from __future__ import annotations

from collections.abc import Sequence
from types import MappingProxyType
from typing import Final

from kschedctl.reports.layout.charts import BarChart, StackedBars
from kschedctl.reports.layout.tone import Tone
from kschedctl.writers.html.elements import Markup, element, stretched_svg
from kschedctl.writers.html.figures.axes import ticks, x_axis
from kschedctl.writers.html.figures.legend import legend_line

_NEUTRAL_COLORS: Final = (5, 9, 4, 6, 7, 3, 11, 8, 10, 1)
_COLOR_BY_TONE: Final = MappingProxyType({Tone.YES: 0, Tone.NO: 2, Tone.MIXED: 6, Tone.PLAIN: 8})


def stacked_bars(chart: StackedBars) -> Markup:
    """Render stacked bars on a shared axis."""
    axis_max = max((sum(series_values) for _, series_values in chart.bars), default=0) or 1
    colors = [_COLOR_BY_TONE[tone] for tone in chart.tones] or [
        _NEUTRAL_COLORS[index % len(_NEUTRAL_COLORS)] for index in range(len(chart.series_labels))
    ]
    row_elements: list[str] = []
    captions = chart.captions or [str(sum(series_values)) for _, series_values in chart.bars]
    for (label, series_values), caption in zip(chart.bars, captions, strict=True):
        segments = list(zip(chart.series_labels, colors, series_values, strict=True))
        row_elements += [element("span", label), _bar(segments, axis_max), element("span", caption)]
    row_elements += [element("span"), x_axis(ticks(0, axis_max, "{:,.10g}".format))]
    used_series_indexes = [
        index for index in range(len(chart.series_labels)) if any(values[index] for _, values in chart.bars)
    ]
    return element(
        "figure",
        element("figcaption", chart.title),
        element("div", *row_elements, class_="stack"),
        legend_line([(chart.series_labels[index], colors[index], "") for index in used_series_indexes]),
    )


def _bar(bar_segments: Sequence[tuple[str, int, int]], axis_max: int) -> Markup:
    """Render one bar from (name, color, size) segments."""
    offset = 0
    segment_rects = []
    segment_labels = []
    for series_label, color, segment_value in bar_segments:
        if segment_value > 0:
            label = f"{series_label} {segment_value}"
            x, width = (f"{1000 * value / axis_max:.1f}" for value in (offset, segment_value))
            segment_rects.append(
                element("rect", element("title", label), class_=f"k{color}", x=x, width=width, height=10)
            )
            segment_labels.append(label)
            offset += segment_value
    return stretched_svg(*segment_rects, width=1000, height=10, label=", ".join(segment_labels) or "none")


def bars(chart: BarChart) -> Markup:
    """Render bars that extend right from zero, or left if negative."""
    axis_values = [0.0, *(bar.value for bar in chart.bars)]
    minimum = min(axis_values)
    maximum = max(axis_values)
    value_range = (maximum - minimum) or 1.0

    def to_x(value: float) -> float:
        return 1000 * (value - minimum) / value_range

    row_elements: list[str] = []
    for bar in chart.bars:
        start, end = sorted((to_x(0), to_x(bar.value)))
        color = _COLOR_BY_TONE[bar.tone] if bar.tone is not Tone.PLAIN else _NEUTRAL_COLORS[0]
        bar_rect = element("rect", class_=f"k{color}", x=f"{start:.1f}", width=f"{end - start:.1f}", height=10)
        value_text = f"{bar.value:+g}" if minimum < 0 else f"{bar.value:g}"
        bar_svg = stretched_svg(bar_rect, width=1000, height=10, label=f"{bar.label}: {value_text}")
        remark = [element("span", f" {bar.told}", class_="dim")] if bar.told else []
        row_elements += [element("span", bar.label), bar_svg, element("span", value_text, *remark)]
    row_elements += [element("span"), x_axis(ticks(minimum, maximum))]
    return element(
        "figure",
        element("figcaption", chart.title),
        element("div", *row_elements, class_="stack told-bars"),
    )
