"""The API server's validation of a written object, on its own and against the one that it updates."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.pod_updates import changed_digests
from kschedctl.control_plane.admission.rejection import FieldProblem, RuleViolation
from kschedctl.control_plane.admission.update_validation import removal_problems, update_problems
from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.admission.validation.manifests import manifest_problems
from kschedctl.control_plane.admission.validation.value_types import validate_value_types, without_unknown_fields
from kschedctl.control_plane.apiserver.earlier_versions import earlier_versions, exported_object
from kschedctl.control_plane.apiserver.idle_manifests import is_idle
from kschedctl.control_plane.apiserver.plugin import AdmissionPhase, AdmissionPlugin
from kschedctl.control_plane.apiserver.request import AdmissionRequest, Verb
from kschedctl.control_plane.apiserver.state import KnownCluster
from kschedctl.control_plane.workloads import Ownership, WorkloadKey, workload_key
from kschedctl.control_plane.workloads.queued_jobs import UNMANAGED_NAMESPACES, with_kueue_fields
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.control_plane.workloads.replica_sets import is_same_template
from kschedctl.objects.apps import DaemonSet, Deployment, Job, StatefulSet
from kschedctl.objects.containers import ResourceRequirements
from kschedctl.objects.digests.field_digests import (
    APPLIED_LABELS,
    JOB_ANNOTATIONS,
    JOB_POD_SPEC,
    annotations_digest,
    value_count,
)
from kschedctl.objects.digests.template_digest import compute_digest
from kschedctl.objects.kueue import LocalQueue
from kschedctl.objects.manifest_spec import without_manifest
from kschedctl.objects.meta import ObjectMeta, TopLevel
from kschedctl.objects.pod import Pod, PodTemplateSpec
from kschedctl.products.deploy_tools import HOOK_ANNOTATIONS

_QUEUED_KINDS: Final = (Job, Deployment, StatefulSet)
_RECREATION_STEP: Final = (
    "If the change is intended, the object must be deleted and created again, which stops its pods and can delete "
    "its data. To simulate that, use a json-patch with recreate: true"
)


class ObjectValidation(AdmissionPlugin):
    """Follows each kind's Validate and ValidateUpdate, and Kueue's webhooks. What controllers write is valid."""

    name = "ObjectValidation"
    phase = AdmissionPhase.VALIDATION

    def handles(self, request: AdmissionRequest) -> bool:
        """See `AdmissionPlugin.handles`."""
        is_update = request.verb is Verb.UPDATE and not request.subresource
        is_written = request.document is not None or request.partial is not None or is_update
        return is_written and request.verb is not Verb.DELETE and not request.sender

    def validate(self, request: AdmissionRequest) -> Iterator[RuleViolation]:
        """See `AdmissionPlugin.validate`. A dry run does not show what a server-side apply rejects."""
        if request.object is None and _is_hook(request.document):  # it is recreated, if it runs at all
            violations = [] if request.is_answered else list(self._invalid_fields(request))
            yield from () if violations and is_idle(request.document or {}, self.inputs) else violations
            return
        violations = [] if request.is_answered else list(self._invalid_fields(request))
        yield from violations
        if request.method and not any(violation.is_certain for violation in violations):
            from kschedctl.control_plane.apiserver.client_side_apply import (
                is_too_large,
                patch_order_doubts,
                repeated_port_doubts,
                size_doubts,
            )
            from kschedctl.control_plane.apiserver.server_side_apply import apply_violations
            from kschedctl.control_plane.apiserver.variable_clashes import applied_clashes

            yield from apply_violations(request, request.method, self.inputs)
            if request.may_recreate:
                return
            document = request.document or {}
            yield from applied_clashes(document, request.old_object, request.method, self.inputs.release)
            if request.old_object and (merge := self.inputs.release.merges.get(request.key)):
                from kschedctl.control_plane.apiserver.dry_run_merge import dry_run_violations
                from kschedctl.control_plane.apiserver.kept_field_clashes import kept_field_clashes

                if merge.history.dry_run_owners is None:
                    yield from kept_field_clashes(merge)
                else:
                    yield from dry_run_violations(merge, request.old_object, self.inputs.gates)
            if request.method.is_server_side is False:
                yield from patch_order_doubts(document, request.old_object, self.inputs.release)
                is_annotated = not (request.method.replaces or request.method.applier.stores_manifest)
                if is_annotated and request.object is None and is_too_large(document):
                    yield from size_doubts(exported_object(request, document, self.inputs))
                if request.old_object and not request.method.replaces:
                    yield from repeated_port_doubts(document, earlier_versions(request, document, self.inputs))

    def _invalid_fields(self, request: AdmissionRequest) -> Iterator[RuleViolation]:
        obj = request.submitted or request.object
        document = request.document or {}
        if obj is None:
            if problem := next(validate_value_types(document), None):
                yield RuleViolation.of(problem, rule="apply-rejected", hint=None, next_step=problem.hint or "")
            return
        live = None if request.may_recreate else request.old_object
        live = live and self.inputs.cluster.exported.with_digests(live)
        merge = self.inputs.release.merges.get(request.key)
        merge = merge if merge is not None and merge.merged is document else None
        is_result = request.partial is not None or (merge is not None and merge.history.is_exact)
        fallback = _without_update_limits(live) if is_result else live
        if merge is not None and merge.kept:
            from kschedctl.control_plane.apiserver.invalid_merges import merge_violations  # few manifests keep a field

            yield from merge_violations(obj, merge, fallback, self.inputs.gates)
        elif document:
            for problem in manifest_problems(obj, document, fallback, self.inputs.gates):
                yield RuleViolation.of(problem, rule="apply-rejected")
        problems = [] if live is None else list(self._update_problems(live, obj, _as_patched(request, document)))
        if request.partial is not None and not document:
            from kschedctl.control_plane.apiserver.patch_validation import patch_violations

            exported = exported_object(request, request.partial.new, self.inputs)
            yield from patch_violations(obj, request.partial, fallback, exported, self.inputs.gates)
        if request.partial is not None and live is not None:
            problems = problems or list(removal_problems(live, obj, self.inputs.gates))
        for problem in problems:
            if request.partial is not None:
                yield RuleViolation.of(problem, rule="apply-rejected", next_step=_RECREATION_STEP)
            else:
                yield RuleViolation.of(
                    problem, rule="apply-rejected", is_immutable=True, next_step=_forced_recreation_step(request)
                )
        if live is not None and request.partial is None and document and not problems:
            from kschedctl.control_plane.apiserver.removed_fields import removed_immutable_fields

            yield from removed_immutable_fields(live, obj, document, merge, self.inputs.release, self.inputs.gates)
        if _keeps_rolling_update(live, document) and not (merge and merge.history.is_exact):
            yield RuleViolation(
                "spec.updateStrategy.rollingUpdate",
                "only allowed for updateStrategy 'RollingUpdate', and an apply removes it only if the previous "
                "manifest set it",
                "Set rollingUpdate: null",
                rule="apply-rejected",
                is_certain=False,
            )

    def _update_problems(self, live: TopLevel, obj: TopLevel, document: Mapping[str, Any]) -> Iterator[FieldProblem]:
        cluster = self.inputs.cluster
        is_complete = bool(live.metadata.uid) and not cluster.is_old_snapshot  # and so not written by hand
        yield from update_problems(live, obj, self.inputs.gates, is_complete=is_complete, document=document)
        gates = self.inputs.gates
        if isinstance(live, Job) and isinstance(obj, Job) and _changes_job_template(live, obj, document, gates):
            from kschedctl.control_plane.apiserver.template_edits import describe_template_edit

            origin = describe_template_edit(live, obj, document, self.inputs.release.base_document(document))
            yield FieldProblem(
                "spec.template", "Invalid value: field is immutable", "Give the Job a new name", origin=origin
            )
        has_kueue = cluster.store.has_any(LocalQueue) and live.namespace not in UNMANAGED_NAMESPACES
        if has_kueue and isinstance(live, _QUEUED_KINDS) and isinstance(obj, _QUEUED_KINDS):
            from kschedctl.control_plane.kueue.webhooks import webhook_problems

            has_ready_pod = workload_key(live) in cluster.cached(_ready_workloads)
            yield from webhook_problems(live, obj, has_ready_pod=has_ready_pod)


def _as_patched(request: AdmissionRequest, document: Mapping[str, Any]) -> Mapping[str, Any]:
    """A client-side apply identifies a Pod's host alias by its address, so it does not add a copy of one."""
    aliases = Field("", document).at("spec.hostAliases").value
    is_patch = request.method is not None and request.method.is_server_side is False and not request.method.replaces
    if not (is_patch and isinstance(aliases, list)):
        return document
    distinct = [alias for index, alias in enumerate(aliases) if alias not in aliases[:index]]
    return {**document, "spec": {**document["spec"], "hostAliases": distinct}}


