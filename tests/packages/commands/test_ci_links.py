"""In CI, a link that leaves its checkout is an error. Elsewhere, links work as in kubectl."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from commands import ci
from kschedctl.sources.files.checkout_links import CHECKOUT_VARIABLE
from tests.support import builders
from tests.support.pull_requests import NAMESPACE, NODES, SYSTEM, app, write

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="creates links")
needs_kustomize = pytest.mark.needs("kustomize or kubectl")

LINKS = pytest.mark.parametrize(
    ("link", "target", "arguments"),
    [
        ("head/apps/x.yaml", "hidden.yaml", "-f apps"),
        ("head/apps/x.yaml", "hidden.yaml", "-f apps/x.yaml"),
        ("head/apps/x", "", "-R -f apps"),
        ("head/x", "", "-f x/hidden.yaml"),
        ("head/x.yaml", "hidden.yaml", "-f apps -c x.yaml"),
        ("base/apps/x.yaml", "hidden.yaml", "-f apps --base ../base/apps"),
        pytest.param("head/x", "", "-k x", marks=needs_kustomize),
        pytest.param("head/overlay/x", "", "-k overlay", marks=needs_kustomize),
        pytest.param("base/overlay/x", "", "-f apps --base-kustomize ../base/overlay", marks=needs_kustomize),
    ],
)


@pytest.fixture(autouse=True)
def checkouts(tmp_path, monkeypatch):
    for name in ("head", "base", "outside", "head/.git"):
        write(tmp_path / name / "apps/web.yaml", [app("web")])
        write(tmp_path / name / "overlay/kustomization.yaml", [{"resources": ["x"]}])
        write(tmp_path / name / "hidden/hidden.yaml", [app("hidden")])
        write(tmp_path / name / "hidden/kustomization.yaml", [{"resources": ["hidden.yaml"]}])
    write(tmp_path / "cluster.yaml", [*NODES, *SYSTEM, NAMESPACE, builders.pod("dns", "a1")])
    monkeypatch.chdir(tmp_path / "head")
    monkeypatch.setenv(CHECKOUT_VARIABLE, str(tmp_path / "head"))


@LINKS
@pytest.mark.parametrize("place", ["outside", "head/.git", "absent"])
def test_link_out_of_the_checkout_is_an_error(run, tmp_path, link, target, arguments, place):
    (tmp_path / link).symlink_to(tmp_path / place / "hidden" / target)
    result = run("gate", "-c", "../cluster.yaml", *arguments.split(), "-o", "sarif")
    text = " ".join((result.out + result.err).split())

    assert (result.code, "outside of the" in text, "hidden" in text) == (2, True, False)


@LINKS
def test_link_within_the_checkout_works(run, tmp_path, link, target, arguments):
    (tmp_path / link).symlink_to(tmp_path / Path(link).parts[0] / "hidden" / target)

    assert run("gate", "-c", "../cluster.yaml", *arguments.split()).code == 0


@LINKS
def test_any_link_works_outside_of_ci(run, tmp_path, monkeypatch, link, target, arguments):
    monkeypatch.delenv(CHECKOUT_VARIABLE)
    (tmp_path / link).symlink_to(tmp_path / "outside/hidden" / target)

    assert run("gate", "-c", "../cluster.yaml", *arguments.split()).code == 0


def test_link_to_the_checkout_works(run, tmp_path, monkeypatch):
    (tmp_path / "workspace").symlink_to("head")
    monkeypatch.setenv(CHECKOUT_VARIABLE, str(tmp_path / "workspace"))

    assert run("gate", "-c", "../cluster.yaml", "-f", str(tmp_path / "workspace/apps")).code == 0


@pytest.mark.parametrize("renders", [False, True])
def test_comment_names_only_the_link(run, renders):
    Path("apps/x.yaml").symlink_to("../../outside/hidden/hidden.yaml")
    inputs = {"GATE_SNAPSHOT": "../cluster.yaml", "GATE_MANIFESTS": "apps", "GATE_SUMMARY": "gate.md"}
    if renders:
        subprocess.run(["git", "init", "--quiet"], check=True)
        run("render", "--output", "../rendered", "apps")
        inputs["GATE_MANIFESTS"] = "../rendered/head"

    assert ci.main(inputs | {"KUBECONFIG": os.devnull}) == 2
    comment = Path("gate.md").read_text()
    assert ("apps/x.yaml" in comment, "hidden" in comment) == (True, False)
