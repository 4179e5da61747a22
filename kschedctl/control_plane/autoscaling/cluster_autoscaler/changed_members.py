"""Update a group's templates after its members have changed.

In every round, upstream's `MixedTemplateNodeInfoProvider` copies a current member, and it keeps the last copy once
none is left. The cloud provider launches nodes without the changes. A pod needs both to accept it, so a template
takes a member's new taints and loses its removed labels, but never the reverse.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.cluster_autoscaler.node_groups import (
    AutoscaledGroup,
    ClusterAutoscaler,
    is_unready,
    node_zone,
)
from kschedctl.control_plane.autoscaling.cluster_autoscaler.node_templates import is_transient
from kschedctl.control_plane.autoscaling.results import NewNode
from kschedctl.objects.autoscaler_flags import AutoscalerFlags
from kschedctl.objects.node import Node
from kschedctl.objects.well_known import HOSTNAME, OUT_OF_SERVICE_TAINT

"""It is set on a node that is already down, and that the autoscaler therefore no longer copies."""


def with_current_templates(
    autoscaler: ClusterAutoscaler, find_node: Callable[[str], Node | None], removed_nodes: Mapping[str, Node]
) -> ClusterAutoscaler:
    """Return the autoscaler of a changed cluster. `removed_nodes` has the last version of each deleted node."""
    flags = autoscaler.flags

    def current_template(group: AutoscaledGroup, template: NewNode) -> NewNode:
        sample = group.members.get(template.like_node)
        if sample is None or find_node(sample.name) is sample:
            return template
        ranked_copies = []
        for loaded in group.members.values():
            if node_zone(loaded) == node_zone(sample):
                existing = find_node(loaded.name)
                current = existing or removed_nodes.get(loaded.name, loaded)
                node = _restricted(template.node, group, loaded, current, flags)
                is_unusable = existing is None or _is_poor_sample(existing, flags)
                rank = (is_unusable, _is_poor_sample(loaded, flags), len(node.spec.taints), -len(node.metadata.labels))
                if node == template.node and not is_unusable:
                    return template
                ranked_copies.append((rank, loaded.name, node))
        *_, least_restricted = min(ranked_copies)
        return replace(template, node=least_restricted)

    groups = {
        name: replace(group, templates=tuple(current_template(group, template) for template in group.templates))
        for name, group in autoscaler.groups.items()
    }
    return replace(autoscaler, groups=groups)


def _is_poor_sample(node: Node, flags: AutoscalerFlags) -> bool:
    """Return whether `isNodeGoodTemplateCandidate` rejects a node for being cordoned or unready."""
    return node.spec.unschedulable or is_unready(node, flags)


def _restricted(template: Node, group: AutoscaledGroup, loaded: Node, current: Node, flags: AutoscalerFlags) -> Node:
    """Add a member's taints to a template, and remove the labels that the member has lost since it was loaded."""
    new_taints = [
        taint
        for taint in (() if group.declares_taints else current.spec.taints)
        if taint not in template.spec.taints and taint.key != OUT_OF_SERVICE_TAINT and not is_transient(taint, flags)
    ]
    lost_keys = {key for key, _ in loaded.metadata.labels.items() - current.metadata.labels.items()}
    lost_keys -= {HOSTNAME, *group.declared_labels}
    labels = {key: value for key, value in template.metadata.labels.items() if key not in lost_keys}
    return replace(
        template,
        metadata=replace(template.metadata, labels=labels),
        spec=replace(template.spec, taints=(*template.spec.taints, *new_taints)),
    )
