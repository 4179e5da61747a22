"""The cluster that the arrays leave after a plan's drains is that of the simulation, also for later trials."""

import pytest

from kschedctl.control_plane.autoscaling.instance_types.model import INSTANCE_TYPE
from kschedctl.simulation.modes import FailMode
from kschedctl.whatif import orders
from kschedctl.whatif.arrays.moves import Moves
from kschedctl.whatif.changes.replace_pool import ReplacePool
from kschedctl.whatif.disruption.drain import drain
from kschedctl.whatif.node_planning import plan_orders
from kschedctl.whatif.node_planning.removal_check import RemovalCheck, without_nodes
from kschedctl.whatif.orders import Question, attempts
from kschedctl.whatif.risks.disruption import Disruption, FailureUnit
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance
from kschedctl.whatif.risks.loss_judge import LossJudge
from kschedctl.whatif.risks.new_risks import RestartCheck, worst_losses
from kschedctl.whatif.simulate import SimulationSpec, simulate
from tests.support import manifests as m
from tests.support.cases import labeled
from tests.support.cluster_autoscaler import EKS_POOL
from tests.support.lanes import OPTIONS, ORDERS, session_of, simulated_placements, unless_undecided
from tests.support.varied_clusters import varied_cluster
from tests.support.whatif import objects

SEEDS = range(4)
URGENT = m.pod_spec(3000, priorityClassName="high")
REMOVED = ["n1", "n5"]


def with_pools(cluster):
    """Put each rack into a pool. A new type changes which zone gets the fourth node."""
    labels = {"0": {EKS_POOL: "pool0", INSTANCE_TYPE: "large"}, "1": {EKS_POOL: "pool1", INSTANCE_TYPE: "small"}}
    return [
        labeled(obj, labels[obj["metadata"]["labels"]["rack"]]) if obj["kind"] == "Node" else obj for obj in cluster
    ]


def shrink(session, options, spec):
    return drain(session, options, spec.order.shuffled(REMOVED, str), one_by_one=True, spec=spec)


def moved_cluster(result, run):
    return without_nodes(result.simulator, REMOVED if run is shrink else [])


def now_and_later(simulator):
    """Return where the pods are, and where they are after a loss, a preemption and some rollouts."""
    states = [simulated_placements(simulator.api_state)]
    workloads = sorted({simulator.api_state.workload_of(pod) for pod in simulator.api_state.pods_on(["n0"])})
    rollouts = (Disruption(DisruptionKind.ROLLOUT, workload=key) for key in workloads[-2:])
    for disruption in (Disruption(DisruptionKind.NODE_LOSS, ("n0",)), *rollouts):
        with disruption.trial(simulator) as result:
            states.append(simulated_placements(result.api_state))
    with simulator.fork() as fork:
        for pod in objects(m.pod(f"urgent{index}", URGENT) for index in range(3)):
            fork.api_state.create_pod(pod)
        fork.settle()
        states.append(simulated_placements(fork.api_state))
    return states


@pytest.mark.parametrize(
    ("run", "changes"), [(shrink, []), (simulate, [ReplacePool("pool1", "large", 4)])], ids=["shrink", "pool"]
)
def test_cluster_after_the_move_is_that_of_the_simulation(run, changes):
    spec = SimulationSpec(changes=changes, ignore_pending=True)
    decided_count = 0
    for seed in SEEDS:
        session = session_of(with_pools(varied_cluster(seed)))
        if not (first := run(session, OPTIONS, spec)).succeeds:
            continue
        if (moves := unless_undecided(Moves, first, OPTIONS, ORDERS[:2], shuffles_nodes=True)) is None:
            continue
        with moved_cluster(first, run) as simulated:
            judge = LossJudge(simulated, FailMode.GONE)
            judge.outcome(zone := judge.required_losses(FailureTolerance(zones=1))[0])
        pending_by_order = moves.pending_after_zone_loss("a", bindings) if (bindings := judge.bindings(zone)) else {}
        for attempt in attempts(Question(run), session, OPTIONS, spec, moves.orders):
            assert not attempt.problem, (seed, attempt.order)
            with moved_cluster(attempt.result, run) as simulated, moves.cluster_in(attempt.order) as own:
                assert now_and_later(own) == now_and_later(simulated), (seed, attempt.order)
                if attempt.order in pending_by_order:
                    pending = Disruption(DisruptionKind.ZONE_LOSS, ("a",)).unscheduled_pods(simulated)
                    workloads = sorted(replica.workload for replica in pending_by_order[attempt.order])
                    assert workloads == sorted(pod.workload for pod in pending), (seed, attempt.order)
            decided_count += 1

    assert decided_count


@pytest.mark.parametrize("seed", SEEDS[:2])
def test_shrink_keeps_the_same_nodes_with_and_without_the_arrays(seed, monkeypatch):
    monkeypatch.setattr(plan_orders, "_ROLLED_PODS", 0)
    monkeypatch.setattr(plan_orders, "VERIFIED_ORDERS", 4)
    session = session_of(varied_cluster(seed, node_count=12))
    today = simulate(session, OPTIONS, SimulationSpec()).simulator
    accepted = {(unit, key): count for unit in FailureUnit for key, count in worst_losses(today, unit).items()}
    survival = FailureTolerance(1, 1, FailMode.GONE, accepted=accepted)

    def kept_nodes(min_pods):
        monkeypatch.setattr(orders, "MIN_PODS_FOR_ARRAYS", min_pods)
        return RemovalCheck(OPTIONS, survival, RestartCheck(today)).run(session, REMOVED)[1]

    assert kept_nodes(1) == kept_nodes(1000)
