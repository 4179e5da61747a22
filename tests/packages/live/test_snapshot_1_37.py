"""Snapshots of recorded 1.37 clusters: a default installation, and one with pod groups."""

import gzip
import json
from collections import Counter
from datetime import UTC, datetime

import pytest

from kschedctl.live import Connection, read_cluster, take_snapshot
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.explain.api import explain_pending
from kschedctl.sources.stored_forms.reduction import reduce_object
from tests.support.live.server import DATA

NOW = datetime(2026, 11, 28, 16, 0, tzinfo=UTC)
DEFAULT = "responses-1.37"
GROUPS = "responses-1.37-workload"
NOT_RECORDED = {"resourcequotas", "horizontalpodautoscalers.autoscaling"}
SERVED_WITH_GROUPS = {"podgroups.scheduling.k8s.io", "workloads.scheduling.k8s.io"}


def recorded(name: str) -> Counter[str]:
    """Count the objects of each kind in the recorded lists."""
    seen = set()
    with gzip.open(DATA / f"{name}.jsonl.gz", "rt") as lines:
        for body in (json.loads(line)["response"]["body"] for line in lines):
            for item in body.get("items") or ():
                if uid := item["metadata"].get("uid"):  # API discovery items have no UID
                    seen.add((body["kind"].removesuffix("List"), uid))
    return Counter(kind for kind, _ in seen)


@pytest.mark.parametrize("server", [DEFAULT, GROUPS], indirect=True)
def test_snapshot_contains_every_object(admin: Connection, request: pytest.FixtureRequest) -> None:
    name = request.node.callspec.params["server"]
    snapshot = take_snapshot(admin, NOW)
    assert Counter(obj.kind for obj in snapshot.objects) == recorded(name)
    assert snapshot.header.kubernetes_version == "v1.37.2"
    assert [reduce_object(obj) for obj in snapshot.objects] == list(snapshot.objects)


@pytest.mark.parametrize(
    ("server", "missing"),
    [
        (DEFAULT, {*SERVED_WITH_GROUPS, "compositepodgroups.scheduling.k8s.io", *NOT_RECORDED}),
        (GROUPS, {"compositepodgroups.scheduling.k8s.io", *NOT_RECORDED}),
    ],
    indirect=["server"],
)
def test_unserved_kinds_are_recorded_as_harmless(admin: Connection, missing: set[str]) -> None:
    entries = take_snapshot(admin, NOW).header.missing
    assert {entry.resource for entry in entries} == missing
    assert {(entry.reason, entry.weakens) for entry in entries} == {("NotServed", "")}


@pytest.mark.parametrize("server", [GROUPS], indirect=True)
def test_pods_in_groups_imply_generic_workload_feature_gate(admin: Connection) -> None:
    cluster = Cluster.of(read_cluster(admin, NOW), ())
    assert cluster.scheduler.gates.changed == {"GenericWorkload": True}
    assert [c.code for c in cluster.summary.caveats] == ["gate-shown"]


@pytest.mark.parametrize("server", [DEFAULT], indirect=True)
def test_no_feature_gate_is_inferred_without_pod_groups(admin: Connection) -> None:
    cluster = Cluster.of(read_cluster(admin, NOW), ())
    assert cluster.scheduler.gates.changed == {}
    assert cluster.summary.caveats == []


@pytest.mark.parametrize("server", [DEFAULT, GROUPS], indirect=True)
@pytest.mark.usefixtures("without_fixes")
def test_pending_pod_messages_match_real_kube_scheduler(admin: Connection) -> None:
    cluster = Cluster.of(read_cluster(admin, NOW), ())
    answers = list(explain_pending(cluster))
    assert answers
    reported = {answer.pod.full_name: answer.written.ours for answer in answers if answer.written is not None}
    wrote = {answer.pod.full_name: answer.written.written for answer in answers if answer.written is not None}
    assert reported == wrote
