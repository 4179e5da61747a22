"""A cluster of 1.38, built from the recording of 1.37."""

from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml

from kschedctl.live import read_cluster, take_snapshot
from kschedctl.operations.cluster import Cluster
from tests.support.live.server import Reply, items

NOW = datetime(2026, 12, 20, tzinfo=UTC)
FIXTURE = Path(__file__).parents[3] / "fixtures/upgrade-1.38/cluster.yaml"


@pytest.mark.parametrize("server", ["responses-1.37-workload"], indirect=True)
def test_new_fields_and_api_versions_are_read(server, admin):
    objects = list(yaml.safe_load_all(FIXTURE.read_text()))
    version = "scheduling.k8s.io/v1beta1"
    group = {"metadata": {"name": "train", "namespace": "default"}, "spec": {}}
    server.always("/version", Reply(200, {"major": "1", "minor": "38", "gitVersion": "v1.38.0-rc.0"}))
    server.always("/api/v1/nodes", items("Node", *objects[:2]))
    server.always("/api/v1/pods", items("Pod", *objects[2:]))
    server.always(f"/apis/{version}/compositepodgroups", items("CompositePodGroup", group, version=version))

    assert "CompositePodGroup" in {obj.kind for obj in take_snapshot(admin, NOW).objects}
    cluster = Cluster.of(read_cluster(admin, NOW), ())
    assert [record.name for record in cluster.session.deferred_resizes] == ["db-0"]
