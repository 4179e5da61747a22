"""Checks for pod groups and their feature gates."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.inferred_gates import infer_gates
from kschedctl.control_plane.scheduler.framework.versions import FeatureGates, GroupCycle
from kschedctl.control_plane.scheduler.framework.versions.served_apis import unserved_api_error
from kschedctl.control_plane.workloads import workload_key
from kschedctl.control_plane.workloads.workload import groups_named_by
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Prominence, Weight, blocker_if
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import AppliedObjects, ClusterInput, CreatedPods
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.pod import Pod
from kschedctl.objects.pod_groups import CompositePodGroup, PodGroup, Workload
from kschedctl.objects.text.phrases import as_sentence, format_names
from kschedctl.simulation.stages import Stage

_GROUPS: Final = "GenericWorkload"
_GANGS: Final = "GangScheduling"
_LISTED: Final = 3

GATE_SHOWN = register(
    "gate-shown",
    Stage.SCHEDULE,
    Weight.NOTE,
    "A feature gate is assumed to be on, because objects use its fields.",
    prominence=Prominence.BACKGROUND,
)
GATE_NOT_SEEN = register(
    "gate-not-seen",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A feature gate cannot be detected and is assumed to be off.",
    "a feature gate may be on",
    f"If kube-scheduler has that gate on, run this again with --feature-gates {_GANGS}=true",
    excuse=Excuse.SHARED,
)
API_NOT_SERVED = register(
    "api-not-served",
    Stage.APPLY,
    Weight.BLOCKER,
    "A pod group uses an API version that the cluster does not serve. Uncertain if the input has no version.",
    "the API server would reject {}",
    "Change its apiVersion, and adapt its fields to that version",
    excuse=Excuse.SHARED,
)
GROUP_FIELD_DROPPED = register(
    "group-field-dropped",
    Stage.APPLY,
    Weight.UNKNOWN,
    "The API server would drop a pod group field whose feature gate is off.",
    "a pod group field is ignored",
    "If the cluster has that gate on, pass it with --feature-gates",
    excuse=Excuse.SHARED,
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
    "If the cluster has that gate on, pass it with --feature-gates",
    excuse=Excuse.SHARED,
)
GROUPS_NOT_EVALUATED = register(
    "pod-groups-not-evaluated",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "The pods of a group were evaluated one at a time.",
    "a pod group was ignored",
    "Run kschedctl simulate on the same manifests, which schedules the group as a whole",
    excuse=Excuse.SHARED,
)


@runs_on(ClusterInput)
def inferred_gates(cluster: ClusterInput) -> Iterator[Finding]:
    """Report each feature gate that was inferred from the objects."""
    evidence_by_gate = cluster.inferred_gates
    gates = cluster.scheduler.gates
    for gate_name, evidence in evidence_by_gate.items():
        yield GATE_SHOWN.finding(
            f"feature gate {gate_name} is assumed to be enabled: {evidence}, which the API server drops without it"
        )
    if _GROUPS in evidence_by_gate and _GANGS in gates and not gates[_GANGS]:
        yield GATE_NOT_SEEN.finding(
            f"the input does not show whether feature gate {_GANGS} is on",
            evidence=["This result assumes that it is off, so minCount has no effect."],
        )


@runs_on(AppliedObjects)
def applied_groups(manifests: AppliedObjects) -> Iterator[Finding]:
    """Report groups in manifests that use an unserved API or a disabled field, or have no pods."""
    release_objects = manifests.release.objects
    objects = manifests.cluster.objects
    gates = manifests.cluster.scheduler.gates
    if not gates.enabled(_GROUPS):
        return
    for api_object in release_objects:
        if not isinstance(api_object, PodGroup | CompositePodGroup | Workload):
            continue
        kind = KIND_BY_TYPE[type(api_object)].kind
        if api_error := unserved_api_error(kind, api_object.api_version, gates.version):
            yield API_NOT_SERVED.finding(
                f"Kubernetes {gates.version} would reject the apiVersion of {kind} {api_object.full_name}",
                [workload_key(api_object)],
                evidence=[as_sentence(api_error)],
                weight=blocker_if(manifests.cluster.has_version),
                place=manifests.release.locate_field(workload_key(api_object)),
            )
    for gate_name, evidence in infer_gates(release_objects).items():
        if gate_name in gates and not gates[gate_name]:
            yield GROUP_FIELD_DROPPED.finding(
                f"{evidence}, which the API server drops while feature gate {gate_name} is off",
                next_step=f"If the cluster has that gate on, run this again with --feature-gates {gate_name}=true",
            )
    empty_group_keys = {(group.namespace, group.name) for group in release_objects if isinstance(group, PodGroup)}
    for api_object in (*release_objects, *objects) if empty_group_keys else ():
        empty_group_keys.difference_update(groups_named_by(api_object))
    if empty_group_keys:
        group_names_text = format_names(sorted(map("/".join, empty_group_keys)), _LISTED)
        yield POD_GROUP_EMPTY.finding(f"pod group {group_names_text} has no pods, so nothing is scheduled for it")


@runs_on(CreatedPods)
def ignored_groups(created: CreatedPods) -> Iterator[Finding]:
    """Report pods that were scheduled without their group."""
    pods: list[Pod | AdmittedPod] = [*(pod_record.pod for pod_record in created.pods), *created.rejected]
    if not created.with_groups and (finding := ignored_group(pods, created.cluster.scheduler.gates)):
        yield finding


def ignored_group(pods: Iterable[Pod | AdmittedPod], gates: FeatureGates) -> Finding | None:
    """Return a finding if any of these pods belongs to a group."""
    pods_in_groups = [pod for pod in pods if pod.spec.pod_group]
    if not pods_in_groups:
        return None
    pod_group_names = sorted({f"{pod.namespace}/{pod.spec.pod_group}" for pod in pods_in_groups})
    groups_title = f"pod group {format_names(pod_group_names, _LISTED)}"
    if _GROUPS not in gates:
        finding_message = f"{groups_title} is ignored: Kubernetes {gates.version} does not support pod groups"
        return GROUPS_UNKNOWN.finding(finding_message)
    unknown_field = "schedulingGroup"
    known_field = "workloadRef"
    if gates.version.facts.group_cycle is not GroupCycle.NONE:
        unknown_field, known_field = known_field, unknown_field
    if all(_group_field_name(pod) == unknown_field for pod in pods_in_groups):
        return GROUPS_UNKNOWN.finding(
            f"{groups_title} is ignored: Kubernetes {gates.version} uses spec.{known_field}, not spec.{unknown_field}"
        )
    if not gates[_GROUPS]:
        gate_settings = ",".join(f"{gate_name}=true" for gate_name in (_GROUPS, _GANGS) if gate_name in gates)
        return GROUPS_DROPPED.finding(
            f"{groups_title} is ignored, because feature gate {_GROUPS} is off by default in {gates.version}",
            next_step=f"If the cluster has that gate on, run this again with --feature-gates {gate_settings}",
        )
    return GROUPS_NOT_EVALUATED.finding(
        f"{groups_title} was evaluated one pod at a time",
        evidence=["kube-scheduler schedules at least minCount pods of a gang or none."],
    )


def _group_field_name(pod: Pod | AdmittedPod) -> str:
    """Return the spec field in which the pod names its group."""
    return "workloadRef" if pod.spec.scheduling_group is None else "schedulingGroup"
