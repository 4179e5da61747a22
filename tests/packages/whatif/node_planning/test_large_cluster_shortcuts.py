"""What saves a plan's time or memory in a large cluster gives the result of the general path."""

import random

import numpy as np
import pytest

from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.session import as_unbound
from kschedctl.whatif.disruption import inert_pods
from kschedctl.whatif.disruption.drain import drain
from kschedctl.whatif.node_planning import consolidation_bound
from kschedctl.whatif.node_planning.consolidation_bound import kept_nodes_lower_bound, movable_pods
from kschedctl.whatif.node_planning.node_fit import pods_per_node, request_matrix, usable_nodes, usable_nodes_by_kind
from kschedctl.whatif.node_planning.packing import Packing, true_cells
from kschedctl.whatif.node_planning.packing_model import PackingModel
from kschedctl.whatif.node_planning.plan_orders import PlanOrders
from kschedctl.whatif.node_planning.present_safety import workloads_on, zone_loss_counts_on
from kschedctl.whatif.orders import options_for_order
from kschedctl.whatif.reach import NodeGroups
from kschedctl.whatif.risks import contest
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance
from kschedctl.whatif.risks.loss_judge import fatal_failures
from kschedctl.whatif.risks.new_risks import RestartCheck
from kschedctl.whatif.simulate import SimulationSpec, settled_session, simulate
from tests.support import constrained_clusters, crowded_clusters
from tests.support.builders import session
from tests.support.cases import parsed
from tests.support.check_clusters import app
from tests.support.tight_clusters import PENDING, TOLERATES, ZONES, separate_pools, tight_cluster

GENERATORS = {
    "volumes and quotas": lambda rng: crowded_clusters.settled(crowded_clusters.random_cluster(rng)[1]),
    "affinity and spreading": lambda rng: constrained_clusters.settled(constrained_clusters.random_cluster(rng)[1]),
}
each_generator = pytest.mark.parametrize("generate", GENERATORS.values(), ids=GENERATORS)


@each_generator
def test_pods_with_equal_demands_can_use_the_same_nodes(generate, sample_size):
    for seed in range(sample_size(100, at_least=20)):
        loaded = generate(random.Random(seed)).session
        pods = [pod for own in movable_pods(loaded.cluster)[0] for pod in own]
        masks, kinds = usable_nodes_by_kind(loaded, pods)
        assert masks[kinds].tolist() == [usable_nodes(loaded, as_unbound(pod))[0].tolist() for pod in pods], seed


@each_generator
def test_compact_table_of_the_lower_bound_equals_the_full_one(generate, sample_size, monkeypatch):
    problems = []
    monkeypatch.setattr(consolidation_bound, "cost_lower_bound", problems.append)
    for seed in range(sample_size(100, at_least=20)):
        loaded = generate(random.Random(seed)).session
        cluster = loaded.cluster
        pods_by_class, capacity = movable_pods(cluster)
        samples = [pods[0] for pods in pods_by_class]
        requests = request_matrix(cluster, samples)
        hosts = [cluster.pods.node[[pod.id for pod in pods]] for pods in pods_by_class]
        running = np.array([np.bincount(own, minlength=cluster.nodes.count) for own in hosts])
        room = np.maximum(capacity, running.T @ requests)
        is_usable = np.array([usable_nodes(loaded, as_unbound(pod))[0] for pod in samples]) | (running > 0)
        max_pods = np.maximum(pods_per_node(samples, requests, room), running) * is_usable

        kept_nodes_lower_bound(loaded, {row: row for row in range(2, cluster.nodes.count)})  # no two are equivalent

        problem = problems.pop()
        assert problem.most.tolist() == max_pods[:, 2:].tolist(), seed
        assert problem.room.tolist() == room[2:].tolist(), seed
        assert problem.at_home.tolist() == max_pods[:, :2].sum(axis=1).tolist(), seed


@pytest.mark.parametrize("shape", [(3, 0), (1, 1), (4, 9)])
def test_true_cells_are_those_of_nonzero(shape):
    mask = np.random.default_rng(0).random(shape) < 0.7
    assert np.array_equal(true_cells(mask), mask.nonzero())


def settled(objects):
    loaded = session(parsed(*objects), score_single=False)
    return simulate(loaded, loaded.scheduler.options, SimulationSpec())


