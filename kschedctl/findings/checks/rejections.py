"""Checks for objects and pods that the API server would reject.

They are blockers and not input errors, so that they can be accepted: a deploy tool can create a namespace or replace
an object, and a cluster can exempt pods from Pod Security admission.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import cached_property
from typing import Final

from msgspec.structs import replace

from kschedctl.admission.limit_range import pvc_limit_range_problem
from kschedctl.admission.object_quota import ObjectUsage
from kschedctl.admission.pod_security_standards import ENFORCE_LABEL, security_violations
from kschedctl.admission.update_validation import strategy_problem, update_problem
from kschedctl.findings.finding import Finding, Weight, blocker_if
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import AppliedObjects, AppliedWorkloads, CreatedPods
from kschedctl.objects.apps import Job
from kschedctl.objects.core import LimitRange, Namespace, ResourceQuota, RuntimeClass
from kschedctl.objects.kinds import object_key
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.scheduler.cache.object_store import ObjectStore
from kschedctl.simulation.stages import Stage
from kschedctl.sources.completeness import PARTIAL_INPUT
from kschedctl.sources.embedded_template import embedded_template_path
from kschedctl.workloads import WORKLOAD_TYPES, Workload, WorkloadKey, replica_count, workload_key
from kschedctl.workloads.helm_hooks import ignored_hooks, is_hook
from kschedctl.workloads.replica_sets import is_same_template
from kschedctl.workloads.workload import pod_template, user_facing_key

APPLY_REJECTED = register(
    "apply-rejected",
    Stage.APPLY,
    Weight.BLOCKER,
    "The API server would reject a manifest, for an immutable field, a quota or a LimitRange.",
    "the API server would reject {}",
    "Correct the manifest. If your deploy tool deletes and recreates the object, accept this finding",
)
NAMESPACE_MISSING = register(
    "namespace-missing",
    Stage.APPLY,
    Weight.BLOCKER,
    "The pod's namespace does not exist. An unknown if the input is redacted or may lack some Namespaces.",
    "{} does not exist",
    "Check the name, or add the Namespace to the manifests. If your deploy tool creates it, accept this finding",
)
POD_SECURITY = register(
    "pod-security",
    Stage.CREATE,
    Weight.BLOCKER,
    "A manifest's pods violate the Pod Security level that their namespace enforces. An unknown if the release "
    "creates none of them.",
    "Pod Security would reject the pods of {}",
    "Change the pod template to meet that level, or use a namespace that allows these pods",
)
RUNTIME_CLASS_MISSING = register(
    "runtime-class-missing",
    Stage.CREATE,
    Weight.BLOCKER,
    "A replacement pod names a RuntimeClass that no longer exists.",
    "{} does not exist",
)

_BUILT_IN_NAMESPACES: Final = frozenset(("default", "kube-system", "kube-public", "kube-node-lease"))
_ARGO_HOOK: Final = "argocd.argoproj.io/hook"


@runs_on(AppliedObjects)
def rejected_objects(manifests: AppliedObjects) -> Iterator[Finding]:
    """Yield a finding for each reason to reject objects other than pods."""
    if not manifests.release.objects:
        return
    for reason, objects in manifests.cached(_ManifestValidator).rejected_objects().items():
        object_titles = [
            f"{api_object.kind} {'/'.join(filter(None, object_key(api_object)))}" for api_object in objects
        ]
        object_keys = [WorkloadKey(workload_key(api_object).kind, *object_key(api_object)) for api_object in objects]
        yield APPLY_REJECTED.finding(
            f"the API server would reject {format_names(object_titles)}: {reason}",
            object_keys,
            place=manifests.release.locate_field(workload_key(objects[0])),
            blocks=[workload_key(api_object) for api_object in objects if isinstance(api_object, WORKLOAD_TYPES)],
        )


@runs_on(AppliedWorkloads)
def missing_namespaces(applied_workloads: AppliedWorkloads) -> Iterator[Finding]:
    """Report the namespaces that neither the cluster nor the manifests have."""
    if not applied_workloads.workloads:
        return
    manifests, validation = (applied_workloads.manifests, applied_workloads.manifests.cached(_ManifestValidator))
    owners = validation.without_ignored_hooks(applied_workloads.workloads)
    for namespace_name in filter(validation.is_missing, sorted({api_object.namespace for api_object in owners})):
        workload_keys = [
            user_facing_key(api_object) for api_object in owners if api_object.namespace == namespace_name
        ]
        yield NAMESPACE_MISSING.finding(
            f'namespaces "{namespace_name}" not found: create the namespace, or the API server will reject the pod',
            [WorkloadKey("Namespace", "", namespace_name)],
            weight=blocker_if(validation.has_all_namespaces),
            place=manifests.release.locate_field(workload_keys[0]),
            blocks=workload_keys,
        )


@runs_on(AppliedWorkloads)
def pod_security(applied_workloads: AppliedWorkloads) -> Iterator[Finding]:
    """Report the pods and workloads whose namespace forbids their pods."""
    if not applied_workloads.workloads:
        return
    validation, workloads_by_reason = (
        applied_workloads.manifests.cached(_ManifestValidator),
        dict[str, list[WorkloadKey]](),
    )
    for api_object in validation.without_ignored_hooks(applied_workloads.workloads):
        spec, enforced_level = (
            (api_object if isinstance(api_object, Pod) else pod_template(api_object)).spec,
            validation.level(api_object.namespace),
        )
        # An operator may add a security context to the template in a custom resource.
        if (
            not enforced_level
            or not isinstance(spec, ManifestPodSpec)
            or embedded_template_path(api_object) is not None
        ):
            continue
        has_pods = isinstance(api_object, Pod) or replica_count(api_object) != 0
        if has_pods and (violations := security_violations(spec.written, enforced_level)):
            reason = (
                f'namespace {api_object.namespace} enforces "{enforced_level}", which requires {", ".join(violations)}'
            )
            workloads_by_reason.setdefault(reason, []).append(workload_key(api_object))
    for reason, workload_keys in workloads_by_reason.items():
        blocked_workloads = [
            rejected_key
            for rejected_key in workload_keys
            if applied_workloads.with_new_pods is None or rejected_key in applied_workloads.with_new_pods
        ]
        yield POD_SECURITY.finding(
            f"Pod Security admission would reject new pods of {format_names(list(map(str, workload_keys)))}: {reason}",
            blocked_workloads or workload_keys,
            weight=blocker_if(bool(blocked_workloads)),
            place=applied_workloads.manifests.release.locate_field((blocked_workloads or workload_keys)[0]),
            blocks=blocked_workloads,
        )


@runs_on(CreatedPods)
def missing_runtime_classes(created: CreatedPods) -> Iterator[Finding]:
    """Report each deleted RuntimeClass that a replacement pod names."""
    if RuntimeClass in created.cluster.absent or RuntimeClass in created.cluster.gaps:
        return
    pods_by_runtime_class: dict[str, list[Pod | None]] = {}
    for pod_record in created.pods:
        if (
            runtime_class_name := pod_record.pod.spec.runtime_class_name
        ) and not pod_record.pod.metadata.creation_timestamp:
            pods_by_runtime_class.setdefault(runtime_class_name, []).append(pod_record.pod.source)
    for runtime_class_name, pods in sorted(pods_by_runtime_class.items()):
        if created.session.cluster.objects.find(RuntimeClass, runtime_class_name) is None:
            yield RUNTIME_CLASS_MISSING.finding(
                (
                    f'RuntimeClass "{runtime_class_name}" not found: recreate it, or '
                    "the API server will reject replacement pods"
                ),
                [WorkloadKey("RuntimeClass", "", runtime_class_name)],
                blocks={created.simulator.api_state.workload_of(pod): None for pod in pods if pod}
                if created.simulator
                else (),
            )


class _ManifestValidator:
    """Validates manifests, and the PVCs that are generated for them, against the objects of a cluster."""

    def __init__(self, applied_objects: AppliedObjects) -> None:
        manifests, objects = applied_objects.release.objects, applied_objects.cluster.objects
        generated_objects = applied_objects.candidates.generated_objects if applied_objects.candidates else ()
        self._ignored_hook_ids = ignored_hook_ids = ignored_hooks(manifests, objects)
        self._is_input_partial = Namespace in applied_objects.cluster.gaps or any(
            header.redacted or any(note.code in PARTIAL_INPUT for note in header.notes)
            for header in applied_objects.cluster.headers
        )
        self._manifests, self._cluster_objects = (
            [api_object for api_object in manifests if id(api_object) not in ignored_hook_ids],
            objects,
        )
        claims = [api_object for api_object in generated_objects if isinstance(api_object, PersistentVolumeClaim)]
        self._manifest_namespaces = {api_object.namespace for api_object in (*manifests, *claims)}
        self._live_store = ObjectStore(api_object for api_object in objects if type(api_object) is not Pod)
        self._applied_store = self._live_store.updated(
            [api_object for api_object in self._manifests if type(api_object) is not Pod], []
        )
        self._manifests += [
            generated_claim
            for generated_claim in claims
            if not self._applied_store.find(type(generated_claim), generated_claim.name, generated_claim.namespace)
        ]

    def without_ignored_hooks(self, workloads: Iterable[Pod | Workload]) -> list[Pod | Workload]:
        return [api_object for api_object in workloads if id(api_object) not in self._ignored_hook_ids]

    def rejected_objects(self) -> dict[str, list[TopLevel]]:
        """Return the objects other than pods by the reason to reject them. Call this once: it charges quotas."""
        objects_by_reason: dict[str, list[TopLevel]] = {}
        for api_object in self._manifests:
            is_recreated_hook = is_hook(api_object) or _ARGO_HOOK in api_object.metadata.annotations
            if (
                not (isinstance(api_object, Pod) or is_recreated_hook)
                and embedded_template_path(api_object) is None
                and (reason := self._rejection_reason(api_object))
            ):
                objects_by_reason.setdefault(reason, []).append(api_object)
        return objects_by_reason

    @cached_property
    def has_all_namespaces(self) -> bool:
        """Whether the Namespaces come from a full list with real names. A full list always has the built-in ones."""
        return not self._is_input_partial and any(
            self._live_store.find(Namespace, namespace_name) for namespace_name in _BUILT_IN_NAMESPACES
        )

    def _rejection_reason(self, api_object: TopLevel) -> str:
        live_object = self._live_store.all(type(api_object)).get(object_key(api_object))
        if live_object is not None and (
            problem := update_problem(live_object, api_object) or _job_update_problem(live_object, api_object)
        ):
            return (
                f"{problem}; {'give the Job a new name' if isinstance(api_object, Job) else 'restore the live value'}"
            )
        if problem := strategy_problem(live_object, api_object):
            return problem
        if isinstance(api_object, PersistentVolumeClaim) and live_object is None:
            limit_ranges = [
                limit_range
                for limit_range in self._applied_store.all(LimitRange).values()
                if limit_range.namespace == api_object.namespace
            ]
            if problem := pvc_limit_range_problem(api_object, limit_ranges):
                return problem
        if api_object.namespace in self._quota_usage_by_namespace:
            quotas, usage = self._quota_usage_by_namespace[api_object.namespace]
            if exceeded_message := usage.exceeded_quota_message(quotas, [api_object]):
                return f"exceeded {exceeded_message}"
            usage.put(type(api_object), api_object.name, api_object)
        return ""

    @cached_property
    def _quota_usage_by_namespace(self) -> dict[str, tuple[list[ResourceQuota], ObjectUsage]]:
        """The quotas and their usage in the namespaces of the manifests."""
        quotas_by_namespace: dict[str, list[ResourceQuota]] = {}
        for quota_key, quota in self._applied_store.all(ResourceQuota).items():
            if quota.namespace in self._manifest_namespaces:
                status = self._live_store.all(ResourceQuota).get(quota_key, ResourceQuota()).status
                quotas_by_namespace.setdefault(quota.namespace, []).append(replace(quota, status=status))
        live_by_namespace: dict[str, list[TopLevel]] = {}
        for api_object in self._live_store if quotas_by_namespace else ():
            live_by_namespace.setdefault(api_object.namespace, []).append(api_object)
        return {
            namespace_name: (
                quotas_by_namespace[namespace_name],
                ObjectUsage(live_by_namespace.get(namespace_name, ())),
            )
            for namespace_name in quotas_by_namespace
        }

    def is_missing(self, namespace_name: str) -> bool:
        if (
            not self._live_store.all(Namespace)
            or namespace_name in _BUILT_IN_NAMESPACES
            or self._applied_store.find(Namespace, namespace_name)
        ):
            return False
        return namespace_name not in self._namespaces_in_use

    @cached_property
    def _namespaces_in_use(self) -> set[str]:
        return {api_object.namespace for api_object in self._cluster_objects}

    def level(self, namespace_name: str) -> str:
        """Return the enforced level. Applying a Namespace keeps the labels that others have set."""
        for store in (self._applied_store, self._live_store):
            if (namespace := store.find(Namespace, namespace_name)) and ENFORCE_LABEL in namespace.metadata.labels:
                return namespace.metadata.labels[ENFORCE_LABEL]
        return ""


def _job_update_problem(live_object: TopLevel, applied_object: TopLevel) -> str:
    """Report a changed Job template. A suspended Job allows some changes."""
    if not isinstance(live_object, Job) or not isinstance(applied_object, Job) or live_object.spec.suspend:
        return ""
    template = replace(applied_object.spec.template, metadata=live_object.spec.template.metadata)
    return "" if is_same_template(template, live_object.spec.template) else "spec.template is immutable"
