"""The planners are deterministic, and their heuristics change only on purpose.

A weaker heuristic still gives a valid plan, so other tests miss it. The golden files hold what each search
tries. After an intended change, compare costs with `tests.benchmarks.plans` and regenerate them.
"""

import random
from pathlib import Path

import numpy as np
import pytest
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.whatif.node_planning import cheapest_mix, mix_proposals
from kschedctl.whatif.node_planning.consolidation import ConsolidationRequirements, consolidate
from kschedctl.whatif.node_planning.evolutionary_search import EvolutionarySearch
from kschedctl.whatif.node_planning.mix_trials import MixSimulator
from kschedctl.whatif.node_planning.node_type_catalog import NodeType
from kschedctl.whatif.node_planning.packing_problem import SampleCluster
from kschedctl.whatif.node_planning.pending_forecast import PendingPodForecast, QueuedPods, ScoringPreferences
from kschedctl.whatif.node_planning.requirements import PlanRequirements
from kschedctl.whatif.orders import Question
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance
from kschedctl.whatif.simulate import SimulationSpec, simulate
from tests.support import manifests as m
from tests.support.builders import made, node, pod, session
from tests.support.whatif import objects, replica, workload

GOLDEN = Path(__file__).parent / "golden"
OPTIONS = SchedulingOptions()
# Sums of these prices are exact, and differ between small mixes, so no result depends on how a solver breaks ties.
PRICES = {4: 1 + 1 / 512, 8: 1.875 + 1 / 32, 16: 4.25}


def sized(name, cpu, zone=""):
    return node(name, zone, cpu=str(cpu), memory=f"{4 * cpu}Gi")


def node_types(prices=PRICES, zones=("a", "b", "c")):
    return [
        NodeType(f"c{cpu}", template=made(sized("x", cpu)), price=price, zones=zones, limit=3 if cpu == 8 else None)
        for cpu, price in prices.items()
    ]


def problem(seed):
    """Return a cluster with pods that can and cannot be preempted, and a release that needs several more nodes."""
    rng = random.Random(seed)
    cluster = [
        sized("old", 8, "a"),
        m.priority_class("high", 10),
        replica("low", "old", cpu="2"),
        replica("equal", "old", "other", cpu="1", priority=10),
        pod("bare", "old", cpu="500m"),
        replica("leaving", "old", cpu="1", priority=10, terminating=True),
    ]
    traits = [
        {},
        m.zone_spread("w1"),
        m.one_per_node("w2"),
        {"priorityClassName": "high"},
        {"nodeSelector": {m.ZONE: "b"}},
    ]
    release = [
        workload(
            "Deployment", f"w{index}", rng.randint(2, 4), cpu=rng.choice(["700m", "1500m", "2500m", "3"]), pod=trait
        )
        for index, trait in enumerate(traits)
    ]
    return session(cluster), SimulationSpec(objects(release, workload("DaemonSet", "agent", cpu="200m")))


def text(mixes):
    return " ".join("".join(np.base_repr(count, 36) for count in mix) for mix in mixes)


