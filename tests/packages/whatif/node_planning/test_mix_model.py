"""The search for new nodes runs in the model, and the simulation has the last word on its mix."""

import random

import numpy as np
import pytest
from msgspec.structs import replace

from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.slack import SlackMeter
from kschedctl.whatif.arrays.placement import NO_NODE
from kschedctl.whatif.node_planning import cheapest_mix, packing_queue
from kschedctl.whatif.node_planning.cheapest_mix import find_cheapest_mix
from kschedctl.whatif.node_planning.lower_bound import PackingProblem
from kschedctl.whatif.node_planning.mix_model import MixModel
from kschedctl.whatif.node_planning.mix_proposals import add_covering_nodes
from kschedctl.whatif.node_planning.mix_trials import MixSimulator, MixTrial
from kschedctl.whatif.node_planning.node_type_catalog import NodeType
from kschedctl.whatif.node_planning.packing import Packing
from kschedctl.whatif.node_planning.packing_model import PackingModel
from kschedctl.whatif.node_planning.requirements import PlanRequirements
from kschedctl.whatif.orders import Question, attempts
from kschedctl.whatif.simulate import SimulationSpec, simulate
from tests.support import manifests as m
from tests.support.builders import session
from tests.support.node_planning import OPTIONS, node_type, random_packing
from tests.support.running_workloads import on_nodes
from tests.support.whatif import objects

TYPES = [node_type("small", 4, 1, zones=("z",)), node_type("large", 8, 1.9, zones=("z",))]
CLUSTER = [m.node("a", "z"), m.node("b", "z"), *on_nodes(m.deployment("old", 2, m.pod_spec(3000)), "a", "b")]
RELEASE = [m.deployment(f"app{cpu}", 4, m.pod_spec(cpu)) for cpu in (2500, 1100, 600)]


def plan(release=RELEASE, cluster=CLUSTER, **requirements):
    spec = SimulationSpec(objects(release), measures_slack=True)
    return find_cheapest_mix(
        session(cluster), OPTIONS, PlanRequirements(spec, TYPES, wants_all_orders=True, **requirements)
    )


def failed_orders(found, seeds):
    result = found.simulation
    repeats = attempts(Question(), result.base_session, OPTIONS, result.spec, list(map(EventOrder, seeds)))
    return sum(bool(attempt.problem) for attempt in repeats)


@pytest.fixture
def simulated_mixes(monkeypatch):
    mixes = []
    without_losses = MixSimulator._without_losses

    def record(self, node_mix, inspector):
        mixes.append(tuple(node_mix.tolist()))
        return without_losses(self, node_mix, inspector)

    monkeypatch.setattr(MixSimulator, "_without_losses", record)
    return mixes


@pytest.mark.parametrize("requirements", [{}, {"survive_nodes": 1}])
def test_only_the_winner_is_simulated_and_gets_its_margin(simulated_mixes, requirements):
    found = plan(**requirements)

    assert (found.meets_requirements, found.holds_in_all_orders) == (True, True)
    assert len(simulated_mixes) <= 3 < found.trials
    assert failed_orders(found, range(1001, 1011)) == 0


@pytest.mark.parametrize("requirements", [{}, {"survive_nodes": 1}])
@pytest.mark.parametrize("is_hopeful", [True, False])
def test_simulation_corrects_a_model_that_is_always_wrong(monkeypatch, is_hopeful, requirements):
    def trial(self, node_mix, **_):
        pending = [] if is_hopeful and node_mix.any() else self._pods
        return MixTrial(self._pods, pending, pending, pending), None

    monkeypatch.setattr(MixModel, "trial", trial)
    monkeypatch.setattr(cheapest_mix, "_MAX_PODS_IN_SMALL_PLAN", 0)
    found = plan(**requirements)

    assert (found.meets_requirements, found.holds_in_all_orders) == (True, True)
    assert failed_orders(found, range(1, 10)) == 0


@pytest.mark.parametrize(("cpu", "is_found"), [(9000, False), (1000, True)])
def test_large_no_is_shown_by_one_generous_simulation(monkeypatch, simulated_mixes, cpu, is_found):
    monkeypatch.setattr(cheapest_mix, "_MAX_PODS_IN_SMALL_PLAN", 0)
    found = plan([*RELEASE, m.deployment("last", 1, m.pod_spec(cpu))])

    assert (found.meets_requirements, found.holds_in_all_orders) == (is_found, is_found)
    assert [pod.workload.name for pod in found.unscheduled_pods] == ([] if is_found else ["last"])
    assert is_found or len(simulated_mixes) == 2


def test_low_limit_on_trials_costs_no_more_since_the_model_is_cheap():
    unlimited = plan(survive_nodes=1)
    limited = plan(survive_nodes=1, max_trials=4)

    assert limited.trials > 4
    assert (limited.cost, limited.search_finished) == (unlimited.cost, True)


