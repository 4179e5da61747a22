"""Flags, Python names and stored files of earlier releases keep working."""

import inspect
import json
import pkgutil
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

RELEASES = Path(__file__).parents[1] / "compat/releases"


@pytest.fixture(autouse=True, params=["41910a7", "e71f75c"])
def in_release(request, tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(RELEASES / request.param, tmp_path / "release"))


def record(name):
    return json.loads(Path(name).read_text())


def test_flags_are_accepted(run):
    for command, flags in record("flags.json").items():
        result = run(*f"{command} --help {' '.join(flags)}".split())  # flags are parsed before help is printed
        assert result.code == 0, f"{command}: {result.err}"


@pytest.mark.slow(keep=1)
def test_commands_read_stored_files(run):
    expected = record("commands.json")
    assert {line: run(*line.split()).code for line in expected} == expected


@pytest.mark.parametrize("output", ["json", "table", "markdown", "html"])
def test_saved_reports_open(run, output):
    paths = sorted(Path("reports").iterdir())
    assert paths
    for path in paths:
        if output in ("json", "table") or not path.name.startswith(("validate", "conformance")):
            result = run("view", str(path), "-o", output)
            assert result.code == 0, f"{path}: {result.err}"


@pytest.mark.slow(keep=1)
def test_documented_program_runs():
    result = subprocess.run([sys.executable, "library.py"], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr


def check_calls(function, old_parameters):
    """Bind the longest and the shortest call that the old signature allowed."""
    old = inspect.signature(eval(f"lambda {old_parameters.replace('=', '=0')}: 0")).parameters.values()
    named = [p for p in old if p.kind not in (p.VAR_POSITIONAL, p.VAR_KEYWORD)]
    for given in (named, [p for p in named if p.default is p.empty]):
        positional = [p for p in given if p.kind != p.KEYWORD_ONLY]
        bound = inspect.signature(function).bind(*positional, **{p.name: p for p in given if p not in positional})
        if any(bound.arguments.get(p.name) is not p for p in positional if p.kind != p.POSITIONAL_ONLY):
            raise TypeError(f"the parameters were ({old_parameters})")


@pytest.mark.filterwarnings("ignore:kschedctl.* is deprecated:DeprecationWarning")
def test_public_names_accept_their_arguments():
    broken = []
    for name, parameters in record("python.json").items():
        try:
            value = pkgutil.resolve_name(name.replace("kschedctl.commands", "commands"))
            if parameters is not None:
                check_calls(value, parameters)
        except (ImportError, AttributeError, NameError, TypeError) as error:
            broken.append(f"{name}: {error}")
    assert not broken, "\n".join(broken)
