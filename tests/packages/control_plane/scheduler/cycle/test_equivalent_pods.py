"""Equivalent pods get the same nodes in a batch as one by one, also with interleaved classes and full nodes.

Each cluster runs twice: once with cached results for equivalent pods and top-scoring nodes, and once with a
full scheduling cycle for every pod.
"""

from __future__ import annotations

import random
from collections import Counter
from typing import Any

import pytest
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache import usage_classes
from kschedctl.control_plane.scheduler.cycle import best_nodes, row_results
from kschedctl.control_plane.scheduler.cycle.apply_decision import place_pod
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.options import Sampling, SchedulingOptions, TieBreak
from kschedctl.control_plane.scheduler.framework.configuration import load_configuration
from kschedctl.control_plane.scheduler.framework.versions import feature_gates
from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION as V1_36
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.simulation.session import Session
from tests.support.builders import HOST, ZONE, Data, decide, enter, made, node, pod, profile, session

STRATEGIES = ("LeastAllocated", "LeastAllocated", "MostAllocated")
SIZES = (("2", "110"), ("4", "110"), ("4", "5"), ("64", "110"))
"""Node sizes as (CPU, maximum pods)."""


def session_pair(rng: random.Random, options: SchedulingOptions) -> tuple[Session, Session]:
    """Build the same cluster twice, with and without caching for equivalent pods."""
    size = rng.choice((*SIZES, None))
    nodes = [
        node(
            f"n{i}",
            rng.choice(("a", "b", "c", "")),
            cpu=(size or rng.choice(SIZES))[0],
            pods=(size or rng.choice(SIZES))[1],
            taints=rng.choice(((), (), (), ("old=1:PreferNoSchedule",))) if rng.random() < 0.1 else (),
        )
        for i in range(rng.choice((1, 2, 7, 20, 70)))
    ]
    args = {"scoringStrategy": {"type": rng.choice(STRATEGIES), "resources": [{"name": "cpu", "weight": 1}]}}
    sampled = {"percentageOfNodesToScore": 30} if options.sampling is Sampling.UPSTREAM else {}
    config = profile("NodeResourcesFit", args, **sampled)
    configuration = load_configuration(config, V1_36, feature_gates(V1_36, {}), IN_TREE)
    objects = [made(item) for item in nodes]
    with_reuse, without = (Session(objects, configuration, replace(options, reuse=r)) for r in (True, False))
    return with_reuse, without


def named(*names: str) -> Data:
    """Select nodes by name. A search limited to those nodes shifts the start of the next search."""
    fields = [{"key": "metadata.name", "operator": "In", "values": [name]} for name in names]
    return {"nodeSelectorTerms": [{"matchFields": [field]} for field in fields]}


def kind(rng: random.Random, app: str) -> Data:
    """Build a random pod without a name."""
    selector = {"labelSelector": {"matchLabels": {"app": app}}}
    term = {"topologyKey": rng.choice((HOST, ZONE)), **selector}
    spread = {"topologyKey": rng.choice((HOST, ZONE)), "maxSkew": rng.choice((1, 2)), **selector}
    shapes: tuple[Data, ...] = (
        {},
        {},
        {"topologySpreadConstraints": [spread | {"whenUnsatisfiable": "DoNotSchedule"}]},
        {"topologySpreadConstraints": [spread | {"whenUnsatisfiable": "ScheduleAnyway"}]},
        {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}},
        {
            "affinity": {
                "podAffinity": {
                    "preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 5, "podAffinityTerm": term}]
                }
            }
        },
        {"nodeSelector": {ZONE: "a"}},
        {"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": named("n0", "n1")}}},
    )
    return pod(
        "",
        labels={"app": app},
        cpu=rng.choice(("100m", "100m", "250m", "1")),
        priority=rng.choice((0, 0, 10)),
        **rng.choice(shapes),
    )


def decision_summary(decision: Decision) -> dict[str, Any]:
    """Return the parts of a decision that a run uses."""
    return {
        "outcome": decision.outcome,
        "selected": decision.selected_node,
        "ties": decision.ties,
        "feasible": None if decision.feasible is None else decision.feasible.tolist(),
        "evaluated": decision.evaluated,
        "event": decision.event,
        "next": decision.cluster.next_start,
    }


