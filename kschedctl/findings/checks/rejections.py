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
from kschedctl.findings.subjects import (
    AppliedObjects,
    AppliedWorkloads,
    CreatedPods,
)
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
    for reason, objects in manifests.cached(_Validation).rejected_objects().items():
        names = [f"{obj.kind} {'/'.join(filter(None, object_key(obj)))}" for obj in objects]
        keys = [WorkloadKey(workload_key(obj).kind, *object_key(obj)) for obj in objects]
        yield APPLY_REJECTED.finding(
            f"the API server would reject {format_names(names)}: {reason}",
            keys,
            place=manifests.release.locate_field(workload_key(objects[0])),
            blocks=[workload_key(obj) for obj in objects if isinstance(obj, WORKLOAD_TYPES)],
        )


@runs_on(AppliedWorkloads)
def missing_namespaces(applied: AppliedWorkloads) -> Iterator[Finding]:
    """Report the namespaces that neither the cluster nor the manifests have."""
    if not applied.workloads:
        return
    manifests, validation = applied.manifests, applied.manifests.cached(_Validation)
    owners = validation.without_ignored_hooks(applied.workloads)
    for name in filter(validation.is_missing, sorted({obj.namespace for obj in owners})):
        keys = [user_facing_key(obj) for obj in owners if obj.namespace == name]
        yield NAMESPACE_MISSING.finding(
            f'namespaces "{name}" not found: create the namespace, or the API server will reject the pod',
            [WorkloadKey("Namespace", "", name)],
            weight=blocker_if(validation.has_all_namespaces),
            place=manifests.release.locate_field(keys[0]),
            blocks=keys,
        )


@runs_on(AppliedWorkloads)
def pod_security(applied: AppliedWorkloads) -> Iterator[Finding]:
    """Report the pods and workloads whose namespace forbids their pods."""
    if not applied.workloads:
        return
    validation, rejected = applied.manifests.cached(_Validation), dict[str, list[WorkloadKey]]()
    for obj in validation.without_ignored_hooks(applied.workloads):
        spec, level = (
            (obj if isinstance(obj, Pod) else pod_template(obj)).spec,
            validation.level(obj.namespace),
        )
        # An operator may add a security context to the template in a custom resource.
        if not level or not isinstance(spec, ManifestPodSpec) or embedded_template_path(obj) is not None:
            continue
        has_pods = isinstance(obj, Pod) or replica_count(obj) != 0
        if has_pods and (violations := security_violations(spec.written, level)):
            reason = f'namespace {obj.namespace} enforces "{level}", which requires {", ".join(violations)}'
            rejected.setdefault(reason, []).append(workload_key(obj))
    for reason, keys in rejected.items():
        blocked = [key for key in keys if applied.with_new_pods is None or key in applied.with_new_pods]
        yield POD_SECURITY.finding(
            f"Pod Security admission would reject new pods of {format_names(list(map(str, keys)))}: {reason}",
            blocked or keys,
            weight=blocker_if(bool(blocked)),
            place=applied.manifests.release.locate_field((blocked or keys)[0]),
            blocks=blocked,
        )


@runs_on(CreatedPods)
def missing_runtime_classes(new: CreatedPods) -> Iterator[Finding]:
    """Report each deleted RuntimeClass that a replacement pod names."""
    if RuntimeClass in new.cluster.absent or RuntimeClass in new.cluster.gaps:
        return
    by_name: dict[str, list[Pod | None]] = {}
    for record in new.pods:
        if (name := record.pod.spec.runtime_class_name) and not record.pod.metadata.creation_timestamp:
            by_name.setdefault(name, []).append(record.pod.source)
    for name, pods in sorted(by_name.items()):
        if new.session.cluster.objects.find(RuntimeClass, name) is None:
            yield RUNTIME_CLASS_MISSING.finding(
                f'RuntimeClass "{name}" not found: recreate it, or the API server will reject replacement pods',
                [WorkloadKey("RuntimeClass", "", name)],
                blocks={new.simulator.api_state.workload_of(pod): None for pod in pods if pod}
                if new.simulator
                else (),
            )


