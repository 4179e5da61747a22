"""Workload autoscalers react to a release."""

import json
from pathlib import Path

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case, patched
from tests.support.check_clusters import app, nodes, running

pytestmark = pytest.mark.usefixtures("in_tmp_path")

TARGET = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}


def hpa(utilization=60, container=None, **fields):
    def metrics(side, value):
        metric = {"name": "cpu", side: {"averageUtilization": value}}
        return [{"containerResource": metric | {"container": container}} if container else {"resource": metric}]

    spec = {"scaleTargetRef": TARGET, "maxReplicas": 10, "metrics": metrics("target", 60), **fields}
    status = {"currentMetrics": metrics("current", utilization) if utilization else None}
    return m.manifest("autoscaling/v2", "HorizontalPodAutoscaler", "web", m.NAMESPACE, spec=spec, status=status)


@pytest.mark.parametrize("is_applied", [False, True])
@pytest.mark.parametrize(
    ("autoscaler", "cpu", "replicas"),
    [
        (hpa(), 500, 4),
        (hpa(), 400, 5),
        (hpa(), 100, 10),
        (hpa(), 950, 2),
        (hpa(), 1500, 2),
        (hpa(20), 500, 2),
        (hpa(None), 500, 2),
        (hpa(container=m.pod_spec(1)["containers"][0]["name"]), 500, 4),
        (hpa(container="proxy"), 500, 2),
        (hpa(behavior={"scaleUp": {"selectPolicy": "Disabled"}}), 500, 2),
        (hpa(behavior={"scaleUp": {"tolerance": "10m"}}), 950, 3),
    ],
)
def test_lower_request_raises_the_replicas_at_the_same_load(autoscaler, cpu, replicas, is_applied):
    release = [m.deployment("web", 2, m.pod_spec(cpu)), *[patched(autoscaler, status=None)] * is_applied]
    report = Case("simulate", [*nodes(), *app("web", "a1", "b1", cpu=1000), autoscaler], release).report()

    assert len(report["pods"]) == replicas


@pytest.mark.parametrize(
    ("mode", "cpu", "verdict"),
    [("Recreate", "9", "unknown"), ("Recreate", "1", "yes"), ("Off", "9", "yes"), ("Initial", "9", "yes")],
)
def test_vpa_that_is_switched_on_may_resize_running_pods(mode, cpu, verdict):
    spec = {"targetRef": TARGET, "updatePolicy": {"updateMode": mode}}
    vpa = m.manifest("autoscaling.k8s.io/v1", "VerticalPodAutoscaler", "web", m.NAMESPACE, spec=spec)
    entry = {"containerName": m.pod_spec(1)["containers"][0]["name"], "target": {"cpu": cpu}}
    status = {"recommendation": {"containerRecommendations": [entry]}}
    stored = patched(vpa, spec={"updatePolicy": {"updateMode": "Off"}}, status=status)
    report = Case("simulate", [*nodes(), *app("web", "a1", "b1", cpu=1000), stored], [vpa]).report()

    assert report["verdict"] == verdict


@pytest.mark.parametrize("build", [m.deployment, m.stateful_set])
@pytest.mark.parametrize(("utilization", "replicas", "verdict"), [(60, 12, "yes"), (90, 18, "no")])
def test_only_the_new_revision_is_scaled_up(build, utilization, replicas, verdict):
    old = build("web", 2, m.pod_spec(1800))
    autoscaler = hpa(utilization, maxReplicas=40, scaleTargetRef=TARGET | {"kind": old["kind"]})
    objects = [m.node("a1"), *running(old, "a1", "a1"), autoscaler]
    report = Case("simulate --no-fixes", objects, [build("web", 2, m.pod_spec(300))]).report()

    assert (len(report["pods"]), report["verdict"]) == (replicas, verdict)


def test_another_load_is_no_difference_between_snapshots():
    for utilization in (40, 60):
        Path(f"{utilization}.json").write_text(json.dumps(m.as_list([*nodes(), hpa(utilization)])))

    assert cli.run("snapshot", "diff", "40.json", "60.json", "-o", "json").report["same"]
