"""A single simulator pass makes the same decisions as kube-scheduler in the golden sequences."""

import pickle
from pathlib import Path

import pytest

import kschedctl.conformance
from kschedctl.conformance.replay import GOLDEN_OPTIONS
from kschedctl.conformance.scenario import GoldenCase, read_cases
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.framework.configuration import load_configuration
from kschedctl.control_plane.scheduler.framework.versions import feature_gates
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.control_plane.workloads import workload_key
from kschedctl.simulation.pods.tracked_pod import PodOrigin, TrackedPod
from kschedctl.simulation.scheduler.immediate import SinglePassLoop
from kschedctl.simulation.session import Session
from tests.support.whatif import without_controllers

FOLDER = Path(kschedctl.conformance.__file__).parent / "golden"
CASES = [
    case
    for path in sorted(FOLDER.rglob("sequence.jsonl.gz"))
    for case in read_cases(path)
    if case.scenario.is_sequential and case.expected is not None
]


def decided_in_turn(case: GoldenCase, *, travels: bool) -> list[tuple[str, str | None, list[str]]]:
    """Return the name, node and victims of each pod, in list order as in the golden sequences, not queue order.

    If `travels` is set, each pod is scheduled in a new copy of the session.
    """
    scenario = case.scenario
    gates = feature_gates(scenario.version, scenario.gates)
    session = Session(
        scenario.objects,
        load_configuration(scenario.config, scenario.version, gates, IN_TREE),
        GOLDEN_OPTIONS,
    )
    tasks = []
    for pod in scenario.pods:
        record = session.add_pending_candidate(pod)
        entered = None if isinstance(record, AdmissionRejection) else record
        tasks.append(TrackedPod(pod, entered, workload_key(pod), PodOrigin.NEW))
    result = []
    for task in tasks:
        if travels:
            session = pickle.loads(pickle.dumps(session))
            task.record = task.record and session.cluster.pods.records[task.record.id]
        if task.record is not None:
            simulator = without_controllers(session, SinglePassLoop)
            task = simulator.api_state.enqueue(task.pod, task.record)
            simulator.settle()
        result.append((task.name, task.node, task.victims))
    return result


def test_golden_sequence_cases_are_found():
    assert CASES


@pytest.mark.parametrize("travels", [False, True], ids=["here", "travelling"])
@pytest.mark.parametrize("case", CASES, ids=lambda case: f"{case.scenario.version}-{case.scenario.name}")
def test_nodes_and_victims_match_kube_scheduler_sequences(case, travels):
    assert case.expected is not None
    expected = [(e["pod"], e.get("selected"), e.get("victims", [])) for e in case.expected]

    assert decided_in_turn(case, travels=travels) == expected
