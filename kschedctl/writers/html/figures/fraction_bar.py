"""Inline bars for fractions."""

from __future__ import annotations

from kschedctl.reports.table import FractionCell
from kschedctl.writers.html.elements import Markup, element


def fraction_bar(fraction: FractionCell, *, align_with_bars: bool = False) -> Markup:
    """Render a fraction. `align_with_bars` indents one without a bar to align with the rest of its column."""
    if fraction.fraction is None or not fraction.draw_bar:
        return element("span", fraction.text, class_="share bare" if align_with_bars else "share")
    clamped_fraction = min(max(fraction.fraction, 0.0), 1.0)
    bar_svg = element(
        "svg",
        element("rect", class_="track", width=100, height=10),
        element("rect", class_="part", width=f"{100 * clamped_fraction:.1f}", height=10),
        viewBox="0 0 100 10",
        preserveAspectRatio="none",
        aria_hidden="true",
    )
    return element("span", bar_svg, fraction.text, class_="share")