def _without_update_limits(live: TopLevel | None) -> TopLevel | None:
    """A limit that the result of a merge or a patch lacks gets its default, and not its live value."""
    if not isinstance(live, DaemonSet) or live.spec.update_strategy is None:
        return live
    strategy = replace(live.spec.update_strategy, rolling_update=None)
    return replace(live, spec=replace(live.spec, update_strategy=strategy))


def _forced_recreation_step(request: AdmissionRequest) -> str:
    """Return how the deploy tool can recreate a Job. For other kinds, that would risk an outage or data each time."""
    applier = request.method.applier if request.method else None
    if not (applier and applier.recreation_annotation and isinstance(request.object, Job)):
        return ""
    return (
        f"Annotate the Job with {applier.recreation_annotation}, so that {applier.name} deletes it and runs it again"
    )


def _is_hook(document: Mapping[str, Any] | None) -> bool:
    return not HOOK_ANNOTATIONS.isdisjoint(Field("", document).at("metadata.annotations").mapping)


def _ready_workloads(cluster: KnownCluster) -> set[WorkloadKey]:
    ownership = Ownership(cluster.objects)
    pods = (obj for obj in cluster.objects if type(obj) is Pod and obj.spec.node_name and is_ready(obj))
    return {key for pod in pods for key in ownership.owner_chain(pod)}


