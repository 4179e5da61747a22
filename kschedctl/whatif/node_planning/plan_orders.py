"""The orders of events in which a plan that drains nodes is verified, for `--shrink` and `--replace-pool` alike.

In each order, the drains are simulated, and then every required loss and every restart that no proof covers. A plan
that must survive a loss gets all orders, whatever they cost.
"""

from __future__ import annotations

from typing import Final

from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.cuts import Cut, OrderBudget
from kschedctl.whatif.orders import can_repeat
from kschedctl.whatif.risks.new_risks import RestartCheck
from kschedctl.whatif.simulate import SimulationResult

_ORDERS: Final = 12
_CYCLES_PER_RESTART: Final = 4
_LATER_ROLLOUTS: Final = 300
"""How many rollouts move pods before the restarts are tried, over all orders."""


class PlanOrders:
    """The orders other than that of the input, whose result is `first`.

    Attributes:
        all: Those for a plan that must survive a loss.
        affordable: Those for any other plan.
        cuts: What `affordable` leaves out.
    """

    def __init__(
        self, subject: str, first: SimulationResult, options: SchedulingOptions, restarts: RestartCheck
    ) -> None:
        self._restarts = restarts
        session = first.base_session
        count = (options.orders or _ORDERS) if can_repeat(session, options, first.spec) else 1
        self.all = [EventOrder(abs(options.seed) + number) for number in range(1, count)]
        budget = OrderBudget(options.orders)
        size = max(len(restarts.workloads), len(session.loaded_pods) // 10, 1)
        cycles = len(first.tasks) + size * _CYCLES_PER_RESTART
        self.affordable = self.all[: budget.take(subject, count, cycles, is_roomy=first.is_roomy) - 1]
        self.cuts: tuple[Cut, ...] = budget.cuts
        self._with_rollouts = self.all[: _LATER_ROLLOUTS // size]

    def let_time_pass(self, moved: Simulator, order: EventOrder) -> None:
        """Roll out all Deployments. Among few workloads, each rollout shifts the gaps that a surge pod needs."""
        if order in self._with_rollouts:
            self._restarts.roll_out_all(moved, order)
