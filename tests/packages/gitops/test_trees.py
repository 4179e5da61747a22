"""Both revisions of a gate come from Git's list of files."""

import hashlib
import os
import shlex
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from kschedctl.gitops import git_base, programs
from kschedctl.gitops.git_base import GitCheckout
from kschedctl.gitops.processes import run_process
from kschedctl.gitops.scratch import scratch_directory
from kschedctl.gitops.tracing import changed_files
from kschedctl.gitops.trees import Tree
from tests.support.gitops import (
    CHART,
    NEEDS_HELM,
    NEEDS_KUSTOMIZE,
    application,
    deployment,
    file_contents,
    git,
    helm_release,
    kustomization,
    render,
    write_pull_request,
)
from tests.support.repository_gate import LARGE, WEB, doubts, gate, verdict, write_cluster

pytestmark = [pytest.mark.needs("git"), pytest.mark.usefixtures("cluster")]
IGNORE = {".gitignore": "*.local.*\n.env\ncharts/\n"}
BASE = IGNORE | {"apps/web.yaml": WEB}
DRAFT = [deployment("draft", "99")]
LISTING_TOOLS = [
    pytest.param("apps", {}, id="path"),
    pytest.param("root", {"root/app.yaml": [application()]}, id="argo-cd"),
    pytest.param("root", {"root/app.yaml": [kustomization()]}, id="flux", marks=NEEDS_KUSTOMIZE),
]


@pytest.fixture
def cluster(in_tmp_path):
    write_cluster(deployment())


def written_names():
    tree = Tree.of_working_tree(GitCheckout(Path("head").resolve(), os.environ, 60), Path("copy").resolve() / "head")
    return {path.relative_to(tree.root).as_posix() for path in tree.root.rglob("*") if not path.is_dir()}


@pytest.mark.parametrize(("line", "root"), LISTING_TOOLS)
@pytest.mark.parametrize(("name", "exit_code"), [("draft.local.yaml", 0), ("draft.yaml", 1)])
def test_untracked_file_counts_unless_it_is_ignored(line, root, name, exit_code):
    write_pull_request(BASE | root, {f"apps/{name}": DRAFT, "apps/notes.local.json": "{}"})

    result = gate(f"{line} --no-fixes")

    assert (result.exit_code, "draft.local.yaml" in result.stderr) == (exit_code, exit_code == 0)
    assert "notes.local.json" not in result.stderr


def test_render_skips_ignored_files_too():
    write_pull_request(BASE, {"apps/draft.local.yaml": DRAFT})

    assert "draft.local.yaml" in render("apps")
    assert "draft" not in "".join(file_contents().values())


@pytest.mark.parametrize(("line", "root"), LISTING_TOOLS)
def test_application_with_only_ignored_manifests_is_doubted_until_they_are_added(line, root):
    write_pull_request(IGNORE | root | {"apps/README.md": ""}, {"apps/web.local.yaml": LARGE})

    (step,) = doubts(line).values()
    git(*shlex.split(step.partition("with git")[2].rstrip(".")))

    assert verdict(line) == "no"


PARENT = (
    "{apiVersion: v2, name: a, version: 1.0.0, dependencies: [{name: b, version: 1.0.0, repository: 'oci://a/b'}]}"
)
SIZE = {"chart/size.local.yaml": "cpu: '99'"}
NAMING = {
    "argument": ("apps apps/draft.local.yaml", {"apps/draft.local.yaml": DRAFT}),
    "link": ("apps", {"apps/draft.yaml": Path("../draft.local.yaml"), "draft.local.yaml": DRAFT}),
    "values": ("chart -n shop --values chart/size.local.yaml", CHART | SIZE),
    "kustomization": (
        "apps",
        {"apps/kustomization.yaml": "resources: [web.yaml, a.local.yaml]", "apps/a.local.yaml": DRAFT},
    ),
    "argo-cd": (
        "root",
        CHART
        | SIZE
        | {"root/app.yaml": [application({"path": "chart", "helm": {"valueFiles": ["size.local.yaml"]}})]},
    ),
    "dependency": (
        "chart",
        {
            "chart/Chart.yaml": PARENT,
            "chart/charts/b/Chart.yaml": "{apiVersion: v2, name: b, version: 1.0.0}",
            "chart/charts/b/templates/a.yaml": DRAFT,
        },
    ),
    "template": (
        "chart",
        CHART | {"chart/templates/a.yaml": '{{ .Files.Get "a.local.yaml" }}', "chart/a.local.yaml": DRAFT},
    ),
}


@NEEDS_HELM
@NEEDS_KUSTOMIZE
@pytest.mark.parametrize("name", [*NAMING, "flux"])
def test_ignored_file_is_read_if_something_names_it(name):
    release = helm_release()
    release["spec"]["chart"]["spec"]["valuesFiles"] = ["chart/values.yaml", "chart/size.local.yaml"]
    line, changes = NAMING.get(name, ("root", CHART | SIZE | {"root/app.yaml": [release]}))
    write_pull_request(BASE, changes)

    result = gate(f"{line} --no-fixes -o json")

    assert ([entry["workload"]["kind"] for entry in result.report["blocked"]], result.exit_code) == (["Deployment"], 1)
    assert "Git ignores" not in result.stderr


