"""Measure the CPU time and peak memory of whole commands on production-shaped clusters."""

from __future__ import annotations

import argparse
import math
import shutil
import signal
import sys
import tempfile
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from tests.benchmarks.processes import Run, execute, median_run
from tests.benchmarks.production.cluster import MIN_NODES
from tests.benchmarks.production.files import FILES, LOST_ZONE, input_file
from tests.benchmarks.production.templates import ZONE
from tests.benchmarks.table import markdown, number

ROWS = {
    "explain": "explain pod.json -c cluster.yaml",
    "release": "simulate -f release.yaml -c cluster.json --rollout rolling",
    "drain": f"drain {ZONE}={LOST_ZONE} -c cluster.json",
    "tight": f"simulate -c cluster.json --fail-domain {ZONE}={LOST_ZONE} --fail-mode gone",
    "survives": "gate survives.json -c cluster.json",
    "drainable": "gate drainable.json -c cluster.json",
    "check": "check -c cluster.json",
    "shrink": "plan --shrink -c cluster.json",
    "displaced": "simulate -c two-zones.json -c displaced.json -q",
}
_CURRENT = "current"
_ANY_EXIT_CODE = range(-signal.NSIG, 256)


@dataclass(frozen=True)
class Measurement:
    row: str
    nodes: int
    side: str
    run: Run

    @property
    def completed(self) -> bool:
        return bool(self.run.output) and self.run.code in (0, 1)


def _program(name: str) -> str:
    path = shutil.which(name)
    if path is None:
        raise argparse.ArgumentTypeError(f"executable {name!r} not found")
    return str(Path(path).absolute())


def _options(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.production", description=__doc__)
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=list(ROWS), help="default: all")
    parser.add_argument("--nodes", nargs="+", type=int, default=[600], help="cluster sizes; shrink uses a tenth")
    parser.add_argument("--baseline", type=_program, help="another kschedctl, run at the smallest size")
    parser.add_argument("--one-order", action="store_true", help="also run with --orders 1, at the smallest size")
    parser.add_argument("--inputs", type=Path, help="keep the generated files here and reuse them")
    parser.add_argument("--repeat", type=int, default=1, help="report the median of this many runs")
    parser.add_argument("--seed", type=int, default=1, help="random seed")
    options = parser.parse_args(arguments)
    if min(options.nodes) < MIN_NODES or options.repeat < 1:
        parser.error(f"--nodes must be at least {MIN_NODES}, and --repeat at least 1")
    return options


def _measure(row: str, size: int, folder: Path, options: argparse.Namespace) -> Iterator[Measurement]:
    nodes = max(size // 10, MIN_NODES) if row == "shrink" else size

    def with_paths(arguments: str) -> list[str]:
        words = arguments.split()
        return [str(input_file(folder, word, nodes, options.seed)) if word in FILES else word for word in words]

    commands = {_CURRENT: [sys.executable, "-m", "kschedctl", *with_paths(ROWS[row])]}
    if size == min(options.nodes):
        if options.baseline:
            commands["baseline"] = [options.baseline, *with_paths(ROWS[row])]
        if options.one_order:
            commands["one order"] = [*commands[_CURRENT], "--orders", "1"]
    runs: dict[str, list[Run]] = {side: [] for side in commands}
    for _ in range(options.repeat):  # in turns, so that all sides meet the same load
        for side, command in commands.items():
            runs[side].append(run := execute(*command, expected=_ANY_EXIT_CODE))
            headline = (run.output or run.errors).partition("\n")[0]
            figures = f"{number(run.processor)} s, {run.megabytes:,.0f} MB, exit code {run.code}"
            print(f"{row}, {nodes:,} nodes, {side}: {figures}\n  {headline}", flush=True)
    for side, repeats in runs.items():
        failed = (run for run in repeats if not Measurement(row, nodes, side, run).completed)
        yield Measurement(row, nodes, side, next(failed, median_run(repeats)))


def summary(measurements: Sequence[Measurement]) -> str:
    """Return a table. Ratios and exponents compare with the row's previous completed run of the current code."""
    lines = []
    previous: dict[str, Measurement] = {}
    for measured in measurements:
        run = measured.run
        ratio = ""
        exponent = ""
        if measured.completed and (other := previous.get(measured.row)):
            factor = run.processor / other.run.processor
            if measured.side != _CURRENT:
                ratio = f"{factor:.2f}x"
            elif measured.nodes != other.nodes:
                exponent = f"{math.log(factor, measured.nodes / other.nodes):.2f}"
        if measured.completed and measured.side == _CURRENT:
            previous[measured.row] = measured
        figures = [number(run.processor), f"{run.megabytes:,.0f}", str(run.code), ratio, exponent]
        lines.append([measured.row, f"{measured.nodes:,}", measured.side, *figures])
    return markdown(["row", "nodes", "side", "CPU s", "MB", "exit", "ratio", "exponent"], lines)


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the benchmark, and return 1 if a command gave no result."""
    options = _options(arguments)
    with tempfile.TemporaryDirectory(prefix="kschedctl-production-") as scratch:
        measurements = [
            measured
            for row in options.rows
            for size in sorted(set(options.nodes))
            for measured in _measure(row, size, options.inputs or Path(scratch), options)
        ]
    print(f"\n{summary(measurements)}")
    return 0 if all(measured.completed for measured in measurements) else 1


if __name__ == "__main__":
    sys.exit(main())
