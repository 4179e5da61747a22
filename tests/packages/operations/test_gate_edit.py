"""`gate --edit` makes saved requests and limits in a repository's files, changes nothing else, and gates the patch."""

import json
from pathlib import Path

import pytest
import yaml

from tests.support.gitops import (
    NEEDS_HELM,
    NEEDS_KUSTOMIZE,
    URL,
    application,
    deployment,
    git,
    helm_release,
    kustomization,
    resource,
    write_pull_request,
)
from tests.support.repository_gate import WEB, gate, write_cluster

pytestmark = [pytest.mark.needs("git"), pytest.mark.usefixtures("in_tmp_path")]

RESOURCES = "/spec/template/spec/containers/0/resources"
WANTED = {"requests": {"cpu": "250m", "memory": 268_435_000}}
LIMITED = {"requests": {"cpu": "100m"}, "limits": {"cpu": "300m"}}


def template(name, resources):
    text = yaml.safe_dump(deployment(name, resources="RESOURCES"))
    return text.replace("RESOURCES", resources)


CHART = {
    "chart/Chart.yaml": "{apiVersion: v2, name: web, version: 1.0.0}",
    "chart/values.yaml": "server:\n  resources:\n    requests:\n      cpu: 100m\nother:\n  resources: {}\n",
    "chart/templates/web.yaml": template("web", "{{ toJson .Values.server.resources }}"),
}
OVERLAYS = {
    "base/web.yaml": WEB,
    "base/kustomization.yaml": "resources: [web.yaml]\n",
    "prod/kustomization.yaml": "# Production.\nresources:\n  - ../base\n",
    "test/kustomization.yaml": "resources: [../base]\n",
}
OVERRIDE = {"server": {"resources": {"requests": {"cpu": "250m", "memory": "256Mi"}}}}


def save(**resources_by_name):
    """Write resizes that name their container, but not its old amounts."""
    entries = [
        {
            "json-patch": {
                "object": f"shop/Deployment/{name}",
                "patch": [{"op": "add", "path": RESOURCES, "value": new, "container": "app"}],
            }
        }
        for name, new in resources_by_name.items()
    ]
    Path("sizes.yaml").write_text(yaml.safe_dump(entries))


def run(line):
    return gate(f"{line} --edit ../sizes.yaml --no-fixes -o json --output-file patch=../edit.diff")


def edit(files, line="apps", live=None, **wanted):
    """Return the report after applying its patch. A second run must find nothing more to edit."""
    write_cluster(*(live or [deployment()]))
    write_pull_request(files, {})
    save(**(wanted or {"web": WANTED}))
    report = run(line).report
    assert git("status", "--porcelain") == ""
    if report["edit"]["edited"]:
        git("apply", *([] if report["edit"]["patch"]["hasContext"] else ["--unidiff-zero"]), "../edit.diff")
        again = run(line).report["edit"]
        assert (again["edited"], again["notEdited"]) == ([], report["edit"]["notEdited"])
    return report


def outcome(report):
    return report["verdict"], report["edit"]["patch"]["files"]


def messages(report, code="not-edited"):
    return [finding["message"] for finding in report["findings"] if finding["code"] == code]


def data_of(name):
    return yaml.safe_load(Path("head", name).read_text())


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_manifest_keeps_its_comments_and_gets_memory_in_mebibytes(newline):
    text = WEB.replace("100m", '"100m"  # measured').replace("\n", newline)

    report = edit({"apps/web.yaml": text})

    expected = text.replace('"100m"  # measured', f'"250m"  # measured{newline}            memory: 256Mi')
    assert (report["verdict"], Path("head/apps/web.yaml").read_bytes().decode()) == ("yes", expected)


def test_removed_limit_takes_its_empty_parent_along():
    limited = deployment(resources=LIMITED)

    edit({"apps/web.yaml": [limited]}, live=[limited], web={"requests": {"cpu": "100m"}})

    assert data_of("apps/web.yaml") == deployment()


def test_limit_that_only_the_repository_has_is_kept():
    edit({"apps/web.yaml": [deployment(resources=LIMITED)]}, web={"requests": {"cpu": "200m"}})

    assert data_of("apps/web.yaml") == deployment(resources=LIMITED | {"requests": {"cpu": "200m"}})


