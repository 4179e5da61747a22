"""Random nodes and pods that vary widely in labels, taints, resources, and quantity formats."""

from __future__ import annotations

from functools import partial
from typing import Any

from tools.recorder.scenarios import api
from tools.recorder.scenarios.api import (
    HOSTNAME,
    REGION,
    ZONE,
    Json,
    name_of,
    present,
)
from tools.recorder.scenarios.rng import Rng

APPS = ("web", "db", "cache", "batch")
TIERS = ("front", "back")
ZONES = ("z1", "z2", "z3")
NAMESPACES = ("default", "prod", "dev")
EFFECTS = ("NoSchedule", "PreferNoSchedule", "NoExecute")
EXTENDED_RESOURCES = ("nvidia.com/gpu", "example.com/fpga", "smarter-devices/fuse")
_CPU_REQUESTS = (
    "100m",
    "0.1",
    "250m",
    "0.25",
    "500m",
    "0.5",
    "1",
    "1.5",
    "1500m",
    "2",
    "3",
    "100m",
    "200m",
    "0.05",
    "2000000u",
    "300000000n",
    "0.0005",
    "10m",
    "1m",
    "1e-1",
    "0.1e1",
)
_MEMORY_REQUESTS = (
    "64Mi",
    "128Mi",
    "256M",
    "0.5Gi",
    "1Gi",
    "1.5Gi",
    "2Gi",
    "1e9",
    "1G",
    "500000Ki",
    "134217728",
    "129e6",
    "3Gi",
    "4Gi",
    "123456789",
    "100k",
    "1000m",
)


def node(
    rng: Rng,
    name: str,
    *,
    zoned: bool = True,
    tainted: float = 0.25,
    cordoned: float = 0.06,
    extended: float = 0.25,
    images: float = 0,
    hostname: float = 0.97,
) -> Json:
    """Draw a node.

    Args:
        rng: The source of random draws.
        name: The node name.
        zoned: Whether the node can have a zone label.
        tainted: The probability of custom taints.
        cordoned: The probability that the node is cordoned.
        extended: The probability of an extended resource.
        images: The probability of cached images.
        hostname: The probability of a hostname label.
    """
    labels = _node_labels(rng, name, zoned, hostname)
    allocatable = _allocatable(rng, extended)
    taints = _taints(rng) if rng.chance(tainted) else []
    if rng.chance(0.04):
        key = rng.pick("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable")
        taints.append(api.taint(key, effect=rng.pick("NoSchedule", "NoExecute")))
    unschedulable = rng.chance(cordoned)
    if unschedulable and rng.chance(0.8):
        taints.append(api.taint("node.kubernetes.io/unschedulable"))
    status: Json = {"capacity": dict(allocatable), "allocatable": allocatable}
    if rng.chance(images):
        status["images"] = [
            _image(rng, app, tag) for app in rng.subset(APPS, 1) for tag in rng.subset(["1", "2", "latest"], 1, 2)
        ]
    spec = api.nonempty(unschedulable=unschedulable, taints=taints)
    return api.manifest("v1", "Node", name, {"labels": labels}, spec=spec, status=status)


def _node_labels(rng: Rng, name: str, zoned: bool, hostname: float) -> Json:
    labels = {}
    if rng.chance(hostname):
        labels[HOSTNAME] = name
    if zoned and rng.chance(0.93):
        labels[ZONE] = rng.choice(ZONES)
    if rng.chance(0.9):
        labels[REGION] = "r1"
    if rng.chance(0.5):
        labels["disk"] = rng.pick("ssd", "hdd")
    if rng.chance(0.4):
        labels["gen"] = rng.pick("1", "2", "3", "10", "x")
    if rng.chance(0.3):
        labels["pool"] = rng.pick("a", "b", "")
    return labels


def _allocatable(rng: Rng, extended: float) -> Json:
    allocatable = {
        "cpu": rng.pick("2", "4", "4", "3920m", "8", "1930m", "1"),
        "memory": rng.pick("2Gi", "4Gi", "7910Mi", "8Gi", "15Gi", "3977368Ki"),
        "pods": rng.pick("110", "110", "8", "4"),
    }
    if rng.chance(0.6):
        allocatable["ephemeral-storage"] = rng.pick("10Gi", "50Gi", "47093746742")
    if rng.chance(0.2):
        allocatable["hugepages-2Mi"] = rng.pick("0", "512Mi", "1Gi")
    if rng.chance(extended):
        allocatable[rng.choice(EXTENDED_RESOURCES)] = str(rng.randint(0, 4))
    if rng.chance(0.03):
        del allocatable["pods"]
    return allocatable


def _taints(rng: Rng) -> list[Json]:
    taints: dict[tuple[str, str], Json] = {}
    for _ in rng.indexes(1, 2):
        key = rng.pick("dedicated", "gpu", "spot", "level")
        effect = rng.pick(*EFFECTS, "PreferNoSchedule")
        value = None
        if key == "level":
            value = rng.pick("1", "5", "10", "x")
        elif rng.chance(0.7):
            value = rng.pick("a", "b", "true")
        taints.setdefault((key, effect), api.taint(key, value, effect))
    return list(taints.values())


