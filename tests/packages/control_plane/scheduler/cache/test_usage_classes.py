"""Two rows get the same number exactly if they have the same allocatable resources and usage."""

import random

import numpy as np
import pytest
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache import usage_classes
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cache.usage_classes import UsageClasses
from kschedctl.simulation.session import Session
from tests.support.builders import enter, made, node, pod, session


def content(cluster: ClusterState, rows: Rows, at: int) -> tuple[object, ...]:
    """Return the values that a row number represents."""
    return (
        rows.allocatable[at].tolist(),
        int(rows.allowed_pods[at]),
        rows.requested[at].tolist(),
        rows.non_zero[at].tolist(),
        int(rows.pod_count[at]),
    )


def loaded(nodes: int) -> Session:
    return session([node(f"n{i}", cpu=("4", "8")[i % 2]) for i in range(nodes)], [])


def change(rng: random.Random, loaded_session: Session, at: int) -> None:
    """Add a pod, remove a pod, or enlarge a node."""
    cluster = loaded_session.cluster
    there = [i for i, row in enumerate(cluster.pods.node.tolist()) if row >= 0]
    row = rng.randrange(cluster.nodes.count)
    match rng.randrange(6):
        case 0 if there:
            cluster.remove(rng.choice(there))
        case 1:
            grown = cluster.nodes.objects[row]
            labels = {**grown.metadata.labels, "seen": str(at)}
            cluster.patch_nodes([replace(grown, metadata=replace(grown.metadata, labels=labels))])
        case 2 if rng.random() < 0.3:
            cluster.patch_nodes([made(node(cluster.nodes.names[row], cpu=rng.choice(("4", "16"))))])
        case _:
            data = pod(f"p{at}", cpu=rng.choice(("100m", "200m", "1")), memory=rng.choice(("1Gi", "2Gi")))
            cluster.assume(enter(loaded_session, data).id, row)


@pytest.mark.parametrize(("seed", "least", "foreseen"), [(0, 4096, 32), (1, 4096, 0), (2, 6, 2), (3, 0, 32)])
def test_nodes_in_one_usage_class_have_equal_capacity_and_usage(
    seed: int, least: int, foreseen: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(usage_classes, "_MIN_CLASS_LIMIT", least)
    monkeypatch.setattr(usage_classes, "_MAX_PRECOMPUTED_DEMANDS", foreseen)
    rng = random.Random(seed)
    loaded_session = loaded(8)
    cluster = loaded_session.cluster
    for at in range(150):
        mark = cluster.mark() if rng.random() < 0.1 else None
        change(rng, loaded_session, at)
        kinds = UsageClasses.for_cluster(cluster)
        rows = np.array(rng.sample(range(8), rng.randrange(1, 9)))
        numbers = kinds.class_ids(rows)
        every = kinds.synthetic_rows(0)
        assert len(every) == kinds.count
        assert len({repr(content(cluster, every, i)) for i in range(kinds.count)}) == kinds.count
        for row, number in zip(rows.tolist(), numbers.tolist(), strict=True):
            assert content(cluster, every, number) == content(cluster, Rows(cluster), row)
        if mark is not None:
            cluster.undo_to(mark)


def test_pod_requesting_an_unknown_resource_does_not_break_classes() -> None:
    """The pod's requests have not been read yet when the first rows are numbered."""
    loaded_session = loaded(2)
    for at in range(3):
        enter(loaded_session, pod(f"p{at}", more={f"example.com/new-{at}": "1"}))
        assert UsageClasses.for_cluster(loaded_session.cluster).class_ids(np.arange(2)).tolist() == [0, 1]


def test_usage_classes_are_precomputed_for_known_pod_requests() -> None:
    """After two demands, the second on a larger node, that node type plus the first demand already has a number."""
    loaded_session = loaded(4)
    cluster = loaded_session.cluster
    rows = np.arange(4)
    small, large = (enter(loaded_session, pod(f"p{i}", cpu=cpu)) for i, cpu in enumerate(("100m", "200m")))
    UsageClasses.for_cluster(cluster).class_ids(rows)
    cluster.assume(small.id, 0)
    UsageClasses.for_cluster(cluster).class_ids(rows)
    cluster.assume(large.id, 1)
    UsageClasses.for_cluster(cluster).class_ids(rows)
    known = UsageClasses.for_cluster(cluster).count

    cluster.assume(enter(loaded_session, pod("p2", cpu="100m")).id, 3)

    kinds = UsageClasses.for_cluster(cluster)
    kinds.class_ids(rows)
    assert kinds.count == known


def test_usage_classes_are_not_precomputed_for_too_many_requests(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(usage_classes, "_MAX_PRECOMPUTED_DEMANDS", 1)
    loaded_session = loaded(1)
    numbers = []
    for i in range(4):
        loaded_session.cluster.assume(enter(loaded_session, pod(f"p{i}", cpu=f"{i + 1}00m")).id, 0)
        kinds = UsageClasses.for_cluster(loaded_session.cluster)
        kinds.class_ids(np.arange(1))
        numbers.append(kinds.count)

    assert numbers == [1, 2, 3, 4]
