"""Options that select how a simulation behaves. The command line imports this module at startup."""

from __future__ import annotations

from kschedctl.objects.choices import OptionChoice


class EffectsModel(OptionChoice):
    """How long evicted pods hold their resources."""

    IN_FLIGHT = "in-flight"
    """Until their grace period ends, as in a real cluster. The scheduler keeps running meanwhile."""
    IMMEDIATE = "immediate"
    """Not at all: the preemptor is scheduled in the same cycle."""


class QueueMode(OptionChoice):
    """When pods enter the scheduling queue."""

    AT_ONCE = "at-once"
    """Before the scheduler starts, oldest first."""
    REPLAY = "replay"
    """At their creation times."""


class FailMode(OptionChoice):
    """What happens to the Node object of a failed node."""

    GONE = "gone"
    """It is deleted with its pods."""
    UNREACHABLE = "unreachable"
    """It stays and is tainted. Its pods are evicted but never finish terminating."""

    @property
    def assumption(self) -> str:
        """The mode in words."""
        return "once failed nodes are deleted" if self is FailMode.GONE else "nodes unreachable"


class RolloutMode(OptionChoice):
    """What happens to the running pods of a workload that a manifest updates."""

    RECREATE = "recreate"
    """They are deleted before the new pods are created."""
    ROLLING = "rolling"
    """They are replaced according to the workload's own update strategy."""
    ADD = "add"
    """They keep running in addition to the new pods."""


class ReplicaMode(OptionChoice):
    """The replica count of workloads that have an HPA or a KEDA ScaledObject."""

    CURRENT = "current"
    """The current count, clamped to the bounds."""
    MIN = "min"
    MAX = "max"
