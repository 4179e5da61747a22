"""A single handler turns exceptions into a message on stderr and an exit code."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
import typer

from commands.errors import run_guarded
from kschedctl.errors import InputError, InputErrors, Place

ROOT = Path(__file__).parents[3]


def raising(error):
    def command():
        raise error

    return command


PLACE = Place("pod.yaml", 2, 14, "spec.nodeName")


@pytest.mark.parametrize(
    ("error", "code", "text"),
    [
        pytest.param(
            InputError("wrong", place=PLACE, hint="write it right"),
            2,
            "error: pod.yaml, document 2, line 14: spec.nodeName: wrong\nhint: write it right\n",
            id="place and hint",
        ),
        pytest.param(
            InputErrors([InputError("one"), InputError("two\nlines")]),
            2,
            "error: one\nerror: two\\u{a}lines\n",
            id="several, and a line break that an input has brought",
        ),
        pytest.param(
            InputErrors([InputError("one", hint="a"), InputError("two", hint="a"), InputError("three", hint="b")]),
            2,
            "error: one\nerror: two\nhint: a\nerror: three\nhint: b\n",
            id="a shared hint is printed once",
        ),
        pytest.param(
            InputErrors([InputError(str(i)) for i in range(60)]),
            2,
            "".join(f"error: {i}\n" for i in range(50)) + "error: 10 more problems in the input\n",
            id="very many",
        ),
        pytest.param(KeyboardInterrupt(), 130, "interrupted\n", id="ctrl-c"),
        pytest.param(typer.Abort(), 130, "interrupted\n", id="abort"),
        pytest.param(
            ZeroDivisionError("division by zero"),
            2,
            "error: internal error: ZeroDivisionError: division by zero\n"
            "hint: this is a bug in kschedctl, not in your input; please report it with the output of --debug\n",
            id="our mistake",
        ),
    ],
)
def test_errors_are_printed_to_stderr_with_exit_code(capsys, error, code, text):
    assert run_guarded(raising(error), []) == code
    read = capsys.readouterr()
    assert (read.out, read.err) == ("", text)


def test_debug_flag_prints_traceback(capsys):
    assert run_guarded(raising(ZeroDivisionError("x")), ["explain", "--debug"]) == 2
    assert "Traceback" in capsys.readouterr().err


@pytest.mark.parametrize("result", [None, 0, 1, 2])
def test_command_return_value_becomes_exit_code(result):
    assert run_guarded(lambda: result, []) == (result or 0)


TIE = [
    *(sys.executable, "-m", "kschedctl", "explain", "tests/fixtures/explain-tie/pod.yaml"),
    *("-c", "tests/fixtures/explain-tie/cluster.yaml"),
]


@pytest.mark.parametrize("output", ["table", "markdown", "json"])
def test_output_works_on_ascii_only_terminal(output):
    environment = {**os.environ, "PYTHONIOENCODING": "ascii"}
    result = subprocess.run([*TIE, "-o", output], capture_output=True, cwd=ROOT, env=environment, check=False)
    assert (result.returncode, result.stderr) == (0, b"")
    assert result.stdout.decode().isascii() == (output != "markdown")  # a file format, so always UTF-8
