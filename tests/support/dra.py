"""Builders for Dynamic Resource Allocation (DRA) objects."""

from __future__ import annotations

from typing import Any, TypeVar

import msgspec

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.dra.allocator import (
    AllocationOutcome,
    Allocator,
    AllocatorFailure,
    DeviceSolution,
    NoSolution,
)
from kschedctl.control_plane.scheduler.dra.claim_tracker import ClaimTracker, DeviceInventory
from kschedctl.control_plane.scheduler.dra.claims import DeviceClaimProblem
from kschedctl.control_plane.scheduler.dra.device_classes import DeviceClassIndex
from kschedctl.control_plane.scheduler.dra.features import Features, features_from_gates
from kschedctl.control_plane.scheduler.dra.pod_claims import (
    NodeFilterResult,
    NodeFit,
    PodClaims,
    filter_node,
    pre_filter,
)
from kschedctl.control_plane.scheduler.framework.versions import Version, feature_gates
from kschedctl.control_plane.scheduler.framework.versions.v1_34 import VERSION as V1_34
from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION as V1_36
from kschedctl.objects.dra import AllocationResult, DeviceClass, ResourceClaim, ResourceSlice
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod

T = TypeVar("T", bound=TopLevel)
Raw = dict[str, Any]

DRIVER = "drv"


V1_36_3 = V1_36.at_patch(3)


def features_of(version: Version = V1_36_3, **gates: bool) -> Features:
    """Return a version's DRA features, with optional feature gate overrides."""
    return features_from_gates(feature_gates(version, gates).enabled, version.facts.devices)


IN_1_36 = features_of()
IN_1_34 = features_of(V1_34)
IN_1_36_2 = features_of(V1_36.at_patch(2))
"""Features before the allocator began releasing the counters of devices that it ultimately rejects."""


def make(kind: type[T], name: str, namespace: str = "", **fields: Any) -> T:
    """Build an object of any kind. `meta` adds metadata fields."""
    metadata = {"name": name, "namespace": namespace, **fields.pop("meta", {})}
    return msgspec.convert({"metadata": metadata, **fields}, kind)


def node(name: str, labels: dict[str, str] | None = None, allocatable: Raw | None = None, **spec: Any) -> Node:
    status = {"allocatable": allocatable or {}}
    return make(Node, name, meta={"labels": labels or {}}, spec=spec, status=status)


def device(name: str, **fields: Any) -> Raw:
    """Build a device. `attributes` and `capacity` accept plain values."""
    attributes = {k: _attribute(v) for k, v in fields.pop("attributes", {}).items()}
    capacity = {k: v if isinstance(v, dict) else {"value": v} for k, v in fields.pop("capacity", {}).items()}
    return {"name": name, "attributes": attributes, "capacity": capacity, **fields}


def _attribute(value: Any) -> Raw:
    if isinstance(value, dict):
        return value
    kind = {bool: "bool", int: "int", str: "string"}[type(value)]
    return {kind: value}


def devices(*names: str) -> list[Raw]:
    return [device(name) for name in names]


def resource_slice(
    name: str,
    offered: list[Raw],
    *,
    pool: str = "p1",
    driver: str = DRIVER,
    generation: int = 1,
    count: int = 1,
    on: str | None = "n1",
    **spec: Any,
) -> ResourceSlice:
    where = {} if on is None else {"nodeName": on}
    rank = {"name": pool, "generation": generation, "resourceSliceCount": count}
    return make(ResourceSlice, name, spec={"driver": driver, "pool": rank, "devices": offered, **where, **spec})


def device_class(name: str = "any", *expressions: str, **spec: Any) -> DeviceClass:
    return make(DeviceClass, name, spec={"selectors": selectors(*expressions), **spec})


def selectors(*expressions: str) -> list[Raw]:
    return [{"cel": {"expression": expression}} for expression in expressions]


def exactly(name: str = "r", count: int = 1, *expressions: str, **fields: Any) -> Raw:
    """Build a request for `count` devices of class `any`."""
    exact = {"deviceClassName": "any", "count": count, "selectors": selectors(*expressions), **fields}
    return {"name": name, "exactly": exact}


def every(name: str = "r", *expressions: str, **fields: Any) -> Raw:
    """Build a request for all matching devices."""
    return exactly(name, 0, *expressions, allocationMode="All", **fields)


def first_available(name: str, *alternatives: Raw) -> Raw:
    """Build a firstAvailable request from alternatives built with `exactly`."""
    subs = [{"name": alternative["name"], **alternative["exactly"]} for alternative in alternatives]
    return {"name": name, "firstAvailable": subs}