class _Validation:
    """Validates manifests, and the PVCs that are generated for them, against the objects of a cluster."""

    def __init__(self, applied: AppliedObjects) -> None:
        manifests, objects = applied.release.objects, applied.cluster.objects
        generated = applied.candidates.generated_objects if applied.candidates else ()
        self._ignored = ignored = ignored_hooks(manifests, objects)
        self._is_partial = Namespace in applied.cluster.gaps or any(
            header.redacted or any(note.code in PARTIAL_INPUT for note in header.notes)
            for header in applied.cluster.headers
        )
        self._manifests, self._objects = [obj for obj in manifests if id(obj) not in ignored], objects
        claims = [obj for obj in generated if isinstance(obj, PersistentVolumeClaim)]
        self._namespaces = {obj.namespace for obj in (*manifests, *claims)}
        self._live = ObjectStore(obj for obj in objects if type(obj) is not Pod)
        self._applied = self._live.updated([obj for obj in self._manifests if type(obj) is not Pod], [])
        self._manifests += [c for c in claims if not self._applied.find(type(c), c.name, c.namespace)]

    def without_ignored_hooks(self, workloads: Iterable[Pod | Workload]) -> list[Pod | Workload]:
        return [obj for obj in workloads if id(obj) not in self._ignored]

    def rejected_objects(self) -> dict[str, list[TopLevel]]:
        """Return the objects other than pods by the reason to reject them. Call this once: it charges quotas."""
        rejected: dict[str, list[TopLevel]] = {}
        for obj in self._manifests:
            recreated = is_hook(obj) or _ARGO_HOOK in obj.metadata.annotations
            if (
                not (isinstance(obj, Pod) or recreated)
                and embedded_template_path(obj) is None
                and (reason := self._problem(obj))
            ):
                rejected.setdefault(reason, []).append(obj)
        return rejected

    @cached_property
    def has_all_namespaces(self) -> bool:
        """Whether the Namespaces come from a full list with real names. A full list always has the built-in ones."""
        return not self._is_partial and any(self._live.find(Namespace, name) for name in _BUILT_IN_NAMESPACES)

    def _problem(self, obj: TopLevel) -> str:
        old = self._live.all(type(obj)).get(object_key(obj))
        if old is not None and (problem := update_problem(old, obj) or _job_problem(old, obj)):
            return f"{problem}; {'give the Job a new name' if isinstance(obj, Job) else 'restore the live value'}"
        if problem := strategy_problem(old, obj):
            return problem
        if isinstance(obj, PersistentVolumeClaim) and old is None:
            ranges = [r for r in self._applied.all(LimitRange).values() if r.namespace == obj.namespace]
            if problem := pvc_limit_range_problem(obj, ranges):
                return problem
        if obj.namespace in self._quotas:
            quotas, usage = self._quotas[obj.namespace]
            if exceeded := usage.exceeded_quota_message(quotas, [obj]):
                return f"exceeded {exceeded}"
            usage.put(type(obj), obj.name, obj)
        return ""

    @cached_property
    def _quotas(self) -> dict[str, tuple[list[ResourceQuota], ObjectUsage]]:
        """The quotas and their usage in the namespaces of the manifests."""
        quotas: dict[str, list[ResourceQuota]] = {}
        for key, quota in self._applied.all(ResourceQuota).items():
            if quota.namespace in self._namespaces:
                status = self._live.all(ResourceQuota).get(key, ResourceQuota()).status
                quotas.setdefault(quota.namespace, []).append(replace(quota, status=status))
        live: dict[str, list[TopLevel]] = {}
        for obj in self._live if quotas else ():
            live.setdefault(obj.namespace, []).append(obj)
        return {name: (quotas[name], ObjectUsage(live.get(name, ()))) for name in quotas}

    def is_missing(self, name: str) -> bool:
        if (
            not self._live.all(Namespace)
            or name in _BUILT_IN_NAMESPACES
            or self._applied.find(Namespace, name)
        ):
            return False
        return name not in self._namespaces_in_use

    @cached_property
    def _namespaces_in_use(self) -> set[str]:
        return {obj.namespace for obj in self._objects}

    def level(self, name: str) -> str:
        """Return the enforced level. Applying a Namespace keeps the labels that others have set."""
        for store in (self._applied, self._live):
            if (namespace := store.find(Namespace, name)) and ENFORCE_LABEL in namespace.metadata.labels:
                return namespace.metadata.labels[ENFORCE_LABEL]
        return ""


def _job_problem(old: TopLevel, new: TopLevel) -> str:
    """Report a changed Job template. A suspended Job allows some changes."""
    if not isinstance(old, Job) or not isinstance(new, Job) or old.spec.suspend:
        return ""
    template = replace(new.spec.template, metadata=old.spec.template.metadata)
    return "" if is_same_template(template, old.spec.template) else "spec.template is immutable"
