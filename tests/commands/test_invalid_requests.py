"""An invalid request gets an error that says why, from Python as from the command line."""

import pytest

import kschedctl
from tests.commands.test_gate_pull_requests import app, deploy, key

pytestmark = pytest.mark.usefixtures("in_tmp_path")


@pytest.mark.parametrize("change", [lambda n: kschedctl.Scale(key("web"), n), lambda n: kschedctl.AddNode(n, "a1")])
def test_count_must_not_be_negative(change):
    deploy([app("web")])
    cluster = kschedctl.Cluster.load("cluster.json")

    assert kschedctl.simulate(cluster, kschedctl.SimulationQuestion(changes=[change(0)])).verdict == "yes"
    with pytest.raises(kschedctl.KschedError):
        kschedctl.simulate(cluster, kschedctl.SimulationQuestion(changes=[change(-1)]))


@pytest.mark.parametrize("arguments", [("running.yaml", "--max-age=1d"), ("absent.yaml",)])
def test_quiet_gate_still_prints_its_error(run, arguments):
    deploy([])
    done = run("gate", "-q", "-c", "cluster.json", "-f", *arguments)

    assert (done.code, done.err.count("error: ")) == (2, 1)
