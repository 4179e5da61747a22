"""Scenarios for volume binding, volume zones, and storage capacity."""

from __future__ import annotations

from tools.recorder.scenarios import api, draw, draw_small, storage_api
from tools.recorder.scenarios.api import (
    BETA_ZONE,
    HOSTNAME,
    ZONE,
    Json,
    names_of,
)
from tools.recorder.scenarios.draw import ZONES
from tools.recorder.scenarios.rng import Rng
from tools.recorder.scenarios.storage_api import CSI_DRIVER, EBS_DRIVER, NO_PROVISIONER


def volumes(rng: Rng) -> Json:
    """Cover bound and unbound PVCs, local and zonal volumes, access modes, and inline disks."""
    nodes = draw.nodes(rng, 3, 7, tainted=0.08)
    objects = _storage_setup(rng, nodes)
    pvs = [_pv(rng, index, nodes) for index in rng.indexes(2, 7)]
    pvcs = [_pvc(rng, index, pvs) for index in rng.indexes(1, 5)]
    bound = draw.bound_pods(rng, nodes, 0, 6, no_requests=0.7)
    for pod in bound:
        pod["metadata"]["namespace"] = "default"
        if rng.chance(0.5):
            _add_volumes(rng, pod, pvcs, pending=False)
    pods = []
    for index in rng.indexes(1, 3):
        pod = draw.pod(rng, f"p{index}", no_requests=0.6, priority=rng.pick(0, 0, 1000))
        _add_volumes(rng, pod, pvcs, pending=True)
        pods.append(pod)
    return api.scenario(nodes + objects + pvs + pvcs + bound, pods, simulate=rng.chance(0.4))


def _storage_setup(rng: Rng, nodes: list[Json]) -> list[Json]:
    delayed_class = storage_api.storage_class("wffc")
    if rng.chance(0.4):
        delayed_class["allowedTopologies"] = [
            {"matchLabelExpressions": [{"key": ZONE, "values": rng.subset(ZONES, 1, 2)}]}
        ]
    objects = [
        delayed_class,
        storage_api.storage_class("immediate", mode="Immediate"),
        storage_api.storage_class("local", NO_PROVISIONER),
        storage_api.storage_class("ebs", EBS_DRIVER),
    ]
    if rng.chance(0.5):
        objects.append(storage_api.csi_driver(storageCapacity=rng.chance(0.6)))
        objects += [
            _capacity(rng, f"cap{index}", {ZONE: rng.choice(ZONES)}, ["1Gi", "10Gi", "100Gi"])
            for index in rng.indexes(0, 3)
        ]
    for node_name in names_of(nodes):
        if rng.chance(0.8):
            limits = {
                driver: rng.pick(1, 2, 3, 25) if rng.chance(0.7) else None
                for driver in rng.subset([CSI_DRIVER, EBS_DRIVER], 1)
            }
            objects.append(storage_api.csi_node(node_name, limits, topologyKeys=[ZONE]))
    return objects


def _capacity(rng: Rng, name: str, topology: Json, sizes: list[str]) -> Json:
    capacity = storage_api.storage_capacity(name, "wffc", topology, rng.choice(sizes))
    if rng.chance(0.3):
        capacity["maximumVolumeSize"] = rng.pick("2Gi", "50Gi")
    return capacity


def _pv(rng: Rng, index: int, nodes: list[Json]) -> Json:
    class_name = rng.pick("wffc", "immediate", "local", "ebs", "")
    size = rng.pick("1Gi", "5Gi", "10Gi", "20Gi")
    modes = (
        rng.subset(["ReadWriteOnce", "ReadOnlyMany", "ReadWriteMany"], 1, 2)
        if rng.chance(0.8)
        else ["ReadWriteOncePod"]
    )
    if class_name == "local":
        pv = storage_api.local_pv(f"pv{index}", size, draw.name_from(rng, nodes), f"/mnt/{index}")
    else:
        source = (
            storage_api.csi_source(f"vol-{index}", EBS_DRIVER)
            if class_name == "ebs"
            else storage_api.csi_source(f"h{index}")
        )
        pv = storage_api.pv(f"pv{index}", class_name, size, csi=source)
        if rng.chance(0.5):
            pv["spec"]["nodeAffinity"] = {"required": api.node_selector(ZONE, rng.subset(ZONES, 1, 2))}
    pv["spec"].update(accessModes=modes, persistentVolumeReclaimPolicy="Retain")
    pv["metadata"]["labels"] = {}
    if rng.chance(0.3):
        pv["metadata"]["labels"][rng.pick(ZONE, BETA_ZONE)] = rng.pick("z1", "z2", "z1__z2")
    if rng.chance(0.15):
        pv["spec"]["volumeMode"] = "Block"
    return pv


def _pvc(rng: Rng, index: int, pvs: list[Json]) -> Json:
    class_name = rng.choice(["wffc"] * 6 + ["local"] * 4 + ["ebs"] * 3 + ["immediate", "", "ghost"])
    mode = rng.pick("ReadWriteOnce", "ReadWriteOnce", "ReadWriteMany", "ReadWriteOncePod")
    pvc = storage_api.pvc(f"c{index}", class_name, rng.pick("1Gi", "4Gi", "10Gi", "30Gi"), mode, uid=f"pvc-{index}")
    if rng.chance(0.6):
        if available := [pv for pv in pvs if "claimRef" not in pv["spec"]]:
            storage_api.bind(rng.choice(available), pvc)
    elif rng.chance(0.1):
        pvc["spec"]["selector"] = {"matchLabels": {ZONE: "z1"}}
    if rng.chance(0.04):
        pvc["status"]["phase"] = "Lost"
    return pvc


