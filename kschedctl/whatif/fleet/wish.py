"""The requirements and the result of a node plan."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec import Struct

from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.task import Task
from kschedctl.simulation.world import World
from kschedctl.whatif.capacity.headroom import Headroom, keep_free
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.fleet.catalogue import Shape
from kschedctl.whatif.fleet.demand import ShapeColumn
from kschedctl.whatif.simulate import Plan, SimulationResult

Mix = tuple[int, ...]
"""The number of nodes in each column."""


class Wish(Struct, frozen=True):
    """The requirements for a node mix.

    Attributes:
        plan: Manifests and changes to apply before adding nodes. DaemonSets must come first, because a
            DaemonSet pod that does not fit on a new node would make the search add yet another node.
        shapes: The available node types.
        headroom: Resources to keep free on every node.
        survive_nodes: How many simultaneous node failures the cluster must survive.
        survive_zones: How many simultaneous zone failures the cluster must survive.
        most_trials: The maximum number of mixes to simulate.
        fail_mode: What happens to the nodes that fail.
        scope: Selects the pods that must be scheduled. None selects all.
    """

    plan: Plan
    shapes: Sequence[Shape]
    headroom: Sequence[Headroom] = ()
    survive_nodes: int = 0
    survive_zones: int = 0
    most_trials: int = 200
    fail_mode: FailMode = FailMode.GONE
    scope: Callable[[Task], bool] | None = None


class Fleet(Struct, frozen=True):
    """The nodes to add.

    Attributes:
        columns: The node types in each of their zones.
        mix: The number of nodes in each column.
        cost: Their total price.
        bound: A lower bound on the cost, or None if autoscalers act or the relaxation cannot place every pod.
        found: The simulation with these nodes.
        lacking: The pods left unscheduled, either at the end or after a failure.
        homeless: The pods in `lacking` that fit no node type and no existing node.
        failed: The nodes or zones whose failure leaves pods unscheduled.
        trials: The number of mixes simulated.
        all_tried: Whether the search finished within its limit.
        blocker: A stuck rollout, or a failure that could not be simulated.
        unusable: The existing nodes that none of the pods could use.
        shortfall: The pods left unscheduled without new nodes.
        not_survived: The nodes or zones whose failure leaves them unscheduled. Empty if no failure is needed.
    """

    columns: Sequence[ShapeColumn]
    mix: Mix
    cost: float
    bound: float | None
    found: SimulationResult
    lacking: Sequence[Task]
    homeless: Sequence[Task]
    failed: tuple[str, ...]
    trials: int
    all_tried: bool
    blocker: str = ""
    unusable: Sequence[str] = ()
    shortfall: Sequence[Task] = ()
    not_survived: tuple[str, ...] = ()

    @property
    def possible(self) -> bool:
        """Whether the mix meets all requirements."""
        return not self.lacking and not self.blocker


class KeepFree(Change):
    """Subtract headroom from every node's allocatable resources."""

    def __init__(self, headroom: Sequence[Headroom]) -> None:
        self.headroom = headroom

    def apply(self, world: World) -> None:
        """See `Change.apply`."""
        keep_free(world, self.headroom)
