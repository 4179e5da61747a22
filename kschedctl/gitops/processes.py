"""Run a program with a time limit, and leave none of its processes behind."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Final

_SHELL: Final = "/bin/sh"
_MAX_TIMEOUT_SECONDS: Final = 2_000_000
"""poll() takes 32-bit milliseconds, so a longer limit counts as none."""


def run_process(
    command: Sequence[str | Path],
    timeout: float,
    directory: Path | None = None,
    environment: Mapping[str, str] | None = None,
) -> subprocess.CompletedProcess[bytes]:
    """Run a command without a terminal, and capture its output.

    Raises:
        OSError: It cannot be started.
        subprocess.TimeoutExpired: It did not finish in time.
    """
    with ExitStack() as stack:
        process = subprocess.Popen(
            command,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            cwd=directory,
            env=environment,
            start_new_session=True,
        )
        stack.enter_context(process)
        stack.callback(_kill_with_children, process)
        if os.path.exists(_SHELL):
            stack.callback(stack.enter_context(_start_watchdog(process.pid)).kill)
        stdout, stderr = process.communicate(timeout=timeout if timeout < _MAX_TIMEOUT_SECONDS else None)
    return subprocess.CompletedProcess(command, process.returncode, stdout, stderr)


def _start_watchdog(process_group: int) -> subprocess.Popen[bytes]:
    """Kill a process group when this process dies. SIGKILL allows no cleanup, but it closes the pipe."""
    return subprocess.Popen(
        [_SHELL, "-c", f"read line; kill -s KILL -- -{process_group}"],
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
    )


def _kill_with_children(process: subprocess.Popen[bytes]) -> None:
    with suppress(OSError):  # all of them have exited
        if sys.platform != "win32":
            os.killpg(process.pid, signal.SIGKILL)
        elif process.poll() is None:
            subprocess.run(["taskkill", "/F", "/T", "/PID", str(process.pid)], capture_output=True, check=False)
