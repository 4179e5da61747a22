"""What each disruption does to a workload, before any cause or fix is looked for."""

import pytest

from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.stages import BlockReason, Stage
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.risks.pool_headroom import pool_usages
from kschedctl.whatif.risks.search import RiskSearch, pods_by_workload
from kschedctl.whatif.simulate import SimulationSpec, start_simulator
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.builders import node, pod, session
from tests.support.cases import annotated, parsed, patched, web
from tests.support.check_clusters import app, running
from tests.support.whatif import controlled

AGENT = m.workload("DaemonSet", "agent", m.pod_spec(3000))
SURGE = {"updateStrategy": {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}}
ON_DELETE = {"updateStrategy": {"type": "OnDelete"}}
DB = m.stateful_set("db", 2, s.SPEC)
WEB = app("web", "n0", "n1")
STATIC = annotated(s.pod("static", on="n0"), {"kubernetes.io/config.mirror": "x"})


def impacts(kind, objects, node_count=2, is_refused=False, mode=FailMode.GONE):
    nodes = [m.node(f"n{index}", "ab"[index % 2]) for index in range(node_count)]
    loaded = session(parsed(*nodes, *objects), score_single=False)
    simulator = start_simulator(loaded, loaded.scheduler.options, SimulationSpec())
    simulator.settle()
    workloads = pods_by_workload(simulator.api_state)
    refusals = dict.fromkeys(workloads if is_refused else (), BlockReason(Stage.CREATE, "refused", None, ""))
    search = RiskSearch(simulator, workloads, lambda _, __, keys: dict.fromkeys(keys), refusals, mode, 1)
    return [f"{impact.effect} {impact.running}" for impact in search.impacts(DisruptionKind(kind))]


# With ten nodes, a proof would skip the trial if it overlooked the refusal.
REFUSED = {"is_refused": True, "node_count": 10}


@pytest.mark.parametrize(
    ("kind", "objects", "options", "expected"),
    [
        ("now", app("web", "n0", "n1", "", cpu=3000), {}, ["stuck 2"]),
        ("pod-deletion", WEB, {}, []),
        ("pod-deletion", app("web", "n0", "n1", "", cpu=3000), {}, []),
        ("pod-deletion", app("web", "n0", "n0", "n1", cpu=3000), {}, ["degraded 2"] * 2),
        ("pod-deletion", WEB, REFUSED, ["down 0"] * 2),
        ("pod-deletion", running(DB, "n0", "n1"), REFUSED, ["down 0"] * 2),
        ("pod-deletion", [s.pod("solo", on="n0")], REFUSED, []),
        ("rollout", WEB, REFUSED, ["degraded 2"]),
        ("rollout", running(patched(web(), spec={"paused": True}), "n0"), REFUSED, []),
        ("rollout", app("web", "", cpu=9000), {}, []),
        ("rollout", running(DB, "n0", "n1"), REFUSED, ["degraded 1"]),
        ("rollout", running(patched(DB, spec=ON_DELETE), "n0", "n1"), REFUSED, []),
        ("rollout", running(AGENT, "n0", "n1"), {}, []),
        ("rollout", running(AGENT, "n0", "n1"), {"is_refused": True}, ["degraded 1"]),
        ("rollout", running(patched(AGENT, spec=SURGE), "n0", "n1"), {}, ["degraded 2"]),
        ("node-loss", WEB, {}, []),
        ("node-loss", WEB, REFUSED, ["degraded 1"] * 2),
        ("node-loss", app("web", "n0"), {}, ["interrupted 0"]),
        ("node-loss", app("web", "n0"), REFUSED, ["down 0"]),
        ("node-loss", app("web", "n0"), {"node_count": 1}, []),
        ("node-loss", [s.pod("solo", on="n0")], {}, ["down 0"]),
        ("node-loss", [STATIC, running(AGENT, "n0")[-1]], {}, []),
        ("node-loss", running(DB, "n0", "n1"), {"mode": FailMode.UNREACHABLE}, ["degraded 1"] * 2),
        ("zone-loss", app("web", "n0", "n2"), {"node_count": 3}, ["interrupted 0"]),
        ("drain", app("web", "n0"), {}, []),
        ("drain", [*WEB, m.pdb("web", minAvailable=2)], {"node_count": 10}, ["blocks-maintenance 2"] * 2),
    ],
)
def test_effect_and_remaining_pods(kind, objects, options, expected):
    assert impacts(kind, objects, **options) == expected


def test_most_valuable_node_offers_the_most_beside_its_own_pods():
    devices = {"example.com/used": "1", "example.com/idle": "1", "ephemeral-storage": "1Gi"}
    cluster = session(
        node("a", cpu="6", more=devices),
        node("b", cpu="5"),
        node("cordoned", cpu="9", cordoned=True),
        node("master", cpu="9", taints=["node-role.kubernetes.io/control-plane:NoSchedule"]),
        annotated(pod("static", "a", cpu="3"), {"kubernetes.io/config.mirror": "x"}),
        pod("agent", "b", cpu="1", owner=controlled("DaemonSet", "agent")),
        pod("web", "a", more={"example.com/used": "1", "ephemeral-storage": "1Gi"}),
        pod("api", "b", cpu="2"),
    ).cluster
    cpu, *others = pool_usages(cluster)
    assert (cpu.nodes, cpu.worst_node, cpu.after.requested, cpu.after.allocatable) == (2, "b", 5000, 6000)
    assert [usage.resource for usage in others] == ["memory", "example.com/used", "pods"]
