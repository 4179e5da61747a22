"""The autoscaled pools that a pod is meant for, including those without nodes.

This extends the rule of `own_nodes.py` to nodes that do not exist yet. A NodePool has a template to compare with. A
node group of Cluster Autoscaler has no API object, so the autoscaler's reason for not growing it has to tell.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final

from msgspec import UNSET, Struct, to_builtins

from kschedctl.control_plane.autoscaling.karpenter.requirements import value_set
from kschedctl.control_plane.autoscaling.results import AutoscalerName, NoScaleUpCode, NoScaleUpReason
from kschedctl.control_plane.workloads.replacement_pods import ObjectLookup
from kschedctl.objects.karpenter import NodeClaimRequirement, NodePool
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL, is_well_known
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.reporting.mismatch import (
    Distance,
    Labels,
    Mismatch,
    compare_node_selection,
    compare_taints,
    field_of,
    name_distance,
)
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.selectors import Requirement
from kschedctl.objects.text.similar_names import is_similar
from kschedctl.whatif.own_nodes import NodeDemands

_TEMPLATE: Final = ("spec", "template", "spec")


class OwnPools(Struct, frozen=True):
    """Why the pools that matter to a pod add no node for it.

    Attributes:
        own: The reasons of the pod's own pools, and those that hold for all pools. A limit goes first.
        unknown: The reasons of the pools that may be its own, because too little describes their nodes. They count
            if no own pool is known.
        near: The reasons of the pools that one change would make its own. They count if the pod has no own pool,
            or if they have made its own nodes.
    """

    own: list[NoScaleUpReason]
    unknown: list[NoScaleUpReason]
    near: list[NoScaleUpReason]


def own_pools(
    demands: NodeDemands, reasons: Sequence[NoScaleUpReason], nodes: Sequence[Node], find: ObjectLookup
) -> OwnPools:
    """Keep the autoscalers' reasons that are about a pod's own pools. `nodes` are all nodes of the cluster."""
    pools_in_use = {node_pool(node) for node in nodes if demands.is_own(node)} if reasons else set()

    def precedence(reason: NoScaleUpReason) -> tuple[bool, ...]:
        return not is_at_limit(reason), reason.pool not in pools_in_use, reason.code != NoScaleUpCode.LIMIT

    own = []
    unknown = []
    near = []
    for reason in sorted(reasons, key=precedence):
        pool = find(NodePool, reason.pool) if reason.autoscaler == AutoscalerName.KARPENTER else None
        is_own = is_own_node_pool(demands, pool, nodes) if pool else _is_own_group(demands, reason)
        if is_own or not reason.pool or reason.unusable_node:
            own.append(reason)
        elif reason.fix or is_at_limit(reason):
            near.append(reason)
        elif reason.code == NoScaleUpCode.UNKNOWN:
            unknown.append(reason)
    if any(reason.pool for reason in own):
        return OwnPools(own, [], [reason for reason in near if reason.pool in pools_in_use])
    return OwnPools(own, unknown, near)


def is_at_limit(reason: NoScaleUpReason) -> bool:
    """Return whether a pool has a limit in the way of every known instance type that suits the pod."""
    return bool(reason.limits) and reason.code in (NoScaleUpCode.LIMIT, NoScaleUpCode.UNKNOWN)


def is_own_node_pool(demands: NodeDemands, pool: NodePool, nodes: Iterable[Node]) -> bool:
    """Return whether a NodePool's labels and taints suit a pod, unless all its nodes lack an extended resource."""
    if demands.pinned_node or compare_template(demands.spec, pool):
        return False
    members = [node for node in nodes if node.metadata.labels.get(NODE_POOL) == pool.name]
    return not members or any(map(demands.finds_resources_on, members))


def _is_own_group(demands: NodeDemands, reason: NoScaleUpReason) -> bool:
    """Return whether a node group suits a pod. Its reason is a limit or a backoff only if a new node would fit."""
    if reason.is_too_small:
        return not any(free == 0 and resource in demands.extended_resources for resource, free in reason.shortages)
    if reason.limits:  # a group without a template reports its limit for any pod
        return is_at_limit(reason)
    has_fix = bool(reason.fix) and not reason.template_labels
    return has_fix or reason.code in (NoScaleUpCode.LIMIT, NoScaleUpCode.UNAVAILABLE)


def compare_template(spec: PodSpec, pool: NodePool) -> list[Mismatch]:
    """Return the labels and taints of a NodePool's template that keep a pod off its nodes."""
    template = pool.spec.template
    labels = _PoolLabels(template.metadata.labels, field_of(pool, "spec", "template", "metadata", "labels"), pool)
    return [
        *compare_node_selection(spec, labels),
        *compare_taints(template.spec.taints, field_of(pool, *_TEMPLATE, "taints"), spec.tolerations),
    ]


class _PoolLabels(Labels, frozen=True):
    """The labels that a NodePool's template and requirements allow on its nodes."""

    pool: NodePool

    def compare(self, requirement: Requirement, needs: Setting) -> Iterator[Mismatch]:
        key = requirement.key
        rules = self.pool.spec.template.spec.requirements
        wanted = value_set(NodeClaimRequirement(key=key, operator=requirement.operator, values=requirement.values))
        if key == NODE_POOL:
            if not requirement.accepts(self.pool.name):
                yield Mismatch(
                    needs, field_of(self.pool, "metadata", "name"), key, _distance(requirement, [self.pool.name])
                )
            return
        for index, rule in enumerate(rules):
            has = field_of(self.pool, *_TEMPLATE, "requirements", index)
            if rule.key == key and not value_set(rule).overlaps(wanted):
                yield Mismatch(needs, has, key, _distance(requirement, rule.values), _allowing(rule, requirement))
                return
        if key in self.values or not (is_well_known(key) or any(rule.key == key for rule in rules)):
            for index, rule in enumerate(() if key in self.values or requirement.accepts(None) else rules):
                if is_similar(rule.key, key):
                    yield Mismatch(needs, field_of(self.pool, *_TEMPLATE, "requirements", index), key, Distance.NEAR)
                    return
            yield from Labels.compare(self, requirement, needs)


def _allowing(rule: NodeClaimRequirement, requirement: Requirement) -> Any:
    """Return a pool's requirement with the only value that a pod accepts. A similar value needs correcting instead."""
    if (rule.operator, requirement.operator, len(requirement.values)) != ("In", "In", 1):
        return UNSET
    if _distance(requirement, rule.values) is Distance.NEAR:
        return UNSET
    return to_builtins(rule) | {"values": [*rule.values, *requirement.values]}


def _distance(requirement: Requirement, values: Sequence[str]) -> Distance:
    distances = (name_distance(wanted, value) for wanted in requirement.values for value in values)
    return min(distances, default=Distance.DIFFERENT)
