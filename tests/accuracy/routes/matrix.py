"""Ask the questions of one row in this process, and grade the verdicts."""

import contextlib
import shlex
from collections.abc import Iterable
from enum import StrEnum
from pathlib import Path
from typing import NamedTuple

from tests.accuracy.routes.columns import COLUMNS, write_inputs
from tests.accuracy.routes.rows import ROWS, Need
from tests.support import cli


class Grade(StrEnum):
    RIGHT = "."
    RIGHTLY_UNKNOWN = "~"
    UNKNOWN = "?"
    FALSE_PASS = "Y"
    FALSE_ALARM = "N"
    ERROR = "E"


class Cell(NamedTuple):
    grade: Grade
    command: str

    @property
    def is_right(self) -> bool:
        return self.grade in (Grade.RIGHT, Grade.RIGHTLY_UNKNOWN)


def expected_verdict(row_name: str, kind: str, column_name: str) -> str | None:
    """Return what follows from the obstacle, or None if the question is not asked."""
    row = ROWS[row_name]
    column = COLUMNS[column_name]
    needs = column.needs_for(kind)
    if needs is None or column_name in row.skips:
        return None
    if row.stops & needs:
        return "no"
    return None if row.stops is Need.POD else "yes"


def ask_column(column_name: str, names: dict[str, str], *options: str) -> tuple[str, cli.Result]:
    """Return the verdict and the whole result. The inputs must be in the current directory."""
    arguments = shlex.split(COLUMNS[column_name].command.format(**names))
    result = cli.run(*arguments, "-c", "snapshot.json", *options, "-o", "json", exit_codes=range(256))
    if not result.stdout:
        return "error", result
    keeps_every_node = column_name == "shrink" and not result.report["nodes"]
    return "no" if keeps_every_node else result.report["verdict"], result


def replay(row_name: str, kind: str, directory: Path, columns: Iterable[str] = COLUMNS) -> dict[str, Cell]:
    """Return the cells by column."""
    names = write_inputs(row_name, kind, directory)
    cells = {}
    with contextlib.chdir(directory):
        for column_name in columns:
            if expected := expected_verdict(row_name, kind, column_name):
                verdict, result = ask_column(column_name, names, "--no-fixes")
                cells[column_name] = Cell(_grade(verdict, expected, ROWS[row_name]), result.command)
    return cells


def _grade(verdict, expected, row):
    if verdict == expected:
        return Grade.RIGHT
    if verdict == "unknown":
        return Grade.RIGHTLY_UNKNOWN if row.may_be_unknown and expected == "no" else Grade.UNKNOWN
    return {"yes": Grade.FALSE_PASS, "no": Grade.FALSE_ALARM}.get(verdict, Grade.ERROR)
