"""Search for one change with which a question passes in every order of events."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.advice.best_effort import candidate_errors
from kschedctl.autoscaling.settings import AutoscalingSettings
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import format_names, plural
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.storage import StorageClass
from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.session import Session
from kschedctl.whatif.changes.changes import AddNode
from kschedctl.whatif.changes.utilization import ZONE_KEYS
from kschedctl.whatif.orders import OrderComparison, attempts
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.whatif.scale_up.pool_limits import RaisedLimit, raise_limits, with_limits
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec, build_api_state

_MAX_COPIES: Final = 3


class _Candidate(Struct, frozen=True):
    text: str
    session: Session
    spec: SimulationSpec


def fix_for_all_orders(
    comparison: OrderComparison, session: Session, options: SchedulingOptions, spec: SimulationSpec
) -> str:
    """Return a change that passes in all the orders that were compared, or nothing if none was found."""
    if (failure := comparison.failure.result) is None or not (comparison.spare_runs and options.fixes):
        return ""
    # A change that is not enough shows that soonest in an order that failed without it.
    orders = list(dict.fromkeys([*comparison.failed_orders, *comparison.orders]))
    runs = 0
    for generator in (_waiting_storage_classes, _higher_pool_limits, _more_nodes):
        with candidate_errors():
            for candidate in generator(comparison, failure, session, options, spec):
                for attempt in attempts(comparison.question, candidate.session, options, candidate.spec, orders):
                    runs += 1
                    if attempt.problem:
                        break
                else:
                    return candidate.text
                if runs >= comparison.spare_runs:
                    return ""
    return ""


def _waiting_storage_classes(
    _: OrderComparison, failure: SimulationResult, session: Session, __: SchedulingOptions, spec: SimulationSpec
) -> Iterator[_Candidate]:
    names = list(failure.api_state.immediate_volumes.open_classes)
    storage_classes = [
        replace(storage_class, volume_binding_mode="WaitForFirstConsumer")
        for name in names
        if (storage_class := failure.api_state.find(StorageClass, name))
    ]
    if storage_classes:
        others = [obj for obj in spec.manifests if not (isinstance(obj, StorageClass) and obj.name in names)]
        yield _Candidate(
            f"replace StorageClass {format_names(names)} with one that has volumeBindingMode: WaitForFirstConsumer",
            session,
            replace(spec, manifests=[*storage_classes, *others]),
        )


def _higher_pool_limits(
    comparison: OrderComparison,
    failure: SimulationResult,
    session: Session,
    options: SchedulingOptions,
    spec: SimulationSpec,
) -> Iterator[_Candidate]:
    """Raise each limit as far as the most demanding of the failing orders needs."""
    if not any(reason.limits for tracked_pod in failure.unscheduled for reason in tracked_pod.no_scale_up_reasons):
        return

    def rerun(order: EventOrder, settings: AutoscalingSettings) -> ScaleUpOutcome:
        (attempt,) = attempts(comparison.question, session.with_autoscaling(settings), options, spec, [order])
        return ScaleUpOutcome.from_simulation(attempt.result or failure)

    needed_limits: list[RaisedLimit] = []
    for order in comparison.failed_orders:
        rerun_order = partial(rerun, order)
        if raised := raise_limits(session.autoscaling, rerun_order(session.autoscaling), rerun_order):
            needed_limits += raised[0]
    needed_limits.sort(key=lambda limit: (limit.pool, limit.limit.resource, parse_quantity(limit.new_value).nano))
    if limits := list({(limit.pool, limit.limit.resource): limit for limit in needed_limits}.values()):
        yield _Candidate(
            f"raise {' and '.join(limit.description for limit in limits)}",
            session.with_autoscaling(with_limits(session.autoscaling, limits)),
            spec,
        )


def _more_nodes(
    comparison: OrderComparison,
    failure: SimulationResult,
    session: Session,
    _: SchedulingOptions,
    spec: SimulationSpec,
) -> Iterator[_Candidate]:
    """Copy a node that the failing pods use when they do fit, or one in each zone, as spread constraints need."""
    workloads, success = {tracked_pod.workload for tracked_pod in failure.unscheduled}, comparison.success
    # Only a node that exists before any autoscaler acts can be copied.
    copyable = {node.name for node in build_api_state(session.objects, spec, session=session).nodes}
    node_by_zone: dict[str | None, str] = {}
    for tracked_pod in sorted(success.tasks, key=lambda tracked_pod: tracked_pod.workload not in workloads):
        if (node := success.api_state.find(Node, tracked_pod.node or "")) and node.name in copyable:
            node_by_zone.setdefault(node.metadata.first_label(ZONE_KEYS), node.name)
    if not (workloads and (nodes := list(node_by_zone.values()))):
        return
    # A node may be one that a change adds, such as those of a plan.
    position = max((i + 1 for i, change in enumerate(spec.changes) if isinstance(change, AddNode)), default=0)
    additions = {(count, tuple(names)) for names in (nodes[:1], nodes) for count in range(1, _MAX_COPIES + 1)}
    for count, names in sorted(additions, key=lambda addition: (addition[0] * len(addition[1]), len(addition[1]))):
        changes = [*spec.changes[:position], *(AddNode(count, name) for name in names), *spec.changes[position:]]
        like_text = names[0] if len(names) == 1 else f"each of {format_names(names, len(names))}"
        yield _Candidate(f"add {plural(count, 'node')} like {like_text}", session, replace(spec, changes=changes))
