"""Seed random one-line faults in a copy of the current commit, and report which the default test run misses."""

import argparse
from itertools import accumulate
from pathlib import Path

from tests.mutation.faults import Fault, draw
from tests.mutation.line_map import LineMap
from tests.mutation.scratch import copy_repository, run_tests, seeded

_FIRST_BATCH = 15
"""Most faults fail one of a few tests, and collecting the modules of all the others takes longer than those."""
_WATCHDOG = "--timeout=90"


def failures(results: dict[str, dict]) -> list[str]:
    return [test for test, result in results.items() if result["failed"]]


def catching_test(copy: Path, fault: Fault, tests: list[str]) -> str | None:
    """Return the first test that fails with the fault, and passes after the same tests without it."""
    while tests:
        with seeded(copy, fault):
            failed = failures(run_tests(copy, "-x", _WATCHDOG, only=tests))
        if not failed:
            break
        # If an import fails, the failure belongs to no test.
        count = tests.index(failed[0]) + 1 if failed[0] in tests else len(tests)
        if not failures(run_tests(copy, "-x", _WATCHDOG, only=tests[:count])):
            return failed[0]
        tests = tests[count:]
    return None


def try_covering_tests(copy: Path, fault: Fault, line_map: LineMap, max_seconds: float) -> str | None:
    tests = line_map.tests_for(fault)
    count = 1 + sum(total < max_seconds for total in accumulate(map(line_map.seconds, tests)))
    return catching_test(copy, fault, tests[:_FIRST_BATCH]) or catching_test(copy, fault, tests[_FIRST_BATCH:count])


def try_all_tests(copy: Path, faults: list[Fault]) -> dict[Fault, str | None]:
    """Run all default tests once with all the faults, then the failed ones with each fault alone.

    This reaches the tests that coverage cannot link to a line: through a subprocess, a cache or a constant.
    """
    with seeded(copy, *faults):
        failed = failures(run_tests(copy, _WATCHDOG))
    if any("::" not in test for test in failed):
        if len(faults) == 1:
            return {faults[0]: None if failures(run_tests(copy, "--collect-only")) else failed[0]}
        return try_all_tests(copy, faults[::2]) | try_all_tests(copy, faults[1::2])
    broken = failures(run_tests(copy, _WATCHDOG, only=failed)) if failed else []
    return {fault: catching_test(copy, fault, [test for test in failed if test not in broken]) for fault in faults}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.mutation", description=__doc__)
    parser.add_argument("directory", type=Path, help="holds the copy, pytest's log, and coverage for later runs")
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--count", type=int, default=40, help="number of faults")
    parser.add_argument("--only", type=int, nargs="+", metavar="N", help="try only the faults with these numbers")
    parser.add_argument("--seconds", type=float, default=20, help="traced test time to spend on each fault alone")
    parser.add_argument("--quick", action="store_true", help="skip the run of all default tests on the survivors")
    parser.add_argument("--unexecuted", action="store_true", help="only list the statements that no test runs")
    options = parser.parse_args()
    copy = options.directory.resolve() / "copy"
    copy_repository(copy)
    line_map = LineMap.record(copy)
    if options.unexecuted:
        for path in line_map.sources:
            if lines := line_map.unexecuted(path):
                print(path, *lines)
        return
    population = draw(copy, options.seed)
    numbers = {population[number - 1]: number for number in options.only or range(1, options.count + 1)}
    caught_by = {}
    for fault, number in numbers.items():
        caught_by[fault] = try_covering_tests(copy, fault, line_map, options.seconds)
        print(f"{number}. {fault}\n    {caught_by[fault] or 'not caught so far'}", flush=True)
    if not options.quick and (survivors := [fault for fault in numbers if not caught_by[fault]]):
        caught_by |= try_all_tests(copy, survivors)
        for fault in survivors:
            print(f"{numbers[fault]}. {caught_by[fault] or 'SURVIVED'}")
    caught_count = sum(map(bool, caught_by.values()))
    print(f"caught {caught_count} of {len(numbers)} faults, drawn from {len(population)} with seed {options.seed}")


if __name__ == "__main__":
    main()
