"""The recipes of the GitOps guide, as written, with real Helm and Kustomize. Charts are served on loopback."""

import contextlib
import functools
import os
import re
import shutil
import subprocess
import sys
import threading
from http.server import HTTPServer, SimpleHTTPRequestHandler
from pathlib import Path

import pytest
import yaml

from tests.support import cli
from tests.support import manifests as m
from tests.support.pull_requests import CONFIG_MAP, NODES, SYSTEM, app, deploy, save

pytestmark = pytest.mark.needs("helm", "kubectl")
ROOT = Path(__file__).parents[2]
GUIDE = (ROOT / "docs/guides/gitops.md").read_text()
URL = "https://git.example.com/acme/shop.git"
WEB = yaml.safe_dump(m.workload("Deployment", "web", m.pod_spec("{{ .Values.cpu }}"), None))
CHART = {
    "chart/Chart.yaml": [{"apiVersion": "v2", "name": "shop", "version": "1.0.0"}],
    "chart/values.yaml": [{"cpu": 100}],
    "chart/templates/web.yaml": [WEB],
    "chart/templates/all.yaml": ["{apiVersion: v1, kind: Secret, metadata: {name: s}, data: {a: {{ randAlpha 8 }}}}"],
}
ENCRYPTED = m.manifest("v1", "Secret", "hidden", "shop", stringData={"DOMAIN": "ENC[AES256_GCM,a]"}, sops={"mac": "a"})


def application(*sources, name="shop"):
    spec = {"sources": [{"repoURL": URL} | source for source in sources], "destination": {"namespace": "shop"}}
    return m.manifest("argoproj.io/v1alpha1", "Application", name, "argocd", spec=spec)


def argo(*sources, **files):
    return {**CHART, "argocd/shop.yaml": [application(*sources)], **{f"{k}.yaml": [v] for k, v in files.items()}}


def helm(**options):
    return {"path": "chart", "helm": options}


def application_set(generator, path, **fields):
    template = application({"path": path})
    template = {"metadata": {"name": "shop"}, "spec": template["spec"]}
    spec = {"generators": [generator], "template": template, **fields}
    return [m.manifest("argoproj.io/v1alpha1", "ApplicationSet", "all", "argocd", spec=spec)]


def flux(*documents, **spec):
    spec = {"path": "./apps", "sourceRef": {"kind": "GitRepository", "name": "flux-system"}, "prune": True} | spec
    spec["decryption"] = {"provider": "sops"}
    root = m.manifest("kustomize.toolkit.fluxcd.io/v1", "Kustomization", "apps", "flux-system", spec=spec)
    return {**CHART, "clusters/prod/apps.yaml": [root], "apps/all.yaml": [ENCRYPTED, *documents]}


def helm_release(chart="chart", kind="GitRepository", **spec):
    spec |= {"chart": {"spec": {"chart": chart, "version": "1.x", "sourceRef": {"kind": kind, "name": "charts"}}}}
    return m.manifest("helm.toolkit.fluxcd.io/v2", "HelmRelease", "shop", "shop", spec=spec)


def values(cpu):
    return m.manifest("v1", "ConfigMap", "values", "shop", data={"values.yaml": f"cpu: {cpu}"})


def patches(cpu):
    return [{"patch": yaml.safe_dump(app("web", cpu=cpu)), "target": {"kind": "Deployment"}}]


