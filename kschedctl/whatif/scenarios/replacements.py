"""Replace one pod of each workload under the rules of a change, and under those of the input.

A rule touches no running pod, so its harm shows only at the next eviction, restart or run.
"""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterator, Sequence
from contextlib import contextmanager
from typing import Final, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.pod_security_standards import ENFORCE_LABEL
from kschedctl.control_plane.admission.quota import QuotaShortage, matches_scopes, missing_required_resources
from kschedctl.control_plane.admission.rejection import AdmissionRejection, RuleViolation
from kschedctl.control_plane.workloads import WORKLOAD_TYPES, Workload, WorkloadKey, replica_count, workload_key
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_static_pod
from kschedctl.control_plane.workloads.generated_claims import ephemeral_claim
from kschedctl.control_plane.workloads.job import idle_reason
from kschedctl.control_plane.workloads.release import is_hook
from kschedctl.control_plane.workloads.replacement_pods import template_node_name
from kschedctl.control_plane.workloads.workload import key_of, pod_template, user_facing_key
from kschedctl.objects.apps import CronJob, DaemonSet, Job
from kschedctl.objects.core import Namespace
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.pod_requests import pod_requests
from kschedctl.products.pod_controllers import is_node_agent
from kschedctl.simulation.controllers.horizontal_autoscaler import replica_bounds_by_workload
from kschedctl.simulation.pods.replacement import rebuild_from_template, replacement_pod
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.stages import BlockCode
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.store import pod_key
from kschedctl.simulation.volumes.pvc_binding import resolve_storage_class
from kschedctl.whatif.evaluation.candidates import template_pod
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec, start_simulator

_POD_SECURITY: Final = "pod-security"
_SECURITY_RANKS: Final = {"baseline": 1, "restricted": 2}


class Refusal(Struct, frozen=True):
    """One reason why a workload gets no replacement pod.

    Attributes:
        code: The id of the admission rule, or a `BlockCode`.
        culprit: The object that holds the rule, or that is missing.
        parts: What is broken of that rule, such as the entries of a quota. Each is a cause of its own.
        text: The details.
        violation: What admission has found, unless a quota or the scheduler refuses the pod.
        shortage: The limit of a quota that the pod exceeds, although the old one is gone.
    """

    code: str
    culprit: WorkloadKey | None
    parts: tuple[str, ...]
    text: str
    violation: RuleViolation | None = None
    shortage: QuotaShortage | None = None

    @property
    def is_certain(self) -> bool:
        """Whether the input proves it."""
        return self.violation is None or self.violation.is_certain

    @property
    def causes(self) -> set[Hashable]:
        """What it has in common with the same problem under other amounts. A proven one includes the doubt."""
        return {(self.code, self.culprit, part, proof) for part in self.parts for proof in (False, self.is_certain)}


class _Replacement(NamedTuple):
    """A new pod, the one whose quota it takes over, and whether it is a copy of that one."""

    pod: Pod
    old: Pod | None
    is_copy: bool = False


class _Answer(NamedTuple):
    """What admission says to a replacement. `admitted` is None if the pod is invalid."""

    replacement: _Replacement
    admitted: AdmittedPod | None
    refusals: Sequence[Refusal]


def new_refusals(result: SimulationResult, namespaces: Collection[str]) -> dict[WorkloadKey, list[Refusal]]:
    """Return why the workloads of some namespaces could not replace a pod, apart from the causes in the input."""
    live = start_simulator(result.base_session, result.session.scheduler.options, SimulationSpec(), pending=False)
    earlier_answers = _answers(live, namespaces)
    refusals = {}
    for key, answers in _answers(result.simulator, namespaces).items():
        earlier = earlier_answers.get(key, [])
        known = {cause for answer in earlier for refusal in answer.refusals for cause in refusal.causes}
        new = [refusal for answer in answers for refusal in answer.refusals if not refusal.causes <= known]
        new += _unread_security_fields(result.api_state, answers)
        if new := new or list(_new_lack_of_nodes(live, earlier, result.simulator, answers)):
            refusals[key] = new
    return refusals


@contextmanager
def _later_fork(simulator: Simulator) -> Iterator[Simulator]:
    """Yield a fork in which no request races with the policies of the release."""
    session = simulator.session
    inputs = session.admission_inputs
    with simulator.fork() as fork:
        session.admission_inputs = replace(inputs, is_after_release=True)
        try:
            yield fork
        finally:
            session.admission_inputs = inputs


