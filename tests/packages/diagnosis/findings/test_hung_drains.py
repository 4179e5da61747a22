"""A pod that is long past its grace period fails every question about the drain of its node."""

import pytest

from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, gate, labeled, with_last
from tests.support.check_cases.common import AGENT, SHOP, TIMED_NODES
from tests.support.check_clusters import app, running
from tests.support.node_pools import SHAPES

pytestmark = pytest.mark.usefixtures("in_tmp_path")

CODE = "drain-stuck-terminating"
TYPES = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Catalogue", "shapes": SHAPES}
ROUTES = {
    "drain": lambda objects: Case("drain a1", objects),
    "immediate": lambda objects: Case("drain a1 --effects immediate", objects),
    "upgrade": lambda objects: Case("drain a1 --replace", objects),
    "change": lambda objects: Case("simulate --drain a1", objects),
    "pool": lambda objects: Case("simulate --replace-pool general=large --instance-types t.json", objects, t=TYPES),
    "plan": lambda objects: Case("plan --replace-pool general=large --instance-types t.json", objects, t=TYPES),
    "gate": lambda objects: gate({"drainable": "*"}, objects),
    "upgradable": lambda objects: gate({"upgradable": "*"}, objects),
    "check": lambda objects: Case("check --fail-on blocks-maintenance", objects),
}


def cluster(minutes, phase="Running", nodes=TIMED_NODES):
    """Two replicas run, and the grace period of a third one on a1 ended some minutes ago."""
    old_pod = app("web", "a1", "b1", "a1")[-1:]
    deleted = with_last(old_pod, metadata={"deletionTimestamp": s.ago(minutes)}, status={"phase": phase})
    basics = [SHOP, m.pdb("web", maxUnavailable=1), m.storage_class(), *running(AGENT, "a1", "b1")]
    return [*nodes, *basics, *app("web", "a1", "b1"), *deleted]


def outcome(case):
    report = case.report()
    return report["verdict"], [finding["code"] for finding in report["findings"] if finding["weight"] != "note"]


@pytest.mark.parametrize("route", ROUTES)
@pytest.mark.parametrize("phase", ["Running", "Failed"])
def test_overdue_pod_blocks_the_drain(route, phase):
    assert outcome(ROUTES[route](cluster(20, phase))) == ("no", [CODE])


def test_finding_cannot_be_mistaken_for_a_command():
    (finding,) = (each for each in ROUTES["drain"](cluster(20)).report()["findings"] if each["code"] == CODE)

    assert not finding["message"].startswith("kubectl")


@pytest.mark.parametrize("route", [route for route in ROUTES if route != "immediate"])
def test_pod_that_is_slightly_late_does_not(route):
    assert outcome(ROUTES[route](cluster(1))) == ("yes", [])


@pytest.mark.parametrize(
    "command",
    [
        "drain b1",
        "drain a1 --pod-selector app=other",
        "drain a1 --skip-wait-for-delete-timeout 60",
        "simulate --cordon a1",
        "check",
    ],
)
def test_question_that_does_not_wait_for_the_pod_passes(command):
    assert outcome(Case(command, cluster(20))) == ("yes", [])


def test_drain_does_not_wait_for_a_daemon_set_pod():
    agent = with_last(running(AGENT, "b1", "a1"), metadata={"deletionTimestamp": s.ago(20)})
    assert outcome(Case("drain a1", [*TIMED_NODES, *agent])) == ("yes", [])


@pytest.mark.parametrize(
    ("label", "verdict"),
    [
        ("cloud.google.com/gke-nodepool", "unknown"),
        ("karpenter.sh/nodepool", "unknown"),
        ("eks.amazonaws.com/nodegroup", "no"),
    ],
)
def test_upgrade_fails_unless_the_platform_stops_waiting(label, verdict):
    nodes = [labeled(node, {label: "main"}) for node in TIMED_NODES]
    assert outcome(ROUTES["upgrade"](cluster(20, nodes=nodes)))[0] == verdict


@pytest.mark.parametrize(("minutes", "verdict"), [(20, "no"), (1, "yes")])
def test_shrink_keeps_the_node(minutes, verdict):
    objects = [*cluster(minutes), s.node("a2")]
    assert Case("plan --shrink --keep b1 --keep a2", objects).report()["verdict"] == verdict


@pytest.mark.parametrize("route", ["drain", "upgrade"])
@pytest.mark.parametrize(("minutes", "passes"), [(20, False), (1, True)])
def test_possible_agrees_with_the_verdict(route, minutes, passes):
    report = ROUTES[route](cluster(minutes)).report()
    assert report["completes"] is passes
    if route == "upgrade" and not passes:
        assert (report["upgrade"]["blockedStep"], report["upgrade"]["smallestSurge"]) == (1, None)


@pytest.mark.parametrize("route", ["gate", "upgradable"])
@pytest.mark.parametrize(("minutes", "passes"), [(20, False), (1, True)])
def test_expectation_agrees_with_the_verdict(route, minutes, passes):
    (scenario,) = ROUTES[route](cluster(minutes)).report()["scenarios"]
    rows = [row for row in scenario["expectations"] if row["rule"] in ("drainable", "upgradable")]
    assert [row["passed"] for row in rows] == [passes]


@pytest.mark.parametrize("route", ["drain", "upgrade", "gate", "upgradable"])
def test_accepted_blocker_fails_nothing(route):
    assert ROUTES[route](cluster(20)).run("--allow-caveat", CODE).report["verdict"] == "yes"
