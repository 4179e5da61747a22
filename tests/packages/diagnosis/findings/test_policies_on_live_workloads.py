"""A policy that reads more than a snapshot stores is decided beforehand, or else gives an unknown."""

import json
import pickle
import sys
from pathlib import Path

import pytest
import yaml

from kschedctl import Cluster
from kschedctl.cel import policy_scope
from tests.support import cli
from tests.support import manifests as m
from tests.support.findings import BASE, SPEC, live_deployment
from tests.support.input_files import write_list
from tests.support.reference_cluster import policy
from tests.support.running_workloads import running

pytestmark = pytest.mark.usefixtures("in_tmp_path")

PROBED = SPEC | {"containers": [SPEC["containers"][0] | {"readinessProbe": {"exec": {"command": ["hunter2"]}}}]}
HAS_PROBE = "object.spec.containers.all(c, has(c.readinessProbe))"
WEB = f"{m.NAMESPACE}/deployment/web"
SCALE = ("simulate", "--scale", f"{WEB}=2")
FORMS = {"dump": None, "snapshot": (), "redacted": ("--redact", "names"), "list": ("--to", "list")}


def store(objects, form="snapshot"):
    write_list("c.json", [*BASE, *objects])
    if FORMS[form] is not None:
        Path("c.json").rename("dump.json")
        assert cli.exit_code("snapshot", "convert", "dump.json", "-o", "c.json", *FORMS[form]) == 0


def edit_snapshot(**fields):
    Path("c.json").write_text(json.dumps(json.loads(Path("c.json").read_text()) | fields))


def weights(*command, code="admission-policy"):
    report = cli.run(*command, "-c", "c.json", "--no-fixes", "-o", "json").report
    return {finding["weight"] for finding in report["findings"] if finding["code"] == code}


def with_patch(path, value):
    operation = {"op": "add", "path": f"/spec/template/spec/containers/0/{path}", "value": value}
    Path("changes.json").write_text(json.dumps([{"json-patch": {"object": WEB, "patch": [operation]}}]))
    return weights("simulate", "--changes", "changes.json")


def registry_policy(prefix, kind="ConfigMap"):
    expression = "object.spec.containers.all(c, c.image.startsWith(params.data.prefix))"
    objects = policy("p", ["pods"], expression, paramKind={"apiVersion": "v1", "kind": kind})
    objects[1]["spec"]["paramRef"] = {"name": "rules", "parameterNotFoundAction": "Deny"}
    return [*objects, m.manifest("v1", kind, "rules", m.NAMESPACE, data={"prefix": prefix, "other": "hunter2"})]


def live_workload(kind, spec):
    if kind == "Deployment":
        return live_deployment(spec=spec)
    workload = m.workload(kind, "web", spec)
    if kind == "DaemonSet":
        term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["a1"]}]}
        required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
        spec = spec | {"affinity": {"nodeAffinity": required}}
    return [workload, running(workload, "web-0", spec)]


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet"])
@pytest.mark.parametrize(("spec", "expected"), [(SPEC, {"blocker"}), (PROBED, set())])
def test_omitted_field_is_decided(form, kind, spec, expected):
    store([*live_workload(kind, spec), *policy("p", ["pods"], HAS_PROBE)], form)
    assert weights("check") == expected
    assert form == "dump" or "hunter2" not in Path("c.json").read_text()


@pytest.mark.parametrize("form", ["dump", "snapshot"])
@pytest.mark.parametrize(("prefix", "expected"), [("mirror.", {"blocker"}), ("example.", set())])
def test_parameter_is_decided(form, prefix, expected):
    store([*live_deployment(), *registry_policy(prefix)], form)
    assert weights("drain", "a1") == weights(*SCALE) == expected
    assert form == "dump" or "hunter2" not in Path("c.json").read_text()


@pytest.mark.parametrize("form", ["dump", "snapshot", "redacted"])
@pytest.mark.parametrize(("spec", "expected"), [(SPEC, {"blocker"}), (PROBED, set())])
def test_restart_is_decided(form, spec, expected):
    expression = HAS_PROBE.replace("spec", "spec.template.spec")
    store([*live_deployment(spec=spec), *policy("p", ["deployments", "replicasets"], expression)], form)
    assert weights("check", "--fail-on", "degraded") == expected


