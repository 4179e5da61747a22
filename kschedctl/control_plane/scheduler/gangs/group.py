"""A group as its cycle sees it: the object, its queued members, and its children."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.pod_group_members import GroupKey, pod_group_key
from kschedctl.control_plane.scheduler.cache.pod_group_tree import AnyGroup, child_groups
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.objects.pod_groups import CompositePodGroup, PodGroup


class QueuedGroup(Struct, frozen=True, eq=False):
    """A leaf, which has members, or a composite group, which has children.

    Attributes:
        key: Namespace and name.
        api_object: The object, or None if it is not in the cluster.
        members: Queued members in the order in which they are evaluated; none for a composite group.
        children: Its child groups in the order in which they are evaluated; None for a leaf.
    """

    key: GroupKey
    api_object: PodGroup | CompositePodGroup | None
    members: tuple[PodRecord, ...] = ()
    children: tuple[QueuedGroup, ...] | None = None

    @property
    def full_name(self) -> str:
        """`namespace/name`."""
        return "/".join(self.key)

    @property
    def is_composite(self) -> bool:
        """Whether the group contains child groups instead of pods."""
        return self.children is not None

    @property
    def priority(self) -> int:
        """`spec.priority` of the object."""
        return 0 if self.api_object is None else self.api_object.spec.priority or 0

    @property
    def topology_key(self) -> str | None:
        """The label whose value all its nodes must share."""
        return None if self.api_object is None else self.api_object.spec.topology_key

    @property
    def min_count(self) -> int | None:
        """How many members or children must be scheduled together, or None if it is not a gang."""
        match self.api_object:
            case PodGroup():
                return self.api_object.spec.min_count
            case CompositePodGroup():
                return self.api_object.spec.min_group_count
            case None:
                return None

    def sorted_by_age(self) -> QueuedGroup:
        """Return the hierarchy with each group's children ordered by creation time, name and kind."""

        def age_sort_key(child: QueuedGroup) -> tuple[str, GroupKey, bool]:
            creation_time = child.api_object.metadata.creation_timestamp if child.api_object else None
            return creation_time or "", child.key, not child.is_composite

        if self.children is None:
            return self
        children = tuple(child.sorted_by_age() for child in sorted(self.children, key=age_sort_key))
        return replace(self, children=children)

    def walk(self) -> Iterator[QueuedGroup]:
        """Yield this group and its descendants, parents first."""
        yield self
        for child in self.children or ():
            yield from child.walk()

    def in_verdict_order(self) -> list[QueuedGroup]:
        """Return this group, then the other composite groups by name, then the leaves by name."""
        descendants = [group for group in self.walk() if group is not self]
        return [self, *sorted(descendants, key=lambda group: (not group.is_composite, group.key))]

    def leaves(self) -> Iterator[QueuedGroup]:
        """Yield the groups with members, this one included."""
        return (group for group in self.walk() if not group.is_composite)

    def pods(self) -> Iterator[PodRecord]:
        """Yield all queued members, leaf by leaf."""
        for leaf in self.leaves():
            yield from leaf.members


def build_group_hierarchy(api_group: AnyGroup, pods: Sequence[PodRecord], cluster: ClusterState) -> QueuedGroup:
    """Build a group hierarchy and assign `pods` to their leaf groups, keeping their order."""
    group_key = (api_group.namespace, api_group.name)
    if isinstance(api_group, CompositePodGroup):
        subgroups = tuple(build_group_hierarchy(child, pods, cluster) for child in child_groups(cluster, api_group))
        return QueuedGroup(group_key, api_group, children=subgroups)
    return QueuedGroup(group_key, api_group, tuple(pod for pod in pods if pod_group_key(pod) == group_key))