def test_container_is_found_by_its_name():
    changed = deployment()
    changed["spec"]["template"]["spec"]["containers"].insert(0, {"name": "proxy", "image": "proxy:1"})

    edit({"apps/web.yaml": [changed]}, web={"requests": {"cpu": "200m"}})

    proxy, app = data_of("apps/web.yaml")["spec"]["template"]["spec"]["containers"]
    assert ("resources" in proxy, app["resources"]) == (False, {"requests": {"cpu": "200m"}})


def test_patch_is_gated():
    report = edit({"apps/web.yaml": WEB}, web={"requests": {"cpu": "99"}})

    assert outcome(report) == ("no", ["apps/web.yaml"])


def test_fix_of_a_failing_edit_does_not_replace_its_patch():
    write_cluster(deployment())
    write_pull_request({"apps/web.yaml": WEB}, {})
    save(web={"requests": {"cpu": "99"}})

    result = gate("apps --edit ../sizes.yaml -o patch")

    assert (result.exit_code, "+            cpu: 99000m" in result.stdout) == (1, True)
    assert "do not merge" in result.stderr


def test_workload_of_another_repository_is_counted():
    report = edit({"apps/web.yaml": WEB}, web=WANTED, api=WANTED)

    assert (report["verdict"], [each["name"] for each in report["edit"]["notDeployed"]]) == ("yes", ["api"])


def test_sops_file_is_not_edited_and_the_rest_is():
    files = {"apps/web.yaml": WEB, "apps/api.yaml": [deployment("api"), "sops: {mac: 'ENC[AES256_GCM,data:a]'}\n"]}

    report = edit(files, web=WANTED, api=WANTED)

    assert outcome(report) == ("no", ["apps/web.yaml"])
    assert ["SOPS" in message for message in messages(report)] == [True]


def test_workload_of_an_application_that_does_not_render_is_not_edited():
    live = deployment("api")
    live["metadata"]["annotations"] = {"argocd.argoproj.io/tracking-id": "shop:apps/Deployment:shop/api"}
    files = {"apps/web.yaml": WEB, "apps/shop.yaml": [application({"path": "api", "plugin": {}})], "api/a.txt": ""}

    report = edit(files, live=[deployment(), live], web=WANTED, api=WANTED)

    assert (report["verdict"], [each["name"] for each in report["edit"]["notEdited"]]) == ("no", ["api"])


@pytest.mark.parametrize(
    ("entry", "problem"),
    [
        ({"scale": "shop/deploy/web=3"}, "only a json-patch"),
        ({"op": "replace", "path": "/spec/replicas", "value": 3}, "not /spec/replicas"),
        ({"op": "add", "path": RESOURCES, "value": {"requests": {"cpu": "much"}}}, "requests/cpu is not"),
        ({"op": "add", "path": RESOURCES.replace("0", "5"), "value": WANTED}, "lacks a container"),
        ({"json-patch": {"object": "shop/deploy/api", "patch": [{"op": "remove", "path": RESOURCES}]}}, "none of its"),
    ],
)
def test_unusable_file_is_an_error(entry, problem):
    write_cluster(deployment())
    write_pull_request({"apps/web.yaml": WEB}, {})
    entry = {"json-patch": {"object": "shop/deploy/web", "patch": [entry]}} if "op" in entry else entry
    Path("sizes.yaml").write_text(json.dumps([entry]))

    result = gate("apps --edit ../sizes.yaml -o patch")

    assert (result.exit_code, result.stdout) == (2, "")
    assert problem in " ".join(result.stderr.split())


@NEEDS_KUSTOMIZE
@pytest.mark.parametrize(
    ("other", "expected"),
    [
        ({}, "base/web.yaml"),
        ({"test/kustomization.yaml": "resources: [../base]\n"}, "prod/kustomization.yaml"),
        ({"clusters/test/apps.yaml": [kustomization("base")]}, "prod/kustomization.yaml"),
        ({"argocd/test.yaml": [application({"path": "{{ .name }}ase"})]}, "prod/kustomization.yaml"),
        ({"test/web.yaml": Path("../base/web.yaml")}, "prod/kustomization.yaml"),
        ({"clusters/prod/apps.yaml": [kustomization("prod")]}, "base/web.yaml"),
    ],
    ids=["alone", "overlay", "flux", "template", "link", "own resource"],
)
def test_base_is_edited_only_if_nothing_else_reads_it(other, expected):
    files = {name: text for name, text in OVERLAYS.items() if not name.startswith("test")}

    assert outcome(edit(files | other, "prod")) == ("yes", [expected])


