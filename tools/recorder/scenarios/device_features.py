"""DRA scenarios for smaller features, such as list attributes, binding conditions, and admin access."""

from __future__ import annotations

from collections.abc import Iterator

from tools.recorder.scenarios import api, device_api, draw_small
from tools.recorder.scenarios.api import (
    Json,
    first_container,
    name_of,
    names_of,
    present,
)
from tools.recorder.scenarios.device_api import ATTRIBUTES, DRIVER, GPU_RESOURCE
from tools.recorder.scenarios.rng import Rng


def alpha_features(rng: Rng) -> Json:
    """Cover one of the DRA features that are alpha in 1.37, with its feature gate on or off."""
    nodes = draw_small.untainted_nodes(rng, 1, 3)
    for node in nodes:
        if rng.chance(0.6):
            node["status"]["declaredFeatures"] = [device_api.OPTIONAL_OPERATIONS]
    objects = [device_api.device_class()]
    gate = rng.pick(
        "DRAListTypeAttributes", "DRADeviceCompatibilityGroups", "DRADerivedAttributes", device_api.OPTIONAL_OPERATIONS
    )
    for node_name in names_of(nodes):
        if gate == "DRADeviceCompatibilityGroups":
            objects += _compatibility_pool(rng, node_name)
        else:
            objects.append(_alpha_slice(rng, node_name, gate))
    pods = draw_small.pods_with_claims(rng)
    objects += [_alpha_claim(rng, f"c{index}", gate) for index in range(len(pods))]
    gates = {gate: True} if rng.chance(0.75) else None
    return api.scenario(nodes + objects, pods, gates=gates, simulate=rng.chance(0.4))


def _counter_slice(node_name: str, amount: str) -> Json:
    counters = device_api.counter_sets(mem=amount)
    return device_api.resource_slice(f"k-{node_name}", node_name, slice_count=2, sharedCounters=counters)


def _compatibility_pool(rng: Rng, node_name: str) -> Iterator[Json]:
    yield _counter_slice(node_name, "40Gi")
    devices = device_api.plain_devices(rng.randint(2, 4))
    for device in devices:
        consumption = device_api.consumption(mem="10Gi")
        if rng.chance(0.7):
            consumption["compatibilityGroups"] = rng.subset(["g1", "g2", "g3"], 1, 2)
        device["consumesCounters"] = [consumption]
    yield device_api.resource_slice(f"t-{node_name}", node_name, devices, slice_count=2)


def _alpha_slice(rng: Rng, node_name: str, gate: str) -> Json:
    devices = device_api.plain_devices(rng.randint(2, 4))
    for device in devices:
        device["attributes"] = {"n": {"int": rng.pick(1, 2, 3)}}
        if gate == "DRAListTypeAttributes":
            device["attributes"]["l"] = rng.pick({"strings": rng.subset("abc", 1, 2)}, {"string": rng.choice("abc")})
    skipped = None
    if gate == device_api.OPTIONAL_OPERATIONS and rng.chance(0.6):
        skipped = ["NodePrepareResources", "NodeUnprepareResources"]
    return device_api.node_slice(node_name, devices, skipNodeOperations=skipped)


def _constraint(rng: Rng, attribute: str) -> Json:
    return {rng.pick("matchAttribute", "distinctAttribute"): attribute}


def _alpha_claim(rng: Rng, name: str, gate: str) -> Json:
    fields = {"count": rng.pick(1, 2, 2)}
    constraint = None
    if gate == "DRAListTypeAttributes":
        constraint = _constraint(rng, f"{DRIVER}/l")
        if rng.chance(0.3):
            fields["selectors"] = device_api.selectors(f'{ATTRIBUTES}.l.includes("a")')
    elif gate == "DRADerivedAttributes":
        fields["derivedAttributes"] = [{"name": "example.com/half", "expression": f"{ATTRIBUTES}.n % 2"}]
        constraint = _constraint(rng, "example.com/half")
    return device_api.claim(name, [device_api.request(**fields)], constraint)


