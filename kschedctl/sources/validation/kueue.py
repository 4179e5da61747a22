"""Validate Kueue's objects as its CRDs and webhooks do."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.objects.kueue import ClusterQueue, Cohort, KueueWorkload, LocalQueue, QuotaResourceGroup
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.quantity import ZERO, Quantity, is_quantity, parse_quantity
from kschedctl.objects.selectors import SelectorError, parse_label_selector
from kschedctl.sources.parsing.line_map import FieldPath
from kschedctl.sources.parsing.typed_decoding import FieldMismatch

_STOP_POLICIES: Final = ("None", "Hold", "HoldAndDrain")


def kueue_problems(obj: TopLevel) -> Iterator[FieldMismatch]:
    """Yield the invalid values of one of Kueue's objects."""
    match obj:
        case ClusterQueue():
            yield from _cluster_queue_problems(obj)
        case Cohort(spec=cohort):
            yield from _quota_problems(cohort.resource_groups, "" if cohort.parent_name else "parentName")
        case LocalQueue(spec=local_queue):
            yield from _check_enum(local_queue.stop_policy, _STOP_POLICIES, "stopPolicy")
            if not local_queue.cluster_queue:
                yield FieldMismatch.of_rule(("spec", "clusterQueue"), "missing; set it to the name of a ClusterQueue")
        case KueueWorkload(spec=workload):
            if not workload.pod_sets:
                yield FieldMismatch.of_rule(("spec", "podSets"), "missing; a Workload needs at least one pod set")
            for index, pod_set in enumerate(workload.pod_sets):
                if pod_set.count < 0:
                    yield FieldMismatch.of_rule(("spec", "podSets", index, "count"), "must not be negative")


def _cluster_queue_problems(queue: ClusterQueue) -> Iterator[FieldMismatch]:
    spec = queue.spec
    is_v1beta1 = queue.api_version.endswith("v1beta1")
    preemption = spec.preemption
    fungibility = spec.flavor_fungibility
    if spec.cohort and not is_v1beta1:
        yield FieldMismatch.of_rule(("spec", "cohort"), "not a field of v1beta2; write cohortName")
    if spec.cohort_name and is_v1beta1:
        yield FieldMismatch.of_rule(("spec", "cohortName"), "not a field of v1beta1; write cohort")
    cohort_field = "cohort" if is_v1beta1 else "cohortName"
    yield from _quota_problems(spec.resource_groups, "" if spec.cohort or spec.cohort_name else cohort_field)
    yield from _check_enum(spec.queueing_strategy, ("BestEffortFIFO", "StrictFIFO"), "queueingStrategy")
    yield from _check_enum(spec.stop_policy, _STOP_POLICIES, "stopPolicy")
    search = ("MayStopSearch", "TryNextFlavor")
    for value, allowed, name in (
        (fungibility.when_can_borrow, (*search, *["Borrow"] * is_v1beta1), "whenCanBorrow"),
        (fungibility.when_can_preempt, (*search, *["Preempt"] * is_v1beta1), "whenCanPreempt"),
        (fungibility.preference, ("BorrowingOverPreemption", "PreemptionOverBorrowing"), "preference"),
    ):
        yield from _check_enum(value, allowed, "flavorFungibility", name) if value else ()
    lower = ("Never", "LowerPriority")
    yield from _check_enum(preemption.reclaim_within_cohort, (*lower, "Any"), "preemption", "reclaimWithinCohort")
    yield from _check_enum(
        preemption.within_cluster_queue, (*lower, "LowerOrNewerEqualPriority"), "preemption", "withinClusterQueue"
    )
    policy_path = "preemption", "borrowWithinCohort", "policy"
    yield from _check_enum(preemption.borrow_within_cohort.policy, lower, *policy_path)
    if preemption.borrow_within_cohort.policy == "LowerPriority" and preemption.reclaim_within_cohort == "Never":
        yield FieldMismatch.of_rule(
            ("spec", *policy_path), "must be Never, unless reclaimWithinCohort allows preemption"
        )
    try:
        parse_label_selector(spec.namespace_selector)
    except SelectorError as error:
        yield FieldMismatch(("spec", "namespaceSelector"), str(error))


def _quota_problems(groups: Sequence[QuotaResourceGroup], unset_parent: str) -> Iterator[FieldMismatch]:
    """`unset_parent` is the field that would name the parent Cohort, if there is none."""
    seen: set[tuple[str, str]] = set()

    def check_unique(kind: str, name: str, path: FieldPath) -> Iterator[FieldMismatch]:
        if (kind, name) in seen:
            yield FieldMismatch.of_rule(path, f"duplicate {kind}; it may appear only once in the resource groups")
        seen.add((kind, name))

    for index, group in enumerate(groups):
        group_path = "spec", "resourceGroups", index
        for name, values in (("coveredResources", group.covered_resources), ("flavors", group.flavors)):
            if not values:
                yield FieldMismatch.of_rule((*group_path, name), "missing; a resource group needs at least one")
        for position, resource in enumerate(group.covered_resources):
            yield from check_unique("resource", resource, (*group_path, "coveredResources", position))
        for position, flavor in enumerate(group.flavors):
            path = (*group_path, "flavors", position)
            yield from check_unique("flavor", flavor.name, (*path, "name"))
            if tuple(quota.name for quota in flavor.resources) != group.covered_resources:
                yield FieldMismatch.of_rule((*path, "resources"), "must list the coveredResources, in the same order")
            for row, quota in enumerate(flavor.resources):
                amounts: dict[str, Quantity] = {}
                for name, raw_amount in (
                    ("nominalQuota", quota.nominal_quota),
                    ("borrowingLimit", quota.borrowing_limit),
                    ("lendingLimit", quota.lending_limit),
                ):
                    field_path = (*path, "resources", row, name)
                    is_limit = name != "nominalQuota"
                    if raw_amount is None:
                        yield from (
                            () if is_limit else [FieldMismatch.of_rule(field_path, "missing; set it to a quantity")]
                        )
                    elif not is_quantity(str(raw_amount)):
                        yield FieldMismatch.of_rule(field_path, "expected a quantity such as 8, 500m or 64Gi")
                    elif amounts.setdefault(name, parse_quantity(raw_amount)) < ZERO:
                        yield FieldMismatch.of_rule(field_path, "must not be negative")
                    elif is_limit and unset_parent:
                        yield FieldMismatch.of_rule(
                            field_path, f"needs a Cohort; remove it, or set spec.{unset_parent}"
                        )
                    elif name == "lendingLimit" and amounts[name] > amounts.get("nominalQuota", amounts[name]):
                        yield FieldMismatch.of_rule(field_path, "must not exceed nominalQuota")


def _check_enum(value: str, allowed: Sequence[str], *path: str) -> Iterator[FieldMismatch]:
    if value not in allowed:
        yield FieldMismatch.of_rule(("spec", *path), f"unsupported value; use one of {', '.join(allowed)}")
