"""Run time and peak memory of subprocesses."""

from __future__ import annotations

import json
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Any

ROOT = Path(__file__).parents[2]
_LAUNCHER = (sys.executable, "-I", "-S", str(Path(__file__).with_name("launcher.py")))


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
        RuntimeError: The command cannot be started, or its exit code is not in `expected`.
    """
    with tempfile.NamedTemporaryFile() as usage:
        launcher = subprocess.run([*_LAUNCHER, usage.name, *command], cwd=directory, capture_output=True, check=False)
        errors = launcher.stderr.decode(errors="replace")
        if launcher.returncode:
            raise RuntimeError(f"cannot run {command[0]}: {errors[-2000:]}")
        done = Run(**json.load(usage), output=launcher.stdout.decode(), errors=errors)
    if done.code not in expected:
        raise RuntimeError(f"{' '.join(command)}: exit {done.code}: {errors[-2000:]}")
    return done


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
