"""An app of apps gives its sources to other clusters with other values. No edit changes what those read."""

from pathlib import Path

import pytest
import yaml

from tests.support.gitops import (
    NEEDS_HELM,
    NEEDS_KUSTOMIZE,
    application,
    deployment,
    helm_release,
    kustomization,
    write_pull_request,
)
from tests.support.repository_gate import LARGE, WEB, gate, write_cluster

pytestmark = [pytest.mark.needs("git"), NEEDS_HELM, pytest.mark.usefixtures("in_tmp_path")]

CHART = {
    "Chart.yaml": "{apiVersion: v2, name: web, version: 1.0.0}",
    "values.yaml": "cpu: 100m\n",
    "templates/web.yaml": [deployment(cpu="{{ .Values.cpu }}")],
}
SOURCES = [
    pytest.param({"web.yaml": WEB}, "web.yaml", id="manifests"),
    pytest.param(
        {"web.yaml": WEB, "kustomization.yaml": "resources: [web.yaml]\n"},
        "web.yaml",
        id="kustomization",
        marks=NEEDS_KUSTOMIZE,
    ),
    pytest.param(CHART, "values.yaml", id="chart"),
]
PROD = {"root/values-prod.yaml": "env: prod\n"}
STAGING = {"root/values-staging.yaml": "env: staging\n"}
LINE = "root --values root/values-prod.yaml"


def within(directory, files):
    return {f"{directory}/{name}": content for name, content in files.items()}


def parent(child, directory="root"):
    files = {"Chart.yaml": "{apiVersion: v2, name: root, version: 1.0.0}", "templates/shop.yaml": [child]}
    return within(directory, files)


def edited_files(files, line=LINE):
    write_cluster(deployment())
    write_pull_request(files, {})
    patch = [{"op": "add", "path": "/spec/template/spec/containers/0/resources/requests/cpu", "value": "200m"}]
    Path("sizes.yaml").write_text(yaml.safe_dump([{"json-patch": {"object": "shop/Deployment/web", "patch": patch}}]))
    report = gate(f"{line} --edit ../sizes.yaml --no-fixes -o json").report
    names = report["edit"]["patch"]["files"]
    assert report["verdict"] == ("yes" if names else "no")
    return names


@pytest.mark.parametrize(("source", "name"), SOURCES)
@pytest.mark.parametrize(
    ("path", "others", "is_edited"),
    [("prod", STAGING, False), ("prod", {}, True), ("{{ .Values.env }}", STAGING, True)],
    ids=["same path", "one environment", "path for each"],
)
@pytest.mark.rotates("source", "name")
def test_source_is_edited_unless_another_environment_has_it(source, name, path, others, is_edited):
    files = parent(application({"path": path})) | PROD | others | within("prod", source) | within("staging", source)

    assert edited_files(files) == [f"prod/{name}"] * is_edited


@pytest.mark.parametrize(
    ("own", "other", "text", "is_edited"),
    [
        ("envs/prod.yaml", "envs/staging.yaml", "env: staging\ndebug: true\n", False),
        ("envs/prod/prod.yaml", "tests/eu/staging.yaml", "env: staging\n", False),
        ("", "root/values-staging.yaml", "", False),
        ("prod.yaml", "mkdocs.yml", "site_name: Shop\n", True),
        ("prod.yaml", ".github/workflows/ci.yaml", "name: CI\nenv: {}\njobs: {}\n", True),
        ("prod.yaml", "root/ci/test-values.yaml", "env: test\n", True),
        ("prod.yaml", "tests/fixtures/values.yaml", "env: test\n", True),
        ("prod.yaml", "fixtures/values.yaml", "env: test\n", True),
        ("fixtures/prod.yaml", "fixtures/staging.yaml", "env: test\n", False),
        ("envs/prod/values.yaml", "envs/fixtures/eu.yaml", "env: test\n", False),
        ("prod/values.yaml", "testdata/values.yaml", "env: test\n", False),
        ("prod.yaml", "examples/values.yaml", "env: test\n", False),
    ],
    ids=[
        "next to it",
        "elsewhere",
        "only the other",
        "no values",
        "one equal key",
        "chart-testing",
        "fixture",
        "fixture at the root",
        "both samples",
        "environment named fixtures",
        "counterpart at the root",
        "examples",
    ],
)
def test_other_values_are_found_by_their_place_and_keys(own, other, text, is_edited):
    files = parent(application()) | {"apps/web.yaml": WEB, other: text} | ({own: "env: prod\n"} if own else {})

    assert edited_files(files, f"root --values {own}" if own else "root") == ["apps/web.yaml"] * is_edited


@NEEDS_KUSTOMIZE
@pytest.mark.parametrize(
    ("other", "edited"),
    [("tests/fixtures", "base/web.yaml"), ("overlays/fixtures", "overlays/prod/kustomization.yaml")],
)
def test_overlay_reads_the_base_unless_it_is_test_data(other, edited):
    overlay = {"kustomization.yaml": "resources:\n- ../../base\n"}
    base = {"kustomization.yaml": "resources: [web.yaml]\n", "web.yaml": WEB}
    files = within("base", base) | within("overlays/prod", overlay) | within(other, overlay)

    assert edited_files(files, "overlays/prod") == [edited]


