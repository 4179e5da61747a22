"""Keep resources free on every node."""

from __future__ import annotations

import re
from collections.abc import Sequence
from difflib import get_close_matches
from fractions import Fraction

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.errors import UsageError
from kschedctl.objects.node import Node, allocatable_of
from kschedctl.objects.pods.pod_requests import to_resource_units
from kschedctl.objects.quantity import Quantity, QuantityError, parse_quantity
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.changes.changes import Assumption

_PERCENTAGE = re.compile(r"[0-9]{1,9}(\.[0-9]{1,6})?%")


class Headroom(Struct, frozen=True):
    """A percentage or an amount of a resource to keep free on every node.

    Attributes:
        resource: The resource name.
        percent: A percentage of the node's allocatable amount.
        amount: A fixed amount, used if `percent` is None.
    """

    resource: str
    percent: float | None = None
    amount: Quantity | None = None

    def __str__(self) -> str:
        return f"{self.resource}={self.amount if self.percent is None else f'{self.percent:g}%'}"


def parse_headroom(headroom_text: str) -> Headroom:
    """Parse `cpu=10%` or `memory=2Gi`.

    Raises:
        UsageError: The text is malformed.
    """
    resource, equals_sign, amount_text = headroom_text.partition("=")
    if resource and _PERCENTAGE.fullmatch(amount_text) and float(amount_text[:-1]) <= 100:
        return Headroom(resource, percent=float(amount_text[:-1]))
    try:
        if resource and equals_sign and not amount_text.endswith("%") and parse_quantity(amount_text).nano >= 0:
            return Headroom(resource, amount=parse_quantity(amount_text))
    except QuantityError:
        pass
    raise UsageError(
        f"invalid headroom {headroom_text!r}", hint="Use a percentage or a quantity, such as cpu=10% or memory=2Gi."
    )


def check_resources(headroom: Sequence[Headroom], nodes: Sequence[Node]) -> None:
    """Reject headroom that would silently have no effect.

    Raises:
        UsageError: There are nodes, but none has the resource.
    """
    known_resources = sorted({resource_name for node in nodes for resource_name in allocatable_of(node)})
    for reservation in headroom:
        if nodes and reservation.resource not in known_resources:
            raise UsageError(
                f"headroom {reservation}: no node has any {reservation.resource}",
                hint=_unknown_resource_hint(reservation, known_resources),
            )


def _unknown_resource_hint(reservation: Headroom, known_resources: Sequence[str]) -> str:
    close_matches = [
        resource_name for resource_name in known_resources if reservation.resource in resource_name
    ] or get_close_matches(reservation.resource, known_resources)
    did_you_mean = f"Did you mean {' or '.join(close_matches)}? " if close_matches else ""
    return f"{did_you_mean}The nodes have {', '.join(known_resources)}."


class ReserveHeadroom(Assumption):
    """Subtract headroom from every node's allocatable resources."""

    def __init__(self, headroom: Sequence[Headroom]) -> None:
        self.headroom = headroom

    def apply(self, api_state: ApiState) -> None:
        """See `Change.apply`."""
        if self.headroom:
            api_state.real_node_statuses = {node.name: node.status for node in api_state.all(Node)}
            reserve_headroom(api_state, self.headroom)

    def lift(self, api_state: ApiState) -> None:
        """Restore the nodes, or else a copy of one would lose its headroom twice."""
        for name, status in api_state.real_node_statuses.items():
            if (node := api_state.find(Node, name)) is not None:
                api_state.put(replace(node, status=status))


def reserve_headroom(api_state: ApiState, headroom: Sequence[Headroom]) -> None:
    """Subtract the headroom from every node's allocatable resources."""
    for node in api_state.all(Node) if headroom else ():
        api_state.put(without_headroom(node, headroom))


def without_headroom(node: Node, headroom: Sequence[Headroom]) -> Node:
    """Subtract the headroom from one node's allocatable resources."""
    allocatable = dict(allocatable_of(node))
    for reservation in headroom:
        if (resource := reservation.resource) not in allocatable:
            continue
        allocatable_amount = to_resource_units(resource, parse_quantity(allocatable[resource]))
        if reservation.percent is not None:
            remaining_amount = allocatable_amount * (100 - Fraction(str(reservation.percent))) // 100
        else:
            assert reservation.amount is not None
            remaining_amount = max(allocatable_amount - to_resource_units(resource, reservation.amount), 0)
        allocatable[resource] = f"{remaining_amount}m" if resource == "cpu" else remaining_amount
    return replace(node, status=replace(node.status, allocatable=allocatable))
