"""Divide the nodes of a plan into those that today's cluster needs and those that the change does, with reasons."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace as replace_change
from typing import Literal

from msgspec.structs import replace

from kschedctl.diagnosis.causes.base import named
from kschedctl.errors import UsageError
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation
from kschedctl.reports.plan.needs import NeedReason, PoolNeed
from kschedctl.whatif.node_planning.cheapest_mix import find_cheapest_mix
from kschedctl.whatif.node_planning.plan_reasons import Lack, PlanReasons, Purchase
from kschedctl.whatif.node_planning.requirements import NodePlanResult, PlanRequirements
from kschedctl.whatif.simulate import SimulationSpec


class PlanNeeds:
    """The nodes of a plan. It `is_today_covered` if an earlier plan has added what today's cluster needs.

    Attributes:
        additions: The changes that add them.
    """

    def __init__(
        self,
        prepared: PreparedSimulation,
        requirements: PlanRequirements,
        node_plan: NodePlanResult,
        *,
        is_today_covered: bool,
    ) -> None:
        self._prepared = prepared
        self._requirements = requirements
        self._plan = node_plan
        self._is_today_covered = is_today_covered
        node_types = requirements.node_types
        self.additions = [
            replace_change(node_types[column.node_type_index].add_nodes_change(column.zone, count), first=True)
            for column, count in zip(node_plan.columns, node_plan.mix, strict=True)
            if count
        ]

    def by_pool(self) -> list[PoolNeed]:
        """Return today's needs and then the change's, the dearest first. Empty unless the plan works."""
        if not (self.additions and self._plan.meets_requirements):
            return []
        planned = PlanReasons(self._plan, self._requirements.node_types)
        spec = self._requirements.spec
        is_about_today = not (spec.manifests or spec.changes or self._is_today_covered)
        needs = _needs(planned, planned if is_about_today else self._without_change())
        return sorted(needs, key=lambda need: (need.needed_for != "today", -need.cost, need.pool, need.node_type))

    def _without_change(self) -> PlanReasons | None:
        """Search for the nodes that the same requirements take today, if they can take any."""
        requirements = self._requirements
        session = self._prepared.cluster.session
        has_waiting_pods = any(pod.was_pending for pod in self._plan.unscheduled_without_new_nodes)
        if self._is_today_covered or not (requirements.must_survive or has_waiting_pods):
            return None
        spec = SimulationSpec(
            ignore_pending=requirements.spec.ignore_pending, measures_slack=requirements.spec.measures_slack
        )
        unchanged = replace(requirements, spec=spec, first_results=[], max_cost=None)
        with suppress(UsageError):  # a type copies a node that only the change adds, or the trials run out
            today = find_cheapest_mix(session, self._prepared.scheduling, unchanged)
            if today.meets_requirements:
                return PlanReasons(today, requirements.node_types)
        return None


def _needs(planned: PlanReasons, today: PlanReasons | None) -> Iterator[PoolNeed]:
    present = {(purchase.pool, purchase.node_type): purchase for purchase in today.purchases} if today else {}
    for purchase in planned.purchases:
        today_count = 0
        if today and (own := present.get((purchase.pool, purchase.node_type))):
            today_count = min(own.count, purchase.count)
            yield _need("today", purchase, today_count, today.lack(own))
        if further_count := purchase.count - today_count:
            yield _need("change", purchase, further_count, planned.lack(purchase, beyond=today_count))


def _need(needed_for: Literal["today", "change"], purchase: Purchase, count: int, lack: Lack | None) -> PoolNeed:
    """Describe `count` of the nodes of a purchase."""
    return PoolNeed(
        needed_for=needed_for,
        pool=purchase.pool,
        node_type=purchase.node_type,
        count=count,
        cost=round(purchase.cost / purchase.count * count, 6),
        reason=_reason(lack),
    )


def _reason(lack: Lack | None) -> NeedReason | None:
    if lack is None:
        return None
    return NeedReason(
        workload=named(lack.workload),
        resource=lack.resource,
        zone=lack.zone,
        failed=list(lack.failed),
        certain=lack.is_certain,
    )
