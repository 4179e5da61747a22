"""Run time and peak memory of subprocesses."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from time import perf_counter
from typing import Any

ROOT = Path(__file__).parents[2]


@dataclass(frozen=True, slots=True)
class Run:
    """A finished process: wall-clock seconds, CPU seconds, peak resident megabytes, and output."""

    seconds: float
    processor: float
    megabytes: float
    output: str
    code: int = 0
    errors: str = ""


def run(*arguments: str, expected: Sequence[int] = (0, 1)) -> Run:
    """Run Python with these arguments and wait for it. See `execute`."""
    return execute(sys.executable, *arguments, expected=expected)


def execute(*command: str, expected: Sequence[int] = (0, 1), directory: Path = ROOT) -> Run:
    """Run a command and wait for it.

    Raises:
        RuntimeError: The exit code is not in `expected`.
    """
    with tempfile.TemporaryFile() as out, tempfile.TemporaryFile() as err:
        start = perf_counter()
        process = subprocess.Popen(command, cwd=directory, stdout=out, stderr=err)
        _, status, usage = os.wait4(process.pid, 0)
        seconds = perf_counter() - start
        process.returncode = os.waitstatus_to_exitcode(status)
        out.seek(0)
        err.seek(0)
        if process.returncode not in expected:
            raise RuntimeError(f"{' '.join(command)}: exit {process.returncode}: {err.read()[-2000:].decode()}")
        per_megabyte = 1 << 20 if sys.platform == "darwin" else 1 << 10
        return Run(
            seconds,
            usage.ru_utime + usage.ru_stime,
            usage.ru_maxrss / per_megabyte,
            out.read().decode(),
            process.returncode,
            err.read().decode(errors="replace"),
        )


def kschedctl(*arguments: str) -> Run:
    return run("-m", "kschedctl", *arguments)


def engine(*arguments: str) -> dict[str, Any]:
    """Run an `engine.py` loop in a subprocess and return its measurements and peak memory."""
    done = run("-m", "tests.benchmarks.engine", *arguments)
    measured: dict[str, Any] = json.loads(done.output)
    return measured | {"megabytes": done.megabytes}


def median_run(runs: Sequence[Run]) -> Run:
    """Combine runs into one with their median times and memory."""
    return Run(
        median(r.seconds for r in runs),
        median(r.processor for r in runs),
        median(r.megabytes for r in runs),
        runs[-1].output,
        runs[-1].code,
        runs[-1].errors,
    )
