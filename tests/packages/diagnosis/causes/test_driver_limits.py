"""Causes in what a driver publishes: attach limits and devices."""

import pytest

from tests.support import manifests as m
from tests.support.causes import DATA, bound_claim, first_paths, run

pytestmark = pytest.mark.usefixtures("in_tmp_path")
DRA = "resource.k8s.io/v1"
DRIVER = "gpu.example.com"


def simulate(cluster, spec):
    return run("simulate", cluster, m.deployment("web", 1, spec), flags=("-o", "json")).report


@pytest.mark.parametrize(("cpu", "commands"), [(6000, ["kubectl get csinode large -o yaml"]), (9000, [])])
def test_attach_limit_is_the_cause_if_its_node_is_large_enough(cpu, commands):
    driver = {"name": m.storage_class()["provisioner"], "nodeID": "large", "allocatable": {"count": 0}}
    csi_node = m.manifest("storage.k8s.io/v1", "CSINode", "large", spec={"drivers": [driver]})
    cluster = [m.node("small"), m.node("large", cpu=8000), csi_node, *bound_claim("a")]
    cause = simulate(cluster, m.pod_spec(cpu, volumes=DATA))["blocked"][0]["cause"]
    assert cause.get("commands", []) == commands


def claim_spec(count):
    return {"devices": {"requests": [{"name": "gpu", "exactly": {"deviceClassName": "gpu", "count": count}}]}}


def claim_two_of_one_device(*claims):
    pool = {"name": "a1", "generation": 1, "resourceSliceCount": 1}
    slice_spec = {"nodeName": "a1", "driver": DRIVER, "pool": pool, "devices": [{"name": "g0"}]}
    cluster = [
        m.node("a1"),
        m.manifest(DRA, "DeviceClass", "gpu", spec={}),
        m.manifest(DRA, "ResourceSlice", "gpus", spec=slice_spec),
        m.manifest(DRA, "ResourceClaimTemplate", "two", m.NAMESPACE, spec={"spec": claim_spec(2)}),
        *claims,
    ]
    return simulate(cluster, m.pod_spec(100, resourceClaims=[{"name": "gpu", "resourceClaimTemplateName": "two"}]))


def test_count_is_lowered_to_the_devices_that_exist():
    assert first_paths(claim_two_of_one_device()) == ["/spec/spec/devices/requests/0/exactly/count"]


def test_lost_device_is_checked_instead():
    results = [{"request": "gpu", "driver": DRIVER, "pool": "a1", "device": "g1"}]
    status = {"allocation": {"devices": {"results": results}}}
    claim = m.manifest(DRA, "ResourceClaim", "old", m.NAMESPACE, spec=claim_spec(1), status=status)
    report = claim_two_of_one_device(claim)
    assert not report.get("fixes")
    assert '"g1"' in report["blocked"][0]["cause"]["nextStep"]
