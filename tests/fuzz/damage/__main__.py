"""Run commands on damaged clusters, and exit with 1 if any run has an internal error."""

import argparse
import gc
import os
import tempfile
from collections import Counter
from functools import cache
from pathlib import Path

from commands import program
from tests.fuzz.damage.clusters import bundled_groups, read_cluster
from tests.fuzz.damage.runs import run_seed


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.fuzz.damage", description=__doc__)
    parser.add_argument("clusters", nargs="*", type=Path, help="further cluster files, which get half of the runs")
    parser.add_argument("--first", type=int, default=1000, help="the first seed")
    parser.add_argument("--count", type=int, default=500, help="the number of runs")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="leave the files of the last run in this directory")
    options = parser.parse_args()
    groups = list(bundled_groups())
    if options.clusters:
        groups += [list(map(read_cluster, options.clusters))] * len(groups)
    gc.freeze()
    gc.set_threshold(500_000)

    exit_codes: Counter[int] = Counter()
    failed_seeds = []
    seconds = 0.0
    with tempfile.TemporaryDirectory(prefix="kschedctl-damage-") as scratch:
        directory = options.keep or Path(scratch)
        directory.mkdir(parents=True, exist_ok=True)
        os.chdir(directory)
        for seed in range(options.first, options.first + options.count):
            run = run_seed(seed, groups)
            exit_codes[run.done.code] += 1
            seconds += run.done.seconds
            if run.problems:
                failed_seeds.append(seed)
                print(f"seed {seed}: {run}", flush=True)
    print(f"{options.count} runs in {seconds:.0f} CPU seconds, exit codes {dict(sorted(exit_codes.items()))}")
    print(f"{len(failed_seeds)} failed", *failed_seeds)
    return 1 if failed_seeds else 0


if __name__ == "__main__":
    program.root_command = cache(program.root_command)  # build the CLI once, not for every run
    raise SystemExit(main())
