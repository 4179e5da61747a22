"""The kind of apply decides about repeated list entries, unknown fields and the fields of other managers."""

import json
import re
from pathlib import Path

import msgspec
import pytest

from kschedctl.products.appliers import HELM_CLI
from kschedctl.sources.applied.field_managers import tool_fields
from tests.support import cli
from tests.support import manifests as m
from tests.support.findings import BASE
from tests.support.input_files import write_list

pytestmark = pytest.mark.usefixtures("in_tmp_path")
VARIABLE = {"name": "DATABASE_PASSWORD", "value": "correct-horse"}
REPEATED = {"env": [VARIABLE, VARIABLE]}
UNKNOWN = {"securityContext": {"fsGroup": 1}}
HELM = {"annotations": {"meta.helm.sh/release-name": "shop"}}
FLUX = {"labels": {"kustomize.toolkit.fluxcd.io/name": "apps"}}
FLUX_CHART = {"labels": {"helm.toolkit.fluxcd.io/name": "shop"}}
ARGO = {"annotations": {"argocd.argoproj.io/tracking-id": "shop:apps/Deployment:shop/web"}}
SCALED = {
    "manager": "kubectl",
    "operation": "Update",
    "subresource": "scale",
    "fieldsV1": {"f:spec": {"f:replicas": {}}},
}
CONTAINER = {'k:{"name":"main"}': {"f:env": {'k:{"name":"DATABASE_PASSWORD"}': {"f:value": {}}}}}
SET_ENV = {"manager": "kubectl-set", "fieldsV1": {"f:spec": {"f:template": {"f:spec": {"f:containers": CONTAINER}}}}}
PASSES = set()
REJECTED = {"apply-rejected"}
MAY_FAIL = {"apply-may-fail"}


def web(metadata=(), replicas=1, name="web", **container):
    spec = m.pod_spec(100)
    spec["containers"][0] |= container
    deployment = m.deployment(name, replicas, spec)
    deployment["metadata"] |= metadata
    return deployment


def managed(manager, operation, *others):
    return {"managedFields": [{"manager": manager, "operation": operation}, *others]}


def open_findings(cluster, *arguments):
    report = cli.run(
        *arguments, "-c", write_list("cluster.json", [*BASE, *cluster]), "--no-fixes", "-o", "json"
    ).report
    return {finding["code"] for finding in report["findings"] if finding["weight"] != "note"}


def gate(cluster, release, base=None):
    options = ["--base", write_list("base.json", base)] if base else []
    return open_findings(cluster, "gate", "-f", write_list("head.json", release), *options)


@pytest.mark.parametrize(
    ("metadata", "repeated", "unknown"),
    [
        ({}, PASSES, MAY_FAIL),
        (FLUX, REJECTED, PASSES),
        (HELM | managed("helm", "Apply"), REJECTED, REJECTED),
        (HELM | managed("helm", "Update"), PASSES, PASSES),
        (HELM, MAY_FAIL, MAY_FAIL),
        (ARGO, MAY_FAIL, MAY_FAIL),
        (ARGO | managed("argocd-controller", "Update"), PASSES, PASSES),
        (managed("kubectl", "Apply"), REJECTED, REJECTED),
        (managed("kubectl-client-side-apply", "Update"), PASSES, MAY_FAIL),
        (HELM | {"managedFields": ["malformed"]}, MAY_FAIL, MAY_FAIL),
    ],
)
def test_live_object_shows_the_kind_of_apply(metadata, repeated, unknown):
    assert gate([web(metadata)], [web(**REPEATED)]) == repeated
    assert gate([web(metadata)], [web(), web(name="new", **REPEATED)]) == repeated
    assert gate([web(metadata)], [web(**UNKNOWN)]) == unknown
    assert gate([web(metadata)], [web(env=[VARIABLE])]) == PASSES


