"""ClusterQueues and Cohorts as trees of quota and usage (upstream `cache/scheduler/resource_node.go`)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping

from kschedctl.control_plane.kueue.pod_resources import to_amount
from kschedctl.control_plane.kueue.workload_info import FlavorResource, Usage, WorkloadInfo
from kschedctl.errors import UnsupportedError
from kschedctl.objects.kueue import ClusterQueue, Cohort, QuotaResourceGroup, ResourceFlavor
from kschedctl.objects.selectors import lenient_selector

MAX_COHORT_DEPTH = 100


class QuotaNode:
    """A Cohort, or the quota of a ClusterQueue.

    Attributes:
        subtree_quota: Its nominal quota, and what its children lend.
        local_quota: The part of that which it does not lend.
        usage: Its workloads' usage or, for a Cohort, what its children use beyond their local quota.
        ancestors: Its Cohort, that one's parent and so on.
        height: The number of levels below a Cohort.
    """

    def __init__(self, name: str, resource_groups: Iterable[QuotaResourceGroup] = ()) -> None:
        self.name = name
        self.height = 0
        self.parent: QuotaNode | None = None
        self.ancestors: list[QuotaNode] = []
        self.children: list[QuotaNode] = []
        self.nominal: Usage = defaultdict(int)
        self.subtree_quota: Usage = defaultdict(int)
        self.local_quota: Usage = defaultdict(int)
        self.usage: Usage = defaultdict(int)
        self.borrowing_limit: Usage = {}
        self.lending_limit: Usage = {}
        self._potential: Usage = {}
        for flavor in (flavor for group in resource_groups for flavor in group.flavors):
            for quota in flavor.resources:
                for amounts, quantity in (
                    (self.nominal, quota.nominal_quota),
                    (self.borrowing_limit, quota.borrowing_limit),
                    (self.lending_limit, quota.lending_limit),
                ):
                    if quantity is not None:
                        amounts[flavor.name, quota.name] = to_amount(quota.name, quantity)

    @property
    def root(self) -> QuotaNode:
        """The top of its tree."""
        return self.ancestors[-1] if self.ancestors else self

    def subtree(self) -> Iterator[QuotaNode]:
        """Yield this node and all below it."""
        stack = [self]
        while stack:
            yield (node := stack.pop())
            stack += reversed(node.children)

    def local_available(self, key: FlavorResource) -> int:
        """Return the unused part of the quota that it does not lend."""
        return max(0, self.local_quota[key] - self.usage[key])

    def available(self, key: FlavorResource) -> int:
        """Return what is unused here or may be borrowed. It is negative if the quota is overcommitted."""
        usage = self.usage[key]
        if self.parent is None:
            return self.subtree_quota[key] - usage
        from_parent = self.parent.available(key)
        local_quota = self.local_quota[key]
        if (limit := self.borrowing_limit.get(key)) is not None:
            from_parent = min(from_parent, self.subtree_quota[key] - max(local_quota, usage) + limit)
        return from_parent + local_quota - usage if local_quota > usage else from_parent

    def potential_available(self, key: FlavorResource) -> int:
        """Return what would be available if nothing ran."""
        if (potential := self._potential.get(key)) is None:
            potential = self.subtree_quota[key]
            if self.parent is not None:
                potential = self.local_quota[key] + self.parent.potential_available(key)
                if (limit := self.borrowing_limit.get(key)) is not None:
                    potential = min(potential, self.subtree_quota[key] + limit)
            self._potential[key] = potential
        return potential

    def add_usage(self, usage: Usage) -> None:
        """Charge usage, and pass the part above the local quota up the tree."""
        for key, added in usage.items():
            node = self
            amount = added
            while True:
                unused = node.local_quota[key] - node.usage[key]
                node.usage[key] += amount
                if unused > 0:
                    amount -= unused
                if amount <= 0 or node.parent is None:
                    break
                node = node.parent

    def remove_usage(self, usage: Usage) -> None:
        """Undo `add_usage`."""
        for key, removed in usage.items():
            node = self
            amount = removed
            while True:
                in_parent = node.usage[key] - node.local_quota[key]
                node.usage[key] -= amount
                if in_parent <= 0 or node.parent is None:
                    break
                node = node.parent
                amount = min(amount, in_parent)

    def borrows_with(self, key: FlavorResource, amount: int = 0) -> bool:
        """Return whether the usage and an additional amount exceed the subtree's quota."""
        return self.usage[key] + amount > self.subtree_quota[key]

    def is_within_nominal(self, keys: Iterable[FlavorResource]) -> bool:
        """Return whether it borrows none of the resources."""
        return not any(map(self.borrows_with, keys))

    def lowest_subtree_that_fits(self, key: FlavorResource, amount: int) -> tuple[int, bool]:
        """Return the height of the lowest node whose quota holds an additional amount, and whether it has a parent."""
        if self.parent is None or not self.borrows_with(key, amount):
            return 0, self.parent is not None
        remaining = amount - self.local_available(key)
        for cohort in self.ancestors:
            if not cohort.borrows_with(key, remaining):
                return cohort.height, cohort.parent is not None
            remaining -= cohort.local_available(key)
        return self.root.height, False