@pytest.mark.parametrize("number", range(1, 5))
def test_model_of_a_large_plan_has_the_orders_of_the_verification(monkeypatch, number):
    monkeypatch.setattr(cheapest_mix, "_MAX_PODS_IN_SMALL_PLAN", 0)
    models = []
    trial = MixModel.trial
    monkeypatch.setattr(
        MixModel, "trial", lambda self, *mix, **named: models.append(self) or trial(self, *mix, **named)
    )
    planned = plan().simulation
    model = models[0]._model
    arrived = [pod for pod in model.arrivals(number + 1)[number].argsort() if model.host[pod] == NO_NODE]
    decided = []
    spec = replace(planned.spec, order=EventOrder(number))
    meter_decision = SlackMeter.on_decision
    monkeypatch.setattr(SlackMeter, "on_decision", lambda *call: decided.append(call[2]) or meter_decision(*call))
    simulate(planned.base_session, OPTIONS, spec)

    assert [model.workloads[model.workload[pod]] for pod in arrived] == [pod.workload for pod in decided]


def test_model_lets_a_pod_preempt_those_that_fit_on_a_cheaper_node():
    cluster = [m.node("big", cpu=8000), m.priority_class("urgent", 1000)]
    cluster += on_nodes(m.deployment("batch", 1, m.pod_spec(3000)), "big")
    found = plan([m.deployment("web", 1, m.pod_spec(7000, priorityClassName="urgent"))], cluster)

    assert (found.mix, len(found.simulation.evictions)) == ((1, 0), 1)


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(4))
def test_waves_overfill_no_node_and_place_about_as_many_pods_as_single_steps(monkeypatch, seed):
    rng = random.Random(seed)
    cluster = [m.node(f"n{index}", "abc"[index % 3], rng.choice([4000, 8000])) for index in range(45)]
    release = [m.deployment(f"app{index}", 9, m.pod_spec(rng.randrange(100, 900, 50))) for index in range(50)]
    model = PackingModel(simulate(session(cluster), OPTIONS, SimulationSpec(objects(release))).simulator)
    is_lost = np.broadcast_to(model.zone == 0, (8, len(model.names)))
    pending_counts = []
    for min_pods in (0, 10**6):
        monkeypatch.setattr(packing_queue, "_MAX_EXACT_PODS", min_pods)
        after = Packing(model, 8).after_loss(is_lost)
        pending_counts.append((after.host == NO_NODE).sum(axis=1).mean())
        assert (after.free >= 0).all()
        assert not is_lost[0, after.host[after.host != NO_NODE]].any()

    assert pending_counts[0] == pytest.approx(pending_counts[1], rel=0.1, abs=1)


def two_pools(seed):
    """Return a full cluster with a tainted pool, a release for both pools, and their node types."""
    rng = random.Random(seed)
    in_batch = {"tolerations": [{"operator": "Exists"}], "nodeSelector": {"pool": "batch"}}
    cluster = [*CLUSTER, m.node("c", "z", tainted=True)]
    release = [
        m.deployment(f"app{index}", rng.randint(2, 5), m.pod_spec(rng.choice([700, 1500, 2500]), **rules))
        for index, rules in enumerate([{}, in_batch, {}, in_batch])
    ]
    general, batch = objects([m.node("g", "z"), m.node("t", "z", tainted=True)])
    types = [NodeType("general", template=general, price=2), NodeType("batch", template=batch, price=1)]
    requirements = PlanRequirements(SimulationSpec(objects(release)), types, survive_nodes=1, wants_all_orders=True)
    return session(cluster), OPTIONS, requirements


@pytest.mark.parametrize("seed", range(3))
def test_each_pool_is_tried_once_with_each_of_its_counts(monkeypatch, seed):
    tried = []
    with_pods = Packing.with_pods

    def record(self, is_new, **options):
        tried.append((is_new.tobytes(), len(self.model.names), len(self.host)))
        return with_pods(self, is_new, **options)

    monkeypatch.setattr(Packing, "with_pods", record)
    found = find_cheapest_mix(*two_pools(seed))

    assert (found.meets_requirements, found.holds_in_all_orders) == (True, True)
    assert len({pods for pods, *_ in tried}) == 2
    assert len(set(tried)) == len(tried)


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.slow("0")
def test_pools_cost_the_same_apart_as_together(monkeypatch, seed):
    apart = find_cheapest_mix(*two_pools(seed))
    monkeypatch.setattr(PackingModel, "with_rivals", lambda _, pods: np.ones_like(pods))

    assert apart.mix == find_cheapest_mix(*two_pools(seed)).mix


@pytest.mark.parametrize("seed", range(20))
def test_covering_adds_no_node_that_no_pod_can_use(seed):
    fields, _ = random_packing(seed, most=7)
    fields["most"][:, seed % 2] = 0
    problem = PackingProblem(**fields, free=np.zeros(2), evictable=False)
    mix = add_covering_nodes(problem, np.zeros(2, np.int64), np.zeros(2, np.int64))

    assert mix[seed % 2] == 0 < mix[1 - seed % 2]
