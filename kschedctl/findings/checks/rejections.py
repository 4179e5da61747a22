"""Checks for objects and pods that the API server would reject.

They are blockers and not input errors, so that they can be accepted: a deploy tool can create a namespace or replace
an object, and a cluster can exempt pods from Pod Security admission.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from shlex import quote
from typing import Final

from msgspec.structs import replace

from kschedctl.admission.dry_run import DryRunOutcome, DryRunResults
from kschedctl.admission.limit_range import pvc_limit_range_problem
from kschedctl.admission.object_quota import ObjectUsage
from kschedctl.admission.pod_security_standards import ENFORCE_LABEL, VERSION_LABEL, security_violations
from kschedctl.admission.refused_fields import field_tokens, recorded_settings
from kschedctl.admission.rejection import AdmissionRejection, FieldProblem
from kschedctl.admission.update_validation import expansion_problem
from kschedctl.admission.validation.field import Field
from kschedctl.admission.validation.manifests import manifest_problems
from kschedctl.admission.validation.value_types import validate_value_types
from kschedctl.causes.base import named
from kschedctl.findings.finding import Finding, Weight, blocker_if
from kschedctl.findings.live_updates import LiveUpdates
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import AppliedObjects, AppliedWorkloads, CreatedPods
from kschedctl.objects.apps import Job, StatefulSet
from kschedctl.objects.core import LimitRange, Namespace, ResourceQuota
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.json_patch import pointer
from kschedctl.objects.kinds import object_key
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod import Pod
from kschedctl.objects.report_object import Setting
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim, StorageClass
from kschedctl.products.deploy_tools import HOOK_ANNOTATIONS
from kschedctl.simulation.stages import Stage
from kschedctl.sources.completeness import PARTIAL_INPUT
from kschedctl.sources.embedded_template import embedded_template_path
from kschedctl.workloads import WORKLOAD_TYPES, Workload, WorkloadKey, replica_count, workload_key
from kschedctl.workloads.release import Release, ignored_hooks
from kschedctl.workloads.workload import pod_template, user_facing_key

APPLY_REJECTED = register(
    "apply-rejected",
    Stage.APPLY,
    Weight.BLOCKER,
    "The API server would reject a manifest, for an invalid or immutable field, a quota or a LimitRange.",
    "the API server would reject {}",
    "Correct the manifest",
)
NAMESPACE_MISSING = register(
    "namespace-missing",
    Stage.APPLY,
    Weight.BLOCKER,
    "The pod's namespace does not exist. Uncertain if the input is redacted or may lack some Namespaces.",
    "{} does not exist",
    "Check the name, or add the Namespace to the manifests. If your deploy tool creates it, accept this finding",
)
NAMESPACE_TERMINATING = register(
    "namespace-terminating",
    Stage.APPLY,
    Weight.BLOCKER,
    "The release creates objects or pods in a namespace that is being deleted.",
    "{} is being deleted",
    "Wait until the namespace is gone and create it again, or use another namespace",
)
_HOST_ACCESS_CONTROLS = (
    "hostPath volumes (",
    'volume type "hostPath"',
    "host namespaces (",
    "hostPort (",
    "privileged (",
)
POD_SECURITY = register(
    "pod-security",
    Stage.CREATE,
    Weight.BLOCKER,
    "New pods violate the Pod Security level that their namespace enforces. Uncertain if the release creates "
    "none of them, or if a webhook may change those of a live workload.",
    "Pod Security would reject the pods of {}",
    "Change the pod template to meet that level, or use a namespace that allows these pods",
)
LIMIT_RANGE_REJECTED = register(
    "limit-range-rejected",
    Stage.CREATE,
    Weight.BLOCKER,
    "A LimitRange's bounds or default limits make the API server reject a workload's new pods.",
    "a LimitRange rejects {}",
    "Set explicit requests and limits that the LimitRange allows, with each limit at least its request, or change "
    "that field of the LimitRange",
)

_DELETION_RISKS: Final = (
    (PersistentVolumeClaim | PersistentVolume, "which can delete its data"),
    (StatefulSet, "which stops its pods (unless --cascade=orphan) and can delete PVCs under a retention policy"),
    (WORKLOAD_TYPES, "which stops its pods"),
    (Pod, "which stops it"),
)
_BUILT_IN_NAMESPACES: Final = frozenset(("default", "kube-system", "kube-public", "kube-node-lease"))


@runs_on(AppliedObjects)
def rejected_objects(manifests: AppliedObjects) -> Iterator[Finding]:
    """Yield a finding for each reason to reject objects other than pods."""
    if not manifests.release.objects:
        return
    rejected_objects = manifests.cached(_ManifestValidator).rejected_objects()
    rejections = group_pairs((AdmissionRejection(tuple(problems)), obj) for obj, problems in rejected_objects)
    for rejection, objects in rejections.items():
        titles = [f"{obj.kind} {'/'.join(filter(None, object_key(obj)))}" for obj in objects]
        object_keys = [WorkloadKey(workload_key(obj).kind, *object_key(obj)) for obj in objects]
        path = field_tokens(rejection.errors[0].path)
        message = f"the API server would reject {format_names(titles)}: {rejection}"
        yield APPLY_REJECTED.finding(
            f"{message}. {rejection.hint}" if rejection.hint else message,
            object_keys,
            place=manifests.release.locate_field(workload_key(objects[0]), tuple(path)),
            blocks=[workload_key(obj) for obj in objects if isinstance(obj, (Pod, *WORKLOAD_TYPES))],
            next_step=_recreation_step(objects) if manifests.cached(_ManifestValidator).is_immutable(objects) else "",
            settings=[Setting(object=named(key), path=pointer(*path)) for key in object_keys[:1] if path],
        )


def _recreation_step(objects: Sequence[TopLevel]) -> str:
    references = ("/".join(filter(None, (object_key(obj)[0], obj.kind.lower(), obj.name))) for obj in objects)
    flags = " ".join(f"--delete {quote(reference)}" for reference in references)
    risk = next((f", {text}" for kind, text in _DELETION_RISKS if any(isinstance(obj, kind) for obj in objects)), "")
    return f"If the change is intended, delete the live object first{risk}. To simulate that, add {flags}"


@runs_on(AppliedObjects)
def undecodable_objects(manifests: AppliedObjects) -> Iterator[Finding]:
    """Report the values of the wrong type in the kinds that are not simulated, such as a number in a ConfigMap."""
    release = manifests.release
    for document in release.raw_input.documents if release.raw_input and release.dry_run is None else ():
        metadata = Field("", document.data.get("metadata"))
        if document.object_indexes or HOOK_ANNOTATIONS & metadata["annotations"].mapping.keys():
            continue  # it is validated as an object, or may be a hook that never runs
        if problem := next(validate_value_types(document.data), None):
            key = WorkloadKey(document.data["kind"], metadata["namespace"].text, metadata["name"].text)
            yield APPLY_REJECTED.finding(
                f"the API server would reject {key.kind} {key.name}: {problem}",
                [key],
                place=document.position.place_of_object((*document.path, *field_tokens(problem.path))),
                next_step=problem.hint or "",
            )


@runs_on(AppliedObjects)
def leftover_rolling_updates(manifests: AppliedObjects) -> Iterator[Finding]:
    """Report each StatefulSet that changes to OnDelete. An apply removes only what an earlier manifest set."""
    for applied in manifests.release.objects:
        if isinstance(applied, StatefulSet) and manifests.cached(_ManifestValidator).keeps_rolling_update(applied):
            yield APPLY_REJECTED.finding(
                f"the API server would reject {workload_key(applied)} unless its previous manifest set rollingUpdate: "
                "spec.updateStrategy.rollingUpdate: only allowed for updateStrategy 'RollingUpdate'. "
                "Set rollingUpdate: null",
                [workload_key(applied)],
                weight=Weight.UNKNOWN,
                place=manifests.release.locate_field(workload_key(applied), ("spec", "updateStrategy")),
            )


@runs_on(AppliedObjects)
def terminating_namespaces(manifests: AppliedObjects) -> Iterator[Finding]:
    """Follow the NamespaceLifecycle admission plugin. What it lets a release update is deleted soon after."""
    if not manifests.release.objects:
        return
    for name, objects in manifests.cached(_ManifestValidator).in_terminating_namespaces().items():
        yield NAMESPACE_TERMINATING.finding(
            f"unable to create new content in namespace {name} because it is being terminated",
            [WorkloadKey("Namespace", "", name)],
            place=manifests.release.locate_field(workload_key(objects[0])),
            blocks=[user_facing_key(obj) for obj in objects if isinstance(obj, (Pod, *WORKLOAD_TYPES))],
        )


@runs_on(AppliedWorkloads)
def missing_namespaces(applied_workloads: AppliedWorkloads) -> Iterator[Finding]:
    """Report the namespaces that neither the cluster nor the manifests have."""
    if not applied_workloads.workloads:
        return
    manifests = applied_workloads.manifests
    validation = manifests.cached(_ManifestValidator)
    owners = [
        obj
        for obj in validation.without_ignored_hooks(applied_workloads.workloads)
        if validation.dry_run.outcome(obj) is not DryRunOutcome.NO_NAMESPACE  # that has its own finding
    ]
    for namespace_name in filter(validation.is_missing, sorted({obj.namespace for obj in owners})):
        workload_keys = [user_facing_key(obj) for obj in owners if obj.namespace == namespace_name]
        yield NAMESPACE_MISSING.finding(
            f'namespaces "{namespace_name}" not found: create the namespace, or the API server will reject the pod',
            [WorkloadKey("Namespace", "", namespace_name)],
            weight=blocker_if(validation.has_all_namespaces),
            place=manifests.release.locate_field(workload_keys[0]),
            blocks=workload_keys,
        )


def host_access_step(violations: str, namespace: str) -> str:
    """Return the step for the API server's Pod Security message, if it names access that no other field can give."""
    if not any(control in violations for control in _HOST_ACCESS_CONTROLS):
        return ""
    return (
        f"If the pods need this host access, ask the owner of namespace {namespace} to set "
        f"{ENFORCE_LABEL}=privileged, which allows privileged pods in the whole namespace. If not, remove it"
    )


