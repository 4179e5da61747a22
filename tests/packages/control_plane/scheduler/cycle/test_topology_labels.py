"""Node labels that are copied to a pod at binding, where later pods' selectors see them."""

from typing import Any

import pytest

from kschedctl.control_plane.scheduler.cycle.apply_decision import place_pod
from kschedctl.control_plane.scheduler.framework.versions import Version, get_version
from kschedctl.simulation.session import Session
from tests.support.builders import decide, enter, feasible, made, node, pod, session

ZONE = "topology.kubernetes.io/zone"
REGION = "topology.kubernetes.io/region"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"

V1_34, V1_35, V1_36, V1_37 = map(get_version, ("1.34", "1.35", "1.36", "1.37"))


def near(selected: dict[str, str], side: str = "podAffinity") -> dict[str, Any]:
    """Build an affinity to nodes that run pods with these labels."""
    term = {"labelSelector": {"matchLabels": selected}, "topologyKey": "kubernetes.io/hostname"}
    return {side: {REQUIRED: [term]}}


def cluster(version: Version = V1_36, **gates: bool) -> Session:
    """Build nodes in two zones, and one node without a zone."""
    nodes = [node("n1", "a", labels={REGION: "r"}), node("n2", "b"), node("n3")]
    return session(nodes, version=version, gates=gates)


def bind(loaded: Session, name: str, node_name: str, **labels: str) -> dict[str, str]:
    """Bind a pod to a node and return its labels afterward."""
    decision = decide(loaded, pod(name, labels=labels, nodeSelector={"kubernetes.io/hostname": node_name}))
    assert place_pod(decision) is None
    return dict(loaded.cluster.pods.records[decision.pod.id].pod.labels)


def test_updating_a_running_pod_does_not_copy_labels() -> None:
    state = session(node("n1", "a"), pod("old", "n1", labels={"app": "web"})).cluster
    updated = state.replace(0, state.pods.records[0].pod)
    assert state.pods.records[updated.id].pod.labels == {"app": "web"}


def test_bound_pod_gets_the_zone_and_region_labels_of_its_node() -> None:
    assert bind(cluster(), "p", "n1", app="web") == {"app": "web", ZONE: "a", REGION: "r"}


def test_pod_keeps_its_zone_label_if_the_node_has_none() -> None:
    assert bind(cluster(), "p", "n3", **{ZONE: "own"}) == {ZONE: "own"}


def test_node_zone_label_overwrites_the_pod_label() -> None:
    assert bind(cluster(), "p", "n2", **{ZONE: "own"}) == {ZONE: "b"}


@pytest.mark.parametrize(
    ("version", "gates", "seen"),
    [
        pytest.param(V1_34, {}, False, id="off in 1.34"),
        pytest.param(V1_34, {"PodTopologyLabelsAdmission": True}, True, id="on in 1.34 by its gate"),
        pytest.param(V1_35, {}, True, id="on since 1.35"),
        pytest.param(V1_36, {"PodTopologyLabelsAdmission": False}, False, id="off by its gate"),
        pytest.param(V1_37, {}, True, id="on in 1.37"),
    ],
)
def test_affinity_of_later_pods_sees_copied_labels_if_the_gate_is_on(
    version: Version, gates: dict[str, bool], seen: bool
) -> None:
    asked = cluster(version, **gates)
    bind(asked, "p", "n1")
    assert feasible(decide(asked, pod("q", affinity=near({ZONE: "a"})))) == (["n1"] if seen else [])
    away = decide(asked, pod("r", affinity=near({ZONE: "a"}, "podAntiAffinity")))
    assert feasible(away) == (["n2", "n3"] if seen else ["n1", "n2", "n3"])


def test_spread_constraints_of_later_pods_see_copied_labels() -> None:
    asked = cluster()
    bind(asked, "p", "n1")
    constraint = {
        "maxSkew": 1,
        "topologyKey": "kubernetes.io/hostname",
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {ZONE: "a"}},
    }
    spread = pod("q", labels={ZONE: "a"}, topologySpreadConstraints=[constraint])
    assert feasible(decide(asked, spread)) == ["n2", "n3"]


def test_undo_removes_copied_labels_and_their_affinity_matches() -> None:
    asked = cluster()
    wants = pod("q", affinity=near({ZONE: "a"}))
    decision = decide(asked, pod("p", nodeSelector={"kubernetes.io/hostname": "n1"}))
    start = asked.cluster.mark()
    before = asked.cluster.pods.records[decision.pod.id]
    assert place_pod(decision) is None
    assert feasible(decide(asked, wants)) == ["n1"]
    asked.cluster.undo_to(start)
    assert asked.cluster.pods.records[decision.pod.id] is before
    assert asked.cluster.pods.pod_class[decision.pod.id] == before.pod_class.index
    assert feasible(decide(asked, wants)) == []


def test_copied_labels_do_not_leak_into_a_derived_session() -> None:
    nodes = [node("n1", "a"), node("n2", "b")]
    loaded = session(nodes, [pod("p", nodeSelector={"kubernetes.io/hostname": "n1"})])
    (waiting,) = loaded.pending()
    decision = loaded.scheduler.decide(waiting, loaded.cluster)
    assert place_pod(decision) is None
    again = loaded.with_objects(loaded.objects, loaded.scheduler.options)
    (waiting,) = again.pending()
    assert waiting.pod.labels == {}


def test_same_pod_gets_the_current_labels_of_each_node() -> None:
    asked = cluster()
    state = asked.cluster
    record = enter(asked, pod("p"))
    for name, zone in [("n1", "a"), ("n1", "a"), ("n2", "b"), ("n2", "c")]:
        state.patch_nodes([made(node(name, zone))])
        with state.fork():
            state.assume(record.id, row := state.nodes.row_of[name])
            assert state.pods.records[record.id].pod.labels == {ZONE: zone}
            assert state.bound_metadata(record.pod.metadata, row).labels == {ZONE: zone}
