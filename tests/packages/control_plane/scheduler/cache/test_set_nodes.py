"""How changes to the node table affect pods and sums, and that undo fully restores them."""

import random
from typing import Any

import numpy as np
import pytest
from msgspec.structs import replace

from kschedctl.control_plane.admission.existing_pods import ExistingPodAdmission
from kschedctl.control_plane.scheduler.cache.build import build_cluster
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.objects.containers import Container, ContainerPort, ResourceRequirements
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.node import Node, NodeStatus
from kschedctl.objects.pod import Pod, PodSpec
from tests.support.builders import admission_context


def _node(name: str, zone: str = "a") -> Node:
    return Node(
        metadata=ObjectMeta(name=name, labels={"topology.kubernetes.io/zone": zone}),
        status=NodeStatus(allocatable={"cpu": "8", "memory": "8Gi", "pods": 20}),
    )


def _pod(name: str, node: str = "", cpu: str = "1", port: int = 0) -> Pod:
    ports = (ContainerPort(container_port=80, host_port=port),) if port else ()
    container = Container(name="c", resources=ResourceRequirements(requests={"cpu": cpu}), ports=ports)
    return Pod(metadata=ObjectMeta(name=name), spec=PodSpec(node_name=node, containers=(container,)))


def _cluster() -> ClusterState:
    nodes = [_node("n1", "a"), _node("n2", "b"), _node("n3", "a")]
    pods = [_pod("p1", "n1"), _pod("p2", "n1", "2"), _pod("p3", "n2", port=8080), _pod("p4", "n3"), _pod("q")]
    return build_cluster([*nodes, *pods], ExistingPodAdmission(admission_context()))


def _state_of(cluster: ClusterState) -> dict[str, Any]:
    """Return the node and pod state that a decision reads, by name."""
    names = cluster.nodes.names
    records = cluster.pods.records
    return {
        "order": list(names),
        "allocatable": cluster.nodes.allocatable.tolist(),
        "requested": cluster.usage.requested.tolist(),
        "non_zero": cluster.usage.non_zero.tolist(),
        "counts": cluster.usage.pod_count.tolist(),
        "pods": [[records[p].name for p in listed] for listed in cluster.usage.pods],
        "node": cluster.pods.node.tolist(),
        "place": [int(cluster.pods.place[p]) for listed in cluster.usage.pods for p in listed],
        "port": Rows(cluster).port_conflicts(("0.0.0.0", "TCP", 8080)).tolist(),
        "start": cluster.next_start,
    }


def test_pods_stay_on_their_nodes_when_the_node_list_changes():
    cluster = _cluster()
    kept = [node for node in cluster.nodes_by_addition() if node.name != "n2"]

    cluster.set_nodes([*kept, _node("n0", "c")])

    state = _state_of(cluster)
    assert state["order"] == ["n1", "n0", "n3"]
    assert state["pods"] == [["p1", "p2"], [], ["p4"]]
    assert cluster.usage.requested[:, 0].tolist() == [3000, 0, 1000]
    assert state["port"] == [False, False, False]
    gone = next(r for r in cluster.pods.records if r.name == "p3")
    assert cluster.pods.node[gone.id] == -1


def test_changing_a_zone_label_can_change_the_node_order():
    cluster = _cluster()
    assert cluster.nodes.names == ["n1", "n2", "n3"]

    moved = replace(_node("n3", "b"))
    cluster.set_nodes([moved if n.name == "n3" else n for n in cluster.nodes_by_addition()])
    cluster.set_nodes([*cluster.nodes_by_addition(), _node("n4", "a")])

    assert cluster.nodes.names == ["n1", "n2", "n4", "n3"]
    assert _state_of(cluster)["pods"] == [["p1", "p2"], ["p3"], [], ["p4"]]


def test_node_can_be_added_to_an_empty_cluster():
    cluster = build_cluster([_pod("q")], ExistingPodAdmission(admission_context()))
    cluster.set_nodes([_node("n1")])

    cluster.assume(0, 0)
    assert cluster.usage.requested[0, 0] == 1000


@pytest.mark.parametrize("seed", range(30))
def test_undo_restores_state_after_random_node_and_pod_changes(seed: int):
    cluster = _cluster()
    choose = random.Random(seed)
    before = _state_of(cluster)
    mark = cluster.mark()

    for step in range(20):
        placed = np.flatnonzero(cluster.pods.node >= 0).tolist()
        match choose.choice(["add", "drop", "label", "assume", "remove", "advance"]):
            case "add":
                cluster.set_nodes([*cluster.nodes_by_addition(), _node(f"x{step}", choose.choice("abc"))])
            case "drop" if cluster.nodes.count > 1:
                gone = choose.choice(cluster.nodes.names)
                cluster.set_nodes([n for n in cluster.nodes_by_addition() if n.name != gone])
            case "label":
                name = choose.choice(cluster.nodes.names)
                fresh = _node(name, choose.choice("abc"))
                cluster.set_nodes([fresh if n.name == name else n for n in cluster.nodes_by_addition()])
            case "assume":
                free = [p for p in range(len(cluster.pods)) if p not in placed]
                if free:
                    cluster.assume(choose.choice(free), choose.randrange(cluster.nodes.count))
            case "remove" if placed:
                cluster.remove(choose.choice(placed))
            case "advance":
                cluster.advance_start(choose.randrange(5))

    assert _state_of(cluster) != before
    cluster.undo_to(mark)
    assert _state_of(cluster) == before


def test_set_nodes_accepts_an_explicit_node_order():
    cluster = _cluster()
    cluster.set_nodes(cluster.nodes_by_addition(), ["n3", "n2", "n1"])
    result = _state_of(cluster)
    assert result["order"] == ["n3", "n2", "n1"]
    assert result["pods"] == [["p4"], ["p3"], ["p1", "p2"]]
