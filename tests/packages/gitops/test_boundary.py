"""`render` reads only the repository. Each route to a file works within it, and is refused outside of it."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest

from kschedctl.sources.credentials import mask_credentials
from tests.support import cli
from tests.support.gitops import (
    CHART,
    NEEDS_HELM,
    NEEDS_KUSTOMIZE,
    URL,
    application,
    config_map,
    deployment,
    file_contents,
    helm_release,
    kustomization,
    render,
    resource,
    write_checkout,
)

pytestmark = pytest.mark.usefixtures("in_tmp_path")
WORD = "made-up-word"
DATA = CHART | {
    "web.yaml": [deployment(image=WORD)],
    "values.yaml": f"cpu: {WORD}",
    "settings.env": f"KEY={WORD}",
    "overrides.yaml": [{"helm": {"values": f"cpu: {WORD}"}}],
    "operations.json": json.dumps([{"op": "add", "path": "/spec/word", "value": WORD}]),
    "base/kustomization.yaml": [{"configMapGenerator": [{"name": WORD}]}],
    "chart/values.yaml": f"cpu: {WORD}",
    f"teams/{WORD}/README.md": "",
}


def argo(**source):
    return {"root/app.yaml": [application(source)], "apps/db.yaml": [deployment("db")]}


def chart(**helm):
    return CHART | argo(path="chart", helm=helm)


def built(**fields):
    return argo() | {
        "apps/web.yaml": [deployment()],
        "apps/kustomization.yaml": [{"resources": ["web.yaml"]} | fields],
    }


def generated(name, **git):
    template = {"metadata": {"name": name}, "spec": application()["spec"]}
    spec = {"generators": [{"git": {"repoURL": URL} | git}], "template": template}
    return argo() | {"root/app.yaml": [resource("argoproj.io/v1alpha1", "ApplicationSet", "all", **spec)]}


def plugin(kind, **fields):
    return json.dumps({"apiVersion": "builtin", "kind": kind, "metadata": {"name": "a"}} | fields)


def env_generator(data):
    return [{"name": "a", "namespace": "shop", "envs": [f"{data}/settings.env"]}]


def parent_chart(data):
    dependency = {"name": "api", "version": "1.0.0", "repository": f"file://{data}/chart"}
    return [{"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": [dependency]}]


# Each takes the way to DATA from a directory at the top of the repository.
PLAIN_ROUTES = {
    "file in PATH": lambda data: {"root/web.yaml": data / "web.yaml"},
    "file in a source": lambda data: argo() | {"apps/web.yaml": data / "web.yaml"},
    "two links": lambda data: argo() | {"apps/web.yaml": Path("../via/data/web.yaml"), "via/data": data},
    "source": lambda data: argo(path="via/data") | {"via/data": data},
    "file generator": lambda data: generated("{{cpu}}", files=[{"path": "via/*"}]) | {"via/a": data / "values.yaml"},
    "directory generator": lambda data: (
        generated("{{path.basename}}", directories=[{"path": "via/teams/*"}]) | {"via/teams": data / "teams"}
    ),
}
BUILD_ROUTES = {
    "resource": lambda data: built(resources=[f"{data}/web.yaml"]),
    "chart values": lambda data: chart() | {"chart/values.yaml": data / "values.yaml"},
    "directory in PATH": lambda data: {"root/base": data / "base"},
    "linked resource": lambda data: built() | {"apps/web.yaml": data / "web.yaml"},
    "linked kustomization": lambda data: built() | {"apps/kustomization.yaml": data / "base/kustomization.yaml"},
    "base": lambda data: built(bases=[f"{data}/base"]),
    "envs": lambda data: built(configMapGenerator=env_generator(data)),
    "field in another case": lambda data: built(configmapgenerator=env_generator(data)),
    "merged field": lambda data: (
        built(resources=["../via"]) | {"via/kustomization.yaml": f"<<: {{resources: [{data}/web.yaml]}}"}
    ),
    "files": lambda data: built(configMapGenerator=[{"name": "a", "files": [f"key={data}/values.yaml"]}]),
    "patch": lambda data: built(patches=[{"path": f"{data}/web.yaml"}]),
    "merge patch": lambda data: built(patchesStrategicMerge=[f"{data}/web.yaml"]),
    "JSON patch": lambda data: built(patchesJson6902=[{"path": f"{data}/operations.json", "target": {"name": "web"}}]),
    "patch of an Application": lambda data: built() | argo(kustomize={"patches": [{"path": f"{data}/web.yaml"}]}),
    "inline plugin": lambda data: built(generators=[plugin("ConfigMapGenerator", envs=[f"{data}/settings.env"])]),
    "plugin directory": lambda data: (
        built(transformers=["plugins"])
        | {
            "apps/plugins/kustomization.yaml": "resources: [patch.yaml]",
            "apps/plugins/patch.yaml": plugin("PatchTransformer", path=f"{data}/web.yaml"),
        }
    ),
    "chart home": lambda data: built(helmGlobals={"chartHome": str(data)}, helmCharts=[{"name": "chart"}]),
    "Flux": lambda data: built(configMapGenerator=env_generator(data)) | {"root/app.yaml": [kustomization()]},
    "values file": lambda data: chart(valueFiles=["prod.yaml"]) | {"chart/prod.yaml": data / "values.yaml"},
    "values pattern": lambda data: chart(valueFiles=["/via/*.yaml"]) | {"via/prod.yaml": data / "values.yaml"},
    "file parameter": lambda data: (
        chart(fileParameters=[{"name": "a", "path": "/via/*"}]) | {"via/a,b": data / "settings.env"}
    ),
    "overrides": lambda data: chart() | {"chart/.argocd-source.yaml": data / "overrides.yaml"},
    "dependency": lambda data: argo() | {"apps/Chart.yaml": parent_chart(data)},
    "Flux dependency": lambda data: {"root/app.yaml": [helm_release()], "chart/Chart.yaml": parent_chart(data)},
}
REFUSED_ROUTES = {
    **{
        field: lambda data, field=field: built(**{field: [f"{data}/web.yaml"]})
        for field in ("components", "configurations", "crds", "validators")
    },
    "replacements": lambda data: built(replacements=[{"path": f"{data}/values.yaml"}]),
    "openapi": lambda data: built(openapi={"path": f"{data}/values.yaml"}),
    "Secret": lambda data: built(secretGenerator=env_generator(data)),
    "inflated values": lambda data: built(helmCharts=[{"name": "a", "valuesFile": f"{data}/values.yaml"}]),
    "inflated link": lambda data: built(helmCharts=[{"name": "a"}]) | {"apps/charts/a/b": data / "values.yaml"},
    "local base": lambda data: built(resources=[f"file://{data}//base"]),
    "local repository": lambda data: argo(repoURL=str(data), path="."),
    "file URL": lambda data: argo(repoURL=f"file://{data}", path="."),
    "schema": lambda data: chart() | {"chart/values.schema.json": json.dumps({"$ref": f"{data}/operations.json"})},
    "parameter name": lambda data: chart(fileParameters=[{"name": f"a={data}/settings.env,b", "path": "values.yaml"}]),
}


def output_of(files, exit_code=0, line="root"):
    write_checkout("head", files)
    return render(line, exit_code) + "".join(file_contents().values())


def data_in(directory):
    return {f"{directory}/{name}": content for name, content in DATA.items()}


def assert_refused(files):
    output = output_of(files, 0 if "root/app.yaml" in files else 2)
    assert "outside of the repository" in output
    assert WORD not in output


@pytest.fixture
def outside():
    return write_checkout("private", DATA)


@pytest.mark.parametrize(
    "name",
    [
        *PLAIN_ROUTES,
        *(pytest.param(name, marks=[NEEDS_HELM, NEEDS_KUSTOMIZE]) for name in BUILD_ROUTES),
    ],
)
def test_route_works_only_within_the_repository(name, outside):
    route = (PLAIN_ROUTES | BUILD_ROUTES)[name]

    output = output_of(route(Path("../common")) | data_in("common"))
    if "unknown shorthand flag: 'c'" in output:
        pytest.skip("this Kustomize runs `helm version -c`, which Helm 4 rejects")
    assert WORD in output
    shutil.rmtree("out")
    assert_refused(route(outside))
    assert_refused(route(Path("../../private")))
    assert_refused(route(Path("../.git")) | data_in(".git"))


@pytest.mark.parametrize("name", REFUSED_ROUTES)
def test_reference_is_refused_before_a_program_reads_it(name, outside):
    assert_refused(REFUSED_ROUTES[name](outside))


@NEEDS_KUSTOMIZE
def test_patched_plugin_reads_only_its_own_directory(outside):
    def files(path):
        patch = {"patch": json.dumps([{"op": "add", "path": "/envs", "value": [path]}]), "target": {"name": "a"}}
        return built(generators=["plugins"]) | {
            "apps/plugins/kustomization.yaml": [{"resources": ["a.yaml"], "patches": [patch]}],
            "apps/plugins/a.yaml": plugin("ConfigMapGenerator"),
        }

    assert_refused(files(f"{outside}/settings.env"))
    assert WORD in output_of(files("settings.env") | {"apps/settings.env": DATA["settings.env"]})


@NEEDS_KUSTOMIZE
def test_unused_links_and_paths_in_values_do_no_harm(outside):
    patch = json.dumps(deployment(args=["/src/.git/config", WORD]), indent=1)

    assert WORD in output_of(built(patchesStrategicMerge=[patch]) | {"apps/unused": outside})


@NEEDS_HELM
def test_chart_at_the_root_cannot_read_the_git_directory():
    template = config_map("a", "shop", text='[{{ .Files.Get ".git/token" }}]')
    files = {"Chart.yaml": CHART["chart/Chart.yaml"], "templates/a.yaml": [template], ".git/token": WORD}

    assert "text: '[]'" in output_of(files, line=".")


def test_base_is_confined_too(outside):
    write_checkout("base", argo() | {"apps/web.yaml": outside / "web.yaml"})

    assert WORD not in output_of(argo(), line="root --base ../base")


def test_fetched_source_is_confined_too(outside, monkeypatch):
    mirror = write_checkout("mirror", {"good/db.yaml": [deployment("db")], "bad/web.yaml": outside / "web.yaml"})
    for arguments in ("add .", "-c user.name=a -c user.email=a@example.com commit --quiet -m a"):
        subprocess.run(["git", *arguments.split()], cwd=mirror, check=True)
    monkeypatch.setenv("GIT_CONFIG_PARAMETERS", f"'url.{mirror}.insteadOf=mirror://other'")
    sources = [{"repoURL": "mirror://other", "path": path} for path in ("good", "bad")]
    monkeypatch.chdir(write_checkout("head", {"app.yaml": [application(sources=sources)]}))
    cli.run("render", "app.yaml", "--output", "../out")
    output = "".join(file_contents("../out").values())

    assert ("name: db" in output, "bad/web.yaml leads outside" in output, WORD in output) == (True, True, False)


@pytest.mark.parametrize(
    "url", [f"https://{WORD}@git.example/a", f"https://ci:a/{WORD}@git.example/a", f"https://git.example/a?key={WORD}"]
)
def test_token_reaches_no_message(url):
    for files, exit_code in ((argo(repoURL=url), 2), (argo(repoURL=url, chart="a"), 0), (built(resources=[url]), 0)):
        write_checkout("head", files)
        messages = render(exit_code=exit_code)
        assert ("git.example/a" in messages, WORD in messages) == (True, False)


@pytest.mark.parametrize("text", ["git@git.example:a/b.git", "oci://registry.example/a@sha256:12", "is it installed?"])
def test_text_without_credentials_is_kept(text):
    assert mask_credentials(text) == text
