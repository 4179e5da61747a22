"""Checks for pod groups and their feature gates."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.admission.inferred_gates import infer_gates
from kschedctl.findings.finding import Finding, Weight, blocker_if
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import (
    AppliedObjects,
    ClusterInput,
    CreatedPods,
)
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod import Pod
from kschedctl.objects.pod_groups import CompositePodGroup, PodGroup, Workload
from kschedctl.scheduler.framework.versions import FeatureGates, GroupCycle
from kschedctl.scheduler.framework.versions.served_apis import unserved_api_error
from kschedctl.simulation.stages import Stage
from kschedctl.workloads import workload_key
from kschedctl.workloads.workload import groups_named_by

_GROUPS: Final = "GenericWorkload"
_GANGS: Final = "GangScheduling"
_LISTED: Final = 3

GATE_SHOWN = register(
    "gate-shown",
    Stage.SCHEDULE,
    Weight.NOTE,
    "A feature gate is assumed to be on, because objects use its fields.",
)
GATE_NOT_SEEN = register(
    "gate-not-seen",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A feature gate cannot be detected and is assumed to be off.",
    "a feature gate may be on",
)
API_NOT_SERVED = register(
    "api-not-served",
    Stage.APPLY,
    Weight.BLOCKER,
    "A pod group uses an API version that the cluster does not serve. An unknown if the input has no version.",
    "the API server would reject {}",
    "Move the manifests to an API version that the cluster serves",
)
GROUP_FIELD_DROPPED = register(
    "group-field-dropped",
    Stage.APPLY,
    Weight.UNKNOWN,
    "The API server would drop a pod group field whose feature gate is off.",
    "a pod group field is ignored",
)
POD_GROUP_EMPTY = register("pod-group-empty", Stage.SCHEDULE, Weight.NOTE, "A pod group has no pods.")
GROUPS_UNKNOWN = register(
    "pod-groups-unknown",
    Stage.SCHEDULE,
    Weight.NOTE,
    "A pod group was ignored, because this Kubernetes version lacks its field.",
)
GROUPS_DROPPED = register(
    "pod-groups-dropped",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A pod group was ignored, because its feature gate is off.",
    "a pod group was ignored",
)
GROUPS_NOT_EVALUATED = register(
    "pod-groups-not-evaluated",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "The pods of a group were evaluated one at a time.",
    "a pod group was ignored",
)


@runs_on(ClusterInput)
def inferred_gates(cluster: ClusterInput) -> Iterator[Finding]:
    """Report each feature gate that was inferred from the objects."""
    shown, gates = cluster.inferred_gates, cluster.scheduler.gates
    for name, evidence in shown.items():
        text = (
            f"feature gate {name} is assumed to be enabled: {evidence}, which the API server drops without it"
        )
        yield GATE_SHOWN.finding(text)
    if _GROUPS in shown and _GANGS in gates and not gates[_GANGS]:
        text = (
            f"cannot detect feature gate {_GANGS}; assuming it is disabled, so minCount has no effect "
            f"(--feature-gates {_GANGS}=true)"
        )
        yield GATE_NOT_SEEN.finding(text)


@runs_on(AppliedObjects)
def applied_groups(manifests: AppliedObjects) -> list[Finding]:
    """Report groups in manifests that use an unserved API or a disabled field, or have no pods."""
    released, objects, gates = (
        manifests.release.objects,
        manifests.cluster.objects,
        manifests.cluster.scheduler.gates,
    )
    if not gates.enabled(_GROUPS):
        return []
    findings = []
    for obj in released:
        if not isinstance(obj, PodGroup | CompositePodGroup | Workload):
            continue
        kind = KIND_BY_TYPE[type(obj)].kind
        if problem := unserved_api_error(kind, obj.api_version, gates.version):
            text = f"{kind} {obj.full_name} would be rejected by Kubernetes {gates.version}: {problem}"
            findings.append(
                API_NOT_SERVED.finding(
                    text,
                    [workload_key(obj)],
                    weight=blocker_if(manifests.cluster.has_version),
                    place=manifests.release.locate_field(workload_key(obj)),
                )
            )
    for name, evidence in infer_gates(released).items():
        if name in gates and not gates[name]:
            text = f"{evidence}, which the API server drops: feature gate {name} is off (--feature-gates {name}=true)"
            findings.append(GROUP_FIELD_DROPPED.finding(text))
    groups = {(obj.namespace, obj.name) for obj in released if isinstance(obj, PodGroup)}
    empty = (
        groups - {key for obj in (*released, *objects) for key in groups_named_by(obj)} if groups else groups
    )
    if empty:
        names = format_names(sorted(map("/".join, empty)), _LISTED)
        text = f"pod group {names} has no pods: nothing is scheduled for it"
        findings.append(POD_GROUP_EMPTY.finding(text))
    return findings


@runs_on(CreatedPods)
def ignored_groups(new: CreatedPods) -> Iterator[Finding]:
    """Report pods that were scheduled without their group."""
    pods: list[Pod | AdmittedPod] = [*(record.pod for record in new.pods), *new.rejected]
    if not new.with_groups and (finding := ignored_group(pods, new.cluster.scheduler.gates)):
        yield finding


def ignored_group(pods: Iterable[Pod | AdmittedPod], gates: FeatureGates) -> Finding | None:
    """Return a finding if any of these pods belongs to a group."""
    grouped = [pod for pod in pods if pod.spec.pod_group]
    if not grouped:
        return None
    groups = sorted({f"{pod.namespace}/{pod.spec.pod_group}" for pod in grouped})
    subject = f"pod group {format_names(groups, _LISTED)}"
    if _GROUPS not in gates:
        text = f"{subject} is ignored: Kubernetes {gates.version} does not support pod groups"
        return GROUPS_UNKNOWN.finding(text)
    unknown, known = "schedulingGroup", "workloadRef"
    if gates.version.facts.group_cycle is not GroupCycle.NONE:
        unknown, known = known, unknown
    if all(_field(pod) == unknown for pod in grouped):
        text = f"{subject} is ignored: Kubernetes {gates.version} uses spec.{known}, not spec.{unknown}"
        return GROUPS_UNKNOWN.finding(text)
    if not gates[_GROUPS]:
        switch = ",".join(f"{name}=true" for name in (_GROUPS, _GANGS) if name in gates)
        text = (
            f"{subject} is ignored: it requires feature gate {_GROUPS}, which is off "
            f"by default in {gates.version} (--feature-gates {switch})"
        )
        return GROUPS_DROPPED.finding(text)
    text = (
        f"{subject} was evaluated one pod at a time; kube-scheduler schedules at least minCount pods of a gang "
        "or none"
    )
    return GROUPS_NOT_EVALUATED.finding(text)


def _field(pod: Pod | AdmittedPod) -> str:
    """Return the spec field in which the pod names its group."""
    return "workloadRef" if pod.spec.scheduling_group is None else "schedulingGroup"
