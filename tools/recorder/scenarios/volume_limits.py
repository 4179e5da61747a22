"""Scenarios for CSI attach limits, missing CSI drivers, and disk conflicts."""

from __future__ import annotations

from collections.abc import Iterator

from tools.recorder.scenarios import api, draw, draw_small, storage_api
from tools.recorder.scenarios.api import (
    Json,
    name_of,
    names_of,
    present,
)
from tools.recorder.scenarios.rng import Rng
from tools.recorder.scenarios.storage_api import CSI_DRIVER, EBS_DRIVER


def attach_limits(rng: Rng) -> Json:
    """Cover attach limits with VolumeAttachments, migrated in-tree volumes, ephemeral volumes, and inline disks."""
    nodes = draw.nodes(rng, 2, 5, tainted=0.03, cordoned=0)
    objects = [
        storage_api.storage_class("wffc"),
        storage_api.storage_class("gp3", EBS_DRIVER),
        storage_api.storage_class("intree", "kubernetes.io/aws-ebs"),
    ]
    objects += [_migrated_csi_node(rng, name) for name in names_of(nodes) if rng.chance(0.9)]
    pvs = [_pv(rng, index) for index in rng.indexes(3, 8)]
    pvcs = [storage_api.bind_new_pvc(pv, f"c{index}", uid=f"pvc-{index}") for index, pv in enumerate(pvs)]
    pvcs += [storage_api.pvc(f"u{index}", rng.pick("wffc", "gp3"), "5Gi", uid=f"pvc-u{index}") for index in range(2)]
    objects += _attachments(rng, pvs, nodes)
    bound = draw.bound_pods(rng, nodes, 1, 7, no_requests=0.9)
    for pod in bound:
        pod["metadata"]["namespace"] = "default"
        _add_volumes(rng, pod, rng.subset(names_of(pvcs), 0, 3))
    pods = []
    for index in rng.indexes(1, 3):
        pod = draw.pod(rng, f"p{index}", no_requests=0.9, priority=rng.pick(0, 0, 1000))
        _add_volumes(rng, pod, rng.subset(names_of(pvcs), 1, 3))
        if rng.chance(0.2):
            pod["spec"]["volumes"].append(storage_api.ephemeral_volume())
            owners = api.owned_by("v1", "Pod", f"p{index}", f"default/p{index}" if rng.chance(0.8) else "other")
            objects.append(storage_api.pvc(f"p{index}-eph", "wffc", uid=f"pvc-eph{index}", ownerReferences=owners))
        pods.append(pod)
    return api.scenario(nodes + objects + pvs + pvcs + bound, pods, simulate=rng.chance(0.4))


def _migrated_csi_node(rng: Rng, name: str) -> Json:
    limits = {
        driver: rng.pick(0, 1, 2, 2, 3) if rng.chance(0.85) else None
        for driver in rng.subset([CSI_DRIVER, EBS_DRIVER], 1)
    }
    csi_node = storage_api.csi_node(name, limits, topologyKeys=[])
    csi_node["metadata"]["annotations"] = {
        "storage.alpha.kubernetes.io/migrated-plugins": "kubernetes.io/aws-ebs,kubernetes.io/gce-pd"
    }
    return csi_node


def _pv(rng: Rng, index: int) -> Json:
    class_name = rng.pick("wffc", "wffc", "gp3", "intree")
    if class_name == "intree":
        return storage_api.pv(f"pv{index}", class_name, "5Gi", awsElasticBlockStore={"volumeID": f"vol-0{index}"})
    source = storage_api.csi_source(f"h{rng.randint(0, 5)}", CSI_DRIVER if class_name == "wffc" else EBS_DRIVER)
    return storage_api.pv(f"pv{index}", class_name, "5Gi", csi=source)


def _attachments(rng: Rng, pvs: list[Json], nodes: list[Json]) -> Iterator[Json]:
    for index in rng.indexes(0, 3):
        pv = rng.choice(pvs)
        if "csi" in pv["spec"]:
            spec = {
                "attacher": pv["spec"]["csi"]["driver"],
                "nodeName": draw.name_from(rng, nodes),
                "source": {"persistentVolumeName": name_of(pv)},
            }
            yield api.manifest(
                storage_api.API_VERSION, "VolumeAttachment", f"va{index}", spec=spec, status={"attached": True}
            )


