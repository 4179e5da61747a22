"""Keep only the charts that show something. A page has none that is empty, or that compares two equal states."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from kschedctl.reports.layout.charts import (
    BarChart,
    Chart,
    CurveChart,
    NodeGrid,
    PanelChart,
    PoolChart,
    StackedBars,
    TimelineChart,
    TreeChart,
    UtilizationStrip,
    UtilizationStrips,
)

_LEAST_VISIBLE_SHARE: Final = 0.01


def informative_charts(charts: Iterable[Chart]) -> list[Chart]:
    """Drop the charts, and the plots within one, that show nothing."""
    trimmed = (
        replace(chart, strips=list(filter(_is_informative_strip, chart.strips)))
        if isinstance(chart, UtilizationStrips)
        else chart
        for chart in charts
    )
    return [chart for chart in trimmed if any(_marks(chart))]


def _is_informative_strip(strip: UtilizationStrip) -> bool:
    return strip.before != strip.after and max((*strip.before, *strip.after), default=0) >= _LEAST_VISIBLE_SHARE


def _marks(chart: Chart) -> Iterable[object]:
    """Return a value for each thing that a chart draws, which is true if a reader would see it."""
    marks: Iterable[object]
    match chart:
        case PoolChart():
            marks = (change and change.before != change.after for _, changes in chart.pools for change in changes)
        case UtilizationStrips():
            marks = chart.strips
        case NodeGrid():
            marks = (group.nodes for group in chart.groups)
        case StackedBars():
            marks = (value for _, values in chart.bars for value in values)
        case BarChart():
            marks = (bar.value for bar in chart.bars)
        case CurveChart():
            marks = (y for curve in chart.curves for _, y in curve.points)
        case TreeChart():
            marks = chart.branches
        case PanelChart():
            marks = chart.panels
        case TimelineChart():
            marks = chart.lanes
    return marks
