"""Random nodes and pods that vary little, so that the feature under test usually decides the result."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from tools.recorder.scenarios import api, device_api, draw
from tools.recorder.scenarios.api import (
    ZONE,
    Json,
)
from tools.recorder.scenarios.rng import Rng


def node(rng: Rng, name: str, cpu: str | None = None) -> Json:
    """Draw a node that is sometimes cordoned or tainted."""
    drawn = api.node(
        name,
        cpu or rng.pick("2", "4", "8"),
        rng.pick("4Gi", "8Gi", "16Gi"),
        pods=rng.pick("110", "110", "5"),
        labels={ZONE: rng.pick("z1", "z2")},
    )
    if rng.chance(0.1):
        drawn["spec"] = {"unschedulable": True, "taints": [api.taint("node.kubernetes.io/unschedulable")]}
    elif rng.chance(0.12):
        drawn["spec"] = {"taints": [api.taint("dedicated", "x", rng.choice(draw.EFFECTS))]}
    return drawn


def nodes(rng: Rng, min_count: int, max_count: int, cpu: str | None = None) -> list[Json]:
    """Draw the nodes n0, n1, and so on."""
    return [node(rng, f"n{index}", cpu) for index in rng.indexes(min_count, max_count)]


def untainted_nodes(rng: Rng, min_count: int, max_count: int, cpu: str | None = None) -> list[Json]:
    """Draw nodes that are neither cordoned nor tainted."""
    return [{**drawn, "spec": {}} for drawn in nodes(rng, min_count, max_count, cpu)]


def two_zone_nodes(rng: Rng, min_count: int = 2, max_count: int = 4, cpus: Sequence[str] = ("4", "8")) -> list[Json]:
    """Draw nodes that alternate between two zones and otherwise differ only in size."""
    return [
        api.node(f"n{index}", rng.choice(cpus), rng.pick("8Gi", "16Gi"), labels={ZONE: f"z{index % 2}"})
        for index in rng.indexes(min_count, max_count)
    ]


def some_fields(rng: Rng, probability: float, fields: Json) -> Json:
    """Keep every field with the given probability, independently of the others."""
    return {key: value for key, value in fields.items() if rng.chance(probability)}


def container(rng: Rng, name: str, **fields: Any) -> Json:
    """Draw a container that requests only cpu and memory."""
    image = rng.pick("registry.example/web:1", "registry.example/db:2", "busybox")
    cpu = rng.pick("100m", "250m", "500m", "1", "1500m", "2")
    memory = rng.pick("128Mi", "256Mi", "1Gi", "2Gi")
    requests = some_fields(rng, 0.8, {"cpu": cpu, "memory": memory})
    limits = {}
    if rng.chance(0.4):
        limits = {
            resource: limit
            for resource, limit in (("cpu", "4"), ("memory", "4Gi"))
            if resource in requests or rng.chance(0.5)
        }
    return api.nonempty(name=name, image=image, resources=api.nonempty(requests=requests, limits=limits), **fields)


def pod(
    rng: Rng,
    name: str,
    node_name: str | None = None,
    priority: int = 0,
    containers: list[Json] | None = None,
    **spec: Any,
) -> Json:
    """Draw a pod, omitting empty `spec` fields. The pod is running if `node_name` is set."""
    containers = containers or [container(rng, f"c{index}") for index in range(rng.pick(1, 1, 2))]
    metadata = {"namespace": "default", "labels": {"app": rng.pick("web", "db")}}
    drawn = api.manifest(
        "v1", "Pod", name, metadata, spec={"containers": containers, "priority": priority, **api.nonempty(**spec)}
    )
    if node_name:
        drawn["spec"]["nodeName"] = node_name
        drawn["status"] = {"phase": "Running"}
    return drawn


def pods_with_claims(rng: Rng) -> list[Json]:
    """Draw the pending pods p0 to p2, which use the ResourceClaims c0 to c2."""
    pods = [pod(rng, f"p{index}") for index in range(3)]
    for index, pending in enumerate(pods):
        device_api.use_references(pending, [device_api.reference("x0", f"c{index}")])
    return pods


def scoring_config(rng: Rng) -> Json | None:
    """Draw a bin-packing configuration, or None for the default one."""
    strategy = rng.pick(None, None, "MostAllocated", "RequestedToCapacityRatio")
    shape = api.score_shape({0: 0, 100: 10}) if strategy == "RequestedToCapacityRatio" else None
    return api.plugin_config(args=api.fit_args(strategy, shape=shape)) if strategy else None


def fitting_cpu_requests(rng: Rng, node: Json, max_count: int, millicores: Sequence[int]) -> Iterator[str]:
    """Draw cpu requests for the pods of a node, and stop at the first that does not fit."""
    free = int(node["status"]["allocatable"]["cpu"]) * 1000
    for _ in range(max_count):
        request = rng.choice(millicores)
        if request > free:
            return
        free -= request
        yield f"{request}m"