def binding_conditions(rng: Rng) -> Json:
    """Cover binding conditions in a version that has them off by default."""
    nodes = draw_small.untainted_nodes(rng, 2, 3)
    objects = [device_api.device_class()]
    for node_name in names_of(nodes):
        devices = device_api.plain_devices(rng.randint(1, 3))
        for device in devices:
            if rng.chance(0.5):
                device.update(
                    bindingConditions=["ready"], bindingFailureConditions=["broken"], bindsToNode=rng.chance(0.5)
                )
        objects.append(device_api.node_slice(node_name, devices))
    pods = draw_small.pods_with_claims(rng)
    objects += [
        device_api.claim(f"c{index}", [device_api.request(count=rng.pick(1, 2))]) for index in range(len(pods))
    ]
    return api.scenario(nodes + objects, pods, gates=present(DRADeviceBindingConditions=rng.pick(None, True, True)))


def list_attributes(rng: Rng) -> Json:
    """Cover list attributes in constraints and selectors, and versions with build metadata."""
    nodes = draw_small.two_zone_nodes(rng, 2, 3)
    value_type = rng.pick("int", "int", "string", "string", "bool", "version", "version")
    scalar_share = rng.pick(0, 0, 0.3, 0.7)
    objects = [device_api.device_class()]
    for node_name in names_of(nodes):
        devices = device_api.plain_devices(rng.randint(2, 5))
        for device in devices:
            device["attributes"] = {rng.pick("l", "l", f"{DRIVER}/l"): _attribute(rng, value_type, scalar_share)}
        objects.append(device_api.node_slice(node_name, devices))
    expressions = _list_expressions(value_type, only_lists=not scalar_share)
    pods = [api.pod(f"p{index}", "100m") for index in range(3)]
    for index, pod in enumerate(pods):
        requests = [
            device_api.request(f"r{number}", count=rng.pick(1, 2, 2, 3) if number == 0 else 1)
            for number in range(rng.pick(1, 1, 2))
        ]
        if rng.chance(0.45):
            requests[0]["exactly"]["selectors"] = device_api.selectors(rng.choice(expressions))
        constraint = _constraint(rng, f"{DRIVER}/l") if rng.chance(0.8) else None
        objects.append(device_api.claim(f"c{index}", requests, constraint))
        device_api.use_claims(pod, f"c{index}")
    return api.scenario(nodes + objects, pods, simulate=rng.chance(0.5))


def _attribute(rng: Rng, usual_type: str, scalar_share: float) -> Json:
    values: Json = {
        "int": [0, 1, 2, 3],
        "string": ["a", "b", "c", "d"],
        "bool": [True, False],
        "version": ["1.0.0", "1.0.0+x", "1.1.0", "2.0.0-rc.1"],
    }
    value_type = usual_type if rng.chance(0.95) else "string"
    if rng.chance(scalar_share):
        return {value_type: rng.choice(values[value_type])}
    return {f"{value_type}s": rng.subset(values[value_type], 1, 2)}


def _list_expressions(value_type: str, *, only_lists: bool) -> list[str]:
    value = {"int": "1", "string": '"a"', "bool": "true", "version": 'semver("1.0.0")'}[value_type]
    attribute = f"{ATTRIBUTES}.l"
    includes = f"{attribute}.includes({value})"
    expressions = [includes, includes, includes, f"!{includes}", f"{attribute} == {value}"]
    if only_lists:
        expressions += [
            f"{value} in {attribute}",
            f"size({attribute}) > 1",
            f"{attribute}.exists(x, x == {value})",
            f"{attribute}[0] == {value}",
        ]
    return expressions


def allocator_rules(rng: Rng, topic: str | None = None) -> Json:
    """Cover one of the allocator rules that changed in 1.38, by default a random one."""
    topic = topic or rng.pick(
        "admin access",
        "admin access",
        "skipped operations",
        "capacity names",
        "fractions",
        "invalid pools",
        "competing classes",
        "taint all",
    )
    nodes = draw_small.two_zone_nodes(rng, 2, 3)
    admin_devices = rng.pick("plain", "counters", "consumable")
    consumable = topic in ("capacity names", "fractions") or (
        topic == "admin access" and admin_devices == "consumable"
    )
    objects = [device_api.device_class()]
    for node in nodes:
        if consumable:
            objects += _consumable_pool(rng, name_of(node), topic)
        else:
            objects += _exclusive_pool(rng, node, topic, counters=admin_devices == "counters")
    if topic == "taint all":
        taint = api.taint("broken", effect=rng.pick("NoSchedule", "NoSchedule", "None"))
        objects.append(device_api.taint_rule("all", {"all": True}, taint))
    pods = [api.pod(f"p{index}", "100m") for index in range(3)]
    if topic == "competing classes":
        return api.scenario(nodes + objects + _request_competing_classes(rng, pods), pods)
    for pod in pods:
        claim_count = rng.pick(1, 2, 2) if topic == "admin access" else 1
        claims = [
            device_api.claim(f"{name_of(pod)}-{index}", [_topic_request(rng, topic, consumable)])
            for index in range(claim_count)
        ]
        device_api.use_claims(pod, *names_of(claims))
        objects += claims
    return api.scenario(nodes + objects, pods, simulate=rng.chance(0.5))


