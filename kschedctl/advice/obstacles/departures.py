"""Fixes that remove other pods from a node."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import chain, islice, zip_longest
from typing import Final

import numpy as np
from msgspec.structs import replace

from kschedctl.advice import kubectl
from kschedctl.advice.measure import Departure, Measure, Reference
from kschedctl.advice.situation import Ints, Mask, Situation
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.rows import HypotheticalRows
from kschedctl.framework.plugin_spec import Reads
from kschedctl.framework.runtime import PreFilterPhase
from kschedctl.objects.autoscaling import HorizontalPodAutoscaler, ScaledObject
from kschedctl.objects.phrases import names_text
from kschedctl.objects.pod import Pod
from kschedctl.workloads.controllers import is_daemon, is_recreated, is_static
from kschedctl.workloads.deletion_order import replica_deletion_order
from kschedctl.workloads.replica_bounds import bounds_by_target
from kschedctl.workloads.stateful_set import ordinal_of
from kschedctl.workloads.workload import WorkloadKey

_MAX_NODES: Final = 48
_MAX_EVICTIONS: Final = 5
_SYSTEM: Final = 2_000_000_000
_SCALED: Final = ("Deployment", "ReplicaSet", "ReplicationController", "StatefulSet")
_MAX_SCALED: Final = 4
_MAX_REPLICAS: Final = 500
"""Scaling down a larger workload rarely removes the blocking pods."""


def departures(
    situation: Situation, rows: Ints, plugins: Collection[str], *, scaling: bool = True
) -> Iterator[Measure]:
    """Suggest waiting, evicting or `scaling` down, on nodes that `plugins` reject only because of other pods."""
    trial = _Trial(situation, rows, plugins)
    yield from trial.terminating()
    # Replicas of one workload are one choice.
    singles = trial.singles(lambda pod: (pod.pod_class.template, pod.namespace))
    yield from list(islice(singles, 5)) or trial.several()
    yield from islice(trial.on_other_nodes(), 3)
    if scaling:
        yield from trial.scaled()


def room_makers(situation: Situation, rows: Ints, plugins: Collection[str]) -> Iterator[Measure]:
    """Yield, for each node, the least important pod whose eviction is enough."""
    yield from _Trial(situation, rows, plugins).singles(lambda pod: situation.cluster.pods.node[pod.id])


class _Trial:
    """Tests pod removals on each node independently."""

    def __init__(self, situation: Situation, rows: Ints, plugins: Collection[str]) -> None:
        self._situation, self._rows = situation, situation.nearest(rows, _MAX_NODES)
        self._cluster = situation.cluster
        skipped = {p.name for p in situation.framework.plugins if p.name not in plugins}
        phase = situation.phase
        self._phase = PreFilterPhase(dict(phase.states), skipped | phase.skipped)
        self._pods_by_row = [list(self._cluster.usage.pods[row]) for row in self._rows.tolist()]
        self._records = self._cluster.pods.records

    def _removing(self, rows: Ints, pods: Sequence[Sequence[int]]) -> Iterator[HypotheticalRows]:
        """Remove the next of each row's pods in every step, and yield the rows. A pod ID of -1 skips a step."""
        world = self._situation.framework.hypothetical(self._phase, self._cluster, rows)
        for step in zip_longest(*pods, fillvalue=-1):
            self._situation.framework.change(self._phase, world, np.array(step, np.int64), -1)
            yield world

    def _fits(self, world: HypotheticalRows, among: Mask | None = None) -> Mask:
        framework, record = self._situation.framework, self._situation.record
        return framework.run_filters(record, self._phase, world, among=among).feasible

    def terminating(self) -> Iterator[Measure]:
        """Wait for terminating pods."""
        terminating = [[p for p in pods if self._records[p].pod.is_terminating] for pods in self._pods_by_row]
        if not any(terminating):
            return
        *_, world = self._removing(self._rows, terminating)
        for at in np.flatnonzero(self._fits(world))[:2].tolist():
            if terminating[at]:
                node = self._cluster.nodes.names[int(self._rows[at])]
                names = names_text([self._records[p].full_name for p in terminating[at]], 2)
                yield Measure(
                    "wait",
                    f"Wait for {names} to terminate on {node}",
                    tuple(_departure(self._records[p], returns=False) for p in terminating[at]),
                    row=int(self._rows[at]),
                )

    def singles(self, key: Callable[[PodRecord], object]) -> Iterator[Measure]:
        """Evict a single pod, least important first, and only the first pod for each `key`."""
        framework, enough = self._situation.framework, list[int]()
        base = framework.hypothetical(self._phase, self._cluster, self._rows)
        for step in zip_longest(*self._pods_by_row, fillvalue=-1):
            world, pods = base.take(np.arange(len(step))), np.array(step, np.int64)
            framework.change(self._phase, world, pods, -1)
            enough += pods[self._fits(world, pods >= 0)].tolist()
        first: dict[object, int] = {}
        for pod in sorted(filter(self._is_evictable, enough), key=self._weight):
            first.setdefault(key(self._records[pod]), pod)
        return (self._eviction([pod]) for pod in first.values())

    def several(self) -> Iterator[Measure]:
        """Evict several pods from the nodes that need the fewest evictions."""
        order = [sorted(filter(self._is_evictable, pods), key=self._weight) for pods in self._pods_by_row]
        victims: dict[int, list[int]] = {}
        for count, world in enumerate(islice(self._removing(self._rows, order), _MAX_EVICTIONS), 1):
            for at in np.flatnonzero(self._fits(world)).tolist():
                victims.setdefault(at, order[at][:count])
        for at, pods in islice(victims.items(), 2):
            for spared in pods[::-1]:  # drop unnecessary evictions, the most important pod first
                if fewer := [pod for pod in pods if pod != spared]:
                    *_, world = self._removing(self._rows[[at]], [fewer])
                    pods = fewer if self._fits(world)[0] else pods
            if pods:
                yield self._eviction(pods)

    def on_other_nodes(self) -> Iterator[Measure]:
        """Evict pods on other nodes that block through anti-affinity, spread or shared devices."""
        if not any(self._sees_other_nodes(name) for name in self._situation.refusals):
            return
        record, node = self._situation.record, self._cluster.pods.node
        elsewhere = np.flatnonzero((node >= 0) & ~np.isin(node, self._rows)).tolist()
        namespace, labels, has_claims = (
            record.namespace,
            record.pod.labels,
            bool(record.pod.spec.resource_claims),
        )
        for other in map(self._records.__getitem__, elsewhere):
            if (
                other.pod_class.terms.required_anti
                or (other.pod.metadata.labels == labels and other.namespace == namespace)
                or (has_claims and other.pod.spec.resource_claims)
            ) and self._is_evictable(other.id):
                yield replace(self._eviction([other.id]), row=None)

    def _sees_other_nodes(self, plugin: str) -> bool:
        spec = self._situation.framework.plugin(plugin).spec
        return spec.refuses_for_pods and spec.reads in (Reads.PODS, Reads.ANYTHING)

    def scaled(self) -> Iterator[Measure]:
        """Scale down another workload, but never to zero."""
        ownership, owners = self._situation.ownership, dict[WorkloadKey, int]()
        mine = ownership.root(self._situation.pod)
        store = self._situation.cluster.objects
        # An autoscaler would undo a manual scale-down.
        autoscaled = bounds_by_target(
            [*store.all(HorizontalPodAutoscaler).values(), *store.all(ScaledObject).values()]
        )
        for pod in chain.from_iterable(self._pods_by_row):
            source = self._records[pod].pod.source
            if source is None or source.metadata.controller is None or not self._is_evictable(pod):
                continue
            key = ownership.root(source)
            if key.kind in _SCALED and key != mine and key not in autoscaled:
                owners[key] = max(owners.get(key, -_SYSTEM), self._records[pod].priority)
        for key in sorted(owners, key=lambda key: (owners[key], key))[:_MAX_SCALED]:
            yield from islice(self._scale_downs(key), 1)

    def _scale_downs(self, key: WorkloadKey) -> Iterator[Measure]:
        """Remove a workload's replicas in its controller's order, and yield each count that frees a node."""
        replicas = [(p, pod) for p, pod in self._pods_of(key) if not pod.is_terminating]
        if len(replicas) > _MAX_REPLICAS:
            return
        ids, pods = {pod.name: p for p, pod in replicas}, [pod for _, pod in replicas]
        if key.kind == "StatefulSet":
            pods.sort(key=lambda pod: -ordinal_of(pod.name))
        else:
            pods = replica_deletion_order(pods)
        leaving = [ids[pod.name] for pod in pods[:-1][:_MAX_EVICTIONS]]
        on_row = self._rows[:, None] == self._cluster.pods.node[leaving]
        for count, world in enumerate(self._removing(self._rows, np.where(on_row, leaving, -1).tolist()), 1):
            if (changed := on_row[:, count - 1]).any() and self._fits(world)[changed].any():
                yield Measure(
                    "scale-down",
                    f"Scale {key} from {len(pods)} to {len(pods) - count}",
                    tuple(_departure(self._records[p], returns=False) for p in leaving[:count]),
                    size=count,
                    command=kubectl.kubectl("scale", Reference(*key), f"--replicas={len(pods) - count}"),
                )

    def _pods_of(self, key: WorkloadKey) -> list[tuple[int, Pod]]:
        """Return a workload's bound pods. Look them up by pod class, because replacements can reuse names."""
        table, ownership = self._cluster.pods, self._situation.ownership
        classes = np.array(
            [
                (source := known.pod.source) is not None
                and known.namespace == key.namespace
                and known.controller is not None
                and ownership.root(source) == key
                for known in map(table.classes.__getitem__, range(len(table.classes)))
            ]
        )
        bound = np.flatnonzero(classes[table.pod_class] & (table.node >= 0)).tolist()
        return [(p, source) for p in bound if (source := self._records[p].pod.source) is not None]

    def _is_evictable(self, pod: int) -> bool:
        """Exclude DaemonSet, static, system-critical, terminating and spared pods."""
        record = self._records[pod]
        return not (
            is_daemon(record.pod)
            or is_static(record.pod)
            or record.priority >= _SYSTEM
            or record.pod.is_terminating
            or pod in self._situation.spared
        )

    def _weight(self, pod: int) -> tuple[object, ...]:
        """Order pods for eviction by priority, whether they are recreated, and size."""
        record = self._records[pod]
        held = sum(
            record.pod_class.requests.get(name, 0) / need for name, need in self._situation.needs.items()
        )
        return record.priority, not is_recreated(record.pod), held, record.full_name

    def _eviction(self, pods: list[int]) -> Measure:
        row = int(self._cluster.pods.node[pods[0]])
        records = [self._records[p] for p in pods]
        names = names_text([record.full_name for record in records], 3)
        recreated = all(is_recreated(record.pod) for record in records)
        command = " && ".join(kubectl.evict(Reference("Pod", r.namespace, r.name)) for r in records)
        return Measure(
            "move" if recreated else "evict",
            f"Evict {names} from {self._cluster.nodes.names[row]}",
            tuple(_departure(record, returns=is_recreated(record.pod)) for record in records),
            size=len(pods),
            row=row,
            command=command,
        )


def _departure(record: PodRecord, *, returns: bool) -> Departure:
    return Departure(record.id, Reference("Pod", record.namespace, record.name), returns)
