"""The plugin interface.

A plugin evaluates all nodes at once. The runner builds its state once per pod equivalence class and passes it
*rows*: real nodes, or hypothetical ones with pods added or removed. The runner then attaches the plugin's
name to its results, applies weights and merges them.

In `filter`, read node usage from the given rows and never from the cluster's own columns. Preemption and all
what-if analysis depend on this.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from enum import Enum, auto
from typing import TYPE_CHECKING, Any, ClassVar, Final, Generic, Protocol, TypeVar

import numpy as np
import numpy.typing as npt
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Column, Mask
from kschedctl.control_plane.scheduler.framework.cluster_event import Interest
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.placement import (
    GroupPostFilterResult,
    Placement,
    PlacementTrial,
    PodGroupInfo,
)
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause
from kschedctl.control_plane.scheduler.framework.status import Background, Detail, Status
from kschedctl.control_plane.scheduler.framework.verdicts import PASS, Verdicts

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.cache.node_rows import Rows
    from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
    from kschedctl.control_plane.scheduler.cache.state import ClusterState
    from kschedctl.control_plane.scheduler.framework.versions import FeatureGates, VersionBehavior

Scores = npt.NDArray[np.int64]

FilterState = TypeVar("FilterState")
"""The state that a plugin's PreFilter passes to its Filter."""
ScoreState = TypeVar("ScoreState")
"""The state that a plugin's PreScore passes to its Score."""


class NoState(Enum):
    """The type of the `MISSING_STATE` sentinel."""

    STATE = auto()


MISSING_STATE: Final = NoState.STATE
"""The state of a plugin whose PreFilter or PreScore was never run for this pod."""


class PluginContext(Struct, frozen=True):
    """A plugin's configuration: its arguments, version-specific behavior and feature gates."""

    facts: VersionBehavior
    gates: FeatureGates
    args: Any
    """The plugin's typed arguments with defaults applied, or None if it takes none."""
    points: frozenset[ExtensionPoint] = frozenset(ExtensionPoint)
    """The extension points at which the profile enables the plugin."""


class PreFilterResult(Struct, Generic[FilterState], frozen=True):
    """The result of a plugin's PreFilter."""

    state: FilterState | None = None
    """Passed to `filter`, `change` and `details`, which must not modify it."""
    skip: bool = False
    """Skip this plugin's Filter and row hooks for the pod."""
    for_good: bool = False
    """The skip also holds for equivalent pods as pods are added and removed.

    It expires when nodes or other objects change, or when a pod with new inter-pod affinity terms appears.
    """
    status: Status | None = None
    """A rejection or error that applies to all nodes."""
    nodes: frozenset[str] | None = None
    """The only nodes that can match, or None for all nodes."""


class PreScoreResult(Struct, Generic[ScoreState], frozen=True):
    """The result of a plugin's PreScore."""

    state: ScoreState | None = None
    skip: bool = False
    """Skip the plugin's Score for this pod."""
    for_good: bool = False
    """The skip holds for any set of feasible nodes, under the conditions of `PreFilterResult.for_good`."""
    status: Status | None = None
    """An error that fails the cycle."""
    reads_devices: bool = False
    """Scores depend on allocated devices, so they change with ResourceClaims, which rows do not track."""
    counts_nodes: bool = False
    """A node's score depends on which other nodes exist."""


class PermitResult(Struct, frozen=True):
    """The result of Permit for a reserved pod, and its effect on other pods waiting on the same plugin.

    Attributes:
        status: A rejection or error. None means that the pod is allowed or waits.
        wait: The wait timeout in seconds, capped at 15 minutes. None means no wait.
        reason: Why the pod waits.
        lets_go: Ids of waiting pods to allow.
        turns_away: Ids of waiting pods to reject.
        activates: Ids of queued pods to move to the active queue.
        gives_up_with: Ids of waiting pods. This pod times out no later than the first of them.
    """

    status: Status | None = None
    wait: float | None = None
    reason: str = ""
    lets_go: tuple[int, ...] = ()
    turns_away: tuple[int, ...] = ()
    activates: tuple[int, ...] = ()
    gives_up_with: tuple[int, ...] = ()


PERMITTED: Final = PermitResult()
"""Allow the pod to bind."""


class RowState(Protocol):
    """The per-row state of a plugin with row hooks, for hypothetical rows."""

    def take(self, positions: npt.NDArray[np.int64]) -> RowState:
        """Return an independent copy for some of the rows, positions int64 (k,)."""


