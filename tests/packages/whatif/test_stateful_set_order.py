"""StatefulSet replicas are created one at a time, unless `podManagementPolicy` is `Parallel`."""

from typing import Any

import pytest

from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.objects.node import Taint
from kschedctl.simulation.modes import FailMode, RolloutMode
from kschedctl.whatif.changes.changes import DrainNodes, FailDomain, Scale, TaintNodes
from kschedctl.whatif.simulate import SimulationResult
from tests.support.whatif import OTHER, Data, controlled, node, placements, pod, roll, run, workload

DB = controlled("StatefulSet", "db")
ZONE = "topology.kubernetes.io/zone"
NOT_READY = {"conditions": [{"type": "Ready", "status": "False"}]}


def db(replicas: int, cpu: str = "1", **spec: Any) -> Data:
    return workload("StatefulSet", "db", replicas, cpu=cpu, **spec)


def stateful_set_pod(ordinal: int, on: str = "n1", cpu: str = "1", status: Data | None = None, **more: Any) -> Data:
    made = pod(f"db-{ordinal}", on, cpu=cpu, owner=DB, **more)
    made["status"] |= status or {}
    return made


def states(found: SimulationResult) -> dict[str, str | None]:
    """Map each pod to its node, to what its creation waits for, or to None if it is pending."""
    return {t.pod.name: t.node or (f"waits for {t.waits_for}" if t.waits_for else None) for t in found.tasks}


def test_replicas_after_a_pending_replica_are_not_created():
    result = run([node("n1", cpu="2")], manifests=[db(5)])

    assert states(result) == {
        "db-0": "n1",
        "db-1": "n1",
        "db-2": None,
        "db-3": "waits for db-2",
        "db-4": "waits for db-2",
    }
    assert [t.pod.name for t in result.pending] == ["db-2"]
    assert [t.pod.name for t in result.not_created] == ["db-3", "db-4"]
    assert result.tasks[3].outcome is None
    assert result.tasks[3].unbound_reason == "not created: waits for db-2"


def test_parallel_pod_management_creates_all_replicas():
    result = run([node("n1", cpu="2")], manifests=[db(5, podManagementPolicy="Parallel")])

    assert [t.pod.name for t in result.pending] == ["db-2", "db-3", "db-4"]
    assert result.not_created == []


def test_next_replica_is_created_once_the_previous_one_is_scheduled():
    """db-0 is tried first, but its affinity makes it wait for the anchor. Until then, db-1 does not exist."""
    cluster = [
        node("n1", cpu="4", labels={"disk": "ssd"}),
        pod("anchor", cpu="1", nodeName=None, labels={"app": "anchor"}),
    ]
    near = {
        "podAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": [
                {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "anchor"}}}
            ]
        }
    }
    first = db(2, pod={"affinity": near, "priority": 100})
    result = run(cluster, manifests=[first])

    assert states(result) == {"anchor": "n1", "db-0": "n1", "db-1": "n1"}
    assert [(event.pod, event.event_type) for event in result.event_log if "/db-" in event.pod] == [
        ("default/db-0", "Queued"),
        ("default/db-0", "FailedScheduling"),
        ("default/db-0", "Queued"),
        ("default/db-0", "Scheduled"),
        ("default/db-1", "Queued"),
        ("default/db-1", "Scheduled"),
    ]


def test_existing_pending_replica_blocks_only_new_replicas():
    cluster = [node("n1", cpu="2"), db(2), stateful_set_pod(0, on="", cpu="5"), stateful_set_pod(1, on="")]
    result = run(cluster, Scale("statefulset/db", 4))

    assert states(result) == {
        "db-0": None,
        "db-1": "n1",
        "db-2": "waits for db-0",
        "db-3": "waits for db-0",
    }


@pytest.mark.parametrize(
    ("there", "waits_for"),
    [
        pytest.param(stateful_set_pod(0, status=NOT_READY), "db-0, which is not ready", id="not ready"),
        pytest.param(stateful_set_pod(0, status={"phase": "Pending"}), "db-0, which is not ready", id="starting"),
        pytest.param(stateful_set_pod(0, terminating=True), "db-0, which is terminating", id="terminating"),
    ],
)
def test_unready_or_terminating_replica_blocks_new_replicas(there, waits_for):
    result = run([node("n1"), db(2), there, stateful_set_pod(1)], Scale("sts/db", 3))

    assert states(result) == {"db-2": f"waits for {waits_for}"}
    assert result.pending == []


