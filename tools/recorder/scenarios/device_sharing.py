"""DRA scenarios for partitionable devices and consumable capacity."""

from __future__ import annotations

from collections.abc import Iterator

from tools.recorder.scenarios import api, device_api, draw, draw_small
from tools.recorder.scenarios.api import (
    Json,
    first_container,
    names_of,
    present,
)
from tools.recorder.scenarios.device_api import ATTRIBUTES, GPU_RESOURCE
from tools.recorder.scenarios.rng import Rng


def mixed(rng: Rng) -> Json:
    """Cover counters or consumable capacity together with shared ResourceClaims, admin access, and taints."""
    nodes = draw.nodes(rng, 2, 4, tainted=0, cordoned=0, extended=0)
    objects = [
        device_api.device_class(**rng.optional(0.4, extendedResourceName=GPU_RESOURCE)),
        api.namespace("default", {device_api.ADMIN_ACCESS_LABEL: "true"} if rng.chance(0.5) else {}),
    ]
    mode = rng.pick("counters", "consumable", "plain")
    devices_by_node = {}
    for node_name in names_of(nodes):
        if mode == "counters":
            counters = device_api.counter_sets("g0", memory="40Gi", slots="7")
            objects.append(
                device_api.resource_slice(f"cs-{node_name}", node_name, slice_count=2, sharedCounters=counters)
            )
            devices = [_partition(rng, f"part-{index}") for index in rng.indexes(2, 5)]
        else:
            devices = [_whole_device(rng, f"dev-{index}", mode) for index in rng.indexes(1, 3)]
        objects.append(device_api.node_slice(node_name, devices, slice_count=2 if mode == "counters" else 1))
        devices_by_node[node_name] = devices
    claims = [_allocated_claim(rng, devices_by_node, mode)] if rng.chance(0.6) else []
    claims += [_claim(rng, index, mode) for index in rng.indexes(1, 3)]
    pods = []
    for index in rng.indexes(2, 4):
        pod = draw.pod(rng, f"p{index}", no_requests=0.9, extended=0, two_containers=0, init=0)
        if rng.chance(0.25):
            first_container(pod)["resources"] = api.guaranteed({GPU_RESOURCE: "1"})
        else:
            device_api.use_references(pod, device_api.numbered_references("c", rng.subset(claims, 1, 2)))
        pods.append(pod)
    return api.scenario(nodes + objects + claims, pods, simulate=rng.chance(0.5))


def _partition(rng: Rng, name: str) -> Json:
    return {
        "name": name,
        "attributes": {"profile": {"string": rng.pick("1g", "2g", "3g")}},
        "capacity": device_api.quantities(memory="10Gi"),
        "consumesCounters": [
            device_api.consumption("g0", memory=rng.pick("5Gi", "10Gi", "20Gi"), slots=rng.pick("1", "2", "3"))
        ],
    }


def _whole_device(rng: Rng, name: str, mode: str) -> Json:
    device: Json = {
        "name": name,
        "attributes": {"model": {"string": rng.pick("a", "b")}, "rack": {"int": rng.randint(0, 2)}},
        "capacity": device_api.quantities(memory=rng.pick("40Gi", "80Gi")),
    }
    if mode == "consumable":
        device["allowMultipleAllocations"] = True
        if rng.chance(0.7):
            device["capacity"]["memory"]["requestPolicy"] = rng.pick(
                {"default": "10Gi", "validRange": {"min": "5Gi", "step": "5Gi"}},
                {"default": "8Gi", "validValues": ["8Gi", "16Gi", "32Gi"]},
            )
    if rng.chance(0.15):
        device["taints"] = [api.taint("k", "v", rng.pick("NoSchedule", "NoExecute", "None"))]
    return device


def _allocated_claim(rng: Rng, devices_by_node: dict[str, list[Json]], mode: str) -> Json:
    node_name = rng.choice(list(devices_by_node))
    result = device_api.result(node_name, rng.choice(devices_by_node[node_name])["name"], request="r0")
    if mode == "consumable":
        result.update(shareID="11111111-2222-3333-4444-555555555555", consumedCapacity={"memory": "10Gi"})
    claim = device_api.claim("used", [device_api.request("r0", **device_api.exact_count(1))], uid="rc-used")
    claim["status"] = device_api.allocated_status(result, node_name, device_api.consumer("other", "other"))
    return claim


def _request(rng: Rng, name: str, mode: str) -> Json:
    fields = device_api.exact_count(rng.pick(1, 1, 2))
    if mode == "consumable" and rng.chance(0.8):
        fields["capacity"] = {"requests": {"memory": rng.pick("5Gi", "7Gi", "10Gi", "16Gi", "40Gi")}}
    if mode == "counters" and rng.chance(0.5):
        profile = rng.pick("1g", "2g", "3g")
        fields["selectors"] = device_api.selectors(f'{ATTRIBUTES}.profile == "{profile}"')
    if rng.chance(0.12):
        fields["adminAccess"] = True
    if rng.chance(0.15):
        operator = rng.pick("Exists", "Equal")
        value = "v" if rng.chance(0.5) and operator == "Equal" else None
        fields["tolerations"] = [present(key="k", operator=operator, value=value)]
    return device_api.request(name, **fields)


