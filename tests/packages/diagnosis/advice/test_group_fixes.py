"""Fixes for pod groups."""

from __future__ import annotations

import pytest

from kschedctl.control_plane.scheduler.cache.pod_group_members import GroupMembers
from kschedctl.control_plane.scheduler.framework.versions.v1_35 import VERSION as V1_35
from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION as V1_36
from kschedctl.control_plane.scheduler.framework.versions.v1_37 import VERSION as V1_37
from kschedctl.diagnosis.advice.group_candidates import pod_group_fixes
from kschedctl.diagnosis.advice.search_limits import FULL_LIMITS
from tests.support.applied_fixes import failing_group_fixes
from tests.support.builders import made, node, pod, session
from tests.support.call_limit import max_calls
from tests.support.gangs import GATES, composite, group, members

_TOPOLOGY = {"TopologyAwareWorkloadScheduling": True}
_OWNED = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web"}


def _advice(objects, pods, *, version=V1_37, gates=None):
    on = GATES.get(version.minor, {}) | dict(gates or {})
    loaded = session(objects, version=version, gates=on, every_failure=True)
    asked = [made(item) for item in pods]
    before = len(loaded.cluster.pods.records)
    result = pod_group_fixes(loaded, asked[0], asked, search_limits=FULL_LIMITS)
    assert len(loaded.cluster.pods.records) == before
    assert failing_group_fixes(objects, pods, result, loaded) == []
    return result


def _texts(objects, pods, **more):
    return [item.text for item in _advice(objects, pods, **more).fixes]


def _racks(cpu="2"):
    return [
        node(f"{rack}{i}", zone, cpu=cpu, labels={"rack": rack})
        for rack, zone in (("a", "z1"), ("b", "z1"), ("c", "z2"))
        for i in range(2)
    ]


@pytest.mark.parametrize("version", [V1_36, V1_37], ids=lambda version: version.minor)
def test_min_count_is_lowered_to_the_largest_value_that_fits(version):
    nodes = [node(f"n{i}", cpu="2") for i in range(3)]
    objects = [*nodes, group("g", 5, version=version.minor)]
    fixes = {fix.text: fix for fix in _advice(objects, members("g", 5, cpu="2"), version=version).fixes}
    assert fixes["Lower minCount to 3"].steps[0].is_manual is (version is not V1_37)  # immutable before


@pytest.mark.parametrize("version", [V1_36, V1_37], ids=lambda version: version.minor)
def test_huge_min_count_does_not_slow_the_fix_search(version):
    objects = [*(node(f"n{i}", cpu="2") for i in range(3)), group("g", 2**31 - 1, version=version.minor)]
    with max_calls(500_000):
        _advice(objects, members("g", 5, cpu="2"), version=version)


def test_lower_cpu_request_fix_applies_to_every_pod_in_the_group():
    nodes = [node(f"n{i}", cpu="2") for i in range(2)]
    result = _advice([*nodes, group("g", 4, version="1.37")], members("g", 4, cpu="1500m"))
    first = next(fix for fix in result.fixes if fix.steps[0].kind == "request")
    assert first.text == "Lower the cpu request to 1 for each of its 4 pods"
    assert [member.name for member in result.equivalent_pods] == ["g-0", "g-1", "g-2", "g-3"]


def test_request_fix_skips_group_pods_with_a_different_spec():
    objects = [node("n1", cpu="1"), node("n2", cpu="8"), group("g", 3, version="1.37")]
    workers = members("g", 3, cpu="2")
    workers[0] = members("g", 1, cpu="8")[0]
    result = _advice(objects, workers)
    assert [member.name for member in result.equivalent_pods] == ["g-1", "g-2"]
    assert "Lower the cpu request to 500m for each of its 2 pods" in [item.text for item in result.fixes]


def test_too_small_rack_suggests_wider_topology_new_node_or_min_count():
    objects = [*_racks(), group("g", 3, key="rack", version="1.37")]
    texts = _texts(objects, members("g", 3, cpu="2"), gates=_TOPOLOGY)
    assert "Widen the topology key from rack to topology.kubernetes.io/zone" in texts
    assert "Add 1 node like b0 (2 cpu, 8Gi) with rack=b" in texts
    assert "Lower minCount to 2" in texts


