"""The options of `capacity` for pods and workloads."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.errors import UsageError
from kschedctl.operations.shared.inputs.options import ChangeSet
from kschedctl.simulation.modes import FailMode
from kschedctl.whatif.capacity.fill_cluster import DEFAULT_MAX_SETS
from kschedctl.whatif.capacity.headroom import Headroom
from kschedctl.whatif.changes.changes import AddNode


class CapacityQuestion(ChangeSet, frozen=True, kw_only=True):
    """Options for `capacity`, in addition to those of `ChangeSet`.

    It counts sets, each with a fixed number of pods from every workload. The pods and workloads of the manifests are
    counted, and their other objects are applied first.

    Attributes:
        references: Pods and workloads in the cluster to count, as KIND/NAME.
        proportions: Pods per set for each workload. The default is 1, or minCount for a gang.
        by_replicas: Use replica counts as proportions, skipping workloads with 0 replicas.
        limit: The maximum number of sets to count.
        target: The number of sets that must fit.
        shapes: Node types to add in rotation until the target fits, each with a display name.
        headroom: Resources to keep free on every node.
        survive_nodes: Count only the sets with which the cluster survives this many simultaneous node failures.
        survive_zones: The same for zones.
        survive_as_today: Count only those with which no node loss does more harm than today.
        except_pinned: Let pods that are pinned to a lost node or zone stay pending.
        fail_mode: What happens to the nodes that fail. See `FailureOptions`.
    """

    references: Sequence[str] = ()
    proportions: Sequence[int] = ()
    by_replicas: bool = False
    limit: int = DEFAULT_MAX_SETS
    target: int | None = None
    shapes: Sequence[tuple[str, AddNode]] = ()
    headroom: Sequence[Headroom] = ()
    survive_nodes: int = 0
    survive_zones: int = 0
    survive_as_today: bool = False
    except_pinned: bool = False
    fail_mode: FailMode | None = None

    def __post_init__(self) -> None:
        super().__post_init__()
        self._convert_choice("fail_mode", FailMode)

    @property
    def keeps_spare_capacity(self) -> bool:
        """Whether any failure must be survived."""
        return bool(self.survive_nodes or self.survive_zones or self.survive_as_today)


def check_survival(question: CapacityQuestion) -> None:
    """Reject failures to survive that conflict with another option."""
    if question.except_pinned and not question.keeps_spare_capacity:
        raise UsageError("--except-pinned requires --survive")
    if question.survive_as_today and (question.survive_nodes or question.survive_zones):
        raise UsageError("--survive today cannot be combined with a number of failures")
    if question.shapes and question.keeps_spare_capacity:
        hint = "To find the nodes for more replicas and a spare node, use plan --scale WORKLOAD=N --survive nodes=1."
        raise UsageError("--shape cannot be combined with --survive", hint=hint)
