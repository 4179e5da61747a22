"""Fixes that change `status.allocatable` cope with a Node that does not state it."""

import pytest

from tests.support import manifests as m
from tests.support.cases import Case, container, patched, web, with_fix

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def test_pod_limit_is_raised_on_a_node_that_states_only_its_capacity():
    capacity = {"cpu": "4", "memory": "16Gi", "pods": "2"}
    node = m.manifest("v1", "Node", "a1", status={"capacity": capacity})
    case = Case("simulate", [node], [web(3)])

    fix = case.run().report["fixes"][0]

    assert fix["changes"][0]["patch"][0]["path"] == "/status/allocatable/pods"
    assert with_fix(case, fix)["verdict"] != "no"


def test_device_plugin_is_not_proposed_for_a_node_without_a_status():
    cluster = [patched(m.node("a1"), status=None), m.node("a2"), m.pod("full", m.pod_spec(4000, nodeName="a2"))]
    pod = m.pod("train", container(resources={"limits": {"nvidia.com/gpu": "1"}}))

    fixes = Case("explain", cluster, [pod]).run().report["fixes"]

    patched_objects = {change["object"]["name"] for fix in fixes for change in fix["changes"]}
    assert patched_objects & {"a1", "a2"} == {"a2"}
