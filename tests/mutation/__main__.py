"""Seed random one-line faults in a copy of the current commit, and report which the default test run misses."""

import argparse
import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from queue import SimpleQueue

from tests.mutation.faults import draw
from tests.mutation.scratch import copy_repository
from tests.mutation.search import FaultSearch
from tests.mutation.unexecuted import unexecuted_statements

_MODULES_PER_RUN = 20
"""Starting pytest takes seconds, but each catch collects the modules of its run again."""


def run_default_tests(search: FaultSearch, copies: list[Path]) -> None:
    paths = (path.relative_to(copies[0]).as_posix() for path in copies[0].glob("tests/**/test_*.py"))
    # The end-to-end tests need a control plane, and pytest ignores them only if no argument names them.
    modules = sorted(path for path in paths if not path.startswith("tests/e2e/"))
    # A bisection repeats its test, so the long tests of accuracy should meet few faults.
    modules.sort(key=lambda module: module.startswith("tests/accuracy/"))
    idle_copies = SimpleQueue()
    for copy in copies:
        idle_copies.put(copy)

    def run_from(start: int) -> None:
        copy = idle_copies.get()
        try:
            search.run(copy, modules[start : start + _MODULES_PER_RUN])
        finally:
            idle_copies.put(copy)

    with ThreadPoolExecutor(len(copies)) as pool:
        list(pool.map(run_from, range(0, len(modules), _MODULES_PER_RUN)))


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.mutation", description=__doc__)
    parser.add_argument("directory", type=Path, help="holds a copy and pytest's log for each job")
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--count", type=int, default=40, help="number of faults")
    parser.add_argument("--only", type=int, nargs="+", metavar="N", help="try only the faults with these numbers")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="number of test runs at a time")
    parser.add_argument("--unexecuted", action="store_true", help="only list the statements that no test runs")
    options = parser.parse_args()
    copies = [options.directory.resolve() / str(job) / "copy" for job in range(options.jobs)]
    for copy in copies:
        copy_repository(copy)
    if options.unexecuted:
        for path, lines in unexecuted_statements(copies[0]):
            print(path, *lines)
        return
    population = draw(copies[0], options.seed)
    numbers = {population[number - 1]: number for number in options.only or range(1, options.count + 1)}
    search = FaultSearch(
        list(numbers), lambda fault, test: print(f"{numbers[fault]}. {fault}\n    {test}", flush=True)
    )
    run_default_tests(search, copies)
    for fault in search.survivors:
        print(f"{numbers[fault]}. {fault}\n    SURVIVED")
    for test in sorted(search.unexplained):
        print(f"{test} failed, but no single fault causes that")
    drawn = f"drawn from {len(population)} with seed {options.seed}"
    print(f"caught {len(search.caught_by)} of {len(numbers)} faults, {drawn}")


if __name__ == "__main__":
    main()
