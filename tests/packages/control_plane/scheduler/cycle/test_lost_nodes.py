"""A cluster that lost nodes decides like one built without them, including preemption and messages."""

from __future__ import annotations

import random
from typing import Any

import msgspec
import pytest

from kschedctl.control_plane.scheduler.cycle.apply_decision import evict_and_retry, place_pod
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.options import Sampling, SchedulingOptions, TieBreak
from kschedctl.control_plane.scheduler.framework.configuration import load_configuration
from kschedctl.control_plane.scheduler.framework.versions import feature_gates
from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION as V1_36
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.simulation.session import Session
from tests.support.builders import Data, enter, made, profile
from tests.support.random_clusters import random_objects, random_pod

Summary = dict[str, Any]

MIB = 1024 * 1024
IMAGES = ("registry.example/web:1", "registry.example/api:1", "registry.example/db:1")


def with_images(rng: random.Random, data: Data) -> Data:
    """Add random images to a node. Their sizes differ between nodes."""
    held = [{"names": [name], "sizeBytes": rng.choice((90, 400, 2000)) * MIB} for name in IMAGES if rng.random() < 0.5]
    return data | {"status": data["status"] | {"images": held}}


def candidate(rng: random.Random, name: str) -> Data:
    """Build a pod whose image may be on some nodes, and which may have to preempt others."""
    data = random_pod(rng, name)
    data["spec"]["priority"] = rng.choice((0, 10, 50))
    for container in data["spec"]["containers"]:
        container["image"] = rng.choice(IMAGES)
        container.setdefault("resources", {"requests": {"cpu": rng.choice(("100m", "700m", "3"))}})
    return data


def decision_summary(decision: Decision) -> Summary:
    """Return the full content of a decision, with node names instead of rows."""
    names = decision.cluster.nodes.names
    records = decision.cluster.pods.records
    preemption = decision.preemption
    return {
        "outcome": decision.outcome,
        "selected": decision.selected_node,
        "event": decision.event or decision.message,
        "ties": [names[row] for row in decision.ties],
        "feasible": None if decision.feasible is None else [names[row] for row in decision.feasible.tolist()],
        "totals": None if decision.scores is None else decision.scores.totals.tolist(),
        "evaluated": decision.evaluated,
        "victims": None
        if preemption is None
        else {
            names[row]: [records[victim].name for victim in item.victims]
            for row, item in preemption.candidates.items()
        },
        "nominated": None if preemption is None or preemption.nominated is None else names[preemption.nominated],
        "why": {names[row]: str(decision.row_status(row)) for row in decision.cluster.present.order.tolist()}
        if decision.filters is not None
        else None,
        "next": decision.cluster.next_start,
    }


def follow(session: Session, decision: Decision) -> object:
    """Place the pod, evicting victims first if needed, and return the result."""
    if decision.outcome is Outcome.SCHEDULED:
        return place_pod(decision)
    if decision.preemption is None or decision.preemption.nominated is None:
        return None
    again = evict_and_retry(session.scheduler, decision)
    result = decision_summary(again)
    if again.outcome is Outcome.SCHEDULED:
        place_pod(again)
    return result


def cleared(session: Session, lost: list[str]) -> None:
    """Remove all pods from these nodes."""
    for row in sorted(session.cluster.nodes.row_of[name] for name in lost):
        for pod in list(session.cluster.usage.pods[row]):
            session.cluster.remove(pod)


def columns(session: Session) -> Summary:
    """Return the node and pod state that a decision reads."""
    cluster = session.cluster
    return {
        "requested": cluster.usage.requested.tolist(),
        "pods": [list(listed) for listed in cluster.usage.pods],
        "node": cluster.pods.node.tolist()[: session._loaded_pod_count],
        "order": cluster.present.order.tolist(),
        "nominations": {name: list(pods) for name, pods in cluster.nominations.items() if pods},
        "start": cluster.next_start,
    }


def play(seed: int, options: SchedulingOptions, config: Data | None = None, nodes: int = 12) -> None:
    """Lose nodes of one cluster several times, undoing each loss but keeping the caches for equivalent pods."""
    rng = random.Random(seed)
    objects = [with_images(rng, item) if item["kind"] == "Node" else item for item in random_objects(rng, nodes)]
    configuration = load_configuration(config, V1_36, feature_gates(V1_36, {}), IN_TREE)
    masked, rebuilt = (Session([made(item) for item in objects], configuration, options) for _ in range(2))
    kinds = [candidate(rng, "") for _ in range(5)]
    before = columns(masked)
    number = 0
    for trial in range(4):
        lost = rng.sample([f"n{i}" for i in range(nodes)], rng.choice((1, 1, 2, 3)))
        marks = [session.cluster.mark() for session in (masked, rebuilt)]
        for session in (masked, rebuilt):
            session.cluster.advance_start(trial)
            cleared(session, lost)
        masked.cluster.lose_nodes([masked.cluster.nodes.row_of[name] for name in lost])
        rebuilt.cluster.set_nodes([n for n in rebuilt.cluster.nodes_by_addition() if n.name not in lost])
        for _ in range(10):
            number += 1
            data = msgspec.json.decode(msgspec.json.encode(rng.choice(kinds)))
            data["metadata"]["name"] = f"p{number}"
            decisions = [s.scheduler.decide(enter(s, data), s.cluster) for s in (masked, rebuilt)]
            assert decision_summary(decisions[0]) == decision_summary(decisions[1])
            result = [follow(s, d) for s, d in zip((masked, rebuilt), decisions, strict=True)]
            assert result[0] == result[1]
        for session, mark in zip((masked, rebuilt), marks, strict=True):
            session.cluster.undo_to(mark)
        assert columns(masked) == before


@pytest.mark.parametrize("reuse", [True, False], ids=["reused", "in full"])
@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(10))
def test_masking_nodes_equals_rebuilding_the_cluster_without_them(seed: int, reuse: bool) -> None:
    play(seed, SchedulingOptions(tie_break=TieBreak.UPSTREAM, reuse=reuse))


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(3))
def test_masking_nodes_equals_rebuilding_with_node_sampling(seed: int) -> None:
    options = SchedulingOptions(tie_break=TieBreak.UPSTREAM, sampling=Sampling.UPSTREAM)
    play(seed, options, profile(percentageOfNodesToScore=20), nodes=130)


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(10, 16))
def test_masking_nodes_equals_rebuilding_in_a_small_full_cluster(seed: int) -> None:
    play(seed, SchedulingOptions(tie_break=TieBreak.UPSTREAM), nodes=5)
