"""Runs the CLI in process and checks the invariants that must hold for any input."""

from __future__ import annotations

import contextlib
import io
import json
import re
import signal
import sys
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from types import FrameType

import yaml

from commands import main
from kschedctl.safe_text import safe_text

_YAML_LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
_UNSAFE_SHOWN = re.compile(r"\\u\{[0-9a-f]+\}")

SECONDS = 20.0
"""CPU time limit for a run on a few kilobytes of input. The slowest run takes a tenth of it."""
_WAITING = 300.0
"""Wall-clock limit for a run, because a run that blocks forever uses no CPU time."""
BYTES = 4_000_000
"""Output size limit for a run on such an input."""


class OutOfTimeError(BaseException):
    """The run timed out. This is a BaseException so that the CLI's handlers do not catch it."""


@dataclass(frozen=True, slots=True)
class Done:
    """The exit code, output and CPU time of a run."""

    code: int
    out: str
    err: str
    seconds: float


@contextlib.contextmanager
def limited(seconds: float) -> Iterator[None]:
    """Raise OutOfTimeError if the block exceeds `seconds` of CPU time. Works only in the main thread."""

    def give_up(signal_: int, frame: FrameType | None) -> None:
        raise OutOfTimeError

    before = {number: signal.signal(number, give_up) for number in (signal.SIGPROF, signal.SIGALRM)}
    signal.setitimer(signal.ITIMER_PROF, seconds)
    signal.setitimer(signal.ITIMER_REAL, _WAITING)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)
        signal.setitimer(signal.ITIMER_REAL, 0)
        for number, handler in before.items():
            signal.signal(number, handler)


def run(arguments: Sequence[str], stdin: bytes = b"") -> Done:
    out = _text()
    err = _text()
    own = sys.stdin
    sys.stdin = io.TextIOWrapper(io.BytesIO(stdin))
    code: object = None
    start = time.process_time()
    try:
        with limited(SECONDS), contextlib.redirect_stdout(out), contextlib.redirect_stderr(err):
            main.run(arguments)
    except SystemExit as end:
        code = end.code
    except OutOfTimeError:
        code = 124
    finally:
        sys.stdin = own
    number = code if isinstance(code, int) else 0 if code is None else -1
    return Done(number, _content(out), _content(err), time.process_time() - start)


def _text() -> io.TextIOWrapper:
    return io.TextIOWrapper(io.BytesIO(), encoding="utf-8", errors="backslashreplace")


def _content(stream: io.TextIOWrapper) -> str:
    stream.flush()
    buffer = stream.buffer
    assert isinstance(buffer, io.BytesIO)
    return buffer.getvalue().decode("utf-8", "backslashreplace")


def violations(done: Done, output: str) -> list[str]:
    """Return the invariants that a run violated.

    Args:
        done: The result of the run.
        output: The requested output format.
    """
    problems = []
    if done.code == 124:
        problems.append(f"does not finish within {SECONDS:g} s")
    elif done.code not in (0, 1, 2):
        problems.append(f"exit code {done.code}")
    if "internal error" in done.err or "Traceback" in done.err:
        problems.append(
            next(line for line in done.err.splitlines() if "internal error" in line or "Traceback" in line)
        )
    if done.code == 2 and not done.err and not done.out:
        problems.append("exit code 2 without a message")
    if len(done.out) + len(done.err) > BYTES:
        problems.append(f"prints {len(done.out) + len(done.err)} bytes")
    # File content is data, not terminal output, so it need not be escaped.
    if output != "-" and (raw := safe_text(done.out + done.err, keep_newlines=True)) != done.out + done.err:
        problems.append(f"prints {_UNSAFE_SHOWN.findall(raw)[0]} unescaped")
    if done.out and (problem := _unparsed(done.out, output)):
        problems.append(problem)
    return problems


def _unparsed(text: str, output: str) -> str:
    try:
        if output == "json":
            json.loads(text)
        elif output == "yaml":
            list(yaml.load_all(text, _YAML_LOADER))
    except (ValueError, yaml.YAMLError) as error:
        return f"stdout is not valid {output}: {str(error)[:100]}"
    return ""
