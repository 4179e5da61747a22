"""A trial that `SpareNodes` settles also passes when it is simulated, in every order."""

import random

import pytest

from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.disruption import spare_nodes
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.disruption.pending_rivals import PendingRivals
from kschedctl.whatif.disruption.spare_nodes import SpareNodes
from kschedctl.whatif.risks.disruption import Disruption
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance
from kschedctl.whatif.risks.loss_judge import fatal_failures
from kschedctl.whatif.simulate import SimulationSpec
from tests.support import cli
from tests.support import manifests as m
from tests.support.builders import node, pod, profile, session
from tests.support.call_limit import max_calls
from tests.support.constrained_clusters import (
    HOST,
    WEB,
    ZONE,
    affinity,
    namespaced,
    pdb,
    random_cluster,
    settled,
    spread,
)
from tests.support.running_workloads import on_nodes
from tests.support.whatif import controlled, replica, workload


def nodes(count, **fields):
    return [node(f"n{i}", f"z{i % 2}", labels={HOST: f"n{i}"}, **fields) for i in range(count)]


def web(on="n0", count=2, *, labels=WEB, **fields):
    return [replica(f"web-{on}-{i}", on, labels=labels, **{"cpu": "1"} | fields) for i in range(count)]


def drains(simulator, names):
    with simulator.fork() as fork:
        return DrainSimulation(fork, SimulationSpec(), simulator.session, names).succeeds


def survives(simulator, names):
    losses = (Disruption(DisruptionKind.NODE_LOSS, tuple(names), fail_mode=mode) for mode in FailMode)
    return not any(loss.unscheduled_pods(simulator) for loss in losses)


def test_settled_trials_pass_in_the_simulation(sample_size, monkeypatch):
    monkeypatch.setattr(spare_nodes, "ENOUGH_SLACK", 1)  # the one unchanged node that the proof needs
    settled_count = failed_count = 0
    for seed in range(sample_size(240, at_least=80)):
        rng = random.Random(seed)
        names, cluster = random_cluster(rng)
        simulator = settled(cluster)
        proof = SpareNodes(simulator)
        for lost in [[name] for name in names] + [rng.sample(names, 2)]:
            if not simulator.api_state.pods_on(lost):
                continue
            simulator.api_state.order = EventOrder(rng.randrange(3))
            for is_covered, passes in ((proof.covers_failure(lost), survives), (proof.covers_drain(lost), drains)):
                if is_covered:
                    settled_count += 1
                    assert passes(simulator, lost), (seed, lost, passes.__name__)
                elif failed_count < 20:
                    failed_count += not passes(simulator, lost)
    assert settled_count > 100
    assert failed_count == 20


INVALID_PREFERENCE = {
    "nodeAffinity": {
        "preferredDuringSchedulingIgnoredDuringExecution": [
            {"weight": 1, "preference": {"matchExpressions": [{"key": "a", "operator": "Gt", "values": ["x"]}]}}
        ]
    }
}
FATAL = {
    "quota": [*web(), namespaced("ResourceQuota", "v1", hard={"pods": "1"})],
    "limit range": [*web(), namespaced("LimitRange", "v1", limits=[{"type": "Container", "max": {"cpu": "500m"}}])],
    "missing PVC": web(volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": "gone"}}]),
    "pinned template": [*web(), workload("ReplicaSet", "web-abc", 2, pod={"nodeName": "n0"})],
    "larger template": [*web(), workload("ReplicaSet", "web-abc", 2, cpu="9")],
    "other scheduler": web(schedulerName="other"),
    "scoring error": web(affinity=INVALID_PREFERENCE),
    "affinity to a lost pod": [*web(**affinity("podAffinity", ZONE, "db")), replica("db", "n0", labels={"app": "db"},
                                                                                   nodeSelector={HOST: "n0"})],
    "anti-affinity between zones": web(count=3, **affinity("podAntiAffinity", ZONE)),
    "zone with one node": [node("far", "z2", cpu="0.5"), *web(count=3, **spread(ZONE))],
    "too few domains": web(count=3, **spread(ZONE, minDomains=3)),
    "StatefulSet": [pod("db-0", "n0", owner=controlled("StatefulSet", "db")), workload("StatefulSet", "db", 1)],
}  # fmt: skip


@pytest.mark.parametrize("case", FATAL)
def test_fatal_failure_is_left_to_the_simulation(case):
    simulator = settled(nodes(30), FATAL[case])
    assert not SpareNodes(simulator).covers_failure(["n0"])
    assert not survives(simulator, ["n0"])


UNDRAINABLE = {
    "no budget": [*web(), pdb(minAvailable=2)],
    "two PDBs": [*web(), pdb(minAvailable=1), pdb("other", minAvailable=1)],
    "no controller": [pod("bare", "n0")],
    "tolerates the cordon": [
        *web(tolerations=[{"operator": "Exists"}]),
        *(replica(f"load-{i}", f"n{i}", "load", cpu="3") for i in range(1, 30)),
    ],
    "PDB selects a zone": [
        *web(labels=WEB | {ZONE: "z0"}, nodeSelector={ZONE: "z1"}),
        pdb(labels={ZONE: "z0"}, minAvailable=1),
    ],
}


@pytest.mark.parametrize("case", UNDRAINABLE)
def test_blocked_drain_is_left_to_the_simulation(case):
    simulator = settled(nodes(30), UNDRAINABLE[case], gates={"PodTopologyLabelsAdmission": True})
    assert not SpareNodes(simulator).covers_drain(["n0"])
    assert not drains(simulator, ["n0"])


def test_profile_that_cannot_score_is_left_to_the_simulation():
    config = profile(plugins={"preScore": {"disabled": [{"name": "TaintToleration"}]}})
    simulator = settled(nodes(30), web(), config=config)
    assert not SpareNodes(simulator).covers_failure(["n0"])
    assert not survives(simulator, ["n0"])


def test_drain_in_several_waves_is_settled():
    pending = replica("huge", owner="huge", cpu="9")
    proof = SpareNodes(settled(nodes(30), web(count=3, **spread(ZONE)), pdb(maxUnavailable=1), pending))
    assert proof.covers_drain(["n0"])
    assert proof.covers_failure(["n0", "n1"])


def test_easy_failures_are_not_simulated():
    simulator = Simulator.attach(session(nodes(40), *(web(f"n{i}", 3, **spread(ZONE)) for i in range(40))))
    with max_calls(40_000):
        assert not list(fatal_failures(simulator, FailureTolerance(nodes=1)))


@pytest.mark.parametrize("node_count", [2, 12])
def test_pods_of_a_deleted_node_are_left_to_the_simulation(node_count, in_tmp_path, monkeypatch):
    cluster = [m.node(f"n{i}") for i in range(node_count)]
    cluster += on_nodes(m.deployment("web", 2, m.pod_spec(500)), "n0", "deleted")

    report = cli.ask_json("check --no-fixes", cluster).report

    monkeypatch.setattr(PendingRivals, "priorities", None)
    assert report["risks"] == cli.ask_json("check --no-fixes", cluster).report["risks"]
