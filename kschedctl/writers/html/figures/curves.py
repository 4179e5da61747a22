"""Step line charts."""

from __future__ import annotations

import math
from typing import Final

from kschedctl.objects.units import format_resource_amount
from kschedctl.reports.charts import Curve, CurveChart
from kschedctl.writers.html.elements import Markup, element
from kschedctl.writers.html.figures.axes import plot, ticks
from kschedctl.writers.html.figures.legend import legend_line

_WIDTH: Final = 1000
_HEIGHT: Final = 200
_COLORS: Final = (5, 2, 6, 4, 9, 0)


def curves(chart: CurveChart) -> Markup:
    """Render the series on shared axes."""
    y_max = chart.y_max or max((value for curve in chart.curves for _, value in curve.points), default=0) or 1
    lines = [
        element(
            "path", class_=f"curve k{_COLORS[index % len(_COLORS)]}", d=_path(curve, chart.x_max or 1, y_max)
        )
        for index, curve in enumerate(chart.curves)
        if curve.points
    ]
    y_ticks = ticks(0, y_max, lambda value: _format_value(value, chart), unit=_tick_unit(y_max, chart))
    description = "; ".join(_description(curve, chart) for curve in chart.curves)
    picture = element(
        "svg",
        element("rect", class_="track", width=_WIDTH, height=_HEIGHT),
        *lines,
        viewBox=f"0 0 {_WIDTH} {_HEIGHT}",
        preserveAspectRatio="none",
        role="img",
        aria_label=f"{chart.title}: {description}",
    )
    return element(
        "figure",
        element("figcaption", chart.title),
        plot(picture, ticks(0, chart.x_max), y_ticks, chart.x_label),
        legend_line(
            [
                (curve.label, _COLORS[index % len(_COLORS)], _legend_note(curve, chart))
                for index, curve in enumerate(chart.curves)
            ]
        ),
        class_="curves",
    )


def _tick_unit(maximum: float, chart: CurveChart) -> float:
    """Return the smallest tick distance. Byte amounts use binary units so that their labels are round."""
    if chart.percent:
        return 0.01
    if chart.resource and format_resource_amount(chart.resource, 1024) == "1Ki":
        return float(1024 ** int(math.log(max(maximum / 2, 1), 1024)))
    return 1


def _path(curve: Curve, end: float, y_max: float) -> str:
    """Build a stepped SVG path. Interpolating would show values that never occurred."""
    first, *others = [
        (f"{_WIDTH * x_value / end:.1f}", f"{_HEIGHT * (1 - value / y_max):.1f}")
        for x_value, value in curve.points
    ]
    return "".join([f"M{first[0]} {first[1]}", *(f"H{x}V{y}" for x, y in others), f"H{_WIDTH}"])


def _format_value(value: float, chart: CurveChart) -> str:
    if chart.resource:
        return format_resource_amount(chart.resource, int(value))
    return f"{value:.0%}" if chart.percent else f"{value:g}"


def _description(curve: Curve, chart: CurveChart) -> str:
    values = [value for _, value in curve.points] or [0]
    return (
        f"{curve.label} from {_format_value(values[0], chart)}, at most {_format_value(max(values), chart)}"
    )


def _legend_note(curve: Curve, chart: CurveChart) -> str:
    values = [value for _, value in curve.points]
    if len(values) < 2:
        return _format_value(values[0], chart) if values else ""
    if chart.resource:
        return f"{_format_value(max(values), chart)} to {_format_value(min(values), chart)}"
    return f"{_format_value(values[-1], chart)} at the end"
