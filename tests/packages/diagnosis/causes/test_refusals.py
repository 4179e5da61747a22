"""A refusal names the rule and the field that breaks it, and a fix corrects one of them."""

import contextlib
import json
from pathlib import Path

import pytest

from kschedctl.control_plane.admission.refused_fields import field_tokens
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.causes import SPEC, first_paths, running

CPU = f"{SPEC}/containers/0/resources/requests/cpu"
ENFORCE = "pod-security.kubernetes.io/enforce"


def limit_range(**item):
    return m.manifest("v1", "LimitRange", "bounds", m.NAMESPACE, spec={"limits": [{"type": "Container"} | item]})


def baseline_namespace():
    namespace = m.manifest("v1", "Namespace", m.NAMESPACE)
    namespace["metadata"]["labels"] = {ENFORCE: "baseline"}
    return namespace


def with_container(**fields):
    spec = m.pod_spec(100)
    spec["containers"][0] |= fields
    return spec


def settings(report):
    return {(setting["object"]["kind"], setting["path"]) for setting in report["blocked"][0]["cause"]["settings"][:2]}


@pytest.mark.parametrize("command", ["gate -f r.json", "simulate -f r.json", "explain -f r.json"])
@pytest.mark.parametrize(
    ("policy", "rule"),
    [
        (m.quota({"requests.cpu": "50m"}), "/spec/hard/requests.cpu"),
        (limit_range(min={"cpu": "200m"}), "/spec/limits/0/min/cpu"),
    ],
)
def test_both_sides_are_named(report_for, command, policy, rule):
    report = report_for(f"{command} --no-fixes", [policy], [m.deployment("web", 1, m.pod_spec(100))])
    assert settings(report) == {(policy["kind"], rule), ("Deployment", CPU)}


@pytest.mark.parametrize(("is_new", "path"), [(True, CPU), (False, "/spec/limits/0/min/cpu")])
def test_minimum_changes_a_new_workload_but_not_one_that_ran_before(report_for, is_new, path):
    cluster = [limit_range(min={"cpu": "200m"}), *([] if is_new else running(m.pod_spec(100)))]
    report = report_for(
        "gate -f r.json", cluster, [m.deployment("web", 1, m.pod_spec(100, image="example.com/app:2"))]
    )
    assert (first_paths(report), report["fixes"][0]["proof"]) == ([path], "passes")


@pytest.mark.parametrize(
    ("fields", "path", "has_fix"),
    [
        ({"securityContext": {"capabilities": {"add": ["SYS_PTRACE"]}}}, "securityContext/capabilities/add", True),
        ({"securityContext": {"privileged": True}}, "securityContext/privileged", False),
        ({"ports": [{"containerPort": 80, "hostPort": 80}]}, "ports/0/hostPort", False),
    ],
)
def test_pod_security_names_the_field_and_removes_no_host_access_of_a_new_workload(report_for, fields, path, has_fix):
    report = report_for("gate -f r.json", [baseline_namespace()], [m.deployment("web", 1, with_container(**fields))])
    assert ("Deployment", f"{SPEC}/containers/0/{path}") in settings(report)
    assert [fix["proof"] for fix in report["fixes"]] == ["passes"] * has_fix


def test_immutable_field_is_set_back(report_for):
    release = m.deployment("web", 1, m.pod_spec(100))
    release["spec"]["selector"]["matchLabels"]["tier"] = release["spec"]["template"]["metadata"]["labels"]["tier"] = (
        "a"
    )
    report = report_for("gate -f r.json", running(m.pod_spec(100)), [release])
    assert (first_paths(report), report["fixes"][0]["proof"]) == (["/spec/selector/matchLabels/tier"], "passes")


def test_deleted_priority_class_gets_the_value_of_the_running_pods(report_for):
    spec = m.pod_spec(100, priorityClassName="low")
    cluster = [m.priority_class("system-node-critical", 2_000_001_000), *running(spec)]
    cluster[-1]["spec"] = cluster[-1]["spec"] | {"priority": -5}
    report = report_for("gate -f r.json", cluster, [m.deployment("web", 2, spec)])
    (change,) = report["fixes"][0]["changes"]
    assert change["object"]["kind"] == "PriorityClass"
    assert '"value":-5' in change["commands"][0]


@pytest.mark.parametrize(("is_reserved", "kind"), [(False, "Node"), (True, "Deployment")])
def test_new_taint_is_tolerated_only_if_it_reserves_the_node(report_for, is_reserved, kind):
    node = m.node("d1", tainted=True)
    spec = m.pod_spec(100, nodeSelector={m.HOSTNAME: "d1"})
    other = s.deployment("other", 1, m.pod_spec(100, tolerations=[m.POOL_TAINT] * is_reserved))
    cluster = [node, *running(spec, "d1"), *other, s.pod("other-abc-1", other[1], on="d1")]
    report = report_for("gate -f r.json", cluster, [m.deployment("web", 2, spec)])
    assert report["fixes"][0]["changes"][0]["object"]["kind"] == kind


def test_keys_in_a_field_path_keep_their_dots():
    path = "spec.containers[1].resources.limits[example.com/gpu]"
    assert field_tokens(path) == ["spec", "containers", 1, "resources", "limits", "example.com/gpu"]


def test_priority_class_is_not_created_again_if_the_input_lacks_that_kind(report_for):
    spec = m.pod_spec(100, priorityClassName="low")
    cluster = running(spec)
    cluster[-1]["spec"] = cluster[-1]["spec"] | {"priority": -5}
    with contextlib.suppress(cli.NoAnswerError):
        report_for("gate -f r.json --output-file json=report.json", cluster, [m.deployment("web", 2, spec)])
    fixes = json.loads(Path("report.json").read_text())["fixes"]
    assert "PriorityClass" not in [change["object"]["kind"] for fix in fixes for change in fix["changes"]]
