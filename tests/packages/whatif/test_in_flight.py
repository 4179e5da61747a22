"""Scheduling many pods while victims terminate, concurrent rollouts, and pod arrival order."""

import random
from collections import Counter

import pytest

from kschedctl.control_plane.scheduler.queue.event_log import EventType
from kschedctl.simulation.modes import EffectsModel, RolloutMode
from tests.support.builders import profile
from tests.support.random_clusters import random_objects, random_pod
from tests.support.whatif import node, owned_replica_set, placements, pod, replica, run, workload

SURGE = {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
IN_PLACE = {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}


@pytest.mark.parametrize(
    ("effects", "taken"),
    [
        pytest.param(EffectsModel.IN_FLIGHT, [1, 1, 1], id="victims still count for the next pod"),
        pytest.param(EffectsModel.IMMEDIATE, [2, 1], id="the room of all victims of a node is free"),
    ],
)
@pytest.mark.parametrize("grace", [0, 30])
def test_preemptors_use_more_nodes_while_victims_are_terminating(effects, taken, grace):
    nodes = [node(name, cpu="2") for name in "abc"]
    low = [
        replica(f"low-{name}{i}", name, cpu="1", priority=0, terminationGracePeriodSeconds=grace)
        for name in "abc"
        for i in (1, 2)
    ]
    high = workload("Deployment", "high", 3, pod={"priority": 100})
    result = run([*nodes, *low], manifests=[high], effects=effects)

    hits = Counter(eviction.node for eviction in result.evictions)
    assert sorted(hits.values(), reverse=True) == taken
    assert len(result.pending) == 3
    assert result.seconds == {EffectsModel.IN_FLIGHT: max(grace, 1), EffectsModel.IMMEDIATE: 0}[effects]
    assert bool(result.event_log) is (effects is EffectsModel.IN_FLIGHT)


def deployed(name: str, replicas: int, cpu: str = "2") -> list[dict]:
    before = workload("Deployment", name, replicas, cpu=cpu)
    pods = [replica(f"{name}-abc-{i}", "n", f"{name}-abc", cpu=cpu) for i in range(replicas)]
    return [before, owned_replica_set(f"{name}-abc", before), *pods]


@pytest.mark.parametrize("effects", EffectsModel)
@pytest.mark.parametrize("replicas", [1, 6])
def test_one_rollout_frees_capacity_for_the_surge_of_another(replicas, effects):
    cluster = [node("n", cpu=str(4 * replicas)), *deployed("a", replicas), *deployed("b", replicas)]
    release = [
        workload("Deployment", "a", replicas, strategy=SURGE),
        workload("Deployment", "b", replicas, strategy=IN_PLACE),
    ]
    result = run(cluster, manifests=release, rollout=RolloutMode.ROLLING, effects=effects)

    assert [(update.updated, update.old, update.stuck) for update in result.rollouts] == [(replicas, 0, "")] * 2
    assert result.pending == []


def test_stateful_set_rollout_frees_capacity_for_a_deployment_surge():
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db"}
    members = [
        workload("StatefulSet", "db", 2, cpu="2"),
        *(pod(f"db-{i}", "n", cpu="2", owner=owner) for i in (0, 1)),
    ]
    release = [workload("Deployment", "a", 2, strategy=SURGE), workload("StatefulSet", "db", 2)]
    result = run([node("n", cpu="8"), *deployed("a", 2), *members], manifests=release, rollout=RolloutMode.ROLLING)

    assert [(update.updated, update.old, update.stuck) for update in result.rollouts] == [(2, 0, "")] * 2


def test_two_rollouts_that_both_need_surge_capacity_are_stuck():
    cluster = [node("n", cpu="4"), *deployed("a", 1), *deployed("b", 1)]
    release = [workload("Deployment", name, 1, strategy=SURGE) for name in "ab"]
    result = run(cluster, manifests=release, rollout=RolloutMode.ROLLING)

    assert [(update.updated, update.old) for update in result.rollouts] == [(0, 1), (0, 1)]
    for update in result.rollouts:
        name = update.stuck.partition(":")[0]
        assert [task.placed for task in result.tasks if task.name == name] == [False]


def created(name: str, at: str, **parts: object) -> dict:
    data = pod(name, cpu="3", **parts)
    data["metadata"]["creationTimestamp"] = at
    return data


@pytest.mark.parametrize("effects", EffectsModel)
@pytest.mark.parametrize(
    ("late", "early", "first"),
    [
        pytest.param("2026-03-02T00:00:00Z", "2026-03-01T00:00:00Z", "b", id="the older pod"),
        pytest.param("2026-03-01T00:00:00Z", "2026-03-01T00:00:00Z", "a", id="of the same age the first one"),
    ],
)
def test_older_pending_pod_is_scheduled_first(late, early, first, effects):
    result = run([node("n", cpu="4"), created("a", late), created("b", early)], effects=effects)

    assert placements(result) == {"a": None, "b": None} | {first: "n"}


def test_higher_priority_pod_is_scheduled_before_an_older_pod():
    high = created("high", "2026-03-02T00:00:00Z", priority=10)
    result = run([node("n", cpu="4"), high, created("old", "2026-03-01T00:00:00Z")])

    assert placements(result) == {"high": "n", "old": None}


def test_pods_from_manifests_are_scheduled_in_file_order():
    result = run([node("n", cpu="4")], manifests=[pod("b", cpu="3"), pod("a", cpu="3")])

    assert placements(result) == {"b": "n", "a": None}


def test_pending_victim_message_reflects_the_final_cluster_state():
    low = replica("low", "n", cpu="2", priority=0)
    result = run([node("n", cpu="2"), low, pod("high", cpu="2", priority=9)])

    (waits,) = result.pending
    assert waits.message.startswith("0/1 nodes are available: 1 Insufficient cpu.")
    assert [event.event_type for event in result.event_log if event.pod == "default/low"] == [
        EventType.PREEMPTED,
        EventType.GONE,
    ]


def test_already_terminating_pod_keeps_using_its_capacity():
    ending = pod("ending", "n", cpu="2", terminating=True)
    result = run([node("n", cpu="2"), ending, pod("waits", cpu="2")])

    assert placements(result) == {"waits": None}


def test_already_terminating_pod_is_removed_for_a_preemptor():
    ending = pod("ending", "n", cpu="2", priority=0, terminating=True)
    result = run([node("n", cpu="2"), ending, pod("high", cpu="2", priority=9)])

    assert placements(result) == {"high": "n"}


@pytest.mark.parametrize(
    ("effects", "gates", "notes"),
    [
        pytest.param(EffectsModel.IN_FLIGHT, {}, 1, id="on"),
        pytest.param(EffectsModel.IN_FLIGHT, {"OpportunisticBatching": False}, 0, id="off"),
        pytest.param(EffectsModel.IMMEDIATE, {}, 0, id="without a queue"),
    ],
)
def test_opportunistic_batching_is_noted_when_pods_reuse_scores(effects, gates, notes):
    config = profile("PodTopologySpread", {"defaultingType": "List"})
    nodes = [node(name) for name in "abc"]
    result = run(nodes, manifests=[workload("Deployment", "web", 3)], config=config, gates=gates, effects=effects)
    reported = [note for note in result.notes if "OpportunisticBatching" in note]
    assert len(reported) == notes
    assert all(note.startswith("2 pods reused the scores of an equivalent pod") for note in reported)


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(6))
def test_in_flight_and_immediate_effects_agree_without_preemption(seed):
    rng = random.Random(seed)
    cluster = list(random_objects(rng, 6))
    kinds = [random_pod(rng, "") for _ in range(5)]
    for i in range(24):
        kind = rng.choice(kinds)
        spec = kind["spec"] | {"priority": rng.choice((0, 0, 50))}
        cluster.append(kind | {"metadata": kind["metadata"] | {"name": f"p{i:02}"}, "spec": spec})
    first, other = (run(cluster, effects=effects, preemption=False) for effects in EffectsModel)

    assert placements(first) == placements(other)
    assert any(placements(first).values())
