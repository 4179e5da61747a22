"""Events, webhooks, CRDs and conditions are read from every format, bounded and redacted."""

import json
from pathlib import Path

import pytest
import yaml

from kschedctl.objects.apps import Deployment
from kschedctl.objects.events import CoreEvent
from kschedctl.objects.extensions import CustomResourceDefinition, ValidatingWebhookConfiguration
from kschedctl.objects.pod import Pod
from kschedctl.objects.workload_autoscalers import VerticalPodAutoscaler
from kschedctl.sources.load import load
from kschedctl.sources.recorded.evidence import MAX_MESSAGE_LENGTH
from kschedctl.sources.redaction import redact_names
from kschedctl.sources.snapshot_conversion import to_snapshot
from kschedctl.sources.snapshots.writer import save_snapshot
from tests.support.dumps import BUNDLE, CLUSTER_INFO, CRD, DB, MUST_GATHER, NODE, VELERO, event, of_type, untyped
from tests.support.sources import list_of

pytestmark = pytest.mark.usefixtures("in_tmp_path")


WEBHOOKS = {
    "apiVersion": "admissionregistration.k8s.io/v1",
    "kind": "ValidatingWebhookConfiguration",
    "metadata": {"name": "private-guard"},
    "webhooks": [
        {
            "name": "private.example.com",
            "rules": [{"operations": ["CREATE"], "resources": ["pods/eviction"]}],
            "clientConfig": {"caBundle": "private", "service": {"namespace": "private-ns", "name": "private-svc"}},
        }
    ],
}


