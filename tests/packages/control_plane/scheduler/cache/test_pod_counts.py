"""Incrementally updated sums over pods equal sums computed from the current pods."""

import random
from collections.abc import Callable

import numpy as np
import pytest

from kschedctl.control_plane.scheduler.cache import pod_counts
from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.simulation.session import Session
from tests.support.builders import enter, node, pod, session

APPS = ("a", "b", "c", "d")


def of_apps(cluster: ClusterState, *apps: str) -> Callable[[], Ints]:
    """Return a function that gives weight 2 to each pod of these apps."""

    def weights() -> Ints:
        classes = cluster.pods.classes.since(0)
        return np.array([2 * (k.labels.get("app") in apps) for k in classes], np.int64)

    return weights


def counted(cluster: ClusterState, *apps: str) -> list[int]:
    records = cluster.pods.records
    listed = cluster.usage.pods
    return [2 * sum(records[i].pod.labels["app"] in apps for i in there) for there in listed]


def add_pod(loaded_session: Session, rng: random.Random, name: str, size: int) -> None:
    data = pod(name, labels={"app": rng.choice(APPS)}, cpu=f"{size}m")
    loaded_session.cluster.assume(enter(loaded_session, data).id, rng.randrange(loaded_session.cluster.nodes.count))


@pytest.mark.sampled
@pytest.mark.parametrize(("few", "kept"), [(8, 128), (1, 128), (8, 0), (0, 128)])
@pytest.mark.parametrize("seed", range(3))
def test_incremental_pod_counts_match_a_full_recount(
    seed: int, few: int, kept: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Covers few and many classes, new classes, undo, node changes, and sums that go unread for a while."""
    monkeypatch.setattr(pod_counts, "_MAX_TRACKED_CLASSES", few)
    monkeypatch.setattr(pod_counts, "_RETAINED_MOVES_PER_CLASS", kept)
    rng = random.Random(seed)
    loaded_session = session([node(f"n{i}", zone="ab"[i % 2]) for i in range(4)], [])
    cluster = loaded_session.cluster
    zones = cluster.nodes.column("topology.kubernetes.io/zone")
    for at in range(200):
        mark = cluster.mark() if rng.random() < 0.2 else None
        there = [i for i, row in enumerate(cluster.pods.node.tolist()) if row >= 0]
        if there and rng.random() < 0.3:
            cluster.remove(rng.choice(there))
        else:
            add_pod(loaded_session, rng, f"p{at}", rng.randrange(1, 2 + at // 20))
        if mark is not None and rng.random() < 0.7:
            cluster.undo_to(mark)
        for apps in (("a",), ("b", "c"), APPS):
            if rng.random() < 0.4:
                result = cluster.counts.get(apps, of_apps(cluster, *apps))
                assert result.by_node.tolist() == counted(cluster, *apps)
                of_zone = [sum(result.by_node[row] for row in rows) for rows in ((0, 2), (1, 3))]
                assert result.by_domain(zones).tolist() == of_zone
                assert result.met(zones).tolist() == [of_zone[row % 2] > 0 for row in range(4)]
        if rng.random() < 0.02:
            cluster.set_nodes(cluster.nodes_by_addition())
            zones = cluster.nodes.column("topology.kubernetes.io/zone")
