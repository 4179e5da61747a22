"""A new metric of an HPA, or a new or lower threshold of a ScaledObject, can add pods at today's load."""

import json
from pathlib import Path

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import patched
from tests.support.findings import BASE
from tests.support.input_files import write_list
from tests.support.recommendations import open_findings

pytestmark = pytest.mark.usefixtures("in_tmp_path")

WEB = m.deployment("web", 4, m.pod_spec(900))
TARGET = {"kind": "Deployment", "name": "web"}
FITTING_MAXIMUM = 6
PASSES = ("yes", [])
IS_UNKNOWN = ("unknown", ["hpa-load-unknown"])


def outcome(cluster, release):
    report = cli.ask_json("gate --no-fixes", [*BASE, WEB, *cluster], release).report
    return report["verdict"], [] if report["verdict"] == "no" else open_findings(report)


def resource(name, side="target", **amount):
    return {"type": "Resource", "resource": {"name": name, side: m.metric_amount(side, **amount)}}


def custom(kind, name="jobs", side="target", **amount):
    source = {"metric": {"name": name}, side: m.metric_amount(side, **amount)}
    described = {"describedObject": {"apiVersion": "v1", "kind": "Service", "name": "web"}} if kind == "object" else {}
    return {"type": kind.title(), kind: source | described}


CPU_TARGET = resource("cpu", averageUtilization=80)
CPU_LOAD = resource("cpu", "current", averageUtilization=75, averageValue="675m")


def hpa(metrics, maximum=30, loads=()):
    spec = {"scaleTargetRef": TARGET, "minReplicas": 2, "maxReplicas": maximum, "metrics": metrics}
    status = {"currentMetrics": list(loads)}
    return m.manifest("autoscaling/v2", "HorizontalPodAutoscaler", "web", m.NAMESPACE, spec=spec, status=status)


UNRECORDED_METRICS = {
    "memory": resource("memory", averageValue="1Gi"),
    "container": {"type": "ContainerResource", "containerResource": CPU_TARGET["resource"] | {"container": "main"}},
    "external": custom("external", value="10"),
    "pods": custom("pods", averageValue="10"),
    "object": custom("object", value="10"),
}


@pytest.mark.parametrize("added", UNRECORDED_METRICS.values(), ids=UNRECORDED_METRICS)
@pytest.mark.parametrize(("maximum", "expected"), [(30, IS_UNKNOWN), (FITTING_MAXIMUM, PASSES)])
def test_added_metric_is_unknown_only_if_the_maximum_does_not_fit(added, maximum, expected):
    live = hpa([CPU_TARGET], maximum, [CPU_LOAD])

    assert outcome([live], [hpa([CPU_TARGET, added], maximum)]) == expected


@pytest.mark.parametrize(("target", "verdict"), [("200m", "no"), ("700m", "yes")])
def test_added_metric_uses_the_recorded_load(target, verdict):
    edited = hpa([CPU_TARGET, resource("cpu", averageValue=target)])

    assert outcome([hpa([CPU_TARGET], loads=[CPU_LOAD])], [edited]) == (verdict, [])


def test_removed_metric_adds_no_pods():
    assert outcome([hpa([CPU_TARGET, UNRECORDED_METRICS["pods"]])], [hpa([CPU_TARGET])]) == PASSES


@pytest.mark.parametrize("stored_metrics", [[], [{}]], ids=["no metrics", "no custom metrics"])
def test_metric_that_an_older_snapshot_omits_is_not_new(stored_metrics):
    live = patched(hpa(stored_metrics), metadata={"uid": "1"})

    assert outcome([live], [hpa([UNRECORDED_METRICS["pods"]])]) == PASSES


def trigger(kind, metric_type=None, **metadata):
    return {"type": kind, "metadata": metadata} | ({"metricType": metric_type} if metric_type else {})


def scaled_object(*triggers, maximum=30):
    spec = {"scaleTargetRef": TARGET, "minReplicaCount": 2, "maxReplicaCount": maximum, "triggers": list(triggers)}
    return m.manifest("keda.sh/v1alpha1", "ScaledObject", "web", m.NAMESPACE, spec=spec)


def prometheus(threshold):
    return trigger("prometheus", query="sum(jobs)", threshold=threshold)


def cpu(value):
    return trigger("cpu", "Utilization", value=value)


