"""The results of transaction methods."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct

from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.whatif.transaction.diagnosis import Diagnosis


class PlacementAnswer(Struct, frozen=True):
    """The result of placing a pod.

    Attributes:
        pod: Its `NAMESPACE/NAME`.
        outcome: The outcome of the attempt.
        node: Its node, or None if it was not scheduled.
        message: Why it was not scheduled.
        evicted: The pods that it preempted.
        diagnosis: The filter results before any preemption. None if `diagnose` is off or no filter ran.
    """

    pod: str
    outcome: Outcome
    node: str | None = None
    message: str = ""
    evicted: tuple[str, ...] = ()
    diagnosis: Diagnosis | None = None

    @property
    def is_placed(self) -> bool:
        """Whether the pod was scheduled."""
        return self.node is not None


class Filled(Struct, frozen=True):
    """The result of `Transaction.fill`.

    Attributes:
        pods: The scheduled copies, as `NAMESPACE/NAME`.
        by_node: The number of copies on each node.
        stopped_by: The first copy that was not scheduled, if any.
    """

    pods: tuple[str, ...]
    by_node: Mapping[str, int]
    stopped_by: PlacementAnswer | None = None


class Removed(Struct, frozen=True):
    """A removed pod, which can be placed again.

    Attributes:
        pod: Its `NAMESPACE/NAME`.
        node: Its former node, or None if it was pending.
    """

    pod: str
    node: str | None


class Objection(Struct, frozen=True):
    """Why the API server would refuse a change.

    Attributes:
        object: The object that the change writes.
        code: The id of the finding that a report would have.
        message: The reason.
        is_certain: False if the input lacks what decides it.
    """

    object: str
    code: str
    message: str
    is_certain: bool