VALUES_FROM = [{"kind": "ConfigMap", "name": "values"}]
PARAMETER = {"name": "cpu", "value": "100"}
GIT = {"git": {"repoURL": URL, "directories": [{"path": "apps/*"}]}}
PLAIN = {"apps/a/kustomization.yaml": [{"resources": ["web.yaml"]}], "apps/a/web.yaml": [app("web")]}
# Each gives the files for a cpu request, which must win over all others.
REPOSITORIES = {
    "Argo CD: chart": lambda cpu, _: argo({"path": "chart"}) | {"chart/values.yaml": [{"cpu": cpu}]},
    "Argo CD: valueFiles": lambda cpu, _: argo(
        helm(valueFiles=["../a.yaml", "/b.yaml"]), a={"cpu": 1}, b={"cpu": cpu}
    ),
    "Argo CD: values": lambda cpu, _: argo(helm(valueFiles=["/a.yaml"], values=f"cpu: {cpu}"), a={"cpu": 1}),
    "Argo CD: valuesObject": lambda cpu, _: argo(helm(values="cpu: 1", valuesObject={"cpu": cpu})),
    "Argo CD: valuesObject replaces values": lambda cpu, _: argo(
        helm(valueFiles=["/a.yaml"], values="cpu: 1", valuesObject={"other": 1}), a={"cpu": cpu}
    ),
    "Argo CD: parameters": lambda cpu, _: argo(
        helm(valuesObject={"cpu": 1}, parameters=[PARAMETER | {"value": f"{cpu}"}])
    ),
    "Argo CD: override file": lambda cpu, _: (
        argo(helm(parameters=[PARAMETER]))
        | {"chart/.argocd-source-shop.yaml": [{"helm": {"parameters": [PARAMETER | {"value": f"{cpu}"}]}}]}
    ),
    "Argo CD: ref": lambda cpu, url: argo(
        {"repoURL": url, "chart": "shop", "targetRevision": "1.0.0", "helm": {"valueFiles": ["$own/a.yaml"]}},
        {"ref": "own"},
        a={"cpu": cpu},
    ),
    "Argo CD: dependency": lambda cpu, url: (
        argo({"path": "parent"})
        | {
            "parent/Chart.yaml": [
                {"apiVersion": "v2", "name": "p", "version": "1.0.0"}
                | {"dependencies": [{"name": "shop", "version": "1.0.0", "repository": url}]}
            ],
            "parent/values.yaml": [{"shop": {"cpu": cpu}}],
        }
    ),
    "Argo CD: directory": lambda cpu, _: (
        argo({"path": "apps", "directory": {"recurse": True, "exclude": "{old,x}/*"}})
        | {"apps/a/web.yaml": [app("web", cpu=cpu)], "apps/old/web.yaml": [app("web")], "apps/data.yaml": [{"a": cpu}]}
    ),
    "Argo CD: kustomize": lambda cpu, _: argo({"path": "apps/a", "kustomize": {"patches": patches(cpu)}}) | PLAIN,
    "Argo CD: set": lambda cpu, _: (
        PLAIN | {"argocd/all.yaml": application_set(GIT, "{{path}}"), "apps/a/web.yaml": [app("web", cpu=cpu)]}
    ),
    "Argo CD: Go template": lambda cpu, _: (
        PLAIN
        | {"apps/a/web.yaml": [app("web", cpu=cpu)]}
        | {
            "argocd/all.yaml": application_set(
                {"matrix": {"generators": [GIT, {"list": {"elements": [{"top": "APPS"}]}}]}},
                "{{ .top | lower }}/{{ .path.basename }}",
                goTemplate=True,
            )
        }
    ),
    "Flux: patches": lambda cpu, _: flux(app("web"), patches=patches(cpu)),
    "Flux: variables": lambda cpu, _: (
        flux(
            app("web", cpu="${CPU:=1}", env={"A": "${DOMAIN}"}),
            postBuild={"substituteFrom": [*VALUES_FROM, {"kind": "Secret", "name": "hidden"}]},
        )
        | {
            "clusters/prod/values.yaml": [
                m.manifest("v1", "ConfigMap", "values", "flux-system", data={"CPU": str(cpu)})
            ]
        }
    ),
    "Flux: valuesFrom": lambda cpu, _: flux(values(cpu), helm_release(valuesFrom=VALUES_FROM)),
    "Flux: values": lambda cpu, url: flux(
        values(1),
        m.manifest("source.toolkit.fluxcd.io/v1", "HelmRepository", "charts", "shop", spec={"url": url}),
        helm_release("shop", "HelmRepository", valuesFrom=VALUES_FROM, values={"cpu": cpu}),
    ),
    "Flux: postRenderers": lambda cpu, _: flux(helm_release(postRenderers=[{"kustomize": {"patches": patches(cpu)}}])),
    "Helm": lambda cpu, _: CHART | {"values-prod.yaml": [{"cpu": cpu}]},
    "Kustomize": lambda cpu, _: (
        PLAIN | {"overlays/prod/kustomization.yaml": [{"resources": ["../../apps/a"], "patches": patches(cpu)}]}
    ),
    "Plain manifests": lambda cpu, _: {"manifests/a/web.yaml": [app("web", cpu=cpu)]},
}


