"""Only `-o patch` has the comment of an edited line, and a neighboring Secret blocks no edit."""

import json
from pathlib import Path

import pytest

from tests.support import cli
from tests.support.edit_cases import sizes
from tests.support.gitops import NEEDS_KUSTOMIZE, deployment, git, write_pull_request
from tests.support.repository_gate import WEB, gate, write_cluster

pytestmark = [pytest.mark.needs("git"), pytest.mark.usefixtures("in_tmp_path")]

FORMATS = ("json", "yaml", "markdown", "html", "junit", "sarif", "github")
COMMENTED = WEB.replace("100m", "100m  # login velvet-otter")
OVERLAY = """resources: [../base]
patches:
- target:
    kind: ExternalSecret
  patch: |
    - {op: replace, path: /spec/secretStoreRef/name, value: vault}
"""


@pytest.mark.parametrize("is_edit", [True, False], ids=["edit", "fix"])
def test_comment_reaches_only_the_patch(is_edit):
    write_cluster(deployment())
    change = {} if is_edit else {"apps/web.yaml": COMMENTED.replace("100m", "100")}
    write_pull_request({"apps/web.yaml": COMMENTED}, change)
    Path("sizes.json").write_text(json.dumps(sizes("shop/Deployment/web")))
    outputs = " ".join(f"--output-file {name}=../out.{name}" for name in (*FORMATS, "patch"))

    result = gate(f"apps {outputs} {'--edit ../sizes.json' * is_edit}")

    texts = {name: Path(f"out.{name}").read_text() for name in FORMATS} | {"screen": result.stdout + result.stderr}
    assert [name for name, text in texts.items() if "velvet" in text] == []
    assert "-o patch" in texts["markdown"]
    assert cli.run("view", "out.json", "-o", "patch").stdout == ""
    git("apply", "--unidiff-zero", "../out.patch")
    assert Path("head/apps/web.yaml").read_text() == COMMENTED.replace("100m", "300m" if is_edit else "100m")


@NEEDS_KUSTOMIZE
def test_overlay_that_patches_an_external_secret_is_resized_twice():
    write_cluster(deployment())
    base = {"base/web.yaml": WEB, "base/kustomization.yaml": "resources: [web.yaml]\n"}
    overlays = {"prod/kustomization.yaml": OVERLAY, "test/kustomization.yaml": "resources: [../base]\n"}
    write_pull_request(base | overlays, {})

    for cpu in ("300m", "200m"):
        Path("sizes.json").write_text(json.dumps(sizes("shop/Deployment/web")).replace("300m", cpu))
        report = gate("prod --edit ../sizes.json --no-fixes -o json").report

        patch = report["edit"]["patch"]
        assert (report["verdict"], patch["files"]) == ("yes", ["prod/kustomization.yaml"])
        git("apply", "--unidiff-zero", stdin=patch["diff"].encode())
