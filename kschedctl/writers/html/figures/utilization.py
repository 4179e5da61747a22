"""Utilization per node: a filled area for after a change, and a line for before."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kschedctl.reports.charts import UtilizationStrip, UtilizationStrips
from kschedctl.writers.html.elements import Markup, element
from kschedctl.writers.html.figures.axes import plot, ticks

_WIDTH: Final = 1000
_HEIGHT: Final = 100
_Y_TICKS: Final = ((0, "0%"), (0.5, "50%"), (1, "100%"))


def utilization_chart(chart: UtilizationStrips) -> Markup:
    """Render one plot per resource, from 0% to 100% of each node's allocatable."""
    rows: list[Markup] = []
    for strip in chart.strips:
        caption = element("figcaption", element("b", strip.label), f" {strip.told}")
        rows.append(element("figure", caption, _strip(strip), class_="strip"))
    legend = element(
        "p",
        element("span", class_="swatch after"),
        "after ",
        element("span", class_="swatch before"),
        "before",
        class_="legend",
    )
    legends = [legend] if any(strip.before for strip in chart.strips) else []
    return element(
        "figure", element("figcaption", chart.title), *legends, element("div", *rows), class_="strips"
    )


def _strip(strip: UtilizationStrip) -> Markup:
    nodes = max(len(strip.before), len(strip.after))
    after, before = _step_path(strip.after, nodes), _step_path(strip.before, nodes)
    shapes = [element("rect", class_="track", width=_WIDTH, height=_HEIGHT)]
    if after:
        shapes.append(element("path", class_="part", d=f"M0 {_HEIGHT}{after}V{_HEIGHT}Z"))
    if before:
        shapes.append(element("path", class_="line", d=f"M0 {_HEIGHT}{before}V{_HEIGHT}"))
    picture = element(
        "svg",
        *shapes,
        viewBox=f"0 0 {_WIDTH} {_HEIGHT}",
        preserveAspectRatio="none",
        role="img",
        aria_label=f"{strip.label}: {strip.told}",
    )
    return plot(picture, ticks(0, nodes), _Y_TICKS, "nodes")


def _step_path(shares: Sequence[float], nodes: int) -> str:
    """Build a stepped SVG path on an axis of `nodes` nodes, merging equal neighbors."""
    path, last = [], ""
    width = _WIDTH / nodes if shares else 0.0
    for index, share in enumerate(shares):
        top = f"{_HEIGHT * (1 - min(max(share, 0.0), 1.0)):.1f}"
        if top != last:
            path.append(f"H{index * width:.1f}V{top}")
            last = top
    return "".join([*path, f"H{len(shares) * width:.0f}"]) if path else ""
