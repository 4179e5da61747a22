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


def patch_target_for_request(request: PodEvaluationRequest) -> PatchTarget:
    """Return the manifest, workload or cluster pod that defines a pod."""
    workload, location = request.workload, request.source_location
    file = None if location is None or request.is_from_cluster else location.file
    if workload is None and not isinstance(request.pod, PodRecord):
        target = Reference("Pod", request.pod.namespace, request.pod.name)
        return PatchTarget(target, file, manifests=request.manifest_files)
    base_target = patch_target_for_pod(request.pod, index_workloads(request.cluster.session))
    if workload is None:
        return base_target
    target = Reference(workload.kind, workload.namespace, workload.name)
    if request.embedded_template is not None:
        target = custom_resource_reference(request.embedded_template)
    template = next(iter(base_target.templates.values()), None)
    templates = {} if template is None else {target: template}
    return replace(
        base_target, target=target, file=file, manifests=request.manifest_files, templates=templates
    )


def patch_target_for_members(request: PodEvaluationRequest, members: Sequence[Pod]) -> PatchTarget:
    """Return the objects that define the group members that a fix changes together."""
    base_target = patch_target_for_request(request)
    if request.workload is not None and request.pod.full_name in {member.full_name for member in members}:
        return base_target
    patch_target = patch_target_for_pods(
        members or [as_unbound_pod(request.pod)], index_workloads(request.cluster.session)
    )
    return replace(patch_target, file=base_target.file, manifests=base_target.manifests)


def patch_target_for_pods(pods: Sequence[Pod], ownership: Ownership) -> PatchTarget:
    """Return the objects that define some existing pods."""
    first, *others = (patch_target_for_pod(pod, ownership) for pod in pods)
    targets = dict.fromkeys(
        patch_target.target for patch_target in others if patch_target.target != first.target
    )
    templates = {
        target: template
        for patch_target in (first, *others)
        for target, template in patch_target.templates.items()
    }
    return replace(first, other_targets=tuple(targets), templates=templates)
