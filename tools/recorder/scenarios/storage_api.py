"""Builders for storage API objects. Nothing here is random."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from tools.recorder.scenarios import api
from tools.recorder.scenarios.api import (
    HOSTNAME,
    Json,
    name_of,
    present,
)

CSI_DRIVER = "csi.example.com"
EBS_DRIVER = "ebs.csi.aws.com"
NO_PROVISIONER = "kubernetes.io/no-provisioner"
API_VERSION = "storage.k8s.io/v1"
BIND_COMPLETED = "pv.kubernetes.io/bind-completed"


def storage_class(name: str, provisioner: str = CSI_DRIVER, mode: str = "WaitForFirstConsumer") -> Json:
    """Build a StorageClass."""
    return api.manifest(API_VERSION, "StorageClass", name, provisioner=provisioner, volumeBindingMode=mode)


def dynamic_and_local_classes(dynamic: str = "wffc") -> list[Json]:
    """Build a StorageClass with a provisioner, and the class `local` without one."""
    return [storage_class(dynamic), storage_class("local", NO_PROVISIONER)]


def csi_driver(name: str = CSI_DRIVER, **spec: Any) -> Json:
    """Build a CSIDriver."""
    return api.manifest(API_VERSION, "CSIDriver", name, spec=present(**spec))


def csi_node(name: str, attach_limits: dict[str, int | None], **driver_fields: Any) -> Json:
    """Build a CSINode from the attach limits by driver. None means unlimited."""
    drivers = [
        present(name=driver, nodeID=name, allocatable=None if limit is None else {"count": limit}) | driver_fields
        for driver, limit in attach_limits.items()
    ]
    return api.manifest(API_VERSION, "CSINode", name, spec={"drivers": drivers})


def storage_capacity(name: str, class_name: str, topology: Json, capacity: str) -> Json:
    """Build a CSIStorageCapacity for the nodes with the `topology` labels."""
    return api.manifest(
        API_VERSION,
        "CSIStorageCapacity",
        name,
        {"namespace": "kube-system"},
        storageClassName=class_name,
        nodeTopology=api.nonempty(matchLabels=topology),
        capacity=capacity,
    )


def csi_source(handle: str, driver: str = CSI_DRIVER) -> Json:
    """Build the CSI source of a PersistentVolume."""
    return {"driver": driver, "volumeHandle": handle}


def pv(name: str, class_name: str, size: str = "1Gi", modes: Sequence[str] = ("ReadWriteOnce",), **spec: Any) -> Json:
    """Build an available PersistentVolume."""
    spec = {"capacity": {"storage": size}, "accessModes": list(modes), "storageClassName": class_name, **spec}
    return api.manifest("v1", "PersistentVolume", name, spec=spec, status={"phase": "Available"})


def local_pv(name: str, size: str, node_name: str, path: str) -> Json:
    """Build an available local PersistentVolume."""
    return pv(
        name, "local", size, local={"path": path}, nodeAffinity={"required": api.node_selector(HOSTNAME, [node_name])}
    )


def _pvc_spec(class_name: str, size: str = "1Gi", mode: str = "ReadWriteOnce") -> Json:
    return {"accessModes": [mode], "storageClassName": class_name, "resources": {"requests": {"storage": size}}}


def pvc(name: str, class_name: str, size: str = "1Gi", mode: str = "ReadWriteOnce", **metadata: Any) -> Json:
    """Build a pending PersistentVolumeClaim."""
    return api.manifest(
        "v1",
        "PersistentVolumeClaim",
        name,
        {"namespace": "default", **metadata},
        spec=_pvc_spec(class_name, size, mode),
        status={"phase": "Pending"},
    )


def bind(volume: Json, pending_pvc: Json) -> None:
    """Bind a PersistentVolume to a PVC, and change the PVC to match the volume."""
    metadata = pending_pvc["metadata"]
    spec = volume["spec"]
    # The recorder gives an object without a UID this one.
    uid = metadata.get("uid", f"{metadata['namespace']}/{metadata['name']}")
    spec["claimRef"] = {
        "kind": "PersistentVolumeClaim",
        "namespace": metadata["namespace"],
        "name": metadata["name"],
        "uid": uid,
    }
    volume["status"]["phase"] = "Bound"
    metadata["annotations"] = {BIND_COMPLETED: "yes"}
    pending_pvc["spec"] |= present(
        storageClassName=spec["storageClassName"],
        accessModes=spec["accessModes"][:1],
        volumeName=name_of(volume),
        volumeMode=spec.get("volumeMode"),
    )
    pending_pvc["status"]["phase"] = "Bound"


def bind_new_pvc(volume: Json, name: str, **metadata: Any) -> Json:
    """Bind a PersistentVolume to a new PVC of the same size, and return the PVC."""
    new_pvc = pvc(name, volume["spec"]["storageClassName"], volume["spec"]["capacity"]["storage"], **metadata)
    bind(volume, new_pvc)
    return new_pvc


def pvc_volume(pvc_name: str, name: str = "d") -> Json:
    """Build a pod volume that refers to a PVC."""
    return {"name": name, "persistentVolumeClaim": {"claimName": pvc_name}}


def ephemeral_volume() -> Json:
    """Build the generic ephemeral volume `eph`."""
    return {"name": "eph", "ephemeral": {"volumeClaimTemplate": {"spec": _pvc_spec("wffc")}}}
