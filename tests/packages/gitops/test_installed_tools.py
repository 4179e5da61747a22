"""The CI recipes install a Helm and a Kustomize that work together."""

import hashlib
import os
import platform
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

from tests.support.gitops import CHART, file_contents, render, write_checkout

SCRIPT = Path(__file__).parents[3] / "fixtures/ci/install.sh"
SYSTEM = platform.system().lower()
MACHINE = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())


def version_of(program, *flags):
    if not shutil.which(program) or shutil.which(program, path=os.defpath):
        pytest.skip(f"needs {program} outside of the system's directories")
    return subprocess.check_output([program, "version", *flags], text=True).strip().partition("+")[0]


def write_script(path, body):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{body}\n")
    path.chmod(0o755)


def publish(member, archive, checksums):
    """Write a release archive whose program runs the one on PATH."""
    program = Path(member).name
    write_script(Path(program), f'exec "{shutil.which(program)}" "$@"')
    archive.parent.mkdir(parents=True, exist_ok=True)
    with tarfile.open(archive, "w:gz") as tar:
        tar.add(program, member)
    checksum = hashlib.sha256(archive.read_bytes()).hexdigest()
    archive.with_name(checksums).write_text(f"0000  other.tar.gz\n{checksum}  {archive.name}\n")


@pytest.mark.usefixtures("in_tmp_path")
def test_installed_kustomize_builds_a_chart_with_the_installed_helm(tmp_path, monkeypatch):
    helm = version_of("helm", "--short")
    kustomize = version_of("kustomize")
    if not helm.startswith("v4.") or f"kustomize_version={kustomize[1:]}\n" not in SCRIPT.read_text():
        pytest.skip("needs Helm 4 and the version of Kustomize that the script installs")
    mirror = tmp_path / "mirror"
    name = f"helm-{helm}-{SYSTEM}-{MACHINE}.tar.gz"
    publish(f"{SYSTEM}-{MACHINE}/helm", mirror / name, f"{name}.sha256sum")
    name = f"kustomize_{kustomize}_{SYSTEM}_{MACHINE}.tar.gz"
    publish("kustomize", mirror / "kustomize" / kustomize / name, "checksums.txt")
    # The Python packages are not under test, so this interpreter skips venv and pip.
    python = tmp_path / "target/bin/python"
    write_script(python, f'[ "$2" = -m ] || exec "{sys.executable}" "$@"')
    environment = {"PATH": os.defpath, "PYTHON": str(python), "KSCHEDCTL_HELM_VERSION": helm[1:]}
    environment |= {"HELM_MIRROR": mirror.as_uri(), "KUSTOMIZE_MIRROR": mirror.as_uri()}
    files = {f"root/charts/{path}": content for path, content in CHART.items()}
    write_checkout("head", files | {"root/kustomization.yaml": "helmCharts: [{name: chart, releaseName: api}]"})

    subprocess.run(["bash", SCRIPT, "target", "helm", "kustomize"], env=environment, check=True)
    monkeypatch.setenv("PATH", f"{python.parent}{os.pathsep}{os.defpath}")
    render()

    assert "kind: Deployment" in "".join(file_contents().values())