def _image(rng: Rng, app: str, tag: str) -> Json:
    names = [f"registry.example/{app}:{tag}", f"registry.example/{app}@sha256:{app * 8}"]
    return {
        "names": names[: rng.randint(1, 2)],
        "sizeBytes": rng.pick(5, 24, 60, 250, 700, 1200, 3000) * 2**20 + rng.randint(0, 999),
    }


def nodes(rng: Rng, min_count: int, max_count: int, **options: Any) -> list[Json]:
    """Draw the nodes n0, n1, and so on, with the options of `node`."""
    return [node(rng, f"n{index}", **options) for index in rng.indexes(min_count, max_count)]


def pod(
    rng: Rng,
    name: str,
    *,
    node_name: str | None = None,
    namespace: str | None = "default",
    priority: int | None = None,
    two_containers: float = 0.25,
    init: float = 0.12,
    extended: float = 0.06,
    no_requests: float = 0.4,
) -> Json:
    """Draw a pod without scheduling constraints.

    Args:
        rng: The source of random draws.
        name: The pod name.
        node_name: The node that the pod is bound to.
        namespace: The namespace, or None for a random one.
        priority: The pod priority.
        two_containers: The probability of a second container.
        init: The probability of init containers and sidecars.
        extended: The probability that a container requests an extended resource.
        no_requests: The probability that a container has no resources.
    """
    labels = {"app": rng.choice(APPS)}
    container = partial(_container, rng, extended, no_requests)
    spec = present(containers=[container("c0")], nodeName=node_name, priority=priority)
    if rng.chance(two_containers):
        spec["containers"].append(container("c1"))
    if rng.chance(init):
        spec["initContainers"] = [
            container(f"i{index}") | rng.optional(0.45, restartPolicy="Always") for index in rng.indexes(1, 3)
        ]
    if rng.chance(0.6):
        labels["tier"] = rng.choice(TIERS)
    namespace = namespace or rng.choice(NAMESPACES[:1] if rng.chance(0.6) else NAMESPACES)
    return api.manifest("v1", "Pod", name, {"namespace": namespace, "labels": labels}, spec=spec)


def _container(rng: Rng, extended: float, no_requests: float, name: str) -> Json:
    image = f"registry.example/{rng.choice(APPS)}" + rng.pick(":1", ":2", ":latest", "")
    return present(name=name, image=image, resources=None if rng.chance(no_requests) else _resources(rng, extended))


def _resources(rng: Rng, extended: float) -> Json:
    requests = {}
    if rng.chance(0.85):
        requests["cpu"] = rng.choice(_CPU_REQUESTS)
    if rng.chance(0.8):
        requests["memory"] = rng.choice(_MEMORY_REQUESTS)
    if rng.chance(0.12):
        requests["ephemeral-storage"] = rng.pick("1Gi", "5Gi", "20Gi", "1e9")
    if rng.chance(extended):
        requests[rng.choice(EXTENDED_RESOURCES)] = rng.pick("1", "2")
    limits = {resource: amount for resource, amount in requests.items() if resource in EXTENDED_RESOURCES}
    if rng.chance(0.2):
        if rng.chance(0.5):
            limits["cpu"] = rng.pick("4", "5", "8")
        if rng.chance(0.5):
            limits["memory"] = rng.pick("4Gi", "8Gi")
    return present(requests=requests, limits=limits or None)


def bound_pods(rng: Rng, nodes: list[Json], min_count: int, max_count: int, **options: Any) -> list[Json]:
    """Draw the pods e0, e1, and so on, with the options of `pod`. Most are running, and a few have finished."""
    pods = []
    for index in rng.indexes(min_count, max_count):
        bound = pod(
            rng,
            f"e{index}",
            node_name=name_from(rng, nodes),
            namespace=None,
            priority=rng.pick(0, 0, 0, 10, -5, 100),
            **options,
        )
        bound["metadata"]["creationTimestamp"] = f"{date_and_hour(rng)}:00:00Z"
        bound["status"] = running_status(rng)
        if rng.chance(0.04):
            bound["status"]["phase"] = rng.pick("Succeeded", "Failed")
        pods.append(bound)
    return pods


def name_from(rng: Rng, objects: list[Json]) -> str:
    """Draw the name of one of the objects."""
    return name_of(rng.choice(objects))


def date_and_hour(rng: Rng) -> str:
    """Draw a timestamp up to its hour."""
    return f"2026-01-0{rng.randint(1, 9)}T0{rng.randint(0, 9)}"


def running_status(rng: Rng) -> Json:
    """Draw the status of a running pod."""
    return {"phase": "Running", "startTime": f"{date_and_hour(rng)}:{rng.randint(10, 59)}:00Z"}


def namespace(rng: Rng, name: str) -> Json:
    """Draw a Namespace, usually with a team label."""
    return api.namespace(name, {"team": rng.pick("x", "y")} if rng.chance(0.7) else {})


def namespaces(rng: Rng) -> list[Json]:
    """Draw the Namespaces that random pods use."""
    return [namespace(rng, name) for name in NAMESPACES]
