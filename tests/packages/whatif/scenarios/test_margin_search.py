"""The search for lost margins tries only what a release reaches, and other pools do not change its result."""

import pytest

from kschedctl.whatif.risks.disruption import Disruption
from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import labeled, patched, web
from tests.support.check_clusters import app
from tests.support.server_defaults import with_server_defaults

pytestmark = pytest.mark.usefixtures("in_tmp_path")

GENERAL = {"nodeSelector": {"pool": "general"}}
DATA = {"nodeSelector": {"pool": "data"}}
NODES = [m.node("a1"), m.node("b1", "b")]
DATA_NODES = [labeled(m.node(f"data-{zone}", zone), {"pool": "data"}) for zone in "ab"]


@pytest.fixture
def trials(monkeypatch):
    """Collect the names of the workloads that each simulated loss reschedules."""
    moved = []
    simulate = Disruption.simulate

    def record(disruption, simulator):
        result = simulate(disruption, simulator)
        moved.append({pod.workload.name for pod in result.tasks})
        return result

    monkeypatch.setattr(Disruption, "simulate", record)
    return moved


def margins(cluster, release):
    (scenario,) = cli.ask_json("gate --no-fixes", list(map(with_server_defaults, cluster)), release).report[
        "scenarios"
    ]
    assert scenario["passed"]
    return {margin["kind"]: margin["effect"] for margin in scenario["impact"]["lostMargins"]}


def with_port(**port):
    (container,) = m.pod_spec(2500)["containers"]
    return {"hostNetwork": True, "containers": [container | {"ports": [{"containerPort": 80, **port}]}]}


@pytest.mark.parametrize(
    ("stored", "written"),
    [({}, {}), ({}, {"nodeSelector": {}, "affinity": {}}), (with_port(protocol="TCP", hostPort=80), with_port())],
)
def test_new_image_tries_no_loss(trials, stored, written):
    release = patched(web(2, 2500, **written), spec={"strategy": {"type": "Recreate"}})
    release["spec"]["template"]["spec"]["containers"][0]["image"] = "app:2"

    assert not margins([*NODES, *app("web", "a1", "b1", cpu=2500, pod=stored)], [release])
    assert not trials


def test_other_pool_is_not_tried_and_hides_nothing(trials):
    cluster = [*NODES, *DATA_NODES, *app("db", "data-a", "data-b", cpu=3000, pod=DATA)]

    lost = margins(cluster, [web(2, 2500, **GENERAL)])

    assert lost == dict.fromkeys(["zone", "node"], "the new pods of shop/web stay pending for lack of cpu")
    assert trials == [{"web"}, {"web"}]


def test_pool_that_overflows_into_the_release_is_tried():
    cluster = [*NODES, DATA_NODES[0], *app("api", "data-a", cpu=3000)]

    assert "shop/api" in margins(cluster, [web(2, 1500, **GENERAL)])["node"]


def test_pod_that_affinity_requires_is_replaced_in_its_own_pool():
    term = {"labelSelector": m.selector("db"), "topologyKey": m.ZONE}
    near_db = {"affinity": {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}
    cluster = [*NODES, *DATA_NODES, *app("db", "data-a", pod=DATA), *app("web", "a1", pod=GENERAL)]

    assert "zone" not in margins(cluster, [web(1, **GENERAL, **near_db)])


def test_new_workload_that_its_own_rule_limits_had_no_margin():
    assert not margins([*NODES, *DATA_NODES], [web(2, 2500, **GENERAL, **m.one_per_node("web"))])


def test_proven_shortage_is_not_repeated_in_other_orders(trials):
    others = [obj for index in range(10) for obj in app(f"app-{index}", "a1" if index % 2 else "b1")]

    assert not margins([*NODES, *others, *app("web", "a1", "b1")], [web(3)])
    assert len(trials) <= 8  # two zones and two nodes, before and after