def _answers(simulator: Simulator, namespaces: Collection[str]) -> dict[WorkloadKey, list[_Answer]]:
    with _later_fork(simulator) as fork:
        replacements = list(_replacements(fork.api_state, namespaces))
        fork.informer.sync()
        return group_pairs((key, _answer(fork, replacement)) for key, replacement in replacements)


def _replacements(api_state: ApiState, namespaces: Collection[str]) -> Iterator[tuple[WorkloadKey, _Replacement]]:
    """Yield a pod for each kind that runs, and the next one of each other workload. Create what the latter need."""
    pods = (pod for namespace in namespaces for pod in api_state.pods_in(namespace) if _is_replaced(pod, api_state))
    pods_by_workload = group_pairs((api_state.workload_of(pod), pod) for pod in sorted(pods, key=pod_key))
    for key, own_pods in pods_by_workload.items():
        for old in {(pod.metadata.controller, _demands(pod)): pod for pod in own_pods}.values():
            copied = replacement_pod(old, node=template_node_name(old, api_state.find))
            rebuilt = rebuild_from_template(api_state, api_state.loaded, copied)
            yield key, _Replacement(rebuilt or copied, old, is_copy=rebuilt is None)
    for workload in _workloads_with_later_pods(api_state, namespaces):
        key = user_facing_key(workload)
        if isinstance(workload, CronJob) or key not in pods_by_workload:
            nearby = api_state.nodes if isinstance(workload, DaemonSet) else api_state.replica_sets_of(workload)
            expansion = template_pod(workload, nearby)
            for obj in expansion.others:
                api_state.create(obj)
            for pod in map(api_state.create_generated_claims, expansion.pods[:1]):
                yield key, _Replacement(pod, next(iter(pods_by_workload.get(key, ())), None))


def _is_replaced(pod: Pod, api_state: ApiState) -> bool:
    owner = pod.metadata.controller
    is_active = not (pod.is_terminal or pod.is_terminating or pod_key(pod) in api_state.uncreated_pods)
    return is_active and owner is not None and not (is_static_pod(pod) or is_node_agent(owner))


def _workloads_with_later_pods(api_state: ApiState, namespaces: Collection[str]) -> Iterator[Workload]:
    """Yield the workloads that want pods, now or when an autoscaler or their schedule starts them."""
    bounds_by_workload = replica_bounds_by_workload(api_state)
    for workload in (obj for kind in WORKLOAD_TYPES for obj in api_state.all(kind)):
        if workload.namespace not in namespaces or not isinstance(workload, WORKLOAD_TYPES):
            continue
        if (owner := workload.metadata.controller) and owner.kind in ("Deployment", "CronJob"):
            continue
        if isinstance(workload, Job):
            # The pods of a Job that the release has run are gone, but it has no status.
            has_run = is_hook(workload) or workload is not api_state.loaded.ownership.workload(workload_key(workload))
            wants_pods = not (has_run or idle_reason(workload))
        elif isinstance(workload, CronJob):
            wants_pods = not workload.spec.suspend
        else:
            bounds = bounds_by_workload.get(workload_key(workload))
            wants_pods = replica_count(workload) != 0 or bool(bounds and bounds.is_active(0))
        if wants_pods and not workload.metadata.deletion_timestamp:
            yield workload


def _answer(simulator: Simulator, replacement: _Replacement) -> _Answer:
    session = simulator.session
    response = session.admit(replacement.pod, existing=replacement.is_copy)
    admitted = response.pod if isinstance(response, AdmissionRejection) else response
    accepted = session.admission_inputs.accepted
    violations = (each for each in response.violations if each.rule and each.rule not in accepted)
    refusals = [*map(_refusal_of, violations), *_deleted_storage_classes(simulator.api_state, replacement.pod)]
    with session.cluster.fork():
        if (old := replacement.old) is not None:
            session.quotas.charge(session.admission.admit_existing(old), -1)
            session.quotas.objects.release(old)
        refusals += _quota_refusals(simulator, admitted or session.admission.admit_existing(replacement.pod))
    return _Answer(replacement, admitted, refusals)


def _deleted_storage_classes(api_state: ApiState, pod: Pod) -> Iterator[Refusal]:
    """An ephemeral volume is provisioned again for each pod."""
    templates = ((volume.name, volume.ephemeral) for volume in pod.spec.volumes if volume.ephemeral)
    for claim in (ephemeral_claim(pod, name, source.volume_claim_template) for name, source in templates):
        if (old := resolve_storage_class(api_state.loaded, claim)) and not resolve_storage_class(api_state, claim):
            yield Refusal("storage-class-missing", key_of(old), ("",), "nothing provisions its ephemeral volume")


