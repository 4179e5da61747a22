"""Scenarios with empty, missing, tiny, and huge values."""

from __future__ import annotations

from tools.recorder.scenarios import api, draw, draw_small
from tools.recorder.scenarios.api import (
    HOSTNAME,
    PREFERRED,
    REQUIRED,
    ZONE,
    Json,
    first_container,
    present,
    set_requests,
)
from tools.recorder.scenarios.rng import Rng

_QUANTITIES = (
    "9223372036854775807",
    "9223372036854775808",
    "1e30",
    "8Ei",
    "7Ei",
    "0",
    "1n",
    "0.5",
    "1e-9",
    "999999999999999999999Ei",
    "4611686018427387904",
    "1E",
    "0.0001",
    "9007199254740993",
)
_TOPOLOGY_KEYS = (HOSTNAME, ZONE, "disk")


def empty_and_extreme(rng: Rng) -> Json:
    """Cover missing node fields, extreme quantities, duplicate taints, and missing or empty selectors."""
    nodes = draw.nodes(rng, 2, 6, tainted=0.2, cordoned=0.05, images=0.3)
    for node in nodes:
        _distort_node(rng, node)
    bound = draw.bound_pods(rng, nodes, 0, 8)
    for pod in bound:
        _distort_bound_pod(rng, pod)
    objects = [api.priority_class()]
    for index in rng.indexes(0, 2):
        selector = rng.pick(
            None, {}, {"matchLabels": {}}, {"matchExpressions": []}, api.match_expression("app", "Exists")
        )
        objects.append(api.pdb(f"b{index}", selector, rng.pick(0, -1, 5)))
    if rng.chance(0.3):
        objects.append(api.service("s", rng.pick(None, {}, {"app": "web"})))
    pods = [_pending_pod(rng, f"p{index}") for index in rng.indexes(1, 3)]
    return api.scenario(draw.namespaces(rng) + nodes + objects + bound, pods, simulate=rng.chance(0.25))


def _distort_node(rng: Rng, node: Json) -> None:
    status = node["status"]
    if rng.chance(0.2):
        status["allocatable"] = {}
    for field in ("allocatable", "capacity"):
        if rng.chance(0.1):
            del status[field]
    if rng.chance(0.3) and "allocatable" in status:
        quantity = rng.choice(_QUANTITIES)
        resource = rng.pick("cpu", "memory", "pods", "ephemeral-storage", "example.com/fpga", "hugepages-2Mi")
        status["allocatable"][resource] = quantity
    if rng.chance(0.2):
        del node["metadata"]["labels"]
    if rng.chance(0.1) and "labels" in node["metadata"]:
        node["metadata"]["labels"][ZONE] = ""
    if rng.chance(0.2):
        taint = api.taint(rng.pick("dedicated", "gpu"), effect=rng.choice(draw.EFFECTS), value=rng.pick("a", "b", ""))
        node["spec"].setdefault("taints", []).extend([taint, taint, {**taint, "value": "c"}])
    if rng.chance(0.1):
        status["images"] = [
            {"names": ["registry.example/web:1"], "sizeBytes": rng.pick(0, -5, 2**63 - 1, 23 * 2**20)},
            {"names": [], "sizeBytes": 5},
            {"sizeBytes": 7},
        ]


def _extreme_request(rng: Rng) -> Json:
    return {rng.pick("cpu", "memory", "ephemeral-storage"): rng.choice(_QUANTITIES)}


def _distort_bound_pod(rng: Rng, pod: Json) -> None:
    if rng.chance(0.15):
        set_requests(pod, **_extreme_request(rng))
    if rng.chance(0.15):
        del pod["metadata"]["labels"]
    if rng.chance(0.1):
        del pod["status"]["startTime"]
    if rng.chance(0.2):
        term = {"topologyKey": rng.choice(_TOPOLOGY_KEYS)}
        term |= rng.pick(
            {},
            {"labelSelector": {}},
            {"labelSelector": {}, "namespaceSelector": {}},
            {"namespaceSelector": {}},
            {"labelSelector": {}, "namespaces": []},
        )
        pod["spec"]["affinity"] = {"podAntiAffinity": {REQUIRED: [term]}}


