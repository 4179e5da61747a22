"""Keep resources free on every node."""

from __future__ import annotations

import re
from collections.abc import Sequence
from difflib import get_close_matches
from fractions import Fraction

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.errors import UsageError
from kschedctl.objects.meta import ResourceList
from kschedctl.objects.node import Node
from kschedctl.objects.quantity import Quantity, QuantityError, parse
from kschedctl.simulation.world import World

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


def parse_headroom(text: str) -> Headroom:
    """Parse `cpu=10%` or `memory=2Gi`.

    Raises:
        UsageError: The text is malformed.
    """
    resource, equals, amount = text.partition("=")
    if resource and _PERCENTAGE.fullmatch(amount) and float(amount[:-1]) <= 100:
        return Headroom(resource, percent=float(amount[:-1]))
    try:
        if resource and equals and not amount.endswith("%") and parse(amount).nano >= 0:
            return Headroom(resource, amount=parse(amount))
    except QuantityError:
        pass
    raise UsageError(
        f"invalid headroom {text!r}", hint="Use a percentage or a quantity, such as cpu=10% or memory=2Gi."
    )


def check_resources(headroom: Sequence[Headroom], nodes: Sequence[Node]) -> None:
    """Reject headroom that would silently have no effect.

    Raises:
        UsageError: There are nodes, but none has the resource.
    """
    known = sorted({name for node in nodes for name in _allocatable(node)})
    for kept in headroom:
        if nodes and kept.resource not in known:
            raise UsageError(f"headroom {kept}: no node has any {kept.resource}", hint=_hint(kept, known))


def _hint(kept: Headroom, known: Sequence[str]) -> str:
    meant = [name for name in known if kept.resource in name] or get_close_matches(kept.resource, known)
    question = f"Did you mean {' or '.join(meant)}? " if meant else ""
    return f"{question}The nodes have {', '.join(known)}."


def keep_free(world: World, headroom: Sequence[Headroom]) -> None:
    """Subtract the headroom from every node's allocatable resources."""
    for node in world.all(Node) if headroom else ():
        world.put(without_headroom(node, headroom))


def without_headroom(node: Node, headroom: Sequence[Headroom]) -> Node:
    """Subtract the headroom from one node's allocatable resources."""
    allocatable = dict(_allocatable(node))
    for kept in (kept for kept in headroom if kept.resource in allocatable):
        units = Quantity.milli_value if kept.resource == "cpu" else Quantity.value
        total = units(parse(allocatable[kept.resource]))
        if kept.percent is not None:
            left = total * (100 - Fraction(str(kept.percent))) // 100
        else:
            assert kept.amount is not None
            left = max(total - units(kept.amount), 0)
        allocatable[kept.resource] = f"{left}m" if kept.resource == "cpu" else left
    return replace(node, status=replace(node.status, allocatable=allocatable))


def _allocatable(node: Node) -> ResourceList:
    return node.status.allocatable or node.status.capacity
