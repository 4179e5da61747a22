"""Pod groups in the scheduler loop: gating, retries and preemption."""

import pytest

from kschedctl.control_plane.scheduler.framework.versions import get_version
from tests.support.builders import node, pod
from tests.support.gangs import GATES, composite, group, members
from tests.support.timed_runs import ScriptedRun

V1_36 = get_version("1.36")
V1_37 = get_version("1.37")
BOTH = pytest.mark.parametrize("version", [V1_36, V1_37], ids=str)


def gang(name, count, version=V1_37, **spec):
    return group(name, count, version=version.minor, **spec)


def story(*objects, version=V1_37, gates=None):
    return ScriptedRun(*objects, version=version, gates=GATES[version.minor] | (gates or {}))


def of_group(found, name):
    return {pod: node for pod, node in found.nodes.items() if pod.startswith(f"{name}-")}


@BOTH
def test_gang_pods_are_gated_until_min_count_pods_exist(version):
    result = story(node("a"), gang("g", 3, version), version=version)
    first, second, third = members("g", 3)
    result.create(0, first).create(3, second).create(8, third).play()
    reported = [line for line in result.event_lines if "Scheduled" in line]
    assert sorted(reported) == ["8 Scheduled g-0 a", "8 Scheduled g-1 a", "8 Scheduled g-2 a"]
    assert result.of("g-0")[0] == "0 Gated GangScheduling"


@BOTH
def test_unschedulable_gang_backs_off_and_fits_after_a_pod_is_deleted(version):
    big = pod("big", on="a", cpu="3", terminationGracePeriodSeconds=0)
    result = story(node("a", cpu="4"), big, gang("g", 2, version), *members("g", 2, cpu="2"), version=version)
    result.delete(7, "Pod", "big").play()
    assert of_group(result, "g") == {"g-0": "a", "g-1": "a"}
    failed = [line for line in result.of("g-0") if "FailedScheduling" in line]
    assert all(line.endswith("-> Backoff") for line in failed)
    assert [line.split()[0] for line in failed] == ["0", "2", "5"], "it backs off"
    assert result.of("g-0")[-1] == "10 Scheduled a"


def test_gang_that_can_never_fit_is_not_retried_forever():
    result = story(node("a", cpu="1"), gang("g", 2), *members("g", 2, cpu="2")).play()
    assert of_group(result, "g") == {"g-0": "", "g-1": ""}
    assert sum("FailedScheduling" in line for line in result.event_lines) == 2


def test_gang_preempts_together_and_binds_after_victims_terminate():
    nodes = [node(name, cpu="2") for name in "ab"]
    low = [pod(f"low-{name}", on=name, cpu="2", priority=0) for name in "ab"]
    wanted = members("g", 2, cpu="2", priority=100)
    result = story(*nodes, *low, gang("g", 2, priority=100), *wanted).play()
    assert [line for line in result.event_lines if "Preempted" in line] == [
        "0 Preempted low-a a by group default/g",
        "0 Preempted low-b b by group default/g",
    ]
    assert of_group(result, "g") == {"g-0": "a", "g-1": "b"}
    scheduled = [line for line in result.event_lines if " Scheduled g" in line]
    assert [line.split()[0] for line in scheduled] == ["30", "30"]


def test_one_gated_pod_blocks_its_whole_group_until_ungated():
    first, second = members("g", 2)
    held = {**second, "spec": second["spec"] | {"schedulingGates": [{"name": "later"}]}}
    result = story(node("a"), gang("g", 1), first, held)
    result.change(5, "Pod", "g-1", {"spec.schedulingGates": []}).play()
    assert result.of("g-0")[0] == "0 Gated SchedulingGates"
    assert result.of("g-0")[-1] == "5 Scheduled a"
    assert of_group(result, "g") == {"g-0": "a", "g-1": "a"}


def test_gated_pod_does_not_block_its_group_in_1_36():
    first, second = members("g", 2)
    held = {**second, "spec": second["spec"] | {"schedulingGates": [{"name": "later"}]}}
    result = story(node("a"), gang("g", 1, V1_36), first, held, version=V1_36).play()
    assert of_group(result, "g") == {"g-0": "a", "g-1": ""}


