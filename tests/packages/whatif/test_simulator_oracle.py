"""On random clusters, the simulator matches a naive loop that attempts one pod at a time."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field

import numpy as np
import pytest

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cache.node_usage import NodeUsage
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.apply_decision import (
    evict_and_retry,
    place_pod,
    update_nomination_after_failure,
)
from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.scheduler.framework.configuration import load_configuration
from kschedctl.control_plane.scheduler.framework.versions import feature_gates
from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION as V1_36
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.simulation.scheduler.immediate import ImmediateLoop
from kschedctl.simulation.session import Session
from tests.support.builders import made
from tests.support.random_clusters import random_objects, random_pod
from tests.support.whatif import without_controllers

CONFIGURATION = load_configuration(None, V1_36, feature_gates(V1_36, {}), IN_TREE)


@dataclass
class Plain:
    """A naive simulator that sorts the queue before every attempt, caches nothing, and does not recreate victims.

    Every decision runs a full scheduling cycle.
    """

    session: Session
    queue: list[PodRecord]
    placed: dict[str, str] = field(default_factory=dict)
    messages: dict[str, str] = field(default_factory=dict)
    evicted: list[tuple[str, str]] = field(default_factory=list)
    cleared: int = 0

    def settle(self) -> None:
        waiting = list(self.queue)
        moved = True
        while moved and waiting:
            moved = False
            again = []
            for record in sorted(waiting, key=lambda r: -r.priority):  # stable: ties keep arrival order
                before = len(self.evicted) + self.cleared
                if not self._try(record):
                    again.append(record)
                else:
                    moved = True
                moved = moved or len(self.evicted) + self.cleared > before
            waiting = again

    def _try(self, record: PodRecord) -> bool:
        cluster = self.session.cluster
        scheduler = self.session.scheduler
        decision = scheduler.decide(record, cluster)
        preemption = decision.preemption
        if preemption is not None and preemption.nominated is not None:
            victims = preemption.candidates[preemption.nominated].victims
            self.evicted += [(cluster.pods.records[victim].full_name, record.full_name) for victim in victims]
            decision = evict_and_retry(scheduler, decision)
        if decision.outcome is Outcome.SCHEDULED:
            assert place_pod(decision) is None
            self.placed[record.full_name] = str(decision.selected_node)
            self.messages.pop(record.full_name, None)
            return True
        self.messages[record.full_name] = decision.event or decision.message
        self.cleared += update_nomination_after_failure(decision)
        return False


def pending(rng: random.Random) -> Iterator[Pod]:
    """Yield replicas of a few templates, so that many are equivalent, with mixed priorities and some nominations."""
    kinds = [random_pod(rng, "") for _ in range(5)]
    for i in range(24):
        kind = rng.choice(kinds)
        data = kind | {"metadata": kind["metadata"] | {"name": f"p{i:02}"}}
        data["spec"] = data["spec"] | {"priority": rng.choice((0, 0, 50))}
        if rng.random() < 0.15:
            data["status"] = {"nominatedNodeName": f"n{rng.randrange(6)}"}
        obj = made(data)
        assert isinstance(obj, Pod)
        yield obj


def session_of(objects: list[TopLevel], *, reuse: bool) -> Session:
    return Session(objects, CONFIGURATION, SchedulingOptions(reuse=reuse))


def play(seed: int) -> Counter[str]:
    rng = random.Random(seed)
    objects = [made(data) for data in random_objects(rng, 6)]
    waiting = list(pending(rng))
    seen: Counter[str] = Counter()

    plain_session = session_of(objects, reuse=False)
    entered = [plain_session.add_pending_candidate(item) for item in waiting]
    plain = Plain(plain_session, [r for r in entered if not isinstance(r, AdmissionRejection)])
    plain.settle()

    session = session_of(objects, reuse=True)
    simulator = without_controllers(session, ImmediateLoop)
    tasks = [simulator.api_state.create_pod(item) for item in waiting]
    simulator.settle()

    assert [(e.victim, e.preemptor) for e in simulator.api_state.evictions] == plain.evicted
    assert {t.name: t.node for t in tasks if t.placed} == {
        name: node for name, node in plain.placed.items() if name not in dict(plain.evicted)
    }
    lost = dict(plain.evicted)
    assert {t.name: t.message for t in tasks if t.record and t.pending and t.name not in lost} == {
        name: message for name, message in plain.messages.items() if name not in lost
    }
    assert session.cluster.next_start == plain_session.cluster.next_start
    check(session.cluster)
    seen["placed"] += len(plain.placed)
    seen["evicted"] += len(plain.evicted)
    seen["pending"] += len(plain.messages)
    seen["cleared"] += plain.cleared
    return seen


def check(cluster: ClusterState) -> None:
    """Check that each node's usage equals the sum of its pods."""
    rebuilt = NodeUsage(cluster.nodes.count, cluster.pods)
    assert np.array_equal(rebuilt.requested, cluster.usage.requested)
    assert np.array_equal(rebuilt.non_zero, cluster.usage.non_zero)
    assert np.array_equal(rebuilt.pod_count, cluster.usage.pod_count)
    assert [sorted(listed) for listed in rebuilt.pods] == [sorted(listed) for listed in cluster.usage.pods]


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(25))
def test_simulator_matches_a_naive_scheduling_loop(seed: int) -> None:
    play(seed)


def test_random_clusters_cover_placed_evicted_and_pending_pods() -> None:
    seen = sum((play(seed) for seed in range(10)), Counter[str]())
    assert min(seen["placed"], seen["evicted"], seen["pending"], seen["cleared"]) > 0, seen
