"""Find Cluster Autoscaler's flags and node groups in the cluster and in `--node-groups`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.cluster_autoscaler.detection import AutoscalerObjects, autoscaler_objects
from kschedctl.control_plane.autoscaling.cluster_autoscaler.gke_pools import groups_of_gke_pool
from kschedctl.control_plane.autoscaling.cluster_autoscaler.node_groups import (
    AutoscaledGroup,
    ClusterAutoscaler,
    GroupMembership,
    node_capacity,
    node_zone,
)
from kschedctl.control_plane.autoscaling.cluster_autoscaler.node_groups_file import GroupEntry, NodeGroupFile
from kschedctl.control_plane.autoscaling.cluster_autoscaler.node_templates import group_templates
from kschedctl.control_plane.autoscaling.instance_types.labels import ClusterLabels
from kschedctl.control_plane.autoscaling.results import GroupBackoff
from kschedctl.control_plane.autoscaling.settings import AutoscalingSettings
from kschedctl.control_plane.scheduler.framework.versions import Version
from kschedctl.control_plane.scheduler.framework.versions.cluster_autoscaler import AutoscalerBehavior
from kschedctl.control_plane.workloads.uneven_labels import kubectl_labels, outdated_labels
from kschedctl.objects.autoscaler_flags import FLAG_FIELDS, AutoscalerFlags
from kschedctl.objects.cluster_autoscaler import AutoscalerCommand, NodeGroupStatus, resolve_priorities
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_group_members import (
    AKS_POOL,
    CLOUD_GROUP_LABELS,
    GKE_POOL,
    GroupMatcher,
    short_group_name,
)
from kschedctl.objects.nodes.node_selection import match_node_name
from kschedctl.objects.text.phrases import format_names, plural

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
    minor_version = int(version.minor.partition(".")[2])
    return autoscaling.loaded.cached((ClusterAutoscaler, minor_version), lambda: _discover(autoscaling, minor_version))


def _discover(autoscaling: AutoscalingSettings, minor_version: int) -> ClusterAutoscaler:
    objects = autoscaler_objects(autoscaling)
    groups_file = autoscaling.node_groups or NodeGroupFile()
    nodes = [obj for obj in autoscaling.loaded.objects if type(obj) is Node]
    command = next(iter(objects.commands), AutoscalerCommand())
    version_rules = AutoscalerBehavior.for_minor(command.minor or minor_version)
    default_flags = _default_flags(version_rules, () if objects.commands else nodes)
    flags, invalid_flags = default_flags.with_flags([*command.flags, *groups_file.flags])
    groups, membership = _GroupFinder(objects, groups_file, nodes, flags).find()
    unmodeled = [f"Cluster Autoscaler's --{name} could not be read; assuming its default" for name in invalid_flags]
    unmodeled += _unmodeled_features(objects, flags, groups, nodes)
    assumes_flags = not (objects.commands or groups_file.flags)
    return ClusterAutoscaler(groups, membership, flags, version_rules, tuple(unmodeled), assumes_flags, objects.status)


def _default_flags(version_rules: AutoscalerBehavior, managed_nodes: Sequence[Node]) -> AutoscalerFlags:
    for label, flags in _MANAGED_DEFAULTS.items():
        if any(label in node.metadata.labels for node in managed_nodes):
            return replace(flags, enable_dynamic_resource_allocation=version_rules.dra_by_default)
    return AutoscalerFlags(
        expander="least-waste" if version_rules.least_waste_by_default else "random",
        enable_dynamic_resource_allocation=version_rules.dra_by_default,
    )


def _unmodeled_features(
    objects: AutoscalerObjects, flags: AutoscalerFlags, groups: Mapping[str, AutoscaledGroup], nodes: Sequence[Node]
) -> Iterator[str]:
    unmodeled_flags = [flag_name for flag_name in _UNMODELED_FLAGS if getattr(flags, FLAG_FIELDS[flag_name])]
    unmodeled_flags += [f"expander={flag_name}" for flag_name in ("price", "grpc") if flag_name in flags.expander]
    if flags.enforce_node_group_min_size and any(group.loaded_size < group.min_size for group in groups.values()):
        unmodeled_flags.append("enforce-node-group-min-size")
    yield from (f"Cluster Autoscaler's --{flag_name} is not simulated" for flag_name in unmodeled_flags)
    if len(objects.commands) > 1:
        yield f"the cluster runs {len(objects.commands)} Cluster Autoscalers; using the flags of the first"
    if any(
        node.name.startswith("gk3-") or node.metadata.labels.get(GKE_POOL, "").startswith("nap-") for node in nodes
    ):
        yield "GKE node auto-provisioning may create node pools, which is not simulated"
    if any("cloud.google.com/compute-class" in node.metadata.labels for node in nodes):
        yield "GKE compute classes are not simulated"


class _GroupFinder:
    """Merges `--nodes` flags, the status ConfigMap and `--node-groups`. Later ones take precedence."""

    def __init__(
        self, objects: AutoscalerObjects, groups_file: NodeGroupFile, nodes: Sequence[Node], flags: AutoscalerFlags
    ) -> None:
        self._autoscaler_objects = objects
        self._groups_file = groups_file
        self._nodes = nodes
        self._flags = flags
        self._cluster_labels = ClusterLabels(nodes)
        autoscaler_statuses = [config_map.kschedctl_status for config_map in objects.config_maps]
        self._status_by_group = {
            short_group_name(group.name): group
            for group_source in (*objects.commands, *autoscaler_statuses)
            for group in (group_source.node_groups if group_source else ())
        }
        self._group_matcher = GroupMatcher(self._status_by_group)
        self._entry_by_group: dict[str, GroupEntry] = {}
        for entry in groups_file.groups:
            name = self._group_matcher.group_by_name(entry.name) or short_group_name(entry.name)
            if self._entry_by_group.setdefault(name, entry) is not entry:
                other_name = self._entry_by_group[name].name
                raise groups_file.error(entry, f"{entry.name} and {other_name} are the same node group")

    def find(self) -> tuple[dict[str, AutoscaledGroup], GroupMembership]:
        selectors = {
            name: selector for name in self._entry_by_group if (selector := self._node_selector(name)) is not None
        }
        membership = GroupMembership(tuple(sorted({*self._status_by_group, *self._entry_by_group})), selectors)
        nodes_by_group = membership.nodes_by_group(self._nodes)
        replaced = {name: self._replaced_groups(name, nodes_by_group) for name in self._entry_by_group}
        taken_over = {group for groups in replaced.values() for group in groups}
        group_names = [
            name
            for name, nodes in nodes_by_group.items()
            if nodes or name in self._entry_by_group or name not in taken_over
        ]
        priorities = self._priorities(group_names)
        groups = {name: self._build_group(name, nodes_by_group[name], priorities.get(name)) for name in group_names}
        for name, replaced_names in replaced.items():
            groups[name] = _with_health(
                groups[name], {other: self._status_by_group[other] for other in replaced_names}
            )
        return groups, GroupMembership(tuple(group_names), selectors)

    def _replaced_groups(self, name: str, nodes_by_group: Mapping[str, Sequence[Node]]) -> list[str]:
        """Return the discovered groups that a group in the file stands for: those of its nodes and of its pool."""
        empty_groups = [group for group in self._status_by_group if not nodes_by_group[group]]
        groups = set(groups_of_gke_pool(name, empty_groups, self._nodes))
        groups.update(filter(None, map(self._group_matcher.group_for_node, nodes_by_group[name])))
        return sorted(groups - self._entry_by_group.keys())

    def _node_selector(self, name: str) -> Mapping[str, str] | None:
        if self._entry_by_group[name].node_selector is not None or name in self._status_by_group:
            return self._entry_by_group[name].node_selector
        keys = (key for key in CLOUD_GROUP_LABELS for node in self._nodes if node.metadata.labels.get(key) == name)
        return next(({key: name} for key in keys), None)

    def _priorities(self, group_names: Sequence[str]) -> dict[str, int]:
        if "priority" not in self._flags.expander:
            return {}
        name_by_group_id = {
            self._status_by_group[name].name if name in self._status_by_group else name: name for name in group_names
        }
        config_maps = self._autoscaler_objects.config_maps
        rules = [rule for config_map in config_maps for rule in config_map.kschedctl_priorities or ()]
        ascending_rules = sorted(resolve_priorities(rules, list(name_by_group_id)), key=lambda rule: rule.priority)
        return {name_by_group_id[group]: rule.priority for rule in ascending_rules for group in rule.groups}

    def _build_group(self, name: str, member_nodes: Sequence[Node], priority: int | None) -> AutoscaledGroup:
        entry = self._entry_by_group.get(name, GroupEntry(name))
        status = self._status_by_group.get(name, NodeGroupStatus())
        sample_nodes = member_nodes
        if entry.like:
            like_name = match_node_name([node.name for node in self._nodes], entry.like)
            sample_nodes = [node for node in self._nodes if node.name == like_name]
        templates = group_templates(replace(entry, name=name), sample_nodes, self._flags, self._cluster_labels)
        self._validate_entry(entry, name, has_sample_nodes=bool(sample_nodes), has_templates=bool(templates))
        copied_nodes = () if entry.template.allocatable else sample_nodes
        outdated_keys = {key for template in templates for key in outdated_labels(template.node, sample_nodes)}
        target_size = max(status.target or 0, len(member_nodes))
        registered_count = target_size if status.registered is None else max(status.registered, len(member_nodes))
        upcoming_count = max(target_size - registered_count - status.long_unregistered, 0)
        return AutoscaledGroup(
            name=name,
            min_size=status.min_size if entry.min_size is None else entry.min_size,
            max_size=status.max_size if entry.max_size is None else entry.max_size,
            templates=templates,
            sampled_zones=frozenset(map(node_zone, sample_nodes)),
            loaded_size=target_size - upcoming_count,
            instances_without_node=target_size - upcoming_count - len(member_nodes),
            upcoming_nodes=upcoming_count,
            unavailable_reason=_unavailable_reason(status),
            backoff=_backoff(status),
            priority=priority if entry.priority is None else entry.priority,
            assumptions=tuple(_group_assumptions(name, status, member_nodes, copied_nodes)),
            members={} if entry.like else {node.name: node for node in member_nodes},
            declares_taints=entry.template.taints is not None,
            declared_labels=frozenset(entry.template.labels),
            kubectl_labels=frozenset(kubectl_labels(sample_nodes).difference(entry.template.labels)),
            outdated_labels=frozenset(outdated_keys.difference(entry.template.labels)),
        )

    def _validate_entry(self, entry: GroupEntry, name: str, *, has_sample_nodes: bool, has_templates: bool) -> None:
        discovered = sorted(self._status_by_group)
        is_discovered = name in discovered
        groups_hint = f" The cluster's groups: {format_names(discovered)}." if discovered else ""
        if entry.like and not has_sample_nodes:
            raise self._groups_file.error(entry, f"like: node {entry.like!r} not found")
        if not has_templates and (not is_discovered or entry.template != GroupEntry("").template):
            hint = f"Set nodeSelector, like, or cpu and memory in template.allocatable.{groups_hint}"
            raise self._groups_file.error(entry, f"node group {entry.name!r} has no node to copy", hint)
        if entry.max_size is None and not is_discovered:
            message = f"maxSize is required, because the autoscaler's status does not list {entry.name!r}"
            raise self._groups_file.error(entry, message, groups_hint.strip() or None)


def _with_health(group: AutoscaledGroup, replaced: Mapping[str, NodeGroupStatus]) -> AutoscaledGroup:
    """Keep a group of the file from growing where the discovered groups that it replaces cannot."""
    failing = {name: status for name, status in replaced.items() if _unavailable_reason(status)}
    if not failing:
        return group
    matcher = GroupMatcher(failing)
    failing_zones = {name.partition("/")[0] for name in failing}  # GCE's groups are known as ZONE/NAME
    failing_zones.update(node_zone(node) for node in group.members.values() if matcher.group_for_node(node))
    templates = tuple(template for template in group.templates if template.zone not in failing_zones)
    if templates and len(failing) < len(replaced):
        return replace(group, templates=templates)
    status = next(iter(failing.values()))
    return replace(group, unavailable_reason=_unavailable_reason(status), backoff=_backoff(status))


def _unavailable_reason(status: NodeGroupStatus) -> str:
    if status.unhealthy:
        return NOT_READY
    return _BACKOFF if status.backoff else ""


def _backoff(status: NodeGroupStatus) -> GroupBackoff | None:
    error = ": ".join(filter(None, [status.backoff_code, status.backoff_message]))
    return GroupBackoff(error) if status.backoff else None


def _group_assumptions(
    name: str, status: NodeGroupStatus, member_nodes: Sequence[Node], sample_nodes: Sequence[Node]
) -> Iterator[str]:
    if status.registered not in (None, len(member_nodes)):
        yield (
            f"node group {name} has {plural(status.registered or 0, 'node')} in the autoscaler's status "
            f"but {len(member_nodes)} in the input; its size may be wrong"
        )
    capacities = [node_capacity(node) for node in sample_nodes]
    amounts_by_resource = ([capacity.get(resource, 0) for capacity in capacities] for resource in ("cpu", "memory"))
    if sample_nodes and any(min(node_amounts) < 0.9 * max(node_amounts) for node_amounts in amounts_by_resource):
        yield f"node group {name} has nodes of different sizes; assuming the smallest in each zone"
