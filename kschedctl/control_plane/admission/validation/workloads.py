"""Rules for the workload fields that determine which pods exist: counts, selector and update strategy."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from kschedctl.control_plane.admission.rejection import FieldProblem
from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_nonnegative
from kschedctl.objects.apps import (
    CronJob,
    DaemonSet,
    Deployment,
    DeploymentStrategy,
    Job,
    JobSpec,
    ReplicaSet,
    ReplicationController,
    StatefulSet,
)
from kschedctl.objects.meta import LabelSelector
from kschedctl.objects.selectors import Requirement, Selector, SelectorError, parse_label_selector

Workload = Deployment | ReplicaSet | StatefulSet | DaemonSet | Job | CronJob | ReplicationController


def workload_problems(workload: Workload) -> Problems:
    """Validate a new workload's counts, selector and update strategy.

    Its pods are validated separately when they are generated.
    """
    match workload:
        case Job():
            yield from _validate_job_counts(workload.spec, "spec")
        case CronJob():
            yield from _validate_job_counts(workload.spec.job_template.spec, "spec.jobTemplate.spec")
        case ReplicationController():
            yield from validate_nonnegative(Field("spec.replicas", workload.spec.replicas))
            labels = workload.spec.template.metadata.labels
            selector_labels = workload.spec.selector or labels  # the API default
            if not selector_labels:
                yield Field("spec.selector").required()
            else:
                selector = Selector(tuple(Requirement(key, "In", (value,)) for key, value in selector_labels.items()))
                yield from _validate_selector_matches(selector, labels)
        case _:
            if not isinstance(workload, DaemonSet):
                yield from validate_nonnegative(Field("spec.replicas", workload.spec.replicas))
            labels = workload.spec.template.metadata.labels
            yield from _selector_problems(workload.spec.selector, labels, workload.kind.lower())
            if isinstance(workload, Deployment):
                yield from _rollout_problems(workload.spec.strategy)


def _rollout_problems(strategy: DeploymentStrategy | None) -> Problems:
    """Reject a rolling update with both limits at 0, which could never make progress."""
    rolling_update = None if strategy is None or strategy.type == "Recreate" else strategy.rolling_update
    if rolling_update is not None and {rolling_update.max_surge, rolling_update.max_unavailable} <= {0, "0%"}:
        error_field = Field("spec.strategy.rollingUpdate.maxUnavailable", rolling_update.max_unavailable)
        yield error_field.invalid("may not be 0 when `maxSurge` is 0")


def _validate_job_counts(spec: JobSpec, path: str) -> Problems:
    yield from validate_nonnegative(Field(f"{path}.parallelism", spec.parallelism))
    yield from validate_nonnegative(Field(f"{path}.completions", spec.completions))


def _selector_problems(selector: LabelSelector | None, labels: Mapping[str, str], kind: str) -> Problems:
    error_field = Field("spec.selector")
    if selector is None:
        yield error_field.required()
    elif selector.empty:
        yield error_field.invalid_value({}, f"empty selector is invalid for {kind}")
    else:
        try:
            parsed_selector = parse_label_selector(selector)
        except SelectorError as error:
            yield error_field.invalid_value("", str(error))
        else:
            yield from _validate_selector_matches(parsed_selector, labels)


def _validate_selector_matches(selector: Selector, labels: Mapping[str, str]) -> Iterator[FieldProblem]:
    if not selector.matches(labels):
        error_field = Field("spec.template.metadata.labels", dict(sorted(labels.items())))
        yield error_field.invalid("`selector` does not match template `labels`")
