"""The parsed values of a scenario's expectations."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.nodes.taint_roles import is_status_taint
from kschedctl.objects.well_known import INSTANCE_TYPE
from kschedctl.simulation.modes import FailMode
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.changes.changes import AddNode
from kschedctl.whatif.changes.growth import Grow
from kschedctl.whatif.node_planning.node_type_catalog import NodeTypeCatalog
from kschedctl.whatif.scenarios.utilization_limit import UtilizationLimit

ALL = "all"
MANIFEST_PODS = "manifests"


class OnNodesExpectation(Struct, frozen=True):
    """Expect all pods of a workload to run on the selected nodes."""

    workload: str
    nodes: str


class SpreadExpectation(Struct, frozen=True):
    """Expect the pods of a workload to be spread over a node label."""

    workload: str
    topology_key: str
    max_skew: int | None = None
    min_domains: int | None = None


class DrainableExpectation(Struct, frozen=True):
    """Expect that nodes can be drained, separately or together."""

    nodes: str
    together: bool = False


class UpgradableExpectation(Struct, frozen=True):
    """Expect that the selected nodes can be upgraded. None stands for the platform's default."""

    nodes: str
    max_surge: int | str | None = None
    max_unavailable: int | str | None = None


class NodesNeededExpectation(Struct, frozen=True):
    """Expect that all pods fit with at most this many added nodes.

    `node_type` uses the `--add-node` syntax. `parsed_node_type` is the parsed shape, if it was read in advance.
    """

    node_type: str
    max_nodes: int
    context: ChangeContext
    parsed_node_type: AddNode | None = None


class CostExpectation(Struct, frozen=True):
    """Expect that all pods fit with added catalogue nodes that cost at most this much per hour.

    `parsed_catalog` is the catalogue, if it was read in advance.
    """

    catalog_path: str
    max_cost: float
    parsed_catalog: NodeTypeCatalog | None = None


class LimitedPool(Struct, frozen=True):
    """A node pool, or else the nodes that have the same instance type and lasting taints, without the `excluded`."""

    pool: str
    traits: tuple[str, ...] = ()
    excluded: frozenset[str] = frozenset()

    @classmethod
    def of(cls, node: Node) -> LimitedPool:
        """Return the group of a node."""
        if pool := node_pool(node):
            return cls(pool)
        lasting = (taint for taint in node.spec.taints if taint.is_hard and not is_status_taint(taint.key))
        taints = sorted(f"{taint.key}={taint.value}" for taint in lasting)
        return cls("", (node.metadata.labels.get(INSTANCE_TYPE, ""), *taints))

    @property
    def key(self) -> str:
        """What identifies it in another state of the cluster."""
        return " ".join((self.pool, *self.traits))

    def includes(self, node: Node) -> bool:
        """Return whether a node belongs to it. That may be one which a fix has added."""
        return node.name not in self.excluded and LimitedPool.of(node).key == self.key


class PoolHeadroom(Struct, frozen=True):
    """The percentage of a resource that must stay free on the nodes of a selector.

    `path` locates it in the file. A `group` takes the place of the selector.
    """

    nodes: str
    resource: str
    percent: float
    path: tuple[str | int, ...]
    group: LimitedPool | None = None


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
        is_fail_mode_assumed: Whether the scenario left `fail_mode` open.
        growth: The growth that must fit afterward.
        except_pinned: Whether `survives` lets pods stay pending that are pinned to what is lost.
        max_utilization: The share of each resource that may be requested in a pool.
        tolerates_other_preemptors: Whether `no_preemption` is only the default. It then leaves out the already pending
            pods of other workloads, and in a comparison a restart that briefly preempts filler.
        keeps_running_pods: Whether a gate fails if running pods end up without a node, whatever else is excused.
        grows_pending_workloads: Whether `growth` includes pending workloads, although the simulation ignores them.
    """

    schedulable: str | tuple[str, ...] = ()
    max_pending: int | None = None
    no_preemption: bool = False
    on_nodes: tuple[OnNodesExpectation, ...] = ()
    spread: tuple[SpreadExpectation, ...] = ()
    headroom: Mapping[str, float] = field(default_factory=dict)
    survives_nodes: int = 0
    survives_zones: int = 0
    drainable: DrainableExpectation | None = None
    nodes_needed: NodesNeededExpectation | None = None
    cost: CostExpectation | None = None
    no_unread: bool = False
    fail_mode: FailMode = FailMode.GONE
    pool_headroom: tuple[PoolHeadroom, ...] = ()
    upgradable: UpgradableExpectation | None = None
    max_new_nodes: int | None = None
    by_key: Mapping[str, Any] = field(default_factory=dict)
    is_fail_mode_assumed: bool = False
    growth: tuple[Grow, ...] = ()
    except_pinned: bool = False
    max_utilization: Mapping[str, UtilizationLimit] = field(default_factory=dict)
    tolerates_other_preemptors: bool = False
    keeps_running_pods: bool = False
    grows_pending_workloads: bool = False

    @property
    def has_losses(self) -> bool:
        """Whether the loss of nodes or zones must be survived."""
        return bool(self.survives_nodes or self.survives_zones)

    @property
    def sizes_nodes(self) -> bool:
        """Whether they limit the nodes that the user must add, as `plan` would."""
        return self.nodes_needed is not None or self.cost is not None

    @property
    def is_about_all_pods(self) -> bool:
        """Whether they count the pending pods of every workload, or the nodes that those need."""
        has_limit = self.max_pending is not None or self.max_new_nodes is not None
        return self.schedulable == ALL or has_limit or self.sizes_nodes

    def depends_on_all_new_nodes(self, *, is_requested: bool) -> bool:
        """Return whether the new nodes of any pending pod matter. With `--autoscale`, they are spare capacity too."""
        if self.is_about_all_pods or self.growth or self.schedulable not in ((), MANIFEST_PODS):
            return True
        beyond_release = replace(
            self,
            schedulable=(),
            no_preemption=False,
            tolerates_other_preemptors=False,
            keeps_running_pods=False,
            no_unread=False,
            drainable=None,
        )
        return is_requested and beyond_release != Expectations()

    @property
    def evicts_pods(self) -> bool:
        """Whether checking them evicts pods, so that PDBs matter."""
        return self.drainable is not None or self.upgradable is not None
