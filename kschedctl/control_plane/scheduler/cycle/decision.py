"""The value type for one pod's scheduling decision."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from typing import TYPE_CHECKING, Any, Final

import numpy as np
import numpy.typing as npt
from msgspec import Struct
from msgspec.structs import force_setattr, replace

from kschedctl.control_plane.scheduler.cycle.evaluation import Evaluation
from kschedctl.control_plane.scheduler.cycle.group_summary import GroupSummary
from kschedctl.control_plane.scheduler.extenders.chain import EXTENDER_PLUGIN_NAME, ExtenderFilterResult
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.filter_phase import FilterPhase
from kschedctl.control_plane.scheduler.framework.runtime import Framework, PreFilterPhase
from kschedctl.control_plane.scheduler.framework.scoring import ScorePhase
from kschedctl.control_plane.scheduler.framework.status import Background, Code, Detail, Status
from kschedctl.control_plane.scheduler.preemption.result import PreemptionResult
from kschedctl.errors import StaleDecisionError
from kschedctl.objects.reporting.upstream_bug import UpstreamBug

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
    from kschedctl.control_plane.scheduler.cache.state import ClusterState


REASON_DROPPED_BY_EXTENDER: Final = "filtered out, no reason given"
"""The reason reported for a node that an extender omits from its response."""


class Outcome(StrEnum):
    """The outcome of a scheduling attempt."""

    SCHEDULED = "Scheduled"
    UNSCHEDULABLE = "Unschedulable"
    GATED = "Gated"
    """PreEnqueue keeps the pod out of the queue."""
    ERROR = "Error"
    """A plugin error aborted the cycle."""
    INVALID = "Invalid"
    """The API server would reject the pod."""
    NO_PROFILE = "NoProfile"
    """No profile handles the pod's schedulerName."""
    TERMINATING = "Terminating"
    """The pod is being deleted and is not scheduled."""
    NOT_CREATED = "NotCreated"
    """A controller refuses the pod."""


