"""Rules for the spec of a Job, or of a CronJob's Job template, other than its pod template."""

from __future__ import annotations

import re
from typing import Final

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.rejection import FieldProblem
from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_enum, validate_nonnegative
from kschedctl.control_plane.admission.validation.labels import label_key_errors
from kschedctl.objects.go.semantics import parse_int, quote

_COUNTS: Final = (
    *("parallelism", "completions", "activeDeadlineSeconds", "backoffLimit", "ttlSecondsAfterFinished"),
    *("backoffLimitPerIndex", "maxFailedIndexes"),
)
_MAX_INDEXES: Final = 100_000
_MAX_INDEXES_OF_LARGE_JOB: Final = 10_000
_MAX_RULES: Final = 20


def validate_job_spec(spec: Field, gates: AdmissionGates) -> Problems:
    """Follow upstream validateJobSpec."""
    for name in _COUNTS:
        yield from validate_nonnegative(spec[name])
    if spec["maxFailedIndexes"].is_set and not spec["backoffLimitPerIndex"].is_set:
        yield spec["backoffLimitPerIndex"].required("when maxFailedIndexes is specified")
    if (manager := spec["managedBy"]).is_set and not re.fullmatch(r"[a-z0-9][-a-z0-9.]*/\S+", manager.text):
        yield manager.invalid('must be a domain-prefixed path (such as "acme.io/foo")')
    if len(manager.text) > 63:
        yield manager.too_long(63)
    yield from validate_enum(spec["completionMode"], ("NonIndexed", "Indexed"))
    if spec["completionMode"].text == "Indexed":
        yield from _validate_indexed(spec)
    else:
        for name in ("backoffLimitPerIndex", "maxFailedIndexes", "successPolicy"):
            if spec[name].is_set:
                yield spec[name].invalid("requires indexed completion mode")
    has_failure_policy = spec["podFailurePolicy"].is_set
    rules = spec["podFailurePolicy"]["rules"]
    if len(rules.items) > _MAX_RULES:
        yield rules.too_many(_MAX_RULES)
    for rule in rules.items:
        yield from _validate_failure_rule(rule, spec, gates)
    replacement_policies = ("Failed",) if has_failure_policy else ("Failed", "TerminatingOrFailed")
    yield from validate_enum(spec["podReplacementPolicy"], replacement_policies)
    restart_policy = spec["template"]["spec"]["restartPolicy"]
    if restart_policy.text in ("", "Always"):
        yield restart_policy.required('valid values: "OnFailure", "Never"', ("OnFailure", "Never"))
    elif has_failure_policy and restart_policy.text == "OnFailure":
        yield restart_policy.invalid('only "Never" is supported when podFailurePolicy is specified')


def _validate_indexed(spec: Field) -> Problems:
    completions = spec["completions"]
    parallelism = spec["parallelism"]
    max_failed = spec["maxFailedIndexes"]
    if not completions.is_set and not parallelism.is_set and spec.path == "spec":
        completions = completions.with_value(1)  # a Job template gets no defaults
    if not completions.is_set:
        yield completions.required("when completion mode is Indexed")
        return
    if parallelism.number > _MAX_INDEXES:
        yield parallelism.must_be(f"less than or equal to {_MAX_INDEXES} when completion mode is Indexed")
    if max_failed.is_set and max_failed.number > completions.number:
        yield max_failed.must_be("less than or equal to completions")
    if completions.number > _MAX_INDEXES and spec["backoffLimitPerIndex"].is_set:
        if not max_failed.is_set:
            yield max_failed.required(f"must be specified when completions is above {_MAX_INDEXES}")
        for count in (parallelism, max_failed):
            if count.number > _MAX_INDEXES_OF_LARGE_JOB:
                yield count.must_be(
                    f"less than or equal to {_MAX_INDEXES_OF_LARGE_JOB} when completions are above "
                    f"{_MAX_INDEXES} and used with backoff limit per index"
                )
    rules = spec["successPolicy"]["rules"]
    if spec["successPolicy"].is_set and not rules.items:
        yield rules.required("at least one rules must be specified when the successPolicy is specified")
    if len(rules.items) > _MAX_RULES:
        yield rules.too_many(_MAX_RULES)
    for rule in rules.items:
        yield from _validate_success_rule(rule, completions.number)


