"""Causes in lost zones, grown workloads, near misses and fragmented capacity."""

import pytest

from tests.support import manifests as m
from tests.support.causes import DATA, bound_claim, owned, result, run

pytestmark = pytest.mark.usefixtures("in_tmp_path")
ZONES = [m.node("a1"), m.node("a2"), m.node("b1", "b")]


def running(name, nodes, cpu, **fields):
    spec = m.pod_spec(cpu, **fields)
    pods = [owned(f"{name}-{i}", spec | {"nodeName": node}, "StatefulSet", name) for i, node in enumerate(nodes)]
    return [m.stateful_set(name, len(nodes), spec), *pods]


def after_zone_failure(objects, mode="gone"):
    flags = ("--fail-domain", f"{m.ZONE}=a", "--fail-mode", mode, "-o", "json")
    return [group["cause"] for group in run("simulate", [*ZONES, *objects], flags=flags).report["pending"]]


@pytest.mark.parametrize("fields", [{"nodeSelector": {m.ZONE: "a"}}, {"volumes": DATA}])
def test_pod_pinned_to_a_lost_zone(fields):
    (cause,) = after_zone_failure([*bound_claim("a"), *running("db", ["a1"], 100, **fields)])
    assert cause["decisive"]
    assert "replica of StatefulSet db would be running" in cause["text"]


def test_share_of_a_lost_zone():
    assert not after_zone_failure(running("db", ["a1", "b1"], 1000))
    (cause,) = after_zone_failure(running("db", ["a1", "b1"], 3000))
    assert not cause["decisive"]
    assert "2 of the 3" in cause["text"]


@pytest.mark.parametrize(
    ("replicas", "cpu", "facts"), [(2, 3000, ["from 1 to 3 cpu", "at most 1 of the 2"]), (5, 1000, ["from 2 to 5"])]
)
def test_growth(replicas, cpu, facts):
    cluster = [m.node("a1"), *running("db", ["a1", "a1"], 1000)]
    text = result("simulate", cluster, m.stateful_set("db", replicas, m.pod_spec(cpu)))["cause"]["text"]
    assert all(fact in text for fact in facts)


@pytest.mark.parametrize(("label", "is_mislabeled"), [({"node-tier": "web1"}, True), ({"tier": "web2"}, False)])
def test_near_label_on_used_nodes(label, is_mislabeled):
    nodes = [m.node("a1"), m.node("a2")]
    nodes[0]["metadata"]["labels"]["tier"] = "web1"
    nodes[1]["metadata"]["labels"] |= label
    cluster = [*nodes, *running("big", ["a1"], 3500), *running("small", ["a2"], 100)]
    cause = result("explain", cluster, m.pod("web", m.pod_spec(1000, nodeSelector={"tier": "web1"})))["cause"]
    assert (cause["code"] == "MislabeledNodes") == is_mislabeled


@pytest.mark.parametrize(("value", "is_cause"), [(m.POOL_TAINT["value"], True), ("another-team", False)])
def test_toleration_with_the_wrong_effect(value, is_cause):
    spec = m.pod_spec(2000, tolerations=[m.POOL_TAINT | {"value": value, "effect": "NoExecute"}])
    cause = result("explain", [m.node("a1", cpu=1000), m.node("g1", tainted=True)], m.pod("web", spec))["cause"]
    assert (cause["field"] == "spec.tolerations") == is_cause


@pytest.mark.parametrize(("cpu", "is_fragmented"), [(2000, True), (3500, False)])
def test_fragmentation(cpu, is_fragmented):
    cluster = [*ZONES, *running("db", ["a1", "a2", "b1"], cpu)]
    cause = result("simulate", cluster, m.pod("web", m.pod_spec(3000)))["cause"]
    assert ("6 cpu free in total" in cause["text"]) == is_fragmented


def test_free_capacity_is_not_fragmented_if_no_pod_could_move_into_it():
    cluster = [*ZONES, *running("db", ["a1", "a2", "b1"], 2500)]
    cause = result("simulate", cluster, m.pod("web", m.pod_spec(2000)))["cause"]
    assert "fragmented" not in cause["text"]
    assert "7500m cpu, 62%" in cause["text"]
