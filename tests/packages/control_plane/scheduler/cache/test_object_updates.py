"""Updating pods and objects: their list position, cache invalidation, and complete undo."""

import pytest

from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.scheduler.cache.start_times import NO_START_TIME, start_times
from kschedctl.objects.storage import StorageClass
from tests.support.builders import enter, feasible, made, node, pod, session


def cluster_of(*objects):
    return session(*objects)


def listed(cluster, row=0):
    """Return the names of a node's pods in list order."""
    return [cluster.pods.records[item].name for item in cluster.usage.pods[row]]


def version(asked, **fields):
    return asked.admission.admit_existing(made(pod("p", "n", **fields)))


def test_replaced_pod_moves_to_the_end_and_updates_node_usage():
    asked = cluster_of(node("n"), [pod(name, "n", cpu="1") for name in ("p", "q", "r")])
    cluster = asked.cluster
    new = cluster.replace(0, version(asked, cpu="2", terminating=True))
    assert listed(cluster) == ["r", "q", "p"]
    assert cluster.usage.requested[0, 0] == 4000
    assert cluster.pods.terminating[new.id]


def test_replacing_a_pod_does_not_fire_the_removal_callback():
    asked = cluster_of(node("n"), pod("p", "n"))
    heard = []
    asked.cluster.on_removal(heard.append)
    asked.cluster.replace(0, version(asked))
    assert heard == []


def test_replacing_a_pending_pod_leaves_it_unbound():
    asked = cluster_of(node("n"), pod("p"))
    new = asked.cluster.replace(0, version(asked))
    assert (listed(asked.cluster), int(asked.cluster.pods.node[new.id])) == ([], -1)


def test_replacing_a_pod_can_be_undone():
    asked = cluster_of(node("n"), [pod(name, "n", cpu="1") for name in ("p", "q")])
    start = asked.cluster.mark()
    asked.cluster.replace(0, version(asked, cpu="2"))
    asked.cluster.undo_to(start)
    assert (listed(asked.cluster), int(asked.cluster.usage.requested[0, 0])) == (["p", "q"], 2000)


def test_status_update_changes_start_time_but_not_list_position():
    asked = cluster_of(node("n"), [pod(name, "n") for name in ("p", "q")])
    cluster = asked.cluster
    before = start_times(cluster, [0]).tolist()
    mark = cluster.mark()
    cluster.restate(0, version(asked, start="2026-01-01T00:00:00Z"))
    assert listed(cluster) == ["p", "q"]
    assert start_times(cluster, [0]).tolist() == [1767225600 * 10**9]
    cluster.undo_to(mark)
    assert start_times(cluster, [0]).tolist() == before == [NO_START_TIME]


class Kept:
    """A per-cluster cache, as a package would keep one."""

    def __init__(self, cluster):
        self.classes = len(cluster.objects.all(StorageClass))


def test_replacing_objects_rebuilds_derived_caches():
    cluster = cluster_of(node("n")).cluster
    first = cluster.extension(Kept, Kept)
    mark = cluster.mark()
    cluster.set_objects(
        ObjectStore([made({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "s"}})])
    )
    assert (first.classes, cluster.extension(Kept, Kept).classes) == (0, 1)
    cluster.undo_to(mark)
    assert cluster.extension(Kept, Kept) is first


def test_keep_derived_preserves_caches_when_objects_are_replaced():
    cluster = cluster_of(node("n")).cluster
    first = cluster.extension(Kept, Kept)
    cluster.set_objects(ObjectStore(), keep_derived=True)
    assert cluster.extension(Kept, Kept) is first


def test_adding_a_service_enables_default_topology_spread_scoring():
    """Results for equivalent pods are cached while nothing changes, but a new Service changes how its pods spread."""
    asked = cluster_of([node("a", "z1"), node("b", "z2")], pod("e", "a", labels={"app": "x"}))
    first = asked.scheduler.decide(enter(asked, pod("w1", labels={"app": "x"})), asked.cluster)
    service = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "s", "namespace": "default"},
        "spec": {"selector": {"app": "x"}},
    }
    asked.cluster.set_objects(ObjectStore([made(service)]))
    second = asked.scheduler.decide(enter(asked, pod("w2", labels={"app": "x"})), asked.cluster)
    scored = [[c.plugin for c in d.scores.columns] for d in (first, second)]
    assert ["PodTopologySpread" in plugins for plugins in scored] == [False, True]


def _namespace(**labels):
    return made({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default", "labels": labels}})


def _near(direction):
    term = {
        "topologyKey": "kubernetes.io/hostname",
        "labelSelector": {},
        "namespaceSelector": {"matchLabels": {"team": "a"}},
    }
    return {"affinity": {direction: {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


@pytest.mark.parametrize(
    ("running", "candidate", "with_label", "without"),
    [
        pytest.param({}, _near("podAffinity"), ["a"], [], id="who the candidate means"),
        pytest.param(_near("podAntiAffinity"), {}, ["b"], ["a", "b"], id="whom running pods mean"),
    ],
)
def test_pod_affinity_sees_namespace_label_changes(running, candidate, with_label, without):
    asked = cluster_of([node("a", "z1"), node("b", "z2")], pod("e", "a", **running))
    result = []
    for i, labels in enumerate(({"team": "a"}, {}, {"team": "a"})):
        asked.cluster.set_objects(ObjectStore([_namespace(**labels)]))
        decision = asked.scheduler.decide(enter(asked, pod(f"w{i}", **candidate)), asked.cluster)
        result.append(feasible(decision))
    assert result == [with_label, without, with_label]


def test_adding_or_removing_an_object_leaves_the_original_store_intact():
    store = ObjectStore()
    item = made({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "s"}})
    assert store.with_object(item).find(StorageClass, "s") is item
    assert store.with_object(item).without(item).find(StorageClass, "s") is None
    assert store.find(StorageClass, "s") is None
