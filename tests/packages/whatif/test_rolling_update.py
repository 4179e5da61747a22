"""Rolling updates, step by step."""

import pytest

from kschedctl.simulation.modes import RolloutMode
from kschedctl.whatif.simulate import SimulationResult
from tests.support.whatif import (
    OTHER,
    Data,
    controlled,
    node,
    nodes_of,
    owned_replica_set,
    placements,
    pod,
    remaining_old_pods,
    replica,
    roll,
    run,
    workload,
)


def deployment(replicas: int, cpu: str = "1", **update) -> Data:
    strategy = {"strategy": {"rollingUpdate": update}} if update else {}
    return workload("Deployment", "web", replicas, cpu=cpu, **strategy)


def running(count: int, on: str = "n1", cpu: str = "1", **spec) -> list[Data]:
    old = workload("Deployment", "web", count, **(spec or OTHER))
    pods = [replica(f"web-abc-{i}", on, cpu=cpu) for i in range(count)]
    return [old, owned_replica_set("web-abc", old), *pods]


@pytest.mark.parametrize(
    ("update", "steps"),
    [
        pytest.param({"maxSurge": 1, "maxUnavailable": 0}, 5, id="one at a time, on top"),
        pytest.param({"maxSurge": 0, "maxUnavailable": 1}, 4, id="one at a time, in place"),
        pytest.param({"maxSurge": "50%", "maxUnavailable": 0}, 3, id="two at a time"),
        pytest.param({"maxSurge": "100%", "maxUnavailable": 0}, 2, id="all at once, on top"),
        pytest.param({"maxSurge": 0, "maxUnavailable": 0}, 4, id="both none means one in place"),
    ],
)
def test_rollout_steps_follow_max_surge_and_max_unavailable(update, steps):
    done, result = roll([node("n1", cpu="10"), *running(4)], deployment(4, **update))

    assert (done.updated, done.old, done.stuck) == (4, 0, "")
    assert done.steps == steps
    assert remaining_old_pods(result) == []


def test_rollout_is_stuck_without_capacity_for_the_surge_pod():
    cluster = [node("n1", cpu="4"), *running(4)]
    done, result = roll(cluster, deployment(4, maxSurge=1, maxUnavailable=0))

    assert (done.updated, done.old) == (0, 4)
    assert done.stuck.startswith("default/web-")
    assert "Insufficient cpu" in done.stuck
    assert len(remaining_old_pods(result)) == 4
    assert len(result.pending) == 1

    in_place, _ = roll(cluster, deployment(4, maxSurge=0, maxUnavailable=1))
    assert (in_place.updated, in_place.stuck) == (4, "")


def test_rollout_to_larger_pods_gets_stuck_partway():
    done, result = roll([node("n1", cpu="5"), *running(4)], deployment(4, cpu="2", maxSurge=0, maxUnavailable=1))

    # 3 old pods and 1 new 2-CPU pod use 5 CPUs. The next new pod needs 2, but an old pod frees only 1.
    assert (done.updated, done.old) == (1, 2)
    assert "Insufficient cpu" in done.stuck
    assert len(remaining_old_pods(result)) == 2


def test_rollout_with_scale_up_is_stuck_if_not_all_replicas_fit():
    done, result = roll([node("n1", cpu="3"), *running(2)], deployment(4, maxSurge=0, maxUnavailable=0))

    assert done.stuck
    assert len(remaining_old_pods(result)) + done.updated <= 3


def test_rollout_completes_when_new_pods_preempt_old_ones():
    release = workload("Deployment", "web", 3, cpu="1", pod={"priority": 100})
    done, result = roll([node("n1", cpu="3"), *running(3)], release)

    assert (done.updated, done.old, done.stuck) == (3, 0, "")
    assert [eviction.successor for eviction in result.evictions] == [None] * len(result.evictions)
    assert result.evictions
    assert result.pending == []


def test_stateful_set_replica_preempted_by_its_rollout_is_replaced_once():
    release = workload("StatefulSet", "db", 3, cpu="2", pod={"priority": 100})
    done, result = roll([node("n1", cpu="6"), *members(3), pod("hog", "n1", cpu="3", priority=1000)], release)

    assert (done.updated, len(result.evictions)) == (1, 1)
    assert done.stuck.startswith("default/db-1: ")
    assert [task.name for task in result.tasks] == ["default/db-2", "default/db-1"]


def test_recreate_strategy_deletes_old_pods_first():
    release = workload("Deployment", "web", 4, strategy={"type": "Recreate"})
    done, _ = roll([node("n1", cpu="4"), *running(4)], release)

    assert (done.updated, done.old, done.stuck) == (4, 0, "")


