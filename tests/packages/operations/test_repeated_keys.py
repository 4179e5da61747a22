"""A manifest's repeated key is read as Helm and kubectl read it, unless Kustomize reads the release."""

from pathlib import Path

import pytest
import yaml

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import labeled, web
from tests.support.check_cases.common import NODES
from tests.support.input_files import write_files

pytestmark = pytest.mark.usefixtures("in_tmp_path")
SMALL, LARGE = web(cpu=100), web(cpu=90_000)
TWICE = yaml.safe_dump(SMALL) + "kind: Deployment\n"


def ask(text, live=(), command="gate"):
    Path("apps").mkdir(exist_ok=True)
    Path("apps/web.yaml").write_text(text)
    write_files(cluster=[*NODES, *live])
    arguments = ("-f", "apps/web.yaml", "-c", "cluster.json", "--allow-caveat", "no-pods", "--no-fixes", "-o", "json")
    return cli.run(command, *arguments, exit_codes=(0, 1, 2))


@pytest.mark.parametrize("command", ["gate", "simulate", "explain"])
@pytest.mark.parametrize(("first", "last", "is_failure"), [(LARGE, SMALL, False), (SMALL, LARGE, True)])
def test_last_value_counts(command, first, last, is_failure):
    report = ask(yaml.safe_dump(first) + yaml.safe_dump({"spec": last["spec"]}), command=command).report

    assert (report["verdict"] == "no") == is_failure
    assert [finding["weight"] for finding in report["findings"] if finding["code"] == "repeated-key"] == ["note"]


def test_repeated_mappings_are_not_merged():
    assert ask(yaml.safe_dump(SMALL) + "spec: {replicas: 1}\n").exit_code == 2


@pytest.mark.parametrize("second", [SMALL, {"kind": "Service", "metadata": {"name": "web"}}])
def test_objects_without_a_separator_are_refused(second):
    result = ask(yaml.safe_dump(SMALL) + yaml.safe_dump(second))
    assert (result.exit_code, "given twice" in result.stdout) == (2, True)


@pytest.mark.parametrize(
    ("label", "code"),
    [("kustomize.toolkit.fluxcd.io/name", 2), ("helm.toolkit.fluxcd.io/name", 2), ("argocd.argoproj.io/instance", 0)],
)
def test_flux_refuses_it(label, code):
    assert ask(TWICE, [labeled(SMALL, {label: "shop"})]).exit_code == code


@pytest.mark.parametrize(("path", "is_refused"), [("./apps", True), ("./other", False)])
def test_flux_kustomization_among_the_manifests_refuses_it(path, is_refused):
    bundle = m.manifest("kustomize.toolkit.fluxcd.io/v1", "Kustomization", "apps", "flux-system", spec={"path": path})
    assert ("given twice" in ask(f"{TWICE}---\n{yaml.safe_dump(bundle)}").stdout) == is_refused


@pytest.mark.parametrize(("resource", "code"), [("web.yaml", 2), ("other.yaml", 0)])
def test_kustomization_that_lists_the_file_refuses_it(resource, code):
    Path("apps").mkdir()
    Path("apps/kustomization.yaml").write_text(f"resources: [{resource}]\n")
    assert ask(TWICE).exit_code == code
