"""The proof that skips a trial holds from an exact number of nodes, and only for independent replicas."""

import pytest

from kschedctl.objects.apps import Deployment
from kschedctl.whatif.disruption.spare_nodes import SpareNodes
from kschedctl.whatif.simulate import SimulationSpec, start_simulator
from tests.support import manifests as m
from tests.support.builders import profile, session
from tests.support.cases import job, parsed
from tests.support.check_clusters import app, running
from tests.support.extenders import extender, with_extenders

ALL = "failure drain deletion rollout"
WEB = app("web", "n0")
ANY_TAINT = [{"operator": "Exists"}]
SPREAD = m.zone_spread("web")["topologySpreadConstraints"]


def web_with(**fields):
    return app("web", "n0", pod=fields)


def term(kind, key):
    terms = [{"labelSelector": m.selector("web"), "topologyKey": key}]
    return {"affinity": {kind: {"requiredDuringSchedulingIgnoredDuringExecution": terms}}}


def huge(**fields):
    """Return a pending pod that is not inert, because it selects its node by name."""
    return app("huge", "", cpu=9000, pod={"nodeSelector": {m.HOSTNAME: "n1"}, **fields})


def proven(node_count, objects, config=None):
    nodes = [m.node(f"n{index}", "ab"[index % 2]) for index in range(node_count)]
    unusable = [m.node(f"t{index}", tainted=True) for index in range(3)]
    loaded = session(parsed(*nodes, *unusable, *objects), config=config, score_single=False)
    simulator = start_simulator(loaded, loaded.scheduler.options, SimulationSpec())
    simulator.settle()
    proof = SpareNodes(simulator)
    deployment = simulator.api_state.find(Deployment, "web", m.NAMESPACE)
    results = {
        "failure": proof.covers_failure(["n0"]),
        "drain": proof.covers_drain(["n0"]),
        "deletion": proof.covers_deletion(simulator.api_state.pods_on(["n0"])),
        "rollout": deployment and proof.covers_rollout(deployment),
    }
    return " ".join(name for name, is_covered in results.items() if is_covered)


# A pod needs five spare nodes, one for each pod that moves or is pending, and one for each node that is lost.
CASES = {
    "too few nodes": (5, WEB, "rollout"),
    "no slot for a surge pod": (1, app("web", "n0", cpu=3000), ""),
    "no node may be lost": (6, WEB, "deletion rollout"),
    "enough nodes": (7, WEB, ALL),
    "second replica": (7, app("web", "n0", "n0"), "deletion rollout"),
    "pending pod that only waits for room": (7, [*WEB, *huge()], ALL),
    "pending pod that a loss may unblock": (7, [*WEB, *huge(**m.zone_spread("huge"))], "deletion rollout"),
    "pending pod that may use a drained node": (7, [*WEB, *huge(tolerations=ANY_TAINT)], "deletion rollout"),
    "inert pod": (7, [*WEB, *app("huge", "", cpu=9000, pod={"priority": 5})], ALL),
    "pending preemptor": (16, [*WEB, *huge(priority=5)], "failure drain"),
    "pending preemptor that a loss may unblock": (16, [*WEB, *huge(priority=5, **m.zone_spread("huge"))], ""),
    "pending pod repels from a zone": (16, [*WEB, *huge(**term("podAntiAffinity", m.ZONE))], ""),
    "own zone has six nodes": (12, web_with(**m.zone_spread("web")), "deletion rollout"),
    "only the other zone has six nodes": (13, web_with(**m.zone_spread("web")), ALL),
    "own zone exceeds maxSkew": (15, app("web", "n0", "n2", "n4", pod=m.zone_spread("web")), ALL),
    "own zone exceeds maxSkew, and the other has six nodes": (
        13,
        app("web", "n0", "n2", pod=m.zone_spread("web")),
        "deletion rollout",
    ),
    "smallest zone has seven nodes": (14, web_with(**m.zone_spread("web", minDomains=2)), ALL),
    "too few zones": (16, web_with(**m.zone_spread("web", minDomains=3)), ""),
    "two constraints": (16, web_with(topologySpreadConstraints=[*SPREAD, SPREAD[0] | {"topologyKey": "pool"}]), ""),
    "one per node": (8, web_with(**term("podAntiAffinity", m.HOSTNAME)), ALL),
    "one per zone": (16, web_with(**term("podAntiAffinity", m.ZONE)), ""),
    "affinity": (16, web_with(**term("podAffinity", m.ZONE)), ""),
    "one of two pods is pinned": (16, [*WEB, *app("api", "n0", pod={"nodeSelector": {m.HOSTNAME: "n0"}})], "rollout"),
    "nodeName": (16, web_with(nodeName="n0"), ""),
    "other scheduler": (16, web_with(schedulerName="other"), ""),
    "ephemeral volume": (16, [m.storage_class(), *web_with(volumes=[m.EPHEMERAL_VOLUME])], ""),
    "emptyDir": (16, web_with(volumes=[{"name": "tmp", "emptyDir": {}}]), ALL),
    "quota with room": (16, [*WEB, m.quota({"pods": "2"})], ALL),
    "full quota": (16, [*WEB, m.quota({"pods": "1"})], ""),
    "quota that needs a missing limit": (16, [*WEB, m.quota({"limits.cpu": "9"})], ""),
    "quota without room for a ReplicaSet": (
        16,
        [*WEB, m.quota({"count/replicasets.apps": "1"})],
        "failure drain deletion",
    ),
    "strict PDB": (16, [*WEB, m.pdb("web", minAvailable=1)], "failure deletion rollout"),
    "tolerates the cordon": (
        16,
        web_with(tolerations=[{"operator": "Exists", "effect": "NoSchedule"}]),
        "failure deletion rollout",
    ),
    "tolerates a failure": (16, web_with(tolerations=[{"operator": "Exists", "effect": "NoExecute"}]), ""),
    "DaemonSet pod": (
        7,
        [*WEB, running(m.workload("DaemonSet", "agent", m.pod_spec(1)), "n0")[-1]],
        "failure drain rollout",
    ),
    "Job": (16, running(job(), "n0"), "failure drain deletion"),
    "Job waits for termination": (16, running(job(podReplacementPolicy="Failed"), "n0"), ""),
}


@pytest.mark.parametrize("name", CASES)
def test_trials_that_are_proven(name):
    node_count, objects, expected = CASES[name]
    assert proven(node_count, objects) == expected


def test_configuration_can_turn_the_proof_off():
    ignores_cordons = profile(plugins={"multiPoint": {"disabled": [{"name": "NodeUnschedulable"}]}})
    assert proven(16, WEB, ignores_cordons) == "failure deletion rollout"
    assert proven(16, WEB, with_extenders(extender())) == ""
