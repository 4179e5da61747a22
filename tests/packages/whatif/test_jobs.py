"""Jobs that run no pods, and Jobs whose pods are replaced only after they terminate."""

from typing import Any

import pytest

from kschedctl.simulation.modes import FailMode, RolloutMode
from kschedctl.whatif.changes.changes import DrainNodes, FailDomain, Scale
from tests.support.whatif import Data, controlled, node, placements, pod, remaining_old_pods, run, workload

ZONE = "topology.kubernetes.io/zone"
NODES = [node("n1", "a"), node("n2", "b")]


def job(status: Data | None = None, parallelism: int = 2, **spec: Any) -> Data:
    made = workload("Job", "batch", parallelism=parallelism, completions=9, **spec)
    made["status"] = status or {}
    return made


def condition(kind: str, status: str = "True") -> Data:
    return {"conditions": [{"type": kind, "status": status}]}


def worker(name: str = "batch-a", on: str = "n1", **more: Any) -> Data:
    return pod(name, on, cpu="1", owner=controlled("Job", "batch"), **more)


IDLE = [
    pytest.param({"suspend": True}, {}, "it is suspended", id="suspended"),
    pytest.param({}, condition("Failed"), "it has failed", id="failed"),
    pytest.param({}, condition("FailureTarget"), "it has failed", id="failing"),
    pytest.param({}, condition("Complete"), "it is complete", id="complete"),
    pytest.param({}, condition("SuccessCriteriaMet"), "it is complete", id="completing"),
]


@pytest.mark.parametrize("rollout", RolloutMode)
@pytest.mark.parametrize(("spec", "status", "why"), IDLE)
def test_finished_or_suspended_job_starts_no_pods(spec, status, why, rollout):
    result = run([*NODES, job(status, **spec)], manifests=[job(**spec)], rollout=rollout)

    assert result.tasks == []
    assert result.notes == [f"Job/batch: no pods, as {why}"]


@pytest.mark.parametrize(("spec", "status", "why"), IDLE)
def test_finished_or_suspended_job_is_not_scaled_up(spec, status, why):
    assert run([*NODES, job(status, **spec)], Scale("job/batch", 4)).tasks == []


def test_job_with_a_false_failed_condition_starts_pods():
    result = run(NODES, manifests=[job(condition("Failed", "False"))])

    assert len(result.tasks) == 2


ENDING = worker(terminating=True)


@pytest.mark.parametrize(
    ("policy", "started"), [("Failed", 1), ("TerminatingOrFailed", 2)], ids=["once gone", "at once"]
)
def test_terminating_pod_counts_as_active_with_failed_replacement_policy(policy, started):
    result = run([*NODES, job(parallelism=1, podReplacementPolicy=policy), ENDING], Scale("job/batch", 2))

    assert len(result.tasks) == started


@pytest.mark.parametrize(("policy", "made"), [("Failed", {"batch-a": "n2"}), ("TerminatingOrFailed", {})])
def test_failed_replacement_policy_replaces_a_pod_after_it_terminates(policy, made):
    result = run([*NODES, job(podReplacementPolicy=policy), ENDING], DrainNodes("n1"))

    assert placements(result) == made


@pytest.mark.parametrize(("policy", "made"), [("Failed", 0), ("TerminatingOrFailed", 1)])
def test_failed_replacement_policy_waits_for_a_pod_on_unreachable_node(policy, made):
    result = run([*NODES, job(podReplacementPolicy=policy), worker()], FailDomain(ZONE, "a", FailMode.UNREACHABLE))

    assert len(result.tasks) - len(result.not_created) == made
    assert [task.waits_for for task in result.not_created] == ["the old pod batch-a to finish terminating"][made:]
    assert remaining_old_pods(result) == ["batch-a"]
