"""A change that reaches what the renderer has left out is doubted, and the step for that doubt settles it."""

import json
import re
import shlex
import shutil
from pathlib import Path

import pytest
import yaml

from tests.support.gitops import (
    CHART,
    NEEDS_HELM,
    NEEDS_KUSTOMIZE,
    RenderedChange,
    application,
    deployment,
    git,
    kustomization,
    resource,
    write_pull_request,
)
from tests.support.repository_gate import LARGE, WEB, doubts, gate, verdict, write_cluster

pytestmark = [pytest.mark.needs("git"), pytest.mark.usefixtures("cluster")]
PLAIN = {"apps/web.yaml": WEB}
API = {"apps/api.yaml": [deployment("api")]}


@pytest.fixture
def cluster(in_tmp_path):
    write_cluster(deployment())


def flags_of(step):
    return " ".join(re.findall(r"--(?:allow-caveat|repo) \S*[^\s.]", step))


def named(obj, name):
    return obj | {"metadata": obj["metadata"] | {"name": name}}


def write_moved_submodule(files, path, monkeypatch):
    """Create the checkout `clone`, which lacks the submodule. Its new commit does not fit."""
    monkeypatch.setenv("GIT_CONFIG_PARAMETERS", "'protocol.file.allow=always'")
    write_pull_request({"web.yaml": WEB}, {"web.yaml": LARGE})
    git("commit", "--all", "--message=large")
    shutil.move("head", "library")
    write_pull_request(files, {})
    git("submodule", "add", "-b", "main", str(Path("library").resolve()), path)
    git("commit", "--message=submodule")
    git("branch", "--force", "main")
    git("checkout", "change", directory=f"head/{path}")
    git("commit", "--all", "--message=move")
    git("clone", ".", "../clone")
    git("remote", "add", "forge", application()["spec"]["source"]["repoURL"], directory="clone")


def argo(**source):
    return API | {"root/app.yaml": [application(source)]}


CLONE = {"directory": "clone", "base_ref": "origin/main"}


@pytest.mark.parametrize(
    ("line", "files", "path", "is_read"),
    [
        ("apps", API, "apps/vendor", True),
        ("apps", API, "theme", False),
        ("root", argo(path="vendor"), "vendor", True),
        ("root", argo(directory={"recurse": True}), "apps/vendor", True),
        ("root", argo(), "apps/vendor", False),
        *(
            pytest.param(
                "root", argo() | {"apps/kustomization.yaml": text}, "apps/vendor", is_read, marks=NEEDS_KUSTOMIZE
            )
            for text, is_read in [("resources: [vendor/web.yaml]", True), ("resources: [api.yaml]", False)]
        ),
    ],
)
def test_moved_submodule_is_doubted_if_it_is_read(line, files, path, is_read, monkeypatch):
    write_moved_submodule(files, path, monkeypatch)

    steps = list(doubts(line, **CLONE).values())

    assert len(steps) == is_read
    if is_read:
        git(*shlex.split(steps[0].rstrip("."))[2:], directory="clone")
        assert verdict(line, **CLONE) == "no"


def test_stale_submodule_is_doubted(monkeypatch):
    write_moved_submodule(API, "apps/vendor", monkeypatch)
    git("checkout", "main", directory="head/apps/vendor")

    assert list(doubts()) == ["apps.vendor"]


def test_absent_submodule_that_has_not_moved_is_no_doubt(monkeypatch):
    write_moved_submodule(API, "apps/vendor", monkeypatch)

    assert not doubts(directory="clone", base_ref="HEAD")


def to_cluster(name, path, /, **destination):
    return named(application({"path": path}, destination={"namespace": "shop"} | destination), name)


def marked(field, values):
    web = deployment()
    web["metadata"][field] = web["metadata"].get(field, {}) | values
    return web


def tracked_by(name):
    return marked("annotations", {"argocd.argoproj.io/tracking-id": f"{name}:apps/Deployment:shop/web"})


SERVER = "https://prod.example.com"
TWO_CLUSTERS = {
    "root/apps.yaml": [to_cluster("api", "api", name="prod"), to_cluster("web", "apps", server=SERVER)],
    "api/api.yaml": [deployment("api")],
    "apps/web.yaml": WEB,
}


