"""Score --since on the packed mutants or on recorded faults, and list the answers that it does not settle."""

import argparse
import gc
import re
from pathlib import Path

from tests.accuracy.faults import records as fault_records
from tests.accuracy.mutants import records as mutant_records
from tests.accuracy.since.score import RECORDS, score_mutant, score_record


def _rows(options):
    flags = () if options.fixes else ("--no-fixes",)
    if options.inputs == "faults":
        for record in fault_records.read(options.file or RECORDS)[:: options.every]:
            if re.search(options.pattern, f"{record['seed']} {record['kind']}"):
                yield from score_record(record, *flags)
        return
    base = mutant_records.read(options.file or mutant_records.BUNDLED)
    for case in mutant_records.cases(base["mutants"])[:: options.every]:
        if re.search(options.pattern, str(case)):
            yield score_mutant(base, case, options.seed, *flags)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.accuracy.since", description=__doc__)
    parser.add_argument("inputs", choices=["mutants", "faults"])
    parser.add_argument("pattern", nargs="?", default="", help="a regular expression for the names of the cases")
    parser.add_argument("--file", type=Path, help="other packed mutants, or other records")
    parser.add_argument("--every", type=int, default=1, metavar="N", help="take every Nth case")
    parser.add_argument("--seed", type=int, default=1, help="for the harmless differences of mutants")
    parser.add_argument("--fixes", action="store_true", help="search for fixes too")
    rows = []
    for row in _rows(parser.parse_args()):
        rows.append(row)
        if not (row["right"] and row["bisected"]):
            print(
                "not bisected:" if row["right"] else "wrong:",
                row["name"],
                "->",
                row["first"],
                row["notes"],
                flush=True,
            )
    right = [row for row in rows if row["right"]]
    print(
        f"{len(right)} of {len(rows)} answers are right, {sum(row['bisected'] for row in right)} of them by bisection"
    )
    faults = {row["name"].partition(" ")[2] for row in rows}
    missed = {row["name"].partition(" ")[2] for row in rows if not row["right"]}
    print(f"{len(faults - missed)} of {len(faults)} faults are right in every answer")


if __name__ == "__main__":
    gc.set_threshold(100_000, 10, 100)
    main()
