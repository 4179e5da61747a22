"""Notes on results that are correct but may be surprising."""

from __future__ import annotations

import pytest

from kschedctl.reports.explain.implicit_behavior import implicit_behavior_notes
from tests.support.builders import HOST, decide, node, pod, profile, session

_SPREAD = {"maxSkew": 1, "topologyKey": HOST, "whenUnsatisfiable": "DoNotSchedule"}
_TOLERATES = [{"key": "node.kubernetes.io/unschedulable", "operator": "Exists"}]


def _notes(objects, candidate, **more):
    return implicit_behavior_notes(decide(session(objects, every_failure=True, **more), candidate))


@pytest.mark.parametrize(
    ("objects", "candidate", "text"),
    [
        pytest.param(
            [node("n1", cordoned=True)],
            pod("new", tolerations=_TOLERATES),
            "n1 is cordoned, but the pod tolerates the cordon",
            id="cordoned",
        ),
        pytest.param(
            [node("n1"), node("n2")],
            pod("new", topologySpreadConstraints=[_SPREAD]),
            f"Topology spread over {HOST} has no labelSelector, so it counts no pods",
            id="a constraint without a selector",
        ),
        pytest.param(
            [node("n1"), node("n2")],
            pod("new", topologySpreadConstraints=[_SPREAD | {"labelSelector": {}}]),
            f"Topology spread over {HOST} has an empty labelSelector, so it counts no pods",
            id="a constraint with an empty selector",
        ),
        pytest.param(
            [node("n1", capacity={"x.io/gpu": "4"}, more={"x.io/gpu": "0"})],
            pod("new", more={"x.io/gpu": "1"}),
            "n1 has 4 x.io/gpu capacity, but only 0 is allocatable: its device plugin may be down",
            id="in capacity alone",
        ),
        pytest.param(
            [node("n1", images=[{"names": ["app:latest"], "sizeBytes": 1000}]), node("n2")],
            pod("new"),
            (
                "Image app is cached but scores 0: its size, times the share of nodes that have it, is below the "
                "threshold"
            ),
            id="an image that is too small",
        ),
        pytest.param(
            [node("n1")],
            pod("new", resourceClaims=[{"name": "gpu", "resourceClaimTemplateName": "big"}]),
            (
                "ResourceClaimTemplate default/big not found (needed for claim gpu). The pod stays gated until "
                "it is created."
            ),
            id="a template of claims that is not there",
        ),
        pytest.param(
            [node("n1"), node("n2")],
            pod("new", more={"x.io/gpu": "1"}),
            "No node has x.io/gpu: its pool is empty, its device plugin is not running, or the name is wrong",
            id="a resource that no node has",
        ),
        pytest.param(
            [node("n1", more={"x.io/gpu.shared": "1"})],
            pod("new", more={"x.io/gpu": "1"}),
            (
                "No node has x.io/gpu: its pool is empty, "
                "its device plugin is not running, or the name is wrong; nodes offer "
                "x.io/gpu.shared"
            ),
            id="a resource of another name",
        ),
        pytest.param(
            [node("n1", labels={"pool": "worker"}), node("n2")],
            pod("new", nodeSelector={"pool": "Worker"}),
            "No node has the label pool=Worker; some have pool=worker",
            id="a value much like another one",
        ),
        pytest.param(
            [node("n1", labels={"node-pool": "a"})],
            pod("new", nodeSelector={"nodepool": "a"}),
            "No node has the label nodepool; some have node-pool",
            id="a label much like another one",
        ),
        pytest.param(
            [node("n1", labels={"pool": "worker"})],
            pod("new", nodeSelector={"pool": "batch"}),
            None,
            id="another value",
        ),
        pytest.param([node("n1"), node("n2")], pod("new"), None, id="nothing"),
    ],
)
def test_notes_flag_likely_pod_and_node_misconfigurations(objects, candidate, text):
    assert _notes(objects, candidate) == ([] if text is None else [text])