class QueueNode(QuotaNode):
    """A ClusterQueue.

    Attributes:
        admitted: The workloads that hold its quota, as an ordered set.
        inactive_reason: Why it admits nothing, or an empty string. Its quota can still be borrowed.
    """

    def __init__(self, source: ClusterQueue, flavors: Mapping[str, ResourceFlavor]) -> None:
        spec = self.spec = source.spec
        super().__init__(source.name, spec.resource_groups)
        self.admitted: dict[WorkloadInfo, None] = {}
        self.group_index = {
            resource: index for index, group in enumerate(spec.resource_groups) for resource in group.covered_resources
        }
        flavor_names = [[flavor.name for flavor in group.flavors] for group in spec.resource_groups]
        self.group_flavors = [[flavors[name] for name in names if name in flavors] for names in flavor_names]
        missing_flavor = next((name for names in flavor_names for name in names if name not in flavors), None)
        self.inactive_reason = ""
        if spec.stop_policy != "None":
            self.inactive_reason = f"its stopPolicy is {spec.stop_policy}"
        elif missing_flavor is not None:
            self.inactive_reason = f"ResourceFlavor {missing_flavor} does not exist"
        elif source.metadata.deletion_timestamp:
            self.inactive_reason = "it is terminating"
        self.namespace_selector = lenient_selector(spec.namespace_selector)


def build_queues(
    cluster_queues: Iterable[ClusterQueue], cohorts: Iterable[Cohort], flavors: Mapping[str, ResourceFlavor]
) -> dict[str, QueueNode]:
    """Link the ClusterQueues to their Cohorts, which need no object, and sum the quotas."""
    cohort_specs = {cohort.name: cohort.spec for cohort in cohorts}
    cohort_nodes: dict[str, QuotaNode] = {}
    queues = {queue.name: QueueNode(queue, flavors) for queue in cluster_queues}

    def cohort_node(name: str) -> QuotaNode:
        if name not in cohort_nodes:
            cohort_nodes[name] = QuotaNode(name, cohort_specs[name].resource_groups if name in cohort_specs else ())
        return cohort_nodes[name]

    def link(node: QuotaNode, parent_name: str) -> bool:
        path: dict[str, None] = {}
        while parent_name and parent_name not in path:
            path[parent_name] = None
            parent_name = cohort_specs[parent_name].parent_name if parent_name in cohort_specs else ""
        if len(path) > MAX_COHORT_DEPTH:
            raise UnsupportedError(f"the Cohorts above {node.name} are nested more than {MAX_COHORT_DEPTH} deep")
        if path and not parent_name:
            node.ancestors = list(map(cohort_node, path))
            node.parent = node.ancestors[0]
            node.parent.children.append(node)
        return not parent_name

    for name, spec in cohort_specs.items():
        link(cohort_node(name), spec.parent_name)
    for queue in queues.values():
        if not link(queue, queue.spec.cohort_name or queue.spec.cohort):
            queue.inactive_reason = "its Cohorts form a cycle"
    for node in sorted([*cohort_nodes.values(), *queues.values()], key=lambda node: -len(node.ancestors)):
        _accumulate(node)
    return queues


def _accumulate(node: QuotaNode) -> None:
    """Complete a node whose children are complete, and add it to its parent."""
    for key, nominal in node.nominal.items():
        node.subtree_quota[key] += nominal
    for key, limit in node.lending_limit.items():
        node.local_quota[key] = max(0, node.subtree_quota[key] - limit)
    if (parent := node.parent) is not None:
        for key, quota in node.subtree_quota.items():
            parent.subtree_quota[key] += quota - node.local_quota[key]
        if not (isinstance(node, QueueNode) and node.inactive_reason):
            parent.height = max(parent.height, node.height + 1)
