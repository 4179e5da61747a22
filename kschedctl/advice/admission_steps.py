"""The steps for pods that a ResourceQuota or a LimitRange refuses."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain, groupby
from math import ceil
from typing import Final

from kschedctl.admission.limit_range import BrokenBound, apply_limit_ranges, limit_range_violations
from kschedctl.admission.object_quota import REPLICA_SET_COUNT
from kschedctl.advice.harms import weakening_clause
from kschedctl.advice.question import Failures
from kschedctl.advice.suspect_steps import undo_steps
from kschedctl.advice.trials import Trials
from kschedctl.advice.workload_changes import patch_changes
from kschedctl.causes.steps.edits import Reference
from kschedctl.causes.steps.kinds import FixKind, Risk
from kschedctl.causes.steps.step import ChangeStep, Steps
from kschedctl.causes.suspect import WITNESSES, SuspectField, Tokens
from kschedctl.objects.core import LimitRange, ResourceQuota
from kschedctl.objects.json_patch import (
    Operation,
    add_op,
    add_with_parents,
    apply_patch,
    pointer,
    pointer_tokens,
    remove_op,
    split_pointer,
    to_document,
    value_at,
)
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pod_requests import parse_quantities, to_resource_units
from kschedctl.objects.quantity import Quantity, parse_quantity
from kschedctl.objects.report_object import Setting
from kschedctl.objects.units import format_quantity
from kschedctl.simulation.stages import Stage
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.sources.embedded_template import embedded_template_path
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.workloads import WORKLOAD_TYPES, Workload, WorkloadKey
from kschedctl.workloads.pod_template import template_path
from kschedctl.workloads.workload import pod_template

_STARTING_REQUESTS: Final = {"cpu": "100m", "memory": "128Mi"}
_MIN_ROUNDED_BYTES: Final = 4 * 2**30
_SWITCHES: Final = {("StorageClass", "/allowVolumeExpansion"): "its CSI driver can expand volumes"}
"""The fields that let a refused request through if they are true, each with what the user must check."""


def switch_steps(settings: Iterable[Setting]) -> Iterator[ChangeStep]:
    """Turn on a field that a refusal names."""
    for setting in settings:
        if (owner := setting.object) and (condition := _SWITCHES.get((owner.kind, setting.path))):
            tokens = pointer_tokens(setting.path)
            target = Reference(owner.kind, owner.namespace or "", owner.name)
            yield ChangeStep(
                FixKind.SETTING,
                f"Set {tokens[-1]}: true in {owner.kind} {owner.name}",
                changes=(JsonPatch(target.path, (add_op(True, *tokens),)),),
                consequence=f"First check that {condition}.",
            )


def quota_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Raise the quotas that reject pods to what those pods need."""
    steps: dict[str, ChangeStep] = {}
    for simulation, result in failures.failing:
        blocked_workloads = {
            pod.workload for pod in result.unscheduled if pod.blocked_by_quota and simulation.counts(pod)
        }
        pods = [
            (pod.record.pod, 1 + pod.extra_copies)
            for pod in result.unscheduled
            if pod.not_created and pod.workload in blocked_workloads and pod.record is not None
        ]
        for quota, limits in groupby(result.session.quotas.exceeded_limits(pods), lambda exceeded: exceeded[0]):
            needed = {limit.name: _round_quota(limit.name, limit.used + limit.requested) for _, limit in limits}
            steps.setdefault(quota.full_name, _quota_step(failures, quota, needed))
    if steps:
        yield from _restored_defaults(trials, failures)
        yield tuple(steps.values())


def _round_quota(name: str, needed: Quantity) -> str:
    """Round a large amount of memory or storage up to whole Gi, as quotas are written."""
    if name.endswith(("memory", "storage")) and needed.value() > _MIN_ROUNDED_BYTES:
        return f"{ceil(needed.value() / 2**30)}Gi"
    return str(needed)


