"""Consumable capacity: request policies, rounding and rejections."""

from __future__ import annotations

import pytest

from kschedctl.control_plane.scheduler.dra.capacity import consumed_capacity, format_nano, shortage_reason
from kschedctl.control_plane.scheduler.dra.devices import ParsedDevice, SliceCompiler
from kschedctl.objects.quantity import parse_quantity
from tests.support.dra import IN_1_36, device, resource_slice

STEPS = {"default": "1Gi", "validRange": {"min": "1Gi", "step": "512Mi"}}
UP_TO_4 = {"default": "2", "validRange": {"min": "1", "max": "4"}}
HUGE_STEP = {"default": "1", "validRange": {"min": "1", "step": str(2**63 - 1)}}
VALUES = {"default": "2", "validValues": ["2", "4", "8"]}


def offering(value: str, policy: dict[str, object] | None) -> ParsedDevice:
    offer = {"value": value} if policy is None else {"value": value, "requestPolicy": policy}
    entry = SliceCompiler(IN_1_36).compile(resource_slice("s", [device("d", capacity={"c": offer})]))
    return entry.devices[0]


@pytest.mark.parametrize(
    ("value", "policy", "request_", "used", "consumed", "problem"),
    [
        ("10", None, None, "0", "10", ""),
        ("10", None, "3", "6", "3", ""),
        ("10", None, "3", "8", "3", "requests 3 device c, 2 of 10 free (partly allocated)"),
        ("10", {"default": "2"}, None, "0", "2", ""),
        ("10", {"default": "2"}, "7", "0", "7", ""),
        ("10Gi", STEPS, "1", "0", "1Gi", ""),
        ("10Gi", STEPS, "1300Mi", "0", "1536Mi", ""),
        (
            "10Gi",
            STEPS,
            "1300Mi",
            "9Gi",
            "1536Mi",
            "requests 1536Mi device c, 1Gi of 10Gi free (partly allocated)",
        ),
        ("10", UP_TO_4, "4", "0", "4", ""),
        ("10", UP_TO_4, "5", "0", "5", "capacity c: 5 is not a valid amount"),
        ("10", VALUES, "5", "0", "8", ""),
        ("10", VALUES, "9", "0", "9", "capacity c: 9 is not a valid amount"),
        ("10", VALUES, None, "0", "2", ""),
        ("10", {"default": "3", "validValues": ["2"]}, None, "0", "3", ""),
        ("10", HUGE_STEP, "1", "0", "1", ""),
        ("10", HUGE_STEP, "2", "10", "-9223372036854775808", ""),
    ],
)
def test_consumed_capacity_follows_the_request_policy(
    value: str, policy: dict[str, object] | None, request_: str | None, used: str, consumed: str, problem: str
) -> None:
    requested = {} if request_ is None else {"c": parse_quantity(request_).nano}
    offered = offering(value, policy)
    assert shortage_reason(offered, requested, {"c": parse_quantity(used).nano}) == problem
    assert consumed_capacity(offered, requested) == {"c": parse_quantity(consumed).nano}


def test_requesting_a_capacity_the_device_lacks_is_reported() -> None:
    assert shortage_reason(offering("1", None), {"x": 1}) == "no capacity x"


@pytest.mark.parametrize(
    ("text", "expected"),
    [("1536Mi", "1536Mi"), ("2Gi", "2Gi"), ("7", "7"), ("0", "0"), ("1500m", "1500000000n")],
)
def test_capacity_amounts_round_trip_as_quantities(text: str, expected: str) -> None:
    assert format_nano(parse_quantity(text).nano) == expected
    assert parse_quantity(expected) == parse_quantity(text)