def test_secret_is_never_a_parameter():
    store([*live_deployment(), *registry_policy("example.", "Secret")], "dump")
    assert weights("drain", "a1") == {"unknown"}


@pytest.mark.parametrize("form", ["dump", "snapshot"])
def test_missing_parameter_denies_replacements(form):
    root_certificate = m.manifest("v1", "ConfigMap", "kube-root-ca.crt", m.NAMESPACE)
    store([*live_deployment(), *registry_policy("")[:2], root_certificate], form)
    assert weights("drain", "a1") == {"blocker"}


@pytest.mark.parametrize(("form", "expected"), [("dump", {"blocker"}), ("snapshot", {"unknown"})])
def test_outcome_holds_until_a_change_touches_what_the_policy_reads(form, expected):
    store([*live_deployment(), *registry_policy("example.")], form)
    assert with_patch("resources/requests/cpu", "100m") == set()
    assert with_patch("image", "other.example/app:1") == expected


@pytest.mark.parametrize("resource", ["pods", "deployments"])
@pytest.mark.parametrize(
    ("form", "spec", "fields", "expected"),
    [
        ("dump", PROBED, {"readinessProbe": None}, {"blocker"}),
        ("dump", SPEC, {"readinessProbe": {"tcpSocket": {"port": 80}}}, set()),
        ("dump", PROBED, {"env": [{"name": "A", "value": "b"}]}, set()),
        ("snapshot", PROBED, {"readinessProbe": None}, {"unknown"}),
        ("snapshot", PROBED, {"env": [{"name": "A", "value": "b"}]}, set()),
    ],
)
def test_patch_of_an_omitted_field(resource, form, spec, fields, expected):
    expression = HAS_PROBE if resource == "pods" else HAS_PROBE.replace("spec", "spec.template.spec")
    store([*live_deployment(spec=spec), *policy("p", [resource], expression)], form)
    patch = {"spec": {"template": {"spec": {"containers": [{"name": SPEC["containers"][0]["name"], **fields}]}}}}
    assert weights("simulate", "--strategic-patch", f"{WEB}={json.dumps(patch)}") == expected


@pytest.mark.parametrize(("name", "expected"), [("rules", {"unknown"}), ("other", set())])
def test_change_of_a_parameter_is_an_unknown(name, expected):
    store([*live_deployment(), *registry_policy("example.")])
    config_map = m.manifest("v1", "ConfigMap", name, m.NAMESPACE, data={"prefix": "mirror."})
    Path("changes.json").write_text(json.dumps([{"add-object": config_map}]))
    assert weights(*SCALE, "--changes", "changes.json") == expected


def test_outcome_does_not_hold_for_another_policy():
    store([*live_deployment(spec=PROBED), *policy("p", ["pods"], HAS_PROBE)])
    Path("c.json").write_text(Path("c.json").read_text().replace("has(c.", "!has(c."))
    assert weights("drain", "a1") == {"unknown"}


@pytest.mark.parametrize(("pod_day", "expected"), [(1, {"unknown"}), (2, {"unknown"}), (3, set())])
def test_younger_pod_is_a_witness_in_an_old_snapshot(pod_day, expected):
    objects = [*live_deployment(spec=PROBED), *policy("p", ["pods"], HAS_PROBE)]
    for obj in objects:
        obj["metadata"]["creationTimestamp"] = f"2026-03-0{pod_day if obj['kind'] == 'Pod' else 2}T08:00:00Z"
    store(objects)
    edit_snapshot(policyOutcomes=None)
    assert weights("drain", "a1") == weights("check") == expected


def test_missing_cel_library_gives_an_unknown(monkeypatch):
    store([*live_deployment(), *policy("p", ["pods"], "true")], "dump")
    monkeypatch.setitem(sys.modules, "cel_expr_python", None)
    policy_scope._environment.cache_clear()
    policy_scope._compile.cache_clear()
    assert weights("drain", "a1") == weights("check") == {"unknown"}


