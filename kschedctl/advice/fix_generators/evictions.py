"""Fixes that remove other pods from a node."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import chain, islice, zip_longest
from typing import Final

import numpy as np
from msgspec.structs import replace

from kschedctl.advice import kubectl
from kschedctl.advice.fix_context import FixContext
from kschedctl.advice.fix_step import FixStep, PodEviction, Reference
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod import Pod
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler, ScaledObject
from kschedctl.scheduler.cache.arrays import Ints, Mask
from kschedctl.scheduler.cache.node_rows import HypotheticalRows
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.framework.plugin_spec import Reads
from kschedctl.scheduler.framework.runtime import PreFilterPhase
from kschedctl.workloads.controllers import is_daemon_set_pod, is_recreated, is_static_pod
from kschedctl.workloads.deletion_order import replica_deletion_order
from kschedctl.workloads.replica_bounds import bounds_by_target
from kschedctl.workloads.stateful_set import pod_ordinal
from kschedctl.workloads.workload import WorkloadKey

_MAX_NODES: Final = 48
_MAX_EVICTIONS: Final = 5
_SYSTEM_CRITICAL_PRIORITY: Final = 2_000_000_000
_SCALABLE_KINDS: Final = ("Deployment", "ReplicaSet", "ReplicationController", "StatefulSet")
_MAX_SCALED_WORKLOADS: Final = 4
_MAX_REPLICAS: Final = 500
"""Scaling down a larger workload rarely removes the blocking pods."""


def eviction_fixes(
    context: FixContext, rows: Ints, plugins: Collection[str], *, allow_scale_down: bool = True
) -> Iterator[FixStep]:
    """Suggest waiting, evicting or scaling down, on nodes that `plugins` reject only because of other pods."""
    trial = _RemovalTrial(context, rows, plugins)
    yield from trial.wait_for_terminating()
    # Replicas of one workload are one choice.
    singles = trial.single_evictions(lambda pod: (pod.pod_class.template, pod.namespace))
    yield from list(islice(singles, 5)) or trial.multiple_evictions()
    yield from islice(trial.evictions_on_other_nodes(), 3)
    if allow_scale_down:
        yield from trial.scale_down_fixes()


def single_evictions_per_node(context: FixContext, rows: Ints, plugins: Collection[str]) -> Iterator[FixStep]:
    """Yield, for each node, the least important pod whose eviction is enough."""
    yield from _RemovalTrial(context, rows, plugins).single_evictions(
        lambda pod: context.cluster.pods.node[pod.id]
    )


class _RemovalTrial:
    """Tests pod removals on each node independently."""

    def __init__(self, context: FixContext, rows: Ints, plugins: Collection[str]) -> None:
        self._context, self._rows = context, context.closest_rows(rows, _MAX_NODES)
        self._cluster = context.cluster
        skipped = {p.name for p in context.framework.plugins if p.name not in plugins}
        phase = context.pre_filter_phase
        self._phase = PreFilterPhase(dict(phase.states), skipped | phase.skipped)
        self._pods_by_row = [list(self._cluster.usage.pods[row]) for row in self._rows.tolist()]
        self._records = self._cluster.pods.records

    def _remove_stepwise(self, rows: Ints, pods: Sequence[Sequence[int]]) -> Iterator[HypotheticalRows]:
        """Remove the next of each row's pods in every step, and yield the rows. A pod ID of -1 skips a step."""
        trial_rows = self._context.framework.hypothetical_rows(self._phase, self._cluster, rows)
        for step in zip_longest(*pods, fillvalue=-1):
            self._context.framework.add_or_remove_pods(self._phase, trial_rows, np.array(step, np.int64), -1)
            yield trial_rows

    def _fits(self, trial_rows: HypotheticalRows, among: Mask | None = None) -> Mask:
        framework, record = self._context.framework, self._context.record
        return framework.run_filter_plugins(record, self._phase, trial_rows, row_mask=among).feasible

    def wait_for_terminating(self) -> Iterator[FixStep]:
        """Wait for terminating pods."""
        terminating = [[p for p in pods if self._records[p].pod.is_terminating] for pods in self._pods_by_row]
        if not any(terminating):
            return
        *_, trial_rows = self._remove_stepwise(self._rows, terminating)
        for index in np.flatnonzero(self._fits(trial_rows))[:2].tolist():
            if terminating[index]:
                node = self._cluster.nodes.names[int(self._rows[index])]
                names = format_names([self._records[p].full_name for p in terminating[index]], 2)
                yield FixStep(
                    "wait",
                    f"Wait for {names} to terminate on {node}",
                    tuple(_pod_eviction(self._records[p], recreated=False) for p in terminating[index]),
                    node_row=int(self._rows[index]),
                )

    def single_evictions(self, key: Callable[[PodRecord], object]) -> Iterator[FixStep]:
        """Evict a single pod, least important first, and only the first pod for each `key`."""
        framework, sufficient_pods = self._context.framework, list[int]()
        base = framework.hypothetical_rows(self._phase, self._cluster, self._rows)
        for step in zip_longest(*self._pods_by_row, fillvalue=-1):
            trial_rows, pods = base.take(np.arange(len(step))), np.array(step, np.int64)
            framework.add_or_remove_pods(self._phase, trial_rows, pods, -1)
            sufficient_pods += pods[self._fits(trial_rows, pods >= 0)].tolist()
        first_by_key: dict[object, int] = {}
        for pod in sorted(filter(self._is_evictable, sufficient_pods), key=self._eviction_order):
            first_by_key.setdefault(key(self._records[pod]), pod)
        return (self._eviction_step([pod]) for pod in first_by_key.values())

    def multiple_evictions(self) -> Iterator[FixStep]:
        """Evict several pods from the nodes that need the fewest evictions."""
        order = [
            sorted(filter(self._is_evictable, pods), key=self._eviction_order) for pods in self._pods_by_row
        ]
        victims: dict[int, list[int]] = {}
        for count, trial_rows in enumerate(
            islice(self._remove_stepwise(self._rows, order), _MAX_EVICTIONS), 1
        ):
            for index in np.flatnonzero(self._fits(trial_rows)).tolist():
                victims.setdefault(index, order[index][:count])
        for index, pods in islice(victims.items(), 2):
            for spared in pods[::-1]:  # drop unnecessary evictions, the most important pod first
                if fewer := [pod for pod in pods if pod != spared]:
                    *_, trial_rows = self._remove_stepwise(self._rows[[index]], [fewer])
                    pods = fewer if self._fits(trial_rows)[0] else pods
            if pods:
                yield self._eviction_step(pods)

    def evictions_on_other_nodes(self) -> Iterator[FixStep]:
        """Evict pods on other nodes that block through anti-affinity, spread or shared devices."""
        if not any(self._sees_other_nodes(name) for name in self._context.rejected_by_plugin):
            return
        record, node = self._context.record, self._cluster.pods.node
        pods_elsewhere = np.flatnonzero((node >= 0) & ~np.isin(node, self._rows)).tolist()
        namespace, labels, has_claims = (
            record.namespace,
            record.pod.labels,
            bool(record.pod.spec.resource_claims),
        )
        for other in map(self._records.__getitem__, pods_elsewhere):
            if (
                other.pod_class.terms.required_anti
                or (other.pod.metadata.labels == labels and other.namespace == namespace)
                or (has_claims and other.pod.spec.resource_claims)
            ) and self._is_evictable(other.id):
                yield replace(self._eviction_step([other.id]), node_row=None)

    def _sees_other_nodes(self, plugin: str) -> bool:
        spec = self._context.framework.plugin(plugin).spec
        return spec.refuses_for_pods and spec.reads in (Reads.PODS, Reads.ANYTHING)

    def scale_down_fixes(self) -> Iterator[FixStep]:
        """Scale down another workload, but never to zero."""
        ownership, priority_by_workload = self._context.ownership, dict[WorkloadKey, int]()
        own_workload = ownership.root_owner(self._context.pod)
        store = self._context.cluster.objects
        # An autoscaler would undo a manual scale-down.
        autoscaled = bounds_by_target(
            [*store.all(HorizontalPodAutoscaler).values(), *store.all(ScaledObject).values()]
        )
        for pod in chain.from_iterable(self._pods_by_row):
            source = self._records[pod].pod.source
            if source is None or source.metadata.controller is None or not self._is_evictable(pod):
                continue
            key = ownership.root_owner(source)
            if key.kind in _SCALABLE_KINDS and key != own_workload and key not in autoscaled:
                priority_by_workload[key] = max(
                    priority_by_workload.get(key, -_SYSTEM_CRITICAL_PRIORITY), self._records[pod].priority
                )
        for key in sorted(priority_by_workload, key=lambda key: (priority_by_workload[key], key))[
            :_MAX_SCALED_WORKLOADS
        ]:
            yield from islice(self._scale_downs(key), 1)

    def _scale_downs(self, key: WorkloadKey) -> Iterator[FixStep]:
        """Remove a workload's replicas in its controller's order, and yield each count that frees a node."""
        replicas = [(p, pod) for p, pod in self._bound_pods_of_workload(key) if not pod.is_terminating]
        if len(replicas) > _MAX_REPLICAS:
            return
        ids, pods = {pod.name: p for p, pod in replicas}, [pod for _, pod in replicas]
        if key.kind == "StatefulSet":
            pods.sort(key=lambda pod: -pod_ordinal(pod.name))
        else:
            pods = replica_deletion_order(pods)
        deleted_ids = [ids[pod.name] for pod in pods[:-1][:_MAX_EVICTIONS]]
        on_row = self._rows[:, None] == self._cluster.pods.node[deleted_ids]
        for count, trial_rows in enumerate(
            self._remove_stepwise(self._rows, np.where(on_row, deleted_ids, -1).tolist()), 1
        ):
            if (changed := on_row[:, count - 1]).any() and self._fits(trial_rows)[changed].any():
                yield FixStep(
                    "scale-down",
                    f"Scale {key} from {len(pods)} to {len(pods) - count}",
                    tuple(_pod_eviction(self._records[p], recreated=False) for p in deleted_ids[:count]),
                    cost_factor=count,
                    command=kubectl.kubectl("scale", Reference(*key), f"--replicas={len(pods) - count}"),
                )

    def _bound_pods_of_workload(self, key: WorkloadKey) -> list[tuple[int, Pod]]:
        """Return a workload's bound pods. Look them up by pod class, because replacements can reuse names."""
        table, ownership = self._cluster.pods, self._context.ownership
        classes = np.array(
            [
                (source := pod_class.pod.source) is not None
                and pod_class.namespace == key.namespace
                and pod_class.controller is not None
                and ownership.root_owner(source) == key
                for pod_class in map(table.classes.__getitem__, range(len(table.classes)))
            ]
        )
        bound = np.flatnonzero(classes[table.pod_class] & (table.node >= 0)).tolist()
        return [(p, source) for p in bound if (source := self._records[p].pod.source) is not None]

    def _is_evictable(self, pod: int) -> bool:
        """Exclude DaemonSet, static, system-critical, terminating and spared pods."""
        record = self._records[pod]
        return not (
            is_daemon_set_pod(record.pod)
            or is_static_pod(record.pod)
            or record.priority >= _SYSTEM_CRITICAL_PRIORITY
            or record.pod.is_terminating
            or pod in self._context.protected_pods
        )

    def _eviction_order(self, pod: int) -> tuple[object, ...]:
        """Order pods for eviction by priority, whether they are recreated, and size."""
        record = self._records[pod]
        request_share = sum(
            record.pod_class.requests.get(name, 0) / need for name, need in self._context.requests.items()
        )
        return record.priority, not is_recreated(record.pod), request_share, record.full_name

    def _eviction_step(self, pods: list[int]) -> FixStep:
        row = int(self._cluster.pods.node[pods[0]])
        records = [self._records[p] for p in pods]
        names = format_names([record.full_name for record in records], 3)
        recreated = all(is_recreated(record.pod) for record in records)
        command = " && ".join(kubectl.evict(Reference("Pod", r.namespace, r.name)) for r in records)
        return FixStep(
            "move" if recreated else "evict",
            f"Evict {names} from {self._cluster.nodes.names[row]}",
            tuple(_pod_eviction(record, recreated=is_recreated(record.pod)) for record in records),
            cost_factor=len(pods),
            node_row=row,
            command=command,
        )


def _pod_eviction(record: PodRecord, *, recreated: bool) -> PodEviction:
    return PodEviction(record.id, Reference("Pod", record.namespace, record.name), recreated)
