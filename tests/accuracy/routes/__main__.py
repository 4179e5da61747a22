"""Print the matrix of recorded obstacles and questions. Exit with 1 if a cell is wrong, other than a known gap."""

import argparse
import tempfile
from collections import Counter
from itertools import product
from pathlib import Path

from tests.accuracy.routes.columns import COLUMNS
from tests.accuracy.routes.matrix import Grade, replay
from tests.accuracy.routes.rows import KNOWN_GAPS, ROWS
from tests.accuracy.routes.workloads import KINDS

_TITLE_WIDTH = 36


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.accuracy.routes", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="ROW, KIND, COLUMN", help="default: all")
    parser.add_argument(
        "--keep", type=Path, metavar="DIR", help="keep the inputs, and print the wrong cells' commands"
    )
    options = parser.parse_args()
    if unknown := set(options.names).difference(ROWS, KINDS, COLUMNS):
        parser.error(f"{min(unknown)!r} not found; choose from {', '.join([*ROWS, *KINDS, *COLUMNS])}")
    rows, kinds, columns = (
        [name for name in axis if name in options.names] or axis for axis in (ROWS, KINDS, COLUMNS)
    )
    for position, column in enumerate(columns):
        print(" " * _TITLE_WIDTH + "| " * position + column)
    counts = Counter()
    wrong_commands = []
    with tempfile.TemporaryDirectory() as scratch:
        for row, kind in product(rows, kinds):
            if kind not in ROWS[row].kinds:
                continue
            directory = Path(options.keep or scratch, row, kind)
            directory.mkdir(parents=True, exist_ok=True)
            cells = replay(row, kind, directory, columns)
            counts.update(cell.grade for cell in cells.values())
            wrong = [cell for cell in cells.values() if not cell.is_right and row not in KNOWN_GAPS]
            wrong_commands += (f"(cd {directory} && {cell.command})" for cell in wrong)
            grades = " ".join(cells[column].grade if column in cells else " " for column in columns)
            print(f"{row} {kind}".ljust(_TITLE_WIDTH) + grades, flush=True)
    for command in wrong_commands if options.keep else ():
        print(command)
    totals = (f"{counts[grade]} {grade.name.lower().replace('_', ' ')} ({grade})" for grade in Grade)
    print(f"{counts.total()} cells: {', '.join(totals)}")
    return int(bool(wrong_commands))


if __name__ == "__main__":
    raise SystemExit(main())
