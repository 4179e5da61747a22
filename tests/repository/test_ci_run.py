"""What `.ci/run` starts, with stand-ins for the programs that it calls."""

import shutil
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
STAND_IN = """#!/bin/sh
call="$(basename "$0") $*"
echo "$call" >>calls
case "$call" in $(cat failing)) exit 1 ;; esac
"""

pytestmark = pytest.mark.needs("bash")


@pytest.fixture
def ci_run(tmp_path):
    """Return a function that runs the script, and returns its result and the arguments of each program's calls."""
    files = dict.fromkeys(("pyproject.toml", "setup.py", "kschedctl/_version.py", "tests/novel/test_it.py"), "")
    files |= {f".venv/bin/{name}": STAND_IN for name in ("python", "pytest", "ruff", "mypy", "lint-imports")}
    for name, text in (files | {".ci/e2e": STAND_IN}).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    shutil.copy(ROOT / ".ci/run", tmp_path / ".ci/run")

    def run(*options, failing="nothing"):
        (tmp_path / "failing").write_text(failing)
        result = subprocess.run(
            ["bash", ".ci/run", *options], cwd=tmp_path, capture_output=True, text=True, check=False
        )
        calls = {}
        for program, *arguments in map(str.split, (tmp_path / "calls").read_text().splitlines()):
            calls.setdefault(program, []).append(arguments)
        return result, calls

    return run


def test_second_part_runs_exactly_what_the_quick_part_leaves_out(ci_run):
    result, calls = ci_run("--full")
    quick, second = calls["pytest"]
    quick_paths = [argument for argument in quick if argument.startswith("tests")]

    assert result.returncode == 0
    assert quick_paths
    assert all((ROOT / path).exists() for path in quick_paths)
    assert second == [f"--ignore={argument}" if argument in quick_paths else argument for argument in quick]
    assert "--full" in quick


def test_quick_part_names_what_it_leaves_out(ci_run):
    result, calls = ci_run("--quick")

    assert (result.returncode, set(calls), len(calls["pytest"])) == (
        0,
        {"python", "ruff", "lint-imports", "pytest"},
        1,
    )
    assert "novel" in result.stdout.split()


@pytest.mark.parametrize(
    "failing",
    [
        "ruff?check",
        "ruff?format*",
        "lint-imports*",
        "mypy*",
        "e2e*",
        "pytest*[!=]tests/packages/cel*",
        "pytest*--ignore*",
    ],
)
def test_any_failure_fails_the_run_but_does_not_end_it(ci_run, failing):
    result, calls = ci_run(failing=failing)

    assert (result.returncode, len(calls["pytest"])) == (1, 2)