class Plugin(Generic[FilterState, ScoreState]):
    """Base class of all plugins, with a default for every extension point.

    The runner calls only the extension points listed in `spec`.
    """

    spec: ClassVar[PluginSpec]
    """The plugin's name, extension points and other metadata."""

    def __init__(self, context: PluginContext) -> None:
        self.context = context
        self.name: str = self.spec.name
        self.score_state_missing = self.spec.score_state_missing
        """Copied from the spec. A plugin may override it based on the profile."""

    def pre_enqueue(self, pod: PodRecord, cluster: ClusterState) -> str | None:
        """Return a message to keep the pod out of the queue, or None to admit it. Called first, once per pod."""
        return None

    def queue_order(self, pod: PodRecord, cluster: ClusterState) -> tuple[Any, ...]:
        """Return the QueueSort key. The smallest key goes first, and ties keep arrival order."""
        raise NotImplementedError(f"{self.name} does not implement QueueSort")

    def signature(self, pod: PodRecord, cluster: ClusterState) -> Mapping[str, object] | None:
        """Return the pod fields that the plugin reads, so equivalent pods share scores. None disables sharing."""
        return None

    def interests(self) -> tuple[Interest, ...]:
        """Return the events that may unblock a pod that this plugin rejected or gated."""
        return ()

    def pre_filter(self, pod: PodRecord, cluster: ClusterState) -> PreFilterResult[FilterState]:
        """Build this pod's state, and optionally skip, reject, or narrow the node set. May read the whole cluster."""
        return PreFilterResult()

    def filter(self, state: FilterState, rows: Rows) -> Verdicts:
        """Return a verdict for each of the R rows.

        `rows.wanted` marks the rows whose verdict will be read. A plugin that searches row by row may skip
        the others; a vectorized plugin can ignore it.

        `rows.undecided` marks the rows that no earlier filter rejected, which are the only ones that
        kube-scheduler would evaluate. The others are evaluated only for reports and must not affect state for
        later extension points.

        Both are bool (R,), or None for all rows.
        """
        return PASS

    def row_state(self, state: FilterState, rows: Rows) -> RowState | None:
        """Return a fresh per-row state for hypothetical rows before any change."""
        return None

    def change(
        self, state: FilterState, row_state: RowState, rows: Rows, pods: npt.NDArray[np.int64], sign: int
    ) -> None:
        """AddPod (sign +1) or RemovePod (-1) on many rows at once, called after the rows' own columns changed.

        Args:
            state: From `pre_filter`.
            row_state: From `row_state`; changed in place.
            rows: The hypothetical rows.
            pods: int64 (R,), a pod's id per row, or -1 if nothing changes on the row.
            sign: +1 or -1.
        """

    def post_filter(self, pod: PodRecord, state: FilterState | NoState, cluster: ClusterState) -> Status | None:
        """Run PostFilter and return its status, if any. DefaultPreemption is handled separately.

        `state` is MISSING if another plugin ended PreFilter before this one ran.
        """
        return None

    def carry_out(self, pod: PodRecord, state: FilterState | NoState, cluster: ClusterState) -> bool:
        """Apply what `post_filter` decided, through the journal. Return whether the pod should be retried."""
        return False

    def pre_score(
        self, pod: PodRecord, cluster: ClusterState, feasible: npt.NDArray[np.int64]
    ) -> PreScoreResult[ScoreState]:
        """Build the state for scoring. `feasible` is int64 (F,), the rows of the nodes that passed Filter."""
        return PreScoreResult()

    def score(self, state: ScoreState, rows: Rows) -> Scores | Status:
        """Return the raw score of each of the R rows, int64 (R,), or an error that fails the cycle."""
        raise NotImplementedError(f"{self.name} does not implement Score")

    def normalize(self, state: ScoreState, scores: Scores, feasible: npt.NDArray[np.int64]) -> Scores:
        """Scale the feasible nodes' raw scores, int64 (F,), to 0..100."""
        return scores

    def reserve(self, pod: PodRecord, state: FilterState, cluster: ClusterState, row: int) -> Status | None:
        """Reserve anything that the pod uses beyond node resources. Record changes in the cluster's journal."""
        return None

    def reserve_unfiltered(self, pod: PodRecord, state: FilterState) -> Status | None:
        """Return the Reserve status for a nonexistent node from an extender, which Filter never saw."""
        return None

    def unreserve(self, pod: PodRecord, state: FilterState, cluster: ClusterState, row: int) -> None:
        """Release what `reserve` and `pre_bind` took for a pod that waited at Permit and was then rejected.

        This is not called if the cycle itself fails, because the journal undoes everything.
        """

    def permit(
        self, pod: PodRecord, state: FilterState, cluster: ClusterState, row: int, waiting: Sequence[PodRecord]
    ) -> PermitResult:
        """Allow, delay or reject the binding of a reserved pod.

        Args:
            pod: The pod, already assumed on the node.
            state: The state from `pre_filter`.
            cluster: The cluster. Waiting pods are also assumed on their nodes.
            row: The node.
            waiting: The pods waiting on this plugin, in order. Outside timed simulations this is empty, and a
                pod that would wait is allowed.
        """
        return PERMITTED

    def pre_bind(self, pod: PodRecord, state: FilterState, cluster: ClusterState, row: int) -> Status | None:
        """Commit what `reserve` took. As in `reserve`, record changes in the journal."""
        return None

    def group_post_filter(
        self, group: PodGroupInfo, members: Sequence[tuple[PodRecord, Any]], cluster: ClusterState
    ) -> GroupPostFilterResult | None:
        """Run PodGroupPostFilter for an unschedulable group, or return None to do nothing.

        DefaultPreemption is handled separately.

        Args:
            group: The top-level group.
            members: The evaluated members with this plugin's state, or MISSING if its PreFilter did not run.
            cluster: The cluster as it was before the cycle.
        """
        return None

    def generate_placements(
        self, group: PodGroupInfo, cluster: ClusterState, rows: npt.NDArray[np.int64]
    ) -> tuple[Placement, ...] | Status:
        """Return the placements to try for a group, sorted by name, or an error that ends its cycle.

        `rows`, int64 (n,), are the nodes available to the group, in snapshot order.
        """
        return (Placement("", rows),)

    def score_placement(self, trial: PlacementTrial, cluster: ClusterState) -> int:
        """Return the raw score of a feasible placement. The cluster is as it was before the cycle."""
        raise NotImplementedError(f"{self.name} does not implement PlacementScore")

    def normalize_placements(self, scores: Scores) -> Scores | Status:
        """Scale raw placement scores, int64 (P,), to 0..100, or return an error that ends the cycle."""
        return scores

    def works_before_binding(self, state: FilterState | None) -> bool:
        """Return whether PreBind has something to write for a pod with this state."""
        return False

    def details(self, state: FilterState, rows: Rows, row: int) -> tuple[Detail, ...]:
        """Explain why `filter` rejects one row. Called only for rows that appear in a report."""
        return ()

    def detail_inputs(self, state: FilterState, rows: Rows) -> Sequence[Column] | None:
        """Return arrays of shape (R,) that decide `details`, so that reports describe one of many equal rows.

        None means that each row may have its own.
        """
        return None

    def details_of(self, state: FilterState, rows: Rows, index: npt.NDArray[np.int64]) -> list[tuple[Detail, ...]]:
        """Return `details` for the rows at `index`, int64 (k,). Equal details share one tuple."""
        interned_details: dict[tuple[Detail, ...], tuple[Detail, ...]] = {}
        row_details = [self.details(state, rows, row) for row in index.tolist()]
        return [interned_details.setdefault(details, details) for details in row_details]

    def background(
        self, pod: PodRecord, cluster: ClusterState, state: FilterState | None, feasible: npt.NDArray[np.int64] | None
    ) -> tuple[Background, ...]:
        """Return the cluster-wide data behind the plugin's results. Called once per reported decision.

        Args:
            pod: The pod being scheduled.
            cluster: The cluster at the time of the decision.
            state: The state from `pre_filter`, or None if the plugin skipped or PreFilter did not run.
            feasible: int64 (F,), the scored rows, or None if nothing was scored.
        """
        return ()

    def score_gap(
        self, pod: PodRecord, cluster: ClusterState, feasible: npt.NDArray[np.int64], row: int, other: int
    ) -> str:
        """Explain why two nodes scored differently, or return an empty string.

        Args:
            pod: The pod being scheduled.
            cluster: The cluster at the time of the decision.
            feasible: int64 (F,), the scored rows.
            row: The selected node.
            other: The runner-up.
        """
        return ""

    def pre_filter_cause(self, pod: PodRecord, cluster: ClusterState) -> Cause:
        """Return why `pre_filter` rejected the pod or narrowed the node set."""
        return Cause()

    def advice(self, pod: PodRecord, cluster: ClusterState) -> str | None:
        """Suggest a fix for a pod that `pre_filter` rejects, or return None."""
        return None


AnyPlugin = Plugin[Any, Any]
"""A plugin with any state types. The runner passes states along without inspecting them."""


def wanted_rows(mask: Mask, wanted_mask: Mask | None) -> npt.NDArray[np.int64]:
    """Return the rows of `mask` that are wanted, int64, for filters that search row by row."""
    selected_mask = mask if wanted_mask is None else mask & wanted_mask
    return np.flatnonzero(selected_mask).astype(np.int64)
