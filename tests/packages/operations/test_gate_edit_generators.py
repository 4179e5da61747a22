"""`gate --edit` spares the files of the readers that a generator names but does not list."""

import json
from pathlib import Path

import pytest
import yaml

from tests.support.edit_cases import sizes
from tests.support.gitops import (
    NEEDS_HELM,
    NEEDS_KUSTOMIZE,
    URL,
    application,
    deployment,
    resource,
    write_pull_request,
)
from tests.support.repository_gate import WEB, gate, write_cluster

pytestmark = [pytest.mark.needs("git"), pytest.mark.usefixtures("in_tmp_path")]

SERVER = "https://kubernetes.default.svc"
CLUSTERS = {"clusters": {}}
ONE = {"list": {"elements": [{"name": "in-cluster", "server": SERVER}]}}
TWO = {"list": {"elements": [{"name": "in-cluster", "server": SERVER}, {"name": "b", "server": "https://b"}]}}
DIRECTORIES = {"git": {"repoURL": URL, "revision": "HEAD", "directories": [{"path": "apps"}]}}
LABELS = {"argocd.argoproj.io/secret-type": "cluster"}
SECRET = {
    "apiVersion": "v1",
    "kind": "Secret",
    "metadata": {"name": "local", "namespace": "argocd", "labels": LABELS},
    "stringData": {"name": "in-cluster", "server": SERVER},
}
FURTHER_SECRET = resource(
    "external-secrets.io/v1", "ExternalSecret", "b", "argocd", target={"template": {"metadata": {"labels": LABELS}}}
)
CHART = {
    "chart/Chart.yaml": "{apiVersion: v2, name: web, version: 1.0.0}",
    "chart/values.yaml": "resources: {}\n",
    "chart/templates/web.yaml": yaml.safe_dump(deployment(resources="R")).replace(
        ": R\n", ": {{ toJson .Values.resources }}\n"
    ),
}
VALUES = {"resources": {"requests": {"cpu": "100m"}}}


def generated(generator, **source):
    spec = application(source, destination={"server": "{{server}}", "namespace": "shop"})["spec"]
    body = {"metadata": {"name": "web-{{name}}"}, "spec": spec}
    return resource("argoproj.io/v1alpha1", "ApplicationSet", "web", "argocd", generators=[generator], template=body)


def edited_files(files, line="root"):
    write_cluster(deployment())
    write_pull_request(files, {})
    Path("sizes.json").write_text(json.dumps(sizes("shop/Deployment/web")))
    report = gate(f"{line} --repo {URL} --edit ../sizes.json --no-fixes -o json").report
    assert report["edit"]["edited"] or report["verdict"] == "no"
    return report["edit"]["patch"]["files"]


@pytest.mark.parametrize(
    ("resources", "is_edited"),
    [
        ([generated(ONE)], True),
        ([generated(CLUSTERS), SECRET], True),
        ([generated(CLUSTERS | {"selector": {"matchLabels": {"name": "in-cluster"}}})], True),
        ([generated(CLUSTERS, path="other"), application()], True),
        ([generated(CLUSTERS)], False),
        ([generated(CLUSTERS), SECRET, FURTHER_SECRET], False),
        ([generated({"matrix": {"generators": [CLUSTERS, DIRECTORIES]}}, path="{{path}}")], False),
        ([generated({"clusters": {"selector": {"matchLabels": {"env": "test"}}}}), application()], False),
        *(
            ([generated({kind: {}}), application()], False)
            for kind in ("pullRequest", "scmProvider", "clusterDecisionResource", "plugin")
        ),
    ],
)
def test_file_of_a_generator_is_shared_unless_its_readers_are_listed(resources, is_edited):
    files = {"apps/web.yaml": WEB, "other/api.yaml": [deployment("api")], "root/set.yaml": resources}

    assert edited_files(files) == ["apps/web.yaml"] * is_edited


@pytest.mark.parametrize(("generator", "is_edited"), [(ONE, True), (TWO, False), (CLUSTERS, False)])
def test_generator_outside_of_the_paths_counts_too(generator, is_edited):
    files = {"apps/web.yaml": WEB, "root/set.yaml": [generated(generator)]}

    assert edited_files(files, "apps") == ["apps/web.yaml"] * is_edited


ROOT = application({"path": "root"})


@pytest.mark.parametrize(
    ("parents", "is_edited"),
    [
        ({"root/root.yaml": [ROOT]}, True),
        ({"root/root.yaml": [ROOT], "start.yaml": [application({"path": "root/root.yaml"})]}, True),
        ({"tests/fixtures/web.yaml": [application(project="test")]}, True),
        ({"tests/web.yaml": [application(project="test")]}, False),
        ({"fixtures/web.yaml": [application(project="test")], "a.yaml": [application({"path": "fixtures"})]}, False),
        ({"a.yaml": [ROOT], "b.yaml": [ROOT]}, False),
        ({"set.yaml": [generated(CLUSTERS, path="root")]}, False),
        ({"root/root.yaml": [ROOT], "root/set.yaml": [generated(CLUSTERS)]}, False),
    ],
)
def test_parent_of_this_clusters_application_is_no_other_reader(parents, is_edited):
    files = {"apps/web.yaml": WEB, "root/web.yaml": [application()]}

    assert edited_files(files | parents, "apps") == ["apps/web.yaml"] * is_edited


@pytest.mark.parametrize(("other", "is_edited"), [("other", True), ("apps", False)])
def test_applications_in_helm_values_count_one_by_one(other, is_edited):
    values = yaml.safe_dump({"extraObjects": [application(), named("second", other)]})
    files = {"apps/web.yaml": WEB, "other/api.yaml": [deployment("api")], "argo-cd.yaml": values}

    assert edited_files(files, "apps") == ["apps/web.yaml"] * is_edited


def named(name, path):
    obj = application({"path": path}, destination={"name": name, "namespace": "shop"})
    return obj | {"metadata": {"name": name, "namespace": "argocd"}}


@NEEDS_KUSTOMIZE
@pytest.mark.parametrize("has_own_file", [True, False])
def test_application_that_a_hub_applies_takes_the_override(has_own_file):
    files = {"apps/web.yaml": WEB, "apps/kustomization.yaml": "resources: [web.yaml]\n"}
    prod, test = named("prod", "apps"), named("test", "apps")
    files |= {"root/root.yaml": [named("in-cluster", "root")], "root/prod.yaml": [prod, test]}
    files |= {"root/prod.yaml": [prod], "root/test.yaml": [test]} if has_own_file else {}

    assert edited_files(files, "root --destination prod") == ["root/prod.yaml"] * has_own_file


@NEEDS_HELM
@pytest.mark.parametrize(
    ("helm", "is_edited"),
    [
        ({"valueFiles": ["{{name}}.yaml"]}, True),
        ({"valueFiles": ["in-cluster.yaml"]}, False),
        ({"valuesObject": VALUES}, False),
    ],
)
def test_only_values_that_are_named_after_the_cluster_are_its_own(helm, is_edited):
    files = {
        "chart/in-cluster.yaml": yaml.safe_dump(VALUES),
        "root/set.yaml": [generated(CLUSTERS, path="chart", helm=helm)],
    }

    assert edited_files(CHART | files) == ["chart/in-cluster.yaml"] * is_edited
