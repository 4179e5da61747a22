"""Run the fuzzer: `python -m tests.fuzz --hours 2`. To reproduce one input, use `--only typed --number 17`."""

from __future__ import annotations

import argparse
import gc
import os
import resource
import tempfile
import time
from collections import Counter
from collections.abc import Sequence
from functools import cache
from pathlib import Path

from commands import program
from tests.fuzz.campaign import Tally, campaign, generators

_A_TIME = 200
_TOLD = 10_000
_MOST_MEMORY = 3 * 2**30


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the fuzzer and return 1 if it finds a violation."""
    asked = _parsed(arguments)
    os.environ.setdefault("COLUMNS", "80")
    gc.set_threshold(200_000, 2, 2)  # same as the CLI
    until = time.monotonic() + asked.hours * 3600
    names = asked.only or list(generators())
    inputs: Counter[str] = Counter()
    codes: Counter[int] = Counter()
    kinds: Counter[str] = Counter()
    slowest = 0.0
    number = asked.first
    start = time.monotonic()
    with tempfile.TemporaryDirectory(prefix="kschedctl-fuzz-") as folder:
        os.chdir(folder)
        while time.monotonic() < until:
            numbers = range(number, number + (1 if asked.number is not None else _A_TIME))
            tally = campaign(names, [asked.number] if asked.number is not None else numbers, Path(folder), until)
            _tell(tally, kinds)
            inputs += tally.inputs
            codes += tally.codes
            slowest = max(slowest, tally.slowest)
            number += _A_TIME
            if number % _TOLD == 0:
                print(f"{inputs.total():,} inputs, {kinds.total()} violations", flush=True)
            if asked.number is not None:
                break
    took = time.monotonic() - start
    print(f"{inputs.total():,} inputs in {took:.0f} s, slowest run {slowest:.2f} s, exit codes {dict(codes)}")
    print(", ".join(f"{name} {count:,}" for name, count in inputs.items()), f"; next --first {number}")
    for what, count in kinds.most_common():
        print(f"{count:6} x {what}")
    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1024
    print(f"{kinds.total()} violations of {len(kinds)} kinds; peak memory {peak} MB")
    return 1 if kinds else 0


def _parsed(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.fuzz", description=__doc__)
    parser.add_argument("--hours", type=float, default=0.05, help="how long to run")
    parser.add_argument("--first", type=int, default=1_000_000, help="number of the first input")
    parser.add_argument("--number", type=int, help="run only this input")
    parser.add_argument("--only", nargs="+", choices=list(generators()), help="run only these generators")
    return parser.parse_args(arguments)


def _tell(tally: Tally, kinds: Counter[str]) -> None:
    """Print each finding, with its arguments if it is the first of its kind."""
    for finding in tally.findings:
        command_line = "" if kinds[finding.what] else f"  {' '.join(finding.arguments)}"
        print(f"--only {finding.generator} --number {finding.number}: {finding.what}{command_line}", flush=True)
        kinds[finding.what] += 1


if __name__ == "__main__":
    program.root_command = cache(program.root_command)  # build the CLI once, not for every input
    resource.setrlimit(resource.RLIMIT_AS, (_MOST_MEMORY, _MOST_MEMORY))
    raise SystemExit(main())