@pytest.fixture(scope="module")
def charts(tmp_path_factory):
    directory = tmp_path_factory.mktemp("charts")
    for path, documents in CHART.items():
        save(directory / path, documents)
    subprocess.run("helm package chart && helm repo index .", shell=True, cwd=directory, check=True)
    server = HTTPServer(("127.0.0.1", 0), functools.partial(SimpleHTTPRequestHandler, directory=directory))
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    yield f"http://127.0.0.1:{server.server_port}"
    server.shutdown()
    server.server_close()


@pytest.fixture
def follow(in_tmp_path):
    """Return a function that commits some revisions, and follows a recipe for the last two."""
    deploy([], [*NODES, *SYSTEM])
    environment = os.environ | {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}", "no_proxy": "*"}

    def shell(script):
        return subprocess.run(["bash", "-ec", script], cwd="repo", env=environment, capture_output=True, text=True)

    def run(section, *revisions, setup=":", flags=""):
        shutil.rmtree("repo", ignore_errors=True)
        Path("repo").mkdir()
        shell(f"git init -qb main; git remote add origin {URL}; git config user.name a; git config user.email a@a")
        for files in revisions:
            shell(f"git rm -qr --ignore-unmatch .; {'git switch -c change' if files is revisions[-1] else ''}")
            for path, documents in files.items():
                save(f"repo/{path}", documents)
            shell("git add .; git commit -q --allow-empty -m a")
        shell(setup)
        script = re.search(r"```sh\n(.*?)```", GUIDE, re.DOTALL)[1].replace("origin/main", f"main {flags}")
        arguments = re.search(rf"(?m)^\| {section} \| `(.*?)`", GUIDE)[1]
        done = shell(script.replace("clusters/prod", arguments).replace("prod.json.gz", "../cluster.json --no-fixes"))
        assert shell("git status --short").stdout == ""
        print(done.stdout, done.stderr)
        return done.returncode

    return run


def compared_objects(side):
    """Return the kinds and names in the `base` or `head` of the Argo CD change that was followed last."""
    with contextlib.chdir("repo"):
        subprocess.run(["git", "worktree", "add", "--quiet", "../base", "main"], check=True)
        cli.run("render", "argocd", "--base", "../base", "--output", "../rendered", exit_codes=(0,))
    objects = [obj for path in Path("rendered", side).iterdir() for obj in yaml.safe_load_all(path.read_text())]
    return [(obj["kind"], obj["metadata"]["name"]) for obj in objects]


@pytest.mark.parametrize("name", REPOSITORIES)
@pytest.mark.slow("Argo CD: values", "Argo CD: set", "Flux: val", "Helm", "Kustomize", "Plain")
def test_recipe_sees_the_value_that_wins(follow, charts, name):
    section = name.partition(":")[0]
    files = REPOSITORIES[name]

    assert follow(section, files(200, charts), files(300, charts)) == 0
    assert follow(section, files(200, charts), files(9000, charts)) == 1


@pytest.mark.parametrize("name", ["Argo CD: values", "Flux: valuesFrom", "Helm", "Kustomize", "Plain manifests"])
@pytest.mark.slow("Argo CD", "Flux", "Plain")
def test_application_may_be_added_or_deleted_but_not_mistyped(follow, name):
    section = name.partition(":")[0]
    files = REPOSITORIES[name]

    assert [follow(section, {}, files(cpu, "")) for cpu in (200, 9000)] == [0, 1]
    assert [follow(section, files(200, ""), {}), follow(section, {}, {})] == [0, 2]


@pytest.mark.parametrize(("prefix", "code"), [("heads", 1), ("remotes/origin", 1), ("tags", 0)])
def test_branch_that_is_named_like_a_version_is_not_pinned(follow, prefix, code):
    source = {"path": "chart", "targetRevision": "release-1.2.0"}
    base, head = (argo(source) | {"chart/values.yaml": [{"cpu": cpu}]} for cpu in (200, 9000))

    assert follow("Argo CD", base, head, setup=f"git update-ref refs/{prefix}/release-1.2.0 main") == code


