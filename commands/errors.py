"""Convert exceptions to messages on stderr and an exit code."""

from __future__ import annotations

import traceback
from collections.abc import Callable, Sequence
from enum import IntEnum
from typing import Any, Final

import typer

from kschedctl.errors import InputErrors, KschedError, PluginError

from .messages import say


class ExitCode(IntEnum):
    """Process exit codes. They do not depend on the output format."""

    YES = 0
    NO = 1
    FAILED = 2
    INTERRUPTED = 130


_MOST_PROBLEMS = 50
_NEEDED_BY_FEW: Final = {
    "cronsim": "evaluating the schedule of a NodePool budget",
    "jsonschema": "reading a scenario, a catalogue or a sweep",
    "kubernetes": "reading a live cluster",
    "networkx": "writing a graph",
}
"""Lazily imported libraries, and the feature that needs each."""


def guarded(command: Callable[[], Any], arguments: Sequence[str]) -> int:
    """Run a command and return its exit code, reporting any exception on stderr.

    Tracebacks are printed only if `arguments` contains `--debug`.
    """
    try:
        return int(command() or 0)
    except KschedError as error:
        if isinstance(error, PluginError) and "--debug" in arguments:
            traceback.print_exc()
        _report(error)
    except typer.Abort:
        return _interrupted()
    except typer.TyperException as error:
        _report_usage(error)
    except KeyboardInterrupt:
        return _interrupted()
    except ModuleNotFoundError as error:
        if not _report_missing(error):
            _report_internal(error, debug="--debug" in arguments)
    except Exception as error:
        _report_internal(error, debug="--debug" in arguments)
    return ExitCode.FAILED


def _report(error: KschedError) -> None:
    problems: Sequence[KschedError] = error.problems if isinstance(error, InputErrors) else (error,)
    for problem in problems[:_MOST_PROBLEMS]:
        say(str(problem), "error")
        if problem.hint:
            say(problem.hint, "hint")
    if (left := len(problems) - _MOST_PROBLEMS) > 0:
        say(f"{left} more problems in the input", "error")


def _report_usage(error: typer.TyperException) -> None:
    similar = getattr(error, "possibilities", None)
    text = error.message if similar else " ".join(error.format_message().split())
    say(text[:1].lower() + text[1:].removesuffix("."), "error")
    if similar:
        say(f"did you mean {' or '.join(similar)}?", "hint")
    context = getattr(error, "ctx", None)
    if context is not None:
        say(f"see {context.command_path} --help", "hint")


def _report_missing(error: ModuleNotFoundError) -> bool:
    """Report a missing lazily imported library. Return False for any other module."""
    library = (error.name or "").partition(".")[0]
    if library not in _NEEDED_BY_FEW:
        return False
    say(f"{_NEEDED_BY_FEW[library]} needs the library {library}, which is not installed", "error")
    say(f"pip install {library}", "hint")
    return True


def _report_internal(error: Exception, *, debug: bool) -> None:
    if debug:
        traceback.print_exc()
    say(f"internal error: {type(error).__name__}: {error}", "error")
    rest = "please report it" if debug else "please report it with the output of --debug"
    say(f"this is a bug in kschedctl, not in your input; {rest}", "hint")


def _interrupted() -> int:
    say("interrupted")
    return ExitCode.INTERRUPTED
