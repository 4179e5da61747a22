"""Compare a pod with the nodes that an autoscaler could add."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.autoscaling.results import AutoscalerName, NoScaleUpCode, NoScaleUpReason
from kschedctl.causes.comparisons.nodes import allocatable_amount, request_fields
from kschedctl.causes.facts import PodFacts
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.mismatch import (
    REPLICAS,
    Distance,
    Mismatch,
    field_of,
)
from kschedctl.objects.pod_requests import CPU
from kschedctl.objects.report_object import Setting
from kschedctl.whatif.own_pools import compare_template

_TEMPLATE: Final = ("spec", "template", "spec")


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
    if mismatches := compare_template(spec, pool):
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
