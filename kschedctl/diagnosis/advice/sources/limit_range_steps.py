"""Propose steps for pods that a LimitRange rejects.

For example, a container has a memory limit of 4Gi, and the LimitRange allows at most 2Gi. Either the workload complies
("Lower limits.memory to 2Gi"), or the LimitRange is widened ("Raise max.memory from 2Gi to 4Gi"). Widening affects the
whole namespace, so it is proposed last. The caller tests each proposal by simulation.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from math import ceil

from kschedctl.control_plane.admission.limit_range import BrokenBound, apply_limit_ranges, limit_range_violations
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.diagnosis.advice.harms import weakening_clause
from kschedctl.diagnosis.advice.question import Failures
from kschedctl.diagnosis.advice.sources.admission_steps import workloads_with_uncreated_pods
from kschedctl.diagnosis.advice.trials import Trials
from kschedctl.diagnosis.advice.workload_changes import patch_changes
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Risk
from kschedctl.diagnosis.causes.steps.step import ChangeStep, Steps
from kschedctl.diagnosis.causes.steps.suspect import SuspectField, Tokens
from kschedctl.objects.core import LimitRange
from kschedctl.objects.patches.json_patch import (
    add_op,
    add_with_parents,
    fitted_patch,
    pointer,
    pointer_tokens,
    remove_op,
    to_document,
    value_at,
)
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pods.pod_requests import parse_quantities, to_resource_units
from kschedctl.objects.quantity import Quantity, parse_quantity
from kschedctl.whatif.changes.object_changes import JsonPatch


def limit_range_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Propose to make each rejected workload comply, and finally to widen the LimitRanges for all of them."""
    cluster = failures.definitions.cluster
    # Each broken bound, keyed by its LimitRange and path, has a violation and the value that would admit all pods.
    widenings: dict[tuple[Reference, Tokens], tuple[BrokenBound, Quantity | None]] = {}
    for key, _, workload in workloads_with_uncreated_pods(failures):
        all_ranges = failures.results[0].api_state.all(LimitRange)
        limit_ranges = [limit_range for limit_range in all_ranges if limit_range.namespace == key.namespace]
        written = pod_template(workload).spec
        defaulted = apply_limit_ranges(written, limit_ranges)
        if step := _explicit_limits_step(trials, key, written, defaulted):
            yield (step,)
        for violation in limit_range_violations(defaulted, limit_ranges):
            # If an existing pod breaks the bound too, the LimitRange has changed and the workload is not at fault.
            is_bound_new = bool(_needed_bounds(violation, cluster.descendant_pods(key)[:1]))
            if not is_bound_new:
                complying_step = _lower_limit_step if _bound_kind(violation) == "max" else _raise_amount_step
                if step := complying_step(trials, key, violation, defaulted):
                    yield (step,)
                if violation.amount is None:
                    continue  # The workload lacks a limit, whose value only its owner knows.
            bound_key = Reference("LimitRange", key.namespace, violation.limit_range.name), violation.rule
            amounts = [violation.amount]
            if bound_key in widenings:
                _, widest_so_far = widenings[bound_key]
                amounts.append(widest_so_far)
            else:  # The bound would also reject the replacements of other pods in the namespace.
                pods = (pod for pod in cluster.all(Pod) if pod.namespace == key.namespace and not pod.is_terminal)
                amounts += filter(None, _needed_bounds(violation, pods))
            widenings[bound_key] = violation, _widest(violation, amounts)
    if widenings:
        yield tuple(
            _widening_step(target, violation, amount) for (target, _), (violation, amount) in widenings.items()
        )


def _bound_kind(violation: BrokenBound) -> str:
    """Return `min`, `max` or `maxLimitRequestRatio`."""
    return violation.rule[-2]


def _widest(violation: BrokenBound, amounts: list[Quantity | None]) -> Quantity | None:
    """Return the most permissive of some values for a bound. None stands for removing the bound."""
    if None in amounts:
        return None
    quantities = filter(None, amounts)
    return min(quantities) if _bound_kind(violation) == "min" else max(quantities)


def _explicit_limits_step(trials: Trials, key: WorkloadKey, written: PodSpec, defaulted: PodSpec) -> ChangeStep | None:
    """Return the step that sets a limit equal to the request wherever the default limit is lower, or else None.

    A request above its limit is invalid. `written` is the template, and `defaulted` has the LimitRange defaults too.
    """
    question = trials.question
    document = question.what_changed.document(key)
    operations = []
    texts = []
    for (field, index, own), (*_, admitted) in zip(
        written.indexed_containers(), defaulted.indexed_containers(), strict=True
    ):
        limits = parse_quantities(admitted.resources.limits)
        for name, request in parse_quantities(own.resources.requests).items():
            if name not in own.resources.limits and request > limits.get(name, request):
                path: Tokens = (*template_path(key.kind), "spec", field, index, "resources", "limits", name)
                operations.append(add_op(str(request), *path))
                texts.append(f"resources.limits.{name} of container {own.name} to {request}")
    if not operations:
        return None
    return ChangeStep(
        FixKind.SETTING,
        f"Set {' and '.join(texts)}",
        changes=tuple(patch_changes(Reference(*key), fitted_patch(document, operations), question.definitions)),
        consequence="Choose a higher limit if the container uses more than it requests.",
        workloads=frozenset([key]),
        places=(str(key),),
    )