def claim(name: str, *requests: Raw, constraints: list[Raw] | None = None, **fields: Any) -> ResourceClaim:
    spec = {"devices": {"requests": list(requests), "constraints": constraints or []}}
    meta = {"uid": f"uid-{name}", **fields.pop("meta", {})}
    return make(ResourceClaim, name, "d", meta=meta, spec=spec, **fields)


def allocated(
    name: str,
    *results: tuple[str, str] | Raw,
    on: str | None = None,
    node_selector: Raw | None = None,
    reserved_for: tuple[str, ...] = (),
    **fields: Any,
) -> ResourceClaim:
    """Build an allocated ResourceClaim. Each result is a `(pool, device)` pair or a full allocation result."""
    full = [
        {"request": "r", "driver": DRIVER, "pool": r[0], "device": r[1]} if isinstance(r, tuple) else r
        for r in results
    ]
    allocation: Raw = {"devices": {"results": full}}
    if on is not None:
        field = {"key": "metadata.name", "operator": "In", "values": [on]}
        node_selector = {"nodeSelectorTerms": [{"matchFields": [field]}]}
    if node_selector is not None:
        allocation["nodeSelector"] = node_selector
    consumers = [{"resource": "pods", "name": uid, "uid": uid} for uid in reserved_for]
    status = {"allocation": allocation, "reservedFor": consumers, **fields.pop("status", {})}
    return claim(name, exactly(), status=status, **fields)


def pod(name: str, *claims: str, containers: list[Raw] | None = None, **fields: Any) -> AdmittedPod:
    """Build a pod that references the named ResourceClaims."""
    entries = [{"name": f"e{i}", "resourceClaimName": c} for i, c in enumerate(claims)]
    spec = {"resourceClaims": entries, "containers": containers or [{"name": "c"}], **fields.pop("spec", {})}
    made = make(Pod, name, "d", meta={"uid": name}, spec=spec, **fields)
    return AdmittedPod(made.metadata, made.spec, made.status, "", made)


def ledger(*objects: ResourceSlice | ResourceClaim | DeviceClass, features: Features = IN_1_36) -> ClaimTracker:
    """Build a ledger from the objects. The DeviceClass `any` is always included."""
    classes = [o for o in objects if isinstance(o, DeviceClass)]
    offered = DeviceInventory(
        [o for o in objects if isinstance(o, ResourceSlice)],
        DeviceClassIndex([device_class(), *classes], features.extended_rules),
    )
    return ClaimTracker(offered, [o for o in objects if isinstance(o, ResourceClaim)], features=features)


def allocate(book: ClaimTracker, *claims: ResourceClaim, on: Node | str = "n1") -> str | list[str]:
    """Allocate the ResourceClaims and return their devices as `request=pool/device`, or the failure reason."""
    where = on if isinstance(on, Node) else node(on)
    return allocation_summary(book.allocator, where, *claims)


def allocation_summary(allocator: Allocator, where: Node, *claims: ResourceClaim) -> str | list[str]:
    cycle = allocator.start_cycle(claims)
    outcome: AllocationOutcome = cycle.allocate(where)
    match outcome:
        case AllocatorFailure(text):
            return text
        case NoSolution(invalid):
            return "invalid pools" if invalid else "none"
        case DeviceSolution():
            return [taken for result in cycle.allocation_results(outcome, where) for taken in devices_of(result)]


def devices_of(result: AllocationResult) -> list[str]:
    return [f"{r.request}={r.pool}/{r.device}" for r in result.devices.results]


def run_filters(
    book: ClaimTracker, candidate: AdmittedPod, where: Node
) -> NodeFilterResult | DeviceClaimProblem | None:
    """Run PreFilter and Filter for a pod on one node."""
    claims = pre_filter(candidate, {}, book)
    if not isinstance(claims, PodClaims):
        return claims
    return filter_node(claims, where, {}, book)


def reason(answer: NodeFilterResult | DeviceClaimProblem | None) -> str:
    """Return the rejection message, or `fits`."""
    if answer is None or isinstance(answer, NodeFit):
        return "fits"
    return answer.message if isinstance(answer, DeviceClaimProblem) else answer.problem.message


def counter_device(name: str, amount: str, **fields: Any) -> dict[str, Any]:
    """Build a device that consumes `amount` of the counter `mem` in the counter set `set`."""
    uses = [{"counterSet": "set", "counters": {"mem": {"value": amount}}}]
    return device(name, consumesCounters=uses, **fields)
