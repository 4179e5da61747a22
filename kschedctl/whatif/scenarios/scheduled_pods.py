"""The `schedulable`, `maxPending` and `noPreemption` expectations."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.phrases import and_more, plural
from kschedctl.simulation.task import Eviction, PodOrigin, Task, pod_count
from kschedctl.whatif.scenarios.checks import ExpectationResult, Rule, Violation
from kschedctl.whatif.scenarios.context import CheckContext, pod_field
from kschedctl.whatif.scenarios.registry import ExpectationType, count_schema
from kschedctl.whatif.scenarios.values import ALL, MANIFESTS
from kschedctl.workloads import WorkloadKey

_MAX_NAMES: Final = 5


def _check_schedulable(wanted: str | tuple[str, ...], context: CheckContext) -> ExpectationResult:
    findings: list[Violation] = []
    if isinstance(wanted, str):
        title = "all pods are scheduled" if wanted == ALL else "all pods from the manifests are scheduled"
        chosen = set(context.manifests) if wanted == MANIFESTS else None
        if wanted == MANIFESTS and not chosen:
            findings.append(
                Violation("the scenario has no manifests with pods; pass a workload or pod with -f")
            )
    else:
        chosen = {context.workload_key(reference) for reference in wanted}
        title = f"all pods of {', '.join(wanted)} are scheduled"
        findings += [finding for key in sorted(chosen) for finding in context.require_pods(key)]
    stuck = {u.workload: u.stuck for u in context.result.stuck if chosen is None or u.workload in chosen}
    for tasks, describe in (
        (context.result.pending, _stays_pending),
        (context.result.not_created, _is_not_created),
        (context.result.refused, _is_refused),
    ):
        covered = [t for t in tasks if chosen is None or context.belongs_to_any(t, chosen)]
        for group in _by_workload_and_reason(covered):
            finding = describe(group)
            # Sweeps and CI annotations show a finding alone, so a stuck rollout shares one with its cause.
            if group[0].origin is PodOrigin.NEW and stuck.pop(group[0].workload, ""):
                findings.insert(0, replace(finding, message=f"the rollout is stuck: {finding.message}"))
            else:
                findings.append(finding)
    findings += [Violation(f"the rollout of {key} is stuck: {cause}", key) for key, cause in stuck.items()]
    return ExpectationResult(Rule.SCHEDULABLE, title, ("schedulable",), tuple(findings))


def _check_max_pending(maximum: int, context: CheckContext) -> ExpectationResult:
    refused = context.result.refused
    pending = [*context.result.pending, *refused]
    what = "pending or rejected by the kubelet" if refused else "pending"
    title = f"at most {plural(maximum, 'pending pod')}" if maximum else "no pod stays pending"
    findings = []
    if (count := pod_count(pending)) > maximum:
        verb = "stays" if count == 1 else "stay"
        text = f"{plural(count, 'pod')} {verb} {what}, expected at most {maximum}: {_names(pending)}"
        new = [task for task in pending if not task.was_pending]
        first = (new or pending)[0]
        subject = f"{first.name}: " if count > 1 else ""
        findings.append(
            Violation(
                f"{text} ({subject}{first.cause})", task=first, already_pending=pod_count(new) <= maximum
            )
        )
    return ExpectationResult(Rule.MAX_PENDING, title, ("maxPending",), tuple(findings))


def _check_no_preemption(context: CheckContext) -> ExpectationResult:
    return ExpectationResult(
        Rule.NO_PREEMPTION,
        "no pod is preempted",
        ("noPreemption",),
        tuple(_preempts(eviction, context) for eviction in context.result.evictions),
    )


def _preempts(eviction: Eviction, context: CheckContext) -> Violation:
    key = context.workload_of_pod(eviction.by)
    text = f"{eviction.by} preempts {eviction.victim} (priority {eviction.priority}) on {eviction.node}"
    return Violation(text, key, field=() if key is None else pod_field(key, "priorityClassName"))


def _by_workload_and_reason(tasks: Sequence[Task]) -> list[list[Task]]:
    groups: dict[tuple[WorkloadKey, str, bool], list[Task]] = {}
    for task in tasks:
        groups.setdefault((task.workload, task.cause, task.was_pending), []).append(task)
    return list(groups.values())


def _stays_pending(tasks: Sequence[Task]) -> Violation:
    first = tasks[0]
    verb = "stays" if pod_count(tasks) == 1 else "stay"
    text = f"{plural(pod_count(tasks), 'pod')} of {first.workload} {verb} pending: {first.cause}"
    return Violation(text, first.workload, task=first, already_pending=first.was_pending)


def _is_not_created(tasks: Sequence[Task]) -> Violation:
    first = tasks[0]
    text = f"{plural(pod_count(tasks), 'pod')} of {first.workload} cannot be created: waiting for {first.waits_for}"
    return Violation(text, first.workload)


def _is_refused(tasks: Sequence[Task]) -> Violation:
    first = tasks[0]
    verb = "is" if pod_count(tasks) == 1 else "are"
    pods = f"{plural(pod_count(tasks), 'pod')} of {first.workload}"
    text = f"{pods} {verb} rejected by the kubelet on {first.pod.spec.node_name}: {first.cause}"
    return Violation(text, first.workload, task=first)


def _names(tasks: Sequence[Task]) -> str:
    return and_more([task.name for task in tasks[:_MAX_NAMES]], pod_count(tasks))


SCHEDULABLE: Final = ExpectationType[str | tuple[str, ...]](
    rule="schedulable",
    key="schedulable",
    description="Pods are scheduled.",
    schema={
        "description": (
            "The pods that must be scheduled: all, those from the manifests, "
            "or those of the listed workloads."
        ),
        "anyOf": [
            {"enum": ["all", "manifests"]},
            {"type": "array", "minItems": 1, "items": {"$ref": "#/$defs/workload"}},
        ],
    },
    parse=lambda value, _: value if isinstance(value, str) else tuple(value),
    check=lambda wanted, context: [_check_schedulable(wanted, context)],
    attributes=("schedulable",),
    order=10,
)


MAX_PENDING: Final = ExpectationType[int](
    rule="max-pending",
    key="maxPending",
    description="The number of pending pods is within the limit.",
    schema=count_schema("The maximum number of pending pods."),
    check=lambda maximum, context: [_check_max_pending(maximum, context)],
    attributes=("max_pending",),
    order=20,
    covers_all_pods=True,
)


NO_PREEMPTION: Final = ExpectationType[bool](
    rule="no-preemption",
    key="noPreemption",
    description="No pod is preempted.",
    schema={"const": True, "description": "No pod may be preempted."},
    check=lambda _, context: [_check_no_preemption(context)],
    next_step="Add nodes before the release, or check that its pods need their PriorityClass",
    attributes=("no_preemption",),
    order=30,
)
