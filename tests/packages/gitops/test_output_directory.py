"""`render` replaces only its own files, and no gate passes on what a failure leaves."""

import errno
import json
import os
import sys
from pathlib import Path

import pytest

from tests.support import cli
from tests.support.gitops import application, deployment, file_contents, render, write_checkout
from tests.support.pull_requests import NAMESPACE, NODES

WITH_BASE = "root --base ../base"


@pytest.fixture(autouse=True)
def checkouts(in_tmp_path):
    for name, cpu in (("base", "100m"), ("head", "200m")):
        manifest = [deployment(cpu=cpu)]
        write_checkout(name, {"root/web.yaml": manifest, "deploy/base/web.rendered.yaml": manifest})


def gate(path, exit_code):
    Path("cluster.json").write_text(json.dumps([*NODES, NAMESPACE]))
    options = ("--base", "out/base", "-c", "cluster.json", "--allow-caveat", "no-pods")
    result = cli.run("gate", "-f", path, *options, exit_codes=(exit_code,))
    return " ".join((result.stdout + result.stderr).split())


@pytest.mark.parametrize(
    "line",
    [
        "deploy/base --output deploy",
        "root --output deploy",
        "root --output root",
        "root --output ..",
        f"{WITH_BASE} --output ../base/out",
    ],
)
def test_output_never_touches_an_input(line):
    before = file_contents(".")

    assert "--output" in render(line, 2)
    assert file_contents(".") == before


def test_earlier_output_that_an_application_applies_is_an_input():
    render("root --output out")
    before = file_contents("head/out")
    Path("head/app.json").write_text(json.dumps(application({"path": "out/head"})))

    assert "would overwrite out/head" in render("app.json --output out", 2)
    assert before.items() <= file_contents("head/out").items()


@pytest.mark.parametrize("name", ["head", "base", ".kschedctl-render", "head/root.rendered.yaml"])
def test_link_in_the_output_is_not_followed(name):
    Path("out", name).parent.mkdir(parents=True)
    Path("out", name).symlink_to(Path("elsewhere").absolute())
    render(WITH_BASE, 2)

    assert not Path("elsewhere").exists()


@pytest.mark.parametrize("has_index", [True, False])
def test_only_its_own_files_are_replaced(has_index):
    render(WITH_BASE)
    if not has_index:
        Path("out/.kschedctl-render").unlink()
    Path("out/head/notes.txt").write_text("mine")
    render("deploy")

    assert sorted(os.listdir("out/head")) == ["deploy.rendered.yaml", "notes.txt"]
    assert not Path("out/base").exists()
    Path("out/head/mine.rendered.yaml").write_text("mine")
    assert "did not write" in render("deploy", 2)


@pytest.mark.parametrize("path", ["out/head", "out/head/root.rendered.yaml"])
def test_gate_fails_until_a_render_succeeds(path):
    render(WITH_BASE)
    render("mistyped --base ../base", 2)

    assert "mistyped not found" in gate(path, 2)
    render(WITH_BASE)
    gate(path, 0)


def test_failed_write_replaces_nothing(monkeypatch):
    render(WITH_BASE)
    before = file_contents()
    written = []

    def fill_disk(descriptor):
        if written:
            raise OSError(errno.ENOSPC, "No space left on device")
        written.append(descriptor)

    monkeypatch.setattr(os, "fsync", fill_disk)

    assert "deploy.rendered.yaml: cannot be written" in render("deploy --base ../base", 2)
    assert {name: text for name, text in file_contents().items() if "+failed" not in name} == before
    gate("out/head", 2)


@pytest.mark.skipif(sys.platform == "win32", reason="has no file modes")
def test_files_are_private_even_if_earlier_ones_were_not():
    render(WITH_BASE)
    Path("out/head/root.rendered.yaml").chmod(0o644)
    render(WITH_BASE)

    assert {Path(name).stat().st_mode & 0o777 for name in file_contents()} == {0o600}


def test_absolute_path_applies_to_both_revisions():
    render(WITH_BASE)
    expected = file_contents()
    render(f"{Path('head/root').absolute()} --base ../base")

    assert file_contents() == expected
