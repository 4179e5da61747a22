"""Which kinds of test each run selects."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
MODULE = """
import pytest

def test_regression(): pass

@pytest.mark.needs("no-such-program")
def test_outside(): pass

@pytest.mark.slow
@pytest.mark.needs("no-such-browser")
def test_slow_outside(): pass

@pytest.mark.slow("a")
@pytest.mark.parametrize("row", "ab")
def test_slow(row): pass

@pytest.mark.rotates("column")
@pytest.mark.parametrize("column", "xy")
@pytest.mark.parametrize("row", "abc")
def test_table(row, column): pass

@pytest.mark.rotates("column", "layer")
@pytest.mark.parametrize("layer", "pq")
@pytest.mark.parametrize("column", "xyz")
@pytest.mark.parametrize("row", "ab")
def test_wide(row, column, layer): pass

@pytest.mark.rotates("column")
@pytest.mark.parametrize("column", "xy")
@pytest.mark.parametrize(("row", "verdict"), [("a", "no"), ("b", "yes"), ("c", "no"), ("d", "yes")])
def test_twins(row, verdict, column): pass

@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(2))
def test_sampled(seed): pass

@pytest.mark.campaign
@pytest.mark.parametrize("seed", range(2))
def test_campaign(seed): pass
"""
DEFAULT = {"regression", "slow[a]", "sampled[0]", "table[a-x]", "table[b-y]", "table[c-x]"}
DEFAULT |= {"wide[a-x-p]", "wide[b-y-q]", "wide[a-z-p]"}
DEFAULT |= {"twins[a-no-x]", "twins[b-yes-y]", "twins[c-no-y]", "twins[d-yes-x]"}
FULL = DEFAULT | {"table[a-y]", "table[b-x]", "table[c-y]", "slow[b]", "campaign[0]"}
FULL |= {f"wide[{row}-{column}-{layer}]" for row in "ab" for column in "xyz" for layer in "pq"}
FULL |= {f"twins[{row}-{column}]" for row in ("a-no", "b-yes", "c-no", "d-yes") for column in "xy"}


def run_module(folder, options, **environment):
    (folder / "test_all.py").write_text(MODULE)
    command = [sys.executable, "-m", "pytest", "-p", "tests.conftest", "-rA", str(folder), *options.split()]
    return subprocess.run(command, cwd=ROOT, env=os.environ | environment, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    ("options", "expected"),
    [("", DEFAULT), ("--full", FULL), ("--full --all-seeds", FULL | {"sampled[1]", "campaign[1]"})],
)
def test_options_select_the_kinds(tmp_path, options, expected):
    result = run_module(tmp_path, options, CI="")

    assert result.returncode == 0
    assert set(re.findall(r"^PASSED .*::test_(.+)", result.stdout, re.MULTILINE)) == expected
    assert "needs no-such-program" in result.stdout


@pytest.mark.parametrize(("uninstallable", "failed"), [("helm", ["outside"]), ("helm no-such-program", [])])
def test_default_run_in_ci_may_lack_only_uninstallable_programs(tmp_path, uninstallable, failed):
    result = run_module(tmp_path, "--full", CI="true", UNINSTALLABLE_PROGRAMS=uninstallable)

    assert re.findall(r"^ERROR .*::test_(\w+)", result.stdout, re.MULTILINE) == failed
    assert result.returncode == len(failed)