@NEEDS_KUSTOMIZE
def test_base_of_other_overlays_is_not_edited_for_itself():
    report = edit(OVERLAYS, "base")

    assert outcome(report) == ("no", [])
    assert "base/kustomization.yaml cannot take a patch, because it is also read by prod" in messages(report)[0]


@NEEDS_KUSTOMIZE
def test_overlay_patch_keeps_the_order_of_containers_and_removes_a_limit():
    base = deployment(resources=LIMITED)
    base["spec"]["template"]["spec"]["containers"].insert(0, {"name": "proxy", "image": "proxy:1"})
    live = deployment("prod-web", resources=LIMITED)
    live["spec"]["selector"] = base["spec"]["selector"]
    live["spec"]["template"]["metadata"] = base["spec"]["template"]["metadata"]
    files = OVERLAYS | {
        "base/web.yaml": [base],
        "prod/kustomization.yaml": "resources: [../base]\nnamePrefix: prod-\n",
    }

    report = edit(files, "prod", live=[live], **{"prod-web": WANTED})

    assert (outcome(report), messages(report, "edit-side-effect")) == (("yes", ["prod/kustomization.yaml"]), [])


@NEEDS_KUSTOMIZE
def test_flux_resource_gets_the_patch_for_a_shared_directory():
    files = {"apps/web.yaml": WEB} | {f"clusters/{name}/apps.yaml": [kustomization()] for name in ("prod", "test")}

    assert outcome(edit(files, "clusters/prod")) == ("yes", ["clusters/prod/apps.yaml"])


@NEEDS_KUSTOMIZE
@pytest.mark.parametrize(("api_cpu", "is_shared"), [("2", True), ("300m", False), (None, False)])
def test_shared_line_is_edited_only_if_all_its_fields_want_the_value(api_cpu, is_shared):
    files = {
        "apps/all.yaml": [deployment(name, "${CPU}") for name in ("web", "api")],
        "root/apps.yaml": [kustomization(postBuild={"substitute": {"CPU": "100m"}})],
    }
    wanted = {name: {"requests": {"cpu": cpu}} for name, cpu in (("web", "2"), ("api", api_cpu)) if cpu}

    report = edit(files, "root", **wanted)

    assert outcome(report) == ("yes", ["root/apps.yaml" if is_shared else "apps/all.yaml"])


@NEEDS_HELM
@pytest.mark.parametrize("values", ["", "# Nothing yet.", "other: {}\n"])
@pytest.mark.parametrize("defaults", [CHART["chart/values.yaml"], "server:\n  resources: {}\n"])
@pytest.mark.rotates("defaults")
def test_default_of_a_chart_is_overridden_in_the_values_file(values, defaults):
    files = CHART | {"prod.yaml": values, "chart/values.yaml": defaults}

    report = edit(files, "chart --values prod.yaml -n shop")

    assert (outcome(report), data_of("prod.yaml")["server"]) == (("yes", ["prod.yaml"]), OVERRIDE["server"])


@NEEDS_HELM
@pytest.mark.parametrize(
    ("other", "expected"), [({}, "chart/values.yaml"), ({"chart/values-test.yaml": ""}, "root/a.yaml")]
)
def test_values_of_a_chart_are_its_only_applications_own(other, expected):
    files = CHART | other | {"root/a.yaml": [application({"path": "chart"})]}

    assert outcome(edit(files, "root")) == ("yes", [expected])


@NEEDS_HELM
def test_text_of_inline_values_is_edited_in_place():
    text = yaml.safe_dump(application({"path": "chart", "helm": {"values": "VALUES"}}))
    text = text.replace("VALUES", "|\n        # Kept.\n        password: hunter2-Xq7\n        other: {}")

    report = edit(CHART | {"root/a.yaml": text, "chart/values-test.yaml": ""}, "root")

    helm = data_of("root/a.yaml")["spec"]["source"]["helm"]
    assert (list(helm), yaml.safe_load(helm["values"])["server"]) == (["values"], OVERRIDE["server"])
    assert "# Kept." in helm["values"]
    assert "hunter2" not in json.dumps(report)


