"""Every question about a node loss doubts a result that needs the failed Node objects deleted."""

import pytest

import kschedctl as k
from kschedctl.simulation.modes import FailMode
from tests.support import manifests as m
from tests.support.cases import Case, labeled
from tests.support.check_clusters import app, nodes, running, write
from tests.support.own_formats import scenario

pytestmark = pytest.mark.usefixtures("in_tmp_path")

BASICS = [m.pdb("nothing", maxUnavailable=1), m.storage_class()]
STORE = running(m.stateful_set("store", 1, m.pod_spec(500)), "a1")
WEB = app("web", "a1", "b1")
CLOUD_NODES = [labeled(node, {"eks.amazonaws.com/nodegroup": "general"}) for node in nodes()]
stores_and_twins = pytest.mark.parametrize(("pods", "is_doubted"), [(STORE, True), ([], False)], ids=["store", "twin"])


def is_doubt(findings):
    return any(finding["code"] == "fail-mode-assumed" and finding["weight"] == "unknown" for finding in findings)


@stores_and_twins
@pytest.mark.parametrize(
    "command",
    [
        "simulate --fail-domain {zone} --orders 1",
        "gate --survive nodes=1 --orders 1",
        "plan --survive nodes=1 --orders 1",
        "check --orders 1",
    ],
)
def test_command_doubts_a_store_unless_the_mode_is_chosen(command, pods, is_doubted):
    case = Case(command.format(zone=f"{m.ZONE}=a"), [*nodes(), *BASICS, *WEB, *pods])
    assert is_doubt(case.report()["findings"]) is is_doubted
    assert not is_doubt(case.run("--no-fixes", "--fail-mode", "gone").report["findings"])


@pytest.mark.parametrize(("rules", "verdict"), [(m.zone_spread("api"), "unknown"), ({}, "yes")])
def test_count_is_in_doubt_if_it_needs_the_failed_zone_gone(rules, verdict):
    command = f"capacity shop/deploy/api --target 3 --fail-domain {m.ZONE}=a"
    case = Case(command, [*nodes(), *BASICS, *app("api", "b1", pod=rules)])
    assert case.report()["verdict"] == verdict
    assert case.run("--fail-mode", "gone").report["verdict"] == "yes"


@pytest.mark.parametrize(
    ("objects", "options", "survives"),
    [
        ([*nodes(), *STORE], "", None),
        ([*nodes(), *STORE], "--fail-mode gone", True),
        ([*nodes(), *STORE], "--allow-caveat fail-mode-assumed", True),
        ([*CLOUD_NODES, *STORE], "", True),
        (nodes(), "", True),
    ],
)
def test_overview_does_not_say_that_the_pool_of_a_store_survives(objects, options, survives):
    report = Case(f"capacity {options}", [*objects, *BASICS, *WEB]).report()
    assert [pool["nodeLoss"]["survives"] for pool in report["pools"]] == [survives]


@pytest.mark.parametrize(
    ("objects", "fields", "verdict"),
    [
        ([*nodes(), *STORE], {}, "unknown"),
        ([*nodes(), *STORE], {"failMode": "gone"}, "yes"),
        ([*CLOUD_NODES, *STORE], {}, "yes"),
        (nodes(), {}, "yes"),
    ],
)
def test_sweep_doubts_a_lost_node(objects, fields, verdict):
    sweep = scenario({"schedulable": "all"}, kind="Sweep", axes=[{"loseNodes": "pool=general"}], **fields)
    assert Case("sweep sweep.json --jobs 1", [*objects, *BASICS, *WEB], sweep=sweep).run().report["verdict"] == verdict


@pytest.mark.parametrize(("mode", "verdict"), [(None, "unknown"), (FailMode.GONE, "yes")])
def test_python_doubts_a_store_unless_the_mode_is_chosen(tmp_path, mode, verdict):
    cluster = k.Cluster.load(write(tmp_path / "cluster.json", *nodes(), *STORE))
    reports = [
        k.simulate(cluster, k.SimulationQuestion(changes=[k.FailDomain(m.ZONE, "a", mode)])),
        k.plan(cluster, k.PlanQuestion(survive_nodes=1, fail_mode=mode)),
        k.consolidate(cluster, k.ConsolidationQuestion(survive_nodes=1, fail_mode=mode)),
        k.check(cluster, k.CheckQuestion(fail_mode=mode)),
    ]
    assert [report.verdict for report in reports] == [verdict] * len(reports)