@pytest.mark.parametrize(
    ("live", "files", "changes", "is_doubted"),
    [
        ([deployment()], {}, {"apps/web.yaml": LARGE}, True),
        ([tracked_by("web")], {"apps/a.jsonnet": ""}, {"apps/web.yaml": LARGE}, True),
        ([deployment()], {}, {"apps/README.md": "text"}, False),
        ([], {}, {"apps/web.yaml": LARGE}, False),
        ([deployment()], {"api/web.yaml": WEB}, {"apps/web.yaml": LARGE}, False),
        ([tracked_by("api")], {}, {"apps/web.yaml": LARGE}, False),
    ],
    ids=["unowned", "tracked", "same objects", "absent", "copy for staging", "owned by a plugin"],
)
def test_other_destination_is_doubted_if_only_it_explains_a_workload(live, files, changes, is_doubted):
    write_cluster(*live)
    write_pull_request(TWO_CLUSTERS | files | {"root.yaml": [to_cluster("root", "root", name="hub")]}, changes)

    steps = doubts("root.yaml --destination prod")

    assert list(steps) == ["web"] * is_doubted
    if is_doubted:
        assert verdict(f"root.yaml --destination prod {flags_of(steps['web'])}") == "yes"


@pytest.mark.parametrize("flag", ["", "--destination prod", f"--destination {SERVER}"])
def test_secret_of_a_cluster_links_its_name_and_its_server(flag):
    metadata = {"name": "prod", "namespace": "argocd", "labels": {"argocd.argoproj.io/secret-type": "cluster"}}
    data = {"name": "prod", "server": SERVER}
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data}
    write_pull_request(TWO_CLUSTERS | {"root/prod.yaml": [secret]}, {"apps/web.yaml": LARGE})

    assert verdict(f"root {flag}") == "no"


def flux_labels(name):
    return {"kustomize.toolkit.fluxcd.io/name": name, "kustomize.toolkit.fluxcd.io/namespace": "flux-system"}


@NEEDS_KUSTOMIZE
@pytest.mark.parametrize("path", ["./apps", "./nested"])
@pytest.mark.parametrize(
    ("live", "is_doubted"), [([deployment()], True), ([], False), ([marked("labels", flux_labels("api"))], False)]
)
def test_kube_config_is_doubted_if_only_it_explains_a_workload(live, is_doubted, path):
    remote = kustomization("remote", path=path, kubeConfig={"secretRef": {"name": "prod"}})
    files = {"root/apps.yaml": [remote, kustomization("api")], "nested/apps.yaml": [kustomization()]}
    write_cluster(*live)
    write_pull_request(PLAIN | files | {"api/api.yaml": [deployment("api")]}, {"apps/web.yaml": LARGE})

    assert bool(doubts("root")) == is_doubted


def resource_set(path, *, as_text=False, **spec):
    child = kustomization("<< inputs.app >>", path=path, **spec)
    content = {"resourcesTemplate": yaml.safe_dump(child)} if as_text else {"resources": [child]}
    return [resource("fluxcd.controlplane.io/v1", "ResourceSet", "apps", inputs=[{"app": "shop"}], **content)]


SET_FILES = {
    "apps/shop/kustomization.yaml": "resources: [../../common/web.yaml]",
    "common/web.yaml": WEB,
    "shop/web.yaml": WEB,
    "staging/web.yaml": WEB,
}


@pytest.mark.parametrize("as_text", [False, True])
@pytest.mark.parametrize(
    ("path", "changed", "is_doubted"),
    [
        ("./apps/<< inputs.app >>", "apps/shop/new.yaml", True),
        ("./apps/<< inputs.app >>", "common/web.yaml", True),
        ("./apps/sh<< inputs.rest >>", "apps/shop/new.yaml", True),
        ("<< inputs.app >>", "shop/web.yaml", True),
        ("./<< inputs.other >>", "staging/web.yaml", True),
        ("<< inputs.app >>", "staging/web.yaml", False),
        ("./apps/<< inputs.app >>", "staging/web.yaml", False),
        ("./apps/<< inputs.app >>", "apps/README.md", False),
        ("./apps/<< inputs.app >>", "apps/other/web.yaml", False),
        ("./apps/<< inputs.app >>", "apps/shopping/web.yaml", False),
        ("./apps/<< inputs.app | upper >>", "apps/other/web.yaml", True),
        ("./apps/<< inputs.app >>/<< inputs.other >>", "apps/shop/eu/web.yaml", True),
        ("./apps/<< inputs.app >>/<< inputs.other >>", "apps/other/eu/web.yaml", False),
        ("./<< inputs.other >>", "Makefile", False),
    ],
)
@pytest.mark.rotates("as_text")
def test_resource_set_is_doubted_if_its_path_leads_to_the_change(path, changed, is_doubted, as_text):
    write_pull_request(SET_FILES | {"root/set.yaml": resource_set(path, as_text=as_text)}, {changed: LARGE})

    assert list(doubts("root")) == ["apps"] * is_doubted


