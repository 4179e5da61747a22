"""Redact Cluster Autoscaler's objects, whose meaning depends on how node groups are named."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from kschedctl.objects.apps import Deployment
from kschedctl.objects.autoscaler_flags import FLAG_FIELDS, AutoscalerFlags, split_flags
from kschedctl.objects.cluster_autoscaler import AutoscalerCommand, AutoscalerConfigMap, resolve_priorities
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_group_members import NODE_GROUP_ANNOTATION, GroupMatcher
from kschedctl.sources.redaction.values import RedactionScope


def with_resolved_groups(objects: Sequence[TopLevel]) -> Sequence[TopLevel]:
    """Record each node's group and each group's priority, while the names still show them."""
    autoscaler_statuses = [obj.kschedctl_status for obj in objects if isinstance(obj, AutoscalerConfigMap)]
    autoscaler_commands = [obj.kschedctl_autoscaler for obj in objects if isinstance(obj, Deployment)]
    group_sources = filter(None, (*autoscaler_statuses, *autoscaler_commands))
    node_group_names = sorted({group.name for source in group_sources for group in source.node_groups})
    group_matcher = GroupMatcher(node_group_names)

    def resolve_groups(obj: TopLevel) -> TopLevel:
        if isinstance(obj, Node) and (group := group_matcher.group_for_node(obj)):
            annotations = {**obj.metadata.annotations, NODE_GROUP_ANNOTATION: group}
            return replace(obj, metadata=replace(obj.metadata, annotations=annotations))
        if isinstance(obj, AutoscalerConfigMap) and obj.kschedctl_priorities:
            return replace(obj, kschedctl_priorities=resolve_priorities(obj.kschedctl_priorities, node_group_names))
        return obj

    return list(map(resolve_groups, objects)) if node_group_names else objects


def redact_command(command: AutoscalerCommand, redaction_scope: RedactionScope) -> AutoscalerCommand:
    """Replace the names in flags. Numbers, and the keys of labels and taints, are kept."""
    known_flags = [(name, value) for name, value in split_flags(command.flags) if name in FLAG_FIELDS]
    flags = tuple(f"--{name}={_redact_flag_value(name, value, redaction_scope)}" for name, value in known_flags)
    return replace(command, flags=flags)


def _redact_flag_value(flag_name: str, flag_value: str, redaction_scope: RedactionScope) -> str:
    try:
        AutoscalerFlags().with_flag(flag_name, flag_value)
    except ValueError:
        return "?"
    match flag_name:
        case "namespace":
            return redaction_scope.names.namespace(flag_value)
        case "status-config-map-name" | "scheduler-config-file" | "allowed-scheduler-names":
            names = flag_value.split(",")
            return ",".join(
                name if name == "default-scheduler" else redaction_scope.names.text(name) for name in names
            )
        case "gpu-total":
            gpu_type, _, gpu_bounds = flag_value.partition(":")
            return f"{redaction_scope.names.text(gpu_type)}:{gpu_bounds}"
    return flag_value