def test_pods_are_gated_until_their_pod_group_is_created():
    result = story(node("a"), *members("g", 2)).create(4, gang("g", 2)).play()
    assert result.of("g-0") == [
        "0 Gated GangScheduling",
        "4 Queued Active ForceActivate",
        "4 Scheduled a",
    ]


def test_higher_priority_group_is_scheduled_first():
    """Groups are ordered by their priority, regardless of arrival order."""
    only_node = node("a", cpu="2")
    result = story(only_node, gang("g", 2), *members("g", 2, cpu="1"), gang("h", 2, priority=5))
    result.create(0, *members("h", 2, cpu="1", priority=5)).play()
    assert of_group(result, "h") == {"h-0": "a", "h-1": "a"}


def test_gang_binds_once_min_count_fits_and_extra_pods_stay_pending():
    result = story(node("a", cpu="4"), gang("g", 2), *members("g", 3, cpu="2")).play()
    assert of_group(result, "g") == {"g-0": "a", "g-1": "a", "g-2": ""}


def test_composite_group_is_gated_until_all_child_groups_have_pods():
    gates = {"TopologyAwareWorkloadScheduling": True, "CompositePodGroup": True}
    tree = [composite("c", 2), *(gang(name, 1, parent="c") for name in "gh")]
    result = story(node("a"), *tree, *members("g", 1), gates=gates).create(3, *members("h", 1)).play()
    assert result.of("g-0")[0] == "0 Gated GangScheduling"
    assert [result.of(name)[-1] for name in ("g-0", "h-0")] == ["3 Scheduled a"] * 2


# 1.35 has no group scheduling cycle. Members that were assigned a node wait for each other.


def workload(count):
    return {
        "apiVersion": "scheduling.k8s.io/v1alpha1",
        "kind": "Workload",
        "metadata": {"name": "w", "namespace": "default"},
        "spec": {"podGroups": [{"name": "g", "policy": {"gang": {"minCount": count}}}]},
    }


def workers(count, **spec):
    return [pod(f"g-{i}", workloadRef={"name": "w", "podGroup": "g"}, **spec) for i in range(count)]


def old_story(*objects):
    gates = {"GenericWorkload": True, "GangScheduling": True}
    return ScriptedRun(*objects, version=get_version("1.35"), gates=gates)


def test_gang_pods_wait_for_each_other_in_permit_in_1_35():
    result = old_story(node("a"), workload(2), *workers(2)).play()
    assert "0 WaitingOnPermit a for GangScheduling" in result.of("g-0")
    assert [line for line in result.event_lines if " Scheduled " in line] == [
        "0 Scheduled g-1 a",
        "0 Scheduled g-0 a",
    ]


def test_gang_pod_holds_its_node_for_five_minutes_in_permit_in_1_35():
    nodes = node("a", cpu="2")
    result = old_story(nodes, workload(2), *workers(2, cpu="2")).create(30, pod("other", cpu="2")).play()
    first = result.of("g-0")
    second = result.of("g-1")
    assert "0 WaitingOnPermit a for GangScheduling" in first
    assert any(line.startswith("0 FailedScheduling") for line in second)
    assert result.nodes == {"g-0": "", "g-1": "", "other": "a"}
    waits = [line.split()[:3] for line in result.event_lines if "WaitingOnPermit" in line]
    assert waits == [["0", "WaitingOnPermit", "g-0"], ["300", "WaitingOnPermit", "g-1"]], "they take turns"
    assert result.of("other")[-1] == "600 Scheduled a"


def test_gang_pods_waiting_in_permit_time_out_together_in_1_35():
    small = workers(3, cpu="1")
    result = old_story(node("a", cpu="2"), workload(3), small[0]).create(0, small[2]).create(100, small[1]).play(500)
    assert result.of("g-0")[0].endswith("Gated GangScheduling")
    ends = {line.split()[0] for line in result.event_lines if "FailedScheduling" in line and "GangScheduling" in line}
    assert ends == {"400"}


def test_gang_is_scheduled_when_its_workload_is_created_later_in_1_35():
    result = old_story(node("a"), *workers(2)).create(9, workload(2)).play()
    assert {line for line in result.event_lines if " Scheduled " in line} == {
        "9 Scheduled g-0 a",
        "9 Scheduled g-1 a",
    }
