"""Category colors and legends."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kschedctl.writers.html.elements import Markup, element

COLOR_COUNT: Final = 12
"""The number of color classes in figures.css, `k0` to `k11`."""
_GOOD_COLORS: Final = (0, 1)


def category_colors(good_flags: Sequence[bool]) -> list[int]:
    """Assign greens to good categories and other colors to the rest. Extra categories share the last color."""
    good_colors = iter(_GOOD_COLORS)
    bad_colors = iter(range(len(_GOOD_COLORS), COLOR_COUNT))
    return [next(good_colors if is_good else bad_colors, COLOR_COUNT - 1) for is_good in good_flags]


def legend_line(legend_entries: Sequence[tuple[str, int, str]]) -> Markup:
    """Render a one-line legend from (label, color, note) entries."""
    legend_items = [element("span", *_entry(*entry), " ", class_="kind") for entry in legend_entries]
    return element("p", *legend_items, class_="legend")


def legend(label: str, color: int, note: str = "") -> Markup:
    """Render one legend entry with an optional note."""
    return element("p", *_entry(label, color, note), class_="legend")


def _entry(label: str, color: int, note: str) -> list[str]:
    swatch = element("span", class_=f"swatch k{color}")
    return [swatch, label, element("span", f" {note}", class_="dim")] if note else [swatch, label]
