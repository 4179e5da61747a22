"""Chart axes. Ticks are positioned in percent, so a chart can stretch while its labels keep their size."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from typing import Final

from kschedctl.writers.html.elements import Markup, element

Ticks = Sequence[tuple[float, str]]
"""Ticks as (position from 0 to 1, label)."""

_MAX_INTERVALS: Final = 5


def ticks(
    lower_bound: float, upper_bound: float, label: Callable[[float], str] = "{:.10g}".format, *, unit: float = 1
) -> Ticks:
    """Choose round values between `lower_bound` and `upper_bound` that are multiples of `unit`."""
    value_range = (upper_bound - lower_bound) or unit
    raw_step = max(value_range / unit / _MAX_INTERVALS, 1)
    magnitude = 10 ** math.floor(math.log10(raw_step))
    tick_step = unit * next(factor * magnitude for factor in (1, 2, 5, 10) if factor * magnitude >= raw_step)
    first = math.ceil(lower_bound / tick_step)
    last = math.floor(round(upper_bound / tick_step, 9))
    tick_values = (index * tick_step for index in range(first, last + 1))
    return [((value - lower_bound) / value_range, label(value)) for value in tick_values]


def x_axis(axis_ticks: Ticks, title: str = "") -> Markup:
    """Render a horizontal axis to go below a plot of the same width."""
    axis_elements = [element("line", x2="100%")]
    for position, label in axis_ticks:
        x = f"{position:.2%}"
        axis_elements += [element("line", x1=x, x2=x, y2=4), element("text", label, x=x, y=16)]
    axis = element("svg", *axis_elements, class_="x-axis", aria_hidden="true")
    return element("div", axis, title, class_="axis")


def plot(chart_svg: Markup, x_ticks: Ticks, y_ticks: Ticks, x_title: str) -> Markup:
    """Add both axes and horizontal grid lines to a picture."""
    y_axis = element("svg", *_grid_lines(y_ticks), class_="y-axis", aria_hidden="true")
    return element("div", chart_svg, y_axis, x_axis(x_ticks, x_title), class_="plot")


def _grid_lines(axis_ticks: Ticks) -> Iterator[Markup]:
    for position, label in axis_ticks:
        y = f"{1 - position:.2%}"
        yield element("line", x2="100%", y1=y, y2=y)
        yield element("text", label, x=-6, y=y, dy=4)