def _add_volumes(rng: Rng, pod: Json, pvc_names: list[str]) -> None:
    volumes = [storage_api.pvc_volume(name, f"v-{name}") for name in pvc_names]
    if rng.chance(0.12):
        volumes.append({"name": "inl", "csi": {"driver": CSI_DRIVER}})
    if rng.chance(0.12):
        disk = {"volumeID": rng.pick("vol-01", "vol-02"), "readOnly": rng.chance(0.3)}
        volumes.append({"name": "aws", "awsElasticBlockStore": disk})
    if rng.chance(0.1):
        disk = {"pdName": rng.pick("d1", "d2"), "readOnly": rng.chance(0.5)}
        volumes.append({"name": "gce", "gcePersistentDisk": disk})
    if rng.chance(0.08):
        disk = {
            "targetPortal": "10.0.0.1:3260",
            "iqn": "iqn.2026-01.com.example:" + rng.pick("a", "b"),
            "lun": 0,
            "readOnly": rng.chance(0.5),
        }
        volumes.append({"name": "iscsi", "iscsi": disk})
    if rng.chance(0.08):
        disk = {
            "monitors": rng.subset(["m1", "m2", "m3"], 1, 2),
            "image": rng.pick("i1", "i2"),
            "pool": "p",
            "readOnly": rng.chance(0.5),
        }
        volumes.append({"name": "rbd", "rbd": disk})
    if volumes:
        pod["spec"]["volumes"] = volumes


def limit_scaling(rng: Rng) -> Json:
    """Cover attach limits with drivers that set preventPodSchedulingIfMissing."""
    scenario = attach_limits(rng)
    scenario["objects"] += [
        storage_api.csi_driver(driver, preventPodSchedulingIfMissing=rng.chance(0.6))
        for driver in (CSI_DRIVER, EBS_DRIVER)
        if rng.chance(0.8)
    ]
    return scenario


def missing_driver(rng: Rng, *, alpha: bool = False) -> Json:
    """Cover volumes whose driver is not installed on a node. With `alpha`, VolumeLimitScaling is off by default."""
    nodes = draw_small.untainted_nodes(rng, 2, 4)
    classes = {"a.csi.example.com": "a", "b.csi.example.com": "b"}
    drivers = list(classes)
    objects = []
    for driver in drivers:
        if rng.chance(0.85):
            required = rng.chance(0.75) if not alpha and rng.chance(0.7) else None
            objects.append(storage_api.csi_driver(driver, attachRequired=True, preventPodSchedulingIfMissing=required))
    for node_name in names_of(nodes):
        if rng.chance(0.8):
            limits = {driver: rng.pick(0, 1, 5) if rng.chance(0.6) else None for driver in rng.subset(drivers)}
            objects.append(storage_api.csi_node(node_name, limits, nodeID="x"))
    objects += [storage_api.storage_class(classes[driver], driver) for driver in drivers]
    pods = []
    for index in range(3):
        driver = rng.choice(drivers)
        pvc = storage_api.pvc(f"c{index}", classes[driver])
        objects.append(pvc)
        if rng.chance(0.5):
            pv = storage_api.pv(f"pv{index}", classes[driver], csi=storage_api.csi_source(f"pv{index}", driver))
            storage_api.bind(pv, pvc)
            del pv["spec"]["claimRef"]["kind"]
            objects.append(pv)
        volumes = [storage_api.pvc_volume(name_of(pvc), "v")]
        if rng.chance(0.2):
            volumes.append({"name": "e", "emptyDir": {}})
        pods.append(draw_small.pod(rng, f"p{index}", volumes=volumes))
    enabled = rng.pick(None, True, True) if alpha else rng.pick(None, None, None, False)
    return api.scenario(nodes + objects, pods, gates=present(VolumeLimitScaling=enabled))
