"""Rules for HorizontalPodAutoscalers, after pkg/apis/autoscaling/validation. The input reader checks their bounds."""

from __future__ import annotations

from functools import partial
from typing import Final

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.validation.field import (
    Field,
    Problems,
    validate_in_range,
    validate_required_strings,
)
from kschedctl.control_plane.admission.validation.placeholders import (
    unless_placeholder,
    validate_explicit_choice,
    validate_optional,
    validate_present,
    validate_required_choice,
)
from kschedctl.control_plane.admission.validation.resources import validate_container_resource_name
from kschedctl.control_plane.admission.validation.syntax import validate_dns_label, validate_path_segment
from kschedctl.objects.quantity import ZERO
from kschedctl.sources.parsing.placeholder_text import is_placeholder

TYPES: Final = ("autoscaling/v1/HorizontalPodAutoscaler", "autoscaling/v2/HorizontalPodAutoscaler")
_SOURCE_BY_TYPE: Final = {
    "ContainerResource": "containerResource",
    "External": "external",
    "Object": "object",
    "Pods": "pods",
    "Resource": "resource",
}
_MAX_WINDOW_SECONDS: Final = 3600
_MAX_PERIOD_SECONDS: Final = 1800


def validate_autoscaler(manifest: Field, gates: AdmissionGates) -> Problems:
    """Validate the target, the metrics and the behavior of an HPA."""
    for name in ("kind", "name"):
        yield from validate_optional(validate_path_segment, manifest.at("spec.scaleTargetRef")[name])
    for utilization in manifest.each("spec.targetCPUUtilizationPercentage"):
        yield from _validate_positive(utilization)
    for metric in manifest.at("spec.metrics").items:
        yield from validate_required_choice(metric["type"], *_SOURCE_BY_TYPE)
        if source_name := _SOURCE_BY_TYPE.get(metric["type"].text):
            yield from _validate_source(metric[source_name], metric["type"].text, gates)
            others = (metric[name] for name in _SOURCE_BY_TYPE.values() if name != source_name)
            yield from (
                each.must_be_unset("must populate the given metric source only") for each in others if each.is_set
            )
    for direction in ("scaleUp", "scaleDown"):
        yield from _validate_behavior(manifest.at("spec.behavior")[direction])


def target_group_problems(manifest: Field) -> Problems:
    """Report a target without an API group. An update may keep one."""
    target = manifest.at("spec.scaleTargetRef")
    version = target["apiVersion"]
    needs_group = target["kind"].text not in ("", "ReplicationController")
    if needs_group and version.text.count("/") != 1 and not is_placeholder(version.text):
        yield version.invalid_value(version.text, "apiVersion must specify API group")


def _validate_behavior(rules: Field) -> Problems:
    yield from _validate_range(rules["stabilizationWindowSeconds"], 0, _MAX_WINDOW_SECONDS)
    yield from validate_explicit_choice(rules["selectPolicy"], "Disabled", "Max", "Min")
    if rules["policies"].value == []:
        yield rules["policies"].required("must specify at least one Policy")
    for policy in rules["policies"].items:
        yield from validate_required_choice(policy["type"], "Percent", "Pods")
        yield from _validate_positive(policy["value"])
        period = policy["periodSeconds"]
        yield from _validate_range(period.with_value(period.value or 0), 1, _MAX_PERIOD_SECONDS)


def _validate_source(source: Field, metric_type: str, gates: AdmissionGates) -> Problems:
    if not source.is_set:
        yield source.required("must populate information for the given metric source")
        return
    yield from _validate_target(source["target"], metric_type)
    if metric_type == "ContainerResource":
        yield from validate_present(lambda name: validate_container_resource_name(name, gates), source["name"])
        yield from validate_present(validate_dns_label, source["container"])
    elif metric_type == "Resource":
        yield from validate_required_strings(source, "name")
    else:
        yield from validate_present(validate_path_segment, source.at("metric.name"))
    for name in ("kind", "name") if metric_type == "Object" else ():
        yield from validate_present(validate_path_segment, source["describedObject"][name])


def _validate_target(target: Field, metric_type: str) -> Problems:
    utilization, average, value = target["averageUtilization"], target["averageValue"], target["value"]
    yield from validate_required_choice(target["type"], "AverageValue", "Utilization", "Value")
    yield from _validate_positive(utilization) if utilization.is_set else ()
    for amount in (average, value):
        if amount.is_set and amount.quantity <= ZERO and not is_placeholder(amount.text):
            yield amount.must_be("positive")
    if metric_type.endswith("Resource"):
        if utilization.is_set and average.is_set:
            yield average.must_be_unset("may not set both a target raw value and a target utilization")
        elif not (utilization.is_set or average.is_set):
            yield utilization.required("must set either a target raw value or a target utilization")
    elif metric_type == "Pods" and not average.is_set:
        yield average.required("must specify a positive target averageValue")
    elif not (average.is_set or value.is_set):
        yield average.required("must set either a target value or averageValue")
    elif metric_type == "External" and average.is_set and value.is_set:
        yield value.must_be_unset("may not set both a target value for metric and a per-pod target")


def _validate_positive(field: Field) -> Problems:
    if not field.text and field.number < 1:
        yield field.with_value(field.number).must_be("greater than 0")


def _validate_range(field: Field, lower_bound: int, upper_bound: int) -> Problems:
    return unless_placeholder(partial(validate_in_range, lower_bound=lower_bound, upper_bound=upper_bound), field)