class Decision(Struct, frozen=True):
    """What kube-scheduler would decide for one pod.

    Per-node messages are built on demand from the cluster state. After the cluster changes, reading them
    raises `StaleDecisionError` until the change is undone.

    Attributes:
        pod: The pod being scheduled.
        cluster: The cluster that the decision was made in.
        outcome: The outcome of the attempt.
        message: Why the pod was gated, was rejected, or hit an error.
        framework: The profile that handled the pod, if any.
        evaluation: The plugin results, possibly shared with equivalent pods. None if no plugin ran.
        examined: bool (N,), nodes that have their own verdict. Sampling or PreFilter may exclude some.
        feasible: int64 (F,), the rows that passed, in search order. Unknown nodes returned by an extender get
            rows after those of the cluster; see `node_names`.
        scores: The score table for `feasible`.
        tied: int64 (T,), the rows with the highest total, unordered. A node that an extender returned twice
            appears twice. None if no node was selected or `evaluation.leaders` holds the ties.
        selected: The selected row.
        evaluated: The number of nodes evaluated.
        event: The message of the FailedScheduling event.
        event_reasons: The reasons that it lists, without their counts.
        preemption: The DefaultPreemption result, if it ran.
        group: The result for the pod's group, if it has one.
        extender_result: Extender filter results, which override those of plugins. None if no extender was
            called.
        keeps_nomination: Whether the pod keeps its nominated node after this failure.
        fault: The known kube-scheduler bug that caused the error outcome, if any.
        revision: The cluster's journal revision at the time of the decision.
    """

    pod: PodRecord
    cluster: ClusterState
    outcome: Outcome
    message: str = ""
    framework: Framework | None = None
    evaluation: Evaluation | None = None
    examined: npt.NDArray[np.bool_] | None = None
    feasible: npt.NDArray[np.int64] | None = None
    scores: ScorePhase | None = None
    tied: npt.NDArray[np.int64] | None = None
    selected: int | None = None
    evaluated: int = 0
    event: str = ""
    preemption: PreemptionResult | None = None
    keeps_nomination: bool = False
    group: GroupSummary | None = None
    extender_result: ExtenderFilterResult | None = None
    fault: UpstreamBug | None = None
    revision: int = -1
    event_reasons: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        if self.revision < 0:
            force_setattr(self, "revision", self.cluster.journal.revision)

    def updated(self, **changes: Any) -> Decision:
        """Return a copy with `changes` applied, stamped with the cluster's current revision."""
        return replace(self, **{"revision": -1, **changes})

    def raise_if_stale(self) -> None:
        """Raise StaleDecisionError if the cluster has changed, since messages would describe the wrong state."""
        if self.revision != self.cluster.journal.revision:
            raise StaleDecisionError(
                f"the cluster has changed since the decision for {self.pod.full_name}, so its node details "
                "are out of date",
                hint="Read it before the cluster changes, or undo the changes.",
            )

    @property
    def pre_filter_phase(self) -> PreFilterPhase | None:
        """The PreFilter result."""
        return None if self.evaluation is None else self.evaluation.phase

    @property
    def pre_filter(self) -> Status | None:
        """The status with which PreFilter rejected the pod."""
        if self.evaluation is None or self.outcome is not Outcome.UNSCHEDULABLE:
            return None
        return self.evaluation.phase.status

    @property
    def absent_nodes_status(self) -> Status | None:
        """The status of the nodes that PreFilter excluded."""
        return None if self.evaluation is None or self.examined is None else self.evaluation.absent_nodes_status

    @property
    def filters(self) -> FilterPhase | None:
        """The Filter verdicts for all nodes."""
        return None if self.evaluation is None else self.evaluation.filters

    @property
    def ties(self) -> tuple[int, ...]:
        """The rows tied for the highest total score, sorted by node name."""
        names = self.node_names
        tied_rows = self.tied
        if tied_rows is None and self.selected is not None and self.evaluation and self.evaluation.best_nodes:
            self.raise_if_stale()
            tied_rows = self.evaluation.best_nodes.tied
        return () if tied_rows is None else tuple(sorted(set(tied_rows.tolist()), key=lambda row: names[row]))

    @property
    def node_names(self) -> list[str]:
        """Node names by row, followed by any unknown nodes that extenders returned."""
        names = self.cluster.nodes.names
        return names if not self.unknown_nodes else [*names, *self.unknown_nodes]

    @property
    def unknown_nodes(self) -> Mapping[str, str]:
        """The feasible nodes that are not in the cluster, each mapped to the extender that returned it."""
        return {} if self.extender_result is None else self.extender_result.unknown_nodes

    @property
    def selected_unknown_node(self) -> bool:
        """Whether the selected node came from an extender and is not in the cluster."""
        return self.selected is not None and self.selected_node in self.unknown_nodes

    @property
    def selected_node(self) -> str | None:
        """The name of the selected node."""
        return None if self.selected is None else self.node_names[self.selected]

    @property
    def nominated_by_preemption(self) -> bool:
        """Whether preemption nominated a node for the pod."""
        return self.preemption is not None and self.preemption.nominated is not None

    @property
    def unschedulable_plugins(self) -> frozenset[str]:
        """The plugins that rejected the pod on any node. Their queueing hints decide when it is requeued."""
        plugins: set[str] = set()
        if self.pre_filter_phase is not None:
            plugins |= self.pre_filter_phase.narrowed_by
        if self.pre_filter is not None and self.pre_filter.plugin:
            # A plugin that ends PreFilter with an unresolvable status is the only rejector.
            is_unresolvable = self.pre_filter.code is Code.UNRESOLVABLE
            plugins = {self.pre_filter.plugin} if is_unresolvable else plugins | {self.pre_filter.plugin}
        if self.filters is not None and self.examined is not None:
            plugins |= self.filters.rejecting_plugins(self.examined)
        if self.extender_result is not None and self.extender_result.node_count_changed:
            plugins.add(EXTENDER_PLUGIN_NAME)
        return frozenset(plugins)

    @property
    def is_resize(self) -> bool:
        """Whether this is about a running pod's deferred resize."""
        return self.framework is not None and self.framework.is_resize(self.pod)

    def row_status(self, row: int) -> Status | None:
        """Return the status that kube-scheduler reports for a node, or None if no plugin rejected it."""
        self.raise_if_stale()
        if self.extender_result is not None:
            status = self.extender_result.statuses.get(self.cluster.nodes.names[row])
            if status is not None:
                return Status(status.code, status.reasons)  # kube-scheduler reports no plugin name
        if self.filters is not None and self.examined is not None and self.examined[row]:
            return self.filters.row_status(row)
        return self.pre_filter or self.absent_nodes_status

    def extender_rejection(self, row: int) -> Status | None:
        """Return why an extender rejected a node, with its URL as the plugin name, or None if none did."""
        if self.extender_result is None:
            return None
        node_name = self.cluster.nodes.names[row]
        if node_name in self.extender_result.statuses:
            return self.extender_result.statuses[node_name]
        extender_url = self.extender_result.silently_dropped.get(node_name)
        return None if extender_url is None else Status(Code.UNRESOLVABLE, (REASON_DROPPED_BY_EXTENDER,), extender_url)

    def row_failures(self, row: int) -> tuple[Status, ...]:
        """Return every plugin that rejects a node, in profile order."""
        self.raise_if_stale()
        if status := self.extender_rejection(row):
            return (status,)
        if self.filters is not None and self.examined is not None and self.examined[row]:
            return self.filters.row_failures(row)
        default_status = self.pre_filter or self.absent_nodes_status
        return (default_status,) if default_status else ()

    def row_details(self, row: int) -> tuple[Detail, ...]:
        """Return the objects and numbers behind every rejection of a node."""
        self.raise_if_stale()
        phase = self.pre_filter_phase
        if self.filters is None or self.framework is None or phase is None or self.extender_rejection(row):
            return ()
        return self.filters.row_details(row, phase.states)

    def advice(self) -> str | None:
        """Return the rejecting plugin's suggested fix for a PreFilter rejection, if it has one."""
        self.raise_if_stale()
        if self.pre_filter is None or self.framework is None:
            return None
        for plugin in self.framework.plugins_at(ExtensionPoint.PRE_FILTER):
            if plugin.name == self.pre_filter.plugin:
                return plugin.advice(self.pod, self.cluster)
        return None

    def plugin_tables(self) -> tuple[Background, ...]:
        """Return the data behind the plugins' results, for reports. Empty if filters did not run."""
        self.raise_if_stale()
        framework = self.framework
        phase = self.pre_filter_phase
        if self.filters is None or framework is None or phase is None:
            return ()
        scored_rows = None if self.scores is None else self.scores.feasible
        if scored_rows is not None:
            scored_rows = scored_rows[scored_rows < self.cluster.nodes.count]
        plugins = (*framework.plugins_at(ExtensionPoint.FILTER), *framework.plugins_at(ExtensionPoint.SCORE))
        background_tables: list[Background] = []
        for plugin in dict.fromkeys(plugins):
            plugin_state = None if plugin.name in phase.skipped else phase.states.get(plugin.name)
            background_tables += plugin.background(self.pod, self.cluster, plugin_state, scored_rows)
        return tuple(background_tables)
