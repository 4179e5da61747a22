"""Render heat maps for the terminal, dropping the values if they do not fit."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from types import MappingProxyType
from typing import Final

from rich.console import Group, RenderableType
from rich.text import Text

from kschedctl.objects.phrases import plural
from kschedctl.reports.document import HeatCell, HeatMap
from kschedctl.reports.output_media import OutputMedium
from kschedctl.reports.tone import Tone
from kschedctl.safe_text import safe_text
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.terminal.columns import GAP
from kschedctl.writers.terminal.long_names import short_names

_SHADES: Final = " ░▒▓█"
_ASCII_SHADES: Final = " .:+#"
_STYLES: Final = MappingProxyType({Tone.YES: "green", Tone.NO: "red", Tone.MIXED: "yellow", Tone.PLAIN: ""})
_MAX_NAME_WIDTH: Final = 24
_MIN_COLUMNS: Final = 4
"""If fewer columns fit with their values, only shades are shown."""


def render_heat_map(heat_map: HeatMap, display: DisplayOptions, medium: OutputMedium) -> RenderableType:
    """Render a heat map within the available width."""
    rows = heat_map.visible_rows(medium)
    names = _names([heat_map.rows[index] for index in rows], display)
    margin = max(map(len, [*names, safe_text(heat_map.row_title)]), default=0) + GAP
    columns = _names(heat_map.columns, display)
    texts = [cell.text for row in heat_map.cells for cell in row if cell]
    width = max(map(len, [*columns, *texts]), default=1) + GAP  # for the shade and the space after it
    columns_per_line = max((display.width - margin) // (width + 1), 1)
    show_values = columns_per_line >= min(len(columns), _MIN_COLUMNS)
    lines = [Text(f"{safe_text(heat_map.title)}; columns: {safe_text(heat_map.column_title)}", "dim")]
    if show_values:
        for start in range(0, len(columns), columns_per_line):
            column_range = range(start, min(start + columns_per_line, len(columns)))
            heading = "".join(f"{columns[index]:>{width}} " for index in column_range)
            lines.append(Text(f"{safe_text(heat_map.row_title):<{margin}}{heading}".rstrip(), "dim"))
            for index, name in zip(rows, names, strict=True):
                lines.append(
                    Text.assemble(
                        f"{name:<{margin}}",
                        *(_with_value(heat_map.cells[index][c], width, display) for c in column_range),
                    )
                )
    else:
        lines += _shades(heat_map, rows, names, margin, display)
    if omitted_count := len(heat_map.rows) - len(rows):
        lines.append(Text(f"{plural(omitted_count, 'more row')}, see -o wide", "dim"))
    return Group(*lines, *(Text(safe_text(note), "dim") for note in heat_map.notes))


def _names(names: Sequence[str], display: DisplayOptions) -> list[str]:
    safe = [safe_text(name) for name in names]
    short = short_names(set(safe), _MAX_NAME_WIDTH, display)
    return [short[name] for name in safe]


def _shades(
    heat_map: HeatMap, rows: Sequence[int], names: Sequence[str], margin: int, display: DisplayOptions
) -> Iterator[Text]:
    """Render one character per cell, under the range of columns."""
    columns_per_line = max(display.width - margin, 1)
    for start in range(0, len(heat_map.columns), columns_per_line):
        column_range = range(start, min(start + columns_per_line, len(heat_map.columns)))
        first, last = (
            safe_text(heat_map.columns[column_range[0]]),
            safe_text(heat_map.columns[column_range[-1]]),
        )
        yield Text(f"{safe_text(heat_map.row_title):<{margin}}{first} to {last}", "dim")
        for index, name in zip(rows, names, strict=True):
            marks = [_shade(heat_map.cells[index][c], display) for c in column_range]
            yield Text.assemble(f"{name:<{margin}}", *marks)


def _with_value(cell: HeatCell | None, width: int, display: DisplayOptions) -> tuple[str, str]:
    if cell is None:
        return " " * (width + 1), ""
    mark, style = _shade(cell, display)
    return f"{mark} {safe_text(cell.text):>{width - GAP}} ".rjust(width + 1), style


def _shade(cell: HeatCell | None, display: DisplayOptions) -> tuple[str, str]:
    if cell is None:
        return " ", ""
    shades = _SHADES if display.unicode else _ASCII_SHADES
    number = 0 if cell.heat <= 0 else 1 + min(int(cell.heat * (len(shades) - 1)), len(shades) - 2)
    mark = shades[number]
    if mark == " " and cell.tone is not Tone.YES:
        mark = "!"
    return mark, _STYLES[cell.tone]
