"""Rolling updates of DaemonSets: `updateStrategy`."""

import pytest

from tests.support.whatif import OTHER, Data, controlled, node, nodes_of, pod, remaining_old_pods, roll, workload

NODES = ("n1", "n2", "n3", "n4")


def daemon_set_pod(on: str, **more) -> Data:
    return pod(f"agent-{on}", on, cpu="1", owner=controlled("DaemonSet", "agent"), **more)


def agents(cpu: str = "1", kind: str = "RollingUpdate", pod: Data | None = None, **update) -> Data:
    strategy = {"type": kind, **({"rollingUpdate": update} if update else {})}
    return workload("DaemonSet", "agent", cpu=cpu, updateStrategy=strategy, pod=pod or {})


def cluster(*nodes: Data, without: tuple[str, ...] = ()) -> list[Data]:
    """Build nodes that each run an old 1-CPU DaemonSet pod, except those in `without`."""
    there = [n["metadata"]["name"] for n in nodes if n["metadata"]["name"] not in without]
    return [*nodes, workload("DaemonSet", "agent", **OTHER), *(daemon_set_pod(name) for name in there)]


@pytest.mark.parametrize(
    ("update", "steps"),
    [
        pytest.param({}, 4, id="one by default"),
        pytest.param({"maxUnavailable": 2}, 2, id="two"),
        pytest.param({"maxUnavailable": "50%"}, 2, id="share"),
        pytest.param({"maxUnavailable": "30%"}, 2, id="share is rounded up"),
        pytest.param({"maxUnavailable": "100%"}, 1, id="all"),
        pytest.param({"maxUnavailable": 0, "maxSurge": 0}, 4, id="none means one"),
    ],
)
def test_max_unavailable_sets_how_many_nodes_update_at_once(update, steps):
    done, result = roll(cluster(*(node(n, cpu="1") for n in NODES)), agents(**update))

    assert (done.updated, done.old, done.stuck, done.kept_reason) == (4, 0, "", "")
    assert done.steps == steps
    assert remaining_old_pods(result) == []


@pytest.mark.parametrize(
    ("update", "steps"),
    [
        pytest.param({"maxUnavailable": 0, "maxSurge": 1}, 5, id="one"),
        pytest.param({"maxUnavailable": 0, "maxSurge": "30%"}, 3, id="share is rounded up"),
        pytest.param({"maxUnavailable": 0, "maxSurge": "100%"}, 2, id="all"),
    ],
)
def test_max_surge_starts_new_pods_alongside_the_old_ones(update, steps):
    done, result = roll(cluster(*(node(n, cpu="2") for n in NODES)), agents(**update))

    assert (done.updated, done.old, done.stuck) == (4, 0, "")
    assert done.steps == steps
    assert remaining_old_pods(result) == []


def test_surge_is_stuck_on_a_node_that_cannot_fit_both_pods():
    small = cluster(node("n1", cpu="1"), node("n2", cpu="2"), node("n3", cpu="2"))

    rollout, result = roll(small, agents(maxUnavailable=0, maxSurge=1))
    assert (rollout.updated, rollout.old) == (0, 3)
    assert "Insufficient cpu" in rollout.stuck
    assert remaining_old_pods(result) == ["agent-n1", "agent-n2", "agent-n3"]

    two, result = roll(small, agents(maxUnavailable=0, maxSurge=2))
    assert (two.updated, two.old) == (2, 1)
    assert remaining_old_pods(result) == ["agent-n1"]

    in_place, _ = roll(small, agents())
    assert (in_place.updated, in_place.stuck) == (3, "")


def test_unschedulable_new_pod_uses_up_max_unavailable():
    nodes = [node("n1", cpu="1"), node("n2", cpu="2"), node("n3", cpu="2")]

    rollout, result = roll(cluster(*nodes), agents(cpu="2"))
    assert (rollout.updated, rollout.old) == (0, 2)
    assert rollout.stuck.startswith("default/agent-")
    assert remaining_old_pods(result) == ["agent-n2", "agent-n3"]

    two, result = roll(cluster(*nodes), agents(cpu="2", maxUnavailable=2))
    assert (two.updated, two.old) == (2, 0)
    assert "Insufficient cpu" in two.stuck
    assert remaining_old_pods(result) == []


def test_node_whose_pod_can_never_start_counts_as_unavailable():
    nodes = [node("n1", cpu="1"), node("n2", cpu="2")]
    full = [*cluster(*nodes, without=("n1",)), pod("full", "n1", cpu="1")]
    done, _ = roll(full, agents())

    assert (done.updated, done.old) == (0, 1)
    assert "Insufficient cpu" in done.stuck


def test_on_delete_replaces_no_pods_but_starts_missing_ones():
    done, result = roll(cluster(node("n1"), node("n2"), node("n3"), without=("n3",)), agents(kind="OnDelete", cpu="2"))

    assert (done.steps, done.updated, done.old, done.stuck) == (0, 1, 2, "")
    assert done.kept_reason.startswith("OnDelete")
    assert remaining_old_pods(result) == ["agent-n1", "agent-n2"]
    assert nodes_of(result, "DaemonSet/agent") == ["n3"]


@pytest.mark.parametrize(
    ("effect", "kind", "kept"),
    [
        pytest.param("NoSchedule", "RollingUpdate", [], id="not started anew"),
        pytest.param("NoSchedule", "OnDelete", ["agent-n1"], id="goes on"),
        pytest.param("NoExecute", "OnDelete", [], id="ended"),
    ],
)
def test_pod_on_a_tainted_node_is_not_recreated_by_the_rollout(effect, kind, kept):
    tainted = node("n1", taints=[f"k=v:{effect}"])
    done, result = roll(cluster(tainted), agents(kind=kind))

    assert (done.updated, done.stuck) == (0, "")
    assert remaining_old_pods(result) == kept


def test_pod_is_deleted_if_the_new_template_excludes_its_node():
    done, result = roll(
        cluster(node("n1", labels={"gpu": "true"}), node("n2")),
        agents(kind="OnDelete", pod={"nodeSelector": {"gpu": "true"}}),
    )

    assert (done.updated, done.old) == (0, 1)
    assert remaining_old_pods(result) == ["agent-n1"]


def test_old_pods_preempted_by_new_ones_are_not_recreated():
    done, result = roll(
        cluster(node("n1", cpu="1"), node("n2", cpu="1")),
        agents(maxUnavailable=0, maxSurge=2, pod={"priority": 100}),
    )

    assert (done.updated, done.old, done.stuck) == (2, 0, "")
    assert [eviction.successor for eviction in result.evictions] == [None, None]