@pytest.mark.parametrize("as_text", [False, True])
@pytest.mark.parametrize(
    ("spec", "own_spec", "files"),
    [
        ({"components": ["../other"]}, {}, {}),
        ({}, {"inputsFrom": [{"name": "previews"}]}, {}),
        ({}, {}, {"apps/shop/next.yaml": [kustomization("next", path="./apps/other")]}),
    ],
    ids=["component", "provider", "nested"],
)
def test_resource_set_reaches_beyond_the_paths_of_its_inputs(spec, own_spec, files, as_text):
    [owner] = resource_set("./apps/<< inputs.app >>", as_text=as_text, **spec)
    owner["spec"] |= own_spec
    write_pull_request(SET_FILES | files | {"root/set.yaml": [owner]}, {"apps/other/web.yaml": LARGE})

    assert list(doubts("root")) == ["apps"]


def test_output_of_render_has_the_doubt_too():
    base = PLAIN | {"root/set.yaml": resource_set("./apps")}

    report = RenderedChange(base, base | {"apps/web.yaml": LARGE}).gate()

    assert [each["code"] for each in report["findings"] if each["weight"] == "unknown"] == ["not-rendered"]


OLD_URL = "https://git.example.com/acme/old-name.git"


@pytest.mark.parametrize(
    ("changes", "other_path", "is_doubted"),
    [
        ({"apps/web.yaml": LARGE}, "api", True),
        ({"apps/new.yaml": LARGE.replace("web", "new")}, "api", True),
        ({"apps/README.md": "text"}, "api", False),
        ({"apps/web.yaml": WEB + "# A comment.\n"}, "apps", False),
    ],
)
def test_other_url_is_doubted_if_it_reads_a_changed_file(changes, other_path, is_doubted, monkeypatch):
    applications = [application({"repoURL": OLD_URL}), named(application({"path": other_path}), "api")]
    write_pull_request(PLAIN | {"root/apps.yaml": applications, "api/api.yaml": [deployment("api")]}, changes)
    monkeypatch.setenv("GIT_CONFIG_PARAMETERS", f"'url.{Path('head').resolve()}.insteadOf={OLD_URL}'")

    steps = doubts("root", is_offline=False)

    assert list(steps) == ["shop"] * is_doubted
    if is_doubted:
        assert verdict(f"root {flags_of(steps['shop'])}") == "no"


@pytest.mark.parametrize("file", ["rendered.yaml", "../rendered.yaml"])
@pytest.mark.parametrize(("output", "expected"), [(WEB, "yes"), (LARGE, "no")])
def test_step_for_an_unrendered_chart_leads_to_a_verdict(file, output, expected):
    def root(version):
        source = {"repoURL": "https://charts.example.com", "chart": "web", "path": "", "targetRevision": version}
        return {"root/shop.yaml": [application(source, project="default")]}

    write_pull_request(root("1.0.0"), root("2.0.0"))
    (step,) = doubts("root").values()
    Path("head", file).write_text(output)

    assert verdict(f"root -f {file} {flags_of(step)}") == expected


@pytest.mark.parametrize(
    ("before", "after", "expected"), [("main", "large", "no"), ("large", "large", "yes"), ("HEAD", "main", "yes")]
)
def test_branch_is_rendered_if_the_change_points_a_source_at_it(before, after, expected):
    write_pull_request(PLAIN | {"root/app.yaml": [application({"targetRevision": before})]}, {"apps/web.yaml": LARGE})
    git("switch", "--create", "large")
    git("commit", "--all", "--message=large")
    git("switch", "change")
    Path("head/root/app.yaml").write_text(yaml.safe_dump(application({"targetRevision": after})))

    assert verdict("root") == expected


TEMPLATE = '# The size.\n{{ required "a size is needed" .Values.size }}\n'
BROKEN_BUILDS = {
    "chart": (CHART, {"chart/templates/a.yaml": TEMPLATE}, "chart/templates/a.yaml, line 2", "is needed"),
    "apps": (
        PLAIN | {"apps/kustomization.yaml": "resources:\n- web.yaml\n"},
        {"apps/kustomization.yaml": "# The shop.\nresources:\n- wbe.yaml\n"},
        "apps/kustomization.yaml, line 3",
        "no such file",
    ),
    "base": (
        {"base/web.yaml": WEB, "base/kustomization.yaml": "resources: [web.yaml]\n"},
        {"base/web.yaml": WEB.replace("kind: Deployment", "kind: a: b")},
        "base/web.yaml, line 3",
        "mapping values",
    ),
}


@NEEDS_HELM
@NEEDS_KUSTOMIZE
@pytest.mark.parametrize("is_application", [False, True])
@pytest.mark.parametrize("path", BROKEN_BUILDS)
def test_report_has_the_error_of_a_build_with_its_line(path, is_application):
    base, changes, place, cause = BROKEN_BUILDS[path]
    write_pull_request(base | {"root/app.yaml": [application({"path": path})]}, changes)

    report = json.dumps(gate(f"{'root' if is_application else path} --no-fixes -o json").report)

    assert (place in report, cause in report, "/kschedctl-" in report) == (True, True, False)