def _claim(rng: Rng, index: int, mode: str) -> Json:
    requests = [_request(rng, f"r{number}", mode) for number in range(rng.pick(1, 1, 2))]
    constraint = None
    if mode == "plain" and rng.chance(0.5):
        constraint = device_api.constraint_on(
            requests, rng.pick("matchAttribute", "distinctAttribute"), rng.pick("model", "rack")
        )
    return device_api.claim(f"rc{index}", requests, constraint, uid=f"rc-{index}")


def shared_counters(rng: Rng, *, alpha: bool = False) -> Json:
    """Cover counter sets in their own ResourceSlices, and invalid pools. With `alpha`, enable the feature gate."""
    nodes = draw_small.untainted_nodes(rng, 2, 3)
    objects = [device_api.device_class()]
    for node_name in names_of(nodes):
        objects += _counter_pool(rng, node_name)
    if rng.chance(0.5):
        node_name = draw.name_from(rng, nodes)
        status = device_api.allocated_status(device_api.result(node_name), node_name, device_api.consumer("z", "z"))
        objects.append(device_api.claim("held") | {"status": status})
    pods = draw_small.pods_with_claims(rng)
    for index in range(len(pods)):
        fields = rng.pick({"count": 1}, {"count": 2}, {"allocationMode": "All"}, {"count": 1})
        objects.append(device_api.claim(f"c{index}", [device_api.request(**fields)]))
    gates = {"DRAPartitionableDevices": True} if alpha else None
    return api.scenario(nodes + objects, pods, gates=gates, simulate=rng.chance(0.5))


def _counter_pool(rng: Rng, node_name: str) -> Iterator[Json]:
    all_nodes = rng.pick(None, None, True)
    slice_count = 2 if rng.chance(0.85) else 3
    yield device_api.resource_slice(
        f"k-{node_name}",
        None if all_nodes else node_name,
        pool=node_name,
        slice_count=slice_count,
        allNodes=all_nodes,
        sharedCounters=device_api.counter_sets(mem=rng.pick("40Gi", "20Gi", "30Gi")),
    )
    devices = device_api.plain_devices(rng.randint(1, 3))
    for device in devices:
        counter_set = rng.choice(["set"] * 5 + ["nope"]) if rng.chance(0.3) else "set"
        device["consumesCounters"] = [device_api.consumption(counter_set, mem=rng.pick("10Gi", "20Gi", "40Gi"))]
    if rng.chance(0.15):
        devices.append({"name": "free"})
    yield device_api.resource_slice(f"t-{node_name}", node_name, devices, slice_count=slice_count)


def consumable_capacity(rng: Rng, *, alpha: bool = False) -> Json:
    """Cover request policies with ranges and fractional steps. With `alpha`, enable the feature gate."""
    nodes = draw_small.untainted_nodes(rng, 1, 3)
    objects = [device_api.device_class()]
    for node_name in names_of(nodes):
        devices = [_bandwidth_device(rng, f"d{index}") for index in rng.indexes(1, 2)]
        objects.append(device_api.node_slice(node_name, devices))
    if rng.chance(0.4):
        result = device_api.result(
            draw.name_from(rng, nodes),
            shareID="5a7b12c0-0000-4000-8000-000000000001",
            consumedCapacity={"bw": rng.pick("3", "7")},
        )
        status = device_api.allocated_status(result, None, device_api.consumer("z", "z"))
        objects.append(device_api.claim("held") | {"status": status})
    pods = draw_small.pods_with_claims(rng)
    for index in range(len(pods)):
        capacity = rng.pick(
            None,
            {"requests": {"bw": rng.pick("1", "1500m", "3", "700m", "9", "2500m")}},
            {"requests": {"bw": rng.pick("2", "1250m")}},
            {"requests": {"other": "1"}},
        )
        request = device_api.request(capacity=capacity, **rng.pick({}, {}, {"count": 2}, {"allocationMode": "All"}))
        objects.append(device_api.claim(f"c{index}", [request]))
    gates = (
        {"DRAConsumableCapacity": True}
        if alpha
        else present(DRAFractionalCapacityRange=rng.pick(None, None, True, True))
    )
    return api.scenario(nodes + objects, pods, gates=gates, simulate=rng.chance(0.6))


def _bandwidth_device(rng: Rng, name: str) -> Json:
    fractional_range = {"min": rng.pick("1", "500m", "100m"), "step": rng.pick("500m", "250m", "1"), "max": "8"}
    policy = rng.pick(
        None,
        {"default": "1", "validRange": fractional_range},
        {"default": "1", "validRange": {"min": "1", "max": "6"}},
        {"default": "2", "validValues": ["2", "4", "8"]},
        {"default": "1", "validRange": {"min": "1", "step": "9223372036854775807"}},
    )
    shareable = rng.chance(0.85)
    bandwidth = present(value=rng.pick("8", "10", "4"), requestPolicy=policy if shareable else None)
    return {"name": name, "allowMultipleAllocations": shareable, "capacity": {"bw": bandwidth}}
