"""The hierarchy of PodGroups and CompositePodGroups."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Final

from kschedctl.cluster.group_members import GroupKey, group_of
from kschedctl.objects.groups import CompositePodGroup, PodGroup

if TYPE_CHECKING:
    from kschedctl.cluster.pods import PodRecord
    from kschedctl.cluster.state import ClusterState

AnyGroup = PodGroup | CompositePodGroup

MAX_DEPTH: Final = 4
"""The maximum number of hierarchy levels traversed."""


def entity_key(group: AnyGroup) -> str:
    """Name a group as kube-scheduler's messages do: `podgroup/NAMESPACE/NAME`."""
    return f"{type(group).__name__.lower()}/{group.full_name}"


def ancestry(cluster: ClusterState, key: GroupKey) -> list[AnyGroup]:
    """Return a group followed by its ancestors, stopping at the first one that does not exist."""
    found: list[AnyGroup] = []
    namespace, name = key
    group: AnyGroup | None = cluster.objects.find(PodGroup, name, namespace)
    while group is not None and len(found) < MAX_DEPTH and group not in found:
        found.append(group)
        parent = group.spec.parent_composite_pod_group_name
        group = None if parent is None else cluster.objects.find(CompositePodGroup, parent, namespace)
    return found


def missing_ancestor(cluster: ClusterState, key: GroupKey) -> tuple[type[AnyGroup], str] | None:
    """Return the kind and name of the first missing group on the path to the root, if any."""
    found = ancestry(cluster, key)
    if not found:
        return PodGroup, key[1]
    parent = found[-1].spec.parent_composite_pod_group_name
    return None if parent is None else (CompositePodGroup, parent)


def children(cluster: ClusterState, parent: CompositePodGroup) -> Iterator[AnyGroup]:
    """Yield the groups that name a composite group as their parent: pod groups first, each kind by name."""
    leaves: Mapping[GroupKey, AnyGroup] = cluster.objects.all(PodGroup)
    composite: Mapping[GroupKey, AnyGroup] = cluster.objects.all(CompositePodGroup)
    for kind in (leaves, composite):
        for (namespace, _), group in sorted(kind.items()):
            own = group.spec.parent_composite_pod_group_name
            if namespace == parent.namespace and own == parent.name:
                yield group


def leaves_below(cluster: ClusterState, group: AnyGroup, levels: int = MAX_DEPTH) -> Iterator[PodGroup]:
    """Yield the PodGroups in the tree rooted at `group`, at most `levels` deep."""
    if isinstance(group, PodGroup):
        yield group
    elif levels > 1:
        for child in children(cluster, group):
            yield from leaves_below(cluster, child, levels - 1)


def effective_priority(cluster: ClusterState, pod: PodRecord) -> int:
    """Return the priority used in preemption: the root group's, or the pod's own if it has no group."""
    key = group_of(pod)
    above = [] if key is None else ancestry(cluster, key)
    return (above[-1].spec.priority or 0) if above else pod.priority
