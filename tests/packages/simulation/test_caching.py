"""Caches and skipped retries do not change what a drain or a node failure does."""

import random

import pytest

from kschedctl.control_plane.scheduler.cycle.evaluation_cache import EvaluationCache
from kschedctl.control_plane.scheduler.cycle.schedule_one import Scheduler
from kschedctl.control_plane.scheduler.queue.queueing_hints import PluginQueueingHints
from tests.support.builders import node, pod

ZONE = "topology.kubernetes.io/zone"
HOST = "kubernetes.io/hostname"
GATE = {
    "apiVersion": "kschedctl.dev/v1alpha1",
    "kind": "Scenario",
    "metadata": {"name": "disruptions"},
    "expectations": {"drainable": "*", "survives": {"nodes": 1}},
}


def tight_cluster(seed):
    """Nine nearly full nodes with small workloads, PDBs, spread constraints and images."""
    rng = random.Random(seed)
    objects = [node(f"n{i}", cpu="2", labels={ZONE: "abc"[i % 3], HOST: f"n{i}"}) for i in range(9)]
    for obj in rng.sample(objects, 4):
        obj["status"]["images"] = [{"names": ["app:1"], "sizeBytes": 900_000_000}]
    for app in (f"app{i}" for i in range(7)):
        selector = {"matchLabels": {"app": app}}
        spread = {
            "maxSkew": 1,
            "topologyKey": ZONE,
            "whenUnsatisfiable": "DoNotSchedule",
            "labelSelector": selector,
        }
        spec = rng.choice(
            [
                {},
                {"topologySpreadConstraints": [spread]},
                {"topologySpreadConstraints": [{**spread, "nodeTaintsPolicy": "Honor"}]},
            ]
        ) | {"priority": rng.choice([0, seed % 2])}
        cpu = f"{rng.randrange(200, 550, 50)}m"
        for replica in range(6):
            made = pod(f"{app}-r{replica}", f"n{rng.randrange(9)}", cpu=cpu, labels={"app": app}, **spec)
            made["spec"]["containers"][0]["image"] = "app:1"
            made["metadata"]["ownerReferences"] = [
                {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": app, "controller": True}
            ]
            objects.append(made)
        pdb = {"minAvailable": 5, "selector": selector}
        objects.append(
            {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": app}, "spec": pdb}
        )
    return objects


def disable_shortcuts(monkeypatch):
    monkeypatch.setattr(EvaluationCache, "lookup", lambda *_: None)
    monkeypatch.setattr(PluginQueueingHints, "event_topics", PluginQueueingHints.registered_plugins)


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(6))
@pytest.mark.usefixtures("without_fixes")
def test_drain_and_gate_results_are_the_same_without_caching(ask, monkeypatch, seed):
    def results():
        _, drain = ask(f"drain {ZONE}=a -c cluster.json", cluster=tight_cluster(seed), gate=GATE)
        _, gate = ask("gate gate.json -c cluster.json")
        return drain["pods"], drain["deadlocks"], [scenario["expectations"] for scenario in gate["scenarios"]]

    with_shortcuts = results()
    disable_shortcuts(monkeypatch)
    assert results() == with_shortcuts


@pytest.mark.usefixtures("without_fixes")
def test_evictions_from_cordoned_nodes_cause_fewer_retries(ask, monkeypatch):
    calls = []
    decide = Scheduler.decide
    monkeypatch.setattr(Scheduler, "decide", lambda *args, **kwargs: calls.append(1) or decide(*args, **kwargs))
    ask(f"drain {ZONE}=a -c cluster.json", cluster=tight_cluster(0))
    with_shortcuts = len(calls)
    disable_shortcuts(monkeypatch)
    ask(f"drain {ZONE}=a -c cluster.json")
    assert with_shortcuts < len(calls) - with_shortcuts
