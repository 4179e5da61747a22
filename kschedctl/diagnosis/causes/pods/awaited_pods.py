"""Detect a required pod affinity that is correct, but waits for the missing pods of another workload.

For example, `web` must run next to a pod of `cache`, and the pods of `cache` are pending. The advice is to get `cache`
running, and not to weaken the affinity of `web`. The pods that an affinity matches are called *companions*.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.framework.rejection_cause import POD_CONFLICTS, CauseCode
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.workload import is_scaled_to_zero, key_of, replica_count
from kschedctl.diagnosis.causes.base import BlockCause, Remark, named
from kschedctl.diagnosis.causes.facts import PodFacts, pods_by_owner
from kschedctl.diagnosis.causes.naming import NamedNodes, domain_noun, titles
from kschedctl.diagnosis.causes.pods.pod_affinity_fixes import preferred_affinity
from kschedctl.diagnosis.causes.reasons import ReasonGroup, only_rejected_by
from kschedctl.diagnosis.causes.stages.pdb_fixes import active_bounds, is_singleton, scale_up_fix
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep, patch_candidate
from kschedctl.diagnosis.causes.steps.edits import ObjectPatch, Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Risk
from kschedctl.objects.apps import DaemonSet, Deployment, StatefulSet
from kschedctl.objects.core import Namespace
from kschedctl.objects.patches.json_patch import add_op
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.selectors import lenient_selector
from kschedctl.objects.text.phrases import plural
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.changes.object_changes import JsonPatch, reference_key

_WEAKER_AFFINITY: Final = frozenset({FixKind.AFFINITY_DROP, FixKind.AFFINITY_RELAX})


class AwaitedPods(Remark, frozen=True, kw_only=True):
    """The `workloads` whose missing pods would satisfy the pod's affinity."""

    workloads: tuple[WorkloadKey, ...]


def lasting_workloads(objects: ObjectStore) -> Iterator[Deployment | StatefulSet | DaemonSet]:
    """Yield the workloads that keep their pods running."""
    yield from objects.all(Deployment).values()
    yield from objects.all(StatefulSet).values()
    yield from objects.all(DaemonSet).values()


def awaited_pods(facts: PodFacts) -> Iterator[BlockCause]:
    """Offer a cause that names the workloads for which the pod's affinity waits, if there are any.

    Fixes that weaken the affinity are then normally ruled out, because they would hide the other workload's fault.
    """
    affinity = next((reason for reason in facts.reasons if reason.cause.code == CauseCode.POD_AFFINITY), None)
    if affinity is None:
        return
    has_bound_match, pending_matches = _matching_pods(facts)
    main_code = facts.main.cause.code
    if has_bound_match and main_code in POD_CONFLICTS and only_rejected_by(affinity, facts.reasons):
        # Each matching pod can have only one replica next to it, so this replica needs one more matching pod.
        awaited = pending_matches
        if not awaited and (shortage := _too_few_companions(facts, affinity)):
            yield replace(facts.symptom, names_fault=True, after_hint="").with_remarks(shortage)
    elif not has_bound_match and main_code == CauseCode.POD_AFFINITY:
        awaited = pending_matches | _matching_templates(facts)
    else:
        return
    awaited.pop(facts.workload, None)
    if not awaited:
        return
    wanting_pods = [key for key in awaited if not is_scaled_to_zero(facts.ownership.workload(key))]
    workloads = tuple(wanting_pods or awaited)
    names = titles(workloads)
    reason = f"its pod affinity waits for the missing pods of {names}"
    candidates = []
    if not wanting_pods:
        candidates = [_first_replica(key) for key in workloads]
    elif all(_waits_for(facts, key, awaited[key]) for key in workloads):
        candidates = list(_cycle_breakers(facts))
    remark = AwaitedPods(
        "AwaitedPods",
        "",
        f"Get the pods of {names} running first",
        reason=reason,
        workloads=workloads,
        candidates=tuple(candidates),
    )
    # Only a weaker rule breaks a cycle, or does without a workload that is retired.
    may_weaken = not wanting_pods or any(map(_has_pod_affinity, awaited.values()))
    rules_out = facts.symptom.rules_out if may_weaken else facts.symptom.rules_out | _WEAKER_AFFINITY
    yield replace(facts.symptom, names_fault=True, after_hint="", rules_out=rules_out).with_remarks(remark)


def _too_few_companions(facts: PodFacts, affinity: ReasonGroup) -> Remark | None:
    """Return a remark if each replica needs a companion of its own, and their workload has too few replicas."""
    key = affinity.cause.key
    conflict = facts.main.cause
    conflict_key = HOSTNAME if conflict.code == CauseCode.HOST_PORT else conflict.key
    (owner, pods), *others = bound_companions(facts).items()
    companion = facts.ownership.workload(owner)
    workload = facts.ownership.workload(facts.workload)
    if others or key not in (HOSTNAME, conflict_key) or not isinstance(companion, Deployment | StatefulSet):
        return None
    domains = {facts.node_of(pod).metadata.labels.get(key) for pod in pods}
    missing_count = ((replica_count(workload) or 0) if workload else 0) - len(domains)
    if missing_count <= 0 or owner == facts.workload or facts.sibling_nodes.isdisjoint(facts.narrowing.nodes):
        return None
    noun = domain_noun(key)
    preposition = "on" if key == HOSTNAME else "in"
    free_nodes = NamedNodes(only_rejected_by(affinity, facts.reasons))
    count = (replica_count(companion) or 0) + missing_count
    return Remark(
        "TooFewCompanions",
        f"only its pod affinity keeps it off {free_nodes}",
        f"Run pods of {owner.in_words} {preposition} {plural(missing_count, f'more {noun}')}",
        settings=(Setting(object=named(owner), path="/spec/replicas"),),
        candidates=tuple(_more_replicas(facts, companion, count)),
        reason=f"each replica needs its own {noun} with a pod of {owner.in_words}, "
        f"which runs {preposition} only {len(domains)}",
    )


