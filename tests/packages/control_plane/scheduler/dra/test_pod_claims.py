"""PreFilter and Filter for a pod: the messages, and which ResourceClaims are unavailable."""

from __future__ import annotations

from typing import Any

import pytest

from kschedctl.control_plane.scheduler.cache.start_times import parse_start_time
from kschedctl.control_plane.scheduler.dra.claims import DeviceClaimProblem, unresolvable
from kschedctl.control_plane.scheduler.dra.devices import DeviceId
from kschedctl.control_plane.scheduler.dra.explain import describe_holders, explain_rejection
from kschedctl.control_plane.scheduler.dra.features import Features
from kschedctl.control_plane.scheduler.dra.pod_claims import NodeRejection, PodClaims, filter_node, pre_filter, score
from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION as V1_36
from tests.support.dra import (
    IN_1_36,
    allocated,
    claim,
    device,
    devices,
    exactly,
    features_of,
    first_available,
    ledger,
    node,
    pod,
    reason,
    resource_slice,
    run_filters,
)

BINDING = {
    "request": "r",
    "driver": "drv",
    "pool": "p1",
    "device": "d",
    "bindingConditions": ["ready"],
    "bindingFailureConditions": ["broken"],
}
BROKEN = {"type": "broken", "status": "True"}
STAMP = "2026-01-01T00:00:00Z"


@pytest.mark.parametrize(
    ("request_", "features", "expected"),
    [
        ({"name": "r"}, IN_1_36, unresolvable("resource claim d/C, request r: unknown request type")),
        (
            exactly("r", 1, deviceClassName=""),
            IN_1_36,
            DeviceClaimProblem("error", "request r: unsupported request type"),
        ),
        (
            first_available("r", exactly("s0"), exactly("s1", 1, deviceClassName="nope")),
            IN_1_36,
            unresolvable("request r/s1: device class nope does not exist"),
        ),
        (
            first_available("r", exactly("s0")),
            features_of(DRAPrioritizedList=False),
            unresolvable(
                "resource claim d/C, request r: has subrequests, but the DRAPrioritizedList feature is disabled"
            ),
        ),
    ],
    ids=["unknown", "no-class", "missing-class", "gate"],
)
def test_pre_filter_rejects_unknown_request_types_and_missing_classes(
    request_: dict[str, Any], features: Features, expected: DeviceClaimProblem
) -> None:
    assert pre_filter(pod("p", "C"), {}, ledger(claim("C", request_), features=features)) == expected


def test_a_pod_without_claims_is_skipped() -> None:
    assert pre_filter(pod("p"), {"cpu": 1}, ledger()) is None


def test_a_claim_without_requests_fits_everywhere() -> None:
    assert reason(run_filters(ledger(claim("C")), pod("p", "C"), node("n1"))) == "fits"


@pytest.mark.parametrize(
    ("selector", "fits"),
    [(None, True), ({"nodeSelectorTerms": []}, False)],
    ids=["absent", "no-terms"],
)
def test_allocation_node_selector_decides_which_nodes_fit(selector: dict[str, Any] | None, fits: bool) -> None:
    book = ledger(allocated("C", ("p1", "d"), node_selector=selector))
    assert (reason(run_filters(book, pod("p", "C"), node("n1"))) == "fits") is fits


@pytest.mark.parametrize(
    ("conditions", "fits", "fits_late"),
    [
        ({}, True, False),
        ({"ready": "False"}, True, False),
        ({"ready": "True"}, True, True),
        ({"broken": "True"}, False, False),
    ],
    ids=["nothing-said", "waiting", "ready", "failed"],
)
def test_binding_conditions_reject_the_node_on_failure_or_timeout(
    conditions: dict[str, str], fits: bool, fits_late: bool
) -> None:
    status_conditions = [{"type": kind, "status": value} for kind, value in conditions.items()]
    status = {"devices": [{"driver": "drv", "pool": "p1", "device": "d", "conditions": status_conditions}]}
    held = allocated("C", BINDING)
    assert held.status.allocation is not None
    raw = {"devices": {"results": [BINDING]}, "allocationTimestamp": STAMP}
    book = ledger(claim("C", exactly(), status={"allocation": raw, **status}))
    claims = pre_filter(pod("p", "C"), {}, book)
    assert isinstance(claims, PodClaims)
    for minutes, expected in ((1, fits), (11, fits_late)):
        now = parse_start_time(f"2026-01-01T00:{minutes:02}:00Z")
        answer = filter_node(claims, node("n1"), {}, book, now=now)
        assert (reason(answer) == "fits") is expected


