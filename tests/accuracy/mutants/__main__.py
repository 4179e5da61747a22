"""Ask kschedctl about packed mutants, and score its causes and fixes. Exit with 1 if a threshold is missed."""

import argparse
import gc
import json
import os
import re
from pathlib import Path

from tests.accuracy.mutants import records
from tests.accuracy.mutants.questions import inputs
from tests.accuracy.mutants.score import COUNTS, SHARES, evaluate, figures, missed_thresholds


def _parser():
    parser = argparse.ArgumentParser(prog="python -m tests.accuracy.mutants", description=__doc__)
    parser.add_argument("pattern", nargs="?", default="", help="a regular expression for 'QUESTION ID'")
    parser.add_argument("--file", type=Path, default=records.BUNDLED, help="the packed mutants of another base")
    parser.add_argument("--every", type=int, default=1, metavar="N", help="take every Nth mutant")
    parser.add_argument("--details", type=Path, metavar="FILE", help="write each cause and fix as a line of JSON")
    parser.add_argument("--extract", type=Path, metavar="DIR", help="write the inputs of the first match")
    for name in SHARES + COUNTS:
        parser.add_argument(f"--{name}", type=int, metavar="MIN_PERCENT" if name in SHARES else "MAX")
    return parser


def _print_table(rows):
    groups = {}
    for row in rows:
        for name in (re.match(r"\w+", row["id"])[0], row["question"]):
            groups.setdefault(name, []).append(row)
    print(" " * 32, *(f"{name.upper():>10}" for name in ("answers", *SHARES, *COUNTS)))
    for name, group in sorted(groups.items()):
        print(f"{name:32}", *(f"{value:10}" for value in (len(group), *figures(group).values())))
    totals = (f"{name} {value}{'%' if name in SHARES else ''}" for name, value in figures(rows).items())
    print(f"{len(rows)} answers:", ", ".join(totals))


def main() -> int:
    parser = _parser()
    options = parser.parse_args()
    if not options.file.is_file() or options.file.suffix != ".xz":
        parser.error(f"{options.file} is not a packed base; create one with python -m tests.accuracy.mutants.record")
    base = records.read(options.file)
    cases = [
        case for case in records.cases(base["mutants"][:: options.every]) if re.search(options.pattern, str(case))
    ]
    if not cases:
        parser.error(f"no mutant matches {options.pattern!r}")
    if options.extract:
        given = inputs(base, *cases[0])
        options.extract.mkdir(parents=True, exist_ok=True)
        given.write(options.extract)
        print(json.dumps(cases[0].mutant))
        print("kschedctl", *given.command)
        return 0
    rows = [evaluate(base, case) for case in cases]
    if options.details:
        options.details.write_text("".join(json.dumps(row) + "\n" for row in rows))
    _print_table(rows)
    thresholds = {name: limit for name in SHARES + COUNTS if (limit := getattr(options, name)) is not None}
    return int(bool(missed_thresholds(rows, thresholds)))


if __name__ == "__main__":
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
    gc.set_threshold(100_000, 10, 100)
    raise SystemExit(main())