def _needed_bounds(violation: BrokenBound, pods: Iterable[Pod]) -> list[Quantity | None]:
    """For each violation of the same bound among `pods`, return the value of the bound that would admit the pod."""
    broken = (bound for pod in pods for bound in limit_range_violations(pod.spec, [violation.limit_range]))
    return [bound.amount for bound in broken if bound.rule == violation.rule]


def _current_bound(violation: BrokenBound) -> str:
    """Return the value that the LimitRange has for the broken bound, such as `2Gi`."""
    return str(value_at(to_document(violation.limit_range), pointer(*violation.rule)))


def _raise_amount_step(trials: Trials, key: WorkloadKey, violation: BrokenBound, spec: PodSpec) -> ChangeStep | None:
    """Return the step that raises an amount to the LimitRange's minimum, or a request to meet maxLimitRequestRatio.

    Return None if the ratio is broken because no limit is set.
    """
    question = trials.question
    *parents, section, resource = pointer_tokens(violation.field.path)
    if _bound_kind(violation) == "min":
        minimum = _current_bound(violation)
    else:  # The request must be at least the limit divided by the ratio.
        max_ratio = parse_quantity(_current_bound(violation))
        limit = value_at(to_document(Pod(spec=spec)), pointer(*parents, "limits", resource))
        if limit is None:
            return None
        units = to_resource_units(str(resource), parse_quantity(limit)) * 1000 / max_ratio.milli_value()
        minimum = f"{ceil(units)}m" if resource == "cpu" else f"{ceil(units / 2**20)}Mi"
        section = "requests"
    path = (*template_path(key.kind), *parents, section, resource)
    operation = add_with_parents(question.what_changed.document(key), minimum, *path)
    return ChangeStep(
        FixKind.REQUEST,
        f"Raise {section}.{resource} of {violation.subject} to {minimum}",
        changes=tuple(patch_changes(Reference(*key), [operation], question.definitions)),
        consequence="each pod then reserves more of its node",
        workloads=frozenset([key]),
        places=(str(key),),
        evidence=(SuspectField(key, pointer(*path)),),
    )


def _lower_limit_step(trials: Trials, key: WorkloadKey, violation: BrokenBound, spec: PodSpec) -> ChangeStep | None:
    """Return the step that lowers the template's own limit to the maximum, or None if the request is above that."""
    question = trials.question
    maximum = _current_bound(violation)
    *parents, section, resource = pointer_tokens(violation.field.path)
    request = value_at(to_document(Pod(spec=spec)), pointer(*parents, "requests", resource))
    path = (*template_path(key.kind), *parents, section, resource)
    limit = value_at(question.what_changed.document(key), pointer(*path))
    if section != "limits" or limit is None:
        return None
    if not parse_quantity(request or limit) <= parse_quantity(maximum) < parse_quantity(limit):
        return None
    outcome = "throttled" if resource == "cpu" else "killed"
    return ChangeStep(
        FixKind.REQUEST,
        f"Lower limits.{resource} of {violation.subject} to {maximum}",
        changes=tuple(patch_changes(Reference(*key), [add_op(maximum, *path)], question.definitions)),
        consequence=f"check its peak usage first, because it is {outcome} above that",
        workloads=frozenset([key]),
        places=(str(key),),
        evidence=(SuspectField(key, pointer(*path)),),
    )


def _widening_step(target: Reference, violation: BrokenBound, amount: Quantity | None) -> ChangeStep:
    """Return the step that sets the broken bound of a LimitRange to `amount`, or removes the bound if that is None."""
    *_, kind, name = violation.rule
    place = f"LimitRange {violation.limit_range.full_name}"
    now = _current_bound(violation)
    text = f"{'Lower' if kind == 'min' else 'Raise'} {kind}.{name} from {now} to {amount} in {place}"
    operation = remove_op(*violation.rule) if amount is None else add_op(str(amount), *violation.rule)
    return ChangeStep(
        FixKind.QUOTA,
        f"Remove {kind}.{name} from {place}" if amount is None else text,
        changes=(JsonPatch(target.path, (operation,)),),
        subject=f"{target.path} {kind}.{name}",
        risk=Risk.TRADE_OFF,
        consequence=weakening_clause(target.key),
    )