def test_new_workload_is_created_without_a_rollout():
    result = run([node("n1")], manifests=[deployment(2)], rollout=RolloutMode.ROLLING)

    assert result.rollouts == []
    assert nodes_of(result, "Deployment/web") == ["n1", "n1"]


def stateful(replicas: int, cpu: str = "1", **rolling) -> Data:
    strategy = {"updateStrategy": {"rollingUpdate": rolling}} if rolling else {}
    return workload("StatefulSet", "db", replicas, cpu=cpu, **strategy)


def members(count: int, **spec) -> list[Data]:
    return [
        workload("StatefulSet", "db", count, **(spec or OTHER)),
        *(pod(f"db-{i}", "n1", cpu="1", owner=controlled("StatefulSet", "db")) for i in range(count)),
    ]


@pytest.mark.parametrize(("partition", "updated"), [(0, ["db-0", "db-1", "db-2"]), (2, ["db-2"]), (3, []), (9, [])])
def test_stateful_set_is_updated_only_down_to_its_partition(partition, updated):
    done, result = roll([node("n1", cpu="3"), *members(3)], stateful(3, partition=partition))

    assert done.stuck == ""
    assert sorted(name for name, on in placements(result).items() if on) == updated
    assert sorted(remaining_old_pods(result)) == sorted({"db-0", "db-1", "db-2"} - set(updated))


def test_stateful_set_rollout_stops_at_an_unschedulable_replica():
    done, result = roll([node("n1", cpu="3"), *members(3)], stateful(3, cpu="2"))

    assert (done.updated, done.old) == (0, 2)
    assert done.stuck.startswith("default/db-2: ")
    assert sorted(remaining_old_pods(result)) == ["db-0", "db-1"]


def test_stateful_set_scales_up_before_updating_old_replicas():
    done, result = roll([node("n1", cpu="3"), *members(2)], stateful(3))

    assert (done.updated, done.old, done.stuck) == (3, 0, "")
    assert [task.name for task in result.tasks] == ["default/db-2", "default/db-1", "default/db-0"]


def test_stateful_set_rollout_with_scale_down_leaves_no_old_replicas():
    done, result = roll([node("n1", cpu="3"), *members(3)], stateful(1))

    assert done.updated == 1
    assert remaining_old_pods(result) == []


SAME: Data = {"pod": {}}


def unrolled(cluster: list[Data], release: Data) -> SimulationResult:
    result = run([node("n1", cpu="20"), *cluster], manifests=[release], rollout=RolloutMode.ROLLING)
    assert result.rollouts == []
    return result


@pytest.mark.parametrize(("replicas", "new", "kept"), [(5, 1, 4), (4, 0, 4), (1, 0, 1), (0, 0, 0)])
def test_deployment_with_an_unchanged_template_only_scales(replicas, new, kept):
    result = unrolled(running(4, **SAME), deployment(replicas))

    assert len(result.tasks) == new
    assert len(remaining_old_pods(result)) == kept
    assert "Deployment/web: assuming no rollout" in " ".join(result.notes)


@pytest.mark.parametrize(("replicas", "new", "kept"), [(4, ["db-3"], ["db-0", "db-1", "db-2"]), (1, [], ["db-0"])])
def test_stateful_set_with_an_unchanged_template_only_scales(replicas, new, kept):
    result = unrolled(members(3, **SAME), stateful(replicas))

    assert sorted(placements(result)) == new
    assert remaining_old_pods(result) == kept


def test_unchanged_daemon_set_only_gets_its_missing_pods():
    daemon = pod("agent-n1", "n1", cpu="1", owner=controlled("DaemonSet", "agent"))
    result = unrolled([node("n2"), workload("DaemonSet", "agent"), daemon], workload("DaemonSet", "agent"))

    assert nodes_of(result, "DaemonSet/agent") == ["n2"]
    assert remaining_old_pods(result) == ["agent-n1"]


@pytest.mark.parametrize("kind", ["ReplicaSet", "ReplicationController"])
@pytest.mark.parametrize(("replicas", "new", "kept"), [(2, 0, 2), (3, 1, 2), (1, 0, 1)])
def test_replica_set_template_change_keeps_existing_pods(kind, replicas, new, kept):
    selector = {"selector": {"app": "r"}} if kind == "ReplicationController" else {}
    pods = [pod(f"r-{i}", "n1", cpu="1", owner=controlled(kind, "r")) for i in range(2)]
    result = unrolled([workload(kind, "r", 2, **selector), *pods], workload(kind, "r", replicas, cpu="2", **selector))

    assert len(result.tasks) == new
    assert len(remaining_old_pods(result)) == kept
    assert f"{kind}/r: no rollout" in " ".join(result.notes)
