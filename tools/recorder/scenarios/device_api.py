"""Builders for Dynamic Resource Allocation (DRA) objects. Nothing here is random."""

from __future__ import annotations

from typing import Any

from tools.recorder.scenarios import api
from tools.recorder.scenarios.api import (
    Json,
    first_container,
    names_of,
    present,
)

API_VERSION = "resource.k8s.io/v1"
DRIVER = "gpu.example.com"
GPU_RESOURCE = "example.com/gpu"
CLASS_RESOURCE_PREFIX = "deviceclass.resource.kubernetes.io/"
ADMIN_ACCESS_LABEL = "resource.kubernetes.io/admin-access"
POD_CLAIM_ANNOTATION = "resource.kubernetes.io/pod-claim-name"
OPTIONAL_OPERATIONS = "DRAOptionalNodeOperations"
EXTRA_RESOURCES = "DRAExtraNodeAllocatableResources"

# Parts of CEL expressions.
ATTRIBUTES = f'device.attributes["{DRIVER}"]'
CAPACITY = f'device.capacity["{DRIVER}"]'
IS_GPU = f'device.driver == "{DRIVER}"'


def selectors(*expressions: str) -> list[Json]:
    """Build device selectors from CEL expressions."""
    return [{"cel": {"expression": expression}} for expression in expressions]


def device_class(name: str = "gpu", expression: str | None = IS_GPU, **spec: Any) -> Json:
    """Build a DeviceClass. Without an expression, it selects every device."""
    spec = present(selectors=selectors(expression) if expression else None, **spec)
    return api.manifest(API_VERSION, "DeviceClass", name, spec=spec)


def plain_devices(count: int, prefix: str = "d") -> list[Json]:
    """Build numbered devices without attributes."""
    return [{"name": f"{prefix}{index}"} for index in range(count)]


def resource_slice(
    name: str,
    node_name: str | None,
    devices: list[Json] | None = None,
    *,
    pool: str | None = None,
    generation: int = 1,
    slice_count: int = 1,
    driver: str = DRIVER,
    **spec: Any,
) -> Json:
    """Build a ResourceSlice. By default, its pool is named after the node."""
    pool_spec = {"name": pool or node_name, "generation": generation, "resourceSliceCount": slice_count}
    spec = present(driver=driver, nodeName=node_name, pool=pool_spec, devices=devices, **spec)
    return api.manifest(API_VERSION, "ResourceSlice", name, spec=spec)


def node_slice(node_name: str, devices: list[Json], **options: Any) -> Json:
    """Build a node's main ResourceSlice, with the options of `resource_slice`."""
    return resource_slice(f"s-{node_name}", node_name, devices, **options)


def quantities(**amounts: str) -> Json:
    """Build device capacities or counters."""
    return {name: {"value": amount} for name, amount in amounts.items()}


def counter_sets(name: str = "set", **amounts: str) -> list[Json]:
    """Build the sharedCounters of a ResourceSlice."""
    return [{"name": name, "counters": quantities(**amounts)}]


def consumption(counter_set: str = "set", **amounts: str) -> Json:
    """Build an entry of a device's consumesCounters."""
    return {"counterSet": counter_set, "counters": quantities(**amounts)}


def taint_rule(name: str, selector: Json | None, taint: Json, api_version: str = API_VERSION) -> Json:
    """Build a DeviceTaintRule."""
    return api.manifest(api_version, "DeviceTaintRule", name, spec=present(deviceSelector=selector, taint=taint))


def request(name: str = "r", **fields: Any) -> Json:
    """Build an exact device request, by default for one device of the class `gpu`."""
    return {"name": name, "exactly": {"deviceClassName": "gpu", **present(**fields)}}


def exact_count(count: int) -> Json:
    """Build request fields that spell out the default allocation mode."""
    return {"allocationMode": "ExactCount", "count": count}


def constraint_on(requests: list[Json], kind: str, attribute: str) -> Json:
    """Build a matchAttribute or distinctAttribute constraint that lists its requests."""
    return {"requests": [device_request["name"] for device_request in requests], kind: f"{DRIVER}/{attribute}"}


def claim(name: str, requests: list[Json] | None = None, constraint: Json | None = None, **metadata: Any) -> Json:
    """Build an unallocated ResourceClaim, by default with the default `request`."""
    devices = present(requests=requests or [request()], constraints=[constraint] if constraint else None)
    return api.manifest(
        API_VERSION, "ResourceClaim", name, {"namespace": "default", **metadata}, spec={"devices": devices}
    )


def result(pool: str, device: str = "d0", **fields: Any) -> Json:
    """Build the allocation result for one device."""
    return {"request": "r", "driver": DRIVER, "pool": pool, "device": device, **fields}


def consumer(pod_name: str, uid: str | None = None) -> Json:
    """Build a reservedFor entry, by default with the UID that the recorder gives the pod."""
    return {"resource": "pods", "name": pod_name, "uid": uid or f"default/{pod_name}"}


def allocated_status(device_result: Json, node_name: str | None, reserved_for: Json | None = None) -> Json:
    """Build the status of an allocated ResourceClaim. Without a node name, it is available on every node."""
    selector = {"nodeSelectorTerms": [api.match_node_name(node_name)]} if node_name else None
    allocation = present(devices={"results": [device_result]}, nodeSelector=selector)
    return present(allocation=allocation, reservedFor=[reserved_for] if reserved_for else None)


def allocated_claim(name: str, node_name: str, pod_name: str | None = "other", **result_fields: Any) -> Json:
    """Build a ResourceClaim that holds a node's device d0, reserved for the given pod, if any."""
    status = allocated_status(result(node_name, **result_fields), node_name, consumer(pod_name) if pod_name else None)
    return claim(name) | {"status": status}


def reference(name: str, claim_name: str) -> Json:
    """Build an entry of resourceClaims or resourceClaimStatuses."""
    return {"name": name, "resourceClaimName": claim_name}


def numbered_references(prefix: str, claims: list[Json]) -> list[Json]:
    """Build resourceClaims entries with numbered names."""
    return [reference(f"{prefix}{index}", name) for index, name in enumerate(names_of(claims))]


def use_references(pod: Json, references: list[Json]) -> None:
    """Set the pod's resourceClaims, and let its first container use them."""
    pod["spec"]["resourceClaims"] = references
    first_container(pod).setdefault("resources", {})["claims"] = [{"name": entry["name"]} for entry in references]


def use_claims(pod: Json, *claim_names: str) -> None:
    """Let the pod use ResourceClaims under their own names."""
    use_references(pod, [reference(name, name) for name in claim_names])