def play(seed: int, options: SchedulingOptions, runs: int = 12) -> Counter[str]:
    """Schedule interleaved or consecutive runs of equivalent pods, with changes in between, and count outcomes."""
    rng = random.Random(seed)
    both = session_pair(rng, options)
    kinds = [kind(rng, f"app{rng.randrange(3)}") for _ in range(rng.choice((1, 2, 5)))]
    seen: Counter[str] = Counter()
    names = [node.metadata.name for node in both[0].cluster.nodes.objects]
    marks: list[list[Any]] = []
    for run in range(runs):
        turn = rng.sample(kinds, rng.randrange(1, len(kinds) + 1))
        for i in range(rng.choice((1, 5, 30))):
            candidate = turn[i % len(turn)]
            data = candidate | {"metadata": candidate["metadata"] | {"name": f"p{run}-{i}"}}
            decisions = [s.scheduler.decide(enter(s, data), s.cluster) for s in both]
            fast, slow = map(decision_summary, decisions)
            assert fast == slow
            evaluation = decisions[0].evaluation
            seen["led"] += evaluation is not None and evaluation.best_nodes is not None
            seen[str(decisions[0].outcome)] += 1
            if decisions[0].outcome is Outcome.SCHEDULED:
                assert [place_pod(decision) for decision in decisions] == [None, None]
        match rng.randrange(6):
            case 0:
                on_node = [i for i, row in enumerate(both[0].cluster.pods.node.tolist()) if row >= 0]
                for gone in rng.sample(on_node, min(len(on_node), 3)):
                    for session in both:
                        session.cluster.remove(gone)
            case 1:
                marks.append([session.cluster.mark() for session in both])
            case 2 if marks:
                for session, mark in zip(both, marks.pop(), strict=True):
                    session.cluster.undo_to(mark)
            case 3 if both[0].cluster.present.count > 2:
                row = int(rng.choice(both[0].cluster.present.order))
                for session in both:
                    for there in list(session.cluster.usage.pods[row]):
                        session.cluster.remove(there)
                    session.cluster.lose_nodes([row])
            case 4:
                waits = rng.choice(kinds) | {"metadata": {"name": f"w{run}", "labels": {"app": "app0"}}}
                to = rng.choice(names)
                for session in both:
                    session.cluster.nominate(enter(session, waits).id, to)
    return seen


ALL_NODES = SchedulingOptions(tie_break=TieBreak.UPSTREAM, preemption=False)


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(40))
def test_cached_decisions_for_equivalent_pods_match_full_cycles(seed: int) -> None:
    play(seed, ALL_NODES)


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(40, 60))
def test_cached_decisions_match_full_cycles_with_tiny_cache_limits(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """Tiny cache limits force the top-scoring nodes and per-row results to be recomputed constantly."""
    monkeypatch.setattr(best_nodes, "_MAX_QUEUE_LENGTH", 2)
    for module in (best_nodes, row_results):
        monkeypatch.setattr(module, "MAX_CHANGED_ROWS", 5)
    monkeypatch.setattr(usage_classes, "_MIN_CLASS_LIMIT", 3)
    monkeypatch.setattr(usage_classes, "_MAX_PRECOMPUTED_DEMANDS", seed % 4)
    play(seed, ALL_NODES)


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(60, 70))
def test_cached_decisions_match_full_cycles_with_node_sampling(seed: int) -> None:
    play(seed, replace(ALL_NODES, sampling=Sampling.UPSTREAM))


def test_random_clusters_exercise_the_cache_and_fill_up() -> None:
    """The random clusters do use cached top-scoring nodes, and their nodes do fill up."""
    seen = sum((play(seed, ALL_NODES) for seed in range(10, 20)), Counter[str]())
    assert seen["led"] > 200
    assert seen[Outcome.UNSCHEDULABLE] > 50


def test_templates_with_equal_requests_share_cached_best_nodes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(best_nodes, "_MAX_CACHE_BYTES", 2**40)
    nodes = [node(f"n{i}", cpu="64") for i in range(30)]
    cached, uncached = (
        session(nodes, reuse=reuse, tie_break=TieBreak.UPSTREAM, score_single=False) for reuse in (True, False)
    )
    used = set()
    for i in range(240):
        data = pod(f"p{i}", cpu=f"{100 + 10 * (i % 12)}m", terminationGracePeriodSeconds=i % 24)
        first = decide(cached, data)
        second = decide(uncached, data)
        assert first.selected == second.selected
        used.add(first.evaluation.best_nodes)
        assert place_pod(first) is place_pod(second) is None
    assert len(used - {None}) == 12


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(8))
def test_daemon_set_pods_share_cached_results_across_their_nodes(seed):
    rng = random.Random(seed)
    both = session_pair(rng, ALL_NODES)
    names = [*both[0].cluster.nodes.names, "missing"]
    owner = {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "agent", "uid": "u", "controller": True}
    revisions = [kind(rng, "agent") for _ in range(3)]
    cached_count = 0
    for i in range(40):
        revision = rng.choice(revisions)
        pin = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": named(rng.choice(names))}}
        data = revision | {
            "metadata": revision["metadata"] | {"name": f"p{i}", "ownerReferences": [owner]},
            "spec": revision["spec"] | {"affinity": revision["spec"].get("affinity", {}) | pin},
        }
        decisions = [s.scheduler.decide(enter(s, data), s.cluster) for s in both]
        assert decisions[0].pod.pod.spec.affinity == made(data).spec.affinity
        assert decision_summary(decisions[0]) == decision_summary(decisions[1])
        if decisions[0].outcome is Outcome.SCHEDULED:
            cached_count += decisions[0].filters is None
            assert [place_pod(decision) for decision in decisions] == [None, None]
    assert cached_count