@pytest.mark.parametrize("flag", ["--set", "--set-string"])
def test_set_overrides_the_values_files(follow, flag):
    files = REPOSITORIES["Helm"](200, "")

    assert [follow("Helm", {}, files, flags=f"{flag} cpu={cpu}") for cpu in (300, 9000)] == [0, 1]


def test_unchanged_application_is_not_written_despite_random_values(follow):
    assert follow("Argo CD", argo(helm()), argo(helm())) == 0
    assert compared_objects("head") == []


def test_application_that_cannot_be_rendered_blocks_only_changes_to_it(follow):
    def files(cpu, other_cpu):
        other = {"argocd/other.yaml": [application({"path": "other", "plugin": {}}, name="other")]}
        return argo(helm(values=f"cpu: {cpu}")) | other | {"other/settings.yaml": [{"cpu": other_cpu}]}

    assert [follow("Argo CD", files(1, 1), head) for head in (files(2, 1), files(1, 2))] == [0, 2]


@pytest.mark.slow
def test_inline_value_that_names_a_directory_is_no_reference(follow):
    def files(cpu):
        source = {"path": "other", "plugin": {}, "helm": {"valuesObject": {"tier": "docs"}}}
        other = {"argocd/other.yaml": [application(source, name="other")], "other/settings.yaml": [{}]}
        return argo(helm()) | other | {"docs/example.yaml": [{"cpu": cpu}]}

    assert follow("Argo CD", files(1), files(2)) == 0


@pytest.mark.slow
def test_repair_is_compared_with_the_last_commit_that_renders(follow):
    widget = m.manifest("example.com/v1", "Widget", "a")
    working = argo({"path": "apps/a"}) | PLAIN | {"apps/a/web.yaml": [app("web"), widget]}
    broken = working | {"apps/a/kustomization.yaml": [{"resources": ["missing.yaml"]}]}

    assert [follow("Argo CD", working, broken), follow("Argo CD", working, broken, dict(working))] == [1, 0]


@pytest.mark.slow
@pytest.mark.parametrize("broken_count", [2, 5, 12])
def test_repair_finds_the_newest_commit_that_renders(follow, broken_count):
    def files(size):
        return (
            argo({"path": "apps/a"}) | PLAIN | {"apps/a/web.yaml": [m.manifest("a.io/v1", "Widget", "a", size=size)]}
        )

    broken = files(2) | {"apps/a/kustomization.yaml": [{"resources": ["missing.yaml"]}]}

    assert follow("Argo CD", *[files(1)] * 4, files(2), *[broken] * broken_count, files(2)) == 0


@pytest.mark.parametrize(("deployed_cpu", "code"), [(200, 1), (9000, 0)])
def test_resumed_kustomization_is_compared_with_the_commit_before_its_suspension(follow, deployed_cpu, code):
    large = app("web", cpu=9000)
    deploy([app("web", cpu=deployed_cpu)], [*NODES, *SYSTEM])

    assert follow("Flux", flux(app("web", cpu=deployed_cpu)), flux(large, suspend=True), flux(large)) == code


def test_objects_of_a_broken_application_are_not_pruned(follow):
    child = application({"path": "apps/a"}, name="child")
    parent = {"parent/kustomization.yaml": [{"resources": ["all.yaml"]}], "parent/all.yaml": [child, CONFIG_MAP]}
    working = argo({"path": "parent"}) | PLAIN | parent

    assert follow("Argo CD", working, working | {"parent/kustomization.yaml": [{"resources": ["missing.yaml"]}]}) == 1
    assert compared_objects("base") == [("Application", "shop")]


def test_invalid_manifest_in_a_directory_is_not_skipped(follow):
    files = argo({"path": "apps"}) | {"apps/all.yaml": [CONFIG_MAP]}

    assert follow("Argo CD", files, files | {"apps/web.yaml": ["kind: Pod\nmetadata: [\n"]}) == 2


def test_source_that_cannot_be_rendered_hides_no_other_source(follow):
    def files(cpu, value=1):
        failing = {"path": "other", "plugin": {}, "helm": {"valueFiles": ["$own/a.yaml"]}}
        own = {"apps/web.yaml": [app("web", cpu=cpu)], "other/settings.yaml": [{}]}
        return argo(failing, {"path": "apps", "ref": "own"}, a={"cpu": value}) | own

    assert [follow("Argo CD", files(1), head) for head in (files(2), files(9000), files(1, 2))] == [0, 1, 2]


