"""Find the fields that keep an autoscaler's pool from adding a node for a pod.

The autoscaler simulation gives a `NoScaleUpReason` for each pool, such as "the cpu limit is reached". This module
turns that reason into a `Mismatch` between the field that `needs` something, here the pod's cpu request, and the field
that `has` too little, here the NodePool's `spec.limits.cpu`.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.control_plane.autoscaling.results import AutoscalerName, NoScaleUpCode, NoScaleUpReason
from kschedctl.diagnosis.causes.comparisons.nodes import allocatable_amount, request_fields
from kschedctl.diagnosis.causes.facts import PodFacts
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.pods.pod_requests import CPU
from kschedctl.objects.reporting.mismatch import (
    REPLICAS,
    Distance,
    Mismatch,
    field_of,
)
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.whatif.own_pools import compare_template

_TEMPLATE: Final = ("spec", "template", "spec")


def node_pool(facts: PodFacts, reason: NoScaleUpReason) -> NodePool | None:
    """Return the Karpenter NodePool that a reason is about, or None. A Cluster Autoscaler group has no API object."""
    is_karpenter = reason.autoscaler == AutoscalerName.KARPENTER
    return facts.session.cluster.objects.find(NodePool, reason.pool) if is_karpenter else None


def compare_pool(facts: PodFacts, reason: NoScaleUpReason) -> list[Mismatch]:
    """Return what keeps a pool from adding a node for the pod, or an empty list if no field is known to."""
    pool = node_pool(facts, reason)
    if pool is None:
        return list(_oversized_requests(facts, reason, None)) if reason.is_too_small else []
    label_and_taint_mismatches = compare_template(facts.pod.pod.spec, pool)
    if label_and_taint_mismatches:
        return label_and_taint_mismatches
    if reason.limits:
        return [_limit_mismatch(facts, pool, limit.resource) for limit in reason.limits]
    requirements_field = field_of(pool, *_TEMPLATE, "requirements")
    keys = [rule.key for rule in pool.spec.template.spec.requirements]
    if reason.requirement in keys:
        requirements_field = field_of(requirements_field, keys.index(reason.requirement))
    if reason.is_too_small or reason.requirement or reason.lacks_types:
        return list(_oversized_requests(facts, reason, requirements_field))
    if reason.code is NoScaleUpCode.UNAVAILABLE and not reason.outage:
        # The pool launches nothing at all, because of its fixed size or else because of its node class.
        path = ("spec", "replicas") if pool.spec.replicas is not None else (*_TEMPLATE, "nodeClassRef")
        return [Mismatch(None, field_of(pool, *path), distance=Distance.TRANSIENT)]
    return [Mismatch(None, requirements_field)] if reason.fix else []


def _limit_mismatch(facts: PodFacts, pool: NodePool, resource: str) -> Mismatch:
    """Pair a pool's exhausted limit with the pod's largest request for the resource, or else with the replicas."""
    limit_field = field_of(pool, "spec", "limits", resource)
    requests = request_fields(facts.pod.pod, resource, facts.session.cluster.objects)
    if requests:
        return Mismatch(requests[0], limit_field, resource, via=(REPLICAS,))
    return Mismatch(REPLICAS, limit_field, resource)


def _oversized_requests(facts: PodFacts, reason: NoScaleUpReason, pool_field: Setting | None) -> Iterator[Mismatch]:
    """Yield a mismatch for each request that the pool's new nodes are too small for.

    If the reason names no resource, the guess is the request that takes the greatest share of the largest existing
    node.
    """
    cluster = facts.session.cluster
    requests = facts.pod.pod_class.requests

    def share_of_largest_node(resource: str) -> float:
        largest = max((allocatable_amount(node, resource) for node in cluster.nodes.objects), default=0)
        return requests[resource] / max(largest, 1)

    def request_mismatch(resource: str, distance: Distance) -> Mismatch:
        fields = request_fields(facts.pod.pod, resource, cluster.objects)
        return Mismatch(fields[0] if fields else None, pool_field, resource, distance)

    for resource, free_amount in reason.shortages:
        yield request_mismatch(resource, Distance.DIFFERENT if free_amount else Distance.ABSENT)
    if not reason.shortages:
        yield request_mismatch(max(requests, key=share_of_largest_node, default=CPU), Distance.DIFFERENT)
