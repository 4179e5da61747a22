"""Status codes, and the status of one node or of a whole phase."""

from __future__ import annotations

from enum import IntEnum, StrEnum
from typing import TypeAlias

from msgspec import Struct

from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, HeldDevice
from kschedctl.objects.reporting.upstream_bug import UpstreamBug


class Code(IntEnum):
    """A plugin's status code. The values are stored in uint8 columns."""

    SUCCESS = 0
    ERROR = 1
    UNSCHEDULABLE = 2
    UNRESOLVABLE = 3

    @property
    def upstream(self) -> str:
        """The name that kube-scheduler prints."""
        return _UPSTREAM_CODE_NAMES[self]


_UPSTREAM_CODE_NAMES = {
    Code.SUCCESS: "Success",
    Code.ERROR: "Error",
    Code.UNSCHEDULABLE: "Unschedulable",
    Code.UNRESOLVABLE: "UnschedulableAndUnresolvable",
}


class Status(Struct, frozen=True):
    """A rejection or error, and the plugin that returned it.

    Preemption may resolve UNSCHEDULABLE, but not UNRESOLVABLE.
    """

    code: Code
    reasons: tuple[str, ...] = ()
    plugin: str = ""
    fault: UpstreamBug | None = None
    """The known kube-scheduler bug that caused this status, if any."""

    @property
    def message(self) -> str:
        """The reasons, joined the way kube-scheduler joins them."""
        return ", ".join(self.reasons)


class Detail(Struct, frozen=True):
    """The objects and numbers behind one plugin's rejection of one node, for reports."""

    plugin: str
    reason: str
    """The upstream reason this explains."""
    subject: str
    """The cause, by which reports group nodes: `cpu`, `taint dedicated=gpu:NoSchedule`."""
    text: str
    """The sentence for this node: `Insufficient cpu: requests 4, 1.2 of 8 free`."""
    needs: int | None = None
    """For quantities: the pod's request, in the unit of `subject`."""
    free: int | None = None
    """For quantities: the node's free amount, negative if it is overcommitted."""
    total: int | None = None
    """For quantities: the node's allocatable amount."""
    cause: Cause = Cause()
    """The same reason as data."""
    held: tuple[HeldDevice, ...] = ()
    """The allocated devices that block the pod."""
    found: tuple[str, ...] = ()
    """What the filter compared `subject` with, in phrases that can be listed with those of other nodes."""


Cell: TypeAlias = str | int | float | bool | None
"""A cell in a `Background` table. None is an empty cell."""


class BackgroundPhase(StrEnum):
    """The extension point that a `Background` table explains."""

    FILTER = "Filter"
    SCORE = "Score"


class Background(Struct, frozen=True):
    """A small table of the cluster-wide data behind a plugin's results, for reports.

    Attributes:
        plugin: The plugin name.
        phase: Whether the table explains filtering or scoring.
        title: The subject, such as `spread of app=web in shop over topology.kubernetes.io/zone`.
        columns: Column names in camelCase, because they become keys in the JSON report.
        rows: The cells, most relevant rows first.
        notes: Complete sentences.
    """

    plugin: str
    phase: BackgroundPhase
    title: str
    columns: tuple[str, ...] = ()
    rows: tuple[tuple[Cell, ...], ...] = ()
    notes: tuple[str, ...] = ()
