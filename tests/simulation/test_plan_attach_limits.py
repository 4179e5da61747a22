"""A plan says when it could not check the volume attachment limits of its new nodes."""

import pytest

from tests.builders import node, pod

TEMPLATE = {"node": {"status": {"allocatable": {"cpu": "4", "memory": "16Gi", "pods": "110"}}}}


@pytest.mark.parametrize(
    ("shape", "has_volume", "expected"),
    [(TEMPLATE, True, True), (TEMPLATE, False, False), ({"like": "a"}, True, False)],
)
def test_caveat_for_volumes_on_new_nodes_without_a_csi_node(ask, shape, has_volume, expected):
    storage = {"apiVersion": "storage.k8s.io/v1"}
    drivers = [{"name": "disk.example.com", "nodeID": "a", "allocatable": {"count": 8}}]
    claim = {
        "storageClassName": "disk",
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
    }
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}] * has_volume
    code, report = ask(
        "plan release.json -c cluster.json --catalogue types.json",
        cluster=[
            node("a", cpu="4"),
            pod("full", "a", cpu="4"),
            {**storage, "kind": "CSINode", "metadata": {"name": "a"}, "spec": {"drivers": drivers}},
            {
                **storage,
                "kind": "StorageClass",
                "metadata": {"name": "disk"},
                "provisioner": "disk.example.com",
                "volumeBindingMode": "WaitForFirstConsumer",
            },
            {
                "apiVersion": "v1",
                "kind": "PersistentVolumeClaim",
                "metadata": {"name": "data"},
                "spec": claim,
            },
        ],
        release=[pod("db", cpu="1", volumes=volumes)],
        types={
            "apiVersion": "kschedctl.dev/v1alpha1",
            "kind": "Catalogue",
            "shapes": [{"name": "std", **shape}],
        },
    )
    assert code == 0
    assert any(caveat["code"] == "volume-limits-unknown" for caveat in report["cluster"]["caveats"]) == expected