def _add_volumes(rng: Rng, pod: Json, pvcs: list[Json], *, pending: bool) -> None:
    pod_volumes = [
        storage_api.pvc_volume(name, f"v-{name}") for name in rng.subset(names_of(pvcs), 1 if pending else 0, 2)
    ]
    if pending and rng.chance(0.03):
        pod_volumes.append(storage_api.pvc_volume("missing", "gone"))
    if rng.chance(0.04):
        pod_volumes.append(storage_api.ephemeral_volume())
    if rng.chance(0.08):
        pod_volumes.append(
            {"name": "gce", "gcePersistentDisk": {"pdName": rng.pick("d1", "d2"), "readOnly": rng.chance(0.4)}}
        )
    if rng.chance(0.05):
        pod_volumes.append({"name": "aws", "awsElasticBlockStore": {"volumeID": rng.pick("vol-0", "vol-1", "vol-9")}})
    if pod_volumes:
        pod["spec"]["volumes"] = pod_volumes


def storage_capacity(rng: Rng) -> Json:
    """Cover unbound PVCs that compete for reported storage capacity and local volumes."""
    nodes = draw.nodes(rng, 3, 6, tainted=0.03, cordoned=0)
    objects = [*storage_api.dynamic_and_local_classes(), storage_api.csi_driver(storageCapacity=rng.chance(0.85))]
    for index, node_name in enumerate(names_of(nodes)):
        for number in range(rng.pick(0, 1, 1, 2)):
            topology = rng.pick({HOSTNAME: node_name}, {ZONE: rng.choice(ZONES)}, {})
            objects.append(_capacity(rng, f"cap{index}{number}", topology, ["1Gi", "7Gi", "10Gi", "100Gi", "0"]))
        objects += [
            storage_api.local_pv(f"l{index}{number}", rng.pick("2Gi", "5Gi", "20Gi"), node_name, f"/m/{number}")
            for number in range(rng.pick(0, 1, 2))
        ]
    pods = []
    for index in rng.indexes(1, 3):
        pod = draw.pod(rng, f"p{index}", no_requests=0.8)
        for number in range(rng.pick(1, 1, 2)):
            name = f"c{index}{number}"
            objects.append(
                storage_api.pvc(name, rng.pick("wffc", "local"), rng.pick("1Gi", "3Gi", "5Gi", "12Gi"), uid=name)
            )
            pod["spec"].setdefault("volumes", []).append(storage_api.pvc_volume(name, f"v{number}"))
        pods.append(pod)
    scenario = api.scenario(nodes + objects, pods, simulate=rng.chance(0.5))
    if rng.chance(0.4):
        args = _shape_args({utilization: rng.randint(0, 10) for utilization in (0, 60, 100)})
        scenario["config"] = api.config(api.profile(args=api.typed_args(args)))
        scenario["featureGates"] = {"StorageCapacityScoring": True}
    return scenario


def _shape_args(scores: dict[int, int]) -> Json:
    return {"VolumeBinding": {"shape": api.score_shape(scores)}}


def capacity_scores(rng: Rng) -> Json:
    """Cover the VolumeBinding score for static and provisioned volumes, in versions that enable it by default."""
    nodes = draw_small.untainted_nodes(rng, 2, 4)
    objects = [*storage_api.dynamic_and_local_classes("dyn"), storage_api.csi_driver(storageCapacity=rng.chance(0.8))]
    for node_name in names_of(nodes):
        if rng.chance(0.85):
            size = rng.pick("10Gi", "20Gi", "33Gi", "100Gi")
            objects.append(storage_api.storage_capacity(f"cap-{node_name}", "dyn", {HOSTNAME: node_name}, size))
        for number in rng.indexes(0, 2):
            size = rng.pick("8Gi", "12Gi", "50Gi") if number == 0 else "70Gi"
            objects.append(storage_api.local_pv(f"pv-{node_name}-{number}", size, node_name, "/x"))
    pods = []
    for index in range(3):
        pod_volumes = []
        for number in rng.indexes(0, 2):
            name = f"claim-{index}-{number}"
            objects.append(
                storage_api.pvc(name, rng.pick("dyn", "dyn", "local"), rng.pick("1Gi", "3Gi", "7Gi", "9Gi"))
            )
            pod_volumes.append(storage_api.pvc_volume(name, f"v{number}"))
        pods.append(draw_small.pod(rng, f"p{index}", volumes=pod_volumes))
    return api.scenario(nodes + objects, pods, **_score_settings(rng), simulate=rng.chance(0.3))


def _score_settings(rng: Rng) -> Json:
    gate_off = {"StorageCapacityScoring": False}
    match rng.pick(None, None, None, "shape", "gate off", "weight", "no filter", "shape with gate off"):
        case "shape":
            return {"config": api.plugin_config(args=_shape_args(rng.pick({0: 0, 100: 10}, {10: 9, 37: 2})))}
        case "gate off":
            return {"gates": gate_off}
        case "shape with gate off":
            return {"gates": gate_off, "config": api.plugin_config(args=_shape_args({0: 0}))}
        case "weight":
            return {"config": api.plugin_config({"score": api.enable("VolumeBinding", 7)})}
        case "no filter":
            return {
                "config": api.plugin_config({point: api.disable("VolumeBinding") for point in ("preFilter", "filter")})
            }
    return {}
