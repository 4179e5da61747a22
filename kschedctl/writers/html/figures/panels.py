"""Alternatives shown as cards."""

from __future__ import annotations

from kschedctl.reports.charts import Panel, PanelChart
from kschedctl.writers.html.elements import Markup, element


def panels(chart: PanelChart) -> Markup:
    """Render the cards side by side."""
    cards = [_panel(panel) for panel in chart.panels]
    return element(
        "figure", element("figcaption", chart.title), element("div", *cards, class_="panels"), class_="all"
    )


def _panel(panel: Panel) -> Markup:
    parts = [element("p", element("b", panel.title))]
    if panel.told:
        parts.append(element("p", panel.told, class_="dim"))
    for label, names in panel.entries:
        chips = [element("span", name, class_="chip") for name in names]
        parts.append(element("p", element("span", label, class_="where"), *chips, class_="entry"))
    return element("div", *parts, class_=f"panel {panel.tone.value}{' chosen' if panel.chosen else ''}")
