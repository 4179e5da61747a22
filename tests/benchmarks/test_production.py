"""The production benchmark works on a tiny cluster. Nothing here is timed."""

import json

import pytest

from commands.main import run
from kschedctl.sources.document import load_document
from tests.benchmarks import kube_scheduler
from tests.benchmarks.processes import Run
from tests.benchmarks.production.__main__ import ROWS, Measurement, main, summary
from tests.benchmarks.production.files import FILES, input_file
from tests.support import cli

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
    assert "is pending" in log
    assert cells(table)[1][5:] == ["1", "", ""]


def test_summary_shows_speedup_ratio_and_growth_exponent():
    sides = [(60, "current", 2), (60, "baseline", 9), (600, "current", 200)]
    table = summary([Measurement("drain", nodes, side, Run(0, cpu, 50, "ok")) for nodes, side, cpu in sides])
    assert [line[-2:] for line in cells(table)] == [["", ""], ["4.50x", ""], ["", "2.00"]]


def test_preemption_load_evicts_several_pods_for_each_preemptor(tmp_path):
    cluster, pods = (str(input_file(tmp_path, name, 12, 1)) for name in kube_scheduler.LOADS["preemption"])
    work = kube_scheduler.kschedctl_work(cli.run("simulate", "-c", cluster, "-c", pods, "--orders", "1", "-q").stdout)
    assert work.scheduled == 12
    assert work.preempted > 3 * 12


def test_schedulers_are_compared_only_on_the_same_work():
    own_run = Run(2, 2, 100, "All 600 pods scheduled, 6,000 running pods preempted")
    rows = kube_scheduler.table_rows("load", own_run, Run(5, 9, 300, "pods 600 scheduled 600 preempted 6100"))
    assert rows[-1][2:5] == ["4.5x", "2.5x", "3.0x"]
    with pytest.raises(RuntimeError):
        kube_scheduler.table_rows("load", own_run, Run(5, 9, 300, "pods 600 scheduled 600 preempted 0"))
