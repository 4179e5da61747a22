"""A cache of scheduling failures. Pods that look the same to filters fail until the cluster changes.

Reusing a failure still advances the start of the node search.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Final

from kschedctl.control_plane.scheduler.cache.bounded_cache import MIB, BoundedCache
from kschedctl.control_plane.scheduler.cache.pod_group_members import pod_group_key
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.framework.plugin_spec import Reads
from kschedctl.control_plane.scheduler.framework.runtime import Framework, PreFilterPhase

_MAX_CACHE_BYTES: Final = 64 * MIB
_BYTES_PER_NODE: Final = 64
"""Approximate size of a decision's arrays, in bytes per node."""
_CACHEABLE_READS: Final = (Reads.NODES, Reads.USAGE, Reads.ROW)


class FailureCache:
    """Failed decisions since the cluster last changed.

    Each is keyed by profile and pod class, and also by the pod's filter states, which many workloads share.
    """

    def __init__(self) -> None:
        self._cluster_revision = -1
        self._failed_decisions: BoundedCache[Hashable, Decision] = BoundedCache(_MAX_CACHE_BYTES)

    def find_by_class(self, framework: Framework, pod: PodRecord, cluster: ClusterState) -> Decision | None:
        """Return the failed decision of a pod in the same class, if it is still valid."""
        if not self._has_failures_for(pod, cluster):
            return None
        return self._failed_decisions.get(_class_key(framework, pod))

    def _has_failures_for(self, pod: PodRecord, cluster: ClusterState) -> bool:
        is_current = self._cluster_revision == cluster.journal.revision
        return is_current and bool(self._failed_decisions) and _is_interchangeable(pod, cluster)

    def find_by_filter_state(
        self, framework: Framework, pod: PodRecord, pre_filter_phase: PreFilterPhase, cluster: ClusterState
    ) -> Decision | None:
        """Return the failed decision of a pod with the same PreFilter states, if it is still valid."""
        if not self._has_failures_for(pod, cluster):
            return None
        filter_state_key = _filter_state_key(framework, pod, pre_filter_phase, cluster)
        return None if filter_state_key is None else self._failed_decisions.get(filter_state_key)

    def store(self, framework: Framework, decision: Decision) -> None:
        """Cache a failed decision, unless it preempts pods or cannot be shared."""
        pod = decision.pod
        cluster = decision.cluster
        if decision.outcome is Outcome.SCHEDULED or decision.nominated_by_preemption:
            return
        if not framework.can_reuse_failures or not _is_interchangeable(pod, cluster):
            return
        if self._cluster_revision != cluster.journal.revision:
            self._cluster_revision = cluster.journal.revision
            self._failed_decisions.clear()
        size_bytes = 0 if decision.evaluation is None else _BYTES_PER_NODE * cluster.nodes.count
        self._failed_decisions.put(_class_key(framework, pod), decision, size_bytes)
        if decision.pre_filter_phase is not None:
            filter_key = _filter_state_key(framework, pod, decision.pre_filter_phase, cluster)
            if filter_key is not None:
                self._failed_decisions.put(filter_key, decision, 0)


def _class_key(framework: Framework, pod: PodRecord) -> Hashable:
    return framework.profile.scheduler_name, pod.pod_class.index


def _filter_state_key(
    framework: Framework, pod: PodRecord, pre_filter_phase: PreFilterPhase, cluster: ClusterState
) -> Hashable | None:
    """Return a key for all that filters and preemption read from the pod, or None if no key captures it."""
    if pre_filter_phase.status is not None or pre_filter_phase.nodes is not None:
        return None
    if framework.post_filter_reads_more_fields or pod_group_key(pod) is not None:
        return None
    filter_key = framework.filter_cache_key(pod, pre_filter_phase, cluster, _CACHEABLE_READS)
    return None if filter_key is None else (filter_key, pod.pod.preemption_policy)


def _is_interchangeable(pod: PodRecord, cluster: ClusterState) -> bool:
    """Return whether the class alone decides: the pod has no per-pod claims, node name or nomination."""
    has_own_claims = pod.pod_class.has_own_claims
    return not has_own_claims and not pod.pod.node_name and not cluster.nominated_node(pod.id)