@pytest.mark.parametrize("position", [0, 20, 40])
def test_line_is_found_although_the_parent_refuses_a_marker(position):
    values = [f"a{index}: 100m\n" for index in range(41)]
    guard = f'{{{{ if ne .Values.a{position} "100m" }}}}{{{{ fail "fixed" }}}}{{{{ end }}}}'
    root = parent(application({"path": "zone"})) | {
        "root/values.yaml": "".join(values),
        "root/templates/guard.yaml": guard,
    }
    chart = within("zone", CHART) | {"zone/values.yaml": "", "zone/templates/web.yaml": WEB}

    assert edited_files(root | chart, "root") == ["zone/templates/web.yaml"]


def bootstrap(**helm):
    return [application({"path": "root", "helm": helm})]


@pytest.mark.parametrize("has_own", [True, False])
@pytest.mark.parametrize(
    ("path", "helm", "is_edited"),
    [
        ("{{ .Values.env }}", {"valueFiles": ["values-staging.yaml"]}, True),
        ("prod", {"valueFiles": ["values-staging.yaml"]}, False),
        ("{{ .Values.env }}", {"valueFiles": ["values-staging.yaml"], "valuesObject": {"env": "prod"}}, False),
        ("{{ .Values.env }}", {"parameters": [{"name": "env", "value": "prod"}]}, False),
    ],
    ids=["path for each", "same path", "inline values", "no values file"],
)
def test_application_that_starts_another_environment(path, helm, is_edited, has_own):
    files = parent(application({"path": f"apps/{path}"})) | PROD | STAGING | {"apps/prod/web.yaml": WEB}
    files |= {"start/prod.yaml": bootstrap(valueFiles=["values-prod.yaml"])} if has_own else {}

    assert edited_files(files | {"start/staging.yaml": bootstrap(**helm)}) == ["apps/prod/web.yaml"] * is_edited


def test_environment_that_does_not_render_may_read_everything():
    child = application({"path": '{{ required "no env" .Values.env }}'})

    assert edited_files(parent(child) | PROD | {"root/values-staging.yaml": "", "prod/web.yaml": WEB}) == []


@pytest.mark.parametrize(("others", "expected"), [(STAGING, []), ({}, ["apps/web.yaml"])])
@pytest.mark.parametrize(
    "resources",
    [
        pytest.param([application({"path": "root", "helm": {"valueFiles": ["values-prod.yaml"]}})], id="Argo CD"),
        pytest.param(
            [
                helm_release(
                    chart={
                        "spec": {
                            "chart": "./root",
                            "sourceRef": kustomization()["spec"]["sourceRef"],
                            "valuesFiles": ["./root/values-prod.yaml"],
                        }
                    }
                )
            ],
            id="Flux",
        ),
    ],
)
def test_app_of_apps_that_a_resource_deploys_has_environments_too(resources, others, expected):
    child = application() | {"metadata": {"name": "web", "namespace": "argocd"}}
    files = parent(child) | PROD | others | {"start/root.yaml": resources, "apps/web.yaml": WEB}

    assert edited_files(files, "start") == expected


@pytest.mark.parametrize(
    ("values_file", "expected"),
    [("values-{{ .Values.env }}.yaml", ["web/values-prod.yaml"]), ("values-prod.yaml", [])],
)
def test_values_file_of_a_shared_chart_is_edited_if_only_this_environment_names_it(values_file, expected):
    child = application({"path": "web", "helm": {"valueFiles": [values_file]}})
    chart = within("web", CHART | {"values-prod.yaml": "cpu: 150m\n", "values-staging.yaml": ""})

    assert edited_files(parent(child) | PROD | STAGING | chart) == expected


@pytest.mark.parametrize(
    ("entry", "is_edited"),
    [
        ("values-test.yaml", True),
        ("values-prod.yaml", False),
        ("./values-*", False),
        ("values-$ARGOCD_APP_NAME.yaml", False),
        ("{{ .file }}", False),
    ],
)
def test_resource_of_another_cluster_reads_the_values_files_that_it_may_name(entry, is_edited):
    own, other = (application({"path": "web", "helm": {"valueFiles": [name]}}) for name in ("values-prod.yaml", entry))
    chart = within("web", CHART | {"values-prod.yaml": "cpu: 150m\n", "values-test.yaml": ""})

    names = edited_files(chart | {"prod/web.yaml": [own], "test/web.yaml": [other]}, "prod")

    assert names == ["web/values-prod.yaml" if is_edited else "prod/web.yaml"]


@pytest.mark.parametrize("has_chart", [True, False])
def test_template_is_a_reader_only_in_a_chart(has_chart):
    other = parent(application({"path": "{{ .Values.prefix }}pps"}), "sample")
    files = {name: content for name, content in other.items() if has_chart or "templates" in name}

    names = edited_files(files | {"apps/web.yaml": WEB, "test-apps/web.yaml": WEB}, "apps")

    assert names == ([] if has_chart else ["apps/web.yaml"])


@pytest.mark.parametrize(("others", "readers"), [(STAGING, list(STAGING)), ({}, [])])
def test_patch_of_a_fix_names_the_other_environment(others, readers):
    write_cluster(deployment())
    write_pull_request(parent(application()) | PROD | others | {"apps/web.yaml": WEB}, {"apps/web.yaml": LARGE})

    fixes = gate(f"{LINE} -o json").report["fixes"]

    assert {tuple(fix["filePatch"]["otherReaders"]) for fix in fixes if fix["filePatch"]} == {tuple(readers)}
