"""Read CSV and TSV files as spreadsheets and pandas save them."""

from __future__ import annotations

import csv
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from io import StringIO
from itertools import islice, zip_longest
from typing import Final

from kschedctl.errors import InputError, Place
from kschedctl.sources.files.content import Input, is_binary

_DELIMITERS: Final = ",;\t|"
_MAX_TITLE_ROWS: Final = 20
_FILE_NAME: Final = re.compile(r"\.[ct]sv(\.gz)?$", re.IGNORECASE)
_DECIMAL_COMMA: Final = re.compile(r"-?\d+,\d+[A-Za-z]{0,2}")
_THOUSANDS: Final = re.compile(r"-?[1-9]\d{0,2}([.,])\d{3}[A-Za-z]{0,2}")


def is_spreadsheet(path: str) -> bool:
    """Return whether a file name ends in .csv or .tsv, optionally followed by .gz."""
    return _FILE_NAME.search(path) is not None


def read_rows(source: Input, required_columns: Sequence[str]) -> Iterator[tuple[dict[str, str], Place]]:
    """Yield the nonempty cells of each row by column name.

    The header is the first row that has all `required_columns` columns; it also determines the delimiter.

    Raises:
        InputError: There is no header, a row does not match it, or a number is ambiguous.
    """
    content = source.read()
    if is_binary(content):
        raise source.error("not a text file", hint='Save the sheet as "CSV UTF-8".')
    # Valid cells are ASCII, so a legacy code page matters only in title rows, which are skipped.
    csv_text = bytes(content).decode(errors="replace")
    if not csv_text.strip():
        return
    for delimiter in _DELIMITERS:
        rows = _split_rows(csv_text, delimiter, source.name)
        for cells, source_location in islice(rows, _MAX_TITLE_ROWS):
            columns = _column_names(cells)
            if set(required_columns) <= set(columns):
                _check_unique(columns, source_location)
                for row, row_place in rows:
                    if _column_names(row) != columns:  # appended exports repeat the header
                        yield _cells_by_column(row, columns, delimiter, row_place), row_place
                return
    raise source.error(
        f"no header row with the columns {' and '.join(required_columns)}",
        hint="Name the columns in the first row, separated by commas, semicolons or tabs.",
    )


def _split_rows(csv_text: str, delimiter: str, file: str) -> Iterator[tuple[list[str], Place]]:
    reader = csv.reader(StringIO(csv_text, newline=""), delimiter=delimiter, skipinitialspace=True)
    try:
        for row in reader:
            cells = [cell.strip().lstrip("\ufeff") for cell in row]  # each appended export may have a mark
            if any(cells) and not cells[0].startswith("# "):  # a comment, unlike #N/A
                yield cells, Place(file=file, line=reader.line_num)
    except csv.Error as error:
        raise InputError(f"invalid CSV: {error}", place=Place(file=file, line=reader.line_num)) from None


def _column_names(cells: list[str]) -> list[str]:
    """Lowercase a header, except for resource names that are case-sensitive, such as hugepages-2Mi."""
    return [cell if "/" in cell or cell.startswith("hugepages-") else cell.lower() for cell in cells]


def _check_unique(columns: list[str], source_location: Place) -> None:
    for column_name, occurrences in Counter(columns).items():
        if column_name and occurrences > 1:
            raise InputError(f"duplicate column {column_name!r}", place=source_location)


def _cells_by_column(cells: list[str], columns: list[str], delimiter: str, source_location: Place) -> dict[str, str]:
    # pandas writes its index as an unnamed first column.
    for column_number, (column_name, cell) in enumerate(zip_longest(columns[1:], cells[1:]), start=2):
        if cell and not column_name:
            raise InputError(
                f"cell {column_number} ({cell!r:.40}) has no column in the header",
                place=source_location,
                hint="Name the column. If this is part of a decimal number, write 2.5 instead of 2,5.",
            )
    return {
        column_name: _with_decimal_point(cell, column_name, delimiter, source_location)
        for column_name, cell in zip(columns, cells, strict=False)
        if column_name and cell
    }


def _with_decimal_point(cell: str, column: str, delimiter: str, source_location: Place) -> str:
    thousands_match = _THOUSANDS.fullmatch(cell)
    # Locales that separate cells with semicolons group thousands with a point.
    if thousands_match and (thousands_match[1] == "," or delimiter == ";"):
        integer_part, fraction = cell.split(thousands_match[1])
        raise InputError(
            f"{column}: {cell!r} is ambiguous",
            place=source_location,
            hint=f"Write {integer_part}{fraction} or {integer_part}.{fraction[:3]}0{fraction[3:]}.",
        )
    return cell.replace(",", ".") if _DECIMAL_COMMA.fullmatch(cell) else cell