def _validate_success_rule(rule: Field, completions: int) -> Problems:
    count = rule["succeededCount"]
    indexes = rule["succeededIndexes"]
    if not count.is_set and not indexes.is_set:
        yield rule.required("at least one of succeededCount or succeededIndexes must be specified")
    yield from validate_nonnegative(count)
    limits = {"the number of specified completions": completions}
    try:
        if indexes.is_set:
            limits["the number of indexes in the specified succeededIndexes field"] = _count(indexes.text, completions)
    except ValueError as error:
        yield indexes.invalid(f"error parsing succeededIndexes: {error}")
    for description, limit in limits.items():
        if count.is_set and count.number > limit:
            yield count.must_be(f"less than or equal to {limit} ({description})")


def _count(indexes: str, completions: int) -> int:
    """Count indexes such as `1,3-5`, as upstream validateIndexesFormat does."""
    total = 0
    previous = -1
    for interval in indexes.split(",") if indexes else ():
        for position, text in enumerate(interval.split("-", 1)):
            if (index := parse_int(text)) is None:
                raise ValueError(f"cannot convert string to integer for index: {quote(text)}")
            if index >= completions:
                raise ValueError(f"too large index: {quote(text)}")
            if index <= previous:
                raise ValueError(f"non-increasing order, previous: {previous}, current: {index}")
            total = total + (index - previous if position else 1)
            previous = index
    return total


def _validate_failure_rule(rule: Field, spec: Field, gates: AdmissionGates) -> Problems:
    action = rule["action"]
    exit_codes = rule["onExitCodes"]
    conditions = rule["onPodConditions"].items
    yield from _validate_choice(action, ("Count", "FailIndex", "FailJob", "Ignore"))
    if action.text == "FailIndex" and not spec["backoffLimitPerIndex"].is_set:
        yield action.invalid("requires the backoffLimitPerIndex to be set")
    if exit_codes.is_set:
        yield from _validate_exit_codes(exit_codes, spec["template"]["spec"])
    for condition in conditions:
        yield from label_key_errors(condition["type"], gates)
        if condition["status"].text:
            yield from validate_enum(condition["status"], ("False", "True", "Unknown"))
    if exit_codes.is_set and conditions:
        yield FieldProblem(
            rule.path, "Invalid value: specifying both OnExitCodes and OnPodConditions is not supported"
        )
    elif not exit_codes.is_set and not conditions:
        yield FieldProblem(rule.path, "Invalid value: specifying one of OnExitCodes and OnPodConditions is required")


def _validate_exit_codes(exit_codes: Field, pod_spec: Field) -> Problems:
    yield from _validate_choice(exit_codes["operator"], ("In", "NotIn"))
    container_name = exit_codes["containerName"]
    values = exit_codes["values"]
    names = [container["name"].text for key in ("containers", "initContainers") for container in pod_spec[key].items]
    if container_name.is_set and container_name.text not in names:
        yield container_name.invalid("must be one of the container or initContainer names in the pod template")
    codes = [value.number for value in values.items]
    if not codes:
        yield values.invalid("at least one value is required")
    for index, value in enumerate(values.items):
        if value.number == 0 and exit_codes["operator"].text == "In":
            yield value.invalid("must not be 0 for the In operator")
        if codes.index(value.number) < index:
            yield FieldProblem(value.path, f"Duplicate value: {value.number}")
    if codes != sorted(codes):
        yield values.invalid("must be ordered")


def _validate_choice(field: Field, choices: tuple[str, ...]) -> Problems:
    if field.text:
        yield from validate_enum(field, choices)
    else:
        yield field.required(f"valid values: [{' '.join(map(quote, choices))}]", choices)
