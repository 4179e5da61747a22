"""Run a program with limits on its time and output, and leave none of its processes behind."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import IO, Final

from kschedctl.errors import InputError

_SHELL: Final = "/bin/sh"
_MAX_TIMEOUT_SECONDS: Final = 2_000_000
"""Some systems take 32-bit milliseconds, so a longer limit is cut to this."""
_CHUNK_BYTES: Final = 1 << 16
MAX_OUTPUT_BYTES: Final = 100_000_000
"""A few lines of a template can print gigabytes, and parsing takes many times the size of the text."""


class OutputLimitError(InputError):
    """A program prints more than any chart or kustomization needs."""


class _Capture(threading.Thread):
    """Reads one stream of a process, and kills the process if that exceeds the limit."""

    def __init__(self, process: subprocess.Popen[bytes], stream: IO[bytes] | None) -> None:
        super().__init__(daemon=True)  # a process that has left the group can keep the stream open
        assert stream is not None
        self._process = process
        self._stream = stream
        self.content = bytearray()
        self.start()

    @property
    def is_too_large(self) -> bool:
        return len(self.content) > MAX_OUTPUT_BYTES

    def run(self) -> None:
        with suppress(OSError, ValueError):  # the stream is closed after a timeout
            while not self.is_too_large and (chunk := self._stream.read(_CHUNK_BYTES)):
                self.content += chunk
        if self.is_too_large:
            _kill_with_children(self._process)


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
        OutputLimitError: It prints too much.
    """
    with ExitStack() as stack:
        process = subprocess.Popen(
            command,
            bufsize=0,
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
        deadline = time.monotonic() + min(timeout, _MAX_TIMEOUT_SECONDS)
        stdout, stderr = _Capture(process, process.stdout), _Capture(process, process.stderr)
        for capture in (stdout, stderr):
            capture.join(deadline - time.monotonic())
            if capture.is_alive():
                raise subprocess.TimeoutExpired(command[0], timeout)
        process.wait(deadline - time.monotonic())
    if stdout.is_too_large or stderr.is_too_large:
        raise OutputLimitError(
            f"{Path(command[0]).name} has printed more than {MAX_OUTPUT_BYTES // 1_000_000} MB",
            hint="Look for a loop that repeats too often, or render the parts separately.",
        )
    return subprocess.CompletedProcess(command, process.returncode, bytes(stdout.content), bytes(stderr.content))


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
