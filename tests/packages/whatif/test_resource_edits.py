"""Which edits of a custom resource only restart pods, and which workloads restart."""

import pytest

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.whatif.resource_edits import changes_only_settings, restarted_workloads
from tests.support import manifests as m
from tests.support.cases import parsed, patched, web

API = "db.example.com/v1"


@pytest.mark.parametrize(
    ("before", "after", "is_setting"),
    [
        ({"image": "node-worker:1"}, {"image": "node-worker:2"}, True),
        ({"description": "two nodes"}, {"description": "three nodes"}, True),
        ({"replicas": 1}, {"replicas": 2}, False),
        ({"config": {"color": "red"}}, {"config": {"color": "blue", "font": {}}}, True),
        ({"config": {"cache": True}}, {"config": {"cache": False}}, False),
        ({"config": {"replicas": 1}}, {"config": {"replicas": 2}}, False),
        ({"selector": {"version": "a"}}, {"selector": {"version": "b"}}, False),
        ({"worker": {"version": "a"}}, {"worker": {"version": "b"}}, True),
        ({"exporterImage": "a"}, {"exporterImage": "b"}, True),
        ({"kind": "a"}, {"kind": "a", "exporterImage": "b"}, False),
        ({"config": "size = 1\ncolor = a"}, {"config": "size = 1\ncolor = b"}, True),
        ({"config": "[size]\nmax = 1"}, {"config": "[size]\nmax = 2"}, False),
        ({"env": [{"name": "COLOR", "value": "a"}]}, {"env": [{"name": "COLOR", "value": "b"}]}, True),
        ({"env": [{"name": "SHARDS", "value": "a"}]}, {"env": [{"name": "SHARDS", "value": "b"}]}, False),
        ({"args": ["--size", "1"]}, {"args": ["--size", "2"]}, False),
        ({"roles": [{"a": 1}, {"a": 2}]}, {"roles": [{"a": 2}, {"a": 1}]}, False),
    ],
)
def test_edit_is_a_setting_unless_it_may_count_size_or_place_pods(before, after, is_setting):
    assert (
        changes_only_settings(*(m.manifest(API, "Database", "a", spec=revision) for revision in (before, after)))
        == is_setting
    )


@pytest.mark.parametrize("kind", [("v1", "ConfigMap"), (API, "BackupJob"), ("cert-manager.io/v1", "Certificate")])
def test_only_applications_have_settings(kind):
    assert not changes_only_settings(m.manifest(*kind, "a"), m.manifest(*kind, "a"))


def owned(obj, kind="Database", name="orders", api=API, **metadata):
    return patched(obj, metadata={"ownerReferences": [{"apiVersion": api, "kind": kind, "name": name}], **metadata})


POD = m.pod("solo", m.pod_spec(1))
NAMESAKE = patched(web(), metadata={"name": "orders-proxy"})


@pytest.mark.parametrize(
    ("live", "restarted"),
    [
        ([owned(web()), owned(web(), namespace="other"), NAMESAKE], ["shop/web"]),
        ([owned(web(), namespace="other")], ["other/web"]),
        ([owned(m.stateful_set("db", 1, m.pod_spec(1), updateStrategy={"type": "RollingUpdate"}))], ["shop/db"]),
        ([owned(m.stateful_set("db", 1, m.pod_spec(1), updateStrategy={"type": "OnDelete"}))], None),
        ([owned(POD)], None),
        ([owned(POD) | {"status": {"phase": "Succeeded"}}, owned(m.quota({}))], []),
        ([web(), NAMESAKE], None),
        ([web(), patched(NAMESAKE, metadata={"namespace": "other"})], []),
        ([owned(POD, "Instance", api="core.example.com/v1")], None),
        ([owned(POD, "Instance", api="db.other.com/v1")], []),
        ([owned(POD, name="users")], []),
    ],
)
def test_restarted_workloads_are_unknown_if_the_operator_manages_pods_itself(live, restarted):
    objects = parsed(*live)
    workloads = restarted_workloads(WorkloadKey("Database", "shop", "orders"), API, objects)
    assert (workloads and [workload.full_name for workload in workloads]) == restarted
    assert not any(workload in objects for workload in workloads or ())
