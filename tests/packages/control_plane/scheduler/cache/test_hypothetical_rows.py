"""Hypothetical rows have the same values as the real cluster after the same changes."""

import hypothesis.strategies as st
import numpy as np
from hypothesis import given

from kschedctl.control_plane.scheduler.cache.node_rows import HypotheticalRows, Rows
from tests.support.builders import node, pod, session

GPU = "example.com/gpu"
HTTP = ("0.0.0.0", "TCP", 80)
DNS = ("127.0.0.1", "UDP", 53)
NODES = 3
PODS = 9


def sample_cluster():
    """Build three nodes with three pods each, with requests and host ports. One port is held twice on n1."""
    ports = {
        HTTP: {"containerPort": 80, "hostPort": 80},
        DNS: {"containerPort": 53, "hostPort": 53, "protocol": "UDP", "hostIP": "127.0.0.1"},
    }
    nodes = [node(f"n{i}", more={GPU: "4"}) for i in range(NODES)]
    holding = {0: HTTP, 1: DNS, 3: HTTP, 4: HTTP}
    pods = []
    for i in range(PODS):
        container = {"name": "main", "image": "app", "ports": [ports[holding[i]]] if i in holding else []}
        requests = {"cpu": f"{i}00m", "memory": "1Gi"} | ({GPU: "1"} if i % 2 else {})
        limits = {GPU: "1"} if i % 2 else {}
        container["resources"] = {"requests": requests, "limits": limits}
        pods.append(pod(f"p{i}", f"n{i // 3}", containers=[container]))
    return session(nodes, pods).cluster


def read(rows, at):
    return {
        "requested": rows.requested[at].tolist(),
        "pod_count": int(rows.pod_count[at]),
        "http": bool(rows.port_conflicts(HTTP)[at]),
        "dns": bool(rows.port_conflicts(DNS)[at]),
        "pods": rows.pods(at),
    }


STEPS = st.lists(st.tuples(st.integers(0, NODES - 1), st.integers(0, PODS - 1)), max_size=10)


@given(STEPS)
def test_hypothetical_node_matches_real_cluster_after_same_changes(steps):
    """Each step removes the pod from the row if it is there, and adds it otherwise."""
    cluster = sample_cluster()
    rows = HypotheticalRows(cluster, np.arange(NODES))
    there = {row: {p for p in range(PODS) if cluster.pods.node[p] == row} for row in range(NODES)}
    mine = {row: [] for row in range(NODES)}
    for row, moved in steps:
        sign = -1 if moved in there[row] else 1
        there[row] ^= {moved}
        change = np.full(NODES, -1)
        change[row] = moved
        rows.change(change, sign)
        mine[row].append((sign, moved))
    for row in range(NODES):
        assert read(rows, row) == after(cluster, row, mine[row])


def after(cluster, row, changes):
    """Apply the changes to the real cluster, read the row, and undo them."""
    mark = cluster.mark()
    for sign, moved in changes:
        if sign < 0:
            cluster.remove(moved)
        else:
            if cluster.pods.node[moved] >= 0:
                cluster.remove(moved)
            cluster.assume(moved, row)
    result = read(Rows(cluster), row)
    cluster.undo_to(mark)
    return result


def test_adding_copies_of_a_pod_at_once_equals_adding_one_by_one():
    cluster = sample_cluster()
    at_once, one_by_one = (HypotheticalRows(cluster, np.arange(NODES)) for _ in range(2))
    at_once.change(np.array([4, -1, 8]), 3)
    for _ in range(3):
        one_by_one.change(np.array([4, -1, 8]), 1)
    assert [read(at_once, row) for row in range(NODES)] == [read(one_by_one, row) for row in range(NODES)]


def test_changing_one_hypothetical_node_does_not_affect_others():
    cluster = sample_cluster()
    rows = HypotheticalRows(cluster, np.array([0, 0, 1]))
    before = read(Rows(cluster), 0)
    rows.change(np.array([0, -1, -1]), -1)
    assert read(rows, 1) == before == read(Rows(cluster), 0)
    assert read(rows, 0)["pod_count"] == before["pod_count"] - 1


def test_changing_a_copy_does_not_affect_the_original_rows():
    cluster = sample_cluster()
    rows = HypotheticalRows(cluster, np.arange(NODES))
    rows.change(np.array([0, 3, -1]), -1)
    twin = rows.take(np.array([1]))
    assert read(twin, 0) == read(rows, 1)
    twin.change(np.array([4]), -1)
    assert read(twin, 0)["pod_count"] == read(rows, 1)["pod_count"] - 1
