"""What the comparison with an earlier snapshot shows. All are notes, since the past cannot change a verdict."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from kschedctl.diagnosis.findings.finding import Finding, Prominence, Weight
from kschedctl.diagnosis.findings.registry import register
from kschedctl.simulation.stages import Stage

if TYPE_CHECKING:
    from kschedctl.diagnosis.causes.since.state import RecordedState

CHANGED: Final = register(
    "since-changed",
    Stage.SCHEDULE,
    Weight.NOTE,
    "A workload is no longer blocked if these differences from the `--since` snapshot are undone.",
    prominence=Prominence.REQUESTED,
)
FAILED_TOO: Final = register(
    "since-failed-too",
    Stage.SCHEDULE,
    Weight.NOTE,
    "The same request fails in the `--since` snapshot too.",
    prominence=Prominence.REQUESTED,
)
UNEXPLAINED: Final = register(
    "since-unexplained",
    Stage.SCHEDULE,
    Weight.NOTE,
    "No difference from the `--since` snapshot was shown to block a workload.",
    prominence=Prominence.REQUESTED,
)
OTHER_CLUSTER: Final = register(
    "since-other-cluster",
    Stage.SCHEDULE,
    Weight.NOTE,
    "The `--since` snapshot is of another cluster, so it was not compared.",
    prominence=Prominence.REQUESTED,
)
NEWER: Final = register(
    "since-newer",
    Stage.SCHEDULE,
    Weight.NOTE,
    "The `--since` snapshot is newer than the cluster, so it was not compared.",
    prominence=Prominence.REQUESTED,
)


def why_not_compared(earlier: RecordedState, current: RecordedState) -> Finding | None:
    """Return a note if one state cannot be the past of the other."""
    from kschedctl.diagnosis.causes.since.state import (  # every command loads the checks
        newer_evidence,
        other_cluster_evidence,
    )

    if evidence := other_cluster_evidence(earlier, current):
        message = f"{earlier.name} was not compared, because it seems to be of another cluster: {evidence}"
        return OTHER_CLUSTER.finding(message, next_step="Pass a snapshot of this cluster with --since")
    if evidence := newer_evidence(earlier, current):
        message = f"{earlier.name} was not compared, because it is newer than the cluster: {evidence}"
        return NEWER.finding(message, next_step="Swap --since and --cluster")
    return None