def test_suggests_removing_topology_constraint_if_no_domain_fits():
    objects = [*_racks(), group("g", 5, key="rack", version="1.37")]
    texts = _texts(objects, members("g", 5, cpu="2"), gates=_TOPOLOGY)
    assert "Remove the topology constraint (rack)" in texts


def test_suggests_uncordoning_several_nodes_for_one_group():
    nodes = [node("n1", cpu="2"), *(node(f"n{i}", cpu="2", cordoned=True) for i in (2, 3))]
    texts = _texts([*nodes, group("g", 3, version="1.37")], members("g", 3, cpu="2"))
    assert "Uncordon n2 and uncordon n3" in texts


def test_eviction_fix_reports_where_the_evicted_pod_moves():
    nodes = [node("n1", cpu="2"), node("n2", cpu="2"), node("n3", cpu="1", taints=["a:NoSchedule"])]
    tolerates = [{"key": "a", "operator": "Exists"}]
    running = pod("p", "n1", cpu="1", owner=_OWNED, tolerations=tolerates)
    result = _advice([*nodes, running, group("g", 2, version="1.37")], members("g", 2, cpu="2")).fixes
    item = next(item for item in result if item.text == "Evict default/p from n1")
    assert [(move.pod, move.target_node) for move in item.verification.evicted_pods] == [("default/p", "n3")]


def test_group_with_too_few_pods_suggests_lower_min_count():
    assert _texts([node("n1"), group("g", 4, version="1.37")], members("g", 2)) == ["Lower minCount to 2"]


def test_gated_group_pod_suggests_waiting_for_gate_removal():
    pods = members("g", 2)
    pods[1]["spec"]["schedulingGates"] = [{"name": "quota"}]
    assert _texts([node("n1"), group("g", 2, version="1.37")], pods) == [
        "Wait for a controller to remove scheduling gate quota"
    ]


def test_composite_group_suggests_lower_min_group_count():
    parents = {"workloadRef": {"workloadName": "w", "templateName": "t"}}
    groups = [group(name, 2, parent="root", version="1.37", **parents) for name in ("a", "b")]
    objects = [node("n1", cpu="2"), composite("root", 2), *groups]
    objects = [
        obj | {"apiVersion": "scheduling.k8s.io/v1alpha3"} if obj["kind"] == "PodGroup" else obj for obj in objects
    ]
    pods = [*members("a", 2, cpu="1"), *members("b", 2, cpu="1")]
    assert "Lower minGroupCount to 1" in _texts(objects, pods, gates=_TOPOLOGY | {"CompositePodGroup": True})


def test_gang_in_a_1_35_workload_suggests_lower_min_count():
    workload = {
        "apiVersion": "scheduling.k8s.io/v1alpha1",
        "kind": "Workload",
        "metadata": {"name": "w", "namespace": "default"},
        "spec": {"podGroups": [{"name": "g", "policy": {"gang": {"minCount": 3}}}]},
    }
    reference = {"name": "w", "podGroup": "g"}
    pods = [pod(f"g-{i}", cpu="2", workloadRef=reference) for i in range(3)]
    gates = {"GenericWorkload": True, "GangScheduling": True}
    assert "Lower minCount to 2" in _texts([node("n1"), workload], pods, version=V1_35, gates=gates)


def test_fix_for_pending_group_must_schedule_the_requested_pod():
    objects = [node("n1", cpu="2"), group("g", 3, version="1.37"), *members("g", 3, cpu="2")]
    loaded = session(objects, version=V1_37, gates=GATES["1.37"], every_failure=True)
    asked = loaded.find("default", "g-1")
    texts = [item.text for item in pod_group_fixes(loaded, asked, search_limits=FULL_LIMITS).fixes]
    assert "Lower minCount to 1" not in texts  # g-0 would be scheduled instead
    assert "Lower the cpu request to 666m for each of its 3 pods" in texts


def test_group_pods_added_after_loading_are_counted_once():
    loaded = session(node("n1"), group("g", 4, version="1.37"), version=V1_37, gates=GATES["1.37"])
    records = [loaded.add_candidate(made(item)) for item in members("g", 2)]
    for record in records:
        GroupMembers.for_cluster(loaded.cluster).add_queued_pod(record)
    assert [item.text for item in pod_group_fixes(loaded, records[0], search_limits=FULL_LIMITS).fixes] == [
        "Lower minCount to 2"
    ]


def test_schedulable_group_gets_no_fixes():
    assert _texts([node("n1"), group("g", 2, version="1.37")], members("g", 2)) == []
