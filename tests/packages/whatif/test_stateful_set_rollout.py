"""Rolling updates of StatefulSets: which template each replica gets, and which replicas are kept."""

from typing import Any

import pytest

from kschedctl.simulation.modes import RolloutMode
from kschedctl.whatif.simulate import SimulationResult
from tests.support.whatif import (
    OTHER,
    Data,
    controlled,
    node,
    placements,
    pod,
    remaining_old_pods,
    roll,
    run,
    workload,
)

NODES = [node("n1", cpu="20")]


def stateful(replicas: int, kind: str = "RollingUpdate", start: int = 0, **rolling: Any) -> Data:
    """Build the new revision, which requests 2 CPUs."""
    more: Data = {"updateStrategy": {"type": kind, **({"rollingUpdate": rolling} if rolling else {})}}
    if start:
        more["ordinals"] = {"start": start}
    return workload("StatefulSet", "db", replicas, cpu="2", **more)


def stateful_set_pod(ordinal: int) -> Data:
    return pod(f"db-{ordinal}", "n1", cpu="1", owner=controlled("StatefulSet", "db"))


def before(replicas: int, *there: int) -> list[Data]:
    """Build the old revision, which requests 1 CPU, and its replicas with the ordinals in `there`."""
    return [*NODES, workload("StatefulSet", "db", replicas, **OTHER), *(stateful_set_pod(i) for i in there)]


def revisions(found: SimulationResult) -> dict[str, str]:
    """Map each created replica to its revision, "old" or "new"."""
    cpu = {task.pod.name: task.pod.spec.containers[0].resources.requests["cpu"] for task in found.tasks}
    return {name: "new" if str(amount) == "2" else "old" for name, amount in cpu.items()}


@pytest.mark.parametrize(
    ("there", "release", "made", "kept"),
    [
        pytest.param((1, 2), stateful(3, partition=2), {"db-0": "old", "db-2": "new"}, "below partition 2"),
        pytest.param((0,), stateful(3, partition=2), {"db-1": "old", "db-2": "new"}, "below partition 2"),
        pytest.param((0, 1), stateful(4, partition=9), {"db-2": "old", "db-3": "old"}, "below partition 9"),
        pytest.param((0, 1), stateful(4, partition=0), dict.fromkeys(("db-0", "db-1", "db-2", "db-3"), "new"), ""),
        pytest.param((1, 2), stateful(3, "OnDelete"), {"db-0": "new"}, "OnDelete: they keep running"),
        pytest.param((5, 7), stateful(3, start=5, partition=1), {"db-6": "new", "db-7": "new"}, "below partition 1"),
        pytest.param((6, 7), stateful(3, start=5, partition=1), {"db-5": "old", "db-6": "new", "db-7": "new"}, ""),
    ],
)
def test_missing_replicas_below_the_partition_use_the_old_template(there, release, made, kept):
    done, result = roll(before(3, *there), release)

    assert revisions(result) == made
    assert (done.updated, done.stuck) == (len(made), "")
    assert done.kept_reason.startswith(kept)
    assert bool(done.kept_reason) == bool(kept) == bool(done.old)
    assert done.old == len(remaining_old_pods(result)) == len({f"db-{i}" for i in there} - made.keys())


def test_partition_applies_even_if_no_replica_exists():
    result = run(before(3), manifests=[stateful(3, partition=2)], rollout=RolloutMode.ROLLING)

    assert revisions(result) == {"db-0": "old", "db-1": "old", "db-2": "new"}


def test_all_replicas_use_the_new_template_if_the_old_one_is_unknown():
    _, result = roll([*NODES, stateful_set_pod(1)], stateful(2, partition=1))

    assert revisions(result) == {"db-0": "new", "db-1": "new"}


@pytest.mark.parametrize("release", [stateful(1, partition=5), stateful(1, "OnDelete")])
def test_surplus_replicas_are_deleted_despite_partition_or_on_delete(release):
    done, result = roll(before(3, 0, 1, 2), release)

    assert (done.updated, done.old) == (0, 1)
    assert remaining_old_pods(result) == ["db-0"]
    assert placements(result) == {}


def test_stuck_update_reports_the_blocking_replica_not_the_partition():
    full = [node("n1", cpu="3"), *before(3, 0, 1, 2)[1:]]
    done, _ = roll(full, stateful(3, partition=1))

    assert (done.updated, done.old, done.kept_reason) == (0, 2, "")
    assert done.stuck.startswith("default/db-2: ")
