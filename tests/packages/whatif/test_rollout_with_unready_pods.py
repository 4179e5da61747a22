"""Old pods that are not ready, or pending, in a rolling update."""

from typing import Any

import pytest

from kschedctl.simulation.modes import RolloutMode
from kschedctl.whatif.changes.changes import Scale
from kschedctl.whatif.simulate import SimulationResult
from tests.support.whatif import (
    OTHER,
    Data,
    controlled,
    node,
    owned_replica_set,
    placements,
    pod,
    remaining_old_pods,
    replica,
    roll,
    run,
    workload,
)

NOT_READY = {"conditions": [{"type": "Ready", "status": "False"}]}


def unready(item: Data) -> Data:
    item["status"] |= NOT_READY
    return item


def old(count: int, *pods: Data) -> list[Data]:
    before = workload("Deployment", "web", count, **OTHER)
    return [before, owned_replica_set("web-abc", before), *pods]


def web(replicas: int, cpu: str = "1", **update: Any) -> Data:
    return workload("Deployment", "web", replicas, cpu=cpu, strategy={"rollingUpdate": update})


def made(found: SimulationResult) -> int:
    return sum(task.placed for task in found.tasks)


def test_rollout_completes_despite_an_unready_old_pod():
    pods = [replica("web-abc-a", "n1", cpu="1"), unready(replica("web-abc-b", "n1", cpu="1"))]
    done, _ = roll([node("n1", cpu="2"), *old(2, *pods)], web(2, maxSurge=0, maxUnavailable=1))

    assert (done.updated, done.old, done.stuck) == (2, 0, "")

    none, _ = roll([node("n1", cpu="3"), *old(2, *pods)], web(2, maxSurge=1, maxUnavailable=0))
    assert (none.updated, none.old, none.stuck) == (2, 0, "")


def test_unready_old_pods_do_not_count_as_available():
    pods = [
        replica("web-abc-a", "n1", cpu="1"),
        replica("web-abc-b", "n1", cpu="1"),
        unready(replica("web-abc-c", "n1", cpu="1")),
        unready(replica("web-abc-d", "n1", cpu="1")),
    ]
    # The new pods are too big. One of four may be unavailable, so the two unready pods cannot both be
    # deleted, and the ready pods stay.
    done, result = roll([node("n1", cpu="4"), *old(4, *pods)], web(4, cpu="3", maxSurge=0, maxUnavailable=1))

    assert (done.updated, done.old) == (0, 3)
    assert remaining_old_pods(result) == ["web-abc-a", "web-abc-b", "web-abc-d"]
    assert "Insufficient cpu" in done.stuck


def test_pending_old_pods_are_replaced_instead_of_scheduled():
    pods = [replica("web-abc-a", "n1", cpu="1"), replica("web-abc-b", cpu="1")]
    done, result = roll([node("n1", cpu="3"), *old(2, *pods)], web(2, maxSurge=1, maxUnavailable=0))

    assert (done.updated, done.old, done.stuck) == (2, 0, "")
    assert all(task.name.startswith("default/web-") and "abc" not in task.name for task in result.tasks)


def test_terminating_old_pods_do_not_count_toward_max_surge():
    pods = [replica("web-abc-a", "n1", cpu="1"), replica("web-abc-b", "n1", cpu="1", terminating=True)]
    done, result = roll([node("n1", cpu="2"), *old(1, *pods)], web(1, maxSurge=1, maxUnavailable=0))

    assert (done.updated, done.old, done.stuck) == (1, 0, "")
    assert remaining_old_pods(result) == []


def daemon_set_pod(on: str, bound: bool = True) -> Data:
    pinned = {
        "nodeAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": {
                "nodeSelectorTerms": [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": [on]}]}]
            }
        }
    }
    return pod(f"agent-{on}", on if bound else "", cpu="1", owner=controlled("DaemonSet", "agent"), affinity=pinned)


def agents(kind: str = "RollingUpdate", cpu: str = "1") -> Data:
    return workload("DaemonSet", "agent", cpu=cpu, updateStrategy={"type": kind})


NODES = [node(name, cpu="1") for name in ("n1", "n2", "n3")]


def test_unready_daemon_set_pods_are_replaced_all_at_once():
    daemons = [daemon_set_pod("n1"), unready(daemon_set_pod("n2")), unready(daemon_set_pod("n3"))]
    done, _ = roll([*NODES, workload("DaemonSet", "agent", **OTHER), *daemons], agents())

    assert (done.steps, done.updated, done.old) == (2, 3, 0)