@runs_on(AppliedWorkloads)
def pod_security(applied_workloads: AppliedWorkloads) -> Iterator[Finding]:
    """Report the pods and workloads whose namespace forbids their pods."""
    if not applied_workloads.workloads:
        return
    validation = applied_workloads.manifests.cached(_ManifestValidator)
    workloads_by_reason, settings_by_reason = dict[str, list[WorkloadKey]](), dict[str, tuple[Setting, ...]]()
    for api_object in validation.without_ignored_hooks(applied_workloads.workloads):
        spec = (api_object if isinstance(api_object, Pod) else pod_template(api_object)).spec
        enforced_level = validation.namespace_label(api_object.namespace, ENFORCE_LABEL)
        # An operator may add a security context to the template in a custom resource.
        if (
            not enforced_level
            or not isinstance(spec, ManifestPodSpec)
            or embedded_template_path(api_object) is not None
            or validation.dry_run.outcome(api_object, of_pods=True).is_decisive
        ):
            continue
        has_pods = isinstance(api_object, Pod) or replica_count(api_object) != 0
        version = validation.namespace_label(api_object.namespace, VERSION_LABEL) or "latest"
        server_version = applied_workloads.manifests.cluster.scheduler.version.minor
        if has_pods and (violations := security_violations(spec.written, enforced_level, server_version, version)):
            reason = f'violates PodSecurity "{enforced_level}:{version}": {", ".join(violations)}'
            workloads_by_reason.setdefault(reason, []).append(workload_key(api_object))
            settings_by_reason[reason] = recorded_settings(reason, api_object.namespace, spec)
    for reason, workload_keys in workloads_by_reason.items():
        with_new_pods = applied_workloads.with_new_pods
        blocked_workloads = [key for key in workload_keys if with_new_pods is None or key in with_new_pods]
        yield POD_SECURITY.finding(
            f"Pod Security admission would reject new pods of {format_names(list(map(str, workload_keys)))}: {reason}",
            blocked_workloads or workload_keys,
            weight=blocker_if(bool(blocked_workloads)),
            place=applied_workloads.manifests.release.locate_field((blocked_workloads or workload_keys)[0]),
            blocks=blocked_workloads,
            next_step=host_access_step(reason, workload_keys[0].namespace),
            settings=settings_by_reason[reason],
        )


