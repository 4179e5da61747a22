"""A write merges into a live variable, so the source that it sets can clash with the one that stays."""

import json
from pathlib import Path

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.findings import BASE
from tests.support.input_files import write_list
from tests.support.recommendations import open_findings

pytestmark = pytest.mark.usefixtures("in_tmp_path")

VALUE = {"value": "debug"}
NODE_NAME = {"valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}
CPU_LIMIT = {"valueFrom": {"resourceFieldRef": {"resource": "limits.cpu"}}}
PASSES = []
REJECTED = ["apply-rejected"]
MAY_FAIL = ["apply-may-fail"]


def web(source=None):
    spec = m.pod_spec(100)
    spec["containers"][0]["env"] = [{"name": "LEVEL", **source}] if source else []
    return m.deployment("web", 1, spec)


def last_applied(source, manifest):
    manifest["metadata"]["annotations"] = {"kubectl.kubernetes.io/last-applied-configuration": json.dumps(web(source))}
    return manifest


def managed(source, tool, operation, owner):
    """Return a live Deployment that `tool` applies, and whose variable `owner` has set."""
    [(field, content)] = source.items()
    fields = {f"f:{field}": {f"f:{name}": {} for name in content} if field == "valueFrom" else {}}
    containers = {'k:{"name":"main"}': {"f:env": {'k:{"name":"LEVEL"}': fields}}}
    owned = {"f:spec": {"f:template": {"f:spec": {"f:containers": containers}}}}
    entries = {tool: {"manager": tool, "operation": operation}}
    entries.setdefault(owner, {"manager": owner, "operation": "Update"})["fieldsV1"] = owned
    live = web(source)
    live["metadata"]["managedFields"] = list(entries.values())
    return live


def findings(live, *arguments):
    write_list("cluster.json", [*BASE, live])
    cli.run("snapshot", "convert", "cluster.json", "-o", "snapshot.json")
    assert "LEVEL" not in Path("snapshot.json").read_text()
    return open_findings(cli.run(*arguments, "-c", "snapshot.json", "--no-fixes", "-o", "json").report)


def gate(live, source, *options):
    return findings(live, "gate", "-f", write_list("head.json", [web(source)]), *options)


SWAPS = pytest.mark.parametrize(("old", "new"), [(NODE_NAME, VALUE), (VALUE, NODE_NAME), (NODE_NAME, CPU_LIMIT)])


@SWAPS
def test_client_side_apply_removes_only_the_source_that_it_last_applied(old, new):
    assert gate(last_applied(None, web(old)), new) == REJECTED
    assert gate(last_applied(new, web(old)), new) == REJECTED
    assert gate(last_applied(old, web(old)), new) == PASSES
    assert gate(last_applied(None, web(old)), old) == PASSES
    assert gate(last_applied(None, web(old)), None) == PASSES
    assert gate(web(old), new) == PASSES


@SWAPS
@pytest.mark.parametrize(
    ("tool", "operation", "owner", "expected"),
    [
        ("helm", "Apply", "kubectl-set", REJECTED),
        ("helm", "Apply", "helm", PASSES),
        ("helm", "Update", "kubectl-set", MAY_FAIL),
        ("helm", "Update", "helm", PASSES),
        ("kubectl", "Apply", "kubectl-set", REJECTED),
        ("argocd-controller", "Apply", "kubectl-set", REJECTED),
        ("argocd-controller", "Apply", "kubectl-client-side-apply", PASSES),
        ("kustomize-controller", "Apply", "kubectl-set", REJECTED),
        ("kustomize-controller", "Apply", "kustomize-controller", PASSES),
        ("kustomize-controller", "Apply", "rancher", REJECTED),
    ],
)
def test_source_of_another_manager_stays(old, new, tool, operation, owner, expected):
    assert gate(managed(old, tool, operation, owner), new) == expected


@pytest.mark.parametrize(("in_base", "expected"), [(VALUE, PASSES), (None, REJECTED)])
def test_base_shows_what_a_client_side_helm_upgrade_removes(in_base, expected):
    live = managed(VALUE, "helm", "Update", "kubectl-set")

    assert gate(live, NODE_NAME, "--base", write_list("base.json", [web(in_base)])) == expected


@pytest.mark.parametrize(
    ("option", "expected"),
    [("ServerSideApply=false", REJECTED), ("Replace=true", PASSES), ("Prune=false", MAY_FAIL)],
)
def test_argo_cd_merges_unless_it_replaces(option, expected):
    live = last_applied(None, web(VALUE))
    head = web(NODE_NAME)
    head["metadata"]["annotations"] = {"argocd.argoproj.io/sync-options": option}

    assert findings(live, "gate", "-f", write_list("head.json", [head])) == expected


@pytest.mark.parametrize(
    ("old", "new"), [(NODE_NAME, {"value": ""}), (NODE_NAME, VALUE | {"valueFrom": None}), (VALUE, VALUE)]
)
def test_empty_value_and_explicit_null_do_not_clash(old, new):
    assert gate(last_applied(None, web(old)), new) == PASSES


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [(NODE_NAME, VALUE, REJECTED), (NODE_NAME, VALUE | {"valueFrom": None}, PASSES), (VALUE, VALUE, PASSES)],
)
def test_patch_keeps_the_live_source_whoever_set_it(old, new, expected):
    patch = {key: value for key, value in web(new).items() if key != "spec"}
    patch["spec"] = {"template": {"spec": {"containers": [{"name": "main", "env": [{"name": "LEVEL", **new}]}]}}}
    Path("patch.json").write_text(json.dumps(patch))

    assert findings(last_applied(old, web(old)), "simulate", "--strategic-patch", "patch.json") == expected
