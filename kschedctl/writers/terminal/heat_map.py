"""Render heat maps for the terminal, dropping the values if they do not fit."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from types import MappingProxyType
from typing import Final

from rich.console import Group, RenderableType
from rich.text import Text

from kschedctl.objects.text.phrases import plural
from kschedctl.reports.layout.document import HeatCell, HeatMap
from kschedctl.reports.layout.output_media import OutputMedium
from kschedctl.reports.layout.tone import Tone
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
    row_indexes = heat_map.visible_rows(medium)
    row_names = _shortened_names([heat_map.rows[index] for index in row_indexes], display)
    row_label_width = max(map(len, [*row_names, safe_text(heat_map.row_title)]), default=0) + GAP
    column_names = _shortened_names(heat_map.columns, display)
    cell_texts = [cell.text for row in heat_map.cells for cell in row if cell]
    cell_width = max(map(len, [*column_names, *cell_texts]), default=1) + GAP  # for the shade and the space after it
    columns_per_line = max((display.width - row_label_width) // (cell_width + 1), 1)
    show_values = columns_per_line >= min(len(column_names), _MIN_COLUMNS)
    lines = [Text(f"{safe_text(heat_map.title)}; columns: {safe_text(heat_map.column_title)}", "dim")]
    if show_values:
        for start in range(0, len(column_names), columns_per_line):
            column_range = range(start, min(start + columns_per_line, len(column_names)))
            heading = "".join(f"{column_names[index]:>{cell_width}} " for index in column_range)
            lines.append(Text(f"{safe_text(heat_map.row_title):<{row_label_width}}{heading}".rstrip(), "dim"))
            for index, name in zip(row_indexes, row_names, strict=True):
                cells = (
                    _cell_with_value(heat_map.cells[index][column], cell_width, display) for column in column_range
                )
                lines.append(Text.assemble(f"{name:<{row_label_width}}", *cells))
    else:
        lines += _shade_only_lines(heat_map, row_indexes, row_names, row_label_width, display)
    if omitted_count := len(heat_map.rows) - len(row_indexes):
        lines.append(Text(f"{plural(omitted_count, 'more row')}, see -o wide", "dim"))
    return Group(*lines, *(Text(safe_text(note), "dim") for note in heat_map.notes))


def _shortened_names(names: Sequence[str], display: DisplayOptions) -> list[str]:
    safe_names = [safe_text(name) for name in names]
    short_name_by_name = short_names(set(safe_names), _MAX_NAME_WIDTH, display)
    return [short_name_by_name[name] for name in safe_names]


def _shade_only_lines(
    heat_map: HeatMap, row_indexes: Sequence[int], names: Sequence[str], row_label_width: int, display: DisplayOptions
) -> Iterator[Text]:
    """Render one character per cell, under the range of columns."""
    columns_per_line = max(display.width - row_label_width, 1)
    for start in range(0, len(heat_map.columns), columns_per_line):
        column_range = range(start, min(start + columns_per_line, len(heat_map.columns)))
        first = safe_text(heat_map.columns[column_range[0]])
        last = safe_text(heat_map.columns[column_range[-1]])
        yield Text(f"{safe_text(heat_map.row_title):<{row_label_width}}{first} to {last}", "dim")
        for index, name in zip(row_indexes, names, strict=True):
            shade_marks = [_shade(heat_map.cells[index][column_index], display) for column_index in column_range]
            yield Text.assemble(f"{name:<{row_label_width}}", *shade_marks)


def _cell_with_value(cell: HeatCell | None, width: int, display: DisplayOptions) -> tuple[str, str]:
    if cell is None:
        return " " * (width + 1), ""
    shade_mark, style = _shade(cell, display)
    return f"{shade_mark} {safe_text(cell.text):>{width - GAP}} ".rjust(width + 1), style


def _shade(cell: HeatCell | None, display: DisplayOptions) -> tuple[str, str]:
    if cell is None:
        return " ", ""
    shades = _SHADES if display.unicode else _ASCII_SHADES
    shade_level = 0 if cell.heat <= 0 else 1 + min(int(cell.heat * (len(shades) - 1)), len(shades) - 2)
    shade_mark = shades[shade_level]
    if shade_mark == " " and cell.tone is not Tone.YES:
        shade_mark = "!"
    return shade_mark, _STYLES[cell.tone]
