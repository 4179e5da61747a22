"""Old pods that are pending, surplus, terminating or preempted before the rolling update reaches them."""

from typing import Any

import pytest

from kschedctl.reports.simulate.build import victim_report
from kschedctl.reports.simulate.sentences import replacement_outcome_text
from kschedctl.simulation.modes import RolloutMode
from kschedctl.whatif.changes.changes import Scale
from tests.support.whatif import (
    OTHER,
    Data,
    controlled,
    node,
    owned_replica_set,
    placements,
    pod,
    replica,
    run,
    workload,
)

DB = controlled("StatefulSet", "db")
HIGH = pod("high", cpu="1", priority=1000)


def db(replicas: int, **more: Any) -> Data:
    return workload("StatefulSet", "db", replicas, **more)


def stateful_set_pod(ordinal: int, on: str = "n1", **more: Any) -> Data:
    return pod(f"db-{ordinal}", on, cpu="1", owner=DB, priority=0, **more)


def test_pending_replica_scheduled_and_then_updated_counts_once():
    cluster = [node("n1", cpu="4"), db(2), stateful_set_pod(0), stateful_set_pod(1, "")]
    result = run(cluster, manifests=[db(2, **OTHER)], rollout=RolloutMode.ROLLING)

    assert sorted(placements(result).items()) == [("db-0", "n1"), ("db-1", "n1")]
    assert len(result.tasks) == 2
    assert [(u.updated, u.old, u.stuck) for u in result.rollouts] == [(2, 0, "")]


def test_surplus_pending_replica_is_deleted():
    cluster = [node("n1", cpu="2"), db(3), stateful_set_pod(0), stateful_set_pod(1), stateful_set_pod(2, "")]
    result = run(cluster, manifests=[db(2, **OTHER)], rollout=RolloutMode.ROLLING)

    assert placements(result) == {"db-0": "n1", "db-1": "n1"}
    assert result.pending == []


def test_deleted_surplus_replica_loses_its_nomination():
    cluster = [
        node("n1", cpu="2"),
        db(3),
        stateful_set_pod(0),
        stateful_set_pod(1),
        stateful_set_pod(2, "", nominated="n1"),
    ]
    result = run(cluster, manifests=[db(2, **OTHER)], rollout=RolloutMode.ROLLING)

    assert not any(result.session.cluster.nominations.values())


def test_replica_preempted_mid_rollout_is_recreated_only_by_the_rollout():
    cluster = [node("n1", cpu="2"), db(2), stateful_set_pod(0), stateful_set_pod(1)]
    both = pod("high", cpu="2", priority=1000)
    result = run(cluster, manifests=[db(2, **OTHER), both], rollout=RolloutMode.ROLLING)

    (lost,) = result.evictions  # the controller had already deleted db-1
    assert placements(result) == {"high": "n1", "db-1": None, "db-0": None}
    assert lost.victim == "default/db-0"
    assert lost.successor is None
    assert replacement_outcome_text(victim_report(lost)) == "created by the rollout"


@pytest.mark.parametrize(
    "kept",
    [
        {"updateStrategy": {"type": "OnDelete"}},
        {"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 5}}},
    ],
)
def test_preempted_replica_excluded_from_the_update_is_recreated(kept: Data):
    cluster = [node("n1", cpu="2"), node("n2", cpu="1"), db(2), stateful_set_pod(0), stateful_set_pod(1)]
    result = run(
        cluster,
        manifests=[
            db(2, **OTHER, **kept),
            HIGH | {"spec": HIGH["spec"] | {"nodeSelector": {"kubernetes.io/hostname": "n1"}}},
        ],
        rollout=RolloutMode.ROLLING,
    )

    (lost,) = result.evictions
    assert lost.successor is not None
    assert lost.successor.node == "n2"


def test_old_pod_preempted_mid_rollout_is_recreated_by_its_replica_set():
    before = workload("Deployment", "web", 2, **OTHER)
    old = [replica(f"web-abc-{x}", "n1", cpu="1", priority=0) for x in "ab"]
    cluster = [node("n1", cpu="2"), before, owned_replica_set("web-abc", before), *old]
    result = run(cluster, manifests=[workload("Deployment", "web", 2), HIGH], rollout=RolloutMode.ROLLING)

    (lost,) = result.evictions
    assert lost.successor is not None
    assert lost.successor.pending
    (update,) = result.rollouts
    assert (update.updated, update.old) == (0, 2)
    assert len([task for task in result.tasks if task.pending]) == 2


def test_recreated_old_pod_can_be_scheduled_on_another_node():
    before = workload("Deployment", "low", 2)
    old = [replica(f"low-abc-{x}", "a", "low-abc", cpu="1", priority=0) for x in "ab"]
    cluster = [node("a", cpu="4"), node("b", cpu="4"), before, owned_replica_set("low-abc", before), *old]
    release = workload(
        "Deployment", "low", 2, cpu="8", strategy={"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
    )
    high = pod("hi", cpu="3", priority=1000, nodeSelector={"kubernetes.io/hostname": "a"})
    result = run(cluster, manifests=[release, high], rollout=RolloutMode.ROLLING)

    (lost,) = result.evictions
    assert lost.successor is not None
    assert lost.successor.node == "b"
    assert len(result.pending) == 1
    (update,) = result.rollouts
    assert (update.updated, update.old) == (0, 2)


def test_preempted_terminating_replica_blocks_higher_ordinals():
    cluster = [node("n1", cpu="1"), db(1), stateful_set_pod(0, terminating=True)]
    result = run(cluster, Scale("statefulset/db", 3), manifests=[HIGH])

    assert {t.pod.name: t.waits_for for t in result.tasks} == {
        "high": "",
        "db-0": "",
        "db-1": "db-0",
        "db-2": "db-0",
    }
    assert [t.pod.name for t in result.pending] == ["db-0"]


def test_running_job_continues_when_its_cron_job_is_reapplied():
    cron: Data = {
        "apiVersion": "batch/v1",
        "kind": "CronJob",
        "metadata": {"name": "nightly", "namespace": "default", "uid": "c"},
        "spec": {"schedule": "@daily", "jobTemplate": {"spec": workload("Job", "x")["spec"]}},
    }
    job = workload("Job", "nightly-1")
    job["metadata"]["ownerReferences"] = [
        {"apiVersion": "batch/v1", "kind": "CronJob", "name": "nightly", "uid": "c", "controller": True}
    ]
    running = pod("nightly-1-a", "n1", cpu="1", owner={"apiVersion": "batch/v1", "kind": "Job", "name": "nightly-1"})
    result = run([node("n1", cpu="4"), cron, job, running], manifests=[cron], rollout=RolloutMode.ROLLING)

    assert result.rollouts == []
    assert result.session.find("default", "nightly-1-a") is not None
    assert [task.node for task in result.tasks] == ["n1"]


def test_terminating_replica_is_replaced_once_it_is_gone():
    cluster = [node("n1", cpu="4"), db(2), stateful_set_pod(0), stateful_set_pod(1, terminating=True)]
    result = run(cluster, manifests=[db(2, **OTHER)], rollout=RolloutMode.ROLLING)

    assert placements(result) == {"db-1": "n1", "db-0": "n1"}
    assert [(u.updated, u.old, u.stuck) for u in result.rollouts] == [(2, 0, "")]