def _restored_defaults(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """The quota was sized for the running pods. If only a LimitRange makes new ones larger, that is at fault."""
    suspects = trials.question.what_changed.suspects(failures.pods[0].workload)
    if any(
        (suspect.evidence[0].owner.kind, suspect.evidence[0].source) == ("LimitRange", WITNESSES)
        for suspect in suspects
    ):
        yield from (steps for steps in undo_steps(trials, failures) if steps[0].evidence[0].source == WITNESSES)


def _quota_step(failures: Failures, quota: ResourceQuota, needed: Mapping[str, str]) -> ChangeStep:
    """Describe all limits that differ from the user's quota, since earlier steps may have raised some."""
    release = failures.definitions.release
    cluster = failures.definitions.cluster
    inputs = (*release.objects, *cluster.all(ResourceQuota), quota)
    old = next(obj for obj in inputs if isinstance(obj, ResourceQuota) and obj.full_name == quota.full_name).spec.hard
    hard = {name: value for name, value in {**quota.spec.hard, **needed}.items() if value != old.get(name)}
    target = Reference("ResourceQuota", quota.namespace, quota.name)
    operations = tuple(add_op(value, "spec", "hard", name) for name, value in hard.items())
    limits_text = " and ".join(
        f"{name} from {format_quantity(name, old.get(name, 0))} to {format_quantity(name, value)}"
        for name, value in hard.items()
    )
    is_doubled = any(
        parse_quantity(value).nano > 2 * parse_quantity(old.get(name, 0)).nano for name, value in hard.items()
    )
    note = "that more than doubles it, so ask the quota's owner first" if is_doubled else ""
    if REPLICA_SET_COUNT in hard:  # a Deployment prunes its history only once its rollout is complete
        note = "ask the quota's owner first, and lower spec.revisionHistoryLimit too, or later releases fill it again"
    if quota.spec.scopes or quota.spec.scope_selector:
        note = "first ask the quota's owner whether its scope is meant to include these pods"
    return ChangeStep(
        FixKind.QUOTA,
        f"Raise {limits_text} in ResourceQuota {quota.full_name}",
        changes=(JsonPatch(target.path, operations),),
        subject=f"ResourceQuota {quota.full_name}",
        consequence=note,
    )


def request_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Set the requests and limits that a quota demands, as the running pods have them.

    A limit can stop the container, so only a request is guessed.
    """
    for key, pod, workload in _refused_workloads(failures):
        running = failures.definitions.cluster.descendant_pods(key)[:1]
        document = trials.question.what_changed.document(key)
        operations: list[Operation] = []
        evidence: list[SuspectField] = []
        containers_by_amount: dict[str, list[str]] = {}
        is_guess = False
        for path, container, side, name, amount in _unset_amounts(workload, pod, running):
            is_guess |= amount is None
            if not (amount := amount or (side == "requests" and _STARTING_REQUESTS.get(name))):
                operations.clear()
                break
            operations.append(add_with_parents(document, amount, *path, side, name))
            document = apply_patch(document, operations[-1:])
            evidence.append(SuspectField(key, pointer(*path, side, name)))
            containers_by_amount.setdefault(f"{side}.{name}: {amount}", []).append(container)
        if operations:
            names = format_names(list(dict.fromkeys(chain(*containers_by_amount.values()))), 2)
            yield (
                ChangeStep(
                    FixKind.REQUEST,
                    f"Set {', '.join(containers_by_amount)} for container {names}",
                    changes=tuple(patch_changes(Reference(*key), operations, failures.definitions)),
                    consequence="these are starting values, so check actual usage"
                    if is_guess
                    else "these are the values of its running pods",
                    workloads=frozenset([key]),
                    places=(str(key),),
                    evidence=tuple(evidence),
                ),
            )


def _unset_amounts(
    workload: Workload, refused: TrackedPod, running: Sequence[Pod]
) -> Iterator[tuple[Tokens, str, str, str, object]]:
    """Yield what each container lacks: its path and name, the side and resource, and a running pod's amount.

    A default that is gone has taken more with it than the quota demands.
    """
    demanded = refused.blocked.unset_fields if refused.blocked else ()
    earlier = {container.name: container.resources for pod in running for container in pod.spec.all_containers}
    admitted = refused.record.pod.spec if refused.record else refused.pod.spec
    now = {container.name: container.resources for container in admitted.all_containers}
    for field, index, container in pod_template(workload).spec.indexed_containers() if demanded else ():
        path: Tokens = (*template_path(type(workload).__name__), "spec", field, index, "resources")
        resources = now.get(container.name, container.resources)
        for side in ("limits", "requests"):
            names = (
                entry.removeprefix(f"{side}.")
                for entry in demanded
                if entry.startswith("limits.") == (side == "limits")
            )
            for name, amount in (dict.fromkeys(names) | getattr(earlier.get(container.name), side, {})).items():
                if name not in resources.limits and name not in getattr(resources, side):
                    yield path, container.name, side, name, amount


def limit_range_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Bring a request or a limit within a LimitRange, or else widen the LimitRange to admit the pods.

    If a running pod breaks a bound too, the LimitRange is what has changed.
    """
    bounds: dict[tuple[Reference, Tokens], tuple[BrokenBound, Quantity | None]] = {}
    for key, _, workload in _refused_workloads(failures):
        ranges = [
            limit_range
            for limit_range in failures.results[0].api_state.all(LimitRange)
            if limit_range.namespace == key.namespace
        ]
        cluster = failures.definitions.cluster
        spec = apply_limit_ranges(pod_template(workload).spec, ranges)
        if step := _own_limits_step(trials, key, pod_template(workload).spec, spec):
            yield (step,)
        for violation in limit_range_violations(spec, ranges):
            if not _needed_bounds(violation, cluster.descendant_pods(key)[:1]):
                complying_step = _maximum_step if violation.rule[-2] == "max" else _minimum_step
                if step := complying_step(trials, key, violation, spec):
                    yield (step,)
                if violation.amount is None:
                    continue  # the workload lacks a limit, whose value only its owner knows
            rule = Reference("LimitRange", key.namespace, violation.limit_range.name), violation.rule
            amounts = [violation.amount]
            if rule in bounds:
                amounts.append(bounds[rule][1])
            else:  # it would refuse the next pods of other workloads too
                pods = (pod for pod in cluster.all(Pod) if pod.namespace == key.namespace and not pod.is_terminal)
                amounts += filter(None, _needed_bounds(violation, pods))
            widest = None if None in amounts else (min if violation.rule[-2] == "min" else max)(filter(None, amounts))
            bounds[rule] = violation, widest
    if bounds:
        yield tuple(_widening_step(target, *bound) for (target, _), bound in bounds.items())


def _own_limits_step(trials: Trials, key: WorkloadKey, written: PodSpec, defaulted: PodSpec) -> ChangeStep | None:
    """Replace each default limit that is below its request with the lowest one that is valid."""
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
                path: tuple[str | int, ...] = (
                    *template_path(key.kind),
                    "spec",
                    field,
                    index,
                    "resources",
                    "limits",
                    name,
                )
                operations.append(add_with_parents(document, str(request), *path))
                document = apply_patch(document, operations[-1:])
                texts.append(f"resources.limits.{name} of container {own.name} to {request}")
    if not operations:
        return None
    return ChangeStep(
        FixKind.SETTING,
        f"Set {' and '.join(texts)}",
        changes=tuple(patch_changes(Reference(*key), operations, question.definitions)),
        consequence="Choose a higher limit if the container uses more than it requests.",
        workloads=frozenset([key]),
        places=(str(key),),
    )


def _needed_bounds(violation: BrokenBound, pods: Iterable[Pod]) -> list[Quantity | None]:
    """Return the bounds that would admit those of some pods which break the same rule."""
    broken = (bound for pod in pods for bound in limit_range_violations(pod.spec, [violation.limit_range]))
    return [bound.amount for bound in broken if bound.rule == violation.rule]


def _bound_of(violation: BrokenBound) -> str:
    return str(value_at(to_document(violation.limit_range), pointer(*violation.rule)))


def _minimum_step(trials: Trials, key: WorkloadKey, violation: BrokenBound, spec: PodSpec) -> ChangeStep | None:
    question = trials.question
    minimum = _bound_of(violation)
    *parents, side, name = split_pointer(violation.field.path)
    if violation.rule[-2] != "min":
        limit = value_at(to_document(Pod(spec=spec)), pointer(*parents, "limits", name))
        if limit is None:
            return None
        units = to_resource_units(name, parse_quantity(limit)) * 1000 / parse_quantity(minimum).milli_value()
        minimum = f"{ceil(units)}m" if name == "cpu" else f"{ceil(units / 2**20)}Mi"
        side = "requests"
    tokens = (*parents, side, name)
    path = (*template_path(key.kind), *(int(token) if token.isdecimal() else token for token in tokens))
    operation = add_with_parents(question.what_changed.document(key), minimum, *path)
    return ChangeStep(
        FixKind.REQUEST,
        f"Raise {side}.{name} of {violation.subject} to {minimum}",
        changes=tuple(patch_changes(Reference(*key), [operation], question.definitions)),
        consequence="each pod then reserves more of its node",
        workloads=frozenset([key]),
        places=(str(key),),
        evidence=(SuspectField(key, pointer(*path)),),
    )


def _maximum_step(trials: Trials, key: WorkloadKey, violation: BrokenBound, spec: PodSpec) -> ChangeStep | None:
    """Lower a limit to the maximum, unless the container's request shows that it needs more."""
    question = trials.question
    maximum = _bound_of(violation)
    *parents, side, name = pointer_tokens(violation.field.path)
    request = value_at(to_document(Pod(spec=spec)), pointer(*parents, "requests", name))
    path = (*template_path(key.kind), *parents, side, name)
    limit = value_at(question.what_changed.document(key), pointer(*path))
    if (
        side != "limits"
        or limit is None
        or not parse_quantity(request or limit) <= parse_quantity(maximum) < parse_quantity(limit)
    ):
        return None
    outcome = "throttled" if name == "cpu" else "killed"
    return ChangeStep(
        FixKind.REQUEST,
        f"Lower limits.{name} of {violation.subject} to {maximum}",
        changes=tuple(patch_changes(Reference(*key), [add_op(maximum, *path)], question.definitions)),
        consequence=f"check its peak usage first, because it is {outcome} above that",
        workloads=frozenset([key]),
        places=(str(key),),
        evidence=(SuspectField(key, pointer(*path)),),
    )


def _widening_step(target: Reference, violation: BrokenBound, amount: Quantity | None) -> ChangeStep:
    *_, kind, name = violation.rule
    place = f"LimitRange {violation.limit_range.full_name}"
    now = _bound_of(violation)
    text = f"{'Lower' if kind == 'min' else 'Raise'} {kind}.{name} from {now} to {amount} in {place}"
    operation = remove_op(*violation.rule) if amount is None else add_op(str(amount), *violation.rule)
    return ChangeStep(
        FixKind.QUOTA,
        f"Remove {kind}.{name} from {place}" if amount is None else text,
        changes=(JsonPatch(target.path, (operation,)),),
        subject=f"{target.path} {kind}.{name}",
        risk=Risk.TRADE_OFF,
        consequence=weakening_clause(WorkloadKey(target.kind, target.namespace, target.name)),
    )


def _refused_workloads(failures: Failures) -> Iterator[tuple[WorkloadKey, TrackedPod, Workload]]:
    """Yield the workloads with a template of their own whose pods are not created, each with one of those."""
    pods = {pod.workload: pod for pod in failures.pods if pod.reason and pod.reason.stage is Stage.CREATE}
    for key, pod in pods.items():
        workload = failures.results[0].api_state.ownership.workload(key)
        if isinstance(workload, WORKLOAD_TYPES) and embedded_template_path(workload) is None:
            yield key, pod, workload
