"""Redact Cluster Autoscaler's objects, whose meaning depends on how node groups are named."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from kschedctl.objects.apps import Deployment
from kschedctl.objects.autoscaler_flags import FLAG_FIELDS, AutoscalerFlags, split_flags
from kschedctl.objects.cluster_autoscaler import AutoscalerCommand, AutoscalerConfigMap, resolve_priorities
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.node_group_members import NODE_GROUP_ANNOTATION, GroupMatcher
from kschedctl.sources.redaction.values import RedactionScope


def with_resolved_groups(objects: Sequence[TopLevel]) -> Sequence[TopLevel]:
    """Record each node's group and each group's priority, while the names still show them."""
    sources = [obj.kschedctl_status for obj in objects if isinstance(obj, AutoscalerConfigMap)]
    commands = [obj.kschedctl_autoscaler for obj in objects if isinstance(obj, Deployment)]
    names = sorted({group.name for part in (*sources, *commands) if part for group in part.node_groups})
    matcher = GroupMatcher(names)

    def resolve(obj: TopLevel) -> TopLevel:
        if isinstance(obj, Node) and (group := matcher.group_for_node(obj)):
            annotations = {**obj.metadata.annotations, NODE_GROUP_ANNOTATION: group}
            return replace(obj, metadata=replace(obj.metadata, annotations=annotations))
        if isinstance(obj, AutoscalerConfigMap) and obj.kschedctl_priorities:
            return replace(obj, kschedctl_priorities=resolve_priorities(obj.kschedctl_priorities, names))
        return obj

    return list(map(resolve, objects)) if names else objects


def redact_command(command: AutoscalerCommand, scope: RedactionScope) -> AutoscalerCommand:
    """Replace the names in flags. Numbers, and the keys of labels and taints, are kept."""
    known_flags = [(name, value) for name, value in split_flags(command.flags) if name in FLAG_FIELDS]
    return replace(
        command,
        flags=tuple(f"--{name}={_redact_flag_value(name, value, scope)}" for name, value in known_flags),
    )


def _redact_flag_value(name: str, value: str, scope: RedactionScope) -> str:
    try:
        AutoscalerFlags().with_flag(name, value)
    except ValueError:
        return "?"
    match name:
        case "namespace":
            return scope.names.namespace(value)
        case "status-config-map-name" | "scheduler-config-file" | "allowed-scheduler-names":
            return ",".join(v if v == "default-scheduler" else scope.names.text(v) for v in value.split(","))
        case "gpu-total":
            gpu_type, _, bounds = value.partition(":")
            return f"{scope.names.text(gpu_type)}:{bounds}"
    return value
