"""A pair of bars, before and after, for each node pool and resource."""

from __future__ import annotations

from kschedctl.reports.layout.charts import PoolChart, ShareChange
from kschedctl.writers.html.elements import Markup, element, stretched_svg


def pool_chart(chart: PoolChart) -> Markup:
    """Render a table with a row per pool."""
    header_cells = [element("th", title, scope="col") for title in ("Pool", *chart.resources)]
    rows = [element("tr", element("th", pool, scope="row"), *map(_cell, changes)) for pool, changes in chart.pools]
    swatches = (element("span", class_="swatch earlier"), "before ", element("span", class_="swatch after"), "after")
    return element(
        "figure",
        element("figcaption", element("b", chart.title), " ", element("span", *swatches, class_="whole")),
        element("table", element("thead", element("tr", *header_cells)), element("tbody", *rows)),
        *([element("p", chart.note, class_="dim")] if chart.note else []),
        class_="pools",
    )


def _cell(change: ShareChange | None) -> Markup:
    if change is None:
        return element("td")
    shapes = []
    share_texts = []
    for top, css_class, share in ((0, "earlier", change.before), (6, "part", change.after)):
        share_texts.append("no nodes" if share is None else f"{share:.0%}")
        shapes += [
            element("rect", class_="track", y=top, width=100, height=5),
            element("rect", class_=css_class, y=top, width=f"{100 * min(max(share or 0, 0), 1):.1f}", height=5),
        ]
    return element(
        "td",
        stretched_svg(*shapes, width=100, height=11),
        element("b", " → ".join(dict.fromkeys(share_texts))),
        " ",
        element("span", change.description, class_="dim"),
    )