def _broad_pod_affinity(rng: Rng) -> Json:
    kind = rng.pick("podAffinity", "podAntiAffinity")
    term = {"topologyKey": rng.choice(_TOPOLOGY_KEYS)}
    term |= rng.pick(
        {},
        {"labelSelector": {}},
        {"labelSelector": {"matchLabels": {}}},
        {"labelSelector": {}, "namespaceSelector": {}},
        {"labelSelector": api.match_app("web"), "namespaceSelector": {}},
        {"namespaceSelector": {}},
        {"labelSelector": {}, "namespaces": ["prod"]},
        {"labelSelector": {}, "namespaces": [], "namespaceSelector": {"matchLabels": {"none": "x"}}},
    )
    return {kind: rng.pick({REQUIRED: [term]}, {PREFERRED: [{"weight": rng.pick(1, 100), "podAffinityTerm": term}]})}


def _pending_pod(rng: Rng, name: str) -> Json:
    pod = draw.pod(rng, name, no_requests=0.5)
    spec = pod["spec"]
    roll = rng.random()
    if roll < 0.25:
        set_requests(pod, **_extreme_request(rng))
    elif roll < 0.35:
        first_container(pod)["resources"] = {"requests": {}, "limits": {}}
    elif roll < 0.5:
        spec["affinity"] = rng.pick(
            {},
            {"nodeAffinity": {}},
            {"podAffinity": {}, "podAntiAffinity": {}},
            api.preferred_node_affinity(5, {}),
            {"nodeAffinity": {PREFERRED: []}},
            api.required_node_affinity({}),
            api.required_node_affinity({}, api.match_expression("disk", "Exists")),
        )
    elif roll < 0.7:
        spec["affinity"] = _broad_pod_affinity(rng)
    elif roll < 0.85:
        constraint = api.spread(
            rng.pick(1, 2**31 - 1), rng.choice(_TOPOLOGY_KEYS), rng.pick("DoNotSchedule", "ScheduleAnyway")
        )
        selector = rng.pick(None, {}, {"matchExpressions": []}, {"matchLabels": {}})
        spec["topologySpreadConstraints"] = [constraint | present(labelSelector=selector)]
    if rng.chance(0.2):
        spec["nodeSelector"] = rng.pick({}, {"disk": ""}, {ZONE: ""})
    if rng.chance(0.2):
        spec["tolerations"] = rng.pick(
            [],
            [{"key": "dedicated", "value": "a"}],
            [{"operator": "Exists", "effect": "NoExecute"}],
            [{"key": "gpu", "operator": "Exists", "effect": ""}],
        )
    if rng.chance(0.3):
        spec["priorityClassName"] = "high"
    if rng.chance(0.1):
        spec["priority"] = rng.pick(-(2**31), 10**9, 2**31 - 1)
        spec.pop("priorityClassName", None)
    if rng.chance(0.1):
        del pod["metadata"]["labels"]
    if rng.chance(0.1):
        spec["overhead"] = rng.pick({}, {"cpu": "0"}, {"memory": "8Ei"})
    return pod


def overflow(rng: Rng) -> Json:
    """Cover quantities, sums, and score products that exceed 64 bits."""
    node_cpu = ["4", "5e15", "1e16", "1e30"]
    node_memory = ["1Gi", "100Pi", "1Ei", "5Ei", "7Ei", "9223372036854775807", "1e19", "1e30"]
    pod_cpu = ["1", "1", "1", *node_cpu]
    pod_memory = ["1Gi", *node_memory]
    nodes = [api.node(f"n{index}", rng.choice(node_cpu), rng.choice(node_memory)) for index in rng.indexes(2, 4)]
    bound = [
        api.pod(
            f"e{index}",
            rng.choice(pod_cpu),
            rng.choice(pod_memory),
            node_name=draw.name_from(rng, nodes),
            started=api.start_time(index),
        )
        for index in rng.indexes(0, 4)
    ]
    pods = [
        api.pod(f"p{index}", rng.choice(pod_cpu), rng.choice(pod_memory), priority=rng.pick(0, 10))
        for index in range(3)
    ]
    return api.scenario(nodes + bound, pods, draw_small.scoring_config(rng), simulate=rng.chance(0.3))
