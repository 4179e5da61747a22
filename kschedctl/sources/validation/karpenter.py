"""Validate Karpenter's objects as their CRDs and Karpenter's validation controller do."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from kschedctl.objects.karpenter import Ec2NodeClass, NodeClaim, NodeClaimSpec, NodePool, NodePoolDisruption
from kschedctl.objects.name_validation import dns_subdomain_problems, label_key_problems, label_value_problems
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL, is_restricted, requirement_problem
from kschedctl.sources.parsing.line_map import FieldPath
from kschedctl.sources.parsing.typed_decoding import FieldMismatch

_DURATION: Final = ("([0-9]+[smh])*", "a duration such as 1h30m")
_DURATION_OR_NEVER: Final = ("([0-9]+[smh])+|Never", "a duration such as 1h30m, or Never")
_BUDGET: Final = ("(100|[0-9]{1,2})%|[0-9]{1,18}", 'a count or percentage such as "5" or "10%"')
_SCHEDULE: Final = (r"|@[a-z]+|\s*\S+(\s+\S+){4}\s*", 'a cron schedule such as "0 9 * * mon-fri"')
_THRESHOLD: Final = (r"[0-9]{1,18}(\.[0-9]{1,9})?(%|[KMGTPE]i|[mkMGTPE]|[eE][0-9])?", "500Mi or 5%")
_TEMPLATE: Final = ("spec", "template")


def karpenter_problems(obj: NodePool | NodeClaim | Ec2NodeClass) -> Iterator[FieldMismatch]:
    """Yield the invalid values of an object."""
    if isinstance(obj, NodeClaim):
        return _node_claim_problems(obj.spec, ("spec",))
    return _node_pool_problems(obj) if isinstance(obj, NodePool) else _node_class_problems(obj)


def _node_pool_problems(pool: NodePool) -> Iterator[FieldMismatch]:
    template = pool.spec.template
    if pool.name and (problems := dns_subdomain_problems(pool.name) or label_value_problems(pool.name)):
        yield FieldMismatch.of_rule(("metadata", "name"), problems[0])  # the name is also a node label
    yield from _node_claim_problems(template.spec, (*_TEMPLATE, "spec"))
    yield from _disruption_problems(pool.spec.disruption, ("spec", "disruption"))
    yield from _check_range(pool.spec.weight, 1, 100, ("spec", "weight"))
    for field in ("group", "kind", "name"):
        if not getattr(template.spec.node_class_ref, field):
            path = (*_TEMPLATE, "spec", "nodeClassRef", field)
            yield FieldMismatch.of_rule(path, f"missing; set it to the {field} of the node class")
    label_key_by_path: dict[FieldPath, str] = {}
    for label_key, label_value in template.metadata.labels.items():
        label_key_by_path[*_TEMPLATE, "metadata", "labels", label_key] = label_key
        for problem in (*label_key_problems(label_key), *label_value_problems(label_value)):
            yield FieldMismatch.of_rule((*_TEMPLATE, "metadata", "labels", label_key), problem)
    for index, requirement in enumerate(template.spec.requirements):
        label_key_by_path[*_TEMPLATE, "spec", "requirements", index, "key"] = requirement.key
    if not pool.status.conditions:  # otherwise the cluster's own provider, which may be newer, has decided
        for field_path, label_key in label_key_by_path.items():
            if label_key == NODE_POOL or is_restricted(label_key):
                yield FieldMismatch.of_rule(
                    field_path, "restricted label; use a well-known label or one in your own domain"
                )


def _node_claim_problems(spec: NodeClaimSpec, path: FieldPath) -> Iterator[FieldMismatch]:
    for index, requirement in enumerate(spec.requirements):
        field_path = (*path, "requirements", index)
        if problem := requirement_problem(requirement.key, requirement.operator, requirement.values):
            yield FieldMismatch.of_rule((*field_path, problem[0]), problem[1])
        maximum = min(len(requirement.values), 50) if requirement.operator == "In" else 50
        yield from _check_range(requirement.min_values, 1, maximum, (*field_path, "minValues"))
    for field, taints in (("taints", spec.taints), ("startupTaints", spec.startup_taints)):
        for index, taint in enumerate(taints):
            for message in label_key_problems(taint.key)[:1]:
                yield FieldMismatch.of_rule((*path, field, index, "key"), message)
            yield from _check_enum(
                taint.effect, "NoSchedule|PreferNoSchedule|NoExecute", *path, field, index, "effect"
            )
    yield from _check_pattern(spec.expire_after, _DURATION_OR_NEVER, *path, "expireAfter")
    yield from _check_pattern(spec.termination_grace_period, _DURATION, *path, "terminationGracePeriod")


def _node_class_problems(node_class: Ec2NodeClass) -> Iterator[FieldMismatch]:
    spec = node_class.spec
    yield from _check_enum(spec.instance_store_policy or "RAID0", "RAID0", "spec", "instanceStorePolicy")
    for field, pod_limit in (("maxPods", spec.kubelet.max_pods), ("podsPerCore", spec.kubelet.pods_per_core)):
        if isinstance(pod_limit, int) and pod_limit < 0:
            yield FieldMismatch.of_rule(("spec", "kubelet", field), "must not be negative")
    for signal, threshold in spec.kubelet.eviction_hard.items():
        yield from _check_pattern(threshold, _THRESHOLD, "spec", "kubelet", "evictionHard", signal)


def _disruption_problems(disruption: NodePoolDisruption, path: FieldPath) -> Iterator[FieldMismatch]:
    consolidation_policies = "WhenEmpty|WhenEmptyOrUnderutilized|Balanced"
    yield from _check_enum(disruption.consolidation_policy, consolidation_policies, *path, "consolidationPolicy")
    yield from _check_pattern(disruption.consolidate_after, _DURATION_OR_NEVER, *path, "consolidateAfter")
    for index, budget in enumerate(disruption.budgets):
        field_path = (*path, "budgets", index)
        yield from _check_pattern(budget.nodes, _BUDGET, *field_path, "nodes")
        yield from _check_pattern(budget.schedule, _SCHEDULE, *field_path, "schedule")
        yield from _check_pattern(budget.duration, _DURATION, *field_path, "duration")
        if bool(budget.schedule) != bool(budget.duration):
            yield FieldMismatch.of_rule(field_path, "set both schedule and duration, or neither")
        for reason in budget.reasons:
            yield from _check_enum(reason, "Empty|Underutilized|Drifted|Unhealthy", *field_path, "reasons")


def _check_range(field_value: int | None, minimum: int, maximum: int, path: FieldPath) -> Iterator[FieldMismatch]:
    if field_value is not None and not minimum <= field_value <= maximum:
        yield FieldMismatch.of_rule(path, f"must be between {minimum} and {maximum}", field_value)


def _check_enum(field_value: str, allowed_values: str, *path: str | int) -> Iterator[FieldMismatch]:
    return _check_pattern(field_value, (allowed_values, f"one of {allowed_values.replace('|', ', ')}"), *path)


def _check_pattern(
    field_value: str, pattern_and_description: tuple[str, str], *path: str | int
) -> Iterator[FieldMismatch]:
    pattern, description = pattern_and_description
    if not re.fullmatch(pattern, field_value):
        yield FieldMismatch.of_rule(path, f"unsupported value; use {description}")
