"""Alternatives shown as cards."""

from __future__ import annotations

from kschedctl.reports.layout.charts import Panel, PanelChart
from kschedctl.writers.html.elements import Markup, element


def panels(chart: PanelChart) -> Markup:
    """Render the cards side by side."""
    cards = element("div", *map(_panel, chart.panels), class_="panels")
    return element("figure", element("figcaption", chart.title), cards, class_="all")


def _panel(panel: Panel) -> Markup:
    panel_paragraphs = [element("p", element("b", panel.title))]
    if panel.told:
        panel_paragraphs.append(element("p", panel.told, class_="dim"))
    for label, names in panel.entries:
        name_chips = [element("span", name, class_="chip") for name in names]
        panel_paragraphs.append(element("p", element("span", label, class_="where"), *name_chips, class_="entry"))
    return element("div", *panel_paragraphs, class_=f"panel {panel.tone.value}{' chosen' if panel.chosen else ''}")