def test_ready_replicas_do_not_block_scale_up():
    ready = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    result = run([node("n1"), db(1), stateful_set_pod(0, status=ready)], Scale("sts/db", 2))

    assert states(result) == {"db-1": "n1"}


def test_evicted_replicas_are_recreated_in_ordinal_order():
    cluster = [
        node("n1"),
        node("n2", cpu="2"),
        db(3),
        *(stateful_set_pod(i, cpu="3" if i == 1 else "1") for i in range(3)),
    ]
    result = run(cluster, DrainNodes("n1"))

    assert states(result) == {"db-0": "n2", "db-1": None, "db-2": "waits for db-1"}


def test_unready_replica_stops_blocking_once_it_is_rescheduled():
    cluster = [node("n1"), node("n2"), db(2), stateful_set_pod(0, status=NOT_READY), stateful_set_pod(1)]
    result = run(cluster, DrainNodes("n1"))

    assert states(result) == {"db-0": "n2", "db-1": "n2"}


def test_replica_on_an_unreachable_node_blocks_higher_ordinals():
    cluster = [node("n1", "a"), node("n2", "b"), db(2), stateful_set_pod(0, "n1"), stateful_set_pod(1, "n2")]
    result = run(
        cluster,
        FailDomain(ZONE, "a", FailMode.UNREACHABLE),
        TaintNodes("n2", Taint(key="k", effect="NoExecute")),
    )

    assert states(result) == {
        "db-0": "waits for the old pod db-0 to finish terminating",
        "db-1": "waits for db-0, which is terminating",
    }


def test_created_replica_is_kept_when_a_lower_ordinal_is_preempted():
    cluster = [
        node("n1", cpu="2", labels={"disk": "ssd"}),
        stateful_set_pod(0, priority=0),
        pod("big", cpu="2", priority=100, nodeSelector={"disk": "ssd"}),
    ]
    result = run([*cluster, db(1)], Scale("sts/db", 2))

    assert states(result) == {"big": "n1", "db-1": None, "db-0": None}


def test_replicas_are_unordered_if_the_stateful_set_is_not_in_the_input():
    result = run(
        [node("n1"), node("n2", cpu="1"), stateful_set_pod(0, cpu="3"), stateful_set_pod(1)], DrainNodes("n1")
    )

    assert states(result) == {"db-0": None, "db-1": "n2"}


def test_replica_rejected_by_admission_blocks_higher_ordinals():
    result = run([node("n1")], manifests=[db(3, pod={"priorityClassName": "unknown"})])

    assert result.tasks[0].outcome is Outcome.INVALID
    assert [t.pod.name for t in result.not_created] == ["db-1", "db-2"]


def test_replica_numbering_starts_at_ordinals_start():
    result = run([node("n1", cpu="1")], manifests=[db(3, ordinals={"start": 9})])

    assert states(result) == {"db-9": "n1", "db-10": None, "db-11": "waits for db-10"}


def test_rolling_update_is_stuck_on_an_unschedulable_new_replica():
    old = [node("n1", cpu="2"), workload("StatefulSet", "db", 1, **OTHER), stateful_set_pod(0)]
    done, result = roll(old, db(4))

    assert states(result) == {"db-1": "n1", "db-2": None, "db-3": "waits for db-2"}
    assert (done.updated, done.old) == (1, 1)
    assert done.stuck.startswith("default/db-2: 0/1 nodes are available")


def test_parallel_rolling_update_creates_all_missing_replicas():
    old = [
        node("n1", cpu="2"),
        workload("StatefulSet", "db", 1, podManagementPolicy="Parallel", **OTHER),
        stateful_set_pod(0),
    ]
    result = run(old, manifests=[db(4, podManagementPolicy="Parallel")], rollout=RolloutMode.ROLLING)

    assert placements(result) == {"db-1": "n1", "db-2": None, "db-3": None}
    assert result.not_created == []
