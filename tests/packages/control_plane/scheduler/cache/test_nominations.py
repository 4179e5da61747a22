"""Nominations, as a mapping and by row, across changes and undo."""

import random

from tests.support.builders import node, pod, session


def two_nominated_pods():
    loaded = session([node(name) for name in ("n1", "n2", "n3")], [pod(name, nominated="n1") for name in "ab"])
    return loaded.cluster, *(loaded.find("default", name).id for name in "ab")


def nominations_by_row(cluster):
    rows, pods = cluster.nominations.by_row(cluster.nodes)
    return list(zip(rows.tolist(), pods.tolist(), strict=True))


def test_nominated_pods_per_node_follow_nominate_assume_and_undo():
    cluster, first, second = two_nominated_pods()
    assert nominations_by_row(cluster) == [(0, first), (0, second)]
    start = cluster.mark()
    cluster.nominate(first, "n3")
    assert nominations_by_row(cluster) == [(0, second), (2, first)]
    cluster.assume(second, 1)
    assert nominations_by_row(cluster) == [(2, first)]
    assert dict(cluster.nominations) == {"n3": [first]}
    cluster.undo_to(start)
    assert nominations_by_row(cluster) == [(0, first), (0, second)]
    assert dict(cluster.nominations) == {"n1": [first, second]}


def test_nominations_follow_their_nodes_when_nodes_are_reordered():
    cluster, first, second = two_nominated_pods()
    nominations_by_row(cluster)
    start = cluster.mark()
    cluster.set_nodes(cluster.nodes_by_addition(), ["n3", "n2", "n1"])
    assert nominations_by_row(cluster) == [(2, first), (2, second)]
    cluster.nominate(first, "n2")
    assert nominations_by_row(cluster) == [(1, first), (2, second)]
    cluster.undo_to(start)
    assert nominations_by_row(cluster) == [(0, first), (0, second)]


def test_nomination_to_an_unknown_node_is_kept_but_counts_on_no_node():
    cluster, first, second = two_nominated_pods()
    cluster.nominate(first, "gone")
    cluster.drop_nomination(second)
    assert nominations_by_row(cluster) == []
    assert cluster.nominated_node(first) == "gone"


def test_change_log_lists_nodes_affected_by_nominate_and_undo():
    cluster, first, _ = two_nominated_pods()
    follower = cluster.nominations.changes.cursor()
    start = cluster.mark()
    cluster.nominate(first, "n2")
    assert follower.read_new() == ["n1", "n2"]
    cluster.undo_to(start)
    assert follower.read_new() == ["n2", "n1"]


def test_rows_equal_the_mapping_however_many_changes_lie_between_reads():
    rng = random.Random(0)
    cluster, *pod_ids = two_nominated_pods()
    for _ in range(300):
        if node_name := rng.choice(["n1", "n2", "n3", "gone", "", ""]):
            cluster.nominate(rng.choice(pod_ids), node_name)
        else:
            cluster.drop_nomination(rng.choice(pod_ids))
        if rng.random() < 0.6:
            names = enumerate(cluster.nodes.names)
            expected = [(row, pod_id) for row, name in names for pod_id in cluster.nominations.get(name, ())]
            assert nominations_by_row(cluster) == expected
