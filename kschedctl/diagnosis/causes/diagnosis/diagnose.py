"""Choose the cause of an unschedulable pod, for every command.

The work has two phases, because a simulation goes on after a pod is rejected:

1. `trace_origins` and `find_symptom` run right after the failed attempt. They record the *symptom*, such as "each
   pod requests 2 cpu, but no node has more than 500m free".
2. `diagnose` runs if the pod is still pending at the end. It looks for a cause behind the symptom, such as a node
   pool at its limit, and otherwise keeps the symptom.

`registry.py` lists the functions that know the single causes. They only make offers, and `headline.py` chooses.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.control_plane.workloads.daemon_set import pinned_node
from kschedctl.control_plane.workloads.stateful_set_update import keeps_pending_pods
from kschedctl.diagnosis.causes.base import BlockCause, Remark
from kschedctl.diagnosis.causes.bystanders import Bystanders
from kschedctl.diagnosis.causes.comparisons.closest import compare_with_closest
from kschedctl.diagnosis.causes.comparisons.wording import compared_values
from kschedctl.diagnosis.causes.diagnosis import registry
from kschedctl.diagnosis.causes.diagnosis.hint_trials import with_tried_hint
from kschedctl.diagnosis.causes.facts import FailedAttempt, Origins, PodFacts
from kschedctl.diagnosis.causes.headline import Offer, cause_from_offers
from kschedctl.diagnosis.causes.nodes.node_selection import with_mislabeled_nodes
from kschedctl.diagnosis.causes.pods.daemon_sets import shortage_on_all_nodes
from kschedctl.diagnosis.causes.reasons import ReasonGroup
from kschedctl.diagnosis.causes.symptoms.observations import observed_clause, with_node_scope
from kschedctl.diagnosis.causes.symptoms.omissions import InputOmission, input_omission
from kschedctl.diagnosis.causes.symptoms.symptom import filter_rejection, rejection_on_closest_node
from kschedctl.diagnosis.causes.volumes.published_capacity import capacity_advice
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.nodes.unhealthy_devices import unhealthy_devices
from kschedctl.objects.reporting.report_object import NamedObject

_MAX_OBSTACLES: Final = 3
"""How many obstacles are worded with the nodes' values, in case one of them turns out to be the main one."""


def diagnose(facts: PodFacts) -> BlockCause:
    """Return the cause of a pod that stays unschedulable."""
    if isinstance(facts.symptom, InputOmission):
        # The input lacks an object, so any fault that a detector found in the cluster could be false.
        return facts.symptom
    closest = compare_with_closest(facts)
    symptom = shortage_on_all_nodes(facts) or rejection_on_closest_node(facts.symptom, closest.node) or facts.symptom
    facts = facts.with_symptom(replace(symptom, mismatches=closest.mismatches))
    remarks = [remark for remark_on in registry.FINAL_REMARKERS for remark in remark_on(facts)]
    comparisons = [*compared_values(facts, remarks), *capacity_advice(facts, closest.node)]
    facts = facts.with_symptom(facts.symptom.with_remarks(*comparisons, *remarks))
    cause = cause_from_offers(facts.symptom, list(_offers(facts, remarks)))
    return with_tried_hint(replace(cause, mismatches=closest.mismatches), facts)


def _offers(facts: PodFacts, remarks: Sequence[Remark]) -> Iterator[Offer]:
    """Yield the offers by precedence. No source sees what another has offered."""
    if detected := next(filter(None, (detect(facts) for detect in registry.DETECTORS)), None):
        yield detected.with_remarks(*(remark for remark in remarks if remark not in detected.remarks))
    elif facts.symptom.names_fault:
        yield facts.symptom
    for explain in registry.EXPLAINERS:
        yield from explain(facts)


def compared_symptom(facts: PodFacts) -> BlockCause:
    """Return the symptom, with the fields in which the pod and the closest node disagree.

    This replaces `diagnose` for a pod that gets a node by preemption. That pod is not blocked, so no detector runs.
    """
    if isinstance(facts.symptom, InputOmission):
        return facts.symptom
    return replace(facts.symptom, mismatches=compare_with_closest(facts).mismatches)