def _refusal_of(violation: RuleViolation) -> Refusal:
    parts: tuple[str, ...] = (
        violation.breach.setting if violation.breach else violation.expression or violation.path,
    )
    if violation.rule == _POD_SECURITY:  # a lower level is no new cause, although it lists other fields
        parts = ("baseline", violation.required)
    culprit = violation.culprit and WorkloadKey(*violation.culprit)
    return Refusal(violation.rule, culprit, parts, str(violation), violation)


def _unread_security_fields(api_state: ApiState, answers: Sequence[_Answer]) -> Iterator[Refusal]:
    """Doubt a stricter Pod Security level if the input lacks the fields that it checks, as for an operator's pods."""
    pod = answers[0].replacement.pod
    before, after = (
        (store.find(Namespace, pod.namespace) or Namespace()).metadata.labels.get(ENFORCE_LABEL, "")
        for store in (api_state.loaded, api_state)
    )
    is_refused = any(refusal.code == _POD_SECURITY for answer in answers for refusal in answer.refusals)
    if is_refused or _SECURITY_RANKS.get(after, 0) <= _SECURITY_RANKS.get(before, 0):
        return
    templates = map(
        pod_template, filter(None, map(api_state.ownership.workload, api_state.ownership.owner_chain(pod)))
    )
    are_read = [bool(each.kschedctl_security) or isinstance(each.spec, ManifestPodSpec) for each in templates]
    if not (isinstance(pod.spec, ManifestPodSpec) or (are_read and all(are_read))):
        text = f"the input lacks the fields that the level {after} checks"
        culprit = ("Namespace", "", pod.namespace)
        step = "Set the label with kubectl label --dry-run=server, which lists the pods that violate the level"
        yield _refusal_of(
            RuleViolation("", text, rule=_POD_SECURITY, culprit=culprit, is_certain=False, next_step=step)
        )


def _quota_refusals(simulator: Simulator, pod: AdmittedPod) -> Iterator[Refusal]:
    quotas = simulator.session.quotas
    for quota in quotas.quotas_in(pod.namespace):
        if matches_scopes(quota, pod) and (missing := dict(missing_required_resources(quota, pod.spec))):
            parts = tuple(f"unset {name}" for name in missing)
            yield Refusal(BlockCode.QUOTA, workload_key(quota), parts, f"must specify {', '.join(missing)}")
    for quota, shortage in quotas.exceeded_limits([(pod, 1)], counts_objects=False):
        yield _over_quota(workload_key(quota), shortage)
    if (reason := quotas.admit_objects(pod)) is not None and reason.blocker is not None:
        yield from (_over_quota(reason.blocker, shortage) for shortage in reason.shortages)


def _over_quota(quota: WorkloadKey, shortage: QuotaShortage) -> Refusal:
    hard_limit, used, requested = shortage.formatted_amounts
    text = f"{shortage.name} is limited to {hard_limit}, with {used} used and {requested} requested"
    return Refusal(BlockCode.QUOTA, quota, (shortage.name,), text, shortage=shortage)


def _new_lack_of_nodes(
    live: Simulator, earlier: Sequence[_Answer], changed: Simulator, answers: Sequence[_Answer]
) -> Iterator[Refusal]:
    """Schedule a replacement that admission has changed, as by a default request or a RuntimeClass."""
    known = {_demands(answer.admitted) for answer in earlier if answer.admitted}
    for answer in answers if known else ():
        is_changed = answer.admitted is not None and _demands(answer.admitted) not in known
        if is_changed and (cause := _why_unscheduled(changed, answer.replacement)):
            if not any(_why_unscheduled(live, other.replacement) for other in earlier):
                yield Refusal(BlockCode.UNSCHEDULABLE, None, ("",), cause)
            return


def _demands(pod: Pod | AdmittedPod) -> Hashable:
    """Return what admission can set of the things that decide on which node a pod fits."""
    spec = pod.spec
    requests = sorted((name, quantity.nano) for name, quantity in pod_requests(spec).items())
    affinity = None if is_daemon_set_pod(pod) else spec.affinity
    return repr((requests, sorted((spec.node_selector or {}).items()), affinity, spec.tolerations, spec.priority))


def _why_unscheduled(simulator: Simulator, replacement: _Replacement) -> str:
    with _later_fork(simulator) as fork:
        if replacement.old is not None:
            fork.api_state.delete_pod(replacement.old)
        task = fork.api_state.create_pod(replacement.pod, is_admitted=replacement.is_copy)
        fork.settle()
        fork.explain([task])
        return task.cause if task.pending else ""
