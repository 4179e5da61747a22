"""The files that earlier releases stored keep opening."""

import json
import shutil
from pathlib import Path

import pytest

from tests.support import cli

RELEASES = Path(__file__).parent / "releases"


@pytest.fixture(autouse=True, params=["41910a7", "e71f75c", "fb8a2031"])
def in_release(request, tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(RELEASES / request.param, tmp_path / "release"))


def record(name):
    return json.loads(Path(name).read_text())


@pytest.mark.parametrize("in_release", ["41910a7", "e71f75c"], indirect=True)  # later records also hold results
def test_commands_read_stored_files():
    """An uncertain pass exited with 0 in these releases."""
    expected = record("commands.json")
    results = {line: cli.run(*line.split(), exit_codes=cli.ANY_VERDICT) for line in expected}
    assert {line: 0 if result.is_uncertain_pass else result.exit_code for line, result in results.items()} == expected


@pytest.mark.parametrize("output", ["json", "table", "markdown", "html"])
def test_saved_reports_open(run, output):
    paths = sorted(path for path in Path("reports").iterdir() if not path.name.endswith("-objects.json"))
    assert paths
    for path in paths:
        if output in ("json", "table") or not path.name.startswith(("validate", "conformance")):
            result = run("view", str(path), "-o", output)
            assert result.code == 0, f"{path}: {result.err}"
