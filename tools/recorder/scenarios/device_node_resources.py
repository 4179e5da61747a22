"""DRA scenarios in which devices provide extended resources or use the node's own cpu and memory."""

from __future__ import annotations

from tools.recorder.scenarios import api, device_api, draw_small
from tools.recorder.scenarios.api import (
    Json,
    all_containers,
    first_container,
    name_of,
    present,
)
from tools.recorder.scenarios.device_api import GPU_RESOURCE
from tools.recorder.scenarios.rng import Rng


def extended_resources(rng: Rng) -> Json:
    """Cover extended resources backed by devices, in a version that has them off by default."""
    nodes = draw_small.untainted_nodes(rng, 2, 3)
    objects = [device_api.device_class(extendedResourceName=GPU_RESOURCE), device_api.device_class("other")]
    for node in nodes:
        objects.append(device_api.node_slice(name_of(node), device_api.plain_devices(rng.randint(0, 3))))
        if rng.chance(0.5):
            node["status"]["allocatable"][GPU_RESOURCE] = rng.pick("0", "2")
    pods = []
    for index in range(3):
        init = [draw_small.container(rng, "i0")] if rng.chance(0.4) else None
        pod = draw_small.pod(rng, f"p{index}", initContainers=init)
        for container in all_containers(pod):
            if rng.chance(0.7):
                resource = rng.pick(GPU_RESOURCE, GPU_RESOURCE, device_api.CLASS_RESOURCE_PREFIX + "other")
                amount = rng.pick("1", "1", "2", "3")
                for field in ("requests", "limits"):
                    container.setdefault("resources", {}).setdefault(field, {})[resource] = amount
        pods.append(pod)
    config = None
    if rng.chance(0.4):
        strategy = rng.pick("LeastAllocated", "MostAllocated")
        config = api.plugin_config(args=api.fit_args(strategy, [{"name": "cpu"}, {"name": GPU_RESOURCE, "weight": 3}]))
    gates = present(DRAExtendedResource=rng.pick(None, True, True, True))
    return api.scenario(nodes + objects, pods, config, gates, simulate=rng.chance(0.4))


def node_allocatable(rng: Rng) -> Json:
    """Cover devices that use node resources per device, per unit of capacity, or as overhead."""
    nodes = draw_small.two_zone_nodes(rng)
    mode = rng.pick("device", "capacity", "overhead", "overhead", "device and overhead")
    objects = [device_api.device_class(extendedResourceName=GPU_RESOURCE)]
    for node in nodes:
        if rng.chance(0.85):
            node["status"]["declaredFeatures"] = [
                device_api.EXTRA_RESOURCES if rng.chance(0.93) else "DRANodeAllocatableResources"
            ]
        fields = _device_fields(rng, mode)
        devices = [device | fields for device in device_api.plain_devices(rng.randint(2, 4))]
        objects.append(device_api.node_slice(name_of(node), devices))
        objects += [
            _bound_pod(rng, name_of(node), index, api.start_time(len(objects) + index)) for index in rng.indexes(0, 3)
        ]
    pods = []
    for index in range(4):
        pod = api.pod(f"p{index}", rng.pick(None, "500m", "1"), rng.pick(None, "1Gi"), priority=rng.pick(0, 10))
        usage = rng.choice(["own"] * 6 + ["shared", "extended", "none"])
        objects.append(_claim(rng, index, mode))
        if usage == "extended":
            first_container(pod).setdefault("resources", {})["limits"] = {GPU_RESOURCE: "1"}
        elif usage != "none":
            _use_claim(rng, pod, "c0" if usage == "shared" else f"c{index}", mode)
        pods.append(pod)
    gates = {"DRANodeAllocatableResources": True}
    return api.scenario(nodes + objects, pods, draw_small.scoring_config(rng), gates, simulate=rng.chance(0.5))


def _device_fields(rng: Rng, mode: str) -> Json:
    fields: Json = {}
    resources = {}
    if mode in ("device", "device and overhead"):
        resources["cpu"] = {"mapping": {"deviceMultiplier": rng.pick("500m", "1", "2", "3")}}
    if mode == "capacity":
        fields = {"allowMultipleAllocations": True, "capacity": device_api.quantities(cores="8")}
        resources["cpu"] = {"mapping": {"capacityKey": "cores", "capacityMultiplier": rng.pick("1", "2", "500m")}}
    if mode in ("overhead", "device and overhead"):
        scopes = rng.subset(["perPod", "perContainer"], 1)
        resources["memory"] = {"overhead": {scope: rng.pick("512Mi", "1Gi", "3Gi") for scope in scopes}}
    return fields | rng.optional(0.9, nodeAllocatableResources=resources)


def _bound_pod(rng: Rng, node_name: str, index: int, started: str) -> Json:
    pod = api.pod(
        f"{node_name}-{index}", rng.pick("500m", "1"), rng.pick("1Gi", "2Gi"), node_name=node_name, started=started
    )
    if rng.chance(0.4):
        extra = rng.pick({"cpu": "1"}, {"memory": "2Gi"})
        pod["status"]["extraNodeAllocatableResources"] = [
            {"containerName": "", **api.guaranteed(extra)},
            {"containerName": "c", "limits": extra},
        ]
    return pod


def _claim(rng: Rng, index: int, mode: str) -> Json:
    if mode == "capacity":
        request = device_api.request(capacity={"requests": {"cores": rng.pick("1", "2", "4")}})
    else:
        request = device_api.request(count=rng.pick(1, 1, 2))
        if index == 0 and rng.chance(0.2):
            return device_api.allocated_claim("c0", "n0", pod_name=rng.pick(None, "other"))
    request["exactly"] |= rng.optional(0.07, adminAccess=True)
    return device_api.claim(f"c{index}", [request])


def _use_claim(rng: Rng, pod: Json, claim_name: str, mode: str) -> None:
    spec = pod["spec"]
    device_api.use_claims(pod, claim_name)
    for role in rng.subset(["second", "init", "sidecar"], 0, 2):
        container = api.container(role, memory=rng.pick(None, "256Mi", "2Gi"))
        if rng.chance(0.7):
            container["resources"]["claims"] = api.named(claim_name)
        if role == "sidecar":
            container["restartPolicy"] = "Always"
        spec.setdefault("containers" if role == "second" else "initContainers", []).append(container)
    if rng.chance(0.2):
        memory = None if mode == "device and overhead" else "6Gi"
        spec["resources"] = {"requests": present(cpu=rng.pick("2", "3"), memory=memory)}
        if mode != "overhead" and rng.chance(0.5):
            spec["resources"]["limits"] = {"cpu": "4"}
            first_container(pod)["resources"].update(requests={"cpu": "500m"}, limits={"cpu": rng.pick("1", "4")})
