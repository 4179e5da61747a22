"""A per-node cache of preemption dry runs, shared by preemptors with equal filter states.

If filters read only a node's own pods, its victims depend only on those pods, its nominated pods and the
PDBs. Preemptors from different workloads often have the same requests and priority, and few nodes change
between them.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from typing import Final

import numpy as np
from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.bounded_cache import MIB, BoundedCache
from kschedctl.control_plane.scheduler.cache.change_log import LogCursor, PodMove
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.node_table import NodeTable
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin_spec import Reads
from kschedctl.control_plane.scheduler.framework.runtime import Framework, PreFilterPhase
from kschedctl.control_plane.scheduler.framework.status import Status
from kschedctl.control_plane.scheduler.preemption.result import Candidates, DryRunResult

_MAX_CACHE_BYTES: Final = 64 * MIB
_CACHEABLE_READS: Final = (Reads.USAGE, Reads.ROW)


class DryRunCache:
    """A cluster's cached dry runs, keyed by profile, priority and filter states."""

    def __init__(self) -> None:
        self._dry_runs_by_key: BoundedCache[Hashable, _CachedDryRuns] = BoundedCache(_MAX_CACHE_BYTES)

    def __reduce__(self) -> tuple[type[DryRunCache], tuple[()]]:
        """Pickle as an empty cache."""
        return type(self), ()

    @classmethod
    def for_cluster(cls, cluster: ClusterState) -> DryRunCache:
        """Return the cluster's instance."""
        return cluster.extension(cls, lambda _: cls())

    def dry_run(
        self,
        framework: Framework,
        phase: PreFilterPhase,
        pod: PodRecord,
        cluster: ClusterState,
        potential_rows: Ints,
        run_uncached: Callable[[Ints], DryRunResult],
    ) -> DryRunResult:
        """Return the dry run for the `potential_rows` rows, int64 (R,), calling `run_uncached` for uncached rows."""
        filter_cache_key = framework.filter_cache_key(pod, phase, cluster, _CACHEABLE_READS)
        if filter_cache_key is None:
            return run_uncached(potential_rows)
        cached_dry_runs = self._dry_runs_by_key.get(filter_cache_key)
        if cached_dry_runs is None or not cached_dry_runs.is_reusable_for(cluster):
            cached_dry_runs = _CachedDryRuns.empty(cluster)
        cacheable_mask = _passes_node_filters(framework, phase, pod, cluster, potential_rows)
        dry_run_result = cached_dry_runs.dry_run(pod, cluster, potential_rows, cacheable_mask, run_uncached)
        self._dry_runs_by_key.put(filter_cache_key, cached_dry_runs, cached_dry_runs.nbytes)
        return dry_run_result


def _passes_node_filters(
    framework: Framework, phase: PreFilterPhase, pod: PodRecord, cluster: ClusterState, potential_rows: Ints
) -> Mask:
    """Return the nodes that pass the node-only filters, bool (R,). Only their results are cached."""
    rows = Rows(cluster, potential_rows)
    passing_mask = np.ones(len(potential_rows), bool)
    for plugin in framework.plugins_at(ExtensionPoint.FILTER):
        if plugin.name in phase.skipped or plugin.spec.reads is not Reads.NODES:
            continue
        if not framework.can_run_filter(plugin):
            return np.zeros(len(potential_rows), bool)
        filter_codes = plugin.filter(framework.filter_state(plugin, pod, phase, cluster), rows).codes
        if filter_codes is not None:
            passing_mask &= filter_codes == 0
    return passing_mask


class _CachedDryRuns(Struct):
    """The cached dry-run results for one key.

    Attributes:
        nodes: The node table that the results are valid for.
        objects: The object store, including PDBs, that the results are valid for.
        move_cursor: The cursor into the log of pod moves.
        nomination_cursor: The cursor into the log of nomination changes.
        status_updates_seen: The number of `PodTable.status_update_log` entries consumed.
        is_cached: bool (N,), rows with a valid cached result.
        candidates: The candidates among those rows, plus stale entries.
        failed: The status of each row that is not a candidate.
    """

    nodes: NodeTable
    objects: object
    move_cursor: LogCursor[PodMove]
    nomination_cursor: LogCursor[str]
    status_updates_seen: int
    is_cached: Mask
    candidates: Candidates
    failed: dict[int, Status] = field(default_factory=dict)

    @classmethod
    def empty(cls, cluster: ClusterState) -> _CachedDryRuns:
        """Create an empty entry."""
        return cls(
            cluster.nodes,
            cluster.objects,
            cluster.changes.cursor(),
            cluster.nominations.changes.cursor(),
            len(cluster.pods.status_update_log),
            np.zeros(cluster.nodes.count, bool),
            Candidates.empty(),
        )

    @property
    def nbytes(self) -> int:
        return self.is_cached.nbytes + self.candidates.nbytes

    def is_reusable_for(self, cluster: ClusterState) -> bool:
        """Return whether it can be brought up to date for a cluster."""
        return self.move_cursor.log is cluster.changes and self.objects is cluster.objects

    def dry_run(
        self,
        pod: PodRecord,
        cluster: ClusterState,
        potential_rows: Ints,
        cacheable_mask: Mask,
        run_uncached: Callable[[Ints], DryRunResult],
    ) -> DryRunResult:
        """Run a dry run through the cache. `cacheable_mask`, bool (R,), marks the cacheable nodes."""
        self._invalidate_changed_rows(cluster)
        row_of = cluster.nodes.row_of
        # A pod ignores its own nomination, so its nominated node looks different to it than to other pods.
        nominated_rows = [row_of[node] for node in cluster.nominations.nodes_for_uid(pod.pod.uid) if node in row_of]
        self.is_cached[nominated_rows] = False
        uncached_rows = potential_rows[~(cacheable_mask & self.is_cached[potential_rows])]
        if len(uncached_rows):
            self._store(uncached_rows, run_uncached(uncached_rows))
        self.is_cached[nominated_rows] = self.is_cached[potential_rows[~cacheable_mask]] = False
        candidates = self.candidates.on_rows(potential_rows)
        if len(candidates) == len(potential_rows):
            return DryRunResult(candidates, {})
        failed = self.failed
        return DryRunResult(candidates, {row: failed[row] for row in potential_rows.tolist() if row in failed})

    def _invalidate_changed_rows(self, cluster: ClusterState) -> None:
        """Invalidate the rows that changed since the last call."""
        pod_moves = self.move_cursor.read_new()
        nominations = self.nomination_cursor.read_new()
        pods = cluster.pods
        if pod_moves is None or nominations is None:
            self.is_cached[:] = False
        else:
            row_of = cluster.nodes.row_of
            self.is_cached[[move.row for move in pod_moves]] = False
            self.is_cached[[row_of[node] for node in nominations if node in row_of]] = False
        updated_pods = [pod for pod in pods.status_update_log[self.status_updates_seen :] if pod < len(pods)]
        self.is_cached[pods.node[updated_pods]] = False
        self.status_updates_seen = len(pods.status_update_log)
        if self.nodes is not cluster.nodes:
            self.is_cached[cluster.nodes.rows_differing_from(self.nodes)] = False
            self.nodes = cluster.nodes

    def _store(self, rows: Ints, dry_run_result: DryRunResult) -> None:
        """Store the results for `rows`."""
        self.candidates = self.candidates.with_rows(rows, dry_run_result.candidates)
        for row in rows.tolist():
            self.failed.pop(row, None)
        self.failed.update(dry_run_result.failed)
        self.is_cached[rows] = True