def _more_replicas(facts: PodFacts, workload: Deployment | StatefulSet, count: int) -> Iterator[CandidateStep]:
    """Yield the candidate that scales a companion up, unless its operator decides that or its pods share data."""
    if workload.metadata.controller or (isinstance(workload, Deployment) and is_singleton(workload)):
        return
    step = scale_up_fix(workload, active_bounds(ApiState.of_cache(facts.session.cluster), workload), count)
    patches = (change for change in step.changes if isinstance(change, JsonPatch))
    edits = tuple(
        ObjectPatch(Reference(*reference_key(patch.reference)), tuple(patch.operations)) for patch in patches
    )
    yield CandidateStep(FixKind.SETTING, step.text, edits, consequence=step.effect)


def bound_companions(facts: PodFacts) -> dict[WorkloadKey, list[PodRecord]]:
    """Return the pods on nodes that satisfy the pod's required affinity, by workload."""
    groups = facts.bound_pods if facts.pod.pod_class.terms.required else ()
    matches = (group for group in groups if _affinity_matches(facts, group[0].namespace, group[0].pod.labels))
    return pods_by_owner((pod for group in matches for pod in group), facts.session.cluster)


def has_pending_companion(facts: PodFacts) -> bool:
    """Return whether a pending pod of another workload would satisfy the pod's required affinity."""
    if not facts.pod.pod_class.terms.required:
        return False
    _, pending_matches = _matching_pods(facts)
    return bool(pending_matches.keys() - {facts.workload})


def _first_replica(key: WorkloadKey) -> CandidateStep:
    """Return the candidate that starts a workload which is scaled to zero."""
    return patch_candidate(
        FixKind.SETTING,
        f"Scale {key.in_words} to 1 replica",
        named(key),
        add_op(1, "spec", "replicas"),
        consequence="If it is retired, remove the pod affinity to it instead.",
    )


def _waits_for(facts: PodFacts, key: WorkloadKey, spec: PodSpec) -> bool:
    """Return whether the pods of workload `key`, which have `spec`, in turn need to run next to the pending pod."""
    rules = spec.affinity.pod_affinity if spec.affinity else None
    return any(
        facts.pod.namespace in (term.namespaces or [key.namespace])
        and lenient_selector(term.label_selector).matches(facts.pod.pod.labels)
        for term in (rules.required if rules else ())
    )


def _cycle_breakers(facts: PodFacts) -> Iterator[CandidateStep]:
    """Yield the candidates that let the pending pod start first. The other side's rule still brings both together."""
    consequence = "It can then start first, and the other pods still follow it."
    for step in preferred_affinity(facts.pod.pod.source) if facts.pod.pod.source else ():
        yield replace(step, risk=Risk.TRADE_OFF, consequence=consequence)


def _affinity_matches(facts: PodFacts, namespace: str, labels: Mapping[str, str]) -> bool:
    """Return whether a pod with this namespace and these labels satisfies the pending pod's required affinity.

    kube-scheduler counts only the pods that match all terms.
    """
    namespace_object = facts.session.cluster.objects.find(Namespace, namespace)
    namespace_labels = namespace_object.metadata.labels if namespace_object else {}
    return all(term.matches(namespace, namespace_labels, labels) for term in facts.pod.pod_class.terms.required)


def _matching_pods(facts: PodFacts) -> tuple[bool, dict[WorkloadKey, PodSpec]]:
    """Return whether the affinity matches a bound pod, and the spec of a matching pending pod for each workload."""
    cluster = facts.session.cluster
    is_match_by_class: dict[int, bool] = {}
    has_bound_match = False
    pending_matches = {}
    for record in cluster.pods.records:
        class_index = record.pod_class.index  # The pods of one class are equivalent, so one check is enough.
        if class_index not in is_match_by_class:
            is_match_by_class[class_index] = _affinity_matches(facts, record.namespace, record.pod.labels)
        if not is_match_by_class[class_index]:
            continue
        if cluster.pods.node[record.id] >= 0:
            has_bound_match = True
        elif not record.pod.node_name:
            pending_matches[root_owner(record.pod, cluster.objects)] = record.pod.spec
    return has_bound_match, pending_matches


def _matching_templates(facts: PodFacts) -> dict[WorkloadKey, PodSpec]:
    """Return the pod spec of each workload whose template the affinity matches, even if the workload has no pods.

    Workloads that a later step of the same release will create count too.
    """
    not_yet_applied = (
        obj
        for step in facts.later_steps
        for obj in step.objects
        if isinstance(obj, Deployment | StatefulSet | DaemonSet)
    )
    return {
        key_of(workload): workload.spec.template.spec
        for workload in (*lasting_workloads(facts.session.cluster.objects), *not_yet_applied)
        if _affinity_matches(facts, workload.namespace, workload.spec.template.metadata.labels)
    }


def _has_pod_affinity(spec: PodSpec) -> bool:
    return bool(spec.affinity and spec.affinity.pod_affinity and spec.affinity.pod_affinity.required)
