"""Compare a pod with the nodes that an autoscaler could add."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, Final

from msgspec import UNSET, to_builtins

from kschedctl.autoscaling.karpenter.requirements import value_set
from kschedctl.autoscaling.results import AutoscalerName, NoScaleUpCode, NoScaleUpReason
from kschedctl.causes.comparisons.nodes import allocatable_amount, request_fields
from kschedctl.causes.facts import PodFacts
from kschedctl.objects.karpenter import NodeClaimRequirement, NodePool
from kschedctl.objects.karpenter_labels import NODE_POOL, is_well_known
from kschedctl.objects.mismatch import (
    REPLICAS,
    Distance,
    Labels,
    Mismatch,
    compare_node_selection,
    compare_taints,
    field_of,
    name_distance,
)
from kschedctl.objects.pod_requests import CPU
from kschedctl.objects.report_object import Setting
from kschedctl.objects.selectors import Requirement
from kschedctl.objects.similar_names import is_similar

_TEMPLATE: Final = ("spec", "template", "spec")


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


def node_pool(facts: PodFacts, reason: NoScaleUpReason) -> NodePool | None:
    """Return the NodePool that gives a reason. A node group has no API object."""
    is_karpenter = reason.autoscaler == AutoscalerName.KARPENTER
    return facts.session.cluster.objects.find(NodePool, reason.pool) if is_karpenter else None


def compare_pool(facts: PodFacts, reason: NoScaleUpReason) -> list[Mismatch]:
    """Return what keeps a pool from adding a node for the pod. It is empty if no field is known to."""
    spec = facts.pod.pod.spec
    if (pool := node_pool(facts, reason)) is None:
        return list(_too_small(facts, reason, None)) if reason.is_too_small else []
    template = pool.spec.template
    labels = _PoolLabels(template.metadata.labels, field_of(pool, "spec", "template", "metadata", "labels"), pool)
    mismatches = [
        *compare_node_selection(spec, labels),
        *compare_taints(template.spec.taints, field_of(pool, *_TEMPLATE, "taints"), spec.tolerations),
    ]
    if mismatches:
        return mismatches
    if reason.limits:
        return [_limit(facts, pool, limit.resource) for limit in reason.limits]
    keys = [rule.key for rule in template.spec.requirements]
    index = (keys.index(reason.requirement),) if reason.requirement in keys else ()
    requirements = field_of(pool, *_TEMPLATE, "requirements", *index)
    if reason.is_too_small or reason.requirement or reason.lacks_types:
        return list(_too_small(facts, reason, requirements))
    if reason.code is NoScaleUpCode.UNAVAILABLE and not reason.outage:
        field = ("spec", "replicas") if pool.spec.replicas is not None else (*_TEMPLATE, "nodeClassRef")
        return [Mismatch(None, field_of(pool, *field), distance=Distance.TRANSIENT)]
    return [Mismatch(None, requirements)] if reason.remedy else []


def _limit(facts: PodFacts, pool: NodePool, resource: str) -> Mismatch:
    requests = request_fields(facts.pod.pod, resource, facts.session.cluster.objects)
    needs, *via = [*requests[:1], REPLICAS]
    return Mismatch(needs, field_of(pool, "spec", "limits", resource), resource, via=tuple(via))


def _too_small(facts: PodFacts, reason: NoScaleUpReason, has: Setting | None) -> Iterator[Mismatch]:
    """Name the requests that a new node lacks. If the input shows too few types, take the largest request."""
    cluster = facts.session.cluster
    requests = facts.pod.pod_class.requests

    def share_of_largest_node(resource: str) -> float:
        largest = max((allocatable_amount(node, resource) for node in cluster.nodes.objects), default=0)
        return requests[resource] / max(largest, 1)

    for resource, free in reason.shortages or [(max(requests, key=share_of_largest_node, default=CPU), 1)]:
        needs = next(iter(request_fields(facts.pod.pod, resource, cluster.objects)), None)
        yield Mismatch(needs, has, resource, Distance.DIFFERENT if free else Distance.ABSENT)
