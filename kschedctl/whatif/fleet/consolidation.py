"""Find nodes to remove, and an order in which all their pods can be rescheduled.

The search starts from a lower bound, empties nodes in forks, and verifies the result with a full drain.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.admission.defaults import default_node
from kschedctl.objects.node import Node
from kschedctl.observer import SILENT, Observer
from kschedctl.scheduling.options import SchedulingOptions
from kschedctl.simulation.controllers.node_drainer import Drained
from kschedctl.simulation.scheduler.loop import Inspect
from kschedctl.simulation.session import Session
from kschedctl.simulation.task import Task
from kschedctl.simulation.world import World
from kschedctl.whatif.capacity.headroom import Headroom
from kschedctl.whatif.changes.changes import RemoveNode
from kschedctl.whatif.changes.targets import find_nodes
from kschedctl.whatif.changes.utilization import Utilization
from kschedctl.whatif.disruption.drain import DrainPlan, drain
from kschedctl.whatif.disruption.survival import FatalFailure, Survival
from kschedctl.whatif.fleet.catalogue import Shape
from kschedctl.whatif.fleet.fixed_nodes import Held, fixed_nodes
from kschedctl.whatif.fleet.models import ShapesOfNodes
from kschedctl.whatif.fleet.removal_search import RemovalSearch
from kschedctl.whatif.fleet.wish import KeepFree
from kschedctl.whatif.simulate import Plan, SimulationResult, changed_world, settled_session, simulate, start

MOST_WALKS: Final = 40
"""The default number of removal orders to try."""


class ConsolidationWish(Struct, frozen=True):
    """The requirements for a smaller cluster.

    Attributes:
        plan: Manifests and changes to apply first.
        headroom: Resources to keep free on every node.
        shapes: The node types that give nodes their prices. If empty, every node costs 1.
        keep: Nodes that must stay, by name or label selector.
        survival: The failures that the remaining cluster must survive.
        most_walks: The maximum number of removal orders to try.
    """

    plan: Plan
    headroom: Sequence[Headroom] = ()
    shapes: Sequence[Shape] = ()
    keep: Sequence[str] = ()
    survival: Survival = Survival()
    most_walks: int = MOST_WALKS

    @property
    def whole_plan(self) -> Plan:
        """The plan, followed by subtracting the headroom from every node."""
        kept = [KeepFree(self.headroom)] if self.headroom else []
        return replace(self.plan, changes=(*self.plan.changes, *kept))


class Removal(Struct, frozen=True):
    """A node to remove.

    Attributes:
        node: The node.
        round: Its round, starting at 1. A round's nodes are cordoned together, after the previous round ends.
        shape: Its node type, or None without a catalogue.
        price: Its price, or 1 if there are no prices.
        pods: Its pods when it is drained, sorted by namespace and name.
    """

    node: Node
    round: int
    shape: Shape | None
    price: float
    pods: Sequence[Drained]

    @property
    def moved(self) -> list[Drained]:
        """The evicted pods."""
        return [drained for drained in self.pods if drained.wave]


class ShrunkCluster(Struct, frozen=True):
    """The result of a consolidation.

    Attributes:
        removed: The nodes to remove, in order.
        held: Why each remaining node stays.
        cost: The cost of all priced nodes before the removals.
        bound: A lower bound on the remaining cost, or None if the relaxation has no solution.
        found: The simulation with all nodes.
        drains: The simulated drain that verifies each round.
        lacking: New or replacement pods that are unschedulable even with all nodes. If any, no node is
            removed.
        failed: A failure that is not survived even with all nodes. If set, no node is removed.
        session: The cluster after the removals.
        before: The utilization as loaded.
        after: The utilization after the removals.
        walks: The number of removal orders tried.
        all_tried: Whether the search finished within its limit.
    """

    removed: Sequence[Removal]
    held: Mapping[str, Held]
    cost: float
    bound: float | None
    found: SimulationResult
    drains: Sequence[DrainPlan]
    lacking: Sequence[Task]
    failed: FatalFailure | None
    session: Session
    before: Utilization
    after: Utilization
    walks: int
    all_tried: bool

    @property
    def saved(self) -> float:
        """The total price of the removed nodes."""
        return sum(removal.price for removal in self.removed)


def consolidate(
    loaded: Session,
    options: SchedulingOptions,
    wish: ConsolidationWish,
    inspect: Inspect | None = None,
    observer: Observer = SILENT,
) -> ShrunkCluster:
    """Search for the removable nodes that save the most.

    Args:
        loaded: The cluster. It is not modified.
        options: The scheduler options.
        wish: The requirements.
        inspect: Called with the decisions for unschedulable pods.
        observer: Receives progress updates.

    Raises:
        UsageError: HiGHS is not installed, or the target of a change was not found.
        InputError: An object is invalid.
    """
    inspector = None if inspect is None else lambda _: inspect
    result = simulate(loaded, options, wish.whole_plan, inspector=inspector)
    world, session = changed_world(loaded.objects, wish.plan), settled_session(result)
    nodes = {node.name: node for node in world.nodes}  # before headroom is subtracted
    shapes = dict(zip(nodes, map(ShapesOfNodes(wish.shapes, world).of, nodes.values()), strict=True))
    prices = {name: shape.price if shape else float(not wish.shapes) for name, shape in shapes.items()}
    unpriced = {name for name, shape in shapes.items() if wish.shapes and shape is None}
    stranded, failure = result.simulator.stranded, next(wish.survival.failures(result.simulator), None)
    held, drains, removed = dict[str, Held](), list[DrainPlan](), list[Removal]()
    bound, walks, all_tried = None, 0, True
    while not (stranded or failure):
        simulator = start(session, options, Plan(), pending=False)
        kept = {node.name for target in wish.keep for node in find_nodes(world, target)}
        held = fixed_nodes(simulator.world, kept, unpriced)
        left = prices.keys() & session.cluster.nodes.names
        candidates = {name: prices[name] for name in sorted(left - held.keys())}
        search = RemovalSearch(simulator, candidates, wish.survival, walks, wish.most_walks, observer)
        if not drains and search.least is not None:
            bound = search.least.cost + sum(prices.get(name, 0) for name in held)
        removable, stuck = {name: list[Drained]() for name in search.nodes()}, set[str]()
        while removable:
            drained = drain(session, options, list(removable), one_by_one=True)
            if (name := _first_stuck(drained, wish.survival)) is None:
                break
            stuck.add(name)
            del removable[name]
        walks, all_tried = search.walks, all_tried and search.may_go_on
        if not removable:
            held |= search.why_not(stuck, inspect)
            break
        drains.append(drained)
        for pod in drained.pods:
            removable[pod.node].append(pod)
        for name, pods in removable.items():
            removed.append(Removal(nodes[name], len(drains), shapes[name], prices[name], pods))
        session = settled_session(drained)
    return ShrunkCluster(
        removed=removed,
        held=held,
        cost=sum(prices.values()),
        bound=bound,
        found=result,
        drains=drains,
        lacking=stranded,
        failed=failure,
        session=session,
        before=result.before,
        after=_real_utilization(session, world),
        walks=walks,
        all_tried=all_tried,
    )


def _first_stuck(drained: DrainPlan, survival: Survival) -> str | None:
    """Return the first node whose drain fails. If none does, delete the nodes and check that failures are survived."""
    stuck = {pod.node for pod in (*drained.unmanaged, *drained.held)} | {
        t.running_on for t in drained.returning
    }
    for name, left in zip(drained.nodes, drained.left, strict=True):
        if left or name in stuck:
            return name
    for name in drained.nodes:
        RemoveNode(name).apply(drained.world)
    return (
        drained.nodes[-1]
        if not drained.possible or next(survival.failures(drained.simulator), None)
        else None
    )


def _real_utilization(session: Session, world: World) -> Utilization:
    """Return the utilization relative to the nodes' real allocatable resources, ignoring headroom."""
    cluster = session.cluster
    with cluster.fork():
        cluster.patch_nodes([default_node(node) for node in world.nodes if node.name in cluster.nodes.row_of])
        return Utilization.of(cluster)
