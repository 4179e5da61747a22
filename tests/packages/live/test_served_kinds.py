"""A snapshot records the kinds that API discovery lists."""

import pytest

from kschedctl.sources.load import load
from kschedctl.sources.redaction.redact import redact_names
from kschedctl.sources.snapshots.snapshot import recorded_served_kinds
from kschedctl.sources.snapshots.writer import save_snapshot
from tests.support.live.server import Reply, take

SERVED = {"metrics.k8s.io/v1beta1": None, "ray.io/v1": ("RayCluster", "RayJob"), "v1": ("Pod",)}


def aggregated_group(name, version, *kinds, freshness="Current"):
    resources = [{"resource": f"{kind.lower()}s", "responseKind": {"kind": kind}} for kind in kinds]
    return {
        "metadata": {"name": name},
        "versions": [{"version": version, "resources": resources, "freshness": freshness}],
    }


def serve_aggregated(server):
    metrics = aggregated_group("metrics.k8s.io", "v1beta1", "NodeMetrics", freshness="Stale")
    server.always("/apis", Reply(200, {"items": [aggregated_group("ray.io", "v1", "RayJob", "RayCluster"), metrics]}))
    server.always("/api", Reply(200, {"items": [aggregated_group("", "v1", "Pod")]}))


def test_aggregated_discovery_takes_two_requests(admin, server):
    serve_aggregated(server)

    assert take(admin).header.served_kinds == SERVED
    asked = [seen for seen in server.seen if "APIGroupDiscoveryList" in seen.headers["accept"]]
    assert [seen.path for seen in asked] == ["/apis", "/api"]
    assert not server.paths("/apis/ray.io/v1")


@pytest.mark.parametrize("failure", [Reply(503, {}), Reply(403, {}), Reply(200, b"<html>"), Reply(200, {}, cut=True)])
def test_without_aggregation_each_version_is_asked_once(admin, server, failure):
    groups = [("ray.io", "v1"), ("metrics.k8s.io", "v1beta1")]
    server.always("/apis", Reply(200, {"groups": [{"name": n, "versions": [{"version": v}]} for n, v in groups]}))
    ray = [("rayjobs", "RayJob"), ("rayclusters", "RayCluster"), ("rayclusters/scale", "Scale")]
    server.always("/apis/ray.io/v1", Reply(200, {"resources": [{"name": name, "kind": kind} for name, kind in ray]}))
    server.always("/api/v1", Reply(200, {"resources": [{"name": "pods", "kind": "Pod"}]}))
    server.always("/apis/metrics.k8s.io/v1beta1", failure)

    assert take(admin).header.served_kinds == SERVED
    assert len(server.paths("/apis/metrics.k8s.io/v1beta1")) == 1


@pytest.mark.parametrize("code", [403, 404])
def test_nothing_is_recorded_without_the_list_of_groups(admin, server, code):
    server.always("/apis", Reply(code, {}))
    assert take(admin).header.served_kinds == {}


def test_served_kinds_are_stored_unless_names_are_redacted(admin, server, tmp_path):
    serve_aggregated(server)
    snapshot = take(admin)
    save_snapshot(snapshot, path := str(tmp_path / "snapshot.json"))

    assert recorded_served_kinds(load([path]).headers) == SERVED
    assert redact_names(snapshot).snapshot.header.served_kinds == {}
