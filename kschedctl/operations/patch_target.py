"""Find the object that defines a pod, so that a suggested fix can patch it."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from kschedctl.advice.fix_commands import PatchTarget, custom_resource_reference, patch_target_for_pod
from kschedctl.advice.fix_context import as_unbound_pod, index_workloads
from kschedctl.advice.fix_step import Reference
from kschedctl.objects.pod import Pod
from kschedctl.operations.pod_selection import PodEvaluationRequest
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.workloads import Ownership


def patch_target_for_request(evaluation_request: PodEvaluationRequest) -> PatchTarget:
    """Return the manifest, workload or cluster pod that defines a pod."""
    workload, source_location = evaluation_request.workload, evaluation_request.source_location
    manifest_file = None if source_location is None or evaluation_request.is_from_cluster else source_location.file
    if workload is None and not isinstance(evaluation_request.pod, PodRecord):
        target_reference = Reference("Pod", evaluation_request.pod.namespace, evaluation_request.pod.name)
        return PatchTarget(target_reference, manifest_file, manifests=evaluation_request.manifest_files)
    base_target = patch_target_for_pod(evaluation_request.pod, index_workloads(evaluation_request.cluster.session))
    if workload is None:
        return base_target
    target_reference = Reference(workload.kind, workload.namespace, workload.name)
    if evaluation_request.embedded_template is not None:
        target_reference = custom_resource_reference(evaluation_request.embedded_template)
    template = next(iter(base_target.templates.values()), None)
    templates_by_target = {} if template is None else {target_reference: template}
    return replace(
        base_target,
        target=target_reference,
        file=manifest_file,
        manifests=evaluation_request.manifest_files,
        templates=templates_by_target,
    )


def patch_target_for_members(evaluation_request: PodEvaluationRequest, gang_members: Sequence[Pod]) -> PatchTarget:
    """Return the objects that define the group members that a fix changes together."""
    base_target = patch_target_for_request(evaluation_request)
    if evaluation_request.workload is not None and evaluation_request.pod.full_name in {
        gang_member.full_name for gang_member in gang_members
    }:
        return base_target
    patch_target = patch_target_for_pods(
        gang_members or [as_unbound_pod(evaluation_request.pod)], index_workloads(evaluation_request.cluster.session)
    )
    return replace(patch_target, file=base_target.file, manifests=base_target.manifests)


def patch_target_for_pods(pods: Sequence[Pod], ownership: Ownership) -> PatchTarget:
    """Return the objects that define some existing pods."""
    first_target, *remaining_targets = (patch_target_for_pod(pod, ownership) for pod in pods)
    other_references = dict.fromkeys(
        patch_target.target for patch_target in remaining_targets if patch_target.target != first_target.target
    )
    templates_by_target = {
        target_reference: template
        for patch_target in (first_target, *remaining_targets)
        for target_reference, template in patch_target.templates.items()
    }
    return replace(first_target, other_targets=tuple(other_references), templates=templates_by_target)
