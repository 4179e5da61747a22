"""Step line charts."""

from __future__ import annotations

import math
from itertools import cycle
from typing import Final

from kschedctl.objects.text.units import format_resource_amount
from kschedctl.reports.layout.charts import Curve, CurveChart
from kschedctl.writers.html.elements import Markup, element, stretched_svg
from kschedctl.writers.html.figures.axes import plot, ticks
from kschedctl.writers.html.figures.legend import legend_line

_WIDTH: Final = 1000
_HEIGHT: Final = 200
_COLORS: Final = (5, 2, 6, 4, 9, 0)


def curves(chart: CurveChart) -> Markup:
    """Render the series on shared axes."""
    y_max = max((y_value for curve in chart.curves for _, y_value in curve.points), default=0) or 1
    colored_curves = list(zip(chart.curves, cycle(_COLORS)))
    curve_paths = [
        element("path", class_=f"curve k{color}", d=_svg_path_data(curve, chart.x_max or 1, y_max))
        for curve, color in colored_curves
        if curve.points
    ]
    y_ticks = ticks(0, y_max, lambda y_value: _format_value(y_value, chart), unit=_tick_unit(y_max, chart))
    description = "; ".join(_description(curve, chart) for curve in chart.curves)
    track = element("rect", class_="track", width=_WIDTH, height=_HEIGHT)
    chart_svg = stretched_svg(track, *curve_paths, width=_WIDTH, height=_HEIGHT, label=f"{chart.title}: {description}")
    return element(
        "figure",
        element("figcaption", chart.title),
        plot(chart_svg, ticks(0, chart.x_max), y_ticks, chart.x_label),
        legend_line([(curve.label, color, _legend_note(curve, chart)) for curve, color in colored_curves]),
        class_="curves",
    )


def _tick_unit(maximum: float, chart: CurveChart) -> float:
    """Return the smallest tick distance. Byte amounts use binary units so that their labels are round."""
    if chart.percent:
        return 0.01
    if chart.resource and format_resource_amount(chart.resource, 1024) == "1Ki":
        return float(1024 ** int(math.log(max(maximum / 2, 1), 1024)))
    return 1


def _svg_path_data(curve: Curve, x_max: float, y_max: float) -> str:
    """Build a stepped SVG path. Interpolating would show values that never occurred."""
    first_point, *later_points = [
        (f"{_WIDTH * x_value / x_max:.1f}", f"{_HEIGHT * (1 - y_value / y_max):.1f}")
        for x_value, y_value in curve.points
    ]
    return "".join([f"M{first_point[0]} {first_point[1]}", *(f"H{x}V{y}" for x, y in later_points), f"H{_WIDTH}"])


def _format_value(y_value: float, chart: CurveChart) -> str:
    if chart.resource:
        return format_resource_amount(chart.resource, int(y_value))
    return f"{y_value:.0%}" if chart.percent else f"{y_value:g}"


def _description(curve: Curve, chart: CurveChart) -> str:
    y_values = [y_value for _, y_value in curve.points] or [0]
    return f"{curve.label} from {_format_value(y_values[0], chart)}, at most {_format_value(max(y_values), chart)}"


def _legend_note(curve: Curve, chart: CurveChart) -> str:
    y_values = [y_value for _, y_value in curve.points]
    if len(y_values) < 2:
        return _format_value(y_values[0], chart) if y_values else ""
    if chart.resource:
        return f"{_format_value(max(y_values), chart)} to {_format_value(min(y_values), chart)}"
    return f"{_format_value(y_values[-1], chart)} at the end"
