"""The options of the questions that lose nodes in turn."""

from __future__ import annotations

from kschedctl.operations.shared.inputs.options import SimulationOptions
from kschedctl.simulation.modes import FailMode
from kschedctl.whatif.changes.changes import AddNode
from kschedctl.whatif.changes.growth import Grow
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance


class FailureOptions(SimulationOptions, frozen=True, kw_only=True):
    """What happens to the nodes that fail, in addition to `SimulationOptions`.

    Attributes:
        fail_mode: If None, they are deleted, and a result that does not hold if they stay is reported.
        is_fail_mode_assumed: Report such a result also with a `fail_mode`.
    """

    fail_mode: FailMode | None = None
    is_fail_mode_assumed: bool = False

    def __post_init__(self) -> None:
        super().__post_init__()
        self._convert_choice("fail_mode", FailMode)

    @property
    def requests_changes(self) -> bool:
        """Growth only sizes the nodes here, also on top of added ones. It asks for no pods that need quota today."""
        grows = any(isinstance(change, Grow) for change in self.changes)
        return not all(grows and isinstance(change, Grow | AddNode) for change in self.changes)

    def tolerance(self, nodes: int, zones: int = 0, *, except_pinned: bool = False) -> FailureTolerance:
        """Return the requirement to survive the loss of some nodes or zones."""
        is_assumed = self.is_fail_mode_assumed or self.fail_mode is None
        return FailureTolerance(nodes, zones, self.fail_mode or FailMode.GONE, is_assumed, except_pinned=except_pinned)
