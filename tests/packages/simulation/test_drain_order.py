"""`drain` and `simulate --drain` create replacement pods at the same time and in the same order."""

import random

import pytest

import kschedctl
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.eviction.disruption_budgets import DisruptionBudgets
from kschedctl.simulation.session import Session
from kschedctl.whatif.disruption.drain import drain as drain_nodes
from tests.support.mutated_workloads import running
from tests.support.whatif import CONFIGURATION, controlled, node, objects, pod, replica, workload

UNREACHABLE = {"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}


def stateful(name, on, **fields):
    return pod(name, on, owner=controlled("StatefulSet", name.rpartition("-")[0]), **fields)


def placements(ask, target, cluster):
    drain_code, drain = ask(f"drain {target} -c c.json", c=cluster)
    simulate_code, simulation = ask(f"simulate --drain {target} -c c.json")
    assert drain_code == simulate_code
    assert {p["name"]: p["placedOn"] for p in drain["pods"]} == {p["name"]: p["node"] for p in simulation["pods"]}
    return drain_code, {p["name"]: p["node"] for p in simulation["pods"]}


def test_drain_recreates_stateful_set_pods_after_other_pods(ask):
    nodes = [node("old", "z1", cpu="8"), node("a", "z2", cpu="4"), node("b", "z3", cpu="3")]
    pods = [stateful("db-0", "old", cpu="4"), replica("web-0", "old", cpu="1")]
    assert placements(ask, "old", [*nodes, *pods]) == (1, {"db-0": None, "web-0": "a"})


@pytest.mark.parametrize(("first", "second"), [("old-1", "old-2"), ("old-2", "old-1")])
def test_replacement_order_does_not_depend_on_drained_node_names(ask, first, second):
    nodes = [node(name, "z1", cpu="8") for name in (first, second)]
    nodes += [node("a", "z2", cpu="4"), node("b", "z3", cpu="3")]
    pods = [replica("api-0", first, "api-abc", cpu="4"), replica("web-0", second, cpu="1")]
    result = placements(ask, "topology.kubernetes.io/zone=z1", [*nodes, *pods])
    assert result == (0, {"api-0": "a", "web-0": "b"})


def test_stateful_set_pod_on_an_unreachable_node_is_not_replaced(ask):
    lost = node("old", "z1", cpu="8") | {"spec": {"taints": [UNREACHABLE]}}
    assert placements(ask, "old", [lost, node("a", "z2"), stateful("db-0", "old")]) == (1, {"db-0": None})


@pytest.mark.parametrize(
    ("change", "priorities"),
    [
        ("", {"db-1": 0}),
        ("--scale sts/db=1", {}),
        ("--scale sts/db=3", {"db-1": 0, "db-2": 0}),
        ("--delete sts/db", {}),
        ("--delete pod/db-1", {"db-1": 0}),
        ("--remove-node old", {"db-1": 0}),
        ("--priority sts/db=7", {"db-1": 7}),
        ("--priority pod/db-1=7", {"db-1": 7}),
    ],
)
def test_scale_delete_or_priority_after_a_drain_affects_replacements(ask, change, priorities):
    cluster = [node("old", "z1"), node("a", "z2", cpu="8"), workload("StatefulSet", "db", 2)]
    cluster += [stateful("db-0", "a", labels={"app": "db"}), stateful("db-1", "old", labels={"app": "db"})]
    code, report = ask(f"simulate --drain old {change} --detail -c c.json", c=cluster)
    assert code == 0
    assert {p["name"]: p["detail"]["pod"]["priority"] for p in report["pods"]} == priorities


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
def test_rollout_during_a_drain_does_not_restart_the_grace_period(ask, kind):
    old = workload(kind, "web", 2)
    pods = [stateful(f"web-{i}", on, labels={"app": "web"}) for i, on in enumerate(("a", "old"))]
    cluster = [node("old", "z1"), node("a", "z2", cpu="8")]
    cluster += running(["a", "old"]) if kind == "Deployment" else [old, *pods]
    release = [workload(kind, "web", 2, cpu="2")]
    code, report = ask("simulate -f r.json --drain old -c c.json", c=cluster, r=release)
    assert (code, report["rollouts"][0]["updated"]) == (0, 2)
    assert report["seconds"] <= 90


def test_transaction_finishes_the_drain_after_a_nested_fork(ask):
    ask("simulate -c c.json", c=[node("old", "z1"), node("a", "z2"), stateful("db-0", "old")])
    with kschedctl.Cluster.load("c.json").transaction() as transaction:
        transaction.apply(kschedctl.DrainNodes("old"))
        with transaction.fork() as nested:
            assert [answer.node for answer in nested.settle()] == ["a"]
        assert [answer.node for answer in transaction.settle()] == ["a"]


def random_budgeted_cluster(rng):
    yield from (node(name, cpu=rng.choice(("2", "8"))) for name in ("old-1", "old-2", "a", "b"))
    for index in range(16):
        app = rng.choice("xyz")
        on = rng.choice(("old-1", "old-2", "a"))
        data = replica(f"{app}-{index}", on, app, cpu="500m", labels={"app": app, "tier": rng.choice("12345")})
        yield data | {"status": {"conditions": [{"type": "Ready", "status": str(rng.random() < 0.85)}]}}
    for key, value in (("app", "x"), ("app", "y"), ("app", "z"), ("tier", "1")):
        spec = {
            "selector": {"matchLabels": {key: value}},
            rng.choice(("minAvailable", "maxUnavailable")): rng.randint(1, 3),
            "unhealthyPodEvictionPolicy": rng.choice(("AlwaysAllow", "IfHealthyBudget")),
        }
        metadata = {"name": f"{key}-{value}", "namespace": "default"}
        yield {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": metadata, "spec": spec}


def test_skipping_the_requests_to_a_used_up_pdb_changes_no_eviction(monkeypatch, sample_size):
    def evictions(seed):
        session = Session(objects(random_budgeted_cluster(random.Random(seed))), CONFIGURATION)
        drained_pods = drain_nodes(session, SchedulingOptions(), ["old-1", "old-2"]).pods
        return [(drained_pod.wave, [pdb.name for pdb in drained_pod.blocking_pdbs]) for drained_pod in drained_pods]

    seeds = range(sample_size(30, at_least=10))
    with_shortcut = list(map(evictions, seeds))
    monkeypatch.setattr(DisruptionBudgets, "refuses_alike", lambda *_: False)
    assert with_shortcut == list(map(evictions, seeds))
    assert max(wave for pods in with_shortcut for wave, _ in pods) > 3
