"""Run the CLI in this process and read its JSON report."""

import contextlib
import functools
import io
import shlex
from dataclasses import dataclass
from unittest.mock import patch

import pytest

from commands import inputs, main
from commands.errors import run_guarded
from commands.output import ReportedAnswers
from commands.program import root_command
from tests.support.input_files import input_options
from tests.support.report_json import read_report

ANY_VERDICT = (0, 1, 2)
"""The exit codes for yes, no and unknown. An error also exits with 2."""
ACCEPTS_DOUBTS = True
"""Whether an uncertain pass counts as a pass. The fixture `certain_answers` turns this off."""


class NoAnswerError(Exception):
    """A command exited with a code that the test does not expect."""


@dataclass(frozen=True)
class Result:
    """A finished command. `passed` also holds for an uncertain pass that `run` has accepted, with exit code 2."""

    command: str
    passed: bool
    stdout: str
    exit_code: int
    stderr: str = ""
    is_uncertain_pass: bool = False

    @functools.cached_property
    def report(self) -> dict:
        return read_report(self.stdout)

    @property
    def text(self) -> str:
        """The output on one line, so that a test does not depend on where lines wrap."""
        return " ".join(self.stdout.split())


def without_timed_progress():
    """Keep the speed of the machine from deciding what is on stderr. A timer of 0 seconds never expires."""
    return patch.multiple(
        "commands.progress", _CPU_SECONDS_BEFORE_BARS=0, _CPU_SECONDS_BEFORE_LINES=0, _SECONDS_BETWEEN_LINES=0
    )


def without_fixes():
    """Return a context in which every command acts as with `--no-fixes`."""
    build_options = inputs.SchedulingOptions
    return patch.object(inputs, "SchedulingOptions", lambda **fields: build_options(**fields | {"fixes": False}))


def run(*arguments: str, exit_codes=None) -> Result:
    """Run a command, and raise an error unless it exits with one of `exit_codes`.

    Without them, it must pass or fail. A pass may be uncertain, as it is on many small clusters. An error, an invalid
    pod and a pod that could not be evaluated are neither.
    """
    command = shlex.join(["kschedctl", *arguments])
    out, err = (io.TextIOWrapper(io.BytesIO(), encoding="utf-8", write_through=True) for _ in range(2))
    uncertain_passes = []
    exit_code_of = ReportedAnswers.exit_code

    def record(answers, options):
        uncertain_passes.append(answers.is_uncertain_pass)
        return exit_code_of(answers, options)

    with (
        contextlib.redirect_stdout(out),
        contextlib.redirect_stderr(err),
        patch.object(ReportedAnswers, "exit_code", record),
        without_timed_progress(),
    ):
        code = run_guarded(
            lambda: root_command().main(list(arguments), prog_name="kschedctl", standalone_mode=False),
            arguments,
        )
    stdout, stderr = (stream.buffer.getvalue().decode() for stream in (out, err))
    if code == 130:
        raise KeyboardInterrupt
    has_error = any(line.startswith("error: ") for line in stderr.splitlines())
    is_uncertain_pass = code == 2 and any(uncertain_passes) and not has_error
    is_accepted = is_uncertain_pass and exit_codes is None and ACCEPTS_DOUBTS
    if not is_accepted and code not in (exit_codes or (0, 1)):
        raise NoAnswerError(f"{command}\nexit code {code}: {stderr.strip() or stdout[:20_000]}")
    return Result(command, code == 0 or is_accepted, stdout, code, stderr, is_uncertain_pass)


def ask(command: str, cluster, release=(), *flags: str, exit_codes=None, **files) -> Result:
    """Run a command line on a cluster and a release, which `input_options` writes to the current directory."""
    return run(*command.split(), *input_options(cluster, release, **files), *flags, exit_codes=exit_codes)


def ask_json(command: str, cluster, release=(), *flags: str, exit_codes=None, **files) -> Result:
    """Run `ask` with `-o json`, so that the result has a `report`."""
    return ask(command, cluster, release, *flags, "-o", "json", exit_codes=exit_codes, **files)


def exit_code(*arguments):
    with pytest.raises(SystemExit) as exit_:
        main.run(list(arguments))
    return int(exit_.value.code or 0)


@dataclass(frozen=True)
class Done:
    """The exit code and output of a run."""

    code: int
    out: str
    err: str
