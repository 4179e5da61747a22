"""A node that is over its volume attach limit does not take its own pod back."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.check_clusters import running

DRIVER = "disk.example.com"


def cluster(limit):
    """One node runs two StatefulSets, each with a volume."""
    drivers = [{"name": DRIVER, "nodeID": "a1", "allocatable": {"count": limit}}]
    objects = [m.node("a1"), m.manifest("storage.k8s.io/v1", "CSINode", "a1", spec={"drivers": drivers})]
    for name in ("db", "queue"):
        volume = {
            "accessModes": ["ReadWriteOnce"],
            "capacity": {"storage": "1Gi"},
            "csi": {"driver": DRIVER, "volumeHandle": name},
            "claimRef": {"namespace": m.NAMESPACE, "name": name},
        }
        claim = m.manifest("v1", "PersistentVolumeClaim", name, m.NAMESPACE, spec=m.CLAIM_SPEC | {"volumeName": name})
        claim["metadata"]["annotations"] = {"pv.kubernetes.io/bind-completed": "yes"}
        spec = m.pod_spec(100, volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": name}}])
        objects += [m.manifest("v1", "PersistentVolume", name, spec=volume), claim]
        objects += running(m.workload("StatefulSet", name, spec, replicas=1), "a1")
    return objects


def test_restart_fails_over_the_limit(in_tmp_path):
    report = cli.ask_json("check --no-fixes", cluster(limit=1)).report

    risks = {(risk["event"], risk["cause"]["code"]) for risk in report["risks"]}
    assert risks == {("pod-deletion", "VolumeAttachLimit"), ("rollout", "VolumeAttachLimit")}


@pytest.mark.parametrize("limit", [2, 3])
def test_restart_passes_within_the_limit(in_tmp_path, limit):
    assert cli.ask_json("check", cluster(limit)).report["verdict"] == "yes"
