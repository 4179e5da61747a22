"""DRA scenarios for device selectors, constraints, prioritized alternatives, and device taints."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from tools.recorder.scenarios import api, device_api, draw, draw_small
from tools.recorder.scenarios.api import (
    ZONE,
    Json,
    names_of,
    present,
)
from tools.recorder.scenarios.device_api import ATTRIBUTES, CAPACITY, DRIVER
from tools.recorder.scenarios.draw import ZONES
from tools.recorder.scenarios.rng import Rng

_SELECTORS = (
    f'{ATTRIBUTES}.model == "a100"',
    f"{ATTRIBUTES}.numa == 0",
    f"{ATTRIBUTES}.ecc",
    f'{CAPACITY}.memory.isGreaterThan(quantity("20Gi"))',
    f'{ATTRIBUTES}.driverVersion.isGreaterThan(semver("1.9.0"))',
    f'{ATTRIBUTES}.model in ["h100", "a100"]',
    f'{ATTRIBUTES}.missing == "x"',
    f'"missing" in {ATTRIBUTES} || {ATTRIBUTES}.numa == 1',
)
_FAILING_SELECTORS = (
    f"{ATTRIBUTES}.ok",
    f"{ATTRIBUTES}.n > 0",
    f"has({ATTRIBUTES}.n) && {ATTRIBUTES}.n < 2",
    f"10 / ({ATTRIBUTES}.n - 1) > 0",
    f'{CAPACITY}.mem.isGreaterThan(quantity("1Gi"))',
)


def basic(rng: Rng) -> Json:
    """Cover shared and generated ResourceClaims for node-local and network-attached devices."""
    nodes = draw.nodes(rng, 2, 6, tainted=0.05, cordoned=0)
    objects = list(_inventory(rng, nodes))
    shared_claims = [_claim(rng, f"rc{index}", uid=f"rc-{index}") for index in rng.indexes(0, 2)]
    pods = []
    for index in rng.indexes(1, 3):
        pod = draw.pod(rng, f"p{index}", no_requests=0.7, extended=0)
        if rng.chance(0.7) or not shared_claims:
            name = f"own{index}"
            owners = api.owned_by("v1", "Pod", f"p{index}", f"default/p{index}")
            annotations = {device_api.POD_CLAIM_ANNOTATION: "c"}
            objects.append(_claim(rng, name, uid=f"u-{name}", annotations=annotations, ownerReferences=owners))
            device_api.use_references(pod, [{"name": "c", "resourceClaimTemplateName": "tmpl"}])
            pod["status"] = {"resourceClaimStatuses": [device_api.reference("c", name)]}
        else:
            device_api.use_references(pod, [device_api.reference("c", draw.name_from(rng, shared_claims))])
        pods.append(pod)
    return api.scenario(nodes + objects + shared_claims, pods, simulate=rng.chance(0.5))


def _inventory(rng: Rng, nodes: list[Json]) -> Iterator[Json]:
    yield device_api.device_class()
    yield device_api.device_class(
        "big-gpu", f'{device_api.IS_GPU} && {CAPACITY}.memory.compareTo(quantity("40Gi")) >= 0'
    )
    for node_name in names_of(nodes):
        if rng.chance(0.8):
            devices = [_gpu(rng, f"gpu-{index}") for index in rng.indexes(1, 4)]
            yield device_api.resource_slice(
                f"slice-{node_name}", node_name, devices, slice_count=1 if rng.chance(0.95) else 2
            )
    if rng.chance(0.3):
        selector = api.node_selector(ZONE, [rng.choice(ZONES)])
        yield device_api.resource_slice(
            "net",
            None,
            device_api.plain_devices(2, "nic-"),
            pool="net",
            driver="nic.example.com",
            nodeSelector=selector,
        )
        yield device_api.device_class("nic", 'device.driver == "nic.example.com"')


def _gpu(rng: Rng, name: str) -> Json:
    device: Json = {
        "name": name,
        "attributes": {
            "model": {"string": rng.pick("a100", "h100", "t4")},
            "numa": {"int": rng.randint(0, 1)},
            "driverVersion": {"version": rng.pick("1.2.3", "2.0.0", "2.1.0")},
            "ecc": {"bool": rng.chance(0.5)},
        },
        "capacity": device_api.quantities(memory=rng.pick("16Gi", "40Gi", "80Gi")),
    }
    if rng.chance(0.1):
        device["taints"] = [api.taint("example.com/unhealthy", "x", rng.pick("NoSchedule", "NoExecute"))]
    return device


def _request_fields(rng: Rng) -> Json:
    fields: Json = {"deviceClassName": rng.pick("gpu", "gpu", "big-gpu", "nic", "none") if rng.chance(0.5) else "gpu"}
    if rng.chance(0.5):
        fields["selectors"] = device_api.selectors(*(rng.choice(_SELECTORS) for _ in range(rng.pick(1, 1, 2))))
    fields |= {"allocationMode": "All"} if rng.chance(0.15) else device_api.exact_count(rng.pick(1, 1, 2, 3))
    return fields | rng.optional(0.15, tolerations=api.tolerate("example.com/unhealthy"))


def _request(rng: Rng, name: str) -> Json:
    if rng.chance(0.2):
        return {"name": name, "firstAvailable": [{"name": f"s{index}", **_request_fields(rng)} for index in range(2)]}
    return device_api.request(name, **_request_fields(rng))


def _claim(rng: Rng, name: str, **metadata: Any) -> Json:
    requests = [_request(rng, f"r{index}") for index in range(rng.pick(1, 1, 2))]
    constraint = None
    if (len(requests) > 1 and rng.chance(0.5)) or rng.chance(0.1):
        constraint = device_api.constraint_on(requests, "matchAttribute", rng.pick("model", "numa"))
    return device_api.claim(name, requests, constraint, **metadata)


def beta_taint_rules(rng: Rng) -> Json:
    """Cover `basic` with DeviceTaintRules of the beta API."""
    scenario = basic(rng)
    for index in rng.indexes(1, 2):
        selector = rng.optional(0.6, driver=DRIVER)
        if rng.chance(0.5):
            selector["pool"] = rng.pick("n0", "n1")
        if rng.chance(0.4):
            selector["device"] = f"gpu-{rng.randint(0, 2)}"
        taint = api.taint("example.com/rule", "x", rng.pick("NoSchedule", "NoExecute"))
        scenario["objects"].append(device_api.taint_rule(f"tr{index}", selector, taint, "resource.k8s.io/v1beta2"))
    return scenario


def taint_rules(rng: Rng) -> Json:
    """Cover tainted devices, and DeviceTaintRules with and without a selector."""
    nodes = draw_small.untainted_nodes(rng, 2, 3)
    objects = [device_api.device_class()]
    for node_name in names_of(nodes):
        devices = device_api.plain_devices(rng.randint(1, 3))
        for device in devices:
            if rng.chance(0.25):
                device["taints"] = [api.taint("own", effect=rng.pick("NoSchedule", "None"))]
        objects.append(device_api.node_slice(node_name, devices))
    objects += [_taint_rule(rng, f"r{index}", nodes) for index in rng.indexes(1, 3)]
    pods = draw_small.pods_with_claims(rng)
    for index in range(len(pods)):
        fields = {"count": rng.pick(1, 2)}
        if rng.chance(0.4):
            fields["tolerations"] = rng.pick(
                api.tolerate("broken"), [{"operator": "Exists"}], [{"key": "own", "operator": "Equal", "value": "1"}]
            )
        objects.append(device_api.claim(f"c{index}", [device_api.request(**fields)]))
    gates = present(DRADeviceTaintRules=rng.pick(None, None, None, False))
    return api.scenario(nodes + objects, pods, gates=gates, simulate=rng.chance(0.5))


def _taint_rule(rng: Rng, name: str, nodes: list[Json]) -> Json:
    taint = api.taint(
        rng.pick("broken", "own"), rng.pick("", "1"), rng.pick("NoSchedule", "NoExecute", "None", "NoSchedule")
    )
    selector = None
    if rng.chance(0.8):
        selector = present(
            driver=rng.pick(DRIVER, DRIVER, "other.example.com") if rng.chance(0.5) else None,
            pool=draw.name_from(rng, nodes) if rng.chance(0.5) else None,
            device=rng.pick("d0", "d1") if rng.chance(0.4) else None,
        )
    return device_api.taint_rule(name, selector, taint)


def gated_taints(rng: Rng) -> Json:
    """Cover tainted devices in a version that has device taints off by default."""
    scenario = taint_rules(rng)
    scenario["objects"] = [manifest for manifest in scenario["objects"] if manifest["kind"] != "DeviceTaintRule"]
    scenario["featureGates"] = present(DRADeviceTaints=rng.pick(True, True, None))
    return scenario


def attribute_constraints(rng: Rng, *, alpha: bool = False) -> Json:
    """Cover distinctAttribute and matchAttribute within and across requests. With `alpha`, enable the feature gate."""
    nodes = draw_small.untainted_nodes(rng, 1, 3)
    objects = [device_api.device_class()]
    for node_name in names_of(nodes):
        devices = device_api.plain_devices(rng.randint(2, 5))
        for device in devices:
            device["attributes"] = {"nic": {"string": rng.choice("abc")}}
            if rng.chance(0.8):
                device["attributes"]["slot"] = {"int": rng.pick(1, 2)}
        objects.append(device_api.node_slice(node_name, devices))
    pods = draw_small.pods_with_claims(rng)
    for index in range(len(pods)):
        requests = rng.pick(_counted(a=3), _counted(a=2), _counted(a=None, b=None), _counted(a=2, b=None))
        kind = rng.pick("distinctAttribute", "distinctAttribute", "matchAttribute")
        constraint = {kind: f"{DRIVER}/{rng.pick('nic', 'slot')}", **rng.optional(0.3, requests=["a"])}
        objects.append(device_api.claim(f"c{index}", requests, constraint))
    return api.scenario(nodes + objects, pods, gates={"DRAConsumableCapacity": True} if alpha else None)


def _counted(**counts: int | None) -> list[Json]:
    """Build device requests from counts by request name."""
    return [device_api.request(name, count=count) for name, count in counts.items()]


def allocation_errors(rng: Rng) -> Json:
    """Cover selectors that fail at run time, and ResourceClaims for too many devices."""
    nodes = draw_small.untainted_nodes(rng, 1, 3)
    many_devices = rng.chance(0.3)
    objects = [device_api.device_class(expression=device_api.IS_GPU if rng.chance(0.7) else f"{ATTRIBUTES}.ok")]
    for node_name in names_of(nodes):
        devices = device_api.plain_devices(40 if many_devices else rng.randint(1, 3))
        for index, device in enumerate(devices):
            if rng.chance(0.8):
                device["attributes"] = {"ok": {"bool": rng.chance(0.5)}, **rng.optional(0.7, n={"int": index})}
        objects.append(device_api.node_slice(node_name, devices))
    pods = draw_small.pods_with_claims(rng)
    for index in range(len(pods)):
        if many_devices:
            all_devices = [device_api.request("a", allocationMode="All")]
            requests = rng.pick(_counted(a=20, b=13), all_devices, _counted(a=33), _counted(a=16, b=16))
        else:
            requests = [device_api.request("a", selectors=device_api.selectors(rng.choice(_FAILING_SELECTORS)))]
        objects.append(device_api.claim(f"c{index}", requests))
    return api.scenario(nodes + objects, pods)


def alternative_scores(rng: Rng, version: str) -> Json:
    """Cover the score for prioritized alternatives, for pods with both allocated and unallocated ResourceClaims."""
    nodes = draw_small.untainted_nodes(rng, 2, 3)
    objects = [device_api.device_class(), device_api.device_class("big", f'{ATTRIBUTES}.kind == "big"')]
    for node_name in names_of(nodes):
        devices = [
            {"name": f"d{index}", "attributes": {"kind": {"string": rng.pick("big", "small")}}}
            for index in rng.indexes(2, 4)
        ]
        objects.append(device_api.node_slice(node_name, devices))
    if version != "1.35":
        devices = [{"name": "net0", "attributes": {"kind": {"string": "small"}}}]
        objects.append(device_api.resource_slice("s-net", None, devices, pool="net", allNodes=True))
    claims_by_pod = [
        [_scored_claim(rng, f"c{index}-{number}", f"x{index}{number}", nodes) for number in rng.indexes(1, 3)]
        for index in range(4)
    ]
    pods = []
    for index, claims in enumerate(claims_by_pod):
        pod = draw_small.pod(rng, f"p{index}")
        device_api.use_references(pod, device_api.numbered_references("x", claims))
        objects += claims
        pods.append(pod)
    gates = rng.optional(0.1, DRAPrioritizedList=False) if version == "1.35" else None
    return api.scenario(nodes + objects, pods, gates=gates, simulate=rng.chance(0.3))


def _prioritized_request(rng: Rng) -> Json:
    alternatives = [
        {"name": "s0", "deviceClassName": "big", "count": rng.pick(1, 2)},
        {"name": "s1", "deviceClassName": "gpu", **rng.pick({}, {"count": 2}, {"allocationMode": "All"})},
    ]
    if rng.chance(0.5):
        alternatives.append({"name": "s2", "deviceClassName": "gpu"})
    return {"name": "f", "firstAvailable": alternatives}


def _scored_claim(rng: Rng, name: str, device_name: str, nodes: list[Json]) -> Json:
    if not rng.chance(0.35):
        return device_api.claim(name, [_prioritized_request(rng)] if rng.chance(0.6) else None)
    node_name = draw.name_from(rng, nodes)
    prioritized = rng.chance(0.5)
    claim = device_api.claim(name, [_prioritized_request(rng)] if prioritized else None)
    claim["status"] = device_api.allocated_status(
        device_api.result("far", device_name, request="f/s0" if prioritized else "r", driver="other.example.com"),
        node_name if rng.chance(0.3) else None,
        device_api.consumer("z", "z") if rng.chance(0.6) else None,
    )
    return claim
