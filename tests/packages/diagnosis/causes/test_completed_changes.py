"""The first step completes a change that looks meant, and undoes it only if nothing keeps its intent."""

import pytest

from tests.support import manifests as m
from tests.support.causes import NO_REQUESTS, SPEC, first_paths, rolling_out, running


def first_values(report):
    return [operation.get("value") for change in report["fixes"][0]["changes"] for operation in change["patch"]]


def in_pool(value):
    term = {"matchExpressions": [{"key": "pool", "operator": "In", "values": [value]}]}
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}


def pool_node(name, pool, *taints):
    node = m.node(name)
    node["metadata"]["labels"]["pool"] = pool
    return node | {"spec": {"taints": list(taints)}}


def runtime_class(name):
    return m.manifest("node.k8s.io/v1", "RuntimeClass", name, handler=name)


SYSTEM_CLASS = m.priority_class("system-node-critical", 2_000_001_000)
NAMES = {
    "priorityClassName": (str, [SYSTEM_CLASS, m.priority_class("general", 1), m.priority_class("payments", 2)]),
    "runtimeClassName": (str, [runtime_class("general"), runtime_class("payments")]),
    "nodeSelector": (lambda pool: {"pool": pool}, [pool_node("p1", "payments")]),
    "affinity": (in_pool, [pool_node("p1", "payments")]),
}


@pytest.mark.parametrize("field", NAMES)
@pytest.mark.parametrize(("written", "meant"), [("paymnts", "payments"), ("genral", "general"), ("gone", "general")])
def test_changed_name_gets_the_name_that_it_nearly_is(report_for, field, written, meant):
    as_field, objects = NAMES[field]
    old, new = (m.pod_spec(100, **{field: as_field(name)}) for name in ("general", written))
    report = report_for("gate -f r.json", [*objects, *running(old)], [m.deployment("web", 1, new)])
    assert (first_values(report), report["fixes"][0]["proof"]) == ([meant], "passes")


def test_changed_name_is_also_completed_after_the_release(report_for):
    old, new = (m.pod_spec(100, nodeSelector={"pool": name}) for name in ("general", "paymnts"))
    assert first_values(report_for("explain", [pool_node("p1", "payments"), *rolling_out(old, new)])) == ["payments"]


@pytest.mark.parametrize(("request_text", "limit"), [("1Gi", "2Gi"), ("16Mi", "512Mi")])
def test_container_gets_the_limit_that_a_quota_newly_requires(report_for, request_text, limit):
    spec = m.pod_spec(100)
    spec["containers"][0]["resources"] = {"requests": {"memory": request_text}}
    report = report_for("drain a1", [m.quota({"limits.memory": "16Gi"}), *running(spec)])
    assert first_paths(report) == [f"{SPEC}/containers/0/resources/limits"]
    assert first_values(report) == [{"memory": limit}]


def test_quota_entry_is_only_a_workaround_if_no_limit_can_be_guessed(report_for):
    report = report_for("drain a1", [m.quota({"limits.memory": "16Gi"}), *running(NO_REQUESTS)])
    assert [fix["kinds"] for fix in report["fixes"]] == [["workaround"]]


@pytest.mark.parametrize(
    ("key", "selector", "kind"),
    [
        ("compliance", {"pool": "pci"}, "Deployment"),
        ("compliance", {m.HOSTNAME: "p1"}, "Node"),
        ("maintenance", {"pool": "pci"}, "Node"),
        ("upgrade-pending", {"pool": "pci"}, "Node"),
    ],
)
def test_new_taint_is_tolerated_if_it_reserves_the_selected_pool(report_for, key, selector, kind):
    node = pool_node("p1", "pci", {"key": key, "value": "true", "effect": "NoSchedule"})
    spec = m.pod_spec(100, nodeSelector=selector)
    report = report_for("gate -f r.json", [node, *running(spec, "p1")], [m.deployment("web", 2, spec)])
    assert report["fixes"][0]["changes"][0]["object"]["kind"] == kind
