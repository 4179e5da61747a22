"""The production benchmark works on a tiny cluster. Nothing here is timed."""

import json

import pytest

from commands.main import run
from kschedctl.sources.document import load_document
from tests.benchmarks.processes import Run
from tests.benchmarks.production.__main__ import ROWS, Measurement, main, summary
from tests.benchmarks.production.files import FILES, input_file

pytestmark = pytest.mark.slow


def cells(table):
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in table.splitlines()[2:]]


def test_yaml_and_json_hold_the_same_cluster(tmp_path):
    as_yaml, as_json = (input_file(tmp_path, f"cluster.{suffix}", 6, 1) for suffix in ("yaml", "json"))
    assert load_document(str(as_yaml)).data["items"] == json.loads(as_json.read_text())["items"]


@pytest.mark.parametrize("row", ["explain", "release", "survives", "drainable"])
def test_generated_manifests_and_scenarios_are_accepted(row, tmp_path):
    with pytest.raises(SystemExit) as ended:
        run([str(input_file(tmp_path, word, 6, 1)) if word in FILES else word for word in ROWS[row].split()])
    assert ended.value.code in (0, 1)


def test_failed_baseline_run_gets_no_speedup_ratio(capsys):
    assert main(["--rows", "displaced", "--nodes", "6", "--baseline", "false"]) == 1
    log, table = capsys.readouterr().out.rsplit("\n\n", 1)
    assert "pods scheduled" in log
    assert cells(table)[1][5:] == ["1", "", ""]


def test_summary_shows_speedup_ratio_and_growth_exponent():
    sides = [(60, "current", 2), (60, "baseline", 9), (600, "current", 200)]
    table = summary([Measurement("drain", nodes, side, Run(0, cpu, 50, "ok")) for nodes, side, cpu in sides])
    assert [line[-2:] for line in cells(table)] == [["", ""], ["4.50x", ""], ["", "2.00"]]