def test_pending_old_daemon_set_pod_is_replaced():
    daemons = [daemon_set_pod("n1"), daemon_set_pod("n2"), daemon_set_pod("n3", bound=False)]
    done, result = roll([*NODES, workload("DaemonSet", "agent", **OTHER), *daemons], agents())

    assert (done.updated, done.old, done.stuck) == (3, 0, "")
    assert "agent-n3" not in placements(result)


def test_pending_old_daemon_set_pod_is_scheduled_with_on_delete():
    daemons = [daemon_set_pod("n1"), daemon_set_pod("n2"), daemon_set_pod("n3", bound=False)]
    done, result = roll([*NODES, workload("DaemonSet", "agent", **OTHER), *daemons], agents("OnDelete"))

    assert (done.updated, done.old) == (0, 3)
    assert placements(result) == {"agent-n3": "n3"}


def stateful_set_pod(ordinal: int, on: str = "n1", cpu: str = "1") -> Data:
    return pod(f"db-{ordinal}", on, cpu=cpu, owner=controlled("StatefulSet", "db"))


def db(policy: str, **spec: Any) -> Data:
    return workload("StatefulSet", "db", 3, podManagementPolicy=policy, **spec)


def test_unready_replica_blocks_an_ordered_ready_update():
    members = [stateful_set_pod(0), unready(stateful_set_pod(1)), stateful_set_pod(2)]
    done, result = roll([node("n1", cpu="3"), db("", **OTHER), *members], db(""))

    assert (done.updated, done.old) == (0, 3)
    assert done.stuck == "pod default/db-1 is not ready, and OrderedReady waits for it"
    assert remaining_old_pods(result) == ["db-0", "db-1", "db-2"]


def test_first_unready_replica_is_reported():
    members = [
        stateful_set_pod(0),
        unready(stateful_set_pod(1)),
        unready(stateful_set_pod(2)),
        unready(stateful_set_pod(3)),
    ]
    done, _ = roll([node("n1", cpu="4"), workload("StatefulSet", "db", 4, **OTHER), *members], db(""))

    assert done.stuck.startswith("pod default/db-1 is not ready")


@pytest.mark.parametrize(
    "strategy", [{"type": "OnDelete"}, {"type": "RollingUpdate", "rollingUpdate": {"partition": 3}}]
)
def test_unready_replica_does_not_block_if_nothing_needs_updating(strategy):
    members = [stateful_set_pod(0), unready(stateful_set_pod(1)), stateful_set_pod(2)]
    release = db("", updateStrategy=strategy)
    done, _ = roll([node("n1", cpu="3"), db("", **OTHER), *members], release)

    assert (done.updated, done.old, done.stuck) == (0, 3, "")
    assert done.kept_reason


def test_unready_replica_is_replaced_with_parallel_pod_management():
    members = [stateful_set_pod(0), unready(stateful_set_pod(1)), stateful_set_pod(2)]
    done, _ = roll([node("n1", cpu="3"), db("Parallel", **OTHER), *members], db("Parallel"))

    assert (done.updated, done.old, done.stuck) == (3, 0, "")


@pytest.mark.parametrize(
    ("policy", "updated", "placed"),
    [
        pytest.param("OrderedReady", 0, {"db-2": None}, id="waited for"),
        pytest.param("Parallel", 3, {"db-0": "n1", "db-1": "n1", "db-2": "n1"}, id="replaced"),
    ],
)
def test_unschedulable_replica_blocks_ordered_ready_but_not_parallel(policy, updated, placed):
    members = [stateful_set_pod(0), stateful_set_pod(1), stateful_set_pod(2, on="", cpu="9")]
    done, result = roll([node("n1", cpu="3"), db(policy, **OTHER), *members], db(policy))

    assert done.updated == updated
    assert bool(done.stuck) is not bool(updated)
    assert placements(result) == placed


def test_pending_replica_that_fits_is_updated_in_ordinal_order():
    members = [stateful_set_pod(0), stateful_set_pod(1), stateful_set_pod(2, on="")]
    result = run([node("n1", cpu="3"), db("", **OTHER), *members], manifests=[db("")], rollout=RolloutMode.ROLLING)

    assert [t.name.removeprefix("default/") for t in result.tasks] == ["db-2", "db-1", "db-0"]
    (done,) = result.rollouts
    assert (done.updated, done.old, done.stuck) == (3, 0, "")


def test_scale_down_deletes_unready_pods_first():
    pods = [replica("web-abc-a", "n1"), replica("web-abc-b", "n1"), unready(replica("web-abc-c", "n1"))]
    result = run([node("n1"), *old(3, *pods)], Scale("deployment/web", 2))

    assert remaining_old_pods(result) == ["web-abc-a", "web-abc-b"]
