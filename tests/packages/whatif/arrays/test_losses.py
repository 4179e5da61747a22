"""A loss that the arrays decide leaves the same pods pending as its simulation, and the others on the same nodes."""

import pytest
from msgspec.structs import replace

from kschedctl.simulation.modes import FailMode
from kschedctl.whatif import orders
from kschedctl.whatif.arrays.exact_kinds import ExactKinds
from kschedctl.whatif.arrays.lane import Lane
from kschedctl.whatif.arrays.losses import pending_after_loss
from kschedctl.whatif.arrays.replicas import Replicas
from kschedctl.whatif.arrays.start import lanes_for
from kschedctl.whatif.disruption.spare_nodes import SpareNodes
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance
from kschedctl.whatif.risks.loss_judge import LossJudge
from kschedctl.whatif.risks.loss_simulator import LossSimulator
from kschedctl.whatif.simulate import SimulationSpec, simulate
from tests.support import manifests as m
from tests.support.check_clusters import app
from tests.support.lanes import OPTIONS, ORDERS, placements, session_of, simulated_placements, unless_undecided
from tests.support.varied_clusters import varied_cluster

SEEDS = range(6)


def settled(cluster):
    return simulate(session_of(cluster), OPTIONS, SimulationSpec()).simulator


def test_loss_is_that_of_the_simulation():
    pending_counts = []
    for seed in SEEDS:
        cluster = settled(varied_cluster(seed))
        judge = LossJudge(cluster, FailMode.GONE)
        for loss in judge.required_losses(FailureTolerance(zones=1))[:2]:
            judge.outcome(loss)
            if (bindings := judge.bindings(loss)) is None:
                continue
            lanes = lanes_for(ExactKinds(cluster.session), cluster.api_state.order, bindings, ORDERS)
            decided = unless_undecided(pending_after_loss, cluster, Replicas(cluster), lanes, loss.nodes) or {}
            for lane in (lane for lane in lanes if lane.order in decided):
                expected = placements(lane), {replica.pod.full_name for replica in decided[lane.order]}
                with judge.trial(loss, lane.order.seed) as result:
                    pending = {pod.name for pod in result.unscheduled}
                    assert (simulated_placements(result.api_state), pending) == expected, (seed, lane.order)
                pending_counts.append(len(pending))

    assert min(pending_counts) == 0 < max(pending_counts)


@pytest.mark.parametrize(("cpu", "is_doubtful"), [(4000, True), (4540, False)])
def test_judge_simulates_only_the_orders_that_the_arrays_leave_open(cpu, is_doubtful, monkeypatch):
    nodes = [m.node("old", cpu=8000), m.node("n1", cpu=cpu), m.node("n2", cpu=cpu)]
    pods = [*app("large", "old", cpu=3000), *app("small", "old", "old", cpu=1500), *app("tiny", *["old"] * 4, cpu=10)]
    tolerance = FailureTolerance(nodes=1)
    trials = []
    trial = LossSimulator.trial
    monkeypatch.setattr(SpareNodes, "covers_failure", lambda *_: False)
    monkeypatch.setattr(LossSimulator, "trial", lambda *args, **more: trials.append(args) or trial(*args, **more))

    def failed_orders(min_pods):
        monkeypatch.setattr(orders, "MIN_PODS_FOR_ARRAYS", min_pods)
        judge = LossJudge(settled([*nodes, *pods]), FailMode.GONE, repeats=True)
        loss = judge.required_losses(replace(tolerance, unreached=frozenset(["n1", "n2"])))
        trials.clear()
        return [number for own in judge.verdicts(loss, tolerance.is_exceeded_by) for number in own.failed_orders]

    expected = failed_orders(1000)
    assert len(trials) == orders.DEFAULT_ORDERS

    assert failed_orders(1) == expected
    assert bool(expected) == is_doubtful
    assert len(trials) == 1 + len(expected)


def test_resource_that_a_later_trial_adds_changes_no_lane():
    cluster = settled([m.node("old"), m.node("n1"), *app("web", "old", "old")])
    kinds = ExactKinds(cluster.session)
    cluster.session.cluster.resources.column("example.com/gpu")

    lanes = [Lane(kinds, order) for order in ORDERS]

    assert pending_after_loss(cluster, Replicas(cluster), lanes, ["old"]) == {order: [] for order in ORDERS}
