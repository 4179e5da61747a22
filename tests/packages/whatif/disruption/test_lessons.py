"""What the proofs carry from one cluster of a plan to another never proves more than the filters would."""

import random
from collections import Counter

import pytest

from kschedctl.objects.apps import Deployment
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.order import EventOrder
from kschedctl.whatif.disruption import spare_nodes
from kschedctl.whatif.disruption.lessons import ClusterLessons, Lessons
from kschedctl.whatif.disruption.spare_nodes import SpareNodes
from kschedctl.whatif.risks.disruption import Disruption
from kschedctl.whatif.risks.effects import DisruptionKind
from tests.support import constrained_clusters, crowded_clusters
from tests.support import manifests as m
from tests.support.cases import parsed
from tests.support.check_clusters import app
from tests.support.tight_clusters import by_zone

GENERATORS = {
    "volumes and quotas": lambda rng: crowded_clusters.settled(crowded_clusters.random_cluster(rng)[1]),
    "affinity and spreading": lambda rng: constrained_clusters.settled(constrained_clusters.random_cluster(rng)[1]),
}


def proven(simulator, lessons):
    proofs = SpareNodes(simulator, needs_slack=False, lessons=lessons)
    names = [node.name for node in simulator.api_state.nodes]
    return {
        *(("loss", name) for name in names if proofs.covers_failure([name], FailMode.GONE)),
        *(("drain", name) for name in names if proofs.covers_drain([name])),
        *(("rollout", own.name) for own in simulator.api_state.all(Deployment) if proofs.covers_rollout(own)),
    }


@pytest.fixture
def lookups(monkeypatch):
    """Compare each carried result with that of the filters, and count how often they were needed."""
    counts = Counter()
    look_up = ClusterLessons.feasible_nodes

    def compared(self, key, pod, run_filters):
        calls = []
        carried = look_up(self, key, pod, lambda pod: calls.append(pod) or run_filters(pod))
        counts["filtered" if calls else "carried"] += 1
        if not calls:
            exact = run_filters(pod)
            assert not (carried.mask & ~exact.mask).any()
            assert carried.count <= exact.count
            assert carried.balanced is None or not (carried.balanced & ~exact.balanced).any()
        return carried

    monkeypatch.setattr(ClusterLessons, "feasible_nodes", compared)
    return counts


@pytest.mark.parametrize("name", GENERATORS)
def test_carried_proof_is_one_of_the_cluster_itself(name, lookups, sample_size, monkeypatch):
    monkeypatch.setattr(spare_nodes, "ENOUGH_SLACK", 1)
    for seed in range(sample_size(400, at_least=40)):
        rng = random.Random(seed)
        today = GENERATORS[name](rng)
        lessons = Lessons()
        if seed % 2:  # otherwise, the lessons come from a cluster whose pods are elsewhere
            proven(today, lessons)
        removal = Disruption(DisruptionKind.NODE_LOSS, (rng.choice(today.api_state.nodes).name,))
        for order in range(3):
            with today.fork() as fork:
                fork.api_state.order = EventOrder(order)
                removal.simulate(fork)
                assert proven(fork, lessons) <= proven(fork, None), (seed, order)
    assert lookups["carried"] > 100


def test_changed_template_is_learned_again():
    today = crowded_clusters.settled([*(m.node(f"n{index}") for index in range(9)), *app("web", "n0", "n1", cpu=500)])
    lessons = Lessons()
    assert ("rollout", "web") in proven(today, lessons)
    (larger,) = parsed(m.deployment("web", 2, m.pod_spec(9000)))

    with today.fork() as fork:
        fork.api_state.put(larger)
        assert ("rollout", "web") not in proven(fork, lessons)


@pytest.mark.parametrize(
    ("web_rules", "guest_rules"), [(m.zone_spread("guest"), {}), ({}, by_zone("podAntiAffinity", "web"))]
)
def test_pod_that_moves_into_a_zone_counts_on_all_its_nodes(web_rules, guest_rules, lookups):
    nodes = [m.node(f"{zone}{index}", zone) for zone in "abc" for index in range(4)]
    guests = app("guest", "c0", "c0", cpu=100, pod=guest_rules | {"nodeSelector": {m.ZONE: "a"}})
    today = crowded_clusters.settled([*nodes, *guests, *app("web", "b0", cpu=100, pod=web_rules)])
    lessons = Lessons()
    proven(today, lessons)

    with today.fork() as fork:
        assert Disruption(DisruptionKind.NODE_LOSS, ("c0",)).simulate(fork).succeeds
        assert ("loss", "b0") in proven(fork, lessons)
