"""Convert exceptions to messages on stderr and an exit code."""

from __future__ import annotations

import errno
import traceback
from collections.abc import Callable, Sequence
from enum import IntEnum
from itertools import groupby
from typing import Any, Final

import typer

from kschedctl.errors import KschedError, PluginError, problems_of
from kschedctl.sources.files.atomic_write import replace_together
from kschedctl.sources.known_secrets import remembering_secrets

from .messages import print_stderr
from .short_help import COMMON_FLAGS
from .usage_hints import option_hints


class ExitCode(IntEnum):
    """Process exit codes. They do not depend on the output format."""

    YES = 0
    NO = 1
    FAILED = 2
    INTERRUPTED = 130


_MAX_PROBLEMS = 50
_OPTIONAL_LIBRARIES: Final = {
    "cronsim": "evaluating the schedule of a NodePool budget",
    "jsonschema": "reading a scenario, a catalogue or a sweep",
    "kubernetes": "reading a live cluster",
    "networkx": "writing a graph",
    "prometheus_client": "writing metrics",
}
"""Lazily imported libraries, and the feature that needs each."""


@remembering_secrets()
def run_guarded(command: Callable[[], Any], arguments: Sequence[str]) -> int:
    """Run a command and return its exit code, reporting any exception on stderr.

    Its output files appear together, and only if it raises nothing.
    Tracebacks are printed only if `arguments` contains `--debug`.
    """
    try:
        with replace_together():
            return int(command() or 0)
    except KschedError as error:
        if isinstance(error, PluginError) and "--debug" in arguments:
            _print_traceback()
        _print_error(error)
    except typer.Abort:
        return _report_interrupt()
    except typer.TyperException as error:
        _report_usage(error)
    except KeyboardInterrupt:
        return _report_interrupt()
    except ModuleNotFoundError as error:
        if not _report_missing_library(error):
            _report_internal_error(error, debug="--debug" in arguments)
    except Exception as error:
        if not _report_exhausted_resource(error):
            _report_internal_error(error, debug="--debug" in arguments)
    return ExitCode.FAILED


def _print_error(error: KschedError) -> None:
    problems = problems_of(error)
    for hint, same_hint in groupby(problems[:_MAX_PROBLEMS], key=lambda problem: problem.hint):
        for problem in same_hint:
            print_stderr(str(problem), "error")
        if hint:
            print_stderr(hint, "hint")
    if (omitted_count := len(problems) - _MAX_PROBLEMS) > 0:
        print_stderr(f"{omitted_count} more problems in the input", "error")


def _report_usage(error: typer.TyperException) -> None:
    suggested_names = getattr(error, "possibilities", None)
    error_text = error.message if suggested_names else " ".join(error.format_message().split())
    print_stderr(error_text[:1].lower() + error_text[1:].removesuffix("."), "error")
    context = getattr(error, "ctx", None)
    flag = getattr(error, "option_name", "") if hasattr(error, "possibilities") else ""
    if context and flag:
        for hint in option_hints(context, flag):
            print_stderr(hint, "hint")
    elif suggested_names:
        print_stderr(f"did you mean {' or '.join(suggested_names)}?", "hint")
    if context is not None:
        has_more_options = flag and context.command.name in COMMON_FLAGS
        print_stderr(f"see {context.command_path} {'--help-all' if has_more_options else '--help'}", "hint")


def _report_missing_library(error: ModuleNotFoundError) -> bool:
    """Report a missing lazily imported library. Return False for any other module."""
    library_name = (error.name or "").partition(".")[0]
    if library_name not in _OPTIONAL_LIBRARIES:
        return False
    print_stderr(
        f"{_OPTIONAL_LIBRARIES[library_name]} needs the library {library_name}, which is not installed", "error"
    )
    print_stderr(f"pip install {library_name}", "hint")
    return True


def _report_exhausted_resource(error: Exception) -> bool:
    """Report a lack of memory or disk space, or a path that is too long. Return False for any other error."""
    if isinstance(error, MemoryError):
        print_stderr("out of memory", "error")
        print_stderr("raise the memory limit of the process, or use fewer --jobs", "hint")
        return True
    if isinstance(error, OSError) and error.errno == errno.ENAMETOOLONG:  # even Path.exists raises this
        print_stderr(f"{error.filename}: the file name is too long", "error")
        return True
    # tempfile probes each candidate directory with a write, and has no errno for all of them being full.
    if isinstance(error, OSError) and (
        error.errno in (errno.ENOSPC, errno.EDQUOT, errno.EFBIG) or "No usable temporary directory" in str(error)
    ):
        print_stderr(f"cannot write {error.filename or 'a temporary file'}: {error.strerror}", "error")
        print_stderr("free some disk space, or set TMPDIR to another directory", "hint")
        return True
    return False


def _report_internal_error(error: Exception, *, debug: bool) -> None:
    if debug:
        _print_traceback()
    print_stderr(f"internal error: {type(error).__name__}: {error}", "error")
    report_hint = "please report it" if debug else "please report it with the output of --debug"
    print_stderr(f"this is a bug in kschedctl, not in your input; {report_hint}", "hint")


def _print_traceback() -> None:
    for line in traceback.format_exc().splitlines():
        print_stderr(line)


def _report_interrupt() -> int:
    print_stderr("interrupted")
    return ExitCode.INTERRUPTED
