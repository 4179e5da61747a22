"""Devices that map to or consume node resources, so that a pod's requests depend on its allocated devices."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.apply_decision import place_pod
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.scheduler.framework.configuration import load_configuration
from kschedctl.control_plane.scheduler.framework.versions import Version, feature_gates
from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION as V1_36
from kschedctl.control_plane.scheduler.framework.versions.v1_37 import VERSION as V1_37
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.simulation.session import Session
from tests.support.builders import profile
from tests.support.dra import allocated, claim, device, device_class, exactly, node, resource_slice

ALLOCATABLE = {"cpu": "4", "memory": "8Gi", "pods": "10"}
FITS = "fits"


def session(*objects: TopLevel, version: Version = V1_36, on: bool = True) -> Session:
    gates = feature_gates(version, {"DRANodeAllocatableResources": on})
    return Session(
        [node("n1", allocatable=ALLOCATABLE), device_class(), *objects],
        load_configuration(profile(), version, gates, IN_TREE),
        SchedulingOptions(),
    )


def pod(name: str, *claims: str, cpu: str = "1", used: bool = True, **spec: Any) -> Pod:
    """Build a pod whose only container uses its ResourceClaims."""
    entries = [{"name": c, "resourceClaimName": c} for c in claims]
    container: dict[str, Any] = {"name": "c", "image": "i", "resources": {"requests": {"cpu": cpu}}}
    if used:
        container["resources"]["claims"] = [{"name": entry["name"]} for entry in entries]
    full = {"containers": [container], "resourceClaims": entries, **spec}
    return msgspec.convert({"metadata": {"name": name, "namespace": "d", "uid": name}, "spec": full}, Pod)


def decide(loaded: Session, candidate: Pod) -> Decision:
    record = loaded.add_candidate(candidate)
    assert isinstance(record, PodRecord), record
    return loaded.scheduler.decide(record, loaded.cluster)


def rejection_reason(decision: Decision) -> str:
    """Return the only node's rejection reason, or `fits`."""
    if decision.outcome is Outcome.SCHEDULED:
        return FITS
    return decision.event.removeprefix("0/1 nodes are available: 1 ").partition(". ")[0]


def old(cpu: str, **mapping: Any) -> dict[str, Any]:
    """Return the 1.36 device fields that map a device to CPU."""
    return {"nodeAllocatableResourceMappings": {"cpu": {"allocationMultiplier": cpu, **mapping}}}


def new(mapping: dict[str, str] | None = None, **overhead: str) -> dict[str, Any]:
    """Return the 1.37 device fields that map a device to CPU or add CPU overhead."""
    parts = {"mapping": mapping, "overhead": overhead or None}
    return {"nodeAllocatableResources": {"cpu": {name: part for name, part in parts.items() if part is not None}}}


def offered(count: int = 2, **fields: Any) -> TopLevel:
    return resource_slice("s", [device(f"d{i}", **fields) for i in range(count)])


SHARED = {"allowMultipleAllocations": True, "capacity": {"cores": "8"}}
PER_CORE = {"capacityKey": "cores"}
THREE = {"capacity": {"requests": {"cores": "3"}}}


@pytest.mark.parametrize(
    ("version", "fields", "request_fields", "expected"),
    [
        pytest.param(V1_36, old("3"), {}, FITS, id="1.36: just enough"),
        pytest.param(V1_36, old("3001m"), {}, "Insufficient cpu", id="1.36: too much"),
        pytest.param(V1_36, {**SHARED, **old("2", **PER_CORE)}, THREE, "Insufficient cpu", id="1.36: 2 a core"),
        pytest.param(V1_36, {**SHARED, **old("500m", **PER_CORE)}, THREE, FITS, id="1.36: half a core"),
        pytest.param(V1_36, {**SHARED, **old("9", capacityKey="x")}, THREE, FITS, id="1.36: another capacity"),
        pytest.param(V1_37, new({"deviceMultiplier": "3"}), {}, FITS, id="1.37: just enough"),
        pytest.param(V1_37, new({"deviceMultiplier": "3001m"}), {}, "Insufficient cpu", id="1.37: too much"),
        pytest.param(
            V1_37,
            {**SHARED, **new({"capacityMultiplier": "2", **PER_CORE})},
            THREE,
            "Insufficient cpu",
            id="1.37: 2 a core",
        ),
        pytest.param(V1_37, new(perPod="2", perContainer="2"), {}, "Insufficient cpu", id="1.37: overhead"),
        pytest.param(V1_37, new(perPod="1", perContainer="2"), {}, FITS, id="1.37: overhead fits"),
    ],
)
def test_cpu_mapped_from_devices_counts_toward_node_allocatable(
    version: Version, fields: dict[str, Any], request_fields: dict[str, Any], expected: str
) -> None:
    loaded = session(offered(**fields), claim("a", exactly("r", 1, **request_fields)), version=version)
    assert rejection_reason(decide(loaded, pod("p", "a"))) == expected


