"""Cluster Autoscaler's ConfigMaps are read by name."""

import pytest

from tests.support.cluster_autoscaler import deployment, group, status
from tests.support.live.server import Reply, take

STATUS = "/api/v1/namespaces/{}/configmaps/cluster-autoscaler-status"


@pytest.mark.parametrize(("deployments", "namespace"), [([], "kube-system"), ([deployment("--namespace=ca")], "ca")])
def test_status_is_read_from_the_autoscalers_namespace(admin, server, deployments, namespace):
    server.always("/apis/apps/v1/deployments", Reply(200, {"metadata": {}, "items": deployments}))
    server.always(STATUS.format(namespace), Reply(200, status(group("main"))))
    (config_map,) = (obj for obj in take(admin).objects if obj.kind == "ConfigMap")
    assert [entry.name for entry in config_map.kschedctl_status.node_groups] == ["main"]
    assert all("as=Table" in seen.headers["accept"] for seen in server.seen if seen.path.endswith("/configmaps"))


def test_forbidden_status_config_map_records_minimal_rbac_rule(admin, server):
    server.always(STATUS.format("kube-system"), Reply(403, {}))
    (missing,) = (entry for entry in take(admin).header.missing if entry.weakens)
    assert (missing.resource, missing.rule.verbs) == ("configmaps", ("get",))
    assert "cluster-autoscaler-status" in missing.rule.resource_names
