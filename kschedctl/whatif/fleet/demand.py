"""Convert pod requests and node types into the input of the lower-bound solver."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Sequence

import numpy as np
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.admission.invalid import Invalid
from kschedctl.autoscaling.instance_types.labels import ClusterLabels, zone_of
from kschedctl.cluster.pods import PodRecord
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.scheduling.options import SchedulingOptions
from kschedctl.simulation.new_pods import NewPods
from kschedctl.simulation.session import Session, placed_anew
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.store import pod_key
from kschedctl.simulation.task import PodOrigin, Task
from kschedctl.simulation.world import World
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.fleet.catalogue import Shape
from kschedctl.whatif.fleet.forecast import Forecast, Preferences, QueuedPods
from kschedctl.whatif.fleet.lower_bound import Floats, Mask, Problem
from kschedctl.whatif.fleet.node_fit import (
    free_room,
    is_one_per_node,
    pods_per_node,
    requests_of,
    usable_capacity,
    usable_nodes,
)
from kschedctl.whatif.simulate import Plan, changed_world
from kschedctl.workloads import WORKLOADS
from kschedctl.workloads.controllers import is_recreated, is_static
from kschedctl.workloads.daemon_set import daemon_spec, expand_daemon_set, is_eligible, pinned_node
from kschedctl.workloads.helm_hooks import is_hook


class ShapeColumn(Struct, frozen=True):
    """A node type in one zone.

    Attributes:
        shape: The type's index in the catalogue.
        zone: The zone, or empty for the copied node's zone.
    """

    shape: int
    zone: str


def columns_of(shapes: Sequence[Shape]) -> list[ShapeColumn]:
    """Return every node type in each of its zones, in catalogue order."""
    return [ShapeColumn(at, zone) for at, shape in enumerate(shapes) for zone in shape.zones or ("",)]


class SampleCluster:
    """A cluster with one new node per column, for testing where pods could fit. Nothing is scheduled in it.

    Args:
        loaded: The cluster. It is not modified.
        options: The scheduler options.
        plan: Manifests and changes to apply before adding the nodes.
        shapes: The available node types.
        last: Changes to apply after adding the nodes.

    Attributes:
        nodes: The new node of each column.
        victims_count: Whether the replacements of preempted pods must be scheduled.
    """

    def __init__(
        self,
        loaded: Session,
        options: SchedulingOptions,
        plan: Plan,
        shapes: Sequence[Shape],
        last: Sequence[Change],
    ) -> None:
        self.columns, self._shapes, self.victims_count = columns_of(shapes), shapes, True
        manifests = [
            obj for obj in plan.manifests if not (is_hook(obj) and isinstance(obj, (Pod, *WORKLOADS)))
        ]
        world = changed_world(loaded.objects, Plan(manifests, plan.rollout, plan.changes))
        rolling = (world.ownership.workload(key) for key, applied in world.deployed.items() if applied.rolls)
        self._leaving = {pod_key(pod) for owner in rolling if owner for pod in world.pods_of(owner)}
        # Nodes from templates bypass the controllers, which would create thousands of DaemonSet pods.
        labels, bare, names = ClusterLabels(world.nodes), World(()), []
        for index, column in enumerate(self.columns):
            change = dataclasses.replace(
                shapes[column.shape].bought(column.zone, 1), name=f"plan-sample-{index}"
            )
            names.append(f"{change.name}-new-1")
            if change.like:
                change.apply(world)
            else:
                node = change.node(None, labels)
                own = {**node.metadata.labels, HOSTNAME: names[-1]}
                bare.put(replace(node, metadata=replace(node.metadata, name=names[-1], labels=own)))
        for final in last:
            final.apply(world)
            final.apply(bare)
        self._session = Simulator.start(world, loaded, options, pending=False).session
        self._leaving.update(world.watch.terminating)
        self._cluster = cluster = self._session.cluster
        cluster.set_nodes([*cluster.nodes_by_addition(), *bare.nodes])
        self._rows = np.array([cluster.nodes.row_of[name] for name in names], np.int64)
        self._existing = np.setdiff1d(np.arange(cluster.nodes.count), self._rows)
        self.nodes = [cluster.nodes.objects[row] for row in self._rows]
        self._new_pods = NewPods(self._session)
        self._records: dict[str, PodRecord | None] = {}
        self._masks: dict[int, tuple[Mask, Mask]] = {}
        self._daemons = list(self._daemon_pods(world, set(names), bare.nodes))

    def _daemon_pods(
        self, world: World, new: set[str], bare: Sequence[Node]
    ) -> Iterator[tuple[PodRecord, list[int]]]:
        """Yield the DaemonSet pods of the new nodes, each with the rows that run one like it."""
        row_of = self._cluster.nodes.row_of
        for task in world.tasks:
            if (name := pinned_node(task.pod)) in new and (
                record := self._enter(task.pod, existing=world.requested.get(task.key, False))
            ):
                yield record, [row_of[name]]
        for daemon_set in world.all(DaemonSet):
            spec = daemon_spec(daemon_set)
            nodes = [node for node in bare if is_eligible(spec, node)]
            if nodes and (
                record := self._enter(expand_daemon_set(daemon_set, nodes[:1]).pods[0], existing=False)
            ):
                yield record, [row_of[node.name] for node in nodes]

    def problem(self, tasks: Sequence[Task], *, with_home: bool) -> tuple[Problem, list[list[Task]]]:
        """Return the relaxed packing problem for some pods, and the pods in each of its classes.

        `with_home` lets the pods use the free capacity of existing nodes.
        """
        cluster, classes = self._cluster, self._classes(tasks)
        records = [record for record, _ in classes]
        masks = np.array([self._usable(r) for r in records], bool).reshape(
            len(records), 2, cluster.nodes.count
        )
        count = np.array([len(members) for _, members in classes], np.int64)
        request, free = requests_of(cluster, records), free_room(cluster)
        for own, passes in zip(request, masks[:, 1], strict=True):
            own[(own > free[passes]).any(axis=0)] = 0  # the profile ignores the resource, or DRA provides it
        for daemon, rows in self._daemons:
            free[rows] -= requests_of(cluster, [daemon])
        room = free[self._rows]
        fits = masks[:, 1, self._rows] & (room >= 0).all(axis=1)
        problem = Problem(
            price=np.array([self._shapes[column.shape].price for column in self.columns], np.float64),
            shape=np.array([column.shape for column in self.columns], np.int64),
            limit=[shape.limit for shape in self._shapes],
            room=np.maximum(room, 0),
            count=count,
            request=request,
            most=pods_per_node(records, request, room) * fits,
            free=np.zeros(free.shape[1]),
            at_home=np.zeros(len(records), np.int64),
            evictable=False,
        )
        if with_home:
            problem = self._with_existing_nodes(problem, records, masks[:, 0])
        return problem, [members for _, members in classes]

    def unusable_nodes(self, tasks: Sequence[Task]) -> list[str]:
        """Return the existing nodes that none of some pods could use, however empty."""
        masks = [self._usable(record)[0] for record, _ in self._classes(tasks)]
        rows = self._existing[~np.any(masks, axis=0)[self._existing]] if masks else []
        return sorted(self._cluster.nodes.names[row] for row in rows)

    def forecast(self, tasks: Sequence[Task]) -> Forecast:
        """Return a model of how some pods are scheduled."""
        cluster, records = self._cluster, [record for record, _ in self._classes(tasks)]
        problem, _ = self.problem(tasks, with_home=False)
        free, movable, victims = self._reclaimable(records)
        free[self._rows] = problem.room
        allowed = np.array([self._usable(record)[0] for record in records])
        allowed[:, self._rows] = problem.most > 0
        rows = np.concatenate([self._rows, self._existing[allowed[:, self._existing].any(axis=0)]])
        lowest = min((victim.priority for victim in victims), default=2**31)
        batches = [
            QueuedPods(
                count=int(problem.count[index]),
                request=problem.request[index],
                allowed=allowed[index, rows],
                max_per_node=1 if is_one_per_node(record) else int(problem.count[index]),
                preempts=record.priority > lowest and record.pod.spec.preemption_policy != "Never",
                preferences=Preferences.of(self._session, record),
            )
            for index, record in sorted(enumerate(records), key=lambda entry: -entry[1].priority)
        ]
        zones = [zone_of(cluster.nodes.objects[row].metadata.labels) for row in rows]
        return Forecast(
            batches=batches,
            existing=np.arange(len(self._rows), len(rows)),
            zone=np.unique(["", *zones], return_inverse=True)[1][1:],
            allocatable=cluster.nodes.allocatable[rows].astype(np.float64),
            free=np.maximum(free[rows], 0),
            preemptible=movable[rows],
        )

    def _reclaimable(self, records: Sequence[PodRecord]) -> tuple[Floats, Floats, list[PodRecord]]:
        """Return each node's free and preemptible capacity, and one possible victim of each template."""
        cluster = self._cluster
        preemptors = (
            r for r in (*records, *self._session.pending()) if r.pod.spec.preemption_policy != "Never"
        )
        top = max((record.priority for record in preemptors), default=-(2**31))
        free = free_room(cluster)
        movable, victims = np.zeros_like(free), dict[int, PodRecord]()
        for row in self._existing:
            for record in (cluster.pods.records[pod] for pod in cluster.usage.pods[row]):
                leaves = record.pod.is_terminating or (record.namespace, record.name) in self._leaving
                if not leaves and (record.priority >= top or is_static(record.pod)):
                    continue
                if leaves or not self.victims_count or record.pod.metadata.controller is None:
                    free[row] += requests_of(cluster, [record])[0]
                elif is_recreated(record.pod):
                    movable[row] += requests_of(cluster, [record])[0]
                    victims[record.pod_class.template] = record
        return free, movable, list(victims.values())

    def _with_existing_nodes(self, problem: Problem, records: Sequence[PodRecord], allowed: Mask) -> Problem:
        """Add the capacity that is free, or that rollouts and preemption could free, on usable nodes."""
        free, movable, victims = self._reclaimable(records)
        most = pods_per_node(records, problem.request, free + movable) * allowed
        most[:, self._rows], free[self._rows] = 0, 0
        free, usable = np.maximum(free, 0), most.any(axis=0)
        if evictable := bool(movable[usable].any()):
            for victim in victims:
                usable |= self._usable(placed_anew(victim))[0]
            total = free[usable].sum(axis=0)
        else:
            total = usable_capacity(free, most, problem.count, problem.request)
        return replace(problem, free=total, at_home=most.sum(axis=1), evictable=evictable)

    def _classes(self, tasks: Sequence[Task]) -> list[tuple[PodRecord, list[Task]]]:
        """Group pods by template, omitting those that admission rejects."""
        classes: dict[int, tuple[PodRecord, list[Task]]] = {}
        for task in tasks:
            if task.name not in self._records:
                self._records[task.name] = self._enter(task.pod, existing=task.origin is not PodOrigin.NEW)
            if (record := self._records[task.name]) is not None:
                classes.setdefault(record.pod_class.template, (record, []))[1].append(task)
        return list(classes.values())

    def _enter(self, pod: Pod, *, existing: bool) -> PodRecord | None:
        admitted = self._session.admit(pod, existing=existing)
        if isinstance(admitted, Invalid):
            return None
        (result,) = self._new_pods.admit([self._cluster.add_pod(admitted)])
        return result if isinstance(result, PodRecord) else result.pod  # it may be released in the simulation

    def _usable(self, record: PodRecord) -> tuple[Mask, Mask]:
        if record.pod_class.template not in self._masks:
            self._masks[record.pod_class.template] = usable_nodes(self._session, record)
        return self._masks[record.pod_class.template]
