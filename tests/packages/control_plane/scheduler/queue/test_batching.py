"""OpportunisticBatching: a pod reuses the scores of the equivalent pod before it."""

import pytest

from kschedctl.control_plane.scheduler.framework.versions import get_version
from tests.support.builders import node, pod, profile
from tests.support.timed_runs import ScriptedRun

PACKED = profile(
    "NodeResourcesFit",
    {"scoringStrategy": {"type": "MostAllocated", "resources": [{"name": "cpu", "weight": 1}]}},
    plugins={"multiPoint": {"disabled": [{"name": "PodTopologySpread"}]}},
)
"""The smallest node scores highest, and default topology spreading is disabled."""


def batch_pod(name, cpu="1", **parts):
    return pod(name, cpu=cpu, **parts)


def story(*more, size="1", version="1.36", gates=None):
    """Schedule the first pod on `a`, ahead of `b` and `c`, then add the node `new`, which outscores those two."""
    nodes = [node(name, cpu=cpu) for name, cpu in {"a": size, "b": "4", "c": "8"}.items()]
    result = ScriptedRun(nodes, *more, config=PACKED, version=get_version(version), gates=gates)
    return result.create(0, batch_pod("first")).create(5, node("new", cpu="1"))


@pytest.mark.parametrize(
    ("version", "gates", "where"),
    [
        pytest.param("1.34", None, "new", id="1.34 has none"),
        pytest.param("1.35", None, "b", id="1.35"),
        pytest.param("1.36", None, "b", id="1.36"),
        pytest.param("1.37", None, "b", id="1.37"),
        pytest.param("1.36", {"OpportunisticBatching": False}, "new", id="switched off"),
    ],
)
def test_batched_pod_uses_the_cached_runner_up_despite_a_better_node(version, gates, where):
    result = story(version=version, gates=gates).create(10, batch_pod("second")).play()
    assert (result.nodes["first"], result.nodes["second"]) == ("a", where)


@pytest.mark.parametrize(
    ("parts", "alike"),
    [
        pytest.param({"priority": 7}, True, id="priority"),
        pytest.param({"terminationGracePeriodSeconds": 5}, True, id="grace"),
        pytest.param({"volumes": [{"name": "v", "configMap": {"name": "x"}}]}, True, id="a ConfigMap"),
        pytest.param({"volumes": [{"name": "v", "secret": {"secretName": "x"}}]}, True, id="a Secret"),
        pytest.param({"volumes": [{"name": "v", "emptyDir": {}}]}, False, id="another volume"),
        pytest.param({"labels": {"app": "x"}}, False, id="labels"),
        pytest.param({"tolerations": [{"key": "k", "operator": "Exists"}]}, False, id="tolerations"),
        pytest.param({"nodeSelector": {"kubernetes.io/os": "linux"}}, False, id="node selector"),
        pytest.param({"cpu": "500m"}, False, id="requests"),
    ],
)
def test_pods_are_batched_only_if_scheduling_fields_match(parts, alike):
    result = story()
    result.change(6, "Node", "new", {"metadata.labels": {"kubernetes.io/os": "linux"}})
    result.create(10, batch_pod("second", **parts)).play()
    assert result.nodes["second"] == ("b" if alike else "new")


@pytest.mark.parametrize(
    ("version", "where"), [pytest.param("1.36", "new", id="1.36"), pytest.param("1.37", "a", id="1.37")]
)
def test_node_with_capacity_left_ends_the_batch_before_1_37(version, where):
    """Through 1.36, the cycle starts over. Later versions rescore the node and rank it among the cached nodes."""
    result = story(size="3", version=version).create(10, batch_pod("second")).play()
    assert (result.nodes["first"], result.nodes["second"]) == ("a", where)


def test_unschedulable_pod_in_between_ends_the_batch():
    result = story().create(7, batch_pod("large", cpu="99")).create(10, batch_pod("second")).play()
    assert result.nodes == {"first": "a", "large": "", "second": "new"}


def test_deleting_the_last_chosen_node_ends_the_batch():
    result = story().delete(6, "Node", "a").create(10, batch_pod("second")).play()
    assert result.nodes["second"] == "new"


def test_batch_hint_for_an_infeasible_node_is_ignored():
    result = story().change(6, "Node", "b", {"spec.unschedulable": True}).create(10, batch_pod("second")).play()
    assert result.nodes["second"] == "new"


def test_batch_hint_does_not_delay_preemption_like_a_nomination():
    """If the hint were a nomination, the preemptor would have to wait for the victim terminating on that node."""
    nodes = [node(name, cpu=cpu) for name, cpu in {"a": "1", "b": "4", "c": "8"}.items()]
    low = [pod(f"low-{on}", on=on, cpu=cpu, priority=0) for on, cpu in {"b": "2", "c": "4"}.items()]
    result = ScriptedRun(nodes, low, config=PACKED).create(0, batch_pod("first", priority=9))
    result.create(6, pod("full-b", on="b", cpu="2", priority=9), pod("full-c", on="c", cpu="4", priority=9))
    preempted = {"type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler"}
    result.change(6, "Pod", "low-b", {"status.conditions": [preempted]})
    result.delete(7, "Pod", "low-b").create(8, batch_pod("second", priority=5)).play(20)
    assert result.nodes["first"] == "a"
    assert [line for line in result.of("second") if "Nominated" in line] == ["8 Nominated b"]


def test_batched_pods_each_take_the_next_cached_node():
    nodes = [node(name, cpu="1") for name in "abcd"]
    result = ScriptedRun(nodes, config=PACKED).create(0, *(batch_pod(f"p{i}") for i in range(4))).play()
    assert sorted(result.nodes.values()) == list("abcd")
