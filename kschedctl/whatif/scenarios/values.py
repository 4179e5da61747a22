"""The parsed values of a scenario's expectations."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from msgspec import Struct, field

from kschedctl.simulation.modes import FailMode
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.changes.changes import AddNode
from kschedctl.whatif.fleet.catalogue import Catalogue

ALL = "all"
MANIFESTS = "manifests"


class OnNodes(Struct, frozen=True):
    """Expect all pods of a workload to run on the selected nodes."""

    workload: str
    nodes: str


class Spread(Struct, frozen=True):
    """Expect the pods of a workload to be spread over a node label."""

    workload: str
    over: str
    max_skew: int | None = None
    min_domains: int | None = None


class Drainable(Struct, frozen=True):
    """Expect that nodes can be drained, separately or together."""

    nodes: str
    together: bool = False


class Upgradable(Struct, frozen=True):
    """Expect that the selected nodes can be upgraded. None stands for the platform's default."""

    nodes: str
    max_surge: int | str | None = None
    max_unavailable: int | str | None = None


class NodesNeeded(Struct, frozen=True):
    """Expect that all pods fit with at most this many added nodes.

    `shape` uses the `--add-node` syntax. `loaded` is the parsed shape, if it was read in advance.
    """

    shape: str
    at_most: int
    context: ChangeContext
    loaded: AddNode | None = None


class Cost(Struct, frozen=True):
    """Expect that all pods fit with added catalogue nodes that cost at most this much per hour.

    `loaded` is the catalogue, if it was read in advance.
    """

    catalogue: str
    at_most: float
    loaded: Catalogue | None = None


class PoolHeadroom(Struct, frozen=True):
    """The percentage of a resource that must stay free on the nodes of a selector. `path` locates it in the file."""

    nodes: str
    resource: str
    percent: float
    path: tuple[str | int, ...]


class Expectations(Struct, frozen=True):
    """A scenario's expectations. Those left at their defaults are not checked.

    Attributes:
        schedulable: The pods that must be scheduled: `all`, `manifests` or a list of workloads.
        max_pending: The maximum number of pending pods.
        no_preemption: No pod may be preempted.
        on_nodes: Where workloads must run.
        spread: How workloads must be spread.
        headroom: The percentage of each resource that must stay free.
        survives_nodes: How many simultaneous node failures the cluster must survive.
        survives_zones: How many simultaneous zone failures the cluster must survive.
        drainable: The nodes that must be drainable.
        nodes_needed: The maximum number of nodes to add.
        cost: The maximum cost of the nodes to add.
        no_unread: The manifests may have no unknown fields or unsupported API versions.
        fail_mode: What happens to the nodes that `survives` fails.
        pool_headroom: Headroom on selected nodes.
        upgradable: The node pools that must be upgradable.
        max_new_nodes: The maximum number of nodes that autoscalers may add.
        by_key: The values of the expectations that have no attribute, because only their check reads them.
    """

    schedulable: str | tuple[str, ...] = ()
    max_pending: int | None = None
    no_preemption: bool = False
    on_nodes: tuple[OnNodes, ...] = ()
    spread: tuple[Spread, ...] = ()
    headroom: Mapping[str, float] = field(default_factory=dict)
    survives_nodes: int = 0
    survives_zones: int = 0
    drainable: Drainable | None = None
    nodes_needed: NodesNeeded | None = None
    cost: Cost | None = None
    no_unread: bool = False
    fail_mode: FailMode = FailMode.GONE
    pool_headroom: tuple[PoolHeadroom, ...] = ()
    upgradable: Upgradable | None = None
    max_new_nodes: int | None = None
    by_key: Mapping[str, Any] = field(default_factory=dict)

    @property
    def drains(self) -> bool:
        """Whether checking them evicts pods, so that PDBs matter."""
        return self.drainable is not None or self.upgradable is not None
