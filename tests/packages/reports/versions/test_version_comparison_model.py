"""What counts as a difference between two versions."""

import pytest
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.framework.versions import feature_gates, get_version
from kschedctl.objects.meta import TopLevel
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.simulate.api import SimulationQuestion, simulate
from kschedctl.reports.versions.api_changes import api_changes
from kschedctl.reports.versions.build import compare_simulations
from kschedctl.sources.load import load
from tests.support.builders import made


def answer():
    cluster = Cluster.load("fixtures/release-shop/cluster.yaml")
    return simulate(cluster, SimulationQuestion(manifests=["fixtures/release-shop/manifests"]))


def moved(report, change):
    """Return the report with some pods on other nodes."""
    return replace(report, pods=[replace(item, node=change.get(item.name, item.node)) for item in report.pods])


@pytest.mark.usefixtures("without_fixes")
def test_swapped_deployment_replicas_are_not_a_difference(monkeypatch, request):
    monkeypatch.chdir(request.config.rootpath)
    before = answer()
    first, second = [item for item in before.pods if item.workload == "shop/Deployment/web"][:2]
    assert first.node != second.node
    after = moved(before, {first.name: second.node, second.name: first.node})
    assert compare_simulations(before, after).same


@pytest.mark.usefixtures("without_fixes")
def test_swapped_statefulset_pods_are_a_difference(monkeypatch, request):
    monkeypatch.chdir(request.config.rootpath)
    before = answer()
    first, second = [item for item in before.pods if item.workload == "shop/StatefulSet/search"]
    after = moved(before, {first.name: second.node, second.name: first.node})
    result = compare_simulations(before, after)
    assert [item.pod for item in result.pods] == [f"shop/{first.name}", f"shop/{second.name}"]


@pytest.mark.usefixtures("without_fixes")
def test_replica_on_a_different_node_is_reported_once(monkeypatch, request):
    monkeypatch.chdir(request.config.rootpath)
    before = answer()
    web = [item for item in before.pods if item.workload == "shop/Deployment/web"]
    nodes = sorted({item.node for item in web})
    after = moved(before, {web[0].name: "elsewhere"})
    (result,) = compare_simulations(before, after).pods
    assert result.nodes == [web[0].node, "elsewhere"]
    assert result.nodes[0] in nodes


GROUP = "scheduling.k8s.io/%s"


@pytest.mark.parametrize(
    ("obj", "versions", "told"),
    [
        pytest.param(
            {"apiVersion": "resource.k8s.io/v1alpha3", "kind": "DeviceTaintRule", "metadata": {"name": "r"}},
            ("1.34", "1.37"),
            [],
            id="an old version that is still there",
        ),
        pytest.param(
            {
                "apiVersion": "storage.k8s.io/v1beta1",
                "kind": "VolumeAttributesClass",
                "metadata": {"name": "v"},
            },
            ("1.36", "1.37"),
            ["1.37: VolumeAttributesClass v: storage.k8s.io/v1beta1 is not served; use storage.k8s.io/v1"],
            id="one that is gone",
        ),
        pytest.param(
            {
                "apiVersion": GROUP % "v1beta1",
                "kind": "PodGroup",
                "metadata": {"name": "g", "namespace": "a"},
            },
            ("1.35", "1.37"),
            ["1.35: PodGroup a/g: this kind is not served"],
            id="a kind that is not there yet",
        ),
    ],
)
def test_reports_api_versions_not_served_by_one_release(obj, versions, told):
    assert changes([made(obj)], versions) == told


def changes(objects: list[TopLevel], versions: tuple[str, str]) -> list[str]:
    result = api_changes(objects, [feature_gates(get_version(version)) for version in versions])
    return [f"{change.version}: {change.text}" for change in result]


def test_reports_pod_fields_dropped_by_one_release(tmp_path):
    path = tmp_path / "pod.yaml"
    path.write_text(
        """
apiVersion: v1
kind: Pod
metadata: {name: p}
spec:
  hostnameOverride: h
  schedulingGroup: {podGroupName: g}
  volumes: [{name: data, image: {reference: data:1}}]
  containers: [{name: main, image: app}]
"""
    )
    objects = list(load([str(path)], check_fields=True).objects)
    assert changes(objects, ("1.34", "1.37")) == [
        "1.34: Pod default/p: spec.hostnameOverride, spec.schedulingGroup, spec.volumes are dropped",
        "1.37: Pod default/p: spec.schedulingGroup is dropped",
    ]
    assert changes(objects, ("1.36", "1.37")) == []
