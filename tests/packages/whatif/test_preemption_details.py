"""Details of a preemption decision: the PDBs of each victim, and why nodes are not candidates."""

import pytest

from kschedctl.whatif.evaluation.preemption import NonCandidateReason, analyze_preemption
from tests.support.builders import HOST, decide, node, pod, session

APP = {"app": "a"}


def budget(name, allowed, selector=None, disrupted=()):
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"selector": {"matchLabels": selector or APP}},
        "status": {
            "disruptionsAllowed": allowed,
            "disruptedPods": dict.fromkeys(disrupted, "2026-01-01T00:00:00Z"),
        },
    }


def studied(*objects, vip=None):
    loaded = session(*objects)
    decision = decide(loaded, vip or pod("vip", cpu="4", priority=100))
    return analyze_preemption(loaded, decision), loaded.cluster


@pytest.mark.parametrize(
    ("budgets", "told"),
    [
        pytest.param([], [], id="none"),
        pytest.param([budget("b", 1)], [("b", 1, False)], id="allowed"),
        pytest.param([budget("b", 0)], [("b", 1, True)], id="broken"),
        pytest.param([budget("b", 0), budget("c", 5)], [("b", 1, True), ("c", 1, False)], id="several"),
        pytest.param([budget("b", 0, disrupted=("v",))], [("b", 0, False)], id="disrupted already"),
        pytest.param([budget("b", 0, {"app": "other"})], [], id="of other pods"),
    ],
)
def test_victim_lists_its_pdbs_and_whether_it_violates_them(budgets, told):
    result, _ = studied(node("n1"), pod("v", "n1", cpu="1", labels=APP), budgets)
    (victim,) = result.cascade.victims
    charges = result.pdb_charges.get(victim.pod.id, ())
    assert [(charge.pdb.name, charge.eviction_number, charge.violates_pdb) for charge in charges] == told
    assert victim.violates_pdb is any(broken for *_, broken in told)


def test_reprieved_pods_also_count_against_the_pdb():
    pods = [pod("first", "n1", cpu="1", labels=APP, priority=9), pod("second", "n1", cpu="3", labels=APP)]
    result, cluster = studied(node("n1"), pods, budget("b", 1), vip=pod("vip", cpu="1", priority=100))
    numbers = {cluster.pods.records[p].name: c.eviction_number for p, (c,) in result.pdb_charges.items()}
    assert numbers == {"first": 1, "second": 2}
    assert [victim.pod.name for victim in result.cascade.victims] == ["first"]


@pytest.mark.parametrize(
    ("objects", "hindrance", "subject", "lower"),
    [
        pytest.param([node("x", cpu="2")], NonCandidateReason.NOT_HELPFUL, "cpu", 0, id="too small"),
        pytest.param(
            [node("x", taints=["a=b:NoSchedule"])],
            NonCandidateReason.NOT_HELPFUL,
            "Untolerated taint a=b:NoSchedule",
            0,
            id="taint",
        ),
        pytest.param(
            [node("x"), pod("o", "x", cpu="4", priority=100)],
            NonCandidateReason.NO_VICTIMS,
            None,
            0,
            id="no victims",
        ),
        pytest.param(
            [node("x"), pod("o", "x", cpu="3", priority=100), pod("v", "x", cpu="1")],
            NonCandidateReason.STILL_UNFIT,
            "cpu",
            1,
            id="still unfit",
        ),
    ],
)
def test_non_candidate_node_reports_why_preemption_does_not_help(objects, hindrance, subject, lower):
    result, cluster = studied(node("n1"), pod("low", "n1", cpu="1"), objects)
    (obstacle,) = result.non_candidates
    assert cluster.nodes.names[obstacle.row] == "x"
    assert (obstacle.reason, obstacle.lower_priority_count) == (hindrance, lower)
    assert next((detail.subject for detail in obstacle.details), None) == subject


def test_node_is_no_candidate_if_eviction_breaks_preemptor_affinity():
    term = {"topologyKey": HOST, "labelSelector": {"matchLabels": APP}}
    affinity = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    vip = pod("vip", cpu="4", priority=100, affinity=affinity)
    result, _ = studied(node("n1"), pod("cache", "n1", cpu="1", labels=APP), vip=vip)
    (obstacle,) = result.non_candidates
    assert (obstacle.reason, obstacle.status.plugin) == (
        NonCandidateReason.UNFIT_BY_EVICTION,
        "InterPodAffinity",
    )


def test_free_capacity_is_reported_as_if_all_victims_were_evicted():
    objects = [node("x"), pod("o", "x", cpu="3", priority=100), pod("v", "x", cpu="500m")]
    (detail,) = studied(objects)[0].non_candidates[0].details
    assert (detail.needs, detail.free, detail.total) == (4000, 1000, 4000)


@pytest.mark.parametrize(
    "vip",
    [
        pytest.param(pod("vip", cpu="1", priority=100), id="fits anyway"),
        pytest.param(pod("vip", cpu="4", priority=100, preemptionPolicy="Never"), id="may not"),
    ],
)
def test_no_details_if_the_pod_fits_or_may_not_preempt(vip):
    result, _ = studied(node("n1"), pod("v", "n1", cpu="1"), vip=vip)
    assert (result.pdb_charges, result.non_candidates, result.cascade) == ({}, (), None)