def written(files):
    for name, data in files.items():
        path = Path("dump", name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(data if isinstance(data, str) else (yaml.dump if name.endswith("yaml") else json.dumps)(data))
    return "dump"


def loaded(*objects, name="cluster.json"):
    return load([f"{written({name: list_of(*objects)})}/{name}"])


EVENT_LIST = list_of(untyped(event()), untyped(event("routine", "Pulled")), kind="EventList")


@pytest.mark.parametrize(
    "files",
    [
        CLUSTER_INFO | {"shop/events.json": EVENT_LIST},
        BUNDLE | {"cluster-resources/events/shop.json": EVENT_LIST},
        BUNDLE | {"cluster-resources/events/shop.json": [untyped(event())]},
        MUST_GATHER | {"a-sha256-1/namespaces/shop/core/events.yaml": EVENT_LIST},
        VELERO | {"resources/events/namespaces/shop/e.json": event()},
    ],
)
def test_events_are_read_from_every_dump(files):
    (read,) = of_type(CoreEvent, load([written(files)]).objects)
    assert (read.involved_object.name, read.reason, read.message) == ("db", "FailedMount", "private text")


@pytest.mark.parametrize(
    "files",
    [
        BUNDLE | {"cluster-resources/custom-resource-definitions.json": {"metadata": {}, "items": [untyped(CRD)]}},
        MUST_GATHER
        | {"a-sha256-1/cluster-scoped-resources/apiextensions.k8s.io/customresourcedefinitions/flocks.yaml": CRD},
        VELERO | {"resources/customresourcedefinitions.apiextensions.k8s.io/cluster/flocks.json": CRD},
    ],
)
def test_scale_subresources_are_read_from_every_dump_that_has_them(files):
    assert [crd.has_scale for crd in of_type(CustomResourceDefinition, load([written(files)]).objects)] == [True]


@pytest.mark.parametrize("suffixes", [("json", "yaml"), ("yaml",)])
def test_custom_resources_of_a_support_bundle_are_read_once(suffixes):
    vpa = {
        "apiVersion": "autoscaling.k8s.io/v1",
        "kind": "VerticalPodAutoscaler",
        "metadata": {"name": "db", "namespace": "shop"},
        "spec": {"targetRef": {"kind": "Deployment", "name": "db"}},
    }
    folder = "cluster-resources/custom-resources"
    files = {f"{folder}/verticalpodautoscalers.autoscaling.k8s.io/shop.{suffix}": [vpa] for suffix in suffixes}
    files[f"{folder}/nodes.longhorn.io/shop.json"] = "not parsed"
    assert len(of_type(VerticalPodAutoscaler, load([written(BUNDLE | files)]).objects)) == 1


@pytest.mark.parametrize("name", ["cluster.json", "cluster.yaml"])
def test_latest_event_per_object_reason_and_component_is_kept(name):
    new_api = {
        "apiVersion": "events.k8s.io/v1",
        "kind": "Event",
        "metadata": {"name": "series", "namespace": "shop"},
        "regarding": event()["involvedObject"],
        "reason": "FailedMount",
        "note": "x" * 100_000,
        "reportingController": "kubelet",
        "eventTime": "2026-03-01T08:00:00.000001Z",
        "series": {"count": 9, "lastObservedTime": "2026-03-01T09:30:00.000001Z"},
    }
    other_component = event("other", source={"component": "karpenter"})
    events = of_type(CoreEvent, loaded(event("old"), new_api, event("old"), other_component, name=name).objects)
    assert [(read.name, len(read.message)) for read in events] == [("series", MAX_MESSAGE_LENGTH), ("other", 12)]


def test_malformed_evidence_is_not_an_error():
    result = loaded(NODE, event(count="many"), event(metadata=None), CRD | {"spec": []})
    assert len(result.objects) == 1
    assert of_type(Pod, load([written(BUNDLE | {"cluster-resources/events/shop.json": '{"items": ['})]).objects)


def test_snapshot_keeps_only_the_events_of_failing_pods():
    healthy = DB | {"metadata": {"name": "ok", "namespace": "shop"}, "status": {"phase": "Running"}}
    objects = [DB, healthy, event(), event("b", about="ok"), event("c", about="deleted")]
    assert [kept.name for kept in of_type(CoreEvent, to_snapshot(loaded(*objects), []).objects)] == ["e"]


@pytest.mark.parametrize(
    ("reason", "message", "is_kept"),
    [
        ("FailedToCreateWorkerPod", "", True),
        ("ReconcileError", 'pods "flock-0" is forbidden: exceeded quota', True),
        ("ReconcileError", "the object has been modified", False),
    ],
)
def test_snapshot_keeps_the_refusals_of_operators_in_any_wording(reason, message, is_kept):
    involved = {"apiVersion": "example.com/v1", "kind": "Flock", "name": "flock", "namespace": "shop"}
    objects = loaded(NODE, event(reason=reason, message=message, type="Warning", involvedObject=involved))
    assert bool(of_type(CoreEvent, to_snapshot(objects, []).objects)) is is_kept


def test_redaction_removes_the_text_but_keeps_the_link_to_the_object():
    snapshot = redact_names(to_snapshot(loaded(NODE, DB, event(), WEBHOOKS), [])).snapshot
    save_snapshot(snapshot, "redacted.json")
    assert not [word for word in ("private", "shop") if word in Path("redacted.json").read_text()]
    objects = load(["redacted.json"]).objects
    (pod,) = of_type(Pod, objects)
    (kept,) = of_type(CoreEvent, objects)
    assert (kept.involved_object.namespace, kept.involved_object.name) == (pod.namespace, pod.name)
    assert of_type(ValidatingWebhookConfiguration, objects)[0].webhooks[0].rules[0].resources == ("pods/eviction",)


@pytest.mark.parametrize("name", ["cluster.json", "cluster.yaml"])
def test_snapshot_shows_when_a_workload_last_changed(name):
    managed_fields = [
        {"time": "2026-03-01T08:00:00Z", "fieldsV1": {"f:spec": {"f:template": {}}}},
        {"time": "2026-03-01T09:00:00Z", "fieldsV1": {"f:status": {"f:replicas": {}}}},
    ]
    deployment = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web", "generation": 3, "managedFields": managed_fields},
        "status": {"observedGeneration": 2},
    }
    (kept,) = of_type(Deployment, to_snapshot(loaded(deployment, name=name), []).objects)
    assert (kept.metadata.generation, kept.status.kschedctl_changed_at) == (3, "2026-03-01T08:00:00Z")
