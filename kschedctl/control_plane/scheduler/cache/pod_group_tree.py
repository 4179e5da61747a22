"""The hierarchy of PodGroups and CompositePodGroups."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Final

from kschedctl.control_plane.scheduler.cache.pod_group_members import GroupKey, pod_group_key
from kschedctl.objects.pod_groups import CompositePodGroup, PodGroup

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
    from kschedctl.control_plane.scheduler.cache.state import ClusterState

AnyGroup = PodGroup | CompositePodGroup

MAX_DEPTH: Final = 4
"""The maximum number of hierarchy levels traversed."""


def entity_key(group: AnyGroup) -> str:
    """Name a group as kube-scheduler's messages do: `podgroup/NAMESPACE/NAME`."""
    return f"{type(group).__name__.lower()}/{group.full_name}"


def group_and_ancestors(cluster: ClusterState, group_key: GroupKey) -> list[AnyGroup]:
    """Return a group followed by its ancestors, stopping at the first one that does not exist."""
    lineage: list[AnyGroup] = []
    namespace, name = group_key
    group: AnyGroup | None = cluster.objects.find(PodGroup, name, namespace)
    while group is not None and len(lineage) < MAX_DEPTH and group not in lineage:
        lineage.append(group)
        parent = group.spec.parent_composite_pod_group_name
        group = None if parent is None else cluster.objects.find(CompositePodGroup, parent, namespace)
    return lineage


def missing_ancestor(cluster: ClusterState, group_key: GroupKey) -> tuple[type[AnyGroup], str] | None:
    """Return the kind and name of the first missing group on the path to the root, if any."""
    lineage = group_and_ancestors(cluster, group_key)
    if not lineage:
        return PodGroup, group_key[1]
    parent = lineage[-1].spec.parent_composite_pod_group_name
    return None if parent is None else (CompositePodGroup, parent)


def child_groups(cluster: ClusterState, parent: CompositePodGroup) -> Iterator[AnyGroup]:
    """Yield the groups that name a composite group as their parent: pod groups first, each kind by name."""
    pod_groups: Mapping[GroupKey, AnyGroup] = cluster.objects.all(PodGroup)
    composite_groups: Mapping[GroupKey, AnyGroup] = cluster.objects.all(CompositePodGroup)
    for groups in (pod_groups, composite_groups):
        for (namespace, _), group in sorted(groups.items()):
            parent_name = group.spec.parent_composite_pod_group_name
            if namespace == parent.namespace and parent_name == parent.name:
                yield group


def leaf_groups(cluster: ClusterState, group: AnyGroup, max_levels: int = MAX_DEPTH) -> Iterator[PodGroup]:
    """Yield the PodGroups in the tree rooted at `group`, at most `max_levels` deep."""
    if isinstance(group, PodGroup):
        yield group
    elif max_levels > 1:
        for child_group in child_groups(cluster, group):
            yield from leaf_groups(cluster, child_group, max_levels - 1)


def effective_priority(cluster: ClusterState, pod: PodRecord) -> int:
    """Return the priority used in preemption: the root group's, or the pod's own if it has no group."""
    group_key = pod_group_key(pod)
    lineage = [] if group_key is None else group_and_ancestors(cluster, group_key)
    return (lineage[-1].spec.priority or 0) if lineage else pod.priority
