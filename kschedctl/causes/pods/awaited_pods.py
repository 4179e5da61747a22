"""Required pod affinity that is correct, but selects the pods of a workload that lacks them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from msgspec.structs import replace

from kschedctl.causes.base import BlockCause, Remark
from kschedctl.causes.facts import PodFacts
from kschedctl.causes.naming import titles
from kschedctl.causes.reasons import only_rejected_by
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.objects.apps import DaemonSet, Deployment, StatefulSet
from kschedctl.objects.core import Namespace
from kschedctl.objects.pod import PodSpec
from kschedctl.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.scheduler.cache.object_store import ObjectStore
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.workload import is_scaled_to_zero, key_of

_ONE_PER_DOMAIN: Final = (CauseCode.POD_ANTI_AFFINITY, CauseCode.EXISTING_POD_ANTI_AFFINITY, CauseCode.HOST_PORT)
_WEAKER_AFFINITY: Final = frozenset({FixKind.AFFINITY_DROP, FixKind.AFFINITY_RELAX})


class AwaitedPods(Remark, frozen=True, kw_only=True):
    """The `workloads` whose missing pods would satisfy the pod's affinity."""

    workloads: tuple[WorkloadKey, ...]


def lasting_workloads(objects: ObjectStore) -> Iterator[Deployment | StatefulSet | DaemonSet]:
    """Yield the workloads that keep their pods running."""
    yield from objects.all(Deployment).values()
    yield from objects.all(StatefulSet).values()
    yield from objects.all(DaemonSet).values()


def with_awaited_pods(cause: BlockCause, facts: PodFacts) -> BlockCause:
    """Name the workloads that an affinity waits for. Weakening it would only hide their fault."""
    affinity = next((reason for reason in facts.reasons if reason.cause.code == CauseCode.POD_AFFINITY), None)
    if affinity is None or cause.is_decisive:
        return cause
    bound, pending = _matching_pods(facts)
    if bound:
        # With one replica beside each matching pod, the last one waits for the last of those.
        is_paired = facts.main.cause.code in _ONE_PER_DOMAIN and only_rejected_by(affinity, facts.reasons)
        awaited = pending if is_paired else {}
    else:
        awaited = pending | _matching_templates(facts) if facts.main.cause.code == CauseCode.POD_AFFINITY else {}
    awaited.pop(facts.workload, None)
    if not awaited:
        return cause
    running = [key for key in awaited if not is_scaled_to_zero(facts.ownership.workload(key))]
    keys = tuple(running or awaited)
    names = titles(keys)
    reason = f"its pod affinity waits for the missing pods of {names}"
    remark = AwaitedPods(
        "AwaitedPods",
        "",
        f"Get the pods of {names} running first",
        reason=reason,
        covers_symptom=not bound,
        workloads=keys,
    )
    # Only a weaker rule breaks a cycle, or does without a workload that is retired.
    may_weaken = not running or any(map(_has_pod_affinity, awaited.values()))
    rules_out = cause.rules_out if may_weaken else cause.rules_out | _WEAKER_AFFINITY
    cause = replace(cause, is_decisive=True, after_hint="", rules_out=rules_out)
    return cause.with_remarks(remark)


def _selects(facts: PodFacts, namespace: str, labels: Mapping[str, str]) -> bool:
    """kube-scheduler counts only the pods that match all terms."""
    namespace_object = facts.session.cluster.objects.find(Namespace, namespace)
    namespace_labels = namespace_object.metadata.labels if namespace_object else {}
    return all(term.matches(namespace, namespace_labels, labels) for term in facts.pod.pod_class.terms.required)


def _matching_pods(facts: PodFacts) -> tuple[bool, dict[WorkloadKey, PodSpec]]:
    """Return whether a matching pod is bound, and the workloads of those that never were."""
    cluster = facts.session.cluster
    is_match_by_class: dict[int, bool] = {}
    is_bound = False
    pending = {}
    for record in cluster.pods.records:
        if (index := record.pod_class.index) not in is_match_by_class:
            is_match_by_class[index] = _selects(facts, record.namespace, record.pod.labels)
        if not is_match_by_class[index]:
            continue
        if cluster.pods.node[record.id] >= 0:
            is_bound = True
        elif not record.pod.node_name:
            pending[root_owner(record.pod, cluster.objects)] = record.pod.spec
    return is_bound, pending


def _matching_templates(facts: PodFacts) -> dict[WorkloadKey, PodSpec]:
    later = (
        obj
        for step in facts.later_steps
        for obj in step.objects
        if isinstance(obj, Deployment | StatefulSet | DaemonSet)
    )
    return {
        key_of(workload): workload.spec.template.spec
        for workload in (*lasting_workloads(facts.session.cluster.objects), *later)
        if _selects(facts, workload.namespace, workload.spec.template.metadata.labels)
    }


def _has_pod_affinity(spec: PodSpec) -> bool:
    return bool(spec.affinity and spec.affinity.pod_affinity and spec.affinity.pod_affinity.required)
