"""One of the default orders deletes the old pods whose capacity a rollout needs as late as their ranking allows."""

import pickle

import pytest

from kschedctl.control_plane.scheduler.cycle.options import TiePreference
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.simulation.order import EventOrder, LateDeletion
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.findings import unknown_codes
from tests.support.moving_clusters import deployment

pytestmark = pytest.mark.usefixtures("in_tmp_path")

SURGE = {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}


def gate(replicas, spare_nodes, seed=0):
    """The new pods are twice as large. Only the spare nodes hold them, and `needed` does once its old pod is gone."""
    small_nodes = [f"small{index}" for index in range(replicas - 1)]
    nodes = [s.node("needed", cpu=2000), *(s.node(name, cpu=1000) for name in small_nodes)]
    nodes += [s.node(f"spare{index}", cpu=2000) for index in range(spare_nodes)]
    cluster = [*nodes, *deployment("web", ["needed", *small_nodes], 1000, strategy=SURGE)]
    release = [m.deployment("web", replicas, m.pod_spec(2000), strategy=SURGE)]
    return cli.ask_json(f"simulate --no-fixes --seed {seed}", cluster, release).report


@pytest.mark.parametrize("seed", [0, 11, 20])
def test_rollout_that_sticks_only_if_one_pod_is_last_is_uncertain(seed):
    report = gate(30, 29, seed)

    assert (report["verdict"], unknown_codes(report)) == ("unknown", {"order-dependent"})


def test_rollout_with_room_for_every_new_pod_passes():
    assert gate(30, 30)["verdict"] == "yes"


def test_order_keeps_its_late_pods_in_another_process():
    late = LateDeletion(WorkloadKey("Deployment", "shop", "web"), frozenset(["a"]), TiePreference("", "", frozenset()))
    order = pickle.loads(pickle.dumps(EventOrder(1, (late,))))

    assert order != EventOrder(1)
    assert max("abcdefgh", key=order.rank) == "a"