@NEEDS_HELM
@NEEDS_KUSTOMIZE
@pytest.mark.parametrize(("is_shared", "expected"), [(False, "base/web.yaml"), (True, "prod/kustomization.yaml")])
def test_helm_release_gets_values_or_a_patch(is_shared, expected):
    files = CHART | OVERLAYS | {"base/web.yaml": [helm_release()]}
    files = {name: text for name, text in files.items() if is_shared or not name.startswith("test")}

    assert outcome(edit(files, "prod")) == ("yes", [expected])


@NEEDS_HELM
def test_value_that_sets_another_workload_is_not_edited():
    files = CHART | {
        "chart/templates/api.yaml": CHART["chart/templates/web.yaml"].replace("web", "api"),
        "prod.yaml": "",
    }

    report = edit(files, "chart --values prod.yaml -n shop")

    assert outcome(report) == ("no", [])


@NEEDS_HELM
@pytest.mark.parametrize("proxy", [None, {}, {"resources": "SHARED"}], ids=["injected", "no key", "shared key"])
def test_container_that_cannot_be_edited_leaves_the_others_in_the_patch(proxy):
    live, rendered = deployment(), deployment(resources="OWN")
    live["spec"]["template"]["spec"]["containers"].append({"name": "proxy", "image": "proxy:1"})
    if proxy is not None:
        rendered["spec"]["template"]["spec"]["containers"].append({"name": "proxy", "image": "proxy:1"} | proxy)
    text = yaml.safe_dump_all([rendered, deployment("api", resources="SHARED")])
    text = text.replace("OWN", "{{ toJson .Values.server.resources }}")
    text = text.replace("SHARED", "{{ toJson .Values.other.resources }}")
    write_cluster(live)
    write_pull_request(CHART | {"chart/templates/web.yaml": text, "prod.yaml": ""}, {})
    patch = [{"op": "add", "path": RESOURCES.replace("0", index), "value": WANTED} for index in "01"]
    Path("sizes.yaml").write_text(json.dumps([{"json-patch": {"object": "shop/deploy/web", "patch": patch}}]))

    report = run("chart --values prod.yaml -n shop").report

    git("apply", "--unidiff-zero", "../edit.diff")
    assert (report["verdict"], data_of("prod.yaml")) == ("no", OVERRIDE)
    assert report["edit"]["edited"] == report["edit"]["notEdited"] != []
    assert ["proxy of" in message for message in messages(report)] == [True]


@NEEDS_HELM
@pytest.mark.parametrize("merge", ["<<", "!!merge <<"])
def test_anchor_that_another_workload_merges_is_left_out_of_a_batch(merge):
    names = ("web", "api", "draft")
    files = {
        f"chart/templates/{name}.yaml": template(name, f"{{{{ toJson .Values.{name}.resources }}}}") for name in names
    }
    values = f"api: &api\n  resources: {{}}\ndraft:\n  {merge}: *api\nweb:\n  resources: {{}}\n"

    report = edit(CHART | files | {"prod.yaml": values}, "chart --values prod.yaml -n shop", web=WANTED, api=WANTED)

    assert [each["name"] for each in report["edit"]["notEdited"]] == ["api"]
    assert data_of("prod.yaml") == {"web": OVERRIDE["server"], "api": {"resources": {}}, "draft": {"resources": {}}}


@NEEDS_HELM
def test_other_difference_is_listed():
    settings = "{apiVersion: v1, kind: ConfigMap, metadata: {name: all}, data: {a: {{ toJson .Values | quote }} }}"
    files = CHART | {"chart/templates/settings.yaml": settings, "prod.yaml": ""}

    report = edit(files, "chart --values prod.yaml -n shop")

    assert (report["verdict"], len(messages(report, "edit-side-effect"))) == ("unknown", 1)


@NEEDS_HELM
def test_application_set_for_several_clusters_is_not_edited():
    spec = application({"path": "chart", "helm": {"valuesObject": OVERRIDE}})["spec"]
    spec["destination"]["name"] = "{{name}}"
    generators = [{"list": {"elements": [{"name": "prod"}, {"name": "test"}]}}]
    body = {"metadata": {"name": "web-{{name}}"}, "spec": spec}
    generator = resource(
        "argoproj.io/v1alpha1", "ApplicationSet", "web", "argocd", generators=generators, template=body
    )

    files = CHART | {"root/set.yaml": [generator]}
    report = edit(files, f"root --destination prod --repo {URL}", web={"requests": {"cpu": "300m", "memory": "256Mi"}})

    assert outcome(report) == ("no", [])
    assert "another cluster" in messages(report)[0]