def test_only_listed_files_are_copied():
    write_pull_request(BASE | {"gone.yaml": ""}, {".env": "A=b", "new.txt": "", "gone.yaml": None})
    Path("head/dump.sql").write_bytes(b"0" * 2_000_000)
    Path("copy").mkdir()

    assert written_names() == {".gitignore", "apps/web.yaml", "new.txt"}


@pytest.mark.parametrize("flag", ["--no-sparse-index", "--sparse-index"])
@pytest.mark.parametrize(("text", "exit_code"), [(LARGE, 1), (WEB.replace("100m", "200m"), 0)])
def test_files_outside_of_a_sparse_checkout_come_from_the_index(text, exit_code, flag):
    base = {"apps/web/web.yaml": WEB, "apps/api/api.yaml": [deployment("api")]}
    write_pull_request(base, {"apps/web/web.yaml": text})
    git("commit", "--all", "--message=change")
    git("sparse-checkout", "set", flag, "apps/api")

    result = gate("apps --no-fixes")

    assert (result.exit_code, "delete" in result.text, Path("head/apps/web").exists()) == (exit_code, False, False)


def pointer_to(text, *, is_stored):
    object_id = hashlib.sha256(text.encode()).hexdigest()
    if is_stored:
        stored = Path("head/.git/lfs/objects", object_id[:2], object_id[2:4], object_id)
        stored.parent.mkdir(parents=True)
        stored.write_text(text)
    return f"version https://git-lfs.github.com/spec/v1\noid sha256:{object_id}\nsize {len(text)}\n"


@pytest.mark.parametrize(
    ("name", "is_stored", "expected"),
    [("apps/a.yaml", True, "no"), ("apps/a.yaml", False, "unknown"), ("docs/a.yaml", False, "yes")],
)
def test_lfs_content_comes_only_from_the_local_store(name, is_stored, expected):
    draft = LARGE.replace("web", "draft")
    write_pull_request(BASE | {name: pointer_to("", is_stored=False), ".gitattributes": "a.yaml filter=lfs"}, {})
    git("config", "filter.lfs.smudge", f"touch {Path('downloaded').resolve()}; cat")
    Path("head", name).write_text(pointer_to(draft, is_stored=is_stored))

    assert (verdict(), Path("downloaded").exists()) == (expected, False)


def test_only_files_that_are_read_are_compared(monkeypatch):
    write_pull_request(BASE | {"docs/a.json": "[1]"}, {"apps/web.yaml": LARGE, "docs/a.json": "[2]"})
    compared = []
    line_changes = changed_files.line_changes
    monkeypatch.setattr(changed_files, "line_changes", lambda *texts: compared.append(texts) or line_changes(*texts))

    assert (gate().exit_code, compared) == (1, [(LARGE, WEB)])


def test_failed_copy_keeps_the_verdict(monkeypatch):
    def fail(*_):
        raise OSError(28, "No space left on device")

    write_pull_request(BASE, {"apps/web.yaml": LARGE})
    monkeypatch.setattr(programs, "copy_repository", fail)

    result = gate()

    assert (result.exit_code, result.stderr.count("No space left")) == (1, 1)


@pytest.mark.parametrize(
    ("output", "is_full"),
    [
        (b"error: unable to write file /tmp/base/apps/web.yaml", True),
        (b"fatal: cannot create directory at '/tmp/base/apps': No space left on device", True),
        (b"fatal: sha1 file '/tmp/index.lock' write error. Out of diskspace", True),
        (b"error: unable to read sha1 file of apps/web.yaml", False),
    ],
)
def test_full_disk_is_not_taken_for_a_missing_commit(monkeypatch, output, is_full):
    def run(command, *arguments):
        if "checkout-index" in command:
            return subprocess.CompletedProcess(command, 1, b"", output)
        return run_process(command, *arguments)

    write_pull_request(BASE, {"apps/web.yaml": LARGE})
    monkeypatch.setattr(git_base, "run_process", run)

    result = gate()

    assert (result.exit_code, "TMPDIR" in result.stderr, "fetch" in result.stderr) == (2, is_full, not is_full)


def test_second_interruption_leaves_no_files(monkeypatch):
    interruptions = [KeyboardInterrupt(), SystemExit(143)]
    remove = shutil.rmtree

    def interrupted(*arguments, **options):
        if interruptions:
            raise interruptions.pop()
        remove(*arguments, **options)

    Path("scratch").mkdir()
    monkeypatch.setattr(tempfile, "tempdir", "scratch")
    monkeypatch.setattr(shutil, "rmtree", interrupted)

    with pytest.raises(KeyboardInterrupt), scratch_directory("test-") as directory:
        (directory / "secret.yaml").touch()

    assert os.listdir("scratch") == []


def test_error_of_git_is_quoted_and_not_its_warning():
    write_pull_request(BASE, {"apps/web.yaml": LARGE})
    git("commit", "--all", "--message=change")
    git("config", "uploadpack.allowFilter", "true")
    git("clone", "--filter=blob:none", Path("head").resolve().as_uri(), "../clone")

    result = gate(directory="clone", base_ref="origin/main")

    assert result.exit_code == 1 or "could not fetch" in result.stderr  # an old Git fetches it anyway
