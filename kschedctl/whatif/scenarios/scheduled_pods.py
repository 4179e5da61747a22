"""The `schedulable`, `maxPending` and `noPreemption` expectations."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.phrases import join_with_remainder, plural
from kschedctl.simulation.tracked_pod import PodOrigin, PreemptedPod, TrackedPod, pod_count
from kschedctl.whatif.scenarios.check_results import ExpectationResult, ExpectationRule, Violation
from kschedctl.whatif.scenarios.context import CheckContext, pod_field
from kschedctl.whatif.scenarios.registry import ExpectationType, count_schema
from kschedctl.whatif.scenarios.values import ALL, MANIFEST_PODS
from kschedctl.workloads import WorkloadKey

_MAX_NAMES: Final = 5


def _check_schedulable(wanted: str | tuple[str, ...], context: CheckContext) -> ExpectationResult:
    findings: list[Violation] = []
    if isinstance(wanted, str):
        title = "all pods are scheduled" if wanted == ALL else "all pods from the manifests are scheduled"
        chosen = set(context.manifests) if wanted == MANIFEST_PODS else None
        if wanted == MANIFEST_PODS and not chosen:
            findings.append(
                Violation("the scenario has no manifests with pods; pass a workload or pod with -f")
            )
    else:
        chosen = {context.workload_key(reference) for reference in wanted}
        title = f"all pods of {', '.join(wanted)} are scheduled"
        findings += [finding for key in sorted(chosen) for finding in context.require_pods(key)]
    stuck = {
        u.workload: u.stuck for u in context.result.stuck_rollouts if chosen is None or u.workload in chosen
    }
    for tasks, describe in (
        (context.result.pending, _pending_finding),
        (context.result.not_created, _not_created_finding),
        (context.result.kubelet_rejected, _kubelet_rejection_finding),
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
    return ExpectationResult(ExpectationRule.SCHEDULABLE, title, ("schedulable",), tuple(findings))


def _check_max_pending(maximum: int, context: CheckContext) -> ExpectationResult:
    refused = context.result.kubelet_rejected
    pending = [*context.result.pending, *refused]
    what = "pending or rejected by the kubelet" if refused else "pending"
    title = f"at most {plural(maximum, 'pending pod')}" if maximum else "no pod stays pending"
    findings = []
    if (count := pod_count(pending)) > maximum:
        verb = "stays" if count == 1 else "stay"
        text = f"{plural(count, 'pod')} {verb} {what}, expected at most {maximum}: {_pod_names_text(pending)}"
        new = [task for task in pending if not task.was_pending]
        first = (new or pending)[0]
        subject = f"{first.name}: " if count > 1 else ""
        findings.append(
            Violation(
                f"{text} ({subject}{first.cause})", task=first, already_pending=pod_count(new) <= maximum
            )
        )
    return ExpectationResult(ExpectationRule.MAX_PENDING, title, ("maxPending",), tuple(findings))


def _check_no_preemption(context: CheckContext) -> ExpectationResult:
    return ExpectationResult(
        ExpectationRule.NO_PREEMPTION,
        "no pod is preempted",
        ("noPreemption",),
        tuple(_preempts(eviction, context) for eviction in context.result.evictions),
    )


def _preempts(eviction: PreemptedPod, context: CheckContext) -> Violation:
    key = context.workload_of_pod(eviction.preemptor)
    text = (
        f"{eviction.preemptor} preempts {eviction.victim} (priority {eviction.priority}) on {eviction.node}"
    )
    return Violation(text, key, field=() if key is None else pod_field(key, "priorityClassName"))


def _by_workload_and_reason(tracked_pods: Sequence[TrackedPod]) -> list[list[TrackedPod]]:
    groups: dict[tuple[WorkloadKey, str, bool], list[TrackedPod]] = {}
    for tracked_pod in tracked_pods:
        groups.setdefault((tracked_pod.workload, tracked_pod.cause, tracked_pod.was_pending), []).append(
            tracked_pod
        )
    return list(groups.values())


def _pending_finding(tracked_pods: Sequence[TrackedPod]) -> Violation:
    first = tracked_pods[0]
    verb = "stays" if pod_count(tracked_pods) == 1 else "stay"
    text = f"{plural(pod_count(tracked_pods), 'pod')} of {first.workload} {verb} pending: {first.cause}"
    return Violation(text, first.workload, task=first, already_pending=first.was_pending)


def _not_created_finding(tracked_pods: Sequence[TrackedPod]) -> Violation:
    first = tracked_pods[0]
    text = (
        f"{plural(pod_count(tracked_pods), 'pod')} of {first.workload} cannot "
        f"be created: waiting for {first.waits_for}"
    )
    return Violation(text, first.workload)


def _kubelet_rejection_finding(tracked_pods: Sequence[TrackedPod]) -> Violation:
    first = tracked_pods[0]
    verb = "is" if pod_count(tracked_pods) == 1 else "are"
    pods = f"{plural(pod_count(tracked_pods), 'pod')} of {first.workload}"
    text = f"{pods} {verb} rejected by the kubelet on {first.pod.spec.node_name}: {first.cause}"
    return Violation(text, first.workload, task=first)


def _pod_names_text(tracked_pods: Sequence[TrackedPod]) -> str:
    return join_with_remainder(
        [tracked_pod.name for tracked_pod in tracked_pods[:_MAX_NAMES]], pod_count(tracked_pods)
    )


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
