"""Scheduling of running pods with a deferred in-place resize."""

import pytest

from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION as V1_36
from kschedctl.control_plane.scheduler.framework.versions.v1_37 import VERSION as V1_37
from tests.support.builders import decide, feasible, node, pod, rejections, session

GATES = {"InPlacePodVerticalScalingSchedulerPreemption": True}
UU = "UnschedulableAndUnresolvable"


def waiting(wanted, has, reason="Deferred", priority=9):
    """Build a pod on n1 with a pending CPU resize from `has` to `wanted`."""
    data = pod("p", "n1", cpu=wanted, priority=priority)
    container = data["spec"]["containers"][0]["name"]
    held = {"requests": {"cpu": has}}
    data["metadata"]["uid"] = "u-p"
    data["status"] = {
        "conditions": [{"type": "PodResizePending", "status": "True", "reason": reason}],
        "containerStatuses": [{"name": container, "resources": held, "allocatedResources": {"cpu": has}}],
    }
    return data


def decide_on_two_nodes(candidate, *objects, version=V1_37, gates=GATES, policy=None, **of_node):
    own = node("n1", **of_node)
    own["spec"] |= {"podPreemptionPolicy": policy} if policy else {}
    return decide(session(own, node("n2"), candidate, *objects, version=version, gates=gates), candidate)


@pytest.mark.parametrize(
    ("wanted", "has", "fits"),
    [
        pytest.param("4", "1", True, id="all of the node: what it has counts already"),
        pytest.param("5", "1", False, id="more than the node"),
    ],
)
def test_resize_needs_only_the_additional_cpu(wanted, has, fits):
    assert feasible(decide_on_two_nodes(waiting(wanted, has))) == (["n1"] if fits else [])


def test_resizing_pod_ignores_taints_and_cordon_on_its_node():
    decision = decide_on_two_nodes(waiting("2", "1"), taints=["k=v:NoSchedule"], cordoned=True)
    assert feasible(decision) == ["n1"]


def test_resizing_pod_preempts_only_on_its_own_node():
    low = [pod("low1", "n1", cpu="2", priority=0), pod("low2", "n2", cpu="1", priority=0)]
    decision = decide_on_two_nodes(waiting("3", "1"), *low)
    assert decision.preemption is not None
    records = decision.cluster.pods.records
    victims = {
        decision.cluster.nodes.names[row]: [records[v].name for v in item.victims]
        for row, item in decision.preemption.candidates.items()
    }
    assert victims == {"n1": ["low1"]}


def test_node_can_disable_resize_preemption():
    decision = decide_on_two_nodes(waiting("2", "1"), policy={"disableResizePreemption": ["AllPods"]})
    assert rejections(decision)["n1"] == f"{UU} DeferredPodScheduling: node had resize preemption disabled"


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        pytest.param({"gates": {}}, "Deferred", id="gate off"),
        pytest.param({"version": V1_36, "gates": {}}, "Deferred", id="before 1.37"),
        pytest.param({}, "Infeasible", id="a resize that cannot be"),
    ],
)
def test_taints_apply_if_gate_is_off_or_the_resize_is_infeasible(change, reason):
    decision = decide_on_two_nodes(waiting("2", "1", reason), taints=["k=v:NoSchedule"], **change)
    assert rejections(decision)["n1"].startswith(f"{UU} TaintToleration")
