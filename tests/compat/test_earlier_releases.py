"""Flags, Python names and stored files of earlier releases keep working."""

import json
import pkgutil
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.compat import check_calls

RELEASES = Path(__file__).parent / "releases"


@pytest.fixture(autouse=True, params=["41910a7", "e71f75c", "fb8a2031"])
def in_release(request, tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(RELEASES / request.param, tmp_path / "release"))


def record(name):
    return json.loads(Path(name).read_text())


def test_flags_are_accepted(run):
    for command, flags in record("flags.json").items():
        result = run(*f"{command} --help {' '.join(flags)}".split())  # flags are parsed before help is printed
        assert result.code == 0, f"{command}: {result.err}"


@pytest.mark.parametrize("in_release", ["41910a7", "e71f75c"], indirect=True)  # later records also hold results
def test_commands_read_stored_files(run):
    expected = record("commands.json")
    assert {line: run(*line.split()).code for line in expected} == expected


@pytest.mark.parametrize("output", ["json", "table", "markdown", "html"])
def test_saved_reports_open(run, output):
    paths = sorted(path for path in Path("reports").iterdir() if not path.name.endswith("-objects.json"))
    assert paths
    for path in paths:
        if output in ("json", "table") or not path.name.startswith(("validate", "conformance")):
            result = run("view", str(path), "-o", output)
            assert result.code == 0, f"{path}: {result.err}"


def test_documented_program_runs():
    result = subprocess.run([sys.executable, "library.py"], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr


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
