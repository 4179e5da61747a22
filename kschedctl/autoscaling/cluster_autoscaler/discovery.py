"""Find Cluster Autoscaler's flags and node groups in the cluster and in `--node-groups`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.autoscaling.cluster_autoscaler.detection import AutoscalerObjects, autoscaler_objects
from kschedctl.autoscaling.cluster_autoscaler.node_groups import (
    AutoscaledGroup,
    ClusterAutoscaler,
    GroupMembership,
    node_capacity,
)
from kschedctl.autoscaling.cluster_autoscaler.node_groups_file import GroupEntry, NodeGroupFile
from kschedctl.autoscaling.cluster_autoscaler.node_templates import group_templates
from kschedctl.autoscaling.instance_types.labels import ClusterLabels
from kschedctl.autoscaling.settings import AutoscalingSettings
from kschedctl.objects.autoscaler_flags import FLAG_FIELDS, AutoscalerFlags
from kschedctl.objects.cluster_autoscaler import AutoscalerCommand, NodeGroupStatus, resolve_priorities
from kschedctl.objects.node import Node
from kschedctl.objects.node_group_members import (
    AKS_POOL,
    GKE_POOL,
    POOL_LABELS,
    GroupMatcher,
    short_group_name,
)
from kschedctl.objects.phrases import format_names, plural
from kschedctl.scheduler.framework.versions import Version
from kschedctl.scheduler.framework.versions.cluster_autoscaler import AutoscalerBehavior

NOT_READY: Final = "not ready for scale-up"
_BACKOFF: Final = "in backoff after failed scale-up"
_MANAGED_DEFAULTS: Final = {
    # GKE chooses by price, which is unknown here, so any pool may win.
    GKE_POOL: AutoscalerFlags(
        expander="random", balance_similar_node_groups=True, skip_nodes_with_local_storage=False
    ),
    AKS_POOL[0]: AutoscalerFlags(expander="random", skip_nodes_with_local_storage=False),
}
_UNMODELED_FLAGS: Final = (
    "gpu-total",
    "scheduler-config-file",
    "enable-provisioning-requests",
    "capacity-buffer-pod-injection-enabled",
    "capacity-quotas-enabled",
    "node-autoprovisioning-enabled",
)


def discover(autoscaling: AutoscalingSettings, version: Version) -> ClusterAutoscaler:
    """Return a cluster's autoscaler. It has the scheduler's version unless its image says otherwise.

    Raises:
        InputError: `--node-groups` does not fit the cluster.
    """
    minor = int(version.minor.partition(".")[2])
    return autoscaling.loaded.cached((ClusterAutoscaler, minor), lambda: _discover(autoscaling, minor))


def _discover(autoscaling: AutoscalingSettings, minor: int) -> ClusterAutoscaler:
    objects, file = autoscaler_objects(autoscaling), autoscaling.node_groups or NodeGroupFile()
    nodes = [obj for obj in autoscaling.loaded.objects if type(obj) is Node]
    command = next(iter(objects.commands), AutoscalerCommand())
    version_rules = AutoscalerBehavior.for_minor(command.minor or minor)
    defaults = _default_flags(version_rules, () if objects.commands else nodes)
    flags, invalid = defaults.with_flags([*command.flags, *file.flags])
    groups, membership = _GroupFinder(objects, file, nodes, flags).find()
    unmodeled = [f"Cluster Autoscaler's --{name} could not be read; assuming its default" for name in invalid]
    unmodeled += _unmodeled_features(objects, flags, groups, nodes)
    assumes_flags = not (objects.commands or file.flags)
    return ClusterAutoscaler(groups, membership, flags, version_rules, tuple(unmodeled), assumes_flags)


def _default_flags(version_rules: AutoscalerBehavior, managed_nodes: Sequence[Node]) -> AutoscalerFlags:
    for label, flags in _MANAGED_DEFAULTS.items():
        if any(label in node.metadata.labels for node in managed_nodes):
            return replace(flags, enable_dynamic_resource_allocation=version_rules.dra_by_default)
    return AutoscalerFlags(
        expander="least-waste" if version_rules.least_waste_by_default else "random",
        enable_dynamic_resource_allocation=version_rules.dra_by_default,
    )


def _unmodeled_features(
    objects: AutoscalerObjects,
    flags: AutoscalerFlags,
    groups: Mapping[str, AutoscaledGroup],
    nodes: Sequence[Node],
) -> Iterator[str]:
    names = [name for name in _UNMODELED_FLAGS if getattr(flags, FLAG_FIELDS[name])]
    names += [f"expander={name}" for name in ("price", "grpc") if name in flags.expander]
    if flags.enforce_node_group_min_size and any(g.loaded_size < g.min_size for g in groups.values()):
        names.append("enforce-node-group-min-size")
    yield from (f"Cluster Autoscaler's --{name} is not simulated" for name in names)
    if len(objects.commands) > 1:
        yield f"the cluster runs {len(objects.commands)} Cluster Autoscalers; using the flags of the first"
    if any(
        n.name.startswith("gk3-") or n.metadata.labels.get(GKE_POOL, "").startswith("nap-") for n in nodes
    ):
        yield "GKE node auto-provisioning may create node pools, which is not simulated"
    if any("cloud.google.com/compute-class" in node.metadata.labels for node in nodes):
        yield "GKE compute classes are not simulated"


class _GroupFinder:
    """Merges `--nodes` flags, the status ConfigMap and `--node-groups`. Later ones take precedence."""

    def __init__(
        self, objects: AutoscalerObjects, file: NodeGroupFile, nodes: Sequence[Node], flags: AutoscalerFlags
    ) -> None:
        self._objects, self._file, self._nodes, self._flags = objects, file, nodes, flags
        self._labels = ClusterLabels(nodes)
        sources = [config_map.kschedctl_status for config_map in objects.config_maps]
        self._statuses = {
            short_group_name(group.name): group
            for source in (*objects.commands, *sources)
            for group in (source.node_groups if source else ())
        }
        self._matcher = GroupMatcher(self._statuses)
        self._entries: dict[str, GroupEntry] = {}
        for entry in file.groups:
            name = self._matcher.group_by_name(entry.name) or short_group_name(entry.name)
            if self._entries.setdefault(name, entry) is not entry:
                raise file.error(
                    entry, f"{entry.name} and {self._entries[name].name} are the same node group"
                )

    def find(self) -> tuple[dict[str, AutoscaledGroup], GroupMembership]:
        selectors = {name: s for name in self._entries if (s := self._node_selector(name)) is not None}
        membership = GroupMembership(tuple(sorted({*self._statuses, *self._entries})), selectors)
        members = membership.nodes_by_group(self._nodes)
        # A group in the file replaces the discovered groups whose nodes it takes over.
        taken_over = {self._matcher.group_for_node(node) for name in selectors for node in members[name]}
        names = [name for name in members if members[name] or name in self._entries or name not in taken_over]
        priorities = self._priorities(names)
        groups = {name: self._build_group(name, members[name], priorities.get(name)) for name in names}
        return groups, GroupMembership(tuple(names), selectors)

    def _node_selector(self, name: str) -> Mapping[str, str] | None:
        if self._entries[name].node_selector is not None or name in self._statuses:
            return self._entries[name].node_selector
        keys = (key for key in POOL_LABELS for node in self._nodes if node.metadata.labels.get(key) == name)
        return next(({key: name} for key in keys), None)

    def _priorities(self, names: Sequence[str]) -> dict[str, int]:
        if "priority" not in self._flags.expander:
            return {}
        ids = {self._statuses[name].name if name in self._statuses else name: name for name in names}
        rules = [rule for config in self._objects.config_maps for rule in config.kschedctl_priorities or ()]
        ascending = sorted(resolve_priorities(rules, list(ids)), key=lambda rule: rule.priority)
        return {ids[group]: rule.priority for rule in ascending for group in rule.groups}

    def _build_group(self, name: str, members: Sequence[Node], priority: int | None) -> AutoscaledGroup:
        entry, status = self._entries.get(name, GroupEntry(name)), self._statuses.get(name, NodeGroupStatus())
        sample_nodes = [node for node in self._nodes if node.name == entry.like] if entry.like else members
        templates = group_templates(replace(entry, name=name), sample_nodes, self._flags, self._labels)
        self._validate_entry(
            entry,
            is_discovered=name in self._statuses,
            has_sample_nodes=bool(sample_nodes),
            has_templates=bool(templates),
        )
        target = max(status.target or 0, len(members))
        registered = target if status.registered is None else max(status.registered, len(members))
        upcoming = max(target - registered - status.long_unregistered, 0)
        return AutoscaledGroup(
            name=name,
            min_size=status.min_size if entry.min_size is None else entry.min_size,
            max_size=status.max_size if entry.max_size is None else entry.max_size,
            templates=templates,
            loaded_size=target - upcoming,
            instances_without_node=target - upcoming - len(members),
            upcoming_nodes=upcoming,
            unavailable_reason=NOT_READY if status.unhealthy else _BACKOFF if status.backoff else "",
            priority=priority if entry.priority is None else entry.priority,
            assumptions=tuple(
                _group_assumptions(name, status, members, () if entry.template.allocatable else sample_nodes)
            ),
        )

    def _validate_entry(
        self, entry: GroupEntry, *, is_discovered: bool, has_sample_nodes: bool, has_templates: bool
    ) -> None:
        groups_hint = (
            f" The cluster's groups: {format_names(sorted(self._statuses))}." if self._statuses else ""
        )
        if entry.like and not has_sample_nodes:
            raise self._file.error(entry, f"like: node {entry.like!r} not found")
        if not has_templates and (not is_discovered or entry.template != GroupEntry("").template):
            hint = f"Set nodeSelector, like, or cpu and memory in template.allocatable.{groups_hint}"
            raise self._file.error(entry, f"node group {entry.name!r} has no node to copy", hint)
        if entry.max_size is None and not is_discovered:
            message = f"maxSize is required, because the autoscaler's status does not list {entry.name!r}"
            raise self._file.error(entry, message, groups_hint.strip() or None)


def _group_assumptions(
    name: str, status: NodeGroupStatus, members: Sequence[Node], sample_nodes: Sequence[Node]
) -> Iterator[str]:
    if status.registered not in (None, len(members)):
        yield (
            f"node group {name} has {plural(status.registered or 0, 'node')} in the autoscaler's status "
            f"but {len(members)} in the input; its size may be wrong"
        )
    capacities = [node_capacity(node) for node in sample_nodes]
    amounts = ([capacity.get(resource, 0) for capacity in capacities] for resource in ("cpu", "memory"))
    if sample_nodes and any(min(values) < 0.9 * max(values) for values in amounts):
        yield f"node group {name} has nodes of different sizes; assuming the smallest in each zone"
