"""Unpickled sessions and clusters give the same results and continue in the same way as the originals."""

from __future__ import annotations

import pickle
import random
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path
from typing import Any

import pytest

from kschedctl.conformance.golden_files import BUNDLED_GOLDEN_DIR
from kschedctl.conformance.replay import GOLDEN_OPTIONS
from kschedctl.conformance.scenario import read_cases
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.apply_decision import evict_and_retry, place_pod
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.scheduler.cycle.schedule_one import Scheduler
from kschedctl.control_plane.scheduler.framework.configuration import load_configuration
from kschedctl.control_plane.scheduler.framework.versions import DEFAULT, feature_gates
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.explain.api import explain
from kschedctl.simulation.session import Session
from tests.support.builders import enter, made
from tests.support.random_clusters import random_objects, random_pod

FIXTURES = Path(__file__).parents[3] / "fixtures"


def copied(value: Any) -> Any:
    """Copy a value through pickle, as when sending it to another process."""
    return pickle.loads(pickle.dumps(value))


def decision_summary(decision: Decision) -> object:
    """Return the full content of a decision in comparable form."""
    rows = range(decision.cluster.nodes.count)
    preemption = decision.preemption
    return (
        decision.outcome,
        decision.selected_node,
        decision.ties,
        decision.event,
        [decision.row_failures(row) for row in rows],
        decision.cluster.next_start,
        None if preemption is None else (preemption.nominated, preemption.message),
    )


def follow(session: Session, decision: Decision) -> None:
    """Apply a decision, including any preemption."""
    if decision.preemption is not None and decision.preemption.nominated is not None:
        decision = evict_and_retry(session.scheduler, decision)
    if decision.outcome is Outcome.SCHEDULED:
        assert place_pod(decision) is None


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(8))
@pytest.mark.parametrize("options", [SchedulingOptions(), SchedulingOptions(every_failure=True)])
def test_unpickled_session_makes_the_same_decisions(seed, options):
    rng = random.Random(seed)
    configuration = load_configuration(None, DEFAULT, feature_gates(DEFAULT, {}), IN_TREE)
    here = Session([made(data) for data in random_objects(rng, 5)], configuration, options)
    for step in range(12):
        follow(here, here.scheduler.decide(enter(here, random_pod(rng, f"before{step}")), here.cluster))
    there = copied(here)
    for step in range(12):
        data = random_pod(rng, f"after{step}")
        decisions = [s.scheduler.decide(enter(s, data), s.cluster) for s in (here, there)]
        assert decision_summary(decisions[0]) == decision_summary(decisions[1])
        follow(here, decisions[0])
        follow(there, decisions[1])
    assert len(here.cluster.pods.classes) == len(there.cluster.pods.classes)


def test_unpickled_session_reuses_its_pod_classes():
    rng = random.Random(1)
    configuration = load_configuration(None, DEFAULT, feature_gates(DEFAULT, {}), IN_TREE)
    here = Session([made(random_pod(rng, f"p{i}")) for i in range(500)], configuration)
    there = copied(here)
    before = len(there.cluster.pods.classes)
    there.with_objects(there.objects, SchedulingOptions())
    there.with_objects([made(random_pod(random.Random(1), "p0"))], SchedulingOptions())

    assert len(there.cluster.pods.classes) == before


def test_unpickled_copy_has_its_own_empty_undo_journal():
    rng = random.Random(1)
    configuration = load_configuration(None, DEFAULT, feature_gates(DEFAULT, {}), IN_TREE)
    here = Session([made(data) for data in random_objects(rng, 3)], configuration)
    mark = here.cluster.mark()
    row = here.cluster.pods.node[0]
    here.cluster.remove(0)
    there = copied(here)
    here.cluster.undo_to(mark)

    assert (here.cluster.pods.node[0], there.cluster.pods.node[0]) == (row, -1)
    assert there.cluster.mark() == 0


def test_unpickled_scheduler_keeps_its_configuration_and_options():
    configuration = load_configuration(None, DEFAULT, feature_gates(DEFAULT, {}), IN_TREE)
    there = copied(Scheduler(configuration, SchedulingOptions(seed=7)))

    assert (there.configuration, there.options.seed) == (configuration, 7)


DOMAINS = [
    path
    for path in sorted(BUNDLED_GOLDEN_DIR.rglob("*.jsonl.gz"))
    if path.name.partition(".")[0] in ("affinity", "dra", "dra-advanced", "volumes")
]


@pytest.mark.slow
@pytest.mark.parametrize("path", DOMAINS, ids=lambda path: str(path.relative_to(BUNDLED_GOLDEN_DIR)))
def test_volume_dra_and_affinity_decisions_survive_pickling(path):
    for case in read_cases(path):
        scenario = case.scenario
        gates = feature_gates(scenario.version, scenario.gates)
        configuration = load_configuration(scenario.config, scenario.version, gates, IN_TREE)
        here = Session(scenario.objects, configuration, GOLDEN_OPTIONS)
        entered = [record for pod in scenario.pods if isinstance(record := here.add_candidate(pod), PodRecord)]
        for record in entered:
            there = copied(here)
            again = there.cluster.pods.records[record.id]
            assert decision_summary(there.scheduler.decide(again, there.cluster)) == decision_summary(
                here.scheduler.decide(record, here.cluster)
            )


CASES = [
    pytest.param("storage", "cluster.yaml", "pod.yaml", id="volumes"),
    pytest.param("quickstart", "cluster.yaml", "pod.yaml", id="quickstart"),
    *(
        pytest.param("dra", "cluster.yaml", path.name, id=path.stem)
        for path in sorted((FIXTURES / "dra").glob("*.yaml"))
        if path.name != "cluster.yaml"
    ),
]


def answers(cluster: Cluster, candidate: str) -> list[object]:
    """Return the results of `explain`."""
    return list(explain(cluster, candidate))


@pytest.mark.slow
@pytest.mark.parametrize(("folder", "objects", "candidate"), CASES)
def test_unpickled_cluster_gives_the_same_explain_report(folder, objects, candidate):
    here = Cluster.load(str(FIXTURES / folder / objects))
    asked = str(FIXTURES / folder / candidate)
    before = answers(here, asked)

    assert answers(copied(here), asked) == before
    assert answers(here, asked) == before


def test_another_process_gives_the_same_explain_report():
    here = Cluster.load(str(FIXTURES / "quickstart" / "cluster.yaml"))
    asked = str(FIXTURES / "quickstart" / "pod.yaml")
    with ProcessPoolExecutor(1, mp_context=get_context("spawn")) as pool:
        there = pool.submit(answers, here, asked).result()

    assert there == answers(here, asked)
