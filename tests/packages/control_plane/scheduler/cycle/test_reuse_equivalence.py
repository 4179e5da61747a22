"""Decisions from the pod class cache equal full decisions, whatever happened to the cluster before.

The same random history runs on two clusters, one of which reuses results for equivalent pods. Each decision
is also compared with one from a freshly built cluster, which no cache or undo can affect.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable
from typing import Any

import pytest

from kschedctl.control_plane.scheduler.cache import pod_counts
from kschedctl.control_plane.scheduler.cycle import evaluation_cache, failure_cache, shared_results
from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.scheduler.cycle.options import Sampling, SchedulingOptions, TieBreak
from tests.support.builders import Data, enter, profile
from tests.support.random_clusters import random_objects, random_pod
from tests.support.twin_clusters import LIST_DEFAULTS, Twins, lose, other_nodes


def play(
    seed: int,
    options: SchedulingOptions,
    *,
    config: Data | None = None,
    nodes: int = 12,
    steps: int = 60,
    scratch: bool = True,
) -> Counter[str]:
    """Run a random history of placements, removals, nominations, node changes and rollbacks.

    Args:
        seed: Random seed.
        options: Scheduling options for both clusters.
        config: Scheduler configuration.
        nodes: Initial number of nodes.
        steps: Number of steps.
        scratch: Also compare each decision with one from a freshly built cluster.

    Returns:
        How often each outcome occurred, and how often a class was reused.
    """
    rng = random.Random(seed)
    twins = Twins(list(random_objects(rng, nodes)), options, config, scratch=scratch)
    kinds = [random_pod(rng, "") for _ in range(6)]
    marks: list[list[Any]] = []
    for step in range(steps):
        kind = rng.choice(kinds) if rng.random() < 0.85 else random_pod(rng, "")
        # Pods that differ only in labels share cached node results, although selectors distinguish them.
        labels = rng.choice([kind, *kinds])["metadata"].get("labels", {})
        data = kind | {"metadata": kind["metadata"] | {"name": f"p{step}", "labels": labels}}
        a = rng.randrange(nodes)
        b = rng.randrange(nodes)
        match rng.choices(
            ("schedule", "remove", "mark", "undo", "nominate", "nodes", "lose"), (60, 12, 6, 6, 4, 3, 4)
        )[0]:
            case "remove" if running := twins.running:
                gone = rng.choice(running)
                twins.each(lambda s, pod=gone: s.cluster.remove(pod))
            case "mark":
                marks.append([session.cluster.mark() for session in twins.both])
            case "undo" if marks:
                for session, mark in zip(twins.both, marks.pop(), strict=True):
                    session.cluster.undo_to(mark)
            case "nominate":
                twins.each(lambda s, pod=data, to=f"n{a}": s.cluster.nominate(enter(s, pod).id, to))
            case "nodes":
                twins.each(lambda s, a=a, b=b, name=f"new{step}": other_nodes(s, a, b, name))
            case "lose" if twins.both[0].cluster.present.count > 2:
                twins.each(lambda s, a=a: lose(s, a))
            case _:
                twins.schedule(data)
    return twins.outcomes


ALL_NODES = SchedulingOptions(tie_break=TieBreak.UPSTREAM)
SAMPLED = SchedulingOptions(tie_break=TieBreak.UPSTREAM, sampling=Sampling.UPSTREAM)


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(12))
def test_cached_decisions_match_full_cycles_after_random_changes(seed: int) -> None:
    play(seed, ALL_NODES)


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(3))
def test_cached_decisions_match_full_cycles_with_node_sampling(seed: int) -> None:
    config = profile(percentageOfNodesToScore=20)
    play(seed, SAMPLED, config=config, nodes=130, steps=25)


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(3))
def test_cached_decisions_match_with_default_spread_constraints(seed: int) -> None:
    play(seed, ALL_NODES, config=profile("PodTopologySpread", LIST_DEFAULTS))


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(3))
def test_cached_decisions_match_with_tiny_cache_limits(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """Entries evicted from the caches are recomputed."""
    for module in (evaluation_cache, failure_cache, pod_counts):
        monkeypatch.setattr(module, "_MAX_CACHE_BYTES", 5000)
    monkeypatch.setattr(shared_results, "_MAX_CACHE_BYTES", 5000)
    play(seed, ALL_NODES)


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(3))
def test_cached_decisions_match_with_full_nodes_and_preemption(seed: int) -> None:
    play(seed, ALL_NODES, nodes=4)


def test_random_histories_exercise_the_cache_and_unschedulable_pods() -> None:
    """Most scheduled pods are decided from the class cache, and some pods are unschedulable."""
    seen = play(1, ALL_NODES, nodes=4)
    assert seen["reused"] > 0.8 * seen[Outcome.SCHEDULED]
    assert seen[Outcome.UNSCHEDULABLE] > 0


LISTED = profile("PodTopologySpread", LIST_DEFAULTS)
PART = profile(percentageOfNodesToScore=20)
WORLDS: tuple[Callable[[int, bool], Counter[str]], ...] = (
    lambda seed, scratch: play(seed, ALL_NODES, nodes=10, steps=40, scratch=scratch),
    lambda seed, scratch: play(seed, ALL_NODES, nodes=25, steps=40, scratch=scratch),
    lambda seed, scratch: play(seed, SAMPLED, config=PART, nodes=110, steps=14, scratch=scratch),
    lambda seed, scratch: play(seed, ALL_NODES, config=LISTED, nodes=10, steps=40, scratch=scratch),
    lambda seed, scratch: play(seed, ALL_NODES, nodes=4, steps=40, scratch=scratch),
)
"""In order: 10 nodes, 25 nodes, node sampling, listed default constraints, and full nodes with preemption."""


def test_cached_decisions_match_across_many_random_histories(
    request: pytest.FixtureRequest, sample_size: Callable[[int], int]
) -> None:
    """`--worlds` sets the number of histories. One in eleven is also compared with freshly built clusters."""
    seen: Counter[str] = Counter()
    for seed in range(1000, 1000 + (request.config.getoption("--worlds") or sample_size(40))):
        seen += WORLDS[seed % len(WORLDS)](seed, seed % 11 == 0)
    assert seen["reused"] > 0.9 * seen[Outcome.SCHEDULED]
