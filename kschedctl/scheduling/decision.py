"""The value type for one pod's scheduling decision."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from typing import TYPE_CHECKING, Any, Final

import numpy as np
import numpy.typing as npt
from msgspec import Struct
from msgspec.structs import force_setattr, replace

from kschedctl.errors import StaleDecisionError
from kschedctl.extenders.chain import EXTENDER, Passed
from kschedctl.framework.extension_points import ExtensionPoint
from kschedctl.framework.filter_phase import FilterPhase
from kschedctl.framework.runtime import Framework, PreFilterPhase
from kschedctl.framework.scoring import ScorePhase
from kschedctl.framework.status import Background, Code, Detail, Status
from kschedctl.objects.fault import Fault
from kschedctl.preemption.result import PreemptionResult
from kschedctl.scheduling.evaluation import Evaluation
from kschedctl.scheduling.group_answer import GroupAnswer

if TYPE_CHECKING:
    from kschedctl.cluster.pods import PodRecord
    from kschedctl.cluster.state import ClusterState


LEFT_OUT: Final = "filtered out, no reason given"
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
            rows after those of the cluster; see `names`.
        scores: The score table for `feasible`.
        tied: int64 (T,), the rows with the highest total, unordered. A node that an extender returned twice
            appears twice. None if no node was selected or `evaluation.leaders` holds the ties.
        selected: The selected row.
        evaluated: The number of nodes evaluated.
        event: The message of the FailedScheduling event.
        preemption: The DefaultPreemption result, if it ran.
        group: The result for the pod's group, if it has one.
        by_extenders: Extender filter results, which override those of plugins. None if no extender was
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
    group: GroupAnswer | None = None
    by_extenders: Passed | None = None
    fault: Fault | None = None
    revision: int = -1

    def __post_init__(self) -> None:
        if self.revision < 0:
            force_setattr(self, "revision", self.cluster.journal.revision)

    def with_(self, **changes: Any) -> Decision:
        """Return a copy with `changes` applied, stamped with the cluster's current revision."""
        return replace(self, **{"revision": -1, **changes})

    def check_readable(self) -> None:
        """Raise StaleDecisionError if the cluster has changed, since messages would describe the wrong state."""
        if self.revision != self.cluster.journal.revision:
            raise StaleDecisionError(
                f"the cluster has changed since the decision for {self.pod.full_name}, so its node details "
                "are out of date",
                hint="Read it before the cluster changes, or undo the changes.",
            )

    @property
    def phase(self) -> PreFilterPhase | None:
        """The PreFilter result."""
        return None if self.evaluation is None else self.evaluation.phase

    @property
    def pre_filter(self) -> Status | None:
        """The status with which PreFilter rejected the pod."""
        if self.evaluation is None or self.outcome is not Outcome.UNSCHEDULABLE:
            return None
        return self.evaluation.phase.status

    @property
    def absent(self) -> Status | None:
        """The status of the nodes that PreFilter excluded."""
        return None if self.evaluation is None or self.examined is None else self.evaluation.absent

    @property
    def filters(self) -> FilterPhase | None:
        """The Filter verdicts for all nodes."""
        return None if self.evaluation is None else self.evaluation.filters

    @property
    def ties(self) -> tuple[int, ...]:
        """The rows tied for the highest total score, sorted by node name."""
        names, tied = self.names, self.tied
        if tied is None and self.selected is not None and self.evaluation and self.evaluation.leaders:
            self.check_readable()
            tied = self.evaluation.leaders.tied
        return () if tied is None else tuple(sorted(set(tied.tolist()), key=lambda row: names[row]))

    @property
    def names(self) -> list[str]:
        """Node names by row, followed by any unknown nodes that extenders returned."""
        names = self.cluster.nodes.names
        return names if not self.made_up else [*names, *self.made_up]

    @property
    def made_up(self) -> Mapping[str, str]:
        """The feasible nodes that are not in the cluster, each mapped to the extender that returned it."""
        return {} if self.by_extenders is None else self.by_extenders.made_up

    @property
    def takes_made_up(self) -> bool:
        """Whether the selected node came from an extender and is not in the cluster."""
        return self.selected is not None and self.selected_node in self.made_up

    @property
    def selected_node(self) -> str | None:
        """The name of the selected node."""
        return None if self.selected is None else self.names[self.selected]

    @property
    def makes_room(self) -> bool:
        """Whether preemption nominated a node for the pod."""
        return self.preemption is not None and self.preemption.nominated is not None

    @property
    def rejectors(self) -> frozenset[str]:
        """The plugins that rejected the pod on any node. Their queueing hints decide when it is requeued."""
        found: set[str] = set()
        if self.phase is not None:
            found |= self.phase.narrowed_by
        if self.pre_filter is not None and self.pre_filter.plugin:
            # A plugin that ends PreFilter with an unresolvable status is the only rejector.
            ends = self.pre_filter.code is Code.UNRESOLVABLE
            found = {self.pre_filter.plugin} if ends else found | {self.pre_filter.plugin}
        if self.filters is not None and self.examined is not None:
            found |= self.filters.rejecting(self.examined)
        if self.by_extenders is not None and self.by_extenders.changed:
            found.add(EXTENDER)
        return frozenset(found)

    @property
    def is_resize(self) -> bool:
        """Whether this is about a running pod's deferred resize."""
        return self.framework is not None and self.framework.is_resize(self.pod)

    def status_of(self, row: int) -> Status | None:
        """Return the status that kube-scheduler reports for a node, or None if no plugin rejected it."""
        self.check_readable()
        if self.by_extenders is not None:
            status = self.by_extenders.statuses.get(self.cluster.nodes.names[row])
            if status is not None:
                return Status(status.code, status.reasons)  # kube-scheduler reports no plugin name
        if self.filters is not None and self.examined is not None and self.examined[row]:
            return self.filters.status_of(row)
        return self.pre_filter or self.absent

    def refusal_by_extender(self, row: int) -> Status | None:
        """Return why an extender rejected a node, with its URL as the plugin name, or None if none did."""
        if self.by_extenders is None:
            return None
        name = self.cluster.nodes.names[row]
        url = self.by_extenders.left_out.get(name)
        silent = None if url is None else Status(Code.UNRESOLVABLE, (LEFT_OUT,), url)
        return self.by_extenders.statuses.get(name, silent)

    def failures_of(self, row: int) -> tuple[Status, ...]:
        """Return every plugin that rejects a node, in profile order."""
        self.check_readable()
        if status := self.refusal_by_extender(row):
            return (status,)
        if self.filters is not None and self.examined is not None and self.examined[row]:
            return self.filters.failures_of(row)
        rest = self.pre_filter or self.absent
        return (rest,) if rest else ()

    def details_of(self, row: int) -> tuple[Detail, ...]:
        """Return the objects and numbers behind every rejection of a node."""
        self.check_readable()
        if (
            self.filters is None
            or self.framework is None
            or self.phase is None
            or self.refusal_by_extender(row)
        ):
            return ()
        return self.filters.details_of(row, self.phase.states)

    def advice(self) -> str | None:
        """Return the rejecting plugin's suggested fix for a PreFilter rejection, if it has one."""
        self.check_readable()
        if self.pre_filter is None or self.framework is None:
            return None
        refusing = (
            p for p in self.framework.at(ExtensionPoint.PRE_FILTER) if p.name == self.pre_filter.plugin
        )
        return next((plugin.advice(self.pod, self.cluster) for plugin in refusing), None)

    def background(self) -> tuple[Background, ...]:
        """Return the data behind the plugins' results, for reports. Empty if filters did not run."""
        self.check_readable()
        if self.filters is None or self.framework is None or self.phase is None:
            return ()
        scored = None if self.scores is None else self.scores.feasible
        if scored is not None:
            scored = scored[scored < self.cluster.nodes.count]
        points = (ExtensionPoint.FILTER, ExtensionPoint.SCORE)
        plugins = dict.fromkeys(plugin for point in points for plugin in self.framework.at(point))
        found: list[Background] = []
        for plugin in plugins:
            state = None if plugin.name in self.phase.skipped else self.phase.states.get(plugin.name)
            found += plugin.background(self.pod, self.cluster, state, scored)
        return tuple(found)
