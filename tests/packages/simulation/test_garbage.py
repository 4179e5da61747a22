"""Finished simulations can be freed, and the caller decides when."""

import gc
import random
import weakref
from pathlib import Path

import pytest

import kschedctl
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.whatif.risks.disruption import Disruption
from kschedctl.whatif.risks.effects import DisruptionKind
from tests.support import manifests as m
from tests.support.check_clusters import app
from tests.support.crowded_clusters import random_cluster, settled

DISK = {"targetPortal": "storage", "iqn": "iqn.2001-04.com.example:disk", "lun": 0, "readOnly": True}
"""A pod with it is no ordinary one, and so uses the cache of the plugins."""


def test_library_forces_no_collection_on_its_callers():
    modules = Path(kschedctl.__file__).parent.rglob("*.py")
    assert [module.name for module in modules if "gc.collect" in module.read_text(encoding="utf-8")] == []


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