def _keeps_rolling_update(live: TopLevel | None, document: Mapping[str, Any]) -> bool:
    """Return whether a StatefulSet changes to OnDelete without removing the settings of its rolling update."""
    if not (isinstance(live, StatefulSet) and live.spec.update_strategy and live.spec.update_strategy.rolling_update):
        return False
    strategy = Field("", document).at("spec.updateStrategy")
    return strategy["type"].text == "OnDelete" and "rollingUpdate" not in strategy.value


def _changes_job_template(live_job: Job, applied_job: Job, document: Mapping[str, Any], gates: AdmissionGates) -> bool:
    """Return whether a Job's template changes in a way that is forbidden. A suspended Job allows some changes."""
    if live_job.spec.template == applied_job.spec.template:
        return False
    live = live_job.spec.template
    applied = with_kueue_fields(applied_job, live_job).spec.template
    stored = Field("", without_unknown_fields(document)).at("spec.template").mapping
    digest = (live_job.metadata.kschedctl_digests or {}).get(JOB_POD_SPEC)
    if digest and stored and not any(validate_value_types(document)):
        specs = stored.get("spec"), document["spec"]["template"].get("spec")
        if all(compute_digest({"spec": spec}) != digest for spec in specs):
            return True
        # An admission check may have added to the live ones.
        digests = live_job.metadata.kschedctl_digests or {}
        written = {JOB_ANNOTATIONS: annotations_digest(stored)}
        if not live_job.spec.suspend and any(changed_digests(digests, written, is_complete=False)):
            return True
    if live_job.spec.suspend:
        return not is_same_template(_fixed_while_suspended(applied, gates), _fixed_while_suspended(live, gates))
    if stored and not any(validate_value_types(document)) and compute_digest(stored) == live.kschedctl_digest:
        applied = replace(applied, kschedctl_digest=live.kschedctl_digest)  # the server dropped the other fields
    if len(applied.metadata.labels) < value_count((live_job.metadata.kschedctl_digests or {}).get(APPLIED_LABELS, "")):
        return True
    labels = {**live.metadata.labels, **applied.metadata.labels}
    metadata = replace(live.metadata, labels=labels, kschedctl_stored_by=applied.metadata.kschedctl_stored_by)
    return not is_same_template(replace(applied, metadata=metadata), live)


def _fixed_while_suspended(template: PodTemplateSpec, gates: AdmissionGates) -> PodTemplateSpec:
    """Drop the scheduling directives, and the resources, which a feature gate also lets change."""
    spec = without_manifest(template.spec)
    if gates.suspended_job_resources:
        spec = spec.map_containers(lambda item: replace(item, resources=ResourceRequirements()))
    affinity = spec.affinity and replace(spec.affinity, node_affinity=None)
    return PodTemplateSpec(
        metadata=ObjectMeta(kschedctl_stored_by=template.metadata.kschedctl_stored_by),
        spec=replace(spec, node_selector=None, affinity=affinity, tolerations=(), scheduling_gates=()),
    )
