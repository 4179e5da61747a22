"""Explain why a NodePool launches no node for a pod, and whether the input is enough to be sure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.daemon_overhead import overhead_text
from kschedctl.control_plane.autoscaling.instance_types.aws_labels import PREFIX
from kschedctl.control_plane.autoscaling.instance_types.model import INSTANCE_TYPE
from kschedctl.control_plane.autoscaling.karpenter.exclusions import (
    conflicting_keys,
    contradictory_keys,
    sole_obstacles,
)
from kschedctl.control_plane.autoscaling.karpenter.instance_type_table import set_bit_indices
from kschedctl.control_plane.autoscaling.karpenter.node_claim_template import NodePoolTemplate
from kschedctl.control_plane.autoscaling.karpenter.node_classes import NodeClassTypes
from kschedctl.control_plane.autoscaling.karpenter.pod_attempt import ClaimFailure, ClaimStep, HostFit
from kschedctl.control_plane.autoscaling.karpenter.pod_batch import PodData
from kschedctl.control_plane.autoscaling.karpenter.requirements import ABSENT, ANY_VALUE, Requirements, ValueSet
from kschedctl.control_plane.autoscaling.karpenter.resources import NODES, in_scheduler_units
from kschedctl.control_plane.autoscaling.results import AutoscalerName, NoScaleUpCode, NoScaleUpReason, PoolLimit
from kschedctl.objects.nodes.karpenter_labels import CAPACITY_TYPE, NODE_POOL, is_well_known
from kschedctl.objects.pods.pod_requests import CPU, MEMORY
from kschedctl.objects.text.phrases import format_names
from kschedctl.objects.text.units import format_distinct_amounts, format_quantity, format_resource_amount
from kschedctl.objects.well_known import ARCH, HOSTNAME, OS, ZONE
from kschedctl.products.node_pool_edits import PREFERRED_LABELS, platform_that_owns

_STEP_ORDER: Final = list(ClaimStep)
_INSTANCE_TYPES_HINT: Final = "pass a full list with --instance-types"


class PoolDiagnosis:
    """Turns a pod's outcomes on a new NodeClaim, with limits ignored, into one reason.

    `is_recorded_empty` says that Karpenter, which knows all instance types, found none for the NodePool.
    """

    def __init__(
        self, template: NodePoolTemplate, class_types: NodeClassTypes, pod: PodData, *, is_recorded_empty: bool = False
    ) -> None:
        self._template = template
        self._class_types = class_types
        self._pod = pod
        self._is_recorded_empty = is_recorded_empty

    def reason(self, outcomes: Sequence[HostFit | ClaimFailure]) -> NoScaleUpReason:
        """Describe the attempt that came closest, preferring the most relaxed one."""
        host_fits = [outcome for outcome in outcomes if isinstance(outcome, tuple)]
        if host_fits:
            return self._explain_limits(host_fits[-1])
        failures = [outcome for outcome in reversed(outcomes) if isinstance(outcome, ClaimFailure)]
        reason = self._explain_failure(max(failures, key=lambda failure: _STEP_ORDER.index(failure.step)))
        if reason.code is NoScaleUpCode.UNKNOWN and (exhausted_limits := self._exhausted_limits()):
            return self._limit_reason(exhausted_limits)
        if reason.code is NoScaleUpCode.UNKNOWN and self._is_recorded_empty:
            return self._explain_record()
        return reason

    def _explain_record(self) -> NoScaleUpReason:
        """Name the suspects. The known types cannot tell which of them is at fault, since others may exist."""
        requirements = self._template.labels.requirements
        keys = [key for key in requirements if key == INSTANCE_TYPE or key.startswith(PREFIX)]
        keys = keys or [key for key in requirements if is_well_known(key) and key != NODE_POOL]
        message = "Karpenter recorded that its requirements exclude every available instance type"
        reason = self._new_reason(message + f": {_terms_text(requirements, keys)}" * bool(keys))
        return self._with_fix(reason, "more instance types", f". To find the requirement, {_INSTANCE_TYPES_HINT}")

    def _explain_limits(self, host_fit: HostFit) -> NoScaleUpReason:
        _, labels, type_options = host_fit
        if exhausted_limits := self._exhausted_limits():
            return self._limit_reason(exhausted_limits)
        types_within_limit = {
            name: type_options & self._template.within_limit(name) for name in self._template.remaining_limits
        }
        binding_limits = [name for name, types in types_within_limit.items() if not types]
        if not binding_limits:
            binding_limits = [name for name, types in types_within_limit.items() if types != type_options]
        if not binding_limits:
            return self._new_reason("the 600 cheapest instance types do not satisfy minValues")
        reason = self._limit_reason(binding_limits)
        if not self._may_have_other_types(labels.requirements):
            return reason
        message = f"{reason.message} with the known instance types; {_INSTANCE_TYPES_HINT}"
        return self._new_reason(message, NoScaleUpCode.UNKNOWN, reason.limits)

    def _exhausted_limits(self) -> list[str]:
        """Return the limits that no instance type could stay within. Every node has CPU and memory overhead."""
        return [
            name
            for name, remaining_limit in self._template.remaining_limits.items()
            if remaining_limit < self._pod.requests.get(name, 0) + (name in (CPU, MEMORY, NODES))
        ]

    def _limit_reason(self, resources: Sequence[str]) -> NoScaleUpReason:
        maxima = self._template.pool.spec.limits
        used = {name: in_scheduler_units(name, self._template.used.get(name, 0)) for name in resources}
        limits = tuple(
            PoolLimit(name, str(maxima[name]), format_resource_amount(name, used[name])) for name in resources
        )
        limits_text = ", ".join(
            f"limits.{limit.resource} ({limit.used} of {format_quantity(limit.resource, limit.maximum)} in use)"
            for limit in limits
        )
        return self._new_reason(f"would exceed {limits_text}", NoScaleUpCode.LIMIT, limits)

    def _explain_failure(self, failure: ClaimFailure) -> NoScaleUpReason:
        key = failure.taint_or_key
        requirements = (failure.labels or self._template.labels).requirements
        if failure.step is ClaimStep.TAINT:
            return self._new_reason(f"untolerated taint {key}")
        if failure.step in (ClaimStep.REQUIREMENTS, ClaimStep.VOLUME_REQUIREMENTS):
            return self._explain_conflict(failure)
        if failure.step is ClaimStep.TOPOLOGY and self._class_types.table.types:
            message = f"no new node satisfies the {failure.kind or 'topology constraints'} on {key}"
            if is_well_known(key) and key not in (ZONE, CAPACITY_TYPE, NODE_POOL):  # it depends on the types
                return self._reason_with_partial_caveat(message, requirements)
            return self._new_reason(message)
        if failure.step is ClaimStep.VOLUME_LIMIT:
            return self._reason_with_partial_caveat("no instance type can attach that many volumes", requirements)
        if failure.step is ClaimStep.MIN_VALUES:
            return self._new_reason(f"too few instance types for minValues on {key}")
        return self._explain_no_instance_type(requirements)

    def _explain_conflict(self, failure: ClaimFailure) -> NoScaleUpReason:
        key = failure.taint_or_key
        required_values = dict(failure.terms)[failure.taint_or_key]
        requirer_text = "the pod" if failure.step is ClaimStep.REQUIREMENTS else "a volume"
        message = f"{requirer_text} requires {key} {_values_text(required_values)}"
        allowed_values = self._template.labels.requirements.get(key)
        if key == HOSTNAME:
            return self._new_reason(f"{message}, which no new node has")
        if allowed_values is not None and not allowed_values.overlaps(required_values):
            reason = self._new_reason(f"{message}, but the NodePool has {_values_text(allowed_values)}")
            pool_values = self._template.labels.requirements
            suits_otherwise = all(
                pool_values[other].overlaps(values) if other in pool_values else is_well_known(other)
                for other, values in failure.terms
                if other != key
            )
            if not (suits_otherwise and is_well_known(key)) or key == NODE_POOL:
                return reason
            demand = f"{key} {_values_text(required_values)}"
            values = () if required_values.is_complement else sorted(required_values.values)
            labels = _shareable((key, value) for value in values)
            if key in (ARCH, OS) or (values and not labels):
                return replace(reason, fix=f"Add a NodePool for {demand}, with a taint that this pod tolerates")
            subnet_zones = self._class_types.subnet_zones
            if key == ZONE and subnet_zones and not any(zone in required_values for zone in subnet_zones):
                return self._with_fix(reason, demand, ", and select a subnet there in its node class")
            return self._with_fix(replace(reason, missing_labels=labels), demand)
        if allowed_values is not None or is_well_known(key):
            return self._new_reason(f"{message}, which conflicts with the pod's node selection")
        # Another provider may set labels of its own.
        is_certain = self._template.pool.spec.template.spec.node_class_ref.is_ec2
        code = NoScaleUpCode.INCOMPATIBLE if is_certain else NoScaleUpCode.UNKNOWN
        return self._new_reason(f"{message}, a label that the NodePool does not define", code)

    def _explain_no_instance_type(self, requirements: Requirements) -> NoScaleUpReason:
        type_table = self._class_types.table  # includes the offerings in failed domains
        if keys := contradictory_keys(pool_requirements := self._template.labels.requirements):
            return self._explain_contradiction(pool_requirements, keys)
        if not type_table.types:
            text = "the input shows no instance types"
            return replace(
                self._new_reason(f"{text}; {_INSTANCE_TYPES_HINT}", NoScaleUpCode.UNKNOWN), lacks_types=True
            )
        launchable_types = self._template.table.launchable(requirements)
        if not launchable_types and type_table.launchable(requirements):
            return self._new_reason("the node would have to be in a failed domain", NoScaleUpCode.UNAVAILABLE)
        zones = requirements.get(ZONE, ANY_VALUE)
        if zones == ABSENT:
            return self._new_reason("no zone satisfies all of the pod's volumes and constraints")
        if self._class_types.subnet_zones and not any(zone in zones for zone in self._class_types.subnet_zones):
            subnet_zones = format_names(sorted(self._class_types.subnet_zones))
            node_class = self._template.pool.spec.template.spec.node_class_ref
            subnet_step = f"a subnet in a required zone (subnetSelectorTerms of {node_class.kind} {node_class.name})"
            message = f"the node class has no subnet for zone {_values_text(zones)}, only for {subnet_zones}"
            reason = self._new_reason(message)
            pool_zones = self._template.labels.requirements.get(ZONE, ANY_VALUE)
            if any(zone in pool_zones for zone in self._class_types.subnet_zones):
                return replace(reason, fix=f"Select {subnet_step}")
            labels = tuple((ZONE, zone) for zone in sorted(self._class_types.subnet_zones))
            reason = replace(reason, missing_labels=labels)
            return self._with_fix(reason, f"zone {subnet_zones}", f", or select {subnet_step}")
        if unstated_label := self._unstated_label(requirements):
            message = f"some instance types do not state the label {unstated_label}; {_INSTANCE_TYPES_HINT}"
            return self._new_reason(message, NoScaleUpCode.UNKNOWN)
        if usable_types := launchable_types & self._template.instance_types:
            if unknown := dict(self._shortages(usable_types)).keys() & self._class_types.unknown_resources:
                return self._explain_unknown_resource(min(unknown))
            if unlisted := self._pod.requests.keys() & self._class_types.unlisted_resources:
                message = f"the EC2 file does not state {min(unlisted)}; use a catalogue or omit --instance-types"
                return self._new_reason(message, NoScaleUpCode.UNKNOWN)
            reason = self._reason_with_partial_caveat(self._shortage_message(usable_types), requirements)
            has_free_ports = launchable_types & self._template.with_free_ports(self._pod.ports)
            if reason.code is NoScaleUpCode.UNKNOWN or not has_free_ports:
                return reason
            if not self._large_enough_types() & ~launchable_types:
                return replace(reason, is_too_small=True, shortages=tuple(self._shortages(usable_types)))
            return self._with_obstacle(reason, requirements, ", or lower the pod's requests")
        if launchable_types:
            message = "too few instance types for minValues"
            reason = replace(self._new_reason(message), clause=f"it has {message}")
            return self._with_fix(reason, "more instance types", ", or lower minValues")
        keys = conflicting_keys(type_table, requirements)
        text = f"has {_terms_text(requirements, keys)}" if keys else "is available"
        reason = self._reason_with_partial_caveat(f"no instance type {text}", requirements)
        if reason.code is NoScaleUpCode.UNKNOWN or not keys or not type_table.launchable({}):
            return reason
        pod_keys = {key: requirements[key] for key in keys if requirements[key] != pool_requirements.get(key)}
        if pod_keys and not type_table.launchable(pod_keys):  # no change to the NodePool would help
            return reason
        return self._with_obstacle(reason, requirements)

    def _explain_unknown_resource(self, resource: str) -> NoScaleUpReason:
        message = f"Karpenter knows no instance type with {resource}, which nodes advertise only after they start"
        fix = (
            f"Add a NodeOverlay for NodePool {self._template.pool.name} with {resource} in spec.capacity, "
            "and turn on Karpenter's NodeOverlay feature gate"
        )
        return replace(self._new_reason(message), clause=message, fix=fix, unknown_resource=resource)

    def _explain_contradiction(self, requirements: Requirements, keys: Sequence[str]) -> NoScaleUpReason:
        if len(keys) > 1:
            message = f"no instance type has {_terms_text(requirements, keys)}"
        else:
            message = f"its requirements and labels allow no value of {keys[0]}"
        step = f"Correct {' or '.join(reversed(keys))} in {self._setting}"
        return replace(self._new_reason(message), fix=step, requirement=keys[-1])

    def _large_enough_types(self) -> int:
        """Return the types whose allocatable resources cover the pod, in any NodePool and before DaemonSets."""
        requests = self._pod.requests.items()
        return sum(
            1 << index
            for index, allocatable in enumerate(self._class_types.table.allocatable)
            if all(amount <= allocatable.get(name, 0) for name, amount in requests)
        )

    def _with_obstacle(
        self, reason: NoScaleUpReason, requirements: Requirements, alternative: str = ""
    ) -> NoScaleUpReason:
        """Name each requirement of the NodePool that alone excludes a type for the pod, and the smallest such type."""
        table = self._class_types.table
        pool_requirements = self._template.labels.requirements
        options = {}
        labels = []
        for key, type_mask in sole_obstacles(table, requirements, self._large_enough_types()):
            if requirements[key] != pool_requirements.get(key):  # the pod asks for it
                continue
            index = min(
                set_bit_indices(type_mask),
                key=lambda index: [table.capacities[index].get(resource, 0) for resource in (CPU, MEMORY)],
            )
            if values := sorted(table.distinct_values(1 << index, key, ANY_VALUE)):
                example = f" (for {table.types[index].name})" * (key != INSTANCE_TYPE)
                options[key] = f"{key}={values[0]}{example}"
                labels.append((key, values[0]))
        reason = replace(reason, missing_labels=_shareable(labels))
        allowed = " or ".join(options.values()) or "instance types that fit the pod"
        return replace(self._with_fix(reason, allowed, alternative), requirement=next(iter(options), ""))

    def _unstated_label(self, requirements: Requirements) -> str:
        """Return a required label whose value is unknown for a type that matches in every other respect."""
        type_table = self._class_types.table
        possible_types = type_table.all_types
        unlabeled_types_by_key = {}
        for key, values in requirements.items():
            matching_types = type_table.compatible_types([(key, values)])
            unlabeled_types_by_key[key] = type_table.types_without_label(key) & ~matching_types
            possible_types &= matching_types | unlabeled_types_by_key[key]
        for name, amount in self._pod.requests.items():
            possible_types &= type_table.capacity(name).at_least(amount)
        return next((key for key, type_mask in unlabeled_types_by_key.items() if type_mask & possible_types), "")

    def _shortages(self, type_mask: int) -> Iterator[tuple[str, int]]:
        for name, amount in self._pod.requests.items():
            if amount > (largest_free := self._template.available(name).largest(type_mask)):
                yield name, in_scheduler_units(name, max(largest_free, 0))

    def _shortage_message(self, type_mask: int) -> str:
        if not type_mask & self._template.with_free_ports(self._pod.ports):
            return "a DaemonSet uses the same host port"
        for resource_name, amount in self._pod.requests.items():
            largest_free = self._template.available(resource_name).largest(type_mask)
            if amount > largest_free:
                amounts = (in_scheduler_units(resource_name, quantity) for quantity in (amount, max(largest_free, 0)))
                required_text, free_text = format_distinct_amounts(resource_name, amounts)
                message = f"no instance type has {required_text} {resource_name} free (at most {free_text})"
                return message + self._overhead_clause(resource_name, amount, type_mask)
        return "no instance type fits all requests together with the DaemonSet pods"

    def _overhead_clause(self, resource: str, amount: int, type_mask: int) -> str:
        """Name the DaemonSets if the pod would fit on the largest type without them."""
        allocatable = self._template.table.allocatable
        index = max(set_bit_indices(type_mask), key=lambda index: allocatable[index].get(resource, 0))
        if (total := allocatable[index].get(resource, 0)) < amount:
            return ""
        requests = {
            daemon.name: in_scheduler_units(resource, daemon.requests.get(resource, 0))
            for daemon in self._template.daemons_on(index)
        }
        return f", because {overhead_text(resource, in_scheduler_units(resource, total), requests)}"

    def _reason_with_partial_caveat(self, message: str, requirements: Requirements) -> NoScaleUpReason:
        if self._may_have_other_types(requirements):
            text = f"{message}, but only some types are known; {_INSTANCE_TYPES_HINT}"
            return replace(self._new_reason(text, NoScaleUpCode.UNKNOWN), lacks_types=True)
        return self._new_reason(message)

    def _may_have_other_types(self, requirements: Requirements) -> bool:
        allowed = requirements.get(INSTANCE_TYPE, ANY_VALUE)
        known_names = self._class_types.table.by_name.keys()
        return self._class_types.is_partial and (allowed.is_complement or not allowed.values <= known_names)

    @property
    def _setting(self) -> str:
        return f"spec.template.spec.requirements of NodePool {self._template.pool.name}"

    def _with_fix(self, reason: NoScaleUpReason, allowed: str, alternative: str = "") -> NoScaleUpReason:
        pool = self._template.pool
        if platform := platform_that_owns(pool.name, pool.spec.template.spec.node_class_ref.group):
            fix = f"Add a NodePool that allows {allowed}{alternative}. {platform} lets no one edit {pool.name}"
            return replace(reason, fix=fix, missing_labels=())
        return replace(reason, fix=f"Allow {allowed} in {self._setting}{alternative}")

    def _new_reason(
        self, message: str, code: NoScaleUpCode = NoScaleUpCode.INCOMPATIBLE, limits: tuple[PoolLimit, ...] = ()
    ) -> NoScaleUpReason:
        return NoScaleUpReason(AutoscalerName.KARPENTER, self._template.pool.name, code, message, limits)


def _shareable(labels: Iterable[tuple[str, str]]) -> tuple[tuple[str, str], ...]:
    """Leave out the labels that would harm a NodePool's other pods, since those could get such nodes too.

    Their images may not run on another platform, and they would move to nodes with a preferred label.
    """
    preferred = {(row.key, row.value) for row in PREFERRED_LABELS}
    return tuple(label for label in labels if label[0] not in (ARCH, OS) and label not in preferred)


def _terms_text(requirements: Requirements, keys: Sequence[str]) -> str:
    return " and ".join(f"{key} {_values_text(requirements[key])}" for key in keys)


def _values_text(values: ValueSet) -> str:
    is_numeric = all(value.isdecimal() for value in values.values)
    names = format_names(sorted(values.values, key=lambda value: (len(value) * is_numeric, value)), 8)
    conditions = [f"{values.operator} [{names}]"] if values.values else []
    conditions += [f"{sign} {bound}" for sign, bound in ((">=", values.gte), ("<=", values.lte)) if bound is not None]
    return " and ".join(conditions) or values.operator
