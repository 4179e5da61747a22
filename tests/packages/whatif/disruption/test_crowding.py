"""A loss or drain that the capacity of few nodes proves to pass also passes in the simulation, in every order."""

import random
from collections import Counter
from itertools import product

import numpy as np
import pytest

from kschedctl.control_plane.scheduler.cycle.options import TieBreak
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.order import EventOrder
from kschedctl.whatif.disruption.crowding import _fillable_nodes
from kschedctl.whatif.disruption.spare_nodes import SpareNodes
from kschedctl.whatif.risks.disruption import Disruption
from kschedctl.whatif.risks.effects import DisruptionKind
from tests.support import manifests as m
from tests.support.builders import profile
from tests.support.check_clusters import app, running
from tests.support.crowded_clusters import csi_node, random_cluster, settled

FILLS_NODES = profile(
    pluginConfig=[{"name": "NodeResourcesFit", "args": {"scoringStrategy": {"type": "MostAllocated"}}}]
)


def passes(simulator, kind, node):
    for seed in range(4):
        simulator.api_state.order = EventOrder(seed)
        with Disruption(kind, (node,)).trial(simulator) as result:
            if not result.succeeds:
                return False
    return True


def test_proven_trials_pass_in_the_simulation(sample_size):
    outcomes = Counter()
    for seed in range(sample_size(400, at_least=60)):
        rng = random.Random(seed)
        names, objects = random_cluster(rng)
        simulator = settled(objects, config=rng.choice([None, FILLS_NODES]), tie_break=TieBreak.RANDOM, seed=seed)
        proof = SpareNodes(simulator, needs_slack=False)
        for name in filter(lambda name: simulator.api_state.pods_on([name]), names):
            is_proven = {
                DisruptionKind.NODE_LOSS: proof.covers_failure([name], FailMode.GONE),
                DisruptionKind.DRAIN: proof.covers_drain([name]),
            }
            for kind in is_proven:
                outcomes[is_proven[kind]] += 1
                assert not is_proven[kind] or passes(simulator, kind, name), (seed, kind, name)
    assert min(outcomes[True], outcomes[False]) > 30


def test_no_placement_fills_more_nodes_than_the_bound():
    rng = np.random.default_rng(1)
    placements = np.eye(4)[list(product(range(4), repeat=4))]  # (placement, pod, node)
    for _ in range(500):
        own = rng.integers(0, 3, 3).astype(float)
        others = rng.integers(0, 6, (4, 3)).astype(float)
        spare = rng.integers(0, 14, (4, 3))
        is_full = ((placements.transpose(0, 2, 1) @ others > spare) & (own > 0)).any(axis=2)
        assert is_full.sum(axis=1).max() <= _fillable_nodes(own + spare, own, others)


def small(count, cpu):
    return app("small", *["n0"] * count, cpu=cpu)


def huge(**fields):
    return app("huge", "", cpu=3000, pod=fields)


def stores(limit):
    zones = dict.fromkeys(("n0", "n1"), "a")
    sets = (m.stateful_set(name, 1, m.pod_spec(100), zonal=True) for name in ("db", "queue"))
    return [
        m.storage_class(),
        csi_node("n1", limit),
        *(obj for own in sets for obj in running(own, "n0", zones=zones)),
    ]


LARGE = app("large", "n0", cpu=1500)
REPELLING = app("small", "n0", cpu=1, pod=m.one_per_node("large"))
CASES = {
    "small pods fill one node": (2, [*LARGE, *small(3, 300)], True),
    "small pods could fill both": (2, [*LARGE, *small(4, 300)], False),
    "a pending pod gains nothing from the loss": (2, [*LARGE, *small(3, 300), *huge()], True),
    "a pending pod could take the other": (2, [*LARGE, *small(3, 300), *huge(**m.zone_spread("huge"))], False),
    "no node could take the pending pod": (2, [*LARGE, *small(3, 300), *app("huge", "", cpu=9000)], True),
    "a small pod repels only its own kind": (
        1,
        [*LARGE, *app("small", "n0", cpu=1, pod=m.one_per_node("small"))],
        True,
    ),
    "a small pod could repel the large one": (1, [*LARGE, *REPELLING], False),
    "volumes within the attach limit": (1, stores(25), True),
    "volumes beyond it": (1, stores(1), False),
}


@pytest.mark.parametrize("name", CASES)
def test_losses_that_are_proven(name):
    node_count, objects, expected = CASES[name]
    simulator = settled([m.node("n0"), *(m.node(f"n{index + 1}", cpu=2000) for index in range(node_count)), *objects])

    assert SpareNodes(simulator, needs_slack=False).covers_failure(["n0"], FailMode.GONE) == expected
    assert not SpareNodes(simulator).covers_failure(["n0"], FailMode.GONE)
