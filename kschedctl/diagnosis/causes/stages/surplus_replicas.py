"""Find the surplus pods of a StatefulSet that hold the quota which its missing replicas need.

The controller deletes surplus pods only after it has created the missing replicas, so neither ever happens.
"""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.quota import STORED_PODS, total_usage
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.stateful_set import (
    creates_in_order,
    desired_ordinals,
    pod_ordinal,
    replicas_among,
)
from kschedctl.diagnosis.causes.base import Remark
from kschedctl.diagnosis.causes.naming import kubectl_command
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Risk
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.pod import Pod
from kschedctl.objects.quantity import ZERO, Quantity, parse_quantity
from kschedctl.objects.reporting.report_object import NamedObject, Setting
from kschedctl.objects.text.phrases import format_names
from kschedctl.simulation.pods.tracked_pod import quota_blocked_pods
from kschedctl.simulation.recorded.records import loaded_records
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.changes import Delete
from kschedctl.whatif.simulate import SimulationResult


def surplus_remark(
    key: WorkloadKey, refused: Sequence[tuple[AdmittedPod, int]], store: Store, session: Session
) -> Remark | None:
    """Blame the fewest surplus pods without which the quotas admit the `refused` ones, each with its count."""
    stateful_set = store.ownership.workload(key)
    if not isinstance(stateful_set, StatefulSet):
        return None
    facts = session.scheduler.configuration.version.facts
    if facts.stateful_set_deletes_surplus_first and not creates_in_order(stateful_set):
        return None
    if not (pods := _pods_to_delete(_surplus_pods(stateful_set, key, store), refused, session)):
        return None
    names = [pod.name for pod in pods]
    title = f"surplus {'pods' if len(names) > 1 else 'pod'} {format_names(names)}"
    loaded = loaded_records(session.autoscaling.loaded).store.ownership.workload(key)
    was_surplus = not replicas_among(loaded, pods)
    instruction = f"Delete the {title}" + ("" if was_surplus else " after the change")
    step = CandidateStep(
        FixKind.SETTING,
        instruction,
        explicit_changes=tuple(Delete(Reference("Pod", pod.namespace, pod.name).path) for pod in pods),
        risk=Risk.SAFE,
        consequence=f"The StatefulSet does not recreate {'them' if len(names) > 1 else 'it'}.",
    )
    return Remark(
        "SurplusReplicas",
        f"its {title} {'hold' if len(names) > 1 else 'holds'} that quota, but the controller deletes surplus pods "
        "only after it has created the missing ones",
        instruction,
        settings=tuple(
            Setting(object=NamedObject(kind="Pod", namespace=key.namespace, name=name), path="") for name in names
        ),
        candidates=(step,),
        commands=(kubectl_command("delete", "pod", *names, namespace=key.namespace),),
    )


def surplus_remark_in(result: SimulationResult, key: WorkloadKey) -> Remark | None:
    """Like `surplus_remark`, for the pods of a workload that a simulation could not create."""
    if key.kind != "StatefulSet":
        return None
    refused = quota_blocked_pods([pod for pod in result.unscheduled if pod.workload == key])
    return surplus_remark(key, refused, result.api_state, result.session)


def _surplus_pods(stateful_set: StatefulSet, key: WorkloadKey, store: Store) -> list[Pod]:
    """Return them in the controller's own order of deletion."""
    ordinals = desired_ordinals(stateful_set)
    pods = (pod for pod in store.descendant_pods(key, finished=True) if not pod.is_terminating)
    surplus_pods = [pod for pod in pods if pod_ordinal(pod.name) not in ordinals]
    return sorted(surplus_pods, key=lambda pod: pod_ordinal(pod.name), reverse=True)


def _pods_to_delete(surplus: Sequence[Pod], refused: Sequence[tuple[AdmittedPod, int]], session: Session) -> list[Pod]:
    """Return the first `surplus` pods that free enough of every exceeded limit, or none if all are too few."""
    exceeded = session.quotas.exceeded_limits(refused) if surplus else []
    excesses = [limit.used + limit.requested - limit.hard for _, limit in exceeded]
    pods = []
    for pod in surplus:
        held = [_usage(pod, quota, limit.name, session) for quota, limit in exceeded]
        if any(excess > ZERO and amount > ZERO for excess, amount in zip(excesses, held, strict=True)):
            pods.append(pod)
            excesses = [excess - amount for excess, amount in zip(excesses, held, strict=True)]
    return pods if all(excess <= ZERO for excess in excesses) else []


def _usage(pod: Pod, quota: ResourceQuota, entry: str, session: Session) -> Quantity:
    if pod.is_terminal:
        return parse_quantity("1") if entry == STORED_PODS else ZERO
    return total_usage(quota, [session.admission.admit_existing(pod)])[entry]
