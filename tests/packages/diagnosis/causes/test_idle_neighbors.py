"""A shortage names the neighbor whose unused request would cover it."""

import json

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import usage as u
from tests.support.cases import patched

pytestmark = pytest.mark.usefixtures("in_tmp_path")

NODE = u.node("a1")


def neighbor(name, request, usage, node="a1", **spec):
    """Return a workload with one pod. Its request and its usage are pairs of cpu and memory."""
    return u.using(u.app(name, [node], u.container(cpu=request[0], memory=request[1]), **spec), main=usage)


def cause(*cluster, cpu=1500, memory=128):
    pod = m.pod("checkout", {"containers": [u.container(cpu=cpu, memory=memory)]})
    return cli.ask_json("explain --no-fixes", cluster, [pod]).report["blocked"][0]["cause"]


def named(*cluster, **request):
    facts = [sentence for sentence in cause(*cluster, **request)["evidence"] if u.SAMPLED in sentence]
    return [name for sentence in facts for name in ("render", "ledger") if f"shop/{name}" in sentence]


@pytest.mark.parametrize(
    ("render", "ledger", "expected"),
    [
        (40, 1100, ["render"]),
        (1400, 100, ["ledger"]),
        (1000, 1400, ["render"]),
        (1000, 1401, []),
        (40, 2500, ["render"]),
    ],
)
def test_largest_unused_request_is_named_if_those_of_the_node_cover_the_shortage(render, ledger, expected):
    pods = [*neighbor("render", (1600, 128), (render + 100, 64)), *neighbor("ledger", (1800, 128), (ledger, 64))]

    assert named(NODE, *pods) == expected


@pytest.mark.parametrize(("cpu", "usage", "count"), [(100, (10, 6000), 0), (1500, (10, 6000), 0), (1500, (10, 10), 2)])
def test_every_missing_resource_must_be_unused(cpu, usage, count):
    assert named(NODE, *neighbor("render", (3000, 6000), usage), cpu=cpu, memory=2048) == ["render"] * count


@pytest.mark.parametrize(("usage", "expected"), [(2000, ["render"]), (5500, [])])
def test_memory_that_another_pod_uses_is_not_idle(usage, expected):
    pods = [*neighbor("render", (10, 4000), (10, 500)), *neighbor("ledger", (10, 2000), (10, usage))]

    assert named(NODE, *pods, cpu=10, memory=2048) == expected


def test_node_that_rejects_the_pod_anyway_does_not_count():
    tainted = patched(u.node("b1"), spec={"taints": [m.POOL_TAINT]})
    pods = [*neighbor("ledger", (3000, 128), (2900, 64)), *neighbor("render", (3000, 128), (10, 64), "b1")]

    assert named(NODE, tainted, *pods) == []


def test_one_idle_neighbor_beats_a_closer_node_with_several_and_leads_the_evidence():
    small = [obj for name in ("ledger", "ledger-2", "ledger-3") for obj in neighbor(name, (1200, 128), (700, 64))]
    cluster = [NODE, u.node("b1"), *small, *neighbor("render", (3900, 128), (10, 64), "b1")]

    assert named(*cluster) == ["render"]
    assert u.SAMPLED in cause(*cluster)["evidence"][0]


def test_container_without_a_sample_is_not_idle():
    pods = u.app("render", ["a1"], u.container(cpu=100), u.container("crashed", cpu=3000))

    assert named(NODE, *u.using(pods, main=(10, 64))) == []


def test_busier_replica_is_stated_too():
    *owners, idle, busy = u.app("render", ["a1", "b1"], u.container(cpu=3000))
    samples = [u.pod_metrics(idle, main=(40, 64)), u.pod_metrics(busy, main=(2900, 64))]

    (fact,) = (each for each in cause(NODE, u.node("b1"), *owners, idle, busy, *samples)["evidence"] if "40m" in each)

    assert "2900m" in fact


def test_advice_points_to_right_sizing_and_no_fix_changes():
    pod = m.pod("checkout", {"containers": [u.container(cpu=1500)]})
    cluster = [NODE, *neighbor("render", (3000, 128), (40, 64))]
    without = [obj for obj in cluster if obj["kind"] != "PodMetrics"]

    report = cli.ask_json("explain", cluster, [pod]).report

    assert "--right-size" in json.dumps(report["blocked"])
    assert report["fixes"] == cli.ask_json("explain", without, [pod]).report["fixes"]
