"""Propose removing other pods, so that a pending pod fits.

If a pod lacks 1 cpu on node n1, the candidates may be "Wait for shop/old to terminate on n1", "Evict shop/cache from
n1", or scaling another Deployment down. To find them, this module removes pods from scratch copies of the nodes and
runs the scheduler's filters again. The cluster itself does not change.

A node is identified by its row in the scheduler's node table, and a pod by its ID in the pod table.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import chain, islice, zip_longest
from typing import Final

import numpy as np
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_rows import HypotheticalRows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.framework.plugin_spec import Reads
from kschedctl.control_plane.scheduler.framework.runtime import PreFilterPhase
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_recreated, is_static_pod
from kschedctl.control_plane.workloads.deletion_order import replica_deletion_order
from kschedctl.control_plane.workloads.replica_bounds import bounds_by_target
from kschedctl.control_plane.workloads.stateful_set import pod_ordinal
from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.diagnosis.causes.resources.idle_accelerators import idles_accelerator
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep
from kschedctl.diagnosis.causes.steps.context import FixContext
from kschedctl.diagnosis.causes.steps.edits import PodEviction, Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.objects.pod import Pod
from kschedctl.objects.text.phrases import format_names
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler, ScaledObject
from kschedctl.simulation.recorded.records import loaded_records
from kschedctl.simulation.state.api_state import TERMINATION_GRACE
from kschedctl.whatif.changes.changes import Scale

_NO_POD: Final = -1
"""The pod ID that leaves a node unchanged while pods are removed from other nodes."""
_REMOVE: Final = -1
"""The sign that makes `add_or_remove_pods` remove the pods."""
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
    # Replicas of one workload are interchangeable, so only one replica is proposed.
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
    """Finds the pods whose removal lets the pending pod pass some filter plugins.

    The trial covers the nodes that come closest to fitting the pod. One run of the filters tests all of these nodes,
    each as if no other node had lost pods.
    """

    def __init__(self, context: FixContext, node_rows: Ints, plugins: Collection[str]) -> None:
        self._context = context
        self._node_rows = context.closest_rows(node_rows, _MAX_NODES)
        self._cluster = context.cluster
        skipped_plugins = {plugin.name for plugin in context.framework.plugins if plugin.name not in plugins}
        pre_filter_phase = context.pre_filter_phase
        self._pre_filter_phase = PreFilterPhase(
            dict(pre_filter_phase.states), skipped_plugins | pre_filter_phase.skipped
        )
        self._pod_ids_per_node = [list(self._cluster.usage.pods[row]) for row in self._node_rows.tolist()]
        self._pod_records = self._cluster.pods.records

    def _remove_in_rounds(
        self, node_rows: Ints, pod_ids_per_node: Sequence[Sequence[int]]
    ) -> Iterator[HypotheticalRows]:
        """Remove one more pod from each node in every round, and yield the scratch nodes after each round.

        `pod_ids_per_node[i]` lists the pods to remove from `node_rows[i]`, in order. Every round changes and yields
        the same object.
        """
        framework = self._context.framework
        trial_rows = framework.hypothetical_rows(self._pre_filter_phase, self._cluster, node_rows)
        for one_pod_per_node in zip_longest(*pod_ids_per_node, fillvalue=_NO_POD):
            pod_ids = np.array(one_pod_per_node, np.int64)
            framework.add_or_remove_pods(self._pre_filter_phase, trial_rows, pod_ids, _REMOVE)
            yield trial_rows

    def _fits_without(self, node_rows: Ints, pod_ids_per_node: Sequence[Sequence[int]]) -> Mask:
        """Return, for each node, whether the pending pod fits once all the listed pods are gone. List at least one."""
        *_, after_last_round = self._remove_in_rounds(node_rows, pod_ids_per_node)
        return self._pod_fits_rows(after_last_round)

    def _pod_fits_rows(self, trial_rows: HypotheticalRows, row_mask: Mask | None = None) -> Mask:
        """Return, for each scratch node, whether the pending pod fits. `row_mask` selects the nodes to test."""
        framework = self._context.framework
        pod_record = self._context.record
        return framework.run_filter_plugins(pod_record, self._pre_filter_phase, trial_rows, row_mask=row_mask).feasible

    def wait_for_terminating(self) -> Iterator[CandidateStep]:
        """Propose waiting, for up to two nodes on which the pod fits once their terminating pods are gone."""
        terminating_per_node = [
            [pod_id for pod_id in pod_ids if self._is_about_to_end(self._pod_records[pod_id])]
            for pod_ids in self._pod_ids_per_node
        ]
        if not any(terminating_per_node):
            return
        fits_afterward = self._fits_without(self._node_rows, terminating_per_node)
        for index in np.flatnonzero(fits_afterward)[:2].tolist():
            pod_records = [self._pod_records[pod_id] for pod_id in terminating_per_node[index]]
            if pod_records:
                row = int(self._node_rows[index])
                pod_names_text = format_names([pod_record.full_name for pod_record in pod_records], 2)
                yield CandidateStep(
                    FixKind.WAIT,
                    f"Wait for {pod_names_text} to terminate on {self._cluster.nodes.names[row]}",
                    tuple(_pod_eviction(pod_record, will_be_recreated=False) for pod_record in pod_records),
                    node_row=row,
                )

    def _is_about_to_end(self, record: PodRecord) -> bool:
        """Return whether a pod is terminating and not yet overdue. Waiting does not end one that is stuck."""
        if not record.pod.is_terminating:
            return False
        records = loaded_records(self._context.session.autoscaling.loaded)
        loaded = records.store.pod((record.namespace, record.name))
        deleted_at = loaded.metadata.deletion_timestamp if loaded else None
        return not (deleted_at and records.is_older(TERMINATION_GRACE, deleted_at))

    def single_evictions(self, group_key_of: Callable[[PodRecord], object]) -> Iterator[CandidateStep]:
        """Propose each pod whose eviction alone lets the pending pod fit, the least important pod first.

        Of the pods for which `group_key_of` returns the same key, only the least important is proposed.
        """
        framework = self._context.framework
        sufficient_ids = list[int]()
        base_rows = framework.hypothetical_rows(self._pre_filter_phase, self._cluster, self._node_rows)
        for one_pod_per_node in zip_longest(*self._pod_ids_per_node, fillvalue=_NO_POD):
            # Each round starts from a fresh copy, so that a node lacks only one pod at a time.
            trial_rows = base_rows.take(np.arange(len(one_pod_per_node)))
            removed_ids = np.array(one_pod_per_node, np.int64)
            framework.add_or_remove_pods(self._pre_filter_phase, trial_rows, removed_ids, _REMOVE)
            fits = self._pod_fits_rows(trial_rows, removed_ids != _NO_POD)
            sufficient_ids += removed_ids[fits].tolist()
        victim_by_group: dict[object, int] = {}
        for pod_id in sorted(filter(self._is_evictable, sufficient_ids), key=self._eviction_order):
            victim_by_group.setdefault(group_key_of(self._pod_records[pod_id]), pod_id)
        return (self._eviction_step([pod_id]) for pod_id in victim_by_group.values())

    def multiple_evictions(self) -> Iterator[CandidateStep]:
        """Propose evicting several pods from one node.

        Every node loses its least important pods one by one. The first two nodes that fit the pending pod each give
        a candidate.
        """
        evictable_per_node = [
            sorted(filter(self._is_evictable, pod_ids), key=self._eviction_order) for pod_ids in self._pod_ids_per_node
        ]
        victims_by_node_index: dict[int, list[int]] = {}
        rounds = islice(self._remove_in_rounds(self._node_rows, evictable_per_node), _MAX_EVICTIONS)
        for removed_count, trial_rows in enumerate(rounds, 1):
            for node_index in np.flatnonzero(self._pod_fits_rows(trial_rows)).tolist():
                victims_by_node_index.setdefault(node_index, evictable_per_node[node_index][:removed_count])
        for node_index, victim_ids in islice(victims_by_node_index.items(), 2):
            if victim_ids:
                yield self._eviction_step(self._necessary_victims(node_index, victim_ids))

    def _necessary_victims(self, node_index: int, victim_ids: list[int]) -> list[int]:
        """Return the victims that must really leave a node. Try to spare each one, the most important first."""
        necessary_ids = victim_ids
        for spared_id in reversed(victim_ids):
            other_ids = [pod_id for pod_id in necessary_ids if pod_id != spared_id]
            if other_ids and self._fits_without(self._node_rows[[node_index]], [other_ids])[0]:
                necessary_ids = other_ids
        return necessary_ids

    def evictions_on_other_nodes(self) -> Iterator[CandidateStep]:
        """Propose evicting single pods from nodes outside the trial. The filters are not run for these guesses."""
        if not any(self._reads_pods_on_other_nodes(plugin_name) for plugin_name in self._context.rejected_by_plugin):
            return
        node_row_by_pod = self._cluster.pods.node
        is_bound_elsewhere = (node_row_by_pod >= 0) & ~np.isin(node_row_by_pod, self._node_rows)
        for pod_id in np.flatnonzero(is_bound_elsewhere).tolist():
            if self._may_block_from_other_node(self._pod_records[pod_id]) and self._is_evictable(pod_id):
                # The eviction helps other nodes than the victim's own.
                yield replace(self._eviction_step([pod_id]), node_row=None)

    def _may_block_from_other_node(self, other: PodRecord) -> bool:
        """Guess whether a pod blocks the pending pod through anti-affinity, topology spread or a shared device."""
        pending = self._context.record
        if other.pod_class.terms.required_anti:
            return True
        if other.pod.metadata.labels == pending.pod.labels and other.namespace == pending.namespace:
            return True  # Spread constraints and anti-affinity usually select the pod's own labels.
        return bool(pending.pod.spec.resource_claims and other.pod.spec.resource_claims)

    def _reads_pods_on_other_nodes(self, plugin: str) -> bool:
        """Return whether a plugin can reject a node because of pods elsewhere, as InterPodAffinity can."""
        spec = self._context.framework.plugin(plugin).spec
        return spec.refuses_for_pods and spec.reads in (Reads.PODS, Reads.ANYTHING)

    def scale_down_fixes(self) -> Iterator[CandidateStep]:
        """Propose the smallest scale-down that helps, for each of the few workloads with the lowest priority."""
        priorities = self._priorities_of_scalable_workloads()
        lowest_first = sorted(priorities, key=lambda workload_key: (priorities[workload_key], workload_key))
        for workload_key in lowest_first[:_MAX_SCALED_WORKLOADS]:
            yield from islice(self._scale_down_steps(workload_key), 1)

    def _priorities_of_scalable_workloads(self) -> dict[WorkloadKey, int]:
        """Map each other workload that a user can scale down to the highest priority of its pods on these nodes."""
        ownership = self._context.ownership
        priority_by_workload = dict[WorkloadKey, int]()
        own_workload = ownership.root_owner(self._context.pod)
        store = self._context.cluster.objects
        # An autoscaler would undo a manual scale-down.
        autoscaled_workloads = bounds_by_target(
            [*store.all(HorizontalPodAutoscaler).values(), *store.all(ScaledObject).values()]
        )
        for pod_id in chain.from_iterable(self._pod_ids_per_node):
            source_pod = self._pod_records[pod_id].pod.source
            if source_pod is None or source_pod.metadata.controller is None or not self._is_evictable(pod_id):
                continue
            # An operator would undo it too. The top owner of an operator's pod is not of a scalable kind.
            workload_key = ownership.top_owner(source_pod)
            if (
                workload_key.kind in _SCALABLE_KINDS
                and workload_key != own_workload
                and workload_key not in autoscaled_workloads
            ):
                highest_so_far = priority_by_workload.get(workload_key, -_SYSTEM_CRITICAL_PRIORITY)
                priority_by_workload[workload_key] = max(highest_so_far, self._pod_records[pod_id].priority)
        return priority_by_workload

    def _scale_down_steps(self, workload_key: WorkloadKey) -> Iterator[CandidateStep]:
        """Yield the scale-downs of a workload after which the pending pod fits, the smallest first.

        The controller chooses which replicas to delete, so the trial removes them in the controller's order.
        """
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
        deletable_pods = pods[:-1]  # The last replica stays.
        deleted_ids = [pod_id_by_name[pod.name] for pod in deletable_pods[:_MAX_EVICTIONS]]
        # hosts_pod[i, j] is whether node i runs the pod that is deleted in round j.
        hosts_pod = self._node_rows[:, None] == self._cluster.pods.node[deleted_ids]
        rounds = self._remove_in_rounds(self._node_rows, np.where(hosts_pod, deleted_ids, _NO_POD).tolist())
        for removed_count, trial_rows in enumerate(rounds, 1):
            affected_rows = hosts_pod[:, removed_count - 1]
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
        """Return the ID and the object of each pod of a workload that is on a node.

        The lookup goes by pod class, which is a group of equivalent pods, because replacement pods can reuse names.
        """
        pod_table = self._cluster.pods

        def belongs_to_workload(class_index: int) -> bool:
            pod_class = pod_table.classes[class_index]
            sample_pod = pod_class.pod.source
            if sample_pod is None or pod_class.namespace != workload_key.namespace or pod_class.controller is None:
                return False
            return self._context.ownership.root_owner(sample_pod) == workload_key

        is_class_in_workload = np.array([belongs_to_workload(index) for index in range(len(pod_table.classes))])
        is_bound_replica = is_class_in_workload[pod_table.pod_class] & (pod_table.node >= 0)
        replicas = []
        for pod_id in np.flatnonzero(is_bound_replica).tolist():
            pod = self._pod_records[pod_id].pod.source
            if pod is not None:
                replicas.append((pod_id, pod))
        return replicas

    def _is_evictable(self, pod_id: int) -> bool:
        """Return whether a fix may evict a pod."""
        pod_record = self._pod_records[pod_id]
        return not (
            is_daemon_set_pod(pod_record.pod)
            or is_static_pod(pod_record.pod)
            or pod_record.priority >= _SYSTEM_CRITICAL_PRIORITY
            or pod_record.pod.is_terminating
            or pod_id in self._context.protected_pods
        )

    def _eviction_order(self, pod_id: int) -> tuple[object, ...]:
        """Return a sort key that prefers low priority, then pods that are recreated, idle a GPU, or are small."""
        pod_record = self._pod_records[pod_id]
        size_relative_to_pending_pod = sum(
            pod_record.pod_class.requests.get(resource_name, 0) / requested_amount
            for resource_name, requested_amount in self._context.requests.items()
        )
        return (
            pod_record.priority,
            not is_recreated(pod_record.pod),
            not idles_accelerator(pod_record.pod.spec, self._context.spec),
            size_relative_to_pending_pod,
            pod_record.full_name,
        )

    def _eviction_step(self, pod_ids: list[int]) -> CandidateStep:
        """Return the candidate that evicts pods of one node. It counts as a move if all of them are recreated."""
        row = int(self._cluster.pods.node[pod_ids[0]])
        pod_records = [self._pod_records[pod_id] for pod_id in pod_ids]
        pod_names_text = format_names([pod_record.full_name for pod_record in pod_records], 3)
        are_all_recreated = all(is_recreated(pod_record.pod) for pod_record in pod_records)
        return CandidateStep(
            FixKind.MOVE if are_all_recreated else FixKind.EVICT,
            f"Evict {pod_names_text} from {self._cluster.nodes.names[row]}",
            tuple(
                _pod_eviction(pod_record, will_be_recreated=is_recreated(pod_record.pod)) for pod_record in pod_records
            ),
            cost_factor=len(pod_ids),
            node_row=row,
        )


def _pod_eviction(pod_record: PodRecord, *, will_be_recreated: bool) -> PodEviction:
    return PodEviction(pod_record.id, Reference("Pod", pod_record.namespace, pod_record.name), will_be_recreated)
