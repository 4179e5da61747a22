"""Extended resources backed by devices: mapping names to DeviceClasses, and the special ResourceClaim."""

from __future__ import annotations

from typing import Any

import pytest

from kschedctl.control_plane.scheduler.dra.claim_tracker import ClaimTracker
from kschedctl.control_plane.scheduler.dra.claims import DeviceClaimProblem, unresolvable
from kschedctl.control_plane.scheduler.dra.device_classes import DeviceClassIndex, may_be_device_backed
from kschedctl.control_plane.scheduler.dra.extended_resources import (
    EXTENDED_CLAIM_ANNOTATION,
    device_backed_resources,
    extended_resource_requests,
    find_extended_resource_claim,
    with_requests,
)
from kschedctl.control_plane.scheduler.dra.pod_claims import NodeFit, PodClaims, filter_node, pre_filter
from kschedctl.control_plane.scheduler.dra.reserve_and_bind import bind_claims, post_filter
from kschedctl.control_plane.scheduler.framework.versions.v1_34 import VERSION as V1_34
from kschedctl.objects.dra import ResourceClaim
from tests.support.dra import (
    IN_1_36,
    device_class,
    devices,
    features_of,
    ledger,
    make,
    node,
    pod,
    reason,
    resource_slice,
)

GPU = "example.com/gpu"
CLASS = device_class("gpu", extendedResourceName=GPU)
RULES = IN_1_36.extended_rules
CLASSES = DeviceClassIndex([CLASS], RULES)
EXTENDED_1_34 = features_of(V1_34, DRAExtendedResource=True)


def container(quantity: str | None, **fields: Any) -> dict[str, Any]:
    requests = {"cpu": "1", "memory": "1Gi"} | ({GPU: quantity} if quantity else {})
    return {"name": "c", "resources": {"requests": requests}, **fields}


def special_requests(*containers: dict[str, Any], init: tuple[dict[str, Any], ...] = ()) -> list[tuple[str, int]]:
    consumer = pod("p", containers=list(containers), spec={"initContainers": list(init)})
    special = with_requests(find_extended_resource_claim(consumer, ()), consumer, (GPU,), CLASSES, RULES)
    requests = special.spec.devices.requests
    return [(r.name, r.exactly.count) for r in requests if r.exactly is not None]


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        (GPU, True),
        ("deviceclass.resource.kubernetes.io/gpu", True),
        ("cpu", False),
        ("kubernetes.io/x", False),
        ("a.kubernetes.io/x", False),
        ("requests.example.com/x", False),
        ("example.com/", False),
    ],
)
def test_only_extended_and_device_class_resources_can_use_dra(name: str, expected: bool) -> None:
    assert may_be_device_backed(name) is expected


def test_newer_device_class_wins_a_shared_extended_resource_name() -> None:
    old = device_class("b-old")
    classes = DeviceClassIndex(
        [
            _aged(old, "2025-01-01T00:00:00Z"),
            _aged(device_class("a-young", extendedResourceName=GPU), "2026-01-01T00:00:00Z"),
        ],
        RULES,
    )
    backing = classes.class_for_resource(GPU)
    assert backing is not None
    assert backing.name == "a-young"
    assert classes.class_for_resource("deviceclass.resource.kubernetes.io/b-old") is None
    assert classes.class_for_resource("deviceclass.resource.kubernetes.io/a-young") is backing


def _aged(item: Any, created: str) -> Any:
    return make(type(item), item.name, meta={"creationTimestamp": created}, spec={"extendedResourceName": GPU})


@pytest.mark.parametrize(
    ("allocatable", "expected"),
    [
        ({}, frozenset({GPU})),
        ({GPU: 0}, frozenset({GPU})),
        ({GPU: 2}, frozenset()),
    ],
    ids=["absent", "zero", "device-plugin"],
)
def test_dra_serves_a_resource_only_if_node_allocatable_is_zero(
    allocatable: dict[str, int], expected: frozenset[str]
) -> None:
    assert (
        device_backed_resources(extended_resource_requests({GPU: 1, "cpu": 1}, RULES), allocatable, CLASSES, RULES)
        == expected
    )


def test_resource_without_device_plugin_or_device_class_is_unresolvable() -> None:
    answer = device_backed_resources({"example.com/fpga": 1}, {}, CLASSES, RULES)
    assert answer == unresolvable("cannot fit resource")


