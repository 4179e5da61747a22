"""Fixes that remove other pods from a node."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import chain, islice, zip_longest
from typing import Final

import numpy as np
from msgspec.structs import replace

from kschedctl.causes.steps.candidate import CandidateStep
from kschedctl.causes.steps.context import FixContext
from kschedctl.causes.steps.edits import PodEviction, Reference
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod import Pod
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler, ScaledObject
from kschedctl.scheduler.cache.arrays import Ints, Mask
from kschedctl.scheduler.cache.node_rows import HypotheticalRows
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.framework.plugin_spec import Reads
from kschedctl.scheduler.framework.runtime import PreFilterPhase
from kschedctl.whatif.changes.changes import Scale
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
    context: FixContext, node_rows: Ints, plugins: Collection[str], *, allow_evictions: bool, allow_scale_down: bool
) -> Iterator[CandidateStep]:
    """Suggest waiting, evicting or scaling down, on nodes that `plugins` reject only because of other pods."""
    removal_trial = _RemovalTrial(context, node_rows, plugins)
    yield from removal_trial.wait_for_terminating()
    if not allow_evictions:
        return
    # Replicas of one workload are one choice.
    single_eviction_steps = removal_trial.single_evictions(lambda pod: (pod.pod_class.template, pod.namespace))
    yield from list(islice(single_eviction_steps, 5)) or removal_trial.multiple_evictions()
    yield from islice(removal_trial.evictions_on_other_nodes(), 3)
    if allow_scale_down:
        yield from removal_trial.scale_down_fixes()


def single_evictions_per_node(
    context: FixContext, node_rows: Ints, plugins: Collection[str]
) -> Iterator[CandidateStep]:
    """Yield, for each node, the least important pod whose eviction is enough."""
    trial = _RemovalTrial(context, node_rows, plugins)
    yield from trial.single_evictions(lambda pod: context.cluster.pods.node[pod.id])


class _RemovalTrial:
    """Tests pod removals on each node independently."""

    def __init__(self, context: FixContext, node_rows: Ints, plugins: Collection[str]) -> None:
        self._context = context
        self._node_rows = context.closest_rows(node_rows, _MAX_NODES)
        self._cluster = context.cluster
        skipped_plugins = {pod_id.name for pod_id in context.framework.plugins if pod_id.name not in plugins}
        pre_filter_phase = context.pre_filter_phase
        self._pre_filter_phase = PreFilterPhase(
            dict(pre_filter_phase.states), skipped_plugins | pre_filter_phase.skipped
        )
        self._pods_by_row = [list(self._cluster.usage.pods[row]) for row in self._node_rows.tolist()]
        self._pod_records = self._cluster.pods.records

    def _remove_stepwise(self, node_rows: Ints, pods: Sequence[Sequence[int]]) -> Iterator[HypotheticalRows]:
        """Remove the next of each row's pods in every step, and yield the rows. A pod ID of -1 skips a step."""
        trial_rows = self._context.framework.hypothetical_rows(self._pre_filter_phase, self._cluster, node_rows)
        for pod_id_per_row in zip_longest(*pods, fillvalue=-1):
            self._context.framework.add_or_remove_pods(
                self._pre_filter_phase, trial_rows, np.array(pod_id_per_row, np.int64), -1
            )
            yield trial_rows

    def _pod_fits_rows(self, trial_rows: HypotheticalRows, row_mask: Mask | None = None) -> Mask:
        framework = self._context.framework
        pod_record = self._context.record
        return framework.run_filter_plugins(pod_record, self._pre_filter_phase, trial_rows, row_mask=row_mask).feasible

    def wait_for_terminating(self) -> Iterator[CandidateStep]:
        """Wait for terminating pods."""
        terminating_by_row = [
            [pod_id for pod_id in pods if self._pod_records[pod_id].pod.is_terminating] for pods in self._pods_by_row
        ]
        if not any(terminating_by_row):
            return
        *_, trial_rows = self._remove_stepwise(self._node_rows, terminating_by_row)
        for index in np.flatnonzero(self._pod_fits_rows(trial_rows))[:2].tolist():
            if pod_records := [self._pod_records[pod_id] for pod_id in terminating_by_row[index]]:
                row = int(self._node_rows[index])
                pod_names_text = format_names([pod_record.full_name for pod_record in pod_records], 2)
                yield CandidateStep(
                    FixKind.WAIT,
                    f"Wait for {pod_names_text} to terminate on {self._cluster.nodes.names[row]}",
                    tuple(_pod_eviction(pod_record, will_be_recreated=False) for pod_record in pod_records),
                    node_row=row,
                )

    def single_evictions(self, group_key_of: Callable[[PodRecord], object]) -> Iterator[CandidateStep]:
        """Evict a single pod, least important first, and only the first pod for each `group_key_of`."""
        framework = self._context.framework
        sufficient_pods = list[int]()
        base_rows = framework.hypothetical_rows(self._pre_filter_phase, self._cluster, self._node_rows)
        for pod_id_per_row in zip_longest(*self._pods_by_row, fillvalue=-1):
            trial_rows = base_rows.take(np.arange(len(pod_id_per_row)))
            pods = np.array(pod_id_per_row, np.int64)
            framework.add_or_remove_pods(self._pre_filter_phase, trial_rows, pods, -1)
            sufficient_pods += pods[self._pod_fits_rows(trial_rows, pods >= 0)].tolist()
        first_by_key: dict[object, int] = {}
        for pod in sorted(filter(self._is_evictable, sufficient_pods), key=self._eviction_order):
            first_by_key.setdefault(group_key_of(self._pod_records[pod]), pod)
        return (self._eviction_step([pod]) for pod in first_by_key.values())

    def multiple_evictions(self) -> Iterator[CandidateStep]:
        """Evict several pods from the nodes that need the fewest evictions."""
        evictable_by_row = [
            sorted(filter(self._is_evictable, pods), key=self._eviction_order) for pods in self._pods_by_row
        ]
        victims_by_row: dict[int, list[int]] = {}
        for removed_count, trial_rows in enumerate(
            islice(self._remove_stepwise(self._node_rows, evictable_by_row), _MAX_EVICTIONS), 1
        ):
            for index in np.flatnonzero(self._pod_fits_rows(trial_rows)).tolist():
                victims_by_row.setdefault(index, evictable_by_row[index][:removed_count])
        for index, pods in islice(victims_by_row.items(), 2):
            for spared_pod in pods[::-1]:  # drop unnecessary evictions, the most important pod first
                if fewer_victims := [pod for pod in pods if pod != spared_pod]:
                    *_, trial_rows = self._remove_stepwise(self._node_rows[[index]], [fewer_victims])
                    pods = fewer_victims if self._pod_fits_rows(trial_rows)[0] else pods
            if pods:
                yield self._eviction_step(pods)

    def evictions_on_other_nodes(self) -> Iterator[CandidateStep]:
        """Evict pods on other nodes that block through anti-affinity, spread or shared devices."""
        if not any(self._sees_other_nodes(plugin_name) for plugin_name in self._context.rejected_by_plugin):
            return
        pod_record = self._context.record
        node_row_by_pod = self._cluster.pods.node
        pods_elsewhere = np.flatnonzero((node_row_by_pod >= 0) & ~np.isin(node_row_by_pod, self._node_rows)).tolist()
        namespace = pod_record.namespace
        labels = pod_record.pod.labels
        has_claims = bool(pod_record.pod.spec.resource_claims)
        for other_pod in map(self._pod_records.__getitem__, pods_elsewhere):
            if (
                other_pod.pod_class.terms.required_anti
                or (other_pod.pod.metadata.labels == labels and other_pod.namespace == namespace)
                or (has_claims and other_pod.pod.spec.resource_claims)
            ) and self._is_evictable(other_pod.id):
                yield replace(self._eviction_step([other_pod.id]), node_row=None)

    def _sees_other_nodes(self, plugin: str) -> bool:
        spec = self._context.framework.plugin(plugin).spec
        return spec.refuses_for_pods and spec.reads in (Reads.PODS, Reads.ANYTHING)

    def scale_down_fixes(self) -> Iterator[CandidateStep]:
        """Scale down another workload, but never to zero."""
        ownership = self._context.ownership
        priority_by_workload = dict[WorkloadKey, int]()
        own_workload = ownership.root_owner(self._context.pod)
        store = self._context.cluster.objects
        # An autoscaler would undo a manual scale-down.
        autoscaled_workloads = bounds_by_target(
            [*store.all(HorizontalPodAutoscaler).values(), *store.all(ScaledObject).values()]
        )
        for pod in chain.from_iterable(self._pods_by_row):
            source_pod = self._pod_records[pod].pod.source
            if source_pod is None or source_pod.metadata.controller is None or not self._is_evictable(pod):
                continue
            workload_key = ownership.top_owner(source_pod)  # so would an operator
            if (
                workload_key.kind in _SCALABLE_KINDS
                and workload_key != own_workload
                and workload_key not in autoscaled_workloads
            ):
                priority_by_workload[workload_key] = max(
                    priority_by_workload.get(workload_key, -_SYSTEM_CRITICAL_PRIORITY), self._pod_records[pod].priority
                )
        for workload_key in sorted(
            priority_by_workload, key=lambda workload_key: (priority_by_workload[workload_key], workload_key)
        )[:_MAX_SCALED_WORKLOADS]:
            yield from islice(self._scale_down_steps(workload_key), 1)

    def _scale_down_steps(self, workload_key: WorkloadKey) -> Iterator[CandidateStep]:
        """Remove a workload's replicas in its controller's order, and yield each count that frees a node."""
        bound_pods = self._bound_pods_of_workload(workload_key)
        replicas = [(pod_id, pod) for pod_id, pod in bound_pods if not pod.is_terminating]
        if len(replicas) > _MAX_REPLICAS:
            return
        pod_id_by_name = {pod.name: pod_id for pod_id, pod in replicas}
        pods = [pod for _, pod in replicas]
        if workload_key.kind == "StatefulSet":
            pods.sort(key=lambda pod: -pod_ordinal(pod.name))
        else:
            pods = replica_deletion_order(pods)
        deleted_ids = [pod_id_by_name[pod.name] for pod in pods[:-1][:_MAX_EVICTIONS]]
        on_row = self._node_rows[:, None] == self._cluster.pods.node[deleted_ids]
        trials = self._remove_stepwise(self._node_rows, np.where(on_row, deleted_ids, -1).tolist())
        for removed_count, trial_rows in enumerate(trials, 1):
            affected_rows = on_row[:, removed_count - 1]
            if affected_rows.any() and self._pod_fits_rows(trial_rows)[affected_rows].any():
                removed = [self._pod_records[pod_id] for pod_id in deleted_ids[:removed_count]]
                yield CandidateStep(
                    FixKind.SCALE_DOWN,
                    f"Scale {workload_key.in_words} from {len(pods)} to {len(pods) - removed_count}",
                    tuple(_pod_eviction(record, will_be_recreated=False) for record in removed),
                    cost_factor=removed_count,
                    explicit_changes=(Scale(Reference(*workload_key).path, len(pods) - removed_count),),
                )

    def _bound_pods_of_workload(self, workload_key: WorkloadKey) -> list[tuple[int, Pod]]:
        """Return a workload's bound pods. Look them up by pod class, because replacements can reuse names."""
        pod_table = self._cluster.pods
        ownership = self._context.ownership
        class_in_workload = np.array(
            [
                (pod := pod_class.pod.source) is not None
                and pod_class.namespace == workload_key.namespace
                and pod_class.controller is not None
                and ownership.root_owner(pod) == workload_key
                for pod_class in map(pod_table.classes.__getitem__, range(len(pod_table.classes)))
            ]
        )
        bound_ids = np.flatnonzero(class_in_workload[pod_table.pod_class] & (pod_table.node >= 0)).tolist()
        return [(pod_id, pod) for pod_id in bound_ids if (pod := self._pod_records[pod_id].pod.source) is not None]

    def _is_evictable(self, pod: int) -> bool:
        """Exclude DaemonSet, static, system-critical, terminating and spared pods."""
        pod_record = self._pod_records[pod]
        return not (
            is_daemon_set_pod(pod_record.pod)
            or is_static_pod(pod_record.pod)
            or pod_record.priority >= _SYSTEM_CRITICAL_PRIORITY
            or pod_record.pod.is_terminating
            or pod in self._context.protected_pods
        )

    def _eviction_order(self, pod: int) -> tuple[object, ...]:
        """Order pods for eviction by priority, whether they are recreated, and size."""
        pod_record = self._pod_records[pod]
        request_share = sum(
            pod_record.pod_class.requests.get(resource_name, 0) / requested_amount
            for resource_name, requested_amount in self._context.requests.items()
        )
        return pod_record.priority, not is_recreated(pod_record.pod), request_share, pod_record.full_name

    def _eviction_step(self, pods: list[int]) -> CandidateStep:
        row = int(self._cluster.pods.node[pods[0]])
        pod_records = [self._pod_records[pod_id] for pod_id in pods]
        pod_names_text = format_names([pod_record.full_name for pod_record in pod_records], 3)
        are_all_recreated = all(is_recreated(pod_record.pod) for pod_record in pod_records)
        return CandidateStep(
            FixKind.MOVE if are_all_recreated else FixKind.EVICT,
            f"Evict {pod_names_text} from {self._cluster.nodes.names[row]}",
            tuple(
                _pod_eviction(pod_record, will_be_recreated=is_recreated(pod_record.pod)) for pod_record in pod_records
            ),
            cost_factor=len(pods),
            node_row=row,
        )


def _pod_eviction(pod_record: PodRecord, *, will_be_recreated: bool) -> PodEviction:
    return PodEviction(pod_record.id, Reference("Pod", pod_record.namespace, pod_record.name), will_be_recreated)
