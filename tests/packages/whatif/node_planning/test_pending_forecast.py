"""The forecast follows the scheduler closely enough to guide the search, and the search survives its errors."""

import numpy as np
import pytest

from kschedctl.objects.well_known import HOSTNAME, ZONE
from kschedctl.whatif.node_planning.packing_problem import SampleCluster
from kschedctl.whatif.node_planning.pending_forecast import PendingPodForecast
from kschedctl.whatif.simulate import SimulationSpec, simulate
from tests.benchmarks import plans
from tests.support.builders import node, profile, session
from tests.support.node_planning import HIGH, OPTIONS, from_scratch, node_type, one_per, plan_nodes
from tests.support.whatif import objects, replica, workload

SPREAD = {
    "maxSkew": 1,
    "topologyKey": ZONE,
    "whenUnsatisfiable": "DoNotSchedule",
    "labelSelector": {"matchLabels": {"app": "web"}},
}
SMALL_THEN_LARGE = [workload("Deployment", "web", 4, cpu="1"), workload("Deployment", "db", 2, cpu="4")]
PACKING = profile("NodeResourcesFit", {"scoringStrategy": {"type": "MostAllocated"}})
CASES = {
    "default spreading": (SMALL_THEN_LARGE, None),
    "packing": ([workload("Deployment", f"w{i}", 1, cpu=cpu) for i, cpu in enumerate("11144")], PACKING),
    "zone spread": ([workload("Deployment", "web", 9, pod={"topologySpreadConstraints": [SPREAD]})], None),
    "anti-affinity": ([workload("Deployment", "web", 4, pod=one_per(HOSTNAME, "web"))], None),
    "preemption": ([workload("Deployment", "web", 4, cpu="3", pod={"priorityClassName": "high"})], None),
}


@pytest.mark.parametrize("case", CASES)
def test_forecast_of_pending_pods_equals_the_simulation(case):
    release, config = CASES[case]
    cluster = [HIGH, node("n1", "a", cpu="4"), *(replica(f"b{i}", "n1", "batch", cpu="1") for i in range(4))]
    loaded = session(cluster, config=config)
    plan = SimulationSpec(objects(release))
    offer = node_type("std", 4, 1, zones=("a", "b"))
    pods = [task for task in simulate(loaded, OPTIONS, plan).tasks if not task.running_on]
    mixes = [(1, 1), (1, 2), (0, 3), (3, 3)]
    added = np.array([[0] * a + [1] * b + [-1] * (6 - a - b) for a, b in mixes]).T
    forecast = SampleCluster(loaded, OPTIONS, plan, [offer], []).build_forecast(pods)

    changes = [[offer.add_nodes_change(zone, n) for zone, n in zip("ab", mix, strict=True) if n] for mix in mixes]
    pending = [len(simulate(loaded, OPTIONS, SimulationSpec(plan.manifests, changes=c)).unscheduled) for c in changes]
    assert forecast.estimate_pending(added, np.random.RandomState(0)).tolist() == pending
    assert min(pending) == 0 < max(pending)


@pytest.mark.parametrize("pending", [0.0, 99.0])
def test_wrong_forecast_still_gives_a_plan_that_works(monkeypatch, pending):
    monkeypatch.setattr(PendingPodForecast, "estimate_pending", lambda _, added, __: np.full(added.shape[1], pending))
    shapes = [node_type("small", 4, 1), node_type("large", 12, 3.5)]
    fleet = plan_nodes([], SMALL_THEN_LARGE, shapes)

    assert fleet.cost == 3.5
    assert from_scratch([], SMALL_THEN_LARGE, shapes, fleet.mix, fleet.columns).succeeds


@pytest.mark.parametrize(("price", "cost"), [(0, 3), (0.5, 4)])
def test_search_respects_the_node_limit_of_a_cheap_type(price, cost):
    shapes = [
        node_type("reserved", 4, price, limit=2, zones=("a", "b")),
        node_type("large", 8, 3, zones=("a", "b")),
    ]
    fleet = plan_nodes(
        [], [workload("Deployment", "web", 4, cpu="1"), workload("Deployment", "db", 3, cpu="3")], shapes
    )

    assert (fleet.meets_requirements, fleet.cost) == (True, cost)
    assert sum(fleet.mix[:2]) == 2


def test_search_finds_a_mix_that_depends_on_pod_order():
    """Balanced fleets of this problem leave no node for its late, large pods."""
    result = plans.solved(27, 200, large_pods=False)

    assert result.proved
    assert result.cost < 4.61
