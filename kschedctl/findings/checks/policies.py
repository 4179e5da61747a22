"""Checks for what admission policies do to a release and to new pods. They load nothing if no policy is bound."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import islice
from typing import TYPE_CHECKING

from msgspec.structs import replace

from kschedctl.causes.base import named
from kschedctl.findings.checks.mutations import MUTATION_UNKNOWN
from kschedctl.findings.finding import Finding, Weight, blocker_if
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import AppliedObjects, AppliedWorkloads, ClusterInput, CreatedPods
from kschedctl.objects.admission_policies import MutatingAdmissionPolicyBinding, ValidatingAdmissionPolicyBinding
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.report_object import Setting
from kschedctl.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.simulation.stages import Stage
from kschedctl.workloads import WORKLOAD_TYPES, WorkloadKey, replica_count, workload_key

if TYPE_CHECKING:
    from kschedctl.admission.policies import PolicyRefusal
    from kschedctl.errors import Place
    from kschedctl.findings.policy_requests import ReleaseRequests

ADMISSION_POLICY = register(
    "admission-policy",
    Stage.CREATE,
    Weight.BLOCKER,
    "A ValidatingAdmissionPolicy denies a manifest or a workload's new pods. Uncertain if that depends on what the "
    "input lacks, such as the user.",
    "an admission policy denies {}",
    "Change the object to meet the policy, or ask the policy's owner for an exemption",
)
_UNDECIDED = replace(
    ADMISSION_POLICY, summary="an admission policy may deny {}", next_step="Ask the API server with --server-dry-run"
)
_BINDINGS = (ValidatingAdmissionPolicyBinding, MutatingAdmissionPolicyBinding)


def _has_bindings(cluster: ClusterInput, manifests: Iterable[TopLevel]) -> bool:
    store = cluster.session.cluster.objects
    return any(map(store.has_any, _BINDINGS)) or any(isinstance(obj, _BINDINGS) for obj in manifests)


def _requests(manifests: AppliedObjects) -> ReleaseRequests:
    from kschedctl.findings.policy_requests import ReleaseRequests

    return ReleaseRequests(manifests)


def _finding(refusal: PolicyRefusal, key: WorkloadKey, stage: Stage, place: Place | None = None) -> Finding:
    title = f"ValidatingAdmissionPolicy '{refusal.policy}'"
    denial = f"{title} with binding '{refusal.binding}' denied request: {refusal.text}"
    subject = key if stage is Stage.APPLY else f"The {refusal.kind} of {key}"
    return replace(ADMISSION_POLICY if refusal.is_certain else _UNDECIDED, stage=stage).finding(
        f"{subject}: {denial}" if refusal.is_certain else f"{subject}: {title} may deny it, because {refusal.text}",
        [key],
        weight=blocker_if(refusal.is_certain),
        place=place,
        blocks=[key] if refusal.is_certain and key.kind in (each.__name__ for each in (Pod, *WORKLOAD_TYPES)) else (),
        settings=[
            Setting(object=named(WorkloadKey("ValidatingAdmissionPolicy", "", refusal.policy)), path=refusal.path)
        ],
    )


@runs_on(AppliedObjects)
def denied_manifests(manifests: AppliedObjects) -> Iterator[Finding]:
    """Report the manifests other than pods and workloads that a policy denies."""
    if manifests.release.raw_input and _has_bindings(manifests.cluster, manifests.release.objects):
        release = manifests.cached(_requests)
        for key, manifest in release.manifests.items():
            if not isinstance(manifest.typed, (Pod, *WORKLOAD_TYPES)):
                refusals = release.policies.refusals(list(release.of_manifest(key)), release.is_answered(key))
                yield from (_finding(each, key, Stage.APPLY, manifest.source.place) for each in refusals)


@runs_on(AppliedWorkloads)
def denied_workloads(applied: AppliedWorkloads) -> Iterator[Finding]:
    """Report the workloads that a policy denies or changes, or whose ReplicaSets, Jobs, PVCs or pods it does."""
    if not (applied.workloads and _has_bindings(applied.manifests.cluster, applied.manifests.release.objects)):
        return
    release = applied.manifests.cached(_requests)
    for key in filter(release.manifests.__contains__, map(workload_key, applied.workloads)):
        workload, source = release.manifests[key].typed, release.manifests[key].source
        steps = [(Stage.APPLY, list(release.of_manifest(key)), release.is_answered(key))]
        has_new_pods = applied.with_new_pods is None or key in applied.with_new_pods
        if isinstance(workload, WORKLOAD_TYPES) and replica_count(workload) != 0:
            is_answered = release.is_answered(key, of_pods=True)
            steps += [
                (Stage.CREATE, [each], is_answered and each.resource == "pods")
                for each in release.of_controllers(key, workload)
            ]
        findings: dict[str, Finding] = {}
        for stage, requests, is_answered in steps:
            is_sent = stage is Stage.APPLY or has_new_pods
            for refusal in release.policies.refusals(requests, is_answered):
                if is_sent:
                    finding = _finding(refusal, key, stage, source.place)
                elif refusal.is_certain:
                    text = f"a replacement would get this denial: {refusal.text}"
                    finding = _finding(replace(refusal, is_certain=False, text=text), key, stage, source.place)
                else:
                    continue
                if findings.setdefault(refusal.policy, finding).weight is Weight.UNKNOWN and refusal.is_certain:
                    findings[refusal.policy] = finding
            for name in release.policies.scheduling_mutators(requests[0], is_answered) if is_sent else ():
                message = f"{key}: MutatingAdmissionPolicy '{name}' may change how its pods are scheduled"
                findings[f"mutating {name}"] = MUTATION_UNKNOWN.finding(message, [key], place=source.place)
        yield from findings.values()


@runs_on(CreatedPods)
def denied_replacements(created: CreatedPods) -> Iterator[Finding]:
    """Report the new pods of live workloads whose stored fields a policy denies. Other fields are no evidence."""
    if not (created.pods and _has_bindings(created.cluster, ())):
        return
    from kschedctl.admission.bound_policies import BoundPolicies
    from kschedctl.findings.policy_requests import stored_pod_request

    store, applied_keys = created.session.cluster.objects, set(map(workload_key, created.manifests))
    policies = BoundPolicies(list(store), (), ())
    for pod in {record.pod_class.index: record.pod for record in created.pods}.values():
        key, owner = root_owner(pod, store), pod.metadata.controller
        has_manifest = key in applied_keys or isinstance(pod.source and pod.source.spec, ManifestPodSpec)
        if has_manifest or owner is None or pod.metadata.creation_timestamp:
            continue
        for refusal in policies.refusals([stored_pod_request(pod, store)], is_answered=False):
            # A running pod shows what the webhooks make of the template.
            siblings = (
                obj for obj in created.cluster.objects if type(obj) is Pod and obj.metadata.controller == owner
            )
            running = [stored_pod_request(sibling, store) for sibling in islice(siblings, 1)]
            if refusal.is_certain or (
                refusal.is_evident and any(each.is_evident for each in policies.refusals(running, is_answered=False))
            ):
                yield _finding(refusal, key, Stage.CREATE)