@NEEDS_HELM
def test_amount_of_a_component_that_sounds_secret_is_edited():
    files = {name: text.replace("server", "auth") for name, text in CHART.items()}

    assert outcome(edit(files, "chart -n shop")) == ("yes", ["chart/values.yaml"])


@NEEDS_KUSTOMIZE
@pytest.mark.parametrize(
    ("components", "expected"), [([], "small/patch.yaml"), (["../small"], "prod/kustomization.yaml")]
)
def test_component_of_another_cluster_is_not_edited(components, expected):
    files = OVERLAYS | {
        "small/kustomization.yaml": "kind: Component\npatches: [{path: patch.yaml}]\n",
        "small/patch.yaml": WEB,
        "prod/kustomization.yaml": "resources: [../base]\ncomponents: [../small]\n",
        "clusters/test/apps.yaml": [kustomization("test", components=components)],
    }

    assert outcome(edit(files, "prod", web={"requests": {"cpu": "200m"}})) == ("yes", [expected])


@NEEDS_HELM
@pytest.mark.parametrize(("other", "expected"), [({}, True), ({"root/values-test.yaml": ""}, False)])
def test_default_of_a_parent_chart_is_not_edited_if_it_has_other_values(other, expected):
    values = {"server": {"resources": {"requests": {"cpu": "{{ .Values.cpu }}"}}}}
    files = CHART | {
        "chart/values-test.yaml": "",
        "root/Chart.yaml": "{apiVersion: v2, name: root, version: 1.0.0}",
        "root/values.yaml": "cpu: 100m\n",
        "root/templates/web.yaml": [application({"path": "chart", "helm": {"valuesObject": values}})],
    }

    report = edit(files | other, "root", web={"requests": {"cpu": "200m"}})

    assert report["edit"]["patch"]["files"] == (["root/values.yaml"] if expected else [])


@NEEDS_KUSTOMIZE
@pytest.mark.parametrize(
    ("comment", "expected"), [("Edit freely.", "web.yaml"), ("DO NOT EDIT.", "kustomization.yaml")]
)
def test_generated_file_gets_a_patch_next_to_it(comment, expected):
    files = {
        "apps/system/web.yaml": f"---\n# {comment}\n{WEB}",
        "apps/system/kustomization.yaml": "resources: [web.yaml]\n",
    }

    assert outcome(edit(files)) == ("yes", [f"apps/system/{expected}"])


@NEEDS_HELM
def test_key_is_found_although_the_chart_refuses_a_marker_in_another():
    check = '{{ if .Values.other.resources }}{{ fail "other takes no resources" }}{{ end }}'
    files = CHART | {"chart/templates/check.yaml": check, "prod.yaml": "# Production.\n"}

    report = edit(files, "chart --values prod.yaml -n shop")

    assert (report["verdict"], data_of("prod.yaml")) == ("yes", OVERRIDE)


@NEEDS_HELM
@pytest.mark.parametrize(
    "other", [{}, {"root/ci/prod-values.yaml": Path("../../prod.yaml")}], ids=["alone", "link for chart-testing"]
)
def test_app_of_apps_gets_the_key_in_its_values_and_leaves_the_chart_to_other_clusters(other):
    child = application({"path": "chart", "helm": {"values": "VALUES"}})
    name = child["metadata"]["name"]
    entry = {"name": name, "labels": {"team": "shop"}, "helmValues": {"tier": "front"}}
    parent = {
        "root/Chart.yaml": "{apiVersion: v2, name: root, version: 1.0.0}",
        "root/templates/a.yaml": yaml.safe_dump(child).replace(
            "VALUES", "{{ (first .Values.apps).helmValues | toYaml | quote }}"
        ),
        "prod.yaml": yaml.safe_dump({"apps": [entry]}),
        "test.yaml": yaml.safe_dump({"apps": [entry]}),
    }

    report = edit(CHART | parent | other, "root --values prod.yaml -n argocd")

    assert outcome(report) == ("yes", ["prod.yaml"])
    assert data_of("prod.yaml") == {"apps": [entry | {"helmValues": {"tier": "front"} | OVERRIDE}]}
