"""Utilization per node: a filled area for after a change, and a line for before."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kschedctl.reports.layout.charts import UtilizationStrip, UtilizationStrips
from kschedctl.writers.html.elements import Markup, element, stretched_svg
from kschedctl.writers.html.figures.axes import plot, ticks

_WIDTH: Final = 1000
_HEIGHT: Final = 100
_Y_TICKS: Final = ((0, "0%"), (0.5, "50%"), (1, "100%"))


def utilization_chart(chart: UtilizationStrips) -> Markup:
    """Render one plot per resource, from 0% to 100% of each node's allocatable."""
    strip_figures: list[Markup] = []
    for strip in chart.strips:
        caption = element("figcaption", element("b", strip.label), f" {strip.told}")
        strip_figures.append(element("figure", caption, _strip(strip), class_="strip"))
    swatches = (element("span", class_="swatch after"), "after ", element("span", class_="swatch before"), "before")
    legends = [element("p", *swatches, class_="legend")] if any(strip.before for strip in chart.strips) else []
    caption = element("figcaption", chart.title)
    return element("figure", caption, *legends, element("div", *strip_figures), class_="strips")


def _strip(strip: UtilizationStrip) -> Markup:
    node_count = max(len(strip.before), len(strip.after))
    after_path = _step_path(strip.after, node_count)
    before_path = _step_path(strip.before, node_count)
    svg_shapes = [element("rect", class_="track", width=_WIDTH, height=_HEIGHT)]
    if after_path:
        svg_shapes.append(element("path", class_="part", d=f"M0 {_HEIGHT}{after_path}V{_HEIGHT}Z"))
    if before_path:
        svg_shapes.append(element("path", class_="line", d=f"M0 {_HEIGHT}{before_path}V{_HEIGHT}"))
    strip_svg = stretched_svg(*svg_shapes, width=_WIDTH, height=_HEIGHT, label=f"{strip.label}: {strip.told}")
    return plot(strip_svg, ticks(0, node_count), _Y_TICKS, "nodes")


def _step_path(utilization_fractions: Sequence[float], node_count: int) -> str:
    """Build a stepped SVG path on an axis of `node_count` nodes, merging equal neighbors."""
    path_commands = []
    previous_y = ""
    width = _WIDTH / node_count if utilization_fractions else 0.0
    for index, utilization_fraction in enumerate(utilization_fractions):
        top_y = f"{_HEIGHT * (1 - min(max(utilization_fraction, 0.0), 1.0)):.1f}"
        if top_y != previous_y:
            path_commands.append(f"H{index * width:.1f}V{top_y}")
            previous_y = top_y
    return "".join([*path_commands, f"H{len(utilization_fractions) * width:.0f}"]) if path_commands else ""