@pytest.mark.parametrize(
    ("kind", "spec", "expected"),
    [
        ("Application", {"syncPolicy": {"syncOptions": ["ServerSideApply=true"]}}, REJECTED),
        ("Application", {"syncPolicy": {"syncOptions": ["ServerSideApply=true", "Replace=true"]}}, PASSES),
        ("Application", {}, PASSES),
        ("HelmRelease", {"upgrade": {"serverSideApply": "enabled"}}, REJECTED),
        ("HelmRelease", {"upgrade": {"serverSideApply": "disabled"}}, PASSES),
        ("HelmRelease", {}, MAY_FAIL),
    ],
)
def test_resource_chooses_the_kind_of_apply(kind, spec, expected):
    api_version = "argoproj.io/v1alpha1" if kind == "Application" else "helm.toolkit.fluxcd.io/v2"
    marks = ARGO if kind == "Application" else FLUX_CHART
    resource = m.manifest(api_version, kind, "shop", m.NAMESPACE, spec=spec)
    resource["metadata"]["annotations"] = {"kschedctl.dev/rendered": "true"}

    assert gate([web(marks)], [resource, web(marks, **REPEATED)]) == expected


@pytest.mark.parametrize(
    ("version", "field", "expected"),
    [
        ("1.35", {"workloadRef": {"name": "train", "podGroup": "workers"}}, {"pod-groups-dropped"}),
        ("1.99", {"securityContext": {"newerField": 1}}, {"unknown-version"}),
        ("1.35", {"securityContext": {"newerField": 1}}, REJECTED),
    ],
)
def test_field_that_the_version_may_have_is_not_rejected(version, field, expected):
    release = web()
    release["spec"]["template"]["spec"] |= field
    arguments = ("gate", "-f", write_list("head.json", [release]), "--kubernetes-version", version)

    assert open_findings([web(managed("kubectl", "Apply"))], *arguments) == expected


def test_flaw_of_the_base_revision_raises_no_doubt():
    assert gate([web(HELM, **REPEATED)], [web(image="app:2", **REPEATED)], [web(**REPEATED)]) == PASSES
    assert gate([web(HELM)], [web(**REPEATED)], [web()]) == MAY_FAIL


@pytest.mark.parametrize(
    ("manager", "operation", "expected"),
    [
        ("helm", "Apply", {"apply-conflict"}),
        ("kubectl", "Apply", {"apply-conflict"}),
        ("helm", "Update", PASSES),
        ("helm-controller", "Apply", PASSES),
    ],
)
def test_field_of_another_manager_changes_only_by_force(manager, operation, expected):
    live = web(managed(manager, operation, SCALED, SET_ENV), replicas=2, env=[VARIABLE])

    assert gate([live], [web(replicas=1)]) == expected
    assert gate([live], [web(replicas=2, env=[VARIABLE | {"value": "other"}])]) == expected
    assert gate([live], [web(replicas=2, env=[VARIABLE], image="app:2")]) == PASSES


def test_base_revision_does_not_excuse_a_conflict():
    live = web(managed("kubectl", "Apply", SCALED), replicas=2)

    assert gate([live], [web(), web(name="new")], [web()]) == {"apply-conflict"}


@pytest.mark.parametrize("has_base", [True, False])
@pytest.mark.parametrize(("old_mode", "expected"), [("a", True), ("b", False)])
def test_client_side_apply_fails_on_a_change_between_repeated_variables(old_mode, expected, has_base):
    old = [VARIABLE, {"name": "MODE", "value": old_mode}]
    new = [VARIABLE, {"name": "MODE", "value": "b"}, VARIABLE | {"value": "other"}]

    findings = gate([web({"uid": "1"}, env=old)], [web(env=new)], [web(env=old)] if has_base else None)

    assert ("apply-may-fail" in findings) is expected


def test_stored_ownership_has_neither_names_nor_values():
    live = web(managed("helm", "Apply", SET_ENV), env=[VARIABLE])

    stored = msgspec.json.encode(tool_fields(live, HELM_CLI)).decode()

    assert re.fullmatch(r'{"manager":"helm","serverSide":true,"others":{"kubectl-set":{"\w{8}":"\w{4}"}}}', stored)