def test_score_includes_subrequests_of_already_allocated_claims() -> None:
    wanted = first_available("r", exactly("s0"), exactly("s1"))
    held = {"request": "r/s1", "driver": "drv", "pool": "p9", "device": "x"}
    book = ledger(
        resource_slice("s", devices("d")),
        claim("A", wanted, status={"allocation": {"devices": {"results": [held]}}}),
        claim("B", wanted),
    )
    claims = pre_filter(pod("p", "A", "B"), {}, book)
    assert isinstance(claims, PodClaims)
    answer = filter_node(claims, node("n1"), {}, book)
    assert not isinstance(answer, NodeRejection)
    assert score(claims, answer, IN_1_36.rules) == 7 + 8
    earlier = features_of(V1_36.at_patch(1)).rules
    text = "number of allocations 1 is smaller than number of claims"
    fault = earlier.results_are_paired_by_position
    assert fault is not None
    assert score(claims, answer, earlier) == DeviceClaimProblem("error", text, fault)


def test_explanation_names_taint_and_counter_and_omits_unselected_devices() -> None:
    uses = [{"counterSet": "set", "counters": {"mem": {"value": "3Gi"}}}]
    sets = [{"name": "set", "counters": {"mem": {"value": "1Gi"}}}]
    good = {"model": "a"}
    book = ledger(
        resource_slice("c", [], count=2, sharedCounters=sets),
        resource_slice(
            "s",
            [
                device("wrong", attributes={"model": "b"}),
                device("held", attributes=good),
                device("tainted", attributes=good, taints=[{"key": "k", "effect": "NoSchedule"}]),
                device("hungry", attributes=good, consumesCounters=uses),
            ],
            count=2,
        ),
        allocated("used", ("p1", "held")),
        claim("C", exactly("r", 1, 'device.attributes["drv"].model == "a"')),
    )
    claims = pre_filter(pod("p", "C"), {}, book)
    assert isinstance(claims, PodClaims)
    answer = filter_node(claims, node("n1"), {}, book)
    assert isinstance(answer, NodeRejection)
    (result,) = explain_rejection(claims, node("n1"), answer, describe_holders(book.claims.values()))
    assert result.text.split(". Cannot use ") == [
        "ResourceClaim d/C, request r: needs 1 device of class any",
        'device "p1/held": in use by claim d/used',
        'device "p1/tainted": untolerated taint k:NoSchedule',
        'device "p1/hungry": needs 3Gi of shared counter set/mem, 1Gi free',
    ]
    assert result.group_key.split(". Cannot use ")[1:] == [
        "1 device: in use by another claim",
        "1 device: untolerated taint k:NoSchedule",
        "1 device: needs 3Gi of shared counter set/mem, 1Gi free",
    ]


def test_explanation_names_the_violated_match_attribute_constraint() -> None:
    offered = [device(name, attributes={"numa": numa}) for numa, name in enumerate(("a", "b"))]
    together = [{"matchAttribute": "drv/numa"}]
    book = ledger(resource_slice("s", offered), claim("C", exactly("r", 2), constraints=together))
    claims = pre_filter(pod("p", "C"), {}, book)
    assert isinstance(claims, PodClaims)
    answer = filter_node(claims, node("n1"), {}, book)
    assert isinstance(answer, NodeRejection)
    (result,) = explain_rejection(claims, node("n1"), answer, {})
    assert result.text == (
        'ResourceClaim d/C, request r: needs 2 devices of class any; can allocate devices "p1/a", "p1/b"; but not '
        'together: device "p1/b": drv/numa is 1, but the devices already chosen have 0'
    )


def test_admin_access_claims_are_not_listed_as_device_holders() -> None:
    seen = {"request": "r", "driver": "drv", "pool": "p1", "device": "d", "adminAccess": True}
    claims = [allocated("x", ("p1", "d")), allocated("y", ("p1", "d")), allocated("admin", seen)]
    assert describe_holders(claims) == {DeviceId("drv", "p1", "d"): ["d/x", "d/y"]}


def test_explanation_names_the_node_where_the_claim_is_allocated() -> None:
    book = ledger(allocated("C", ("p1", "d"), on="n2", reserved_for=("q",)))
    claims = pre_filter(pod("p", "C"), {}, book)
    assert isinstance(claims, PodClaims)
    answer = filter_node(claims, node("n1"), {}, book)
    assert isinstance(answer, NodeRejection)
    (result,) = explain_rejection(claims, node("n1"), answer, {})
    assert result.text == "ResourceClaim d/C has p1/d; usable from nodes with metadata.name In [n2]; reserved for q"


@pytest.mark.parametrize("on", [None, "n1"], ids=["from-everywhere", "from-the-node"])
def test_explanation_reports_devices_with_failed_binding_conditions(on: str | None) -> None:
    failed = {"driver": "drv", "pool": "p1", "device": "d", "conditions": [BROKEN]}
    held = allocated("C", BINDING, on=on, reserved_for=("q",), status={"devices": [failed]})
    book = ledger(held)
    claims = pre_filter(pod("p", "C"), {}, book)
    assert isinstance(claims, PodClaims)
    answer = filter_node(claims, node("n1"), {}, book)
    assert isinstance(answer, NodeRejection)
    (result,) = explain_rejection(claims, node("n1"), answer, {})
    assert result.text == "ResourceClaim d/C has p1/d; they are not ready; reserved for q"
