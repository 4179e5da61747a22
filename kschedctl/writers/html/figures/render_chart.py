"""Select the renderer for a chart."""

from __future__ import annotations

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
    UtilizationStrips,
)
from kschedctl.writers.html.elements import Markup
from kschedctl.writers.html.figures.bars import bars, stacked_bars
from kschedctl.writers.html.figures.curves import curves
from kschedctl.writers.html.figures.node_grid import node_grid
from kschedctl.writers.html.figures.panels import panels
from kschedctl.writers.html.figures.pools import pool_chart
from kschedctl.writers.html.figures.timeline import render_timeline
from kschedctl.writers.html.figures.tree import tree
from kschedctl.writers.html.figures.utilization import utilization_chart


def render_chart(chart: Chart, *, with_node_ids: bool = True, node_suffix: str = "") -> Markup:
    """Render a chart. Set `with_node_ids` for only one node grid per page, since element IDs must be unique."""
    match chart:
        case NodeGrid():
            return node_grid(chart, with_node_ids=with_node_ids, node_suffix=node_suffix)
        case PoolChart():
            return pool_chart(chart)
        case StackedBars():
            return stacked_bars(chart)
        case UtilizationStrips():
            return utilization_chart(chart)
        case BarChart():
            return bars(chart)
        case TreeChart():
            return tree(chart)
        case PanelChart():
            return panels(chart)
        case TimelineChart():
            return render_timeline(chart)
        case CurveChart():
            return curves(chart)