def test_pending_pods_with_equal_demands_are_inert_alike(sample_size, monkeypatch):
    for seed in range(sample_size(40, at_least=8)):
        rng = random.Random(seed)
        objects = tight_cluster(seed)
        for index in range(12):
            rules = rng.choice(list(PENDING.values()))[1] | rng.choice([{}, TOLERATES])
            objects += app(f"waiting{index}", "", cpu=rng.choice([3900, 9000]), pod=rules)
        simulator = settled(objects).simulator
        grouped = inert_pods.inert_pods(simulator)
        with monkeypatch.context() as patch:
            patch.setattr(inert_pods, "_demands", lambda pod: pod.id)
            assert grouped == inert_pods.inert_pods(simulator), seed


def consequences(drained, today):
    """Return where a drain puts the pods, and which losses and restarts fail afterward."""
    placements = {pod.name: pod.node for pod in drained.tasks if pod.placed or not pod.was_pending}
    failures = fatal_failures(drained.simulator, FailureTolerance(1))
    losses = {failure.failed: sorted(pod.name for pod in failure.pending) for failure in failures}
    return drained.succeeds, placements, losses, RestartCheck(today).first_broken(drained.simulator)


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(12))
def test_other_orders_of_a_plan_are_the_same_without_inert_pods(seed):
    today = settled(tight_cluster(seed))
    loaded = settled_session(today)
    nodes = random.Random(seed).sample(list(ZONES), 1 + seed % 2)
    first = drain(loaded, loaded.scheduler.options, nodes, one_by_one=True)
    orders = PlanOrders(first, nodes, loaded.scheduler.options, RestartCheck(today.simulator))
    for order in (EventOrder(1), EventOrder(2)):
        options = options_for_order(loaded.scheduler.options, order)
        short, full = (
            drain(loaded, options, nodes, one_by_one=True, spec=spec)
            for spec in (orders.spec_for(order), SimulationSpec(order=order))
        )
        assert full.size - short.size == 3
        assert consequences(short, today.simulator) == consequences(full, today.simulator)


def test_pods_that_are_followed_with_their_rivals_move_as_among_all_pods(sample_size):
    left_out = 0
    for seed in range(sample_size(60, at_least=12)):
        rng = np.random.default_rng(seed)
        model = PackingModel(settled(separate_pools(seed)).simulator)
        followed = model.with_rivals(np.arange(len(model.pods)) == rng.integers(len(model.pods)))
        before = Packing(model, 4)
        is_lost = rng.random(before.is_open.shape) < 0.4

        short, full = before.after_loss(is_lost, followed), before.after_loss(is_lost)

        assert np.array_equal(short.host[:, followed], full.host[:, followed]), seed
        left_out += np.count_nonzero(~followed)
    assert left_out


def test_zone_loss_that_does_not_count_on_a_pool_leaves_only_pods_of_others_pending(sample_size):
    answers = set()
    for seed in range(sample_size(100, at_least=40)):
        today = settled(separate_pools(seed)).simulator
        pool = [name for name in today.session.cluster.nodes.names if name.startswith("web")]
        tolerance = FailureTolerance(zones=1, short_of_zones=frozenset(workloads_on(today, pool)))
        reached = NodeGroups(today).reached_from(pool)

        counts = zone_loss_counts_on(reached, tolerance, today)

        pending = {pod.workload for failure in fatal_failures(today, tolerance) for pod in failure.pending}
        is_hit = not pending.isdisjoint(map(today.api_state.workload_of, today.api_state.pods_on(reached)))
        answers.add((counts, is_hit))
    assert answers == {(False, False), (True, False), (True, True)}


def test_node_has_a_slot_if_a_pod_fits_once():
    rng = np.random.default_rng(0)
    free = rng.integers(-2, 6, (200, 3)).astype(float)
    for requests in rng.integers([0, 0, 1], 4, (20, 3)).astype(float):
        assert np.array_equal(contest._has_slot(free, requests), contest._slots(free, requests) > 0)


@each_generator
def test_deleted_pods_are_those_that_a_comparison_finds(generate, sample_size):
    for seed in range(sample_size(50, at_least=10)):
        rng = random.Random(seed)
        loaded = generate(rng).session
        drained = drain(loaded, loaded.scheduler.options, rng.sample(loaded.cluster.nodes.names, 2), one_by_one=True)
        with drained.simulator.fork() as fork:  # what a fork deletes comes back
            for pod in fork.api_state.pods[:3]:
                fork.api_state.evict_pod(pod)
        api_state = drained.api_state
        before = api_state.loaded.pod_keys
        assert api_state.deleted_pod_keys & before == before - api_state.pod_keys, seed
