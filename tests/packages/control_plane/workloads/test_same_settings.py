"""A manifest differs from its live object only if it sets something else."""

import pytest

from kschedctl.control_plane.workloads.same_settings import has_same_settings
from tests.support import manifests as m
from tests.support.server_defaults import with_server_defaults
from tests.support.whatif import objects


def storage_class(annotations=None, **fields):
    obj = m.manifest("storage.k8s.io/v1", "StorageClass", "disk", provisioner="example.com/disk", **fields)
    obj["metadata"]["annotations"] = annotations or {}
    return obj


def limit_range(**item):
    return m.manifest("v1", "LimitRange", "sizes", m.NAMESPACE, spec={"limits": [{"type": "Container", **item}]})


def namespace(**labels):
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop", "labels": labels}}


def agent(cpu):
    return m.workload("DaemonSet", "agent", m.pod_spec(cpu))


def pdb(**fields):
    return m.pdb("web", maxUnavailable=1, **fields)


ONE_CPU = {"cpu": "1"}
VERSIONS = {
    "priority": (
        m.priority_class("high", 9, preemptionPolicy="PreemptLowerPriority"),
        m.priority_class("high", 9),
        m.priority_class("high", 9, preemptionPolicy="Never"),
    ),
    "binding-mode": (
        storage_class(volumeBindingMode="Immediate"),
        storage_class(allowVolumeExpansion=False),
        storage_class(volumeBindingMode="WaitForFirstConsumer"),
    ),
    "annotation": (
        storage_class(),
        storage_class({"example.com/team": "shop"}),
        storage_class({"storageclass.kubernetes.io/is-default-class": "true"}),
    ),
    "pdb": (pdb(), pdb(unhealthyPodEvictionPolicy="IfHealthyBudget"), pdb(unhealthyPodEvictionPolicy="AlwaysAllow")),
    "quota": (m.quota(ONE_CPU), m.quota({"cpu": "1000m"}), m.quota(ONE_CPU | {"pods": "0"})),
    "limit-range": (
        limit_range(max=ONE_CPU, default=ONE_CPU, defaultRequest=ONE_CPU),
        limit_range(max={"cpu": "1000m"}),
        limit_range(max=ONE_CPU, defaultRequest={"cpu": "100m"}),
    ),
    "namespace": (namespace(**{"kubernetes.io/metadata.name": "shop"}), namespace(), namespace(team="shop")),
    "daemon-set": (with_server_defaults(agent(100)), agent(100), agent(200)),
}
"""The live object, a manifest that means the same, and one that does not."""


@pytest.mark.parametrize("name", VERSIONS)
def test_only_another_meaning_is_a_change(name):
    live, same, other = (objects([obj])[0] for obj in VERSIONS[name])

    assert has_same_settings(live, same)
    assert not has_same_settings(live, other)
    assert not has_same_settings(None, same)
