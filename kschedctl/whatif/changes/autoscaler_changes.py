"""Changes to the settings of node autoscalers, which are no API objects."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Iterable
from dataclasses import dataclass

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.settings import AutoscalingSettings
from kschedctl.errors import UsageError
from kschedctl.objects.text.phrases import format_names
from kschedctl.simulation.session import Session
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.changes.changes import Change


class AutoscalerChange(Change):
    """A change that holds for a whole simulation, wherever it is listed."""

    def apply(self, api_state: ApiState) -> None:
        """Refuse, because a running simulation keeps its settings. See `with_autoscaler_changes`."""
        raise UsageError(
            f"{type(self).__name__} cannot be applied to a running simulation", hint="Pass it in a request's changes."
        )

    @abstractmethod
    def settings(self, session: Session) -> AutoscalingSettings:
        """Return a session's settings with this change."""


@dataclass(frozen=True, slots=True)
class CountNewNodes(AutoscalerChange):
    """Count the nodes that Karpenter or Cluster Autoscaler adds, as `--autoscale` does."""

    def settings(self, session: Session) -> AutoscalingSettings:
        """See `AutoscalerChange.settings`."""
        return session.autoscaling.requested()


@dataclass(frozen=True, slots=True)
class SetPoolLimit(AutoscalerChange):
    """Set the maximum size of a Cluster Autoscaler node group. For a NodePool's limits, use `JsonPatch`."""

    node_group: str
    max_size: int

    def settings(self, session: Session) -> AutoscalingSettings:
        """See `AutoscalerChange.settings`."""
        from kschedctl.control_plane.autoscaling.cluster_autoscaler.discovery import discover  # slow to import

        settings = session.autoscaling
        names = list(discover(settings, session.scheduler.configuration.version).groups)
        if self.node_group not in names:
            hint = f"The node groups are {format_names(names)}." if names else "Describe it with --node-groups."
            raise UsageError(f"node group {self.node_group!r} not found", place=self.place, hint=hint)
        return replace(settings, max_sizes={**settings.max_sizes, self.node_group: self.max_size})


def with_autoscaler_changes(session: Session, changes: Iterable[Change]) -> Session:
    """Return a view of a session with the autoscaler settings that the changes make.

    Raises:
        UsageError: A node group was not found.
    """
    for change in changes:
        if isinstance(change, AutoscalerChange) and (settings := change.settings(session)) != session.autoscaling:
            session = session.with_autoscaling(settings)
    return session