def test_notes_when_pod_requests_none_of_the_scored_resources():
    args = {"scoringStrategy": {"type": "MostAllocated", "resources": [{"name": "x.io/gpu", "weight": 1}]}}
    config = profile("NodeResourcesFit", args)
    (reported,) = _notes([node("n1"), node("n2")], pod("new", cpu="1"), config=config)
    assert reported == "NodeResourcesFit scores all nodes 0: the pod requests none of the scored resources (x.io/gpu)"


def test_notes_default_spread_constraints_from_scheduler_config():
    args = {
        "defaultingType": "List",
        "defaultConstraints": [{"maxSkew": 1, "topologyKey": HOST, "whenUnsatisfiable": "ScheduleAnyway"}],
    }
    (reported,) = _notes([node("n1"), node("n2")], pod("new"), config=profile("PodTopologySpread", args))
    assert reported.endswith(f"the scheduler's defaultConstraints apply ({HOST})")


_WEB = {"app": "web"}
_SERVICE = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": "web", "namespace": "default"},
    "spec": {"selector": _WEB},
}


def test_notes_system_default_topology_spreading():
    objects = [
        node("n1", cpu="8"),
        node("n2"),
        pod("web-0", "n1", cpu="1", memory="1Gi", labels=_WEB),
        _SERVICE,
    ]
    (reported,) = _notes(objects, pod("new", cpu="1", memory="1Gi", labels=_WEB))
    assert reported == (
        "The pod has no topologySpreadConstraints, so the cluster defaults apply: prefer to spread the pods "
        "of its Services and controller across nodes and zones"
    )


@pytest.mark.parametrize(
    "objects",
    [
        pytest.param([node("n1"), node("n2"), _SERVICE], id="nothing to spread among"),
        pytest.param(
            [node("n1"), node("n2"), pod("web-0", "n1", cpu="1", memory="1Gi", labels=_WEB)], id="no service"
        ),
    ],
)
def test_default_spreading_without_effect_is_not_noted(objects):
    assert _notes(objects, pod("new", cpu="1", memory="1Gi", labels=_WEB)) == []


def _added(**affinity):
    return profile("NodeAffinity", {"addedAffinity": affinity})


_POOL_A = {"matchExpressions": [{"key": "pool", "operator": "In", "values": ["a"]}]}


def test_notes_required_added_affinity_that_filters_nodes():
    objects = [node("n1", labels={"pool": "a"}), node("n2"), node("n3")]
    config = _added(requiredDuringSchedulingIgnoredDuringExecution={"nodeSelectorTerms": [_POOL_A]})
    assert _notes(objects, pod("new"), config=config) == [
        "The scheduler profile's addedAffinity requires pool In [a], which filters out 2 of 3 nodes"
    ]
    assert _notes(objects[:1], pod("new"), config=config) == []


def test_notes_preferred_added_affinity():
    objects = [node("n1", labels={"pool": "a"}), node("n2")]
    preference = {"weight": 7, "preference": _POOL_A}
    config = _added(preferredDuringSchedulingIgnoredDuringExecution=[preference])
    assert _notes(objects, pod("new"), config=config) == [
        "The scheduler profile's addedAffinity prefers nodes with pool In [a] (weight 7)"
    ]


def test_default_scoring_requests_without_effect_are_not_noted():
    objects = [node("n1"), node("n2"), pod("idle", "n1"), pod("busy", "n1", cpu="1", memory="1Gi")]
    assert _notes(objects, pod("new", cpu="1", memory="1Gi")) == []


def test_notes_when_containers_without_requests_change_node_choice():
    idle = [pod(f"idle-{i}", "n1") for i in range(10)]
    (reported,) = _notes([node("n1"), node("n2"), *idle], pod("new", cpu="1", memory="1Gi"))
    assert reported == (
        "n1 scores as fuller than kubectl describe node shows, which decided this choice. It runs containers "
        "without requests (in default/idle-0, default/idle-1 and 8 more), and kube-scheduler counts each as "
        "100m cpu and 200Mi: 1 cpu and 2Gi in total. This is normal and needs no action"
    )
