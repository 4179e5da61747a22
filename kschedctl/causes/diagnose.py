"""Choose the cause of an unschedulable pod, for every command."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.causes import registry
from kschedctl.causes.base import BlockCause
from kschedctl.causes.bystanders import Bystanders
from kschedctl.causes.comparisons.closest import compare_with_closest
from kschedctl.causes.comparisons.wording import with_compared_values
from kschedctl.causes.facts import FailedAttempt, Origins, PodFacts
from kschedctl.causes.nodes.node_selection import with_mislabeled_nodes
from kschedctl.causes.observations import observed_clause, with_node_scope
from kschedctl.causes.omissions import InputOmission, input_omission
from kschedctl.causes.reasons import Narrowing
from kschedctl.causes.reasons import ReasonGroup as ReasonGroup
from kschedctl.causes.rejection import MAX_OBSTACLES
from kschedctl.causes.symptom import filter_rejection, with_closest_obstacle_first
from kschedctl.causes.volumes.published_capacity import with_capacity_advice
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.report_object import NamedObject
from kschedctl.scheduler.cache.object_store import ObjectStore
from kschedctl.scheduler.cycle.decision import Decision
from kschedctl.workloads.controllers import is_daemon_set_pod
from kschedctl.workloads.daemon_set import pinned_node
from kschedctl.workloads.stateful_set_update import keeps_pending_pods


def diagnose(facts: PodFacts) -> BlockCause:
    """Return the cause of a pod that stays unschedulable."""
    if isinstance(facts.symptom, InputOmission):
        return facts.symptom
    comparison = compare_with_closest(facts)
    cause = next(filter(None, (detect(facts) for detect in registry.DETECTORS)), None)
    cause = cause or with_closest_obstacle_first(facts.symptom, comparison.node)
    for refine in registry.REFINERS:
        cause = refine(cause, facts)
    cause = with_compared_values(replace(cause, mismatches=comparison.mismatches), facts)
    return with_capacity_advice(cause, facts, comparison.node)


def compared_symptom(facts: PodFacts) -> BlockCause:
    """Return the symptom with both sides, for a pod that gets a node only by preemption."""
    if isinstance(facts.symptom, InputOmission):
        return facts.symptom
    return replace(facts.symptom, mismatches=compare_with_closest(facts).mismatches)


def find_symptom(decision: Decision, reasons: Sequence[ReasonGroup], origins: Origins) -> BlockCause:
    """Return what a failed attempt shows. This reads the pods of the cluster, so call it before that changes."""
    if origins.daemon_set is None:
        origins = replace(origins, bystanders=Bystanders(decision.pod.pod, reasons, decision.cluster).to_set_aside())
    narrowing = origins.narrow(reasons)
    attempt = FailedAttempt(decision, reasons, origins, *narrowing.obstacles[0], narrowing)
    if omission := input_omission(attempt):  # unlike the other detectors, it applies to DaemonSet pods too
        return omission
    origins = _with_observations(attempt, narrowing)
    attempt = replace(attempt, origins=origins)
    for detect in () if origins.daemon_set else registry.ATTEMPT_DETECTORS:
        if cause := detect(attempt):
            return cause
    origin = attempt.origin
    for refine in registry.ORIGIN_REFINERS:
        origin = refine(origin, attempt)
    for remark_on in registry.REMARKERS:
        attempt = replace(attempt, remarks=(*attempt.remarks, *remark_on(attempt)))
    origins = replace(origins, by_cause=origins.by_cause | {attempt.main.cause: origin})
    return with_mislabeled_nodes(filter_rejection(reasons, origins, attempt.remarks))


def _with_observations(attempt: FailedAttempt, narrowing: Narrowing) -> Origins:
    origins = with_node_scope(attempt)
    observed = {
        reason.cause: observed_clause(
            replace(attempt, main=reason, nodes=nodes), origins.named_nodes(nodes, narrowing)
        )
        for reason, nodes in reversed(narrowing.obstacles[:MAX_OBSTACLES])
    }
    return replace(origins, observed=observed)


def trace_origins(reasons: Iterable[ReasonGroup], pod: AdmittedPod, objects: ObjectStore) -> Origins:
    """Describe where each reason comes from. The work does not depend on the number of nodes."""
    causes = (reason.cause for reason in reasons if reason.cause.code in registry.DESCRIBERS)
    traces = ((cause, next(registry.DESCRIBERS[cause.code](cause, pod, objects), None)) for cause in causes)
    controller = pod.metadata.controller if is_daemon_set_pod(pod) and pinned_node(pod) else None
    return Origins(
        {cause: origin for cause, origin in traces if origin is not None},
        NamedObject(kind="DaemonSet", namespace=pod.namespace, name=controller.name) if controller else None,
        _outlives_template(pod, objects),
        has_controller=pod.metadata.controller is not None,
    )


def _outlives_template(pod: AdmittedPod, objects: ObjectStore) -> bool:
    owner = pod.metadata.controller
    if owner is None or owner.kind != "StatefulSet" or pod.node_name or not pod.metadata.creation_timestamp:
        return False
    stateful_set = objects.find(StatefulSet, owner.name, pod.namespace)
    return stateful_set is None or keeps_pending_pods(stateful_set)  # it does by default
