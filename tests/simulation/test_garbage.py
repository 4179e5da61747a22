"""Finished simulations are freed although automatic collection is deferred, and a short command pays nothing."""

import gc
import random
import weakref

import pytest

from kschedctl.simulation import garbage, simulator
from kschedctl.whatif.risks.disruption import Disruption
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.simulate import SimulationSpec, simulate
from kschedctl.workloads import WorkloadKey
from tests.support import manifests as m
from tests.support.builders import node, pod, session
from tests.support.check_clusters import app
from tests.support.crowded_clusters import random_cluster, settled

DISK = {"targetPortal": "storage", "iqn": "iqn.2001-04.com.example:disk", "lun": 0, "readOnly": True}
"""A pod with it is no ordinary one, and so uses the cache of the plugins."""


@pytest.fixture
def deferred_collection(monkeypatch):
    monkeypatch.setattr(simulator, "GARBAGE", garbage.Garbage())
    gc.disable()
    yield
    gc.enable()


@pytest.mark.usefixtures("deferred_collection")
@pytest.mark.parametrize(("pods_of_large_cluster", "is_freed"), [(1, True), (1000, False)])
def test_superseded_simulations_of_a_large_cluster_are_freed(monkeypatch, pods_of_large_cluster, is_freed):
    monkeypatch.setattr(garbage, "_PODS_OF_FULL_CLUSTER", pods_of_large_cluster)
    loaded = session(node("a"), pod("web", "a"))
    clusters = []
    for _ in range(12):
        best = simulate(loaded, loaded.scheduler.options, SimulationSpec())  # the last one is in use meanwhile
        clusters.append(weakref.ref(best.session.cluster))
    assert [cluster() is None for cluster in clusters[:6]] == [is_freed] * 6


@pytest.mark.parametrize("rules", [{}, m.zone_spread("web"), {"volumes": [{"name": "v", "iscsi": DISK}]}])
def test_caches_do_not_keep_the_objects_of_each_rollout(rules):
    names = [f"web{index}" for index in range(12)]
    apps = (obj for name in names for obj in app(name, "n0", cpu=100, pod=rules))
    today = settled([m.node("n0"), m.node("n1"), *apps])
    stores = []
    for name in names:
        rollout = Disruption(DisruptionKind.ROLLOUT, workload=WorkloadKey("Deployment", m.NAMESPACE, name))
        with rollout.trial(today) as result:
            assert result.succeeds
            stores.append(weakref.ref(result.session.cluster.objects))
    gc.collect()
    assert [store() for store in stores[1:6]] == [None] * 5  # a few caches have the first or the latest states


def test_freed_caches_change_no_result(sample_size):
    for seed in range(sample_size(60, at_least=10)):
        names, objects = random_cluster(random.Random(seed))
        warm, cold = settled(objects), settled(objects)
        for name in names:
            cold.session.free_caches()
            loss = Disruption(DisruptionKind.NODE_LOSS, (name,))
            with loss.trial(warm) as expected, loss.trial(cold) as result:
                assert [pod.node for pod in result.tasks] == [pod.node for pod in expected.tasks], seed
