"""A release shares the nodes with the pods that autoscalers add or resize, and with those that the input lacks."""

import json
from pathlib import Path

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.findings import BASE
from tests.support.input_files import write_list

pytestmark = pytest.mark.usefixtures("in_tmp_path")
WEB = m.deployment("web", 4, m.pod_spec(900))
TARGET = {"kind": "Deployment", "name": "web"}


def verdict(cluster, release, base=()):
    arguments = []
    for option, objects in (("--cluster", [*BASE, *cluster]), ("-f", release), ("--base", base)):
        if objects:
            path = Path(f"{option.strip('-')}.json")
            write_list(path, objects)
            arguments += [option, str(path)]
    return cli.run("gate", *arguments, "--no-fixes", "-o", "json").report["verdict"]


def hpa(target, maximum, load=None, minimum=2, field="averageUtilization"):
    metrics = [
        {"type": "Resource", "resource": {"name": "cpu", "target": m.metric_amount("target", **{field: target})}}
    ]
    spec = {"scaleTargetRef": TARGET, "minReplicas": minimum, "maxReplicas": maximum, "metrics": metrics}
    status = {"currentMetrics": [{"resource": {"name": "cpu", "current": {field: load}}}]} if load else {}
    return m.manifest("autoscaling/v2", "HorizontalPodAutoscaler", "web", m.NAMESPACE, spec=spec, status=status)


@pytest.mark.parametrize("others", [[], [m.workload("Deployment", "web", m.pod_spec(900, image="app:2"))]])
@pytest.mark.parametrize(
    ("live", "edited", "expected"),
    [
        (hpa(80, 30, 75), hpa(30, 30), "no"),
        (hpa(80, 30, 75), hpa(50, 30), "yes"),
        (hpa(80, 30, 75), hpa(80, 60), "yes"),
        (hpa(80, 30, 75), hpa(80, 30, minimum=10), "no"),
        (hpa(70, 4, 175), hpa(70, 30), "no"),
        (hpa(70, 4, 175), hpa(70, 6), "yes"),
        (hpa("800m", 30, "750m", field="averageValue"), hpa("300m", 30, field="averageValue"), "no"),
        (hpa(80, 30), hpa(30, 30), "unknown"),
        (hpa(80, 4), hpa(80, 30), "unknown"),
        (hpa(80, 30), hpa(90, 60), "yes"),
    ],
)
@pytest.mark.rotates("others")
def test_edited_hpa_adds_pods_at_the_recorded_load(live, edited, expected, others):
    assert verdict([WEB, live], [edited, *others]) == expected


def custom_hpa(kind, field, target, load=None, maximum=30):
    """Return an HPA whose first metric has the same name, but other labels and no load."""

    def entry(queue, side, amount):
        metric = {"name": "jobs", "selector": {"matchLabels": {"queue": queue}}}
        source = {"metric": metric, side: m.metric_amount(side, **{field: amount})}
        described = {"describedObject": {"kind": "Service", "name": "web"}} if kind == "object" else {}
        return {"type": kind.title(), kind: source | described}

    autoscaler = hpa(80, maximum)
    autoscaler["spec"]["metrics"] = [entry("idle", "target", "1"), entry("busy", "target", target)]
    if load:
        autoscaler["status"] = {"currentMetrics": [entry("idle", "current", "0"), entry("busy", "current", load)]}
    return autoscaler


@pytest.mark.parametrize(
    "metric", [("external", "value"), ("external", "averageValue"), ("pods", "averageValue"), ("object", "value")]
)
@pytest.mark.parametrize(
    ("load", "maximum", "target", "expected"),
    [
        ("75", 30, "30", "no"),
        ("75", 30, "50", "yes"),
        (None, 30, "30", "unknown"),
        (None, 30, "90", "yes"),
        ("200", 4, "80", "no"),
        ("75", 4, "80", "yes"),
    ],
)
def test_custom_metric_adds_pods_at_the_recorded_value(metric, load, maximum, target, expected):
    assert verdict([WEB, custom_hpa(*metric, "80", load, maximum)], [custom_hpa(*metric, target)]) == expected


@pytest.mark.parametrize(("target", "expected"), [("30", "no"), ("50", "yes")])
def test_custom_metric_in_the_annotations_of_v1(target, expected):
    series = {"metricName": "jobs", "metricSelector": {"matchLabels": {"queue": "busy"}}}
    amounts = {
        "metrics": {"targetAverageValue": "80"},
        "current-metrics": {"currentValue": "0", "currentAverageValue": "75"},
    }
    live = hpa(80, 30) | {"apiVersion": "autoscaling/v1"}
    del live["spec"]["metrics"]
    live["metadata"]["annotations"] = {
        f"autoscaling.alpha.kubernetes.io/{name}": json.dumps([{"external": series | amount}])
        for name, amount in amounts.items()
    }

    edited = custom_hpa("external", "averageValue", target)
    del edited["spec"]["metrics"][0]

    assert verdict([WEB, live], [edited]) == expected


def test_higher_target_frees_no_room():
    assert verdict([WEB, hpa(30, 30, 30)], [hpa(90, 30), m.deployment("api", 6, m.pod_spec(900))]) == "no"


@pytest.mark.parametrize(
    ("bound", "recommended", "policy", "expected"),
    [
        ({"max": {"cpu": "1500m"}}, "900m", {}, "yes"),
        ({"min": {"cpu": "400m"}}, "100m", {}, "yes"),
        ({"max": {"cpu": "1500m"}}, "900m", {"minAllowed": {"cpu": "900m"}}, "no"),
    ],
)
def test_vpa_obeys_a_limit_range_of_type_pod(bound, recommended, policy, expected):
    spec = m.pod_spec(500)
    spec["containers"][0]["resources"]["limits"] = {"cpu": "1"}
    vpa = m.manifest("autoscaling.k8s.io/v1", "VerticalPodAutoscaler", "web", m.NAMESPACE)
    vpa["spec"] = {"targetRef": TARGET, "resourcePolicy": {"containerPolicies": [{"containerName": "*", **policy}]}}
    targets = [{"containerName": "main", "target": {"cpu": recommended}}]
    vpa["status"] = {"recommendation": {"containerRecommendations": targets}}
    limits = m.manifest("v1", "LimitRange", "pods", m.NAMESPACE, spec={"limits": [{"type": "Pod", **bound}]})

    assert verdict([vpa, limits], [m.deployment("web", 1, spec)]) == expected


@pytest.mark.parametrize("base", [[WEB], []])
@pytest.mark.parametrize("kind", ["Deployment", "DaemonSet"])
@pytest.mark.parametrize(("cpu", "expected"), [(100, "yes"), (2000, "unknown")])
def test_missing_pods_count_only_if_they_could_take_the_room(cpu, expected, kind, base):
    other = m.workload(kind, "other", m.pod_spec(cpu, runtimeClassName="absent"))

    assert verdict([WEB, other], [m.deployment("web", 8, m.pod_spec(900))], base) == expected