@runs_on(CreatedPods)
def limit_range_rejections(created: CreatedPods) -> Iterator[Finding]:
    """Report each workload whose manifest is valid, but whose pods a LimitRange rejects."""
    if created.simulator is None:
        return
    for workload, pod in {created.simulator.api_state.workload_of(pod): pod for pod in created.rejected}.items():
        rejection = created.session.admit(pod)
        if isinstance(rejection, AdmissionRejection) and (error := rejection.limit_range_error):
            yield LIMIT_RANGE_REJECTED.finding(
                f"LimitRange {pod.namespace}/{error.limit_range} rejects the new pods of {workload}",
                [workload],
                blocks=[workload],
                settings=rejection.settings,
            )


class _ManifestValidator:
    """Validates manifests, and the PVCs and Jobs that are generated for them, against the objects of a cluster."""

    def __init__(self, applied_objects: AppliedObjects) -> None:
        manifests, objects = applied_objects.release.objects, applied_objects.cluster.objects
        generated_objects = applied_objects.candidates.generated_objects if applied_objects.candidates else ()
        self._gates = applied_objects.cluster.session.admission.context.gates
        self.dry_run = applied_objects.release.dry_run or DryRunResults()
        self._documents = applied_objects.release.documents_by_id()
        self._release = Release(manifests, objects)
        self._ignored_hook_ids = ignored_hook_ids = ignored_hooks(manifests, objects)
        self._is_input_partial = Namespace in applied_objects.cluster.gaps or any(
            header.redacted or any(note.code in PARTIAL_INPUT for note in header.notes)
            for header in applied_objects.cluster.headers
        )
        self._manifests = [obj for obj in manifests if id(obj) not in ignored_hook_ids]
        self._cluster_objects = objects
        dependents = [obj for obj in generated_objects if isinstance(obj, PersistentVolumeClaim | Job)]
        self._manifest_namespaces = {obj.namespace for obj in (*manifests, *dependents)}
        self._updates = LiveUpdates(applied_objects)
        self._live_store = self._updates.store
        self._applied_store = self._live_store.updated([obj for obj in self._manifests if type(obj) is not Pod], [])
        self._manifests += [
            obj for obj in dependents if not self._applied_store.find(type(obj), obj.name, obj.namespace)
        ]

    def without_ignored_hooks(self, workloads: Iterable[Pod | Workload]) -> list[Pod | Workload]:
        return [api_object for api_object in workloads if id(api_object) not in self._ignored_hook_ids]

    def rejected_objects(self) -> Iterator[tuple[TopLevel, list[FieldProblem]]]:
        """Yield each rejected manifest with its problems. Call this once: it charges quotas."""
        checked_pod_specs = set()
        for api_object in self._manifests:
            outcome = self.dry_run.outcome(api_object)
            if embedded_template_path(api_object) is not None or outcome is DryRunOutcome.REJECTED:
                continue
            document = self._documents.get(id(api_object), {})
            live = self._updated_object(api_object)
            if isinstance(api_object, Pod) and live is None:
                if id(document.get("spec")) in checked_pod_specs:  # the input reader shares equal specs
                    continue
                checked_pod_specs.add(id(document.get("spec")))
            is_recreated = isinstance(api_object, Pod) or self._release.may_recreate(api_object)
            problems: list[FieldProblem] = []
            if not outcome.is_decisive:  # a dry run cannot add up the release's quota usage, but checks the rest
                problems += manifest_problems(api_object, document, live, self._gates) if document else ()
                problems += () if live is None else self._update_problems(live, api_object)
            if not (problems or is_recreated) and (reason := self._limit_reason(api_object, is_new=live is None)):
                problems.append(FieldProblem("", reason))
            if problems:
                yield api_object, problems

    def is_immutable(self, objects: Iterable[TopLevel]) -> bool:
        """Return whether each manifest changes a field that its live object does not let change."""
        pairs = ((self._updated_object(obj), obj) for obj in objects)
        return all(live is not None and any(self._update_problems(live, obj)) for live, obj in pairs)

    def _updated_object(self, applied: TopLevel) -> TopLevel | None:
        live = self._updates.find(applied)
        return None if live is None or self._release.may_recreate(applied) else live

    def keeps_rolling_update(self, applied: StatefulSet) -> bool:
        live = self._live_store.find(StatefulSet, applied.name, applied.namespace)
        strategy = Field("", self._documents.get(id(applied))).at("spec.updateStrategy")
        has_settings = live and live.spec.update_strategy and live.spec.update_strategy.rolling_update
        return bool(has_settings) and strategy["type"].text == "OnDelete" and "rollingUpdate" not in strategy.value

    def in_terminating_namespaces(self) -> dict[str, list[TopLevel]]:
        objects_by_namespace: dict[str, list[TopLevel]] = {}
        names = {ns.name for ns in self._live_store.all(Namespace).values() if ns.metadata.deletion_timestamp}
        for api_object in self._manifests if names else ():
            if (name := object_key(api_object)[0]) in names:
                objects_by_namespace.setdefault(name, []).append(api_object)
        return objects_by_namespace

    @cached_property
    def has_all_namespaces(self) -> bool:
        """Whether the Namespaces come from a full list with real names. A full list always has the built-in ones."""
        return not self._is_input_partial and any(
            self._live_store.find(Namespace, name) for name in _BUILT_IN_NAMESPACES
        )

    def _update_problems(self, live: TopLevel, applied: TopLevel) -> Iterator[FieldProblem]:
        yield from self._updates.problems(live, applied, self._documents.get(id(applied), {}))
        if isinstance(live, PersistentVolumeClaim) and isinstance(applied, PersistentVolumeClaim):
            storage_class = self._applied_store.find(StorageClass, live.spec.storage_class_name or "")
            lacks_field = storage_class is not None and storage_class.allow_volume_expansion is None
            if lacks_field and self._updates.is_old_snapshot:
                storage_class = None  # earlier releases did not store the field
            if problem := expansion_problem(live, applied, storage_class):
                yield problem

    def _limit_reason(self, api_object: TopLevel, *, is_new: bool) -> str:
        """Return why a LimitRange or a quota rejects an object."""
        if isinstance(api_object, PersistentVolumeClaim) and is_new:
            all_ranges = self._applied_store.all(LimitRange).values()
            limit_ranges = [each for each in all_ranges if each.namespace == api_object.namespace]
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
        live_objects = self._live_store if quotas_by_namespace else ()
        live_by_namespace = group_pairs((api_object.namespace, api_object) for api_object in live_objects)
        return {
            name: (quotas, ObjectUsage(live_by_namespace.get(name, ())))
            for name, quotas in quotas_by_namespace.items()
        }

    def is_missing(self, namespace_name: str) -> bool:
        if not self._live_store.all(Namespace) or namespace_name in _BUILT_IN_NAMESPACES:
            return False
        return (
            not self._applied_store.find(Namespace, namespace_name) and namespace_name not in self._namespaces_in_use
        )

    @cached_property
    def _namespaces_in_use(self) -> set[str]:
        return {api_object.namespace for api_object in self._cluster_objects}

    def namespace_label(self, namespace_name: str, key: str) -> str:
        """Return a label of a namespace. Applying a Namespace keeps the labels that others have set."""
        for store in (self._applied_store, self._live_store):
            if (namespace := store.find(Namespace, namespace_name)) and key in namespace.metadata.labels:
                return namespace.metadata.labels[key]
        return ""
