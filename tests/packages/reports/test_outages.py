"""A screen says which workloads have no running pod, and does not contradict itself about the others."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.check_clusters import app, nodes, running

pytestmark = pytest.mark.usefixtures("in_tmp_path")

ZONE_LOSS = f"simulate --fail-domain {m.ZONE}=a"


def outages(report):
    return {outage["workload"]["name"]: outage["recovers"] for outage in report["outages"]}


def database(name, *node_names):
    return running(m.stateful_set(name, len(node_names), m.pod_spec(100), zonal=True), *node_names)


@pytest.mark.parametrize(
    ("command", "objects", "expected"),
    [
        ("drain a1", app("web", "a1"), {"web": True}),
        ("drain a1", app("web", "a1", "a1"), {"web": True}),
        ("drain a1 a2 --replace", app("web", "a1"), {"web": True}),
        ("drain a1 a2", database("db", "a1"), {"db": False}),
        (ZONE_LOSS, app("web", "a1"), {"web": True}),
        (ZONE_LOSS, app("web", "a1", "a2"), {"web": True}),
        (ZONE_LOSS, app("web", "a1", "b1"), {}),
        ("drain a1", app("web", "a1", "b1"), {}),
        ("drain a1 --scale shop/deploy/web=2", app("web", "a1"), {}),
        ("drain a1", [*app("web", "a1", "a1"), m.pdb("web", maxUnavailable=1)], {}),
        ("simulate --drain a1", [*app("web", "a1", "a1"), m.pdb("web", maxUnavailable=1)], {}),
    ],
)
def test_workload_is_down_only_if_no_replica_keeps_running(command, objects, expected):
    cluster = [*nodes(), *objects]

    report = cli.ask_json(f"{command} --no-fixes", cluster).report
    text = cli.ask(f"{command} --no-fixes", cluster).text

    assert outages(report) == expected
    assert (" down" in text) is bool(expected)


@pytest.mark.parametrize("mode", ["gone", "unreachable"])
def test_complete_outage_leads_and_blames_the_volume(mode):
    cluster = [*nodes(), *database("kafka", "b1", "a1"), *database("orders", "a2")]
    command = f"{ZONE_LOSS} --fail-mode {mode} --no-fixes"

    report = cli.ask_json(command, cluster).report
    text = cli.ask(command, cluster).text

    assert outages(report) == {"orders": False}
    assert "CAUSE down shop/orders 1 the volume of PVC data-orders-0 is in zone a" in text
    assert "delete the Node" not in text


def test_deleting_the_node_is_advised_if_another_can_use_the_volume():
    command = f"simulate --fail-domain {m.HOSTNAME}=a1 --fail-mode unreachable --no-fixes"

    assert "delete the Node" in cli.ask(command, [*nodes(), *database("db", "a1")]).text


def test_simulated_pending_pod_is_not_ready():
    command = "explain deploy/web -n shop --scale shop/deploy/web=3 --no-fixes"

    report = cli.ask_json(command, [m.node("a1"), *app("web", "a1", cpu=2000)]).report

    assert {status["ready"] for item in report["items"] for status in item["pod"]["statuses"]} == {2}


def test_suggest_shows_no_additional_replica_while_pods_are_pending():
    text = cli.ask("explain deploy/web -n shop --suggest", [m.node("a1"), *app("web", "a1", "", cpu=3000)]).text

    assert "one more" not in text
    assert "individually" not in text


def test_since_says_how_much_a_new_workload_takes():
    agent = running(m.workload("DaemonSet", "agent", m.pod_spec(700)), "a1")
    before = [m.node("a1"), *app("web", "a1", "a1", cpu=2000)]
    now = [m.node("a1"), *app("web", "a1", "", cpu=2000), *agent]

    text = cli.ask("explain deploy/web -n shop --since before.json --no-fixes", now, before=before).text

    assert "The missing cpu goes to agent, which takes 700m per node" in text


def test_step_for_another_cause_says_so():
    lost = app("api", "", pod={"nodeSelector": {m.ZONE: "aa"}})

    text = cli.ask(
        "explain -n shop --save-fix fix.yaml", [m.node("a1"), *app("web", "a1", "", "", cpu=3000), *lost]
    ).text

    (step_for_other_cause,) = text.split("For a separate problem")[1:]
    assert "in shop/api" in step_for_other_cause


@pytest.mark.parametrize("has_other_blocker", [True, False])
def test_pdb_is_a_consequence_only_of_its_own_workload(has_other_blocker):
    other = [*app("sso", "a1"), m.pdb("sso", maxUnavailable=0)] if has_other_blocker else []
    cluster = [m.node("a1"), *app("wiki", "a1", "a1"), m.pdb("wiki", maxUnavailable=1), *other]

    text = cli.ask("drain a1 --no-fixes", cluster).text

    assert ("PDB shop/wiki then" in text) is not has_other_blocker


@pytest.mark.parametrize("options", ["", "--replace --platform gke"])
def test_only_a_plain_drain_waits_forever(options):
    text = cli.ask(
        f"drain a1 {options} --no-fixes", [*nodes(), *app("web", "a1"), m.pdb("web", maxUnavailable=0)]
    ).text

    assert ("forever" in text) is not bool(options)
