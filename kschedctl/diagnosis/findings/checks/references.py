"""Checks for the objects that pods need in order to start, and for those that a release prunes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.apiserver.object_names import PRUNED, MissingName, Suppliers, find_missing
from kschedctl.control_plane.apiserver.pod_requests import pod_request
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.workloads import WORKLOAD_TYPES, Workload, WorkloadKey, workload_key
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.control_plane.workloads.workload import pod_template, user_facing_key
from kschedctl.diagnosis.findings.checks.admission import (
    PRIORITY_CLASS_MISSING,
    RUNTIME_CLASS_MISSING,
    SERVICE_ACCOUNT_MISSING,
)
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight, blocker_if
from kschedctl.diagnosis.findings.refusal_words import uses_missing
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.requested_pods import requested_pods
from kschedctl.diagnosis.findings.subjects import CreatedPods, SettledCluster
from kschedctl.diagnosis.findings.wording import kubectl_on, titles_of
from kschedctl.objects.apps import CronJob, Job, ReplicaSet
from kschedctl.objects.core import PriorityClass, RuntimeClass
from kschedctl.objects.kinds import is_upstream_group, object_key
from kschedctl.objects.manifest_spec import ManifestPodSpec, PatchedPodSpec
from kschedctl.objects.pod import PodTemplateSpec
from kschedctl.objects.references import required_references, stored_form
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.simulation.stages import Stage
from kschedctl.sources.operators.embedded_template import embedded_template_path

CONFIG_MISSING = register(
    "config-missing",
    Stage.START,
    Weight.BLOCKER,
    "A ConfigMap or Secret that a new pod requires is in neither the cluster nor the release. A note if the input "
    "does not list that kind and no running pod uses it. Snapshots list no Secrets. Also, a required key is not in "
    "the object's manifest, which is uncertain if the cluster may have that key. So is a ClusterTrustBundle or "
    "GMSACredentialSpec that an export lacks.",
    "{} was not found",
    "Correct the name, or create the object before the pods. If a controller creates it, use --allow-caveat "
    "config-missing",
    can_change="yes",
    excuse=Excuse.REFERENCE,
)
PVC_MISSING = register(
    "pvc-missing",
    Stage.SCHEDULE,
    Weight.BLOCKER,
    "The release prunes a PVC that a remaining workload uses. Its running pods stay, but cannot be replaced. "
    "Without Nodes, or with `nodeName`, also any PVC that a new pod needs and its namespace lacks.",
    "{} would be deleted",
    "Restore the PVC in the manifests, or remove its volume from the workload",
    alternative="Remove that volume from the workload",
    excuse=Excuse.SHARED,
)
_CHECK_BY_KIND: Final = {
    "ServiceAccount": SERVICE_ACCOUNT_MISSING,
    "RuntimeClass": RUNTIME_CLASS_MISSING,
    "PriorityClass": PRIORITY_CLASS_MISSING,
    "PersistentVolumeClaim": PVC_MISSING,
}


class _Missing(NamedTuple):
    workload: WorkloadKey
    reference: str
    path: str
    weight: Weight
    text: str
    is_pruned: bool = False
    is_absent: bool = False


@runs_on(CreatedPods)
def missing_configuration(created: CreatedPods) -> Iterator[Finding]:
    """Check the ConfigMaps and Secrets of every new pod."""
    session = created.session
    state = session.admission_control.state
    missing = []
    for pod in created.cached(requested_pods):
        request = pod_request(pod.pod, session.cluster.objects, state.inputs, is_replacement=False)
        for reference, path in required_configuration(request).items():
            if (problem := find_missing(state, request, reference)) is None:
                continue
            if not problem.has_evidence:
                if path and pod.is_needed:
                    missing.append(_Missing(pod.workload, reference, path, Weight.NOTE, problem.text))
            elif pod.is_needed or (problem.is_certain and not problem.is_pruned):
                weight = blocker_if(problem.is_certain and pod.is_needed)
                missing.append(
                    _Missing(pod.workload, reference, path, weight, problem.text, problem.is_pruned, problem.is_absent)
                )
    return _findings(missing, state.inputs.release)


@runs_on(CreatedPods)
def missing_claims(created: CreatedPods) -> Iterator[Finding]:
    """Check the PVCs of every new pod that the scheduler does not: one with `nodeName`, and all without Nodes."""
    cluster = created.cluster
    if PersistentVolumeClaim in (*cluster.gaps, *cluster.absent):
        return
    objects = created.session.cluster.objects
    lacks_nodes = cluster.lacks_nodes(created.session)
    for requested in created.cached(requested_pods):
        pod = requested.pod
        if not (pod.spec.volumes and (lacks_nodes or pod.spec.node_name)):
            continue
        # A pod that was never created may wait for an earlier step of the release, which brings its PVC.
        is_created = any(record.full_name == pod.full_name for record in created.pods)
        if not (is_created and cluster.has_namespace(pod.namespace)):
            continue
        for claim_name in pod.spec.claim_names:
            if objects.find(PersistentVolumeClaim, claim_name, pod.namespace) is None:
                yield replace(PVC_MISSING, summary="a PVC was not found").finding(
                    f"{requested.workload.in_words} uses PVC {claim_name}, which does not exist",
                    [WorkloadKey("PersistentVolumeClaim", pod.namespace, claim_name)],
                    blocks=[requested.workload],
                    next_step=f"Create PVC {claim_name}, or correct claimName",
                )


def required_configuration(request: AdmissionRequest) -> dict[str, str]:
    """Return the ConfigMaps and Secrets that a pod requires, each with its field if a manifest shows that."""
    template = PodTemplateSpec() if request.controller is None else pod_template(request.controller)
    if isinstance(spec := request.pod.spec, ManifestPodSpec):
        references = required_references(spec.written)
    else:  # a snapshot has only digests of the names of Secrets
        references = {name: "" for name in sorted(template.kschedctl_references) if name.startswith("ConfigMap/")}
        references |= required_references(spec.known) if isinstance(spec, PatchedPodSpec) else {}
    return {name: path for name, path in references.items() if not name.startswith("ServiceAccount/")}


@runs_on(SettledCluster)
def pruned_references(settled: SettledCluster) -> Iterator[Finding]:
    """Check that the workloads which stay can still replace their pods after pruning."""
    release = settled.release
    api_state = settled.result.api_state
    if release is None or release.base_objects is None:
        return iter(())
    suppliers = settled.cluster.session.admission_inputs.with_release(release).cached(Suppliers)
    pruned = _pruned_names(settled, release, suppliers)
    if not pruned:
        return iter(())
    applied_keys = set(map(workload_key, release.objects))
    missing = []
    for workload in _workloads_to_check(settled):
        key = workload_key(workload)
        for reference, path in _references(workload).items():
            if reference not in pruned:
                continue
            has_pods = not workload.spec.suspend if isinstance(workload, CronJob) else api_state.descendant_pods(key)
            if (has_pods or embedded_template_path(workload) is not None) and (
                key in applied_keys or not _changes_custom_resources(release)
            ):
                problem = suppliers.problem(workload.namespace, pruned[reference], None)
                weight = blocker_if(problem is None or not problem.is_pruned or problem.is_certain)
                missing.append(
                    _Missing(user_facing_key(workload), pruned[reference], path, weight, PRUNED, is_pruned=True)
                )
    return _findings(missing, release)


def _pruned_names(settled: SettledCluster, release: ManifestSet, suppliers: Suppliers) -> dict[tuple[str, str], str]:
    """Return `KIND/NAME` of each pruned object that pods can refer to, by its namespace and stored name."""
    api_state = settled.result.api_state
    pruned = {(namespace or release.namespace, stored_form(name)): name for namespace, name in suppliers.pruned}
    for obj in settled.result.spec.pruned:
        namespace, name = object_key(obj)
        kind = type(obj)
        is_deleted = api_state.original.find(kind, name, namespace) and not api_state.find(kind, name, namespace)
        if is_deleted and isinstance(obj, PersistentVolumeClaim | PriorityClass | RuntimeClass):
            pruned[namespace, f"{obj.kind}/{name}"] = f"{obj.kind}/{name}"
    return pruned


def _workloads_to_check(settled: SettledCluster) -> Iterator[Workload]:
    """Yield the top-level workloads and those of operators, except Jobs and those with unscheduled pods."""
    failing_keys = {pod.workload for pod in settled.result.unscheduled}
    applied_keys = set(map(user_facing_key, settled.result.spec.manifests))
    for workload in (obj for obj in settled.result.api_state.objects if isinstance(obj, WORKLOAD_TYPES)):
        key = user_facing_key(workload)
        is_part = workload.metadata.controller and (isinstance(workload, ReplicaSet) or key in applied_keys)
        is_derived = embedded_template_path(workload) is not None
        if (is_derived or not is_part) and not (isinstance(workload, Job) or key in failing_keys):
            yield workload


def _references(workload: Workload) -> dict[tuple[str, str], str]:
    """Return the namespace and stored name of each object that a workload's pods need, with the pod's field."""
    template = pod_template(workload)
    namespace = workload.namespace
    references = {
        ("", f"PriorityClass/{template.spec.priority_class_name}"): "/spec/priorityClassName",
        ("", f"RuntimeClass/{template.spec.runtime_class_name}"): "/spec/runtimeClassName",
    }
    for index, volume in enumerate(template.spec.volumes):
        if claim := volume.persistent_volume_claim:
            references[namespace, f"PersistentVolumeClaim/{claim.claim_name}"] = f"/spec/volumes/{index}"
    references |= {(namespace, name): "" for name in template.kschedctl_references}
    references[namespace, f"ServiceAccount/{template.spec.service_account_name}"] = "/spec/serviceAccountName"
    if isinstance(template.spec, ManifestPodSpec):
        written = required_references(template.spec.written)
        references |= {(namespace, stored_form(name)): path for name, path in written.items()}
    return references


def _changes_custom_resources(release: ManifestSet) -> bool:
    """Return whether an operator or an unrendered chart may change workloads that the manifests do not have."""
    documents = [skipped.data for skipped in release.skipped_objects]
    return any(
        not is_upstream_group(obj.api_version) and obj.data not in documents for obj in release.base_objects or ()
    )


def _manifest_path(workload: WorkloadKey, pod_pointer: str) -> tuple[str | int, ...]:
    tokens = [int(token) if token.isdecimal() else token for token in pod_pointer.split("/")[1:]]
    return (*template_path(workload.kind), *tokens) if tokens else ()


def _findings(missing: Iterable[_Missing], release: ManifestSet) -> Iterator[Finding]:
    """Yield a finding for each object and field, but one for all notes."""
    groups: dict[object, list[_Missing]] = {}
    for missing_reference in missing:
        groups.setdefault(
            missing_reference.weight is Weight.NOTE or (missing_reference.workload.namespace, *missing_reference[1:]),
            [],
        ).append(missing_reference)
    for group in groups.values():
        workload, reference, path, weight, text, is_pruned, is_absent = group[0]
        problem = MissingName(text, weight is Weight.BLOCKER, is_pruned=is_pruned)
        parts = (
            (missing_reference.workload.namespace, *missing_reference.reference.split("/", 1))
            for missing_reference in group
        )
        keys = dict.fromkeys(
            WorkloadKey(kind, "" if kind.endswith("Class") else namespace, name) for namespace, kind, name in parts
        )
        kind, _, name = reference.partition("/")
        first_key = next(iter(keys))
        message = text.replace("{}", titles_of(keys))
        step = problem.next_step(first_key, workload)
        commands = []
        if is_absent and weight is Weight.BLOCKER:
            message = uses_missing(list(dict.fromkeys(entry.workload for entry in group)), first_key)
        elif weight is Weight.UNKNOWN and not is_pruned:
            step = f"Check that {kind} {name} exists, or that something creates it before the pods"
            commands = [kubectl_on("get", first_key)]
        if not step and kind not in _CHECK_BY_KIND:
            step = _configuration_step(first_key, workload, is_absent=is_absent)
        yield _CHECK_BY_KIND.get(kind, CONFIG_MISSING).finding(
            message,
            keys,
            weight=weight,
            place=release.locate_field(workload, _manifest_path(workload, path)),
            blocks=dict.fromkeys(
                missing_reference.workload for missing_reference in group if weight is Weight.BLOCKER
            ),
            next_step=step,
            commands=commands,
            settings=[Setting(path=path, value=name)] if path and weight is not Weight.NOTE else (),
        )


def _configuration_step(missing: WorkloadKey, workload: WorkloadKey, *, is_absent: bool) -> str:
    """Advise on a ConfigMap or Secret that `is_absent`, or else does not exist when the pods need it."""
    if not is_absent:
        return f"Let the release create {missing.in_words} before the pods of {workload.full_name}, and keep it"
    return (
        f"Add {missing.in_words} to the manifests, or correct that name in {workload.in_words}. "
        f"If a controller creates it, use --allow-caveat {CONFIG_MISSING.id}"
    )
