"""Finished simulations are freed although automatic collection is deferred, and a short command pays nothing."""

import gc
import weakref

import pytest

from kschedctl.simulation import garbage, simulator
from kschedctl.whatif.simulate import SimulationSpec, simulate
from tests.support.builders import node, pod, session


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