@pytest.mark.slow
def test_sync_settings_of_an_application_that_cannot_be_rendered_may_change(follow):
    def files(text, **spec):
        resource = application({"path": "other", "plugin": {"name": "docs"}})
        resource["metadata"]["annotations"] = {"argocd.argoproj.io/sync-wave": text}
        resource["spec"] |= spec
        root = application({"path": "argocd"}, name="root")
        return {"argocd/shop.yaml": [resource, root], "other/README.md": [text], "docs/a.yaml": [text]}

    harmless = files("2", syncPolicy={"retry": {"limit": 3}, "syncOptions": ["ServerSideApply=true"]})
    moved = files("1", destination={"namespace": "b"})
    replaced = files("1", syncPolicy={"syncOptions": ["Force=true"]})
    assert [follow("Argo CD", files("1"), head) for head in (harmless, moved, replaced)] == [0, 2, 2]


@pytest.mark.slow
def test_timing_of_a_release_that_cannot_be_rendered_may_change(follow):
    def files(**spec):
        return flux(helm_release("shop", "HelmRepository", **spec))

    heads = files(interval="1h", upgrade={"remediation": {"retries": 3}}), files(values={"timeout": 1})
    assert [follow("Flux", files(), head) for head in heads] == [0, 2]


def test_application_that_cannot_be_rendered_stands_for_those_that_it_creates(follow):
    def files(cpu, note=""):
        own = {"other/child.yaml": [application({"path": "apps"}, name="child")], "docs/a.txt": [note]}
        return argo({"path": "other", "plugin": {}}) | own | {"apps/web.yaml": [app("web", cpu=cpu)]}

    assert [follow("Argo CD", files(1), head) for head in (files(1, "a"), files(9000))] == [0, 2]


def test_label_that_names_a_directory_is_no_reference(follow):
    def files(cpu):
        own = {"apps/kustomization.yaml": [{"commonLabels": {"app": "a"}}], "apps/a/web.yaml": [app("web", cpu=cpu)]}
        return argo({"path": "apps", "plugin": {}}) | own

    assert follow("Argo CD", files(1), files(2)) == 0


@pytest.mark.slow
def test_empty_options_do_not_choose_the_source_type(follow):
    def files(cpu):
        resource = application({"path": "apps/a", "directory": {"recurse": False}, "helm": {"valueFiles": []}})
        (resource["spec"]["source"],) = resource["spec"].pop("sources")
        return PLAIN | {"argocd/shop.yaml": [resource], "apps/a/web.yaml": [app("web", cpu=cpu)]}

    assert [follow("Argo CD", files(1), files(cpu)) for cpu in (2, 9000)] == [0, 1]


@pytest.mark.parametrize("section", ["Argo CD", "Flux"])
def test_directory_of_an_application_must_stay(follow, section):
    working = (flux() if section == "Flux" else argo({"path": "apps"})) | {"apps/all.yaml": [app("web")]}
    broken = {path: documents for path, documents in working.items() if path != "apps/all.yaml"}

    assert [follow(section, working, broken), follow(section, working, broken, dict(broken))] == [1, 0]


@pytest.mark.parametrize("option", ["ServerSideApply=true", "Replace=true"])
def test_client_side_apply_limits_the_size_of_an_object(follow, option):
    def files(size, *options, own="", cpu=1):
        resource = application({"path": "apps"})
        large = CONFIG_MAP | {"data": {"a": "a" * size}}
        resource["spec"]["syncPolicy"] = {"syncOptions": list(options)}
        large["metadata"] = large["metadata"] | {"annotations": {"argocd.argoproj.io/sync-options": own}}
        return {"argocd/shop.yaml": [resource], "apps/all.yaml": [app("web", cpu=cpu), large]}

    heads = files(270_000), files(250_000), files(270_000, option), files(270_000, own=option)
    assert [follow("Argo CD", files(1), head) for head in heads] == [1, 0, 0, 0]
    assert follow("Argo CD", files(270_000), files(280_000, "PruneLast=true", cpu=2)) == 0
