"""Decisions from the pod class cache equal full decisions, whatever happened to the cluster before.

The same random history runs on two clusters, one of which reuses results for equivalent pods. Each decision
is also compared with one from a freshly built cluster, which no cache or undo can affect.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Any

import msgspec
import pytest
from builders import Data, enter, made, node, profile
from msgspec.structs import replace
from random_clusters import random_objects, random_pod

from kschedctl.scheduler.cache import pod_counts
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.cycle import evaluation_cache, failure_cache, shared_results
from kschedctl.scheduler.cycle.apply_decision import evict_and_retry, place_pod
from kschedctl.scheduler.cycle.decision import Decision, Outcome
from kschedctl.scheduler.cycle.options import Sampling, SchedulingOptions, TieBreak
from kschedctl.scheduler.cycle.schedule_one import Scheduler
from kschedctl.scheduler.framework.configuration import load_configuration
from kschedctl.scheduler.framework.versions import feature_gates
from kschedctl.scheduler.framework.versions.v1_36 import VERSION as V1_36
from kschedctl.scheduler.plugins.registry import IN_TREE
from kschedctl.simulation.session import Session

Summary = dict[str, Any]

LIST_DEFAULTS = {
    "defaultingType": "List",
    "defaultConstraints": [
        {"maxSkew": 1, "topologyKey": "disk", "whenUnsatisfiable": "ScheduleAnyway"},
        {"maxSkew": 6, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule"},
    ],
}


class Twins:
    """Two copies of a cluster. The first reuses results per pod class, and the second runs a full cycle per pod."""

    def __init__(
        self,
        objects: Sequence[Data],
        options: SchedulingOptions,
        config: Data | None,
        *,
        scratch: bool = True,
    ) -> None:
        configuration = load_configuration(config, V1_36, feature_gates(V1_36, {}), IN_TREE)
        self.both = tuple(
            Session([made(item) for item in objects], configuration, replace(options, reuse=reuse))
            for reuse in (True, False)
        )
        self.scratch = Scheduler(configuration, replace(options, reuse=False)) if scratch else None
        self.outcomes: Counter[str] = Counter()

    @property
    def running(self) -> list[int]:
        """Return the IDs of the bound pods."""
        placed = self.both[0].cluster.pods.node >= 0
        return [pod for pod, on_node in enumerate(placed.tolist()) if on_node]

    def each(self, change: Callable[[Session], object]) -> None:
        """Apply the same change to both clusters."""
        for session in self.both:
            change(session)

    def schedule(self, data: Data) -> None:
        """Decide in both clusters, compare the decisions, and apply them."""
        from_rebuilt = [] if self.scratch is None else [self._from_scratch(self.scratch, data)]
        decisions = [s.scheduler.decide(enter(s, data), s.cluster) for s in self.both]
        expected = decision_summary(decisions[1])
        self.outcomes[expected["outcome"]] += 1
        assert [decision_summary(decisions[0]), *from_rebuilt] == [expected] * (1 + len(from_rebuilt))
        self.outcomes["reused"] += decisions[0].selected is not None and decisions[0].filters is None
        reused, full = (follow(s, decision) for s, decision in zip(self.both, decisions, strict=True))
        assert reused == full

    def _from_scratch(self, scheduler: Scheduler, data: Data) -> Summary:
        rebuilt = from_scratch(self.both[1].cluster)
        return decision_summary(scheduler.decide(enter_alone(rebuilt, self.both[1], data), rebuilt))


def from_scratch(cluster: ClusterState) -> ClusterState:
    """Rebuild the cluster without caches. The order of each node's pods may differ."""
    records, names = cluster.pods.records, cluster.nodes.names
    rows = cluster.pods.node.tolist()
    placed = [replace(r.pod, node_name=names[row]) for r, row in zip(records, rows, strict=True) if row >= 0]
    rebuilt = ClusterState(cluster.nodes_by_addition(), placed, cluster.objects)
    rebuilt.next_start = cluster.next_start
    for where, listed in cluster.nominations.items():
        for waiting in listed:
            rebuilt.nominate(rebuilt.add_pod(records[waiting].pod).id, where)
    return rebuilt


