"""Helm applies a chart's CRDs in time for some custom resources, and too late for others."""

from pathlib import Path

import pytest
import yaml

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import annotated
from tests.support.check_cases.common import HELM, WEB, hook
from tests.support.check_cases.served_kinds import MONITOR, SERVED, definition, role, snapshot
from tests.support.input_files import write_files

pytestmark = pytest.mark.usefixtures("in_tmp_path")
CRD = definition()
POST_HOOK = hook(MONITOR, "post-install,post-upgrade")
RUNNING = m.pod("other", m.pod_spec(100, nodeName="a1"))


def weights(resource, files, *, is_upgrade=False):
    files = {"templates/web.yaml": WEB, "templates/monitor.yaml": resource, **files}
    texts = (f"---\n# Source: shop/{name}\n{yaml.safe_dump(obj)}" for name, obj in files.items())
    Path("release.yaml").write_text("".join(texts))
    write_files(cluster=snapshot(SERVED, [annotated(WEB, HELM)] if is_upgrade else []))
    arguments = ("gate", "release.yaml", "-c", "cluster.json", "--orders=1", "--no-fixes", "-o", "json")
    return [
        finding["weight"] for finding in cli.run(*arguments).report["findings"] if finding["code"] == "crd-missing"
    ]


@pytest.mark.parametrize(
    ("resource", "files", "expected"),
    [
        (MONITOR, {}, ["blocker"]),
        (MONITOR, {"crds/a.yaml": CRD}, []),
        (MONITOR, {"charts/operator/crds/a.yaml": CRD}, []),
        (MONITOR, {"templates/crds/a.yaml": CRD}, ["blocker"]),
        (MONITOR, {"templates/a.yaml": hook(CRD)}, ["blocker"]),
        (POST_HOOK, {"templates/a.yaml": CRD}, []),
        (hook(MONITOR), {"templates/a.yaml": CRD}, ["blocker"]),
        (hook(MONITOR, "pre-delete"), {}, []),
        (MONITOR, {"templates/a.yaml": role("monitoring.coreos.com")}, ["unknown"]),
        (MONITOR, {"templates/a.yaml": hook(role("apiextensions.k8s.io"))}, ["blocker"]),
        (POST_HOOK, {"templates/a.yaml": role("apiextensions.k8s.io")}, ["unknown"]),
    ],
)
def test_install(resource, files, expected):
    assert weights(resource, files) == expected


def test_upgrade_skips_the_crds_directory():
    assert weights(MONITOR, {"crds/a.yaml": CRD}, is_upgrade=True) == ["blocker"]
    assert weights(POST_HOOK, {"templates/a.yaml": CRD}, is_upgrade=True) == []


@pytest.mark.parametrize(
    ("base", "head", "verdict"),
    [
        ([], [MONITOR], "no"),
        ([MONITOR], [MONITOR], "yes"),
        ([MONITOR], [MONITOR | {"spec": {"jobLabel": "app"}}], "no"),
        ([MONITOR, CRD], [MONITOR], "no"),
    ],
    ids=["added", "unchanged", "edited", "CRD removed"],
)
def test_base_revision_excuses_only_what_the_change_leaves_alone(base, head, verdict):
    write_files(cluster=snapshot(SERVED, [RUNNING]), base=[WEB, *base], head=[WEB, *head])
    arguments = ("-f", "head.json", "--base", "base.json", "-c", "cluster.json", "--orders=1", "--no-fixes")
    assert cli.run("gate", *arguments, "-o", "json").report["verdict"] == verdict


@pytest.mark.needs("helm")
def test_chart_that_kschedctl_renders_hides_no_crd():
    Path("shop/templates").mkdir(parents=True)
    Path("shop/Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0}")
    Path("shop/templates/all.yaml").write_text(yaml.safe_dump_all([WEB, MONITOR, role("monitoring.coreos.com")]))
    write_files(cluster=snapshot(SERVED, [RUNNING]))
    report = cli.run("gate", "shop", "-c", "cluster.json", "--orders=1", "--no-fixes", "-o", "json").report

    assert [finding["weight"] for finding in report["findings"] if finding["code"] == "crd-missing"] == ["blocker"]
