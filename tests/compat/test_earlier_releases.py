"""The files that earlier releases stored keep opening."""

import json
import shutil
from pathlib import Path

import pytest

RELEASES = Path(__file__).parent / "releases"


@pytest.fixture(autouse=True, params=["41910a7", "e71f75c", "fb8a2031"])
def in_release(request, tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(RELEASES / request.param, tmp_path / "release"))


def record(name):
    return json.loads(Path(name).read_text())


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