KAFKA = trigger("kafka", topic="jobs")
LIVE_TRIGGERS = (cpu("80"), prometheus("80"))
GENERATED = patched(
    hpa(
        [custom("external", "s1-prometheus", averageValue="80"), CPU_TARGET],
        loads=[custom("external", "s1-prometheus", "current", averageValue="75"), CPU_LOAD],
    ),
    metadata={"ownerReferences": [{"kind": "ScaledObject", "name": "web", "controller": True}]},
)
TRIGGER_EDITS = {
    "much lower threshold": ((cpu("80"), prometheus("30")), ("no", [])),
    "lower threshold": ((cpu("80"), prometheus("50")), PASSES),
    "added": ((*LIVE_TRIGGERS, KAFKA), IS_UNKNOWN),
    "unchanged": (LIVE_TRIGGERS, PASSES),
    "reordered": (LIVE_TRIGGERS[::-1], PASSES),
    "moved and lower": ((prometheus("30"),), ("no", [])),
    "much lower cpu": ((cpu("30"), prometheus("80")), ("no", [])),
    "second of a type": ((*LIVE_TRIGGERS, prometheus("80")), IS_UNKNOWN),
    "small cron": ((*LIVE_TRIGGERS, trigger("cron", desiredReplicas="5")), PASSES),
    "large cron": ((*LIVE_TRIGGERS, trigger("cron", desiredReplicas="20")), ("unknown", ["later-pods-pending"])),
}


@pytest.mark.parametrize(("triggers", "expected"), TRIGGER_EDITS.values(), ids=TRIGGER_EDITS)
def test_edited_triggers_add_pods_at_the_load_of_the_generated_hpa(triggers, expected):
    assert outcome([scaled_object(*LIVE_TRIGGERS), GENERATED], [scaled_object(*triggers)]) == expected


@pytest.mark.parametrize(
    ("threshold", "maximum", "expected"), [("30", 30, IS_UNKNOWN), ("30", FITTING_MAXIMUM, PASSES), ("90", 30, PASSES)]
)
def test_lower_threshold_without_a_recorded_load(threshold, maximum, expected):
    live = scaled_object(prometheus("80"), maximum=maximum)

    assert outcome([live], [scaled_object(prometheus(threshold), maximum=maximum)]) == expected


@pytest.mark.parametrize(("threshold", "verdict"), [("2", "no"), ("10", "yes")])
def test_generated_hpa_shows_a_default_threshold(threshold, verdict):
    metrics = [custom("external", "s0-kafka-jobs", averageValue="10")]
    loads = [custom("external", "s0-kafka-jobs", "current", averageValue="9")]
    generated = patched(GENERATED, spec={"metrics": metrics}, status={"currentMetrics": loads})
    edited = scaled_object(trigger("kafka", topic="jobs", lagThreshold=threshold))

    assert outcome([scaled_object(KAFKA), generated], [edited]) == (verdict, [])


@pytest.mark.parametrize(("threshold", "verdict"), [("30", "no"), ("50", "yes")])
def test_patch_of_a_threshold_in_a_snapshot(threshold, verdict):
    write_list("cluster.json", [*BASE, WEB, scaled_object(*LIVE_TRIGGERS), GENERATED])
    cli.run("snapshot", "convert", "cluster.json", "-o", "snapshot.json")
    reference = f"{m.NAMESPACE}/scaledobject/web"
    patch = [{"op": "replace", "path": "/spec/triggers/1/metadata/threshold", "value": threshold}]
    Path("changes.json").write_text(json.dumps([{"json-patch": {"object": reference, "patch": patch}}]))
    report = cli.run("simulate", "-c", "snapshot.json", "--changes", "changes.json", "--no-fixes", "-o", "json").report

    assert "sum(jobs)" not in Path("snapshot.json").read_text()
    assert report["verdict"] == verdict


HUB = {"unprocessedEventThreshold": "100", "consumerGroup": "web"}
UNREAD_EDITS = {
    "unlisted name": (HUB, HUB | {"unprocessedEventThreshold": "10"}, 30, IS_UNKNOWN),
    "the maximum fits": (HUB, HUB | {"unprocessedEventThreshold": "10"}, FITTING_MAXIMUM, PASSES),
    "unchanged": (HUB, HUB, 30, PASSES),
    "no number changes": (HUB, HUB | {"consumerGroup": "shop"}, 30, PASSES),
    "unlisted name is removed": (HUB, {}, 30, IS_UNKNOWN),
    "unlisted name is added": ({}, HUB, 30, IS_UNKNOWN),
    "listed name is removed": ({"queueLength": "100"}, {}, 30, IS_UNKNOWN),
}


@pytest.mark.parametrize("command", ["gate -f", "simulate --patch"])
@pytest.mark.parametrize(("old", "new", "maximum", "expected"), UNREAD_EDITS.values(), ids=UNREAD_EDITS)
def test_edit_of_an_unread_threshold_is_unknown(command, old, new, maximum, expected):
    write_list("cluster.json", [*BASE, WEB, scaled_object(trigger("hub", **old), maximum=maximum)])
    cli.run("snapshot", "convert", "cluster.json", "-o", "snapshot.json")
    Path("new.json").write_text(json.dumps(scaled_object(trigger("hub", **new), maximum=maximum)))
    report = cli.run(*command.split(), "new.json", "-c", "snapshot.json", "--no-fixes", "-o", "json").report

    assert (report["verdict"], open_findings(report)) == expected
