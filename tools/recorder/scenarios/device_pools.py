"""DRA scenarios for resource pools and the lifecycle of ResourceClaims."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any

from tools.recorder.scenarios import api, device_api, draw
from tools.recorder.scenarios.api import (
    FEBRUARY,
    HOSTNAME,
    JANUARY,
    ZONE,
    Json,
    name_of,
    names_of,
)
from tools.recorder.scenarios.device_api import ATTRIBUTES, CAPACITY, DRIVER, GPU_RESOURCE
from tools.recorder.scenarios.draw import ZONES
from tools.recorder.scenarios.rng import Rng

_SELECTORS = (
    f'{ATTRIBUTES}.model == "a"',
    f"{ATTRIBUTES}.rack > 0",
    f"{ATTRIBUTES}.ok",
    "device.allowMultipleAllocations",
    f'{CAPACITY}.memory.compareTo(quantity("20Gi")) > 0',
)


@dataclass(frozen=True)
class _Pool:
    name: str
    node_name: str
    device_count: int
    slices: list[Json]


def pools_and_allocations(rng: Rng) -> Json:
    """Cover stale and incomplete pools, deallocation, binding conditions, extended resources, and admin access."""
    nodes = _nodes(rng)
    labels = {device_api.ADMIN_ACCESS_LABEL: rng.pick("true", "true", "false", "TRUE")} if rng.chance(0.6) else {}
    objects = [api.namespace("default", labels), *_classes(rng)]
    pools = list(_node_pools(rng, nodes))
    for pool in pools:
        objects += pool.slices
    if rng.chance(0.3):
        objects.append(_shared_slice(rng, names_of(nodes)))
    pod_names = [f"p{index}" for index in rng.indexes(2, 4)]
    allocate = partial(_allocate, rng, pools, pod_names)
    claims = []
    for index in rng.indexes(1, 4):
        claim = _claim(rng, f"rc{index}", uid=f"rc-{index}")
        if rng.chance(0.55):
            allocate(claim)
        claims.append(claim)
    pods = []
    for name in pod_names:
        pod = _pod(rng, name)
        # The ranges overlap, so that some pods request devices in both ways.
        roll = rng.random()
        if roll < 0.3:
            objects += _add_extended_resource(rng, pod, allocate)
        if roll > 0.22:
            objects += _add_claims(rng, pod, claims)
        pods.append(pod)
    bound = draw.bound_pods(rng, nodes, 0, 4, no_requests=0.5, extended=0)
    return api.scenario(nodes + objects + claims + bound, pods, simulate=rng.chance(0.45))


def _nodes(rng: Rng) -> list[Json]:
    nodes = draw.nodes(rng, 2, 5, tainted=0.05, cordoned=0.03, extended=0, hostname=1)
    for node in nodes:
        cpu = rng.pick("1", "4", "8")
        for field in ("capacity", "allocatable"):
            node["status"][field].update(cpu=cpu, pods="110")
            if rng.chance(0.15):
                node["status"][field][GPU_RESOURCE] = rng.pick("0", "1", "2")
    return nodes


def _classes(rng: Rng) -> Iterator[Json]:
    spec = rng.optional(0.5, extendedResourceName=GPU_RESOURCE)
    yield device_api.device_class(expression=None if rng.chance(0.15) else device_api.IS_GPU, **spec)
    if rng.chance(0.4):
        competing = device_api.device_class("gpu-b", f'{ATTRIBUTES}.model == "b"', extendedResourceName=GPU_RESOURCE)
        if rng.chance(0.5):
            competing["metadata"]["creationTimestamp"] = rng.pick(JANUARY, FEBRUARY)
        yield competing


def _device(rng: Rng, index: int) -> Json:
    device: Json = {
        "name": f"d{index}",
        "attributes": {
            "model": {"string": rng.pick("a", "b")},
            "rack": {"int": rng.randint(0, 2)},
            "ok": {"bool": rng.chance(0.5)},
        },
        "capacity": device_api.quantities(memory=rng.pick("10Gi", "40Gi")),
    }
    if rng.chance(0.25):
        device["bindingConditions"] = rng.subset(["attached", "ready"], 1)
        device |= rng.optional(0.5, bindingFailureConditions=["broken"])
        device |= rng.optional(0.5, bindsToNode=True)
    if rng.chance(0.1):
        device["taints"] = [api.taint("k", "v", rng.pick("NoSchedule", "NoExecute"))]
    return device | rng.optional(0.15, allowMultipleAllocations=True)


def _node_pools(rng: Rng, nodes: list[Json]) -> Iterator[_Pool]:
    for node_name in names_of(nodes):
        if rng.chance(0.85):
            for name in [node_name, f"{node_name}-x"] if rng.chance(0.4) else [node_name]:
                yield _pool(rng, name, node_name)


def _pool(rng: Rng, name: str, node_name: str) -> _Pool:
    generation = rng.pick(1, 1, 2)
    published_count = rng.pick(1, 1, 2)
    declared_count = published_count if rng.chance(0.85) else published_count + 1

    def pool_slice(suffix: str, devices: list[Json], generation: int, slice_count: int) -> Json:
        return device_api.resource_slice(
            f"s-{name}-{generation}-{suffix}",
            node_name,
            devices,
            pool=name,
            generation=generation,
            slice_count=slice_count,
        )

    slices = []
    device_count = 0
    for number in range(published_count):
        devices = [_device(rng, device_count + index) for index in rng.indexes(1, 3)]
        device_count += len(devices)
        slices.append(pool_slice(str(number), devices, generation, declared_count))
    if rng.chance(0.25):
        other_generation = generation + rng.pick(-1, 1)
        other_count = rng.pick(1, 2)
        devices = [_device(rng, index) for index in rng.indexes(1, 3)]
        slices.append(pool_slice("old", devices, other_generation, other_count))
    if rng.chance(0.05):
        duplicate = _device(rng, 0)
        slices.append(pool_slice("dup", [duplicate], generation, declared_count))
    return _Pool(name, node_name, device_count, slices)


def _shared_slice(rng: Rng, node_names: list[str]) -> Json:
    roll = rng.random()
    devices = [_device(rng, index) for index in range(2)]
    shared_slice = partial(device_api.resource_slice, "s-shared", None, devices, pool="shared")
    if roll < 0.35:
        return shared_slice(allNodes=True)
    if roll < 0.7:
        return shared_slice(nodeSelector=api.node_selector(ZONE, rng.subset(ZONES, 1, 2)))
    for device in devices:
        roll = rng.random()
        if roll < 0.4:
            device["nodeName"] = rng.choice(node_names)
        elif roll < 0.7:
            device["allNodes"] = True
        else:
            device["nodeSelector"] = api.node_selector(HOSTNAME, rng.subset(node_names, 1, 2))
    return shared_slice(perDeviceNodeSelection=True)


def _request_fields(rng: Rng, *, subrequest: bool) -> Json:
    fields = {
        "deviceClassName": rng.pick("gpu", "gpu", "gpu", "gpu-b"),
        **device_api.exact_count(rng.pick(1, 1, 1, 2)),
    }
    if rng.chance(0.12):
        fields = {"deviceClassName": "gpu", "allocationMode": "All"}
    if rng.chance(0.3):
        fields["selectors"] = device_api.selectors(rng.choice(_SELECTORS))
    if not subrequest and rng.chance(0.12):
        fields["adminAccess"] = True
    return fields | rng.optional(0.1, tolerations=api.tolerate("k"))


def _request(rng: Rng, name: str) -> Json:
    if rng.chance(0.2):
        alternatives = [{"name": f"s{index}", **_request_fields(rng, subrequest=True)} for index in rng.indexes(2, 3)]
        return {"name": name, "firstAvailable": alternatives}
    return device_api.request(name, **_request_fields(rng, subrequest=False))


def _claim(rng: Rng, name: str, **metadata: Any) -> Json:
    requests = [_request(rng, f"r{index}") for index in range(rng.pick(1, 1, 2))]
    constraint = None
    if rng.chance(0.2):
        kind = rng.pick("matchAttribute", "matchAttribute", "distinctAttribute")
        constraint = device_api.constraint_on(requests, kind, rng.pick("model", "rack", "missing"))
    return device_api.claim(name, requests, constraint, **metadata)


def _allocate(rng: Rng, pools: list[_Pool], pod_names: list[str], claim: Json) -> None:
    if not pools:
        return
    pool = rng.choice(pools)
    device_name = f"d{rng.randrange(pool.device_count)}"
    result = device_api.result(pool.name, device_name, request=claim["spec"]["devices"]["requests"][0]["name"])
    status = device_api.allocated_status(result, pool.node_name if rng.chance(0.85) else None)
    if rng.chance(0.25):
        result.update(bindingConditions=["attached"], **rng.optional(0.5, bindingFailureConditions=["broken"]))
        status["allocation"]["allocationTimestamp"] = rng.pick(JANUARY, "2099-01-01T00:00:00Z")
    roll = rng.random()
    if roll < 0.45:
        status["reservedFor"] = [device_api.consumer(rng.pick("other", "other2"), rng.pick("other", "other2"))]
    elif roll < 0.65:
        status["reservedFor"] = [device_api.consumer(rng.choice(pod_names))]
    elif roll < 0.7:
        status["reservedFor"] = [device_api.consumer(f"o{index}", f"o{index}") for index in range(256)]
    if rng.chance(0.25):
        conditions = [
            api.condition(condition_type, "R", rng.pick("True", "False"), message="", lastTransitionTime=JANUARY)
            for condition_type in rng.subset(["attached", "broken"], 1)
        ]
        status["devices"] = [{"driver": DRIVER, "pool": pool.name, "device": device_name, "conditions": conditions}]
    claim["status"] = status
    if rng.chance(0.05):
        claim["metadata"]["deletionTimestamp"] = FEBRUARY


def _pod(rng: Rng, name: str) -> Json:
    pod = draw.pod(rng, name, no_requests=0.6, extended=0, two_containers=0.2, init=0.1, priority=rng.pick(0, 0, 100))
    for container in pod["spec"]["containers"]:
        if rng.chance(0.15) and "resources" in container:
            container["resources"] = {"requests": {"cpu": rng.pick("2", "6")}}
    return pod


def _add_extended_resource(rng: Rng, pod: Json, allocate: Callable[[Json], None]) -> list[Json]:
    """Let the pod request an extended resource, and return any ResourceClaim left by an earlier attempt."""
    implicit_resources = [device_api.CLASS_RESOURCE_PREFIX + class_name for class_name in ("gpu", "gpu-b", "none")]
    resource = rng.pick(GPU_RESOURCE, GPU_RESOURCE, *implicit_resources)
    container = rng.choice(pod["spec"]["containers"])
    container["resources"] = api.guaranteed({resource: rng.pick("1", "1", "2")})
    if rng.chance(0.2):
        init = {"name": "ix", "image": "x", "resources": api.guaranteed({resource: "1"})}
        pod["spec"]["initContainers"] = [init | rng.optional(0.5, restartPolicy="Always")]
    if not rng.chance(0.12):
        return []
    name = name_of(pod)
    claim = device_api.claim(
        f"{name}-extended-resources-abc",
        [device_api.request("container-0-request-0", **device_api.exact_count(1))],
        uid=f"er-{name}",
        annotations={"resource.kubernetes.io/extended-resource-claim": "true"},
        ownerReferences=api.owned_by("v1", "Pod", name, f"default/{name}"),
    )
    if rng.chance(0.6):
        allocate(claim)
    return [claim]


def _add_claims(rng: Rng, pod: Json, claims: list[Json]) -> list[Json]:
    """Let the pod use some of the ResourceClaims, and return any that was generated from a template."""
    name = name_of(pod)
    references = device_api.numbered_references("c", rng.subset(claims, 1, 2))
    generated = []
    if rng.chance(0.2):
        references.append({"name": "t", "resourceClaimTemplateName": "tmpl"})
        roll = rng.random()
        if roll < 0.4:
            owners = api.owned_by("v1", "Pod", name, f"default/{name}" if rng.chance(0.85) else "else")
            generated.append(_claim(rng, f"{name}-t-xyz", uid=f"t-{name}", ownerReferences=owners))
            pod["status"] = {"resourceClaimStatuses": [device_api.reference("t", f"{name}-t-xyz")]}
        elif roll < 0.6:
            pod["status"] = {"resourceClaimStatuses": api.named("t")}
    device_api.use_references(pod, references)
    return generated