def enter_alone(rebuilt: ClusterState, session: Session, data: Data) -> Any:
    """Add a pending pod to a cluster that has no session of its own."""
    return rebuilt.add_pod(session.admission.admit_candidate(made(data)))  # type: ignore[arg-type]


def decision_summary(decision: Decision) -> Summary:
    """Return the parts of a decision that a simulation uses, except preemption, which depends on pod order."""
    names = decision.cluster.nodes.names
    return {
        "outcome": decision.outcome,
        "selected": decision.selected_node,
        "ties": [names[row] for row in decision.ties],
        "feasible": None if decision.feasible is None else [names[row] for row in decision.feasible.tolist()],
        "evaluated": decision.evaluated,
        "next": decision.cluster.next_start,
    }


def follow(session: Session, decision: Decision) -> object:
    """Place the pod, evicting victims first if needed, and return the result."""
    if decision.outcome is Outcome.SCHEDULED:
        return place_pod(decision)
    preemption = decision.preemption
    if preemption is None or preemption.nominated is None:
        return decision.event
    again = evict_and_retry(session.scheduler, decision)
    if again.outcome is Outcome.SCHEDULED:
        place_pod(again)
    victims = preemption.candidates[preemption.nominated].victims
    return preemption.nominated, victims, decision_summary(again)


def other_nodes(session: Session, dropped: int, cordoned: int, new_name: str) -> None:
    """Remove one node, toggle the cordon of one, and add one."""
    listed = session.cluster.nodes_by_addition()
    changed = listed[cordoned % len(listed)]
    spec = msgspec.structs.replace(changed.spec, unschedulable=not changed.spec.unschedulable)
    listed[cordoned % len(listed)] = msgspec.structs.replace(changed, spec=spec)
    del listed[dropped % len(listed)]
    new = made(node(new_name, "d", labels={"disk": "ssd"}))
    session.cluster.set_nodes([*listed, new])  # type: ignore[list-item]


def lose(session: Session, chosen: int) -> None:
    """Remove a node and its pods, as in a node failure."""
    cluster = session.cluster
    row = int(cluster.present.order[chosen % cluster.present.count])
    for pod in list(cluster.usage.pods[row]):
        cluster.remove(pod)
    cluster.lose_nodes([row])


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
        a, b = rng.randrange(nodes), rng.randrange(nodes)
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


@pytest.mark.slow(keep=1)
@pytest.mark.parametrize("seed", range(3))
def test_cached_decisions_match_full_cycles_with_node_sampling(seed: int) -> None:
    config = profile(percentageOfNodesToScore=20)
    play(seed, SAMPLED, config=config, nodes=130, steps=25)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_cached_decisions_match_with_default_spread_constraints(seed: int) -> None:
    play(seed, ALL_NODES, config=profile("PodTopologySpread", LIST_DEFAULTS))


@pytest.mark.slow(keep=1)
@pytest.mark.parametrize("seed", range(3))
def test_cached_decisions_match_with_tiny_cache_limits(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """Entries evicted from the caches are recomputed."""
    for module in (evaluation_cache, failure_cache, pod_counts):
        monkeypatch.setattr(module, "_MAX_CACHE_BYTES", 5000)
    monkeypatch.setattr(shared_results, "_MAX_CACHE_BYTES", 5000)
    play(seed, ALL_NODES)


@pytest.mark.slow(keep=1)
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


@pytest.mark.slow
def test_cached_decisions_match_across_many_random_histories(
    request: pytest.FixtureRequest, sample_size: Callable[[int], int]
) -> None:
    """`--worlds` sets the number of histories. One in eleven is also compared with freshly built clusters."""
    seen: Counter[str] = Counter()
    for seed in range(1000, 1000 + (request.config.getoption("--worlds") or sample_size(40))):
        seen += WORLDS[seed % len(WORLDS)](seed, seed % 11 == 0)
    assert seen["reused"] > 0.9 * seen[Outcome.SCHEDULED]
