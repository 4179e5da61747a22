"""Fill a cluster with copies of pods to find its remaining capacity and what limits it."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.admission.invalid import Invalid
from kschedctl.errors import UsageError
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.observer import SILENT, Observer
from kschedctl.scheduling.options import SchedulingOptions
from kschedctl.simulation.apply import apply_without_pods, release
from kschedctl.simulation.bulk.filling import Filling, Supply, fill
from kschedctl.simulation.bulk.pod_limit import pods_for_all
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.pod_groups import is_scheduled_with_others
from kschedctl.simulation.quota import ExceededLimit
from kschedctl.simulation.scheduler.loop import Inspect
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.task import Task
from kschedctl.simulation.world import World
from kschedctl.whatif.capacity.growth import ClusterGrowth
from kschedctl.whatif.capacity.headroom import Headroom, keep_free, without_headroom
from kschedctl.whatif.capacity.node_count import fewest_nodes
from kschedctl.whatif.changes.changes import AddNode, Change
from kschedctl.whatif.changes.replicas import WantedPods, has_claims_of_its_own, more_pods
from kschedctl.whatif.changes.utilization import Utilization
from kschedctl.whatif.simulate import Plan, SimulationResult
from kschedctl.workloads import WorkloadKey, key_of
from kschedctl.workloads.limits import SUPPORTED_PODS

MOST_SETS: Final = 100_000
"""The default limit for counting."""

_FIRST_BATCH = 128


class FillingQuestion(Struct, frozen=True):
    """What to fill a cluster with.

    Attributes:
        wanted: The pods that make up one set. Each set gets its own copy of any PodGroup.
        limit: The maximum number of sets to count.
        past_room: Keep counting beyond the nodes' allocatable pods, which a profile without NodeResourcesFit
            allows, and beyond the number of pods that Kubernetes supports.
        headroom: Resources to keep free on every node.
        place_pending: Schedule the cluster's pending pods first.
        changes: Changes to apply first, in order.
        companions: The other objects of the manifests. Their DaemonSet pods are scheduled first.
        target: The number of sets beyond which autoscalers add no nodes.
    """

    wanted: Sequence[WantedPods]
    limit: int = MOST_SETS
    past_room: bool = True
    headroom: Sequence[Headroom] = ()
    place_pending: bool = False
    changes: Sequence[Change] = ()
    companions: Sequence[TopLevel] = ()
    target: int | None = None


class CapacityResult(Struct, frozen=True):
    """The result of a capacity count.

    Attributes:
        filling: The sets that fit.
        limit: The limit that applied to the count.
        session: The filled cluster.
        before: The utilization after the changes, before filling.
        after: The utilization after filling.
        pending: The number of already pending pods that were ignored.
        daemons: For each DaemonSet in the manifests, its scheduled and total pod counts.
    """

    filling: Filling
    limit: int
    session: Session
    before: Utilization
    after: Utilization
    pending: int
    daemons: Mapping[WorkloadKey, tuple[int, int]]
    world: World | None = None
    """The API objects after the changes, without the counted pods."""
    no_node: Sequence[Task] = ()
    """The next pod, if no autoscaler adds a node for it."""
    exceeded: Sequence[ExceededLimit] = ()
    """The quota limits that are too low for the target, or for one set if there is no target."""


class MissingNodes(Struct, frozen=True):
    """How many more nodes a target needs.

    Attributes:
        nodes: A count that is enough while one fewer is not, or None if the search found none.
        tried: The largest count tried.
        full: The result for that count, if `nodes` is None.
    """

    nodes: int | None
    tried: int
    full: CapacityResult | None = None


class RepeatedFilling:
    """Fills fresh copies of a cluster, with preemption disabled.

    Args:
        loaded: The cluster. It is not modified.
        options: The scheduler options.
        inspector: Creates the callback that inspects the first unschedulable pod.
    """

    def __init__(
        self,
        loaded: Session,
        options: SchedulingOptions,
        inspector: Callable[[Session], Inspect] | None = None,
    ) -> None:
        self._loaded = loaded
        self._options = replace(options, preemption=False)
        self._inspector = inspector

    def capacity(
        self, question: FillingQuestion, on_settled: Callable[[SimulationResult], None] | None = None
    ) -> CapacityResult:
        """Count the sets that fit. `on_settled` receives the cluster after the changes, before it is filled.

        Raises:
            UsageError: The target of a change was not found, or a pod is invalid or cannot be replicated.
        """
        batch = min(_FIRST_BATCH, question.limit)
        while (result := self._fill(question, batch, on_settled)).filling.exhausted:
            batch, on_settled = min(batch * 4, question.limit), None
        return result

    def missing_nodes(
        self,
        question: FillingQuestion,
        target: int,
        shapes: Sequence[AddNode],
        now: int = 0,
        observer: Observer = SILENT,
    ) -> MissingNodes:
        """Find how many nodes to add so that `target` sets fit.

        The node types in `shapes` are added in rotation. `now` is the number of sets that fit without new
        nodes.
        """
        times, last = 0, None

        def sets_with(count: int) -> int:
            nonlocal times, last
            observer.progress("clusters filled", times, None)
            last = None  # free it first, or two filled clusters would be in memory
            added = [
                dataclasses.replace(shape, count=shape.count * len(range(index, count, len(shapes))))
                for index, shape in enumerate(shapes[:count])
            ]
            last = self.capacity(replace(question, limit=target, changes=(*question.changes, *added)))
            times += 1
            return last.filling.sets

        found = fewest_nodes(sets_with, target, now, len(shapes))
        return MissingNodes(found.nodes, found.tried, last if found.nodes is None else None)

    def _fill(
        self, question: FillingQuestion, batch: int, on_settled: Callable[[SimulationResult], None] | None
    ) -> CapacityResult:
        world = World(self._loaded.objects)
        for obj in question.companions:
            if isinstance(obj, DaemonSet):
                release(world, obj, RolloutMode.RECREATE)
            else:
                apply_without_pods(world, obj)
        for change in question.changes:
            change.apply(world)
        keep_free(world, question.headroom)
        simulator = Simulator.start(world, self._loaded, self._options, pending=question.place_pending)
        session = simulator.session
        left_out = 0 if question.place_pending else sum(not r.pod.is_terminating for r in session.pending())
        simulator.settle()
        if on_settled is not None:
            on_settled(SimulationResult(simulator, Plan(changes=question.changes), self._loaded))
        for new in world.scale_up.nodes if question.headroom else ():
            world.put(without_headroom(new.node, question.headroom))
        sources = [more_pods(world, ask, 1) for ask in question.wanted]
        own_claims = list(map(has_claims_of_its_own, (pods[0] for pods in sources), question.wanted))
        for i, ask in enumerate(question.wanted):
            if own_claims[i]:
                sources[i] = more_pods(world, ask, batch * ask.share)
        simulator.sync()
        before = Utilization.of(session.cluster)
        supplies = [
            _supply(session, ask, pods, own)
            for ask, pods, own in zip(question.wanted, sources, own_claims, strict=True)
        ]
        inspect = self._inspector(session) if self._inspector else None
        grows = session.autoscaling.enabled and session.has_autoscaler
        growth = ClusterGrowth(world, session, supplies, question.headroom, question.target)
        limit = question.limit if question.past_room or grows else _max_sets(session, question)
        sets = question.target or 1
        exceeded = session.quotas.exceeded([(s.model or s.records[0].pod, s.share * sets) for s in supplies])
        filling = fill(session, supplies, limit, inspect, growth.grow if grows else None)
        if grows and filling.blocking is None:
            limit = filling.sets
        first = {key_of(obj): (0, 0) for obj in question.companions if isinstance(obj, DaemonSet)}
        for task in simulator.tasks:
            if task.workload in first:
                placed, total = first[task.workload]
                first[task.workload] = placed + task.placed, total + 1
        after = Utilization.of(session.cluster)
        return CapacityResult(
            filling, limit, session, before, after, left_out, first, world, growth.blocked, exceeded
        )


def _max_sets(session: Session, question: FillingQuestion) -> int:
    """Cap the limit at one set beyond the nodes' allocatable pods, and at what Kubernetes supports."""
    pods_per_set = sum(ask.share for ask in question.wanted)
    pods = min(pods_for_all(session.cluster.nodes.objects) + pods_per_set, SUPPORTED_PODS)
    return max(min(question.limit, pods // pods_per_set), 1)


def _supply(session: Session, ask: WantedPods, pods: Sequence[Pod], own_claims: bool) -> Supply:
    admitted = []
    for pod in pods:
        one = session.admit(pod, existing=ask.running)
        if isinstance(one, Invalid):
            raise UsageError(f"the API server would reject {ask.key}: {one}", hint=one.hint)
        admitted.append(one)
    if session.runs_on_fargate(admitted[0]):
        raise UsageError(f"cannot count replicas of {ask.key}: Fargate starts a node for each pod")
    in_groups = is_scheduled_with_others(session, pods[0])
    if not own_claims:
        return Supply(ask.share, in_groups, model=admitted[0])
    if in_groups:
        from kschedctl.simulation.bulk.groups import in_group_of_set

        admitted = [in_group_of_set(session, one, i // ask.share) for i, one in enumerate(admitted)]
    return Supply(ask.share, in_groups, records=[session.cluster.add_pod(one) for one in admitted])
