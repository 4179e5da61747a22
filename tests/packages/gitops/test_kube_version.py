"""A gate doubts a chart that `render` showed another Kubernetes version than the cluster has."""

import pytest

from tests.support import cli
from tests.support.gitops import CHART, application, deployment, helm_release, render, write_checkout
from tests.support.input_files import write_list
from tests.support.pull_requests import NAMESPACE, NODES, SYSTEM

pytestmark = [pytest.mark.usefixtures("in_tmp_path"), pytest.mark.needs("git", "helm")]

FROM_1_36 = "{{ if semverCompare `>=1.36` .Capabilities.KubeVersion.Version }}%s{{ else }}100m{{ end }}"
OWNERS = {"flux": [helm_release()], "argo": [application({"path": "chart"})], "none": None}


def repository(owner, cpu, other_cpu="100m"):
    files = CHART | {"chart/templates/api.yaml": [deployment("api", cpu)], "chart/README.md": "See .Capabilities."}
    return files | {"root/all.yaml": [*(OWNERS[owner] or ()), deployment("other", other_cpu)]}


def is_doubted(owner, base, head, options=""):
    write_checkout("base", base)
    write_checkout("head", head)
    render(f"--base ../base {options} root" + ("" if OWNERS[owner] else " chart --release api -n shop"))
    write_list("cluster.json", [*NODES, *SYSTEM, NAMESPACE])
    line = "gate -f out/head --base out/base -c cluster.json --kubernetes-version 1.36 --no-fixes -o json"
    findings = cli.run(*line.split(), exit_codes=cli.ANY_VERDICT).report["findings"]
    return any((finding["code"], finding["weight"]) == ("render-version", "unknown") for finding in findings)


@pytest.mark.parametrize("owner", OWNERS)
@pytest.mark.parametrize(
    ("head_cpu", "options", "expected"),
    [
        pytest.param(FROM_1_36 % "200m", "", True, id="edit that only the cluster's version shows"),
        pytest.param(FROM_1_36 % "200m", "--kube-version v1.36.4", False, id="same minor version"),
        pytest.param("200m", "", False, id="chart that does not read the version"),
    ],
)
@pytest.mark.rotates("owner")
def test_changed_chart(owner, head_cpu, options, expected):
    base = repository(owner, head_cpu.replace("200m", "100m"))
    assert is_doubted(owner, base, repository(owner, head_cpu), options) == expected


@pytest.mark.parametrize("owner", OWNERS)
def test_unchanged_chart_does_not_concern_another_change(owner):
    cpu = FROM_1_36 % "100m"
    assert not is_doubted(owner, repository(owner, cpu), repository(owner, cpu, other_cpu="200m"))
