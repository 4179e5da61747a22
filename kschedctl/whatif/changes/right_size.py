"""The change that gives workloads the requests and limits which VPAs or KRR recommend."""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

from kschedctl.control_plane.workloads.right_sizing import RightSizing
from kschedctl.errors import UsageError
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.changes.changes import Change, Transition
from kschedctl.whatif.changes.object_changes import JsonPatch

if TYPE_CHECKING:
    from kschedctl.sources.recorded.krr import KrrScan

VPA_SOURCE: Final = "vpa"


@dataclass(frozen=True, slots=True)
class RightSize(Change):
    """Patch pod templates with recommended requests and limits.

    Attributes:
        source: `vpa` for the cluster's VerticalPodAutoscalers in any mode, or KRR's JSON as a path or as data.
            A file is read at once, and raises `InputError` if it is invalid.
        rollout: What happens to the running pods.
    """

    source: str | os.PathLike[str] | Mapping[str, Any] = VPA_SOURCE
    rollout: RolloutMode = RolloutMode.ROLLING
    _scans: tuple[KrrScan, ...] = field(default=(), init=False, repr=False, compare=False)

    transition = Transition.ROLLOUTS

    def __post_init__(self) -> None:
        if self.source != VPA_SOURCE:
            from kschedctl.sources.recorded.krr import read_krr

            source = os.fspath(self.source) if isinstance(self.source, os.PathLike) else self.source
            object.__setattr__(self, "_scans", read_krr(source))

    def recommendations(self, api_state: ApiState) -> RightSizing:
        """Return the patches for the workloads of a cluster, and what is skipped."""
        from kschedctl.whatif.changes.recommendations import from_krr, from_vpas

        return from_krr(api_state, self._scans) if self._scans else from_vpas(api_state)

    def apply(self, api_state: ApiState) -> None:
        """See `Change.apply`."""
        right_sizing = self.recommendations(api_state)
        for key, operations in right_sizing.patches.items():
            JsonPatch(str(key), operations, self.rollout).defined_at(self.place).apply(api_state)
        api_state.right_sizings = (*api_state.right_sizings, right_sizing)

    def __str__(self) -> str:
        return f"right-size {'from a KRR report' if isinstance(self.source, Mapping) else self.source}"


def parse_right_size(argument_text: str, context: ChangeContext) -> list[Change]:
    """Parse `vpa` or `FILE`."""
    if argument_text == "-":
        raise UsageError("right-size cannot read stdin", hint="Save KRR's report to a file.")
    if argument_text.lower() == VPA_SOURCE:
        return [RightSize(VPA_SOURCE, context.rollout)]
    return [RightSize(context.resolve_path(argument_text), context.rollout)]