def find_symptom(decision: Decision, reasons: Sequence[ReasonGroup], origins: Origins) -> BlockCause:
    """Return the cause as far as one failed attempt shows it. Call this before the cluster's pods change."""
    can_change_node = origins.daemon_set is None
    if can_change_node:
        bystanders = Bystanders(decision.pod.pod, reasons, decision.cluster)
        origins = replace(
            origins,
            bystanders=bystanders.to_set_aside(),
            spared=bystanders.spared(),
            already_cordoned=bystanders.already_cordoned(),
        )
    narrowing = origins.narrow(reasons)
    obstacle = narrowing.main_obstacle
    attempt = FailedAttempt(decision, reasons, origins, obstacle.reason, obstacle.nodes, narrowing)
    if omission := input_omission(attempt):
        return omission
    origins = replace(_origins_with_observations(attempt), degraded=_degraded_nodes(attempt))
    attempt = replace(attempt, origins=origins)
    if can_change_node:
        for detect in registry.ATTEMPT_DETECTORS:
            if cause := detect(attempt):
                return cause
    return _rejection_with_remarks(attempt)


def _degraded_nodes(attempt: FailedAttempt) -> frozenset[str]:
    resource = attempt.main.cause.key
    nodes = attempt.nodes if attempt.is_shortage and "/" in resource else ()
    return frozenset(name for name in nodes if resource in unhealthy_devices(attempt.node(name)))


def _origins_with_observations(attempt: FailedAttempt) -> Origins:
    """Return the attempt's origins, with a clause for the first obstacles that says what the nodes have now."""
    origins = with_node_scope(attempt)
    clause_by_cause = {}
    # The loop runs backward, so that the earlier of two obstacles with the same cause keeps its clause.
    for obstacle in reversed(attempt.narrowing.obstacles[:_MAX_OBSTACLES]):
        attempt_at_obstacle = replace(attempt, main=obstacle.reason, nodes=obstacle.nodes)
        nodes = origins.named_nodes(obstacle.nodes, attempt.narrowing)
        clause_by_cause[obstacle.reason.cause] = observed_clause(attempt_at_obstacle, nodes)
    return replace(origins, observed=clause_by_cause)


def _rejection_with_remarks(attempt: FailedAttempt) -> BlockCause:
    """Return the filter's own rejection as the symptom, with all that the registered functions add to it."""
    main_origin = attempt.origin
    for refine in registry.ORIGIN_REFINERS:
        main_origin = refine(main_origin, attempt)
    for remark_on in registry.REMARKERS:
        attempt = replace(attempt, remarks=(*attempt.remarks, *remark_on(attempt)))
    origins = replace(attempt.origins, by_cause=attempt.origins.by_cause | {attempt.main.cause: main_origin})
    return with_mislabeled_nodes(filter_rejection(attempt.reasons, origins, attempt.remarks))


def trace_origins(reasons: Iterable[ReasonGroup], pod: AdmittedPod, objects: ObjectStore) -> Origins:
    """Find the object and field behind each reason. The work does not depend on the number of nodes."""
    origin_by_cause = {}
    for reason in reasons:
        describe = registry.DESCRIBERS.get(reason.cause.code)
        origin = next(describe(reason.cause, pod, objects), None) if describe else None
        if origin is not None:
            origin_by_cause[reason.cause] = origin
    controller = pod.metadata.controller
    daemon_set = None
    if controller and is_daemon_set_pod(pod) and pinned_node(pod):
        daemon_set = NamedObject(kind="DaemonSet", namespace=pod.namespace, name=controller.name)
    return Origins(
        by_cause=origin_by_cause,
        daemon_set=daemon_set,
        outlives_template=_outlives_template(pod, objects),
        stands_for_replicas=controller is not None,
    )


def _outlives_template(pod: AdmittedPod, objects: ObjectStore) -> bool:
    """Return whether a pending pod would keep its old spec after its StatefulSet's template is corrected."""
    owner = pod.metadata.controller
    is_pending_in_cluster = bool(pod.metadata.creation_timestamp) and not pod.node_name
    if owner is None or owner.kind != "StatefulSet" or not is_pending_in_cluster:
        return False
    stateful_set = objects.find(StatefulSet, owner.name, pod.namespace)
    # A StatefulSet with default settings keeps its pending pods, so assume the same of one that the input lacks.
    return stateful_set is None or keeps_pending_pods(stateful_set)