@pytest.mark.parametrize(
    ("version", "fields"),
    [
        pytest.param(V1_36, old("2"), id="1.36"),
        pytest.param(V1_37, new({"deviceMultiplier": "2"}), id="1.37"),
    ],
)
def test_device_cpu_of_a_placed_pod_reduces_capacity_for_later_pods(version: Version, fields: dict[str, Any]) -> None:
    loaded = session(offered(**fields), claim("a", exactly()), version=version)
    start = loaded.cluster.mark()
    first = decide(loaded, pod("p", "a"))
    assert place_pod(first) is None
    assert rejection_reason(decide(loaded, pod("q", cpu="1"))) == FITS
    assert rejection_reason(decide(loaded, pod("r", cpu="1001m"))) == "Insufficient cpu"
    loaded.cluster.undo_to(start)
    assert rejection_reason(decide(loaded, pod("s", cpu="4"))) == FITS


def test_device_cpu_is_ignored_if_the_gate_is_off() -> None:
    loaded = session(offered(**old("99")), claim("a", exactly()), on=False)
    assert place_pod(decide(loaded, pod("p", "a"))) is None
    assert rejection_reason(decide(loaded, pod("q", cpu="3"))) == FITS


@pytest.mark.parametrize(
    ("version", "fields", "expected"),
    [
        pytest.param(
            V1_36,
            old("1"),
            "claim a: node-allocatable resource claim not referenced by any container within the pod",
            id="1.36",
        ),
        pytest.param(V1_37, new({"deviceMultiplier": "1"}), FITS, id="1.37"),
    ],
)
def test_claim_unused_by_containers_is_rejected_in_1_36_but_not_1_37(
    version: Version, fields: dict[str, Any], expected: str
) -> None:
    loaded = session(offered(**fields), claim("a", exactly()), version=version)
    assert rejection_reason(decide(loaded, pod("p", "a", used=False))) == expected


@pytest.mark.parametrize(
    ("version", "fields", "expected"),
    [
        pytest.param(V1_36, old("1"), "node allocatable resource claim a is already used by another pod", id="1.36"),
        pytest.param(
            V1_37,
            new({"deviceMultiplier": "1"}),
            "node allocatable resource claim a has a mapped device and cannot be shared across pods",
            id="1.37",
        ),
        pytest.param(V1_37, new(perPod="1"), FITS, id="1.37: overhead alone is counted for each"),
    ],
)
def test_claim_with_a_cpu_mapped_device_cannot_be_shared_by_pods(
    version: Version, fields: dict[str, Any], expected: str
) -> None:
    loaded = session(offered(**fields), claim("a", exactly()), version=version)
    assert place_pod(decide(loaded, pod("p", "a", cpu="1"))) is None
    assert rejection_reason(decide(loaded, pod("q", "a", cpu="1"))) == expected


@pytest.mark.parametrize(
    ("version", "fields", "level", "expected"),
    [
        pytest.param(V1_36, old("1"), {"requests": {"cpu": "2"}}, FITS, id="1.36: covered"),
        pytest.param(
            V1_36,
            old("1500m"),
            {"requests": {"cpu": "2"}},
            "pod level request for cpu is insufficient to cover "
            "the aggregated container and node-allocatable DRA requests",
            id="1.36: not covered",
        ),
        pytest.param(
            V1_37,
            new({"deviceMultiplier": "1500m"}),
            {"requests": {"cpu": "2"}},
            "pod level request for cpu is insufficient to cover "
            "the aggregated container and node-allocatable DRA requests",
            id="1.37: not covered",
        ),
    ],
)
def test_pod_level_requests_must_cover_device_cpu(
    version: Version, fields: dict[str, Any], level: dict[str, Any], expected: str
) -> None:
    loaded = session(offered(**fields), claim("a", exactly()), version=version)
    assert rejection_reason(decide(loaded, pod("p", "a", resources=level))) == expected


def test_capacity_mapping_on_an_exclusive_device_is_an_error() -> None:
    """The mapping refers to a capacity, but an exclusively allocated device has no consumed capacity."""
    fields = {"capacity": {"cores": "8"}, **old("1", **PER_CORE)}
    decision = decide(session(offered(**fields), claim("a", exactly())), pod("p", "a"))
    assert decision.outcome is Outcome.ERROR
    assert "device d0: ConsumedCapacity is nil, but Capacity key 'cores' is set" in decision.message


def test_cpu_of_already_allocated_claims_counts_since_1_37() -> None:
    held = allocated("a", ("p1", "d0"))
    assert rejection_reason(decide(session(offered(**old("4")), held), pod("p", "a"))) == FITS
    later = session(offered(**new({"deviceMultiplier": "4"})), held, version=V1_37)
    assert rejection_reason(decide(later, pod("p", "a"))) == "Insufficient cpu"


@pytest.mark.parametrize(
    ("fields", "used", "expected"),
    [
        pytest.param(
            old("9"),
            True,
            "ResourceClaim a uses cpu 9 in addition to the container requests",
            id="too much",
        ),
        pytest.param(
            old("1"),
            False,
            "The devices consume node resources, so only one pod can use them",
            id="no container",
        ),
    ],
)
def test_details_explain_the_node_resources_that_devices_consume(
    fields: dict[str, Any], used: bool, expected: str
) -> None:
    decision = decide(session(offered(**fields), claim("a", exactly())), pod("p", "a", used=used))
    assert [(item.subject, item.text) for item in decision.row_details(0)] == [("devices", expected)]