def _capacity_name(rng: Rng, topic: str) -> str:
    return rng.choice(["mem", f"{DRIVER}/mem"] if topic == "capacity names" else ["mem"])


def _consumable_pool(rng: Rng, node_name: str, topic: str) -> Iterator[Json]:
    devices = device_api.plain_devices(rng.randint(1, 2))
    policy = None
    if topic == "fractions":
        policy = {"default": "1", "validRange": {"min": "500m", "step": rng.pick("250m", "500m")}}
    for device in devices:
        device["allowMultipleAllocations"] = topic != "capacity names" or rng.chance(0.8)
        device["capacity"] = {_capacity_name(rng, topic): present(value=rng.pick("2", "4"), requestPolicy=policy)}
    if rng.chance(0.5):
        consumed = {_capacity_name(rng, topic): rng.pick("1", "2")}
        yield device_api.allocated_claim(
            f"h-{node_name}", node_name, shareID="00000000-0000-4000-8000-000000000001", consumedCapacity=consumed
        )
    yield device_api.node_slice(node_name, devices)


def _exclusive_pool(rng: Rng, node: Json, topic: str, *, counters: bool) -> Iterator[Json]:
    node_name = name_of(node)
    devices = device_api.plain_devices(rng.randint(1, 2))
    slice_count = 1
    skipped = None
    if topic == "admin access":
        if rng.chance(0.4):
            yield device_api.allocated_claim(f"h-{node_name}", node_name)
        if counters:
            slice_count = 2
            yield _counter_slice(node_name, rng.pick("2", "4"))
            for device in devices:
                device["consumesCounters"] = [device_api.consumption(mem="2")]
    elif topic == "skipped operations":
        if rng.chance(0.7):
            skipped = [rng.pick("*", "NodeUnprepareResources")]
        if rng.chance(0.5):
            node["status"]["declaredFeatures"] = [device_api.OPTIONAL_OPERATIONS]
    elif topic == "invalid pools" and rng.chance(0.6):
        slice_count = 2
        if rng.chance(0.5):
            yield device_api.resource_slice(f"t-{node_name}", node_name, api.named("d0"), slice_count=2)
    yield device_api.node_slice(node_name, devices, slice_count=slice_count, skipNodeOperations=skipped)


def _request_competing_classes(rng: Rng, pods: list[Json]) -> list[Json]:
    """Return two DeviceClasses for one extended resource, and let the pods request them under every name."""
    classes = []
    for name in ("a", "b"):
        expression = rng.pick(device_api.IS_GPU, device_api.IS_GPU, "false")
        device_class = device_api.device_class(name, expression, extendedResourceName=GPU_RESOURCE)
        device_class["metadata"]["creationTimestamp"] = api.start_time(rng.pick(0, 1))
        classes.append(device_class)
    resources = [device_api.CLASS_RESOURCE_PREFIX + "b", device_api.CLASS_RESOURCE_PREFIX + "a", GPU_RESOURCE]
    for pod, resource in zip(pods, resources, strict=True):
        first_container(pod)["resources"]["limits"] = {resource: "1"}
    return classes


def _topic_request(rng: Rng, topic: str, consumable: bool) -> Json:
    fields = rng.optional(0.7 if topic == "invalid pools" else 0.15, allocationMode="All")
    if topic == "admin access" and rng.chance(0.55):
        fields["adminAccess"] = True
    if consumable:
        amounts = ["100m", "600m", "1100m", "1800m"] if topic == "fractions" else ["1", "2", "3"]
        fields["capacity"] = {"requests": {_capacity_name(rng, topic): rng.choice(amounts)}}
    if topic == "taint all" and rng.chance(0.5):
        fields["tolerations"] = api.tolerate("broken")
    return device_api.request(**fields)
