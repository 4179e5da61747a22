"""Validate Karpenter's objects as their CRDs and Karpenter's validation controller do."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from kschedctl.objects.karpenter import Ec2NodeClass, NodeClaim, NodeClaimSpec, NodePool, NodePoolDisruption
from kschedctl.objects.karpenter_labels import NODE_POOL, is_restricted, requirement_problem
from kschedctl.objects.names import dns_subdomain_problems, label_key_problems, label_value_problems
from kschedctl.sources.lines import FieldPath
from kschedctl.sources.shape import Mismatch

_DURATION: Final = ("([0-9]+[smh])*", "a duration such as 1h30m")
_DURATION_OR_NEVER: Final = ("([0-9]+[smh])+|Never", "a duration such as 1h30m, or Never")
_BUDGET: Final = ("(100|[0-9]{1,2})%|[0-9]{1,18}", 'a count or percentage such as "5" or "10%"')
_SCHEDULE: Final = (r"|@[a-z]+|\s*\S+(\s+\S+){4}\s*", 'a cron schedule such as "0 9 * * mon-fri"')
_THRESHOLD: Final = (r"[0-9]{1,18}(\.[0-9]{1,9})?(%|[KMGTPE]i|[mkMGTPE]|[eE][0-9])?", "500Mi or 5%")
_TEMPLATE: Final = ("spec", "template")


def karpenter_problems(obj: NodePool | NodeClaim | Ec2NodeClass) -> Iterator[Mismatch]:
    """Yield the invalid values of an object."""
    if isinstance(obj, NodeClaim):
        return _node_claim_problems(obj.spec, ("spec",))
    return _node_pool_problems(obj) if isinstance(obj, NodePool) else _node_class_problems(obj)


def _node_pool_problems(pool: NodePool) -> Iterator[Mismatch]:
    template = pool.spec.template
    if pool.name and (problems := dns_subdomain_problems(pool.name) or label_value_problems(pool.name)):
        yield Mismatch(("metadata", "name"), problems[0])  # the name is also a node label
    yield from _node_claim_problems(template.spec, (*_TEMPLATE, "spec"))
    yield from _disruption_problems(pool.spec.disruption, ("spec", "disruption"))
    yield from _between(pool.spec.weight, 1, 100, ("spec", "weight"))
    for field in ("group", "kind", "name"):
        if not getattr(template.spec.node_class_ref, field):
            path = (*_TEMPLATE, "spec", "nodeClassRef", field)
            yield Mismatch(path, f"missing; set it to the {field} of the node class")
    keys: dict[FieldPath, str] = {}
    for key, value in template.metadata.labels.items():
        keys[*_TEMPLATE, "metadata", "labels", key] = key
        for problem in (*label_key_problems(key), *label_value_problems(value)):
            yield Mismatch((*_TEMPLATE, "metadata", "labels", key), problem)
    for index, requirement in enumerate(template.spec.requirements):
        keys[*_TEMPLATE, "spec", "requirements", index, "key"] = requirement.key
    if not pool.status.conditions:  # otherwise the cluster's own provider, which may be newer, has decided
        for place, key in keys.items():
            if key == NODE_POOL or is_restricted(key):
                yield Mismatch(place, "restricted label; use a well-known label or one in your own domain")


def _node_claim_problems(spec: NodeClaimSpec, path: FieldPath) -> Iterator[Mismatch]:
    for index, requirement in enumerate(spec.requirements):
        place = (*path, "requirements", index)
        if problem := requirement_problem(requirement.key, requirement.operator, requirement.values):
            yield Mismatch((*place, problem[0]), problem[1])
        maximum = min(len(requirement.values), 50) if requirement.operator == "In" else 50
        yield from _between(requirement.min_values, 1, maximum, (*place, "minValues"))
    for field, taints in (("taints", spec.taints), ("startupTaints", spec.startup_taints)):
        for index, taint in enumerate(taints):
            for message in label_key_problems(taint.key)[:1]:
                yield Mismatch((*path, field, index, "key"), message)
            yield from _enum(
                taint.effect, "NoSchedule|PreferNoSchedule|NoExecute", *path, field, index, "effect"
            )
    yield from _matches(spec.expire_after, _DURATION_OR_NEVER, *path, "expireAfter")
    yield from _matches(spec.termination_grace_period, _DURATION, *path, "terminationGracePeriod")


def _node_class_problems(node_class: Ec2NodeClass) -> Iterator[Mismatch]:
    spec = node_class.spec
    yield from _enum(spec.instance_store_policy or "RAID0", "RAID0", "spec", "instanceStorePolicy")
    for field, count in (("maxPods", spec.kubelet.max_pods), ("podsPerCore", spec.kubelet.pods_per_core)):
        if isinstance(count, int) and count < 0:
            yield Mismatch(("spec", "kubelet", field), "must not be negative")
    for signal, threshold in spec.kubelet.eviction_hard.items():
        yield from _matches(threshold, _THRESHOLD, "spec", "kubelet", "evictionHard", signal)


def _disruption_problems(disruption: NodePoolDisruption, path: FieldPath) -> Iterator[Mismatch]:
    policies = "WhenEmpty|WhenEmptyOrUnderutilized|Balanced"
    yield from _enum(disruption.consolidation_policy, policies, *path, "consolidationPolicy")
    yield from _matches(disruption.consolidate_after, _DURATION_OR_NEVER, *path, "consolidateAfter")
    for index, budget in enumerate(disruption.budgets):
        place = (*path, "budgets", index)
        yield from _matches(budget.nodes, _BUDGET, *place, "nodes")
        yield from _matches(budget.schedule, _SCHEDULE, *place, "schedule")
        yield from _matches(budget.duration, _DURATION, *place, "duration")
        if bool(budget.schedule) != bool(budget.duration):
            yield Mismatch(place, "set both schedule and duration, or neither")
        for reason in budget.reasons:
            yield from _enum(reason, "Empty|Underutilized|Drifted|Unhealthy", *place, "reasons")


def _between(value: int | None, minimum: int, maximum: int, path: FieldPath) -> Iterator[Mismatch]:
    if value is not None and not minimum <= value <= maximum:
        yield Mismatch(path, f"must be between {minimum} and {maximum}, got {value}")


def _enum(value: str, choices: str, *path: str | int) -> Iterator[Mismatch]:
    return _matches(value, (choices, f"one of {choices.replace('|', ', ')}"), *path)


def _matches(value: str, form: tuple[str, str], *path: str | int) -> Iterator[Mismatch]:
    pattern, description = form
    if not re.fullmatch(pattern, value):
        yield Mismatch(path, f"unsupported value; use {description}")
