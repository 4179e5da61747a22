"""The comparison with kube-scheduler works on a tiny cluster. Nothing here is timed."""

import json

import pytest

from tests.benchmarks.kube_scheduler.__main__ import LOADS, kschedctl_work, table_rows
from tests.benchmarks.kube_scheduler.files import input_file
from tests.benchmarks.processes import Run
from tests.support import cli

pytestmark = pytest.mark.slow


def test_displaced_load_has_two_zones_and_unbound_pods(tmp_path):
    cluster, pods = (json.loads(input_file(tmp_path, name, 6, 1).read_text())["items"] for name in LOADS["displaced"])
    assert sum(obj["kind"] == "Node" for obj in cluster) == 4
    assert {pod["spec"].get("nodeName") for pod in pods} == {None}


def test_preemption_load_evicts_several_pods_for_each_preemptor(tmp_path):
    cluster, pods = (str(input_file(tmp_path, name, 12, 1)) for name in LOADS["preemption"])
    work = kschedctl_work(cli.run("simulate", "-c", cluster, "-c", pods, "--orders", "1", "-q").stdout)
    assert work.scheduled == 12
    assert work.preempted > 3 * 12


def test_schedulers_are_compared_only_on_the_same_work():
    own_run = Run(2, 2, 100, "All 600 pods scheduled, 6,000 running pods preempted")
    rows = table_rows("load", own_run, Run(5, 9, 300, "pods 600 scheduled 600 preempted 6100"))
    assert rows[-1][2:5] == ["4.5x", "2.5x", "3.0x"]
    with pytest.raises(RuntimeError):
        table_rows("load", own_run, Run(5, 9, 300, "pods 600 scheduled 600 preempted 0"))