@pytest.mark.parametrize(
    ("containers", "init", "expected"),
    [
        ([container("2"), container("1")], (), [("container-0-request-1", 2), ("container-1-request-1", 1)]),
        (
            [container("1"), container("1")],
            (container("3"),),
            [("container-0-request-1", 1), ("container-1-request-1", 1), ("container-2-request-1", 1)],
        ),
        (
            [container("1")],
            (container("2"), container("4"), container("4")),
            [("container-1-request-1", 3), ("container-3-request-1", 1)],
        ),
        (
            [container(None)],
            (container("2", restartPolicy="Always"), container("1")),
            [("container-0-request-1", 2), ("container-1-request-1", 1)],
        ),
        (
            [container("1") for _ in range(11)],
            (),
            [("container-0-request-1", 1), ("container-1-request-1", 1), ("container-10-request-1", 1)]
            + [(f"container-{i}-request-1", 1) for i in range(2, 10)],
        ),
    ],
    ids=["plain", "example", "largest-remainder", "sidecar-first", "byte-order"],
)
def test_extended_resource_claim_reuses_devices_for_init_containers(
    containers: list[dict[str, Any]], init: tuple[dict[str, Any], ...], expected: list[tuple[str, int]]
) -> None:
    assert special_requests(*containers, init=init) == expected


def test_init_containers_request_their_own_devices_in_1_34() -> None:
    consumer = pod("p", containers=[container("1")], spec={"initContainers": [container("2")]})
    book = ledger(resource_slice("s", devices("a", "b", "c", "d")), CLASS, features=EXTENDED_1_34)
    claims = pre_filter(consumer, {GPU: 2}, book)
    assert isinstance(claims, PodClaims)
    answer = filter_node(claims, node("n1"), {}, book)
    assert isinstance(answer, NodeFit)
    assert answer.extended_claim is not None
    counts = [(r.name, r.exactly and r.exactly.count) for r in answer.extended_claim.spec.devices.requests]
    assert counts == [("container-0-request-1", 2), ("container-1-request-1", 1)]


@pytest.mark.parametrize(
    ("allocatable", "expected"),
    [({}, frozenset({GPU})), ({GPU: 0}, frozenset())],
    ids=["absent", "an entry is an offer"],
)
def test_zero_allocatable_entry_disables_dra_backing_in_1_34(
    allocatable: dict[str, int], expected: frozenset[str]
) -> None:
    assert device_backed_resources({GPU: 1}, allocatable, CLASSES, EXTENDED_1_34.extended_rules) == expected


def test_device_class_has_only_one_resource_name_in_1_34() -> None:
    rules = EXTENDED_1_34.extended_rules
    classes = DeviceClassIndex([CLASS, device_class("plain")], rules)
    implicit = {f"deviceclass.resource.kubernetes.io/{name}": 1 for name in ("gpu", "plain")}
    assert [classes.class_for_resource(name) is not None for name in implicit] == [False, True]
    assert extended_resource_requests(implicit, rules) == {}


def place(book: ClaimTracker, name: str) -> str:
    """Reserve a pod that requests one GPU, and return "placed" or the error message."""
    claims = pre_filter(pod(name, containers=[container("1")]), {GPU: 1, "cpu": 1}, book)
    assert isinstance(claims, PodClaims)
    answer = filter_node(claims, node("n1"), {}, book)
    if not isinstance(answer, NodeFit):
        return answer.problem.message
    done = bind_claims(claims, answer, node("n1"), book)
    return done.message if isinstance(done, DeviceClaimProblem) else "placed"


def test_extended_resource_claims_use_up_devices() -> None:
    book = ledger(resource_slice("s", devices("a", "b")), CLASS)
    assert [place(book, f"p{i}") for i in range(3)] == ["placed", "placed", "cannot allocate all claims"]
    assert sorted(name for _, name in book.claims) == ["p0-extended-resources", "p1-extended-resources"]


def test_stale_extended_resource_claim_is_deleted_by_post_filter() -> None:
    owner = [{"kind": "Pod", "name": "p", "uid": "p", "controller": True}]
    left = make(
        ResourceClaim,
        "old",
        "d",
        meta={"annotations": {EXTENDED_CLAIM_ANNOTATION: "true"}, "ownerReferences": owner},
        spec={"devices": {"requests": [{"name": "x", "exactly": {"deviceClassName": "gpu"}}]}},
    )
    book = ledger(resource_slice("s", devices("a")), CLASS, left)
    consumer = pod("p", containers=[container("1")])
    claims = pre_filter(consumer, {GPU: 1}, book)
    assert isinstance(claims, PodClaims)
    assert reason(filter_node(claims, node("n1"), {}, book)) == "cannot schedule extended resource claim"
    change = post_filter(claims, (), consumer)
    assert (change.message, change.to_delete) == ("deletion of ResourceClaim completed", left)