SEARCHES = {
    "plain": (1, node_types(), {}),
    "two-zones": (2, node_types(zones=("a", "b")), {}),
    "no-prices": (3, node_types(dict.fromkeys(PRICES, 1)), {"max_trials": 25}),
    "node-failure": (4, node_types(), {"survive_nodes": 1, "max_trials": 14}),
    "question": (5, node_types(), {"questions": [Question()]}),
    "missing-zone": (6, node_types(zones=("a", "c")), {}),
    "no-forecast": (7, node_types(), {}),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", SEARCHES)
def test_mixes_that_are_simulated(name, monkeypatch, golden):
    seed, types, requirements = SEARCHES[name]
    tried = []
    simulate_mix = MixSimulator.simulate

    def record(self, mix, *more):
        tried.append(mix)
        return simulate_mix(self, mix, *more)

    monkeypatch.setattr(MixSimulator, "simulate", record)
    # The patterns that this bound finds depend on the version of HiGHS.
    monkeypatch.setattr(cheapest_mix, "pattern_lower_bound", lambda _: None)
    if name == "no-forecast":
        monkeypatch.setattr(EvolutionarySearch, "generation_size", lambda *_: 0)
    cluster, spec = problem(seed)
    plan = cheapest_mix.find_cheapest_mix(cluster, OPTIONS, PlanRequirements(spec, types, **requirements))
    assert plan.meets_requirements == (name != "missing-zone")
    assert plan.trials == len(tried)
    result = f"best {text([plan.mix])}, cost {plan.cost:.2f}, bound {plan.lower_bound or 0:.2f}"
    golden(GOLDEN / f"mixes-{name}.txt", f"{text(tried)}\n{result}, finished {plan.search_finished}\n")


def test_search_takes_larger_steps_while_each_node_reveals_only_one_more_pod():
    """A StatefulSet creates its next pod only once the last one runs."""
    counts = []

    def run(*arguments):
        result = simulate(*arguments)
        counts.append(len(result.api_state.nodes))
        return result

    spec = SimulationSpec(objects(workload("StatefulSet", "db", 12, cpu="3")))
    requirements = PlanRequirements(spec, node_types({4: 1}, ("a",)), questions=[Question(run)])
    plan = cheapest_mix.find_cheapest_mix(session(), OPTIONS, requirements)
    assert (counts, plan.mix) == ([0, 1, 2, 3, 5, 7, 9, 12, 11], (12,))


@pytest.mark.parametrize(("spread_weight", "pending"), [(1, 0), (2, 1)])
def test_forecast_gives_one_pod_of_skew_the_whole_spread_score(spread_weight, pending):
    """Packing prefers the used node by 150. If spreading outweighs that, no node stays empty for the large pod."""
    preferences = ScoringPreferences(fit_weight=-6, spread_weight=spread_weight, preferred_max_skew={m.HOSTNAME: 1})
    batches = [
        QueuedPods(count, np.full(3, size), np.ones(1, bool), count, False, preferences)
        for count, size in ((2, 1.0), (1, 4.0))
    ]
    capacity = np.full((1, 3), 4.0)
    forecast = PendingPodForecast(batches, np.arange(0), np.zeros(1, int), capacity, capacity, 0 * capacity)
    assert forecast.estimate_pending(np.zeros((2, 1), int), np.random.RandomState(0)).tolist() == [pending]


def test_proposals_and_forecasts(golden):
    cluster, spec = problem(0)
    pods = [task for task in simulate(cluster, OPTIONS, spec).tasks if task.workload.kind == "Deployment"]
    sample = SampleCluster(cluster, OPTIONS, spec, node_types(), [])
    packing, _ = sample.packing_problem(pods, use_existing_nodes=False)
    with_existing, _ = sample.packing_problem(pods, use_existing_nodes=True)
    forecast = sample.build_forecast(pods)
    zones = np.tile(np.arange(3), 3)
    start = np.array([7, 2, 0, 0, 1, 1, 0, 1, 0])
    search = EvolutionarySearch(forecast, packing, packing.coverage())
    search.record_result(start, 0)
    rng = np.random.RandomState(0)
    mixes = {
        "cover": [mix_proposals.add_covering_nodes(packing, 0 * start, zones, avoided) for avoided in ([], [0], [1])],
        "spread": [mix_proposals.spread_over_zones(packing, start, zones, lost) for lost in range(4)],
        "single": mix_proposals.single_type_mixes(mix_proposals.with_fragmentation_waste(packing)),
        "shifted": mix_proposals.zone_shifted_mixes(packing, start, zones),
        "cheaper": sorted(map(tuple, mix_proposals.cheaper_mixes(packing, packing.coverage(), [start], zones, 13))),
        "evolved": search.propose(start),
        "pods per node": packing.most,
        "pods on existing nodes": [with_existing.at_home],
        "pending": [forecast.estimate_pending(rng.randint(-1, 9, (6, 100)), rng).astype(int)],
    }
    assert all(packing.price @ mix <= 13 for mix in mixes["cheaper"])
    assert all(
        mix[3:6].sum() <= 3 for name in ("cover", "spread", "cheaper", "evolved") for mix in map(np.array, mixes[name])
    )
    assert (with_existing.free[0], with_existing.evictable) == (5000, True)
    golden(GOLDEN / "proposals.txt", "".join(f"{name}: {text(mix)}\n" for name, mix in mixes.items()))


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(8))
def test_nodes_that_are_removed(seed, golden):
    rng = random.Random(seed)
    cluster = []
    for index in range(8):
        cpu = rng.choice([4, 4, 8, 16])
        cluster.append(sized(f"n{index}", cpu, "ab"[index % 2]))
        for app in rng.sample("pqrstu", rng.randint(0, cpu // 3)):
            trait = {"p": m.one_per_node(app), "q": m.zone_spread(app)}.get(app, {})
            request = "3" if app in "qrs" else "1700m"
            cluster.append(replica(f"{app}{index}", f"n{index}", app, cpu=request, labels={"app": app}, **trait))
    requirements = ConsolidationRequirements(
        SimulationSpec(),
        shapes=node_types(),
        survival=FailureTolerance(nodes=int(seed % 4 == 3)),
        max_removal_orders=3 if seed == 4 else 40,
    )
    result = consolidate(session(cluster), replace(OPTIONS, orders=1), requirements)
    lines = [
        *(
            f"{removal.node.name} goes in round {removal.round} with {len(removal.evicted_pods)} pods"
            for removal in result.removals
        ),
        *(f"{name} stays: {reason.code}" for name, reason in sorted(result.keep_reasons.items())),
        f"bound {result.lower_bound or 0:.2f}, orders {result.orders_tried}, finished {result.search_finished}\n",
    ]
    golden(GOLDEN / f"removals-{seed}.txt", "\n".join(lines))
