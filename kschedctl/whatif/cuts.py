"""Work that a question asks for, and that one of our own limits leaves out.

A limit needs no `Cut` if a proof covers the rest, or if the rest could not turn a yes into a no. Any other returns one
with its result, and the check `not-fully-checked` then makes a pass uncertain.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.nodes.node_pools import pool_or_instance_type

MAX_REPEATED_CYCLES: Final = 20_000
"""What other orders of events may cost. Work is counted and not timed, so that every machine gives the same result."""
_CYCLES_FOR_DETAIL: Final = 3000
"""What orders may cost that cannot change a verdict. They are counted apart, so that they never cause a `Cut`."""
_MAX_CYCLES_OF_CHEAP_TRIAL: Final = 200
_ORDERS_IF_CUT: Final = 3
_ROOMY_SHARE: Final = 0.75


class Cut(Struct, frozen=True):
    """What a limit has left out.

    Attributes:
        text: A clause that says so, as in "the drain was simulated in only 3 of 10 orders of events".
        option: The option, with its value, that lifts the limit.
        workloads: The workloads that it concerns. Empty if it concerns the whole result.
    """

    text: str
    option: str
    workloads: tuple[WorkloadKey, ...] = ()


class OrderBudget:
    """Decides how many orders of events the simulations of one question get, and records any reduction.

    Args:
        asked: The user's `--orders`, which is never reduced.
        is_empty: Whether to repeat only what a roomy cluster gets at any cost.
        is_binding: If False, it only decides whether a proof replaces the orders, and reduces none.

    Attributes:
        cuts: The first reduction, if any. The result is then uncertain, so later simulations get only one order.
        cycles_for_detail: What is left for repeating cheap trials, whether or not the verdict needs that.
    """

    def __init__(self, asked: int | None, *, is_empty: bool = False, is_binding: bool = True) -> None:
        self.asked = asked
        self._is_binding = is_binding
        self.cuts: tuple[Cut, ...] = ()
        self.cycles_for_detail = _CYCLES_FOR_DETAIL
        self._spare_cycles = 0 if is_empty else MAX_REPEATED_CYCLES
        self._orders_if_cut = 1 if is_empty else _ORDERS_IF_CUT

    def affords_detail(self, cycles: int = 0) -> bool:
        """Return whether a trial of some scheduling cycles can be repeated, even if the verdict does not need it."""
        return bool(self.asked) or (self.cycles_for_detail > 0 and cycles <= _MAX_CYCLES_OF_CHEAP_TRIAL)

    def affords(self, orders: int, cycles: int) -> bool:
        """Return whether it covers some orders of a simulation that takes `cycles` scheduling cycles."""
        return bool(self.asked) or (orders - 1) * cycles <= self._spare_cycles

    def take(self, subject: str, default: int, cycles: int, *, is_roomy: bool, if_cut: int | None = None) -> int:
        """Return the number of orders for a simulation, including the first.

        A roomy cluster gets them all at any cost, because nothing in its input would justify an unknown.
        """
        if self.cuts:
            return 1
        if is_roomy or not self._is_binding:
            return self.asked or default
        if self.affords(default, cycles):
            self._spare_cycles -= (default - 1) * cycles
            return self.asked or default
        count = min(if_cut or self._orders_if_cut, default)
        if count < default:
            self.cuts = (fewer_orders(subject, count, default),)
        return count


def fewer_orders(subject: str, count: int, default: int) -> Cut:
    """Say that a simulation, such as "the drain", got only `count` orders."""
    return Cut(f"{subject} was simulated in only {count} of {default} orders of events", f"--orders {default}")


def has_roomy_pools(cluster: ClusterState, hosts: Iterable[str | None]) -> bool:
    """Return whether the pools of some nodes, taken together, have much of every resource free. That is no proof."""
    nodes = cluster.nodes
    pools = {pool_or_instance_type(nodes.objects[nodes.row_of[name]]) for name in set(hosts) if name in nodes.row_of}
    rows = [
        row
        for row, node in enumerate(nodes.objects)
        if cluster.present.mask[row] and not node.spec.unschedulable and pool_or_instance_type(node) in pools
    ]
    amounts = (cluster.usage.requested, nodes.allocatable), (cluster.usage.pod_count, nodes.allowed_pods)
    return all(
        (used[rows].sum(axis=0, dtype=float) <= _ROOMY_SHARE * total[rows].sum(axis=0, dtype=float)).all()
        for used, total in amounts
    )
