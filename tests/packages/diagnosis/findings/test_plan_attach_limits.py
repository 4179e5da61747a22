"""A report says when it could not check the volume attachment limits of its new nodes."""

import pytest

from tests.support.builders import node, pod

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


def csi_node(name, limit):
    drivers = [{"name": "disk.example.com", "nodeID": name, "allocatable": {"count": limit}}]
    return {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "CSINode",
        "metadata": {"name": name},
        "spec": {"drivers": drivers},
    }


@pytest.mark.parametrize(("pod_count", "new_limit", "code"), [(3, None, 0), (2, None, 0), (3, 2, 1), (3, 3, 0)])
def test_added_node_needs_a_csi_node_to_exceed_the_limit_of_existing_nodes(ask, pod_count, new_limit, code):
    storage_class = {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": "disk"},
        "provisioner": "disk.example.com",
        "volumeBindingMode": "WaitForFirstConsumer",
    }
    claim = {
        "storageClassName": "disk",
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
    }
    names = [f"db-{index}" for index in range(pod_count)]
    claims = [
        {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": n}, "spec": claim} for n in names
    ]
    actual_code, report = ask(
        "simulate -f release.json -c cluster.json --add-node large.json",
        cluster=[node("a", cpu="4"), pod("full", "a", cpu="4"), csi_node("a", 2), storage_class, *claims],
        release=[
            pod(n, cpu="1", volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": n}}]) for n in names
        ],
        large=[node("large", cpu="16"), *([csi_node("large", new_limit)] if new_limit else [])],
    )
    assert actual_code == code
    is_unknown = any(caveat["code"] == "volume-limits-unknown" for caveat in report["cluster"]["caveats"])
    assert is_unknown == (new_limit is None and pod_count > 2)
