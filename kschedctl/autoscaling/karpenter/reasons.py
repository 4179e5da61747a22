"""Explain why a NodePool launches no node for a pod, and whether the input is enough to be sure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kschedctl.autoscaling.instance_types.model import INSTANCE_TYPE
from kschedctl.autoscaling.karpenter.attempt import ClaimFailure, ClaimStep, HostFit
from kschedctl.autoscaling.karpenter.batch import PodShape
from kschedctl.autoscaling.karpenter.node_classes import NodeClassTypes
from kschedctl.autoscaling.karpenter.requirements import ABSENT, ANY, Requirements, ValueSet
from kschedctl.autoscaling.karpenter.templates import PoolTemplate
from kschedctl.autoscaling.karpenter.usage import NODES, in_scheduler_units
from kschedctl.autoscaling.results import AutoscalerName, NoNodeCode, NoNodeReason, PoolLimit
from kschedctl.objects.karpenter_labels import CAPACITY_TYPE, NODE_POOL, is_well_known
from kschedctl.objects.phrases import names_text
from kschedctl.objects.pod_requests import CPU, MEMORY
from kschedctl.objects.units import amount_text, amount_texts
from kschedctl.objects.well_known import HOSTNAME, ZONE

_STEPS: Final = list(ClaimStep)
_USE_FILE: Final = "pass a full list with --instance-types"


class PoolDiagnosis:
    """Turns a pod's outcomes on a new NodeClaim, with limits ignored, into one reason."""

    def __init__(self, template: PoolTemplate, known: NodeClassTypes, pod: PodShape) -> None:
        self._template, self._known, self._pod = template, known, pod

    def reason(self, outcomes: Sequence[HostFit | ClaimFailure]) -> NoNodeReason:
        """Describe the attempt that came closest, preferring the most relaxed one."""
        fits = [outcome for outcome in outcomes if isinstance(outcome, tuple)]
        if fits:
            return self._limited(fits[-1])
        failures = [outcome for outcome in reversed(outcomes) if isinstance(outcome, ClaimFailure)]
        reason = self._describe(max(failures, key=lambda failure: _STEPS.index(failure.step)))
        if reason.code is NoNodeCode.UNKNOWN and (exhausted := self._exhausted_limits()):
            return self._limit_reason(exhausted)
        return reason

    def _limited(self, fit: HostFit) -> NoNodeReason:
        _, labels, options = fit
        if exhausted := self._exhausted_limits():
            return self._limit_reason(exhausted)
        allowed = {name: options & self._template.within_limit(name) for name in self._template.remaining}
        binding = [n for n in allowed if not allowed[n]] or [n for n in allowed if allowed[n] != options]
        if not binding:
            return self._reason("the 600 cheapest instance types do not satisfy minValues")
        reason = self._limit_reason(binding)
        if not self._may_have_other_types(labels.requirements):
            return reason
        message = f"{reason.message} with the known instance types; {_USE_FILE}"
        return self._reason(message, NoNodeCode.UNKNOWN, reason.limits)

    def _exhausted_limits(self) -> list[str]:
        """Return the limits that no instance type could stay within. Every node has CPU and memory overhead."""
        return [
            name
            for name, remaining in self._template.remaining.items()
            if remaining < self._pod.requests.get(name, 0) + (name in (CPU, MEMORY, NODES))
        ]

    def _limit_reason(self, resources: Sequence[str]) -> NoNodeReason:
        maximum, used = self._template.pool.spec.limits, self._template.used
        limits = tuple(
            PoolLimit(
                name, str(maximum[name]), amount_text(name, in_scheduler_units(name, used.get(name, 0)))
            )
            for name in resources
        )
        text = ", ".join(
            f"limits.{limit.resource} ({limit.used} of {limit.maximum} in use)" for limit in limits
        )
        return self._reason(f"would exceed {text}", NoNodeCode.LIMIT, limits)

    def _describe(self, failure: ClaimFailure) -> NoNodeReason:
        key, requirements = failure.subject, (failure.labels or self._template.labels).requirements
        if failure.step is ClaimStep.TAINT:
            return self._reason(f"untolerated taint {key}")
        if failure.step in (ClaimStep.REQUIREMENTS, ClaimStep.VOLUME_REQUIREMENTS):
            return self._conflict(failure)
        if failure.step is ClaimStep.TOPOLOGY and self._known.table.types:
            message = f"no new node satisfies the {failure.kind or 'topology constraints'} on {key}"
            depends_on_types = is_well_known(key) and key not in (ZONE, CAPACITY_TYPE, NODE_POOL)
            return self._for_known_types(message, requirements) if depends_on_types else self._reason(message)
        if failure.step is ClaimStep.VOLUME_LIMIT:
            return self._for_known_types("no instance type can attach that many volumes", requirements)
        if failure.step is ClaimStep.MIN_VALUES:
            return self._reason(f"too few instance types for minValues on {key}")
        return self._no_type(requirements)

    def _conflict(self, failure: ClaimFailure) -> NoNodeReason:
        key, wanted = failure.subject, dict(failure.terms)[failure.subject]
        source = "the pod" if failure.step is ClaimStep.REQUIREMENTS else "a volume"
        message = f"{source} requires {key} {_values_text(wanted)}"
        allowed = self._template.labels.requirements.get(key)
        if key == HOSTNAME:
            return self._reason(f"{message}, which no new node has")
        if allowed is not None and not allowed.overlaps(wanted):
            return self._reason(f"{message}, but the NodePool has {_values_text(allowed)}")
        if allowed is not None or is_well_known(key):
            return self._reason(f"{message}, which conflicts with the pod's node selection")
        # Another provider may set labels of its own.
        is_certain = self._template.pool.spec.template.spec.node_class_ref.is_ec2
        code = NoNodeCode.INCOMPATIBLE if is_certain else NoNodeCode.UNKNOWN
        return self._reason(f"{message}, a label that the NodePool does not define", code)

    def _no_type(self, requirements: Requirements) -> NoNodeReason:
        table = self._known.table  # includes the offerings in failed domains
        if not table.types:
            return self._reason(f"the input shows no instance types; {_USE_FILE}", NoNodeCode.UNKNOWN)
        launchable = self._template.table.launchable(requirements)
        if not launchable and table.launchable(requirements):
            return self._reason("the node would have to be in a failed domain", NoNodeCode.UNAVAILABLE)
        zones = requirements.get(ZONE, ANY)
        if zones == ABSENT:
            return self._reason("no zone satisfies all of the pod's volumes and constraints")
        if self._known.subnet_zones and not any(zone in zones for zone in self._known.subnet_zones):
            return self._reason(f"the node class has no subnet for zone {_values_text(zones)}")
        if unstated := self._unstated_label(requirements):
            message = f"some instance types do not state the label {unstated}; {_USE_FILE}"
            return self._reason(message, NoNodeCode.UNKNOWN)
        if launchable & self._template.types:
            if unlisted := self._pod.requests.keys() & self._known.unlisted_resources:
                message = (
                    f"the EC2 file does not state {min(unlisted)}; use a catalogue or omit --instance-types"
                )
                return self._reason(message, NoNodeCode.UNKNOWN)
            return self._for_known_types(self._shortage(launchable & self._template.types), requirements)
        if launchable:
            return self._reason("too few instance types for minValues")
        unmet = (
            f"has {k} {_values_text(v)}" for k, v in requirements.items() if not table.launchable({k: v})
        )
        return self._for_known_types(
            f"no instance type {next(unmet, 'meets all requirements')}", requirements
        )

    def _unstated_label(self, requirements: Requirements) -> str:
        """Return a required label whose value is unknown for a type that matches in every other respect."""
        table = self._known.table
        possible, unknown = table.all, {}
        for key, values in requirements.items():
            matching = table.overlapping([(key, values)])
            unknown[key] = table.unstated(key) & ~matching
            possible &= matching | unknown[key]
        for name, amount in self._pod.requests.items():
            possible &= table.capacity(name).at_least(amount)
        return next((key for key, types in unknown.items() if types & possible), "")

    def _shortage(self, types: int) -> str:
        if not types & self._template.with_free_ports(self._pod.ports):
            return "a DaemonSet uses the same host port"
        for name, amount in self._pod.requests.items():
            largest = self._template.free(name).largest(types)
            if amount > largest:
                wanted, free = amount_texts(
                    name, (in_scheduler_units(name, a) for a in (amount, max(largest, 0)))
                )
                return f"no instance type has {wanted} {name} free (at most {free})"
        return "no instance type fits all requests together with the DaemonSet pods"

    def _for_known_types(self, message: str, requirements: Requirements) -> NoNodeReason:
        if self._may_have_other_types(requirements):
            return self._reason(f"{message}, but only some types are known; {_USE_FILE}", NoNodeCode.UNKNOWN)
        return self._reason(message)

    def _may_have_other_types(self, requirements: Requirements) -> bool:
        names = requirements.get(INSTANCE_TYPE, ANY)
        return self._known.is_partial and (
            names.is_open or not names.values <= self._known.table.by_name.keys()
        )

    def _reason(
        self, message: str, code: NoNodeCode = NoNodeCode.INCOMPATIBLE, limits: tuple[PoolLimit, ...] = ()
    ) -> NoNodeReason:
        return NoNodeReason(AutoscalerName.KARPENTER, self._template.pool.name, code, message, limits)


def _values_text(values: ValueSet) -> str:
    parts = [f"{values.operator} [{names_text(sorted(values.values))}]"] if values.values else []
    parts += [
        f"{sign} {bound}" for sign, bound in ((">=", values.gte), ("<=", values.lte)) if bound is not None
    ]
    return " and ".join(parts) or values.operator
