"""Caveats about pod groups and their feature gates."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.admission.shown_gates import shown_gates
from kschedctl.framework.versions import FeatureGates, GroupCycle
from kschedctl.framework.versions.served import served_problem
from kschedctl.objects.apps import (
    CronJob,
    DaemonSet,
    Deployment,
    Job,
    ReplicaSet,
    ReplicationController,
    StatefulSet,
)
from kschedctl.objects.groups import CompositePodGroup, PodGroup, Workload
from kschedctl.objects.kinds import BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import names_text
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.reports.model import Caveat

_GROUPS: Final = "GenericWorkload"
_GANGS: Final = "GangScheduling"
_LISTED: Final = 3
_UNKNOWN: Final = "pod-groups-unknown"
_DROPPED: Final = "pod-groups-dropped"
_NOT_EVALUATED: Final = "pod-groups-not-evaluated"
JUDGED_ALONE: Final = frozenset({_UNKNOWN, _DROPPED, _NOT_EVALUATED})
"""Caveat codes that mean a pod was evaluated without its group."""


def shown_gates_caveats(shown: Mapping[str, str], gates: FeatureGates) -> Iterator[Caveat]:
    """Yield a caveat for each feature gate inferred from the objects; `shown` maps gates to their evidence."""
    for name, why in shown.items():
        text = f"feature gate {name} is assumed to be enabled: {why}, which the API server drops without it"
        yield Caveat(code="gate-shown", message=text, may_change_answer=False)
    if _GROUPS in shown and _GANGS in gates and not gates[_GANGS]:
        text = (
            f"cannot detect feature gate {_GANGS}; assuming it is disabled, so minCount has no effect "
            f"(--feature-gates {_GANGS}=true)"
        )
        yield Caveat(code="gate-not-seen", message=text, may_change_answer=True)


def release_groups_caveats(
    released: Sequence[TopLevel], objects: Sequence[TopLevel], gates: FeatureGates
) -> list[Caveat]:
    """Return caveats for groups in manifests that use an unserved API or a disabled field, or have no pods."""
    if not gates.enabled(_GROUPS):
        return []
    caveats = []
    for obj in released:
        if not isinstance(obj, PodGroup | CompositePodGroup | Workload):
            continue
        kind = BY_TYPE[type(obj)].kind
        if problem := served_problem(kind, obj.api_version, gates.version):
            text = f"{kind} {obj.full_name} would be rejected by Kubernetes {gates.version}: {problem}"
            caveats.append(Caveat(code="api-not-served", message=text, may_change_answer=True))
    for name, why in shown_gates(released).items():
        if name in gates and not gates[name]:
            text = (
                f"{why}, which the API server drops: feature gate {name} is off (--feature-gates {name}=true)"
            )
            caveats.append(Caveat(code="group-field-dropped", message=text, may_change_answer=True))
    groups = {(obj.namespace, obj.name) for obj in released if isinstance(obj, PodGroup)}
    empty = (
        groups - {key for obj in (*released, *objects) for key in groups_named_by(obj)} if groups else groups
    )
    if empty:
        names = names_text(sorted(map("/".join, empty)), _LISTED)
        text = f"pod group {names} has no pods: nothing is scheduled for it"
        caveats.append(Caveat(code="pod-group-empty", message=text, may_change_answer=False))
    return caveats


def groups_named_by(obj: TopLevel) -> Iterator[tuple[str, str]]:
    """Yield the namespace and name of the group that a pod or a workload's template refers to."""
    match obj:
        case Pod():
            spec: PodSpec | None = obj.spec
        case CronJob():
            spec = obj.spec.job_template.spec.template.spec
        case Deployment() | StatefulSet() | DaemonSet() | ReplicaSet() | ReplicationController() | Job():
            spec = obj.spec.template.spec if obj.spec.template is not None else None
        case _:
            spec = None
    if spec is not None and spec.scheduling_group is not None:
        yield obj.namespace, spec.scheduling_group.pod_group_name


def pod_groups_caveat(pods: Iterable[Pod | AdmittedPod], gates: FeatureGates) -> Caveat | None:
    """Return a caveat if any of these pods belongs to a group that the result ignores."""
    grouped = [pod for pod in pods if pod.spec.pod_group]
    if not grouped:
        return None
    groups = sorted({f"{pod.namespace}/{pod.spec.pod_group}" for pod in grouped})
    who = f"pod group {names_text(groups, _LISTED)}"
    if _GROUPS not in gates:
        text = f"{who} is ignored: Kubernetes {gates.version} does not support pod groups"
        return Caveat(code=_UNKNOWN, message=text, may_change_answer=False)
    unknown, known = "schedulingGroup", "workloadRef"
    if gates.version.facts.group_cycle is not GroupCycle.NONE:
        unknown, known = known, unknown
    if all(_field(pod) == unknown for pod in grouped):
        text = f"{who} is ignored: Kubernetes {gates.version} uses spec.{known}, not spec.{unknown}"
        return Caveat(code=_UNKNOWN, message=text, may_change_answer=False)
    if not gates[_GROUPS]:
        switch = ",".join(f"{name}=true" for name in (_GROUPS, _GANGS) if name in gates)
        text = (
            f"{who} is ignored: it requires feature gate {_GROUPS}, which is off "
            f"by default in {gates.version} (--feature-gates {switch})"
        )
        return Caveat(code=_DROPPED, message=text, may_change_answer=True)
    text = (
        f"{who} was evaluated one pod at a time; kube-scheduler schedules at least minCount pods of a gang "
        "or none"
    )
    return Caveat(code=_NOT_EVALUATED, message=text, may_change_answer=True)


def _field(pod: Pod | AdmittedPod) -> str:
    """Return the spec field in which the pod names its group."""
    return "workloadRef" if pod.spec.scheduling_group is None else "schedulingGroup"
