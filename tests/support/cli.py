"""Run the CLI in this process and read its JSON report."""

import contextlib
import functools
import io
import json
import shlex
from dataclasses import dataclass

import pytest

from commands import main
from commands.errors import run_guarded
from commands.program import root_command
from tests.support.input_files import input_options

ANY_VERDICT = (0, 1, 2)
"""The exit codes for yes, no and no answer."""


class NoAnswerError(Exception):
    """A command exited with a code other than 0 or 1."""


@dataclass(frozen=True)
class Result:
    command: str
    passed: bool
    stdout: str
    exit_code: int
    stderr: str = ""

    @functools.cached_property
    def report(self) -> dict:
        return json.loads(self.stdout)

    @property
    def text(self) -> str:
        """The output on one line, so that a test does not depend on where lines wrap."""
        return " ".join(self.stdout.split())


def run(*arguments: str, exit_codes=(0, 1)) -> Result:
    command = shlex.join(["kschedctl", *arguments])
    out, err = (io.TextIOWrapper(io.BytesIO(), encoding="utf-8", write_through=True) for _ in range(2))
    with contextlib.redirect_stdout(out), contextlib.redirect_stderr(err):
        code = run_guarded(
            lambda: root_command().main(list(arguments), prog_name="kschedctl", standalone_mode=False),
            arguments,
        )
    stdout, stderr = (stream.buffer.getvalue().decode() for stream in (out, err))
    if code == 130:
        raise KeyboardInterrupt
    if code not in exit_codes:
        raise NoAnswerError(f"{command}\nexit code {code}: {stderr.strip() or stdout[:20_000]}")
    return Result(command, code == 0, stdout, code, stderr)


def ask(command: str, cluster, release=(), *flags: str, exit_codes=(0, 1), **files) -> Result:
    """Run a command line on a cluster and a release, which `input_options` writes to the current directory."""
    return run(*command.split(), *input_options(cluster, release, **files), *flags, exit_codes=exit_codes)


def ask_json(command: str, cluster, release=(), *flags: str, exit_codes=(0, 1), **files) -> Result:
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
