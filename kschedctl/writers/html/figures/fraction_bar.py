"""Inline bars for fractions."""

from __future__ import annotations

from kschedctl.reports.layout.table import FractionCell
from kschedctl.writers.html.elements import Markup, element, stretched_svg


def fraction_bar(fraction: FractionCell, *, align_with_bars: bool = False) -> Markup:
    """Render a fraction. `align_with_bars` indents one without a bar to align with the rest of its column."""
    if fraction.fraction is None or not fraction.draw_bar:
        return element("span", fraction.text, class_="share bare" if align_with_bars else "share")
    clamped_fraction = min(max(fraction.fraction, 0.0), 1.0)
    track = element("rect", class_="track", width=100, height=10)
    filled_part = element("rect", class_="part", width=f"{100 * clamped_fraction:.1f}", height=10)
    return element("span", stretched_svg(track, filled_part, width=100, height=10), fraction.text, class_="share")
