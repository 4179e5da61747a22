"""A pod of a new revision can use the quota of the old pods that its rollout deletes first."""

import pytest

from tests.support import manifests as m
from tests.support.cluster_autoscaler import asg, group, member, status
from tests.support.running_workloads import on_nodes, running

DELETES_FIRST = {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}
WORKLOADS = {
    "StatefulSet": lambda spec: m.stateful_set("web", 1, spec),
    "DaemonSet": lambda spec: m.workload("DaemonSet", "web", spec),
    "Recreate": lambda spec: m.deployment("web", 1, spec, strategy={"type": "Recreate"}),
    "maxUnavailable": lambda spec: m.deployment("web", 1, spec, strategy=DELETES_FIRST),
    "maxSurge": lambda spec: m.deployment("web", 1, spec),
}


def update(kind, quota, *other_objects):
    """Return the files of an update from 1000m to 1500m cpu."""
    old_spec = m.pod_spec(1000)
    old = WORKLOADS[kind](old_spec)
    live = on_nodes(old, "n1") if old["kind"] == "Deployment" else [old, running(old, "web-0", old_spec, "n1")]
    return {
        "cluster": [member("n1"), m.quota({"requests.cpu": quota}), *live, *other_objects],
        "web": WORKLOADS[kind](m.pod_spec(1500, image="example.com/app:2")),
    }


@pytest.mark.parametrize("command", ["explain", "preempt", "simulate"])
@pytest.mark.parametrize("quota", ["1500m", "1499m"])
@pytest.mark.parametrize("kind", WORKLOADS)
@pytest.mark.rotates("command")
def test_deleted_pods_release_their_quota(ask, kind, quota, command):
    _, report = ask(f"{command} web.json -c cluster.json --no-fixes", **update(kind, quota))
    assert report["verdict"] == ("yes" if quota == "1500m" and kind != "maxSurge" else "no")


def test_quota_is_released_for_a_pod_that_needs_a_new_node(ask):
    neighbor = m.pod("neighbor", m.pod_spec(3000, nodeName="n1"), "other")
    files = update("StatefulSet", "1500m", neighbor, status(group(asg("main"))))
    assert ask("explain web.json -c cluster.json --no-fixes --autoscale", **files)[0] == 0
