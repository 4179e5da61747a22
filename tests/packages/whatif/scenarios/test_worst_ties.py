"""An expectation about where pods land must hold for every tie, however much room there is."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import patched

ZONES = [s.node(f"{zone}{number}", zone=zone, cpu=16000) for zone in "abc" for number in (1, 2)]
DISKS = {f"n{number:02}": "hdd" if number == 17 else "ssd" for number in range(30)}
ONE_ODD_NODE = [
    *(patched(s.node(name, cpu=16000), metadata={"labels": {"disk": disk}}) for name, disk in DISKS.items()),
    s.pod("other", on="n00"),
]
ON_SSD = {"nodeSelector": {"disk": "ssd"}}

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def gate(cluster, release, **expectations):
    scenario = m.manifest("kschedctl.dev/v1alpha1", "Scenario", "ties", manifests=["web.json"])
    files = {"scenario": scenario | {"expectations": expectations}, "web": release}
    return cli.ask_json("gate scenario.json --no-fixes --jobs 1", cluster, **files).report


def doubts(report):
    return [finding for finding in report["findings"] if finding["weight"] == "unknown"]


@pytest.mark.parametrize("expected", [{"maxSkew": 1}, {"minDomains": 3}])
@pytest.mark.parametrize("by_revision", [False, True])
def test_rollout_keeps_its_spread_only_if_old_pods_do_not_count(expected, by_revision):
    web, replica_set = s.deployment("web", 3, m.pod_spec(500, **m.zone_spread("web")))
    pods = [s.pod(f"web-{index}", replica_set, node) for index, node in enumerate(("a1", "c1", "b2"))]
    keys = {"matchLabelKeys": ["pod-template-hash"]} if by_revision else {}
    release = m.deployment("web", 3, m.pod_spec(500, image="example.com/app:2", **m.zone_spread("web", **keys)))
    spread = {"workload": "shop/deploy/web", "over": m.ZONE, **expected}

    report = gate([*ZONES, web, replica_set, *pods], [release], spread=[spread])

    assert report["verdict"] == ("yes" if by_revision else "unknown")
    assert [doubt["code"] for doubt in doubts(report)] == ([] if by_revision else ["order-dependent"])
    assert all("matchLabelKeys" in doubt["nextStep"] for doubt in doubts(report))


@pytest.mark.parametrize(
    "expectation",
    [
        {"onNodes": [{"workload": "shop/deploy/web", "nodes": "disk=ssd"}]},
        {"headroom": [{"nodes": "disk=hdd", "cpu": "90%"}]},
    ],
    ids=["onNodes", "headroom"],
)
@pytest.mark.parametrize(("rules", "verdict"), [({}, "unknown"), (ON_SSD, "yes")], ids=["free", "restricted"])
def test_one_tied_node_among_many_is_found(expectation, rules, verdict):
    report = gate(ONE_ODD_NODE, [m.deployment("web", 1, m.pod_spec(2000, **rules))], **expectation)

    assert report["verdict"] == verdict


def test_node_with_a_lower_score_raises_no_doubt():
    busy = s.pod("busy", on="n17", spec=m.pod_spec(8000))
    on_nodes = {"workload": "shop/deploy/web", "nodes": "disk=ssd"}

    report = gate([*ONE_ODD_NODE, busy], [m.deployment("web", 1, m.pod_spec(2000))], onNodes=[on_nodes])

    assert report["verdict"] == "yes"