@pytest.mark.parametrize(
    ("kept", "resource", "expression", "expected"),
    [
        (1, "validatingadmissionpolicies", "true", {"unknown"}),
        (0, "validatingadmissionpolicybindings", "false", {"unknown"}),
        (0, "validatingadmissionpolicybindings", "true", set()),
    ],
)
def test_failed_list_counts_if_its_counterpart_was_read(kept, resource, expression, expected):
    store([*live_deployment(), policy("p", ["pods"], expression)[kept]])
    assert weights("drain", "a1") == set()
    missing = {"resource": f"{resource}.admissionregistration.k8s.io", "reason": "Forbidden", "weakens": "policies"}
    edit_snapshot(missing=[missing])
    assert weights("drain", "a1") == expected


@pytest.mark.parametrize(
    ("resource", "field"),
    [("runtimeclasses.node.k8s.io", "runtimeClassName"), ("priorityclasses.scheduling.k8s.io", "priorityClassName")],
)
@pytest.mark.parametrize("is_named", [True, False])
def test_failed_list_of_classes_counts_if_a_new_pod_names_one(resource, field, is_named):
    store(live_deployment(spec=SPEC | ({field: "special"} if is_named else {})))
    edit_snapshot(missing=[{"resource": resource, "reason": "Forbidden", "weakens": "classes"}])
    assert ("unknown" in weights("drain", "a1", code="kind-missing")) == is_named


@pytest.mark.parametrize("dump", [json.dumps, yaml.safe_dump])
def test_large_list_is_read_again_and_reaches_workers(dump):
    padding = m.manifest("v1", "ConfigMap", "padding", m.NAMESPACE, data={"text": "x" * 40_000})
    objects = json.loads(json.dumps([*live_deployment(spec=PROBED), padding, *policy("p", ["pods"], HAS_PROBE)]))
    Path("c").write_text(dump(m.as_list(objects)))
    full_objects = pickle.loads(pickle.dumps(Cluster.load("c").full_objects))
    assert full_objects.find(("Deployment", m.NAMESPACE, "web"))["spec"]["template"]["spec"] == PROBED


@pytest.mark.parametrize(
    ("comment", "is_managed", "expected"),
    [("", False, {"blocker"}), ("# Source: web/templates/web.yaml", False, {"unknown"}), ("", True, set())],
)
def test_deploy_tool_adds_its_metadata(comment, is_managed, expected):
    objects = live_deployment()
    objects[0]["metadata"]["annotations"] = {"meta.helm.sh/release-name": "web"} if is_managed else {}
    expression = "object.metadata.?annotations[?'meta.helm.sh/release-namespace'].hasValue()"
    store([*objects, *policy("p", ["deployments"], expression)], "dump")
    Path("m.yaml").write_text(f"---\n{comment}\n{yaml.safe_dump(m.deployment('web', 1, SPEC))}")
    assert weights("gate", "-f", "m.yaml") == expected


@pytest.mark.parametrize(
    ("generate", "expected"),
    [
        ({"kind": "ResourceQuota"}, {"unknown"}),
        ({"cloneList": {"kinds": ["v1/Secret", "v1/LimitRange"]}}, {"unknown"}),
        ({"foreach": [{"list": "request.object.spec.teams", "kind": "ResourceQuota"}]}, {"unknown"}),
        ({"kind": "NetworkPolicy"}, set()),
        ({"kind": "ConfigMap", "data": {"data": {"help": "Ask us for a ResourceQuota"}}}, set()),
    ],
    ids=["quota", "copied", "in a loop", "other kind", "only mentioned"],
)
def test_policy_engine_may_generate_a_quota(generate, expected):
    store([], "dump")
    rule = m.manifest("kyverno.io/v1", "ClusterPolicy", "p", spec={"rules": [{"generate": generate}]})
    write_list("m.json", [rule, m.deployment("web", 1, SPEC)])
    assert weights("gate", "-f", "m.json", code="mutation-unknown") == expected
