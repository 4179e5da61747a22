"""A group as its cycle sees it: the object, its queued members, and its children."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.cluster.group_members import GroupKey, group_of
from kschedctl.cluster.group_tree import AnyGroup, children
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.objects.groups import CompositePodGroup, PodGroup


class Group(Struct, frozen=True, eq=False):
    """A leaf, which has members, or a composite group, which has children.

    Attributes:
        key: Namespace and name.
        spec_of: The object, or None if it is not in the cluster.
        members: Queued members in the order in which they are evaluated; none for a composite group.
        children: Its child groups in the order in which they are evaluated; None for a leaf.
    """

    key: GroupKey
    spec_of: PodGroup | CompositePodGroup | None
    members: tuple[PodRecord, ...] = ()
    children: tuple[Group, ...] | None = None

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
        return 0 if self.spec_of is None else self.spec_of.spec.priority or 0

    @property
    def topology_key(self) -> str | None:
        """The label whose value all its nodes must share."""
        return None if self.spec_of is None else self.spec_of.spec.topology_key

    @property
    def minimum(self) -> int | None:
        """How many members or children must be scheduled together, or None if it is not a gang."""
        match self.spec_of:
            case PodGroup():
                return self.spec_of.spec.min_count
            case CompositePodGroup():
                return self.spec_of.spec.min_group_count
            case None:
                return None

    def by_age(self) -> Group:
        """Return the hierarchy with each group's children ordered by creation time, name and kind."""

        def order(child: Group) -> tuple[str, GroupKey, bool]:
            created = child.spec_of.metadata.creation_timestamp if child.spec_of else None
            return created or "", child.key, not child.is_composite

        if self.children is None:
            return self
        return replace(self, children=tuple(child.by_age() for child in sorted(self.children, key=order)))

    def walk(self) -> Iterator[Group]:
        """Yield this group and its descendants, parents first."""
        yield self
        for child in self.children or ():
            yield from child.walk()

    def listed(self) -> list[Group]:
        """Return this group, then the other composite groups by name, then the leaves by name."""
        rest = [group for group in self.walk() if group is not self]
        return [self, *sorted(rest, key=lambda group: (not group.is_composite, group.key))]

    def leaves(self) -> Iterator[Group]:
        """Yield the groups with members, this one included."""
        return (group for group in self.walk() if not group.is_composite)

    def pods(self) -> Iterator[PodRecord]:
        """Yield all queued members, leaf by leaf."""
        for leaf in self.leaves():
            yield from leaf.members


def group_of_members(found: AnyGroup, pods: Sequence[PodRecord], cluster: ClusterState) -> Group:
    """Build a group hierarchy and assign `pods` to their leaf groups, keeping their order."""
    key = (found.namespace, found.name)
    if isinstance(found, CompositePodGroup):
        below = tuple(group_of_members(child, pods, cluster) for child in children(cluster, found))
        return Group(key, found, children=below)
    return Group(key, found, tuple(pod for pod in pods if group_of(pod) == key))