@pytest.mark.parametrize(
    ("release", "expected"),
    [
        ([m.priority_class("high", 9, globalDefault=True)], REJECTED),
        ([m.priority_class("usual", 1), m.priority_class("high", 9, globalDefault=True)], PASSES),
        ([m.priority_class("system-high", 9)], REJECTED),
        ([m.priority_class("high", 10**9 + 1)], REJECTED),
        ([m.priority_class("high", 10**9)], PASSES),
        ([m.manifest("v1", "ConfigMap", "settings", "shpo")], {"namespace-missing"}),
        ([m.manifest("v1", "ConfigMap", "settings", m.NAMESPACE)], PASSES),
    ],
)
def test_objects_without_pods_are_admitted_too(release, expected):
    assert gate([m.priority_class("usual", 1, globalDefault=True)], [web(), *release]) == expected


def container_patch(**fields):
    return {"containers": [{"name": "main", **fields}]}


@pytest.mark.parametrize(
    ("patch", "expected"),
    [
        ({"volumes": [{"name": "settings", "$patch": "delete"}]}, REJECTED),
        ({"volumes": [{"name": "settings", "emptyDir": {}}]}, REJECTED),
        ({"volumes": [{"name": "settings", "emptyDir": {}, "configMap": None}]}, PASSES),
        (container_patch(livenessProbe={"tcpSocket": {"port": 80}}), REJECTED),
        (container_patch(livenessProbe={"tcpSocket": {"port": 80}, "httpGet": None}), PASSES),
        (container_patch(env=[{"name": "A", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}]), REJECTED),
        (container_patch(env=[{"name": "A", "value": "2"}]), PASSES),
    ],
)
def test_patch_may_clash_with_omitted_fields(patch, expected):
    mounts = [{"name": "settings", "mountPath": "/etc/app"}]
    live = web(env=[{"name": "A", "value": "1"}], livenessProbe={"httpGet": {"port": 80}}, volumeMounts=mounts)
    live["spec"]["template"]["spec"]["volumes"] = [{"name": "settings", "configMap": {"name": "settings"}}]
    document = m.manifest("apps/v1", "Deployment", "web", m.NAMESPACE, spec={"template": {"spec": patch}})
    Path("patch.json").write_text(json.dumps(document))

    assert open_findings([live], "simulate", "--strategic-patch", "patch.json") == expected


@pytest.mark.parametrize(("effect", "expected"), [({}, REJECTED), ({"effect": "NoSchedule"}, PASSES)])
def test_taint_needs_an_effect(effect, expected):
    Path("patch.json").write_text(
        json.dumps(m.manifest("v1", "Node", "a1", spec={"taints": [{"key": "k", **effect}]}))
    )

    assert open_findings([], "simulate", "--patch", "patch.json") == expected


def job(metadata, **container):
    template = web(**container)["spec"]["template"]
    template["spec"]["restartPolicy"] = "Never"
    manifest = m.manifest("batch/v1", "Job", "migrate", m.NAMESPACE, spec={"template": template})
    manifest["metadata"] |= metadata
    return manifest


@pytest.mark.parametrize("tool", [FLUX, FLUX_CHART])
@pytest.mark.parametrize(("field", "value", "has_base"), [("env", [VARIABLE], True), ("image", "app:9", False)])
def test_immutable_job_names_the_field_and_the_way_of_its_tool(tool, field, value, has_base):
    options = [
        "-c",
        write_list("c.json", [*BASE, job(tool)]),
        "-f",
        write_list("head.json", [job(tool, **{field: value})]),
    ]
    options += ["--base", write_list("base.json", [job(tool)])] if has_base else []
    force = "kustomize.toolkit.fluxcd.io/force"

    screen = cli.run("gate", *options, exit_codes=(1,)).stdout

    assert f"containers[0].{field}" in screen
    assert VARIABLE["value"] not in screen
    assert (force in screen) is (tool is FLUX)
    if tool is FLUX:
        assert gate([job(tool)], [job(tool | {"annotations": {force: "enabled"}}, **{field: value})]) == PASSES
