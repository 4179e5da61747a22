"""Checks for objects that new pods name, but that do not exist."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from difflib import get_close_matches
from typing import Final, NamedTuple

from kschedctl.findings.finding import CheckResult, Finding, Weight
from kschedctl.findings.missing_references import PRUNED, Suppliers, template_references
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import AppliedObjects, AppliedWorkloads, CreatedPods, SettledCluster
from kschedctl.objects.apps import CronJob, Job
from kschedctl.objects.core import PriorityClass, RuntimeClass
from kschedctl.objects.kinds import is_upstream_group, object_key
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod import Pod
from kschedctl.objects.references import AUTOMATIC_NAMES, required_references, stored_form
from kschedctl.objects.report_object import Setting
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.simulation.stages import Stage
from kschedctl.workloads import WORKLOAD_TYPES, Ownership, Workload, WorkloadKey, workload_key
from kschedctl.workloads.manifest_set import ManifestSet
from kschedctl.workloads.workload import pod_template, user_facing_key

SERVICE_ACCOUNT_MISSING = register(
    "service-account-missing",
    Stage.CREATE,
    Weight.BLOCKER,
    "A new pod's ServiceAccount is in neither the cluster nor the release. Uncertain if the input does not list "
    "the namespace's ServiceAccounts and no pod uses it.",
    "{} was not found",
    "Correct serviceAccountName, or create that ServiceAccount before the pods",
)
CONFIG_MISSING = register(
    "config-missing",
    Stage.START,
    Weight.BLOCKER,
    "A ConfigMap or Secret that a new pod requires is in neither the cluster nor the release. A note if the input "
    "does not list that kind and no running pod uses it. Secrets are never listed.",
    "{} was not found",
    "Correct the name, or create it before the pods. If a controller creates it, accept this finding",
)
RUNTIME_CLASS_MISSING = register(
    "runtime-class-missing",
    Stage.CREATE,
    Weight.BLOCKER,
    "A new or replacement pod names a RuntimeClass that is not among those of the cluster.",
    "{} does not exist",
    "Correct runtimeClassName, or create that RuntimeClass before the pods",
)
PRIORITY_CLASS_MISSING = register(
    "priority-class-missing",
    Stage.CREATE,
    Weight.BLOCKER,
    "A new or replacement pod names a PriorityClass that is not among those of the cluster.",
    "{} does not exist",
    "Correct priorityClassName, or create that PriorityClass before the release",
)
PVC_MISSING = register(
    "pvc-missing",
    Stage.SCHEDULE,
    Weight.BLOCKER,
    "The release prunes a PVC that a remaining workload uses. Its running pods stay, but cannot be replaced.",
    "{} would be deleted",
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


@runs_on(AppliedWorkloads)
def references_of_manifests(applied: AppliedWorkloads) -> Iterator[Finding]:
    """Check the pod templates of a release."""
    manifests, missing = applied.manifests, list[_Missing]()
    for obj in applied.workloads:
        spec = (obj if isinstance(obj, Pod) else pod_template(obj)).spec
        if not isinstance(spec, ManifestPodSpec):
            continue
        key, active = user_facing_key(obj), applied.with_new_pods
        has_new_pods = active is None or key in active or workload_key(obj) in active
        for reference, path in required_references(spec.written).items():
            if spec.dry_run and reference.startswith("ServiceAccount/"):
                continue  # the API server has accepted this pod
            if problem := manifests.cached(Suppliers).problem(obj.namespace, reference, obj):
                if has_new_pods or problem[1] == PRUNED:
                    missing.append(_Missing(key, reference, path, *problem))
                elif problem[0] is Weight.BLOCKER:  # for the next pod that is replaced
                    missing.append(_Missing(key, reference, path, Weight.UNKNOWN, problem[1]))
    return _findings(missing, manifests.release)


@runs_on(CreatedPods)
def references_of_live_workloads(created: CreatedPods) -> Iterator[Finding]:
    """Check the new pods of workloads that are not in the release, such as replacements."""
    if created.release is None:
        return iter(())
    manifests, missing = AppliedObjects(created.cluster, created.release), list[_Missing]()
    applied = set(map(workload_key, created.release.objects))
    for pod in created.cached(new_pods):
        owners = (ownership := created.cached(ownership_of)).owner_chain(pod)
        if isinstance(pod.spec, ManifestPodSpec) or not applied.isdisjoint(owners):
            continue
        account = f"ServiceAccount/{pod.spec.service_account_name or 'default'}"
        config_maps = (each for each in template_references(pod, ownership) if each.startswith("ConfigMap/"))
        for reference in sorted({account, *config_maps} - AUTOMATIC_NAMES):
            problem = manifests.cached(Suppliers).problem(pod.namespace, reference, None)
            if problem and problem[0] is not Weight.NOTE:
                path = "/spec/serviceAccountName" if reference == account else ""
                missing.append(_Missing(owners[-1], reference, path, *problem))
    return _findings(missing, manifests.release)


@runs_on(SettledCluster)
def pruned_references(settled: SettledCluster) -> Iterator[Finding]:
    """Check that the workloads which stay can still replace their pods after pruning."""
    release, api_state = settled.release, settled.result.api_state
    if release is None or release.base_objects is None:
        return iter(())
    suppliers = Suppliers(AppliedObjects(settled.cluster, release))
    pruned = {(namespace or release.namespace, stored_form(name)): name for namespace, name in suppliers.pruned}
    for obj in settled.result.spec.pruned:
        (namespace, name), kind = object_key(obj), type(obj)
        is_deleted = api_state.original.find(kind, name, namespace) and not api_state.find(kind, name, namespace)
        if is_deleted and isinstance(obj, PersistentVolumeClaim | PriorityClass | RuntimeClass):
            pruned[namespace, f"{obj.kind}/{name}"] = f"{obj.kind}/{name}"
    applied, failing = set(map(workload_key, release.objects)), {pod.workload for pod in settled.result.unscheduled}
    missing = []
    for obj in (obj for obj in (api_state.objects if pruned else ()) if isinstance(obj, WORKLOAD_TYPES)):
        key = workload_key(obj)
        for place, path in _references(obj, with_configuration=key not in applied).items():
            if place not in pruned or key in failing or obj.metadata.controller or isinstance(obj, Job):
                continue
            has_pods = not obj.spec.suspend if isinstance(obj, CronJob) else api_state.descendant_pods(key)
            if has_pods and (key in applied or not _changes_custom_resources(release)):
                problem = suppliers.problem(obj.namespace, pruned[place], None)
                weight = problem[0] if problem and problem[1] == PRUNED else Weight.BLOCKER
                missing.append(_Missing(key, pruned[place], path, weight, PRUNED))
    return _findings(missing, release)


def _references(workload: Workload, *, with_configuration: bool) -> dict[tuple[str, str], str]:
    """Return the namespace and stored name of each object that a workload's pods need, with the pod's field."""
    template, namespace = pod_template(workload), workload.namespace
    references = {
        ("", f"PriorityClass/{template.spec.priority_class_name}"): "/spec/priorityClassName",
        ("", f"RuntimeClass/{template.spec.runtime_class_name}"): "/spec/runtimeClassName",
    }
    for index, volume in enumerate(template.spec.volumes):
        if claim := volume.persistent_volume_claim:
            references[namespace, f"PersistentVolumeClaim/{claim.claim_name}"] = f"/spec/volumes/{index}"
    if with_configuration:
        references |= {(namespace, name): "" for name in template.kschedctl_references}
        references[namespace, f"ServiceAccount/{template.spec.service_account_name}"] = "/spec/serviceAccountName"
    return references


def _changes_custom_resources(release: ManifestSet) -> bool:
    """Return whether an operator or an unrendered chart may change workloads that the manifests do not have."""
    documents = [each.data for each in release.skipped_objects]
    return any(not is_upstream_group(o.api_version) and o.data not in documents for o in release.base_objects or ())


def new_pods(created: CreatedPods) -> list[Pod]:
    """Return one of each group of equivalent pods that the API server has yet to create."""
    pods = {each.pod_class.index: each.pod for each in created.pods if not each.pod.metadata.creation_timestamp}
    return [pod.source or Pod(metadata=pod.metadata, spec=pod.spec) for pod in pods.values()]


def ownership_of(created: CreatedPods) -> Ownership:
    """Return the workloads that may own the pods."""
    return created.simulator.api_state.ownership if created.simulator else Ownership(created.session.cluster.objects)


def _findings(missing: Iterable[_Missing], release: ManifestSet) -> Iterator[Finding]:
    """Yield a finding for each object and field, but one for all notes."""
    groups: dict[object, list[_Missing]] = {}
    for each in missing:
        groups.setdefault(each.weight is Weight.NOTE or (each.workload.namespace, *each[1:]), []).append(each)
    for group in groups.values():
        workload, reference, path, weight, text = group[0]
        parts = ((each.workload.namespace, *each.reference.split("/", 1)) for each in group)
        keys = dict.fromkeys(
            WorkloadKey(kind, "" if kind.endswith("Class") else namespace, name) for namespace, kind, name in parts
        )
        is_deleted = text == PRUNED and weight is Weight.BLOCKER  # otherwise, a custom resource may replace it
        yield _CHECK_BY_KIND.get(reference.partition("/")[0], CONFIG_MISSING).finding(
            text.replace("{}", format_names(list(map(str, keys)))),
            keys,
            weight=weight,
            place=release.locate_field(workload),
            blocks=dict.fromkeys(each.workload for each in group if weight is Weight.BLOCKER),
            next_step=f"Restore {reference}, or remove it from {workload}" if is_deleted else "",
            settings=[Setting(path=path)] if path and weight is not Weight.NOTE else (),
        )


@runs_on(CreatedPods)
def missing_classes(created: CreatedPods) -> Iterator[Finding]:
    """Report each RuntimeClass and PriorityClass that new pods name, if the input has all of the cluster's."""
    cluster, context = created.cluster, created.session.admission.context
    if RuntimeClass not in cluster.absent and RuntimeClass not in cluster.gaps:
        pods = [*created.cached(new_pods), *created.rejected]  # a replacement is admitted like an existing pod
        names = [(pod.spec.runtime_class_name or "", pod) for pod in pods]
        yield from _missing_classes(created, RUNTIME_CLASS_MISSING, "RuntimeClass", names, context.runtime_classes)
    names = [(pod.spec.priority_class_name, pod) for pod in created.rejected]
    # Every cluster has the system classes, so an input without them is not the whole list.
    if (
        names
        and PriorityClass not in cluster.gaps
        and any(isinstance(obj, PriorityClass) and obj.name.startswith("system-") for obj in cluster.objects)
    ):
        yield from _missing_classes(created, PRIORITY_CLASS_MISSING, "PriorityClass", names, context.priority_classes)


def _missing_classes(
    created: CreatedPods, check: CheckResult, kind: str, names: list[tuple[str, Pod]], known_names: Collection[str]
) -> Iterator[Finding]:
    own_names = sorted(name for name in known_names if not name.startswith("system-"))
    for name in sorted({name for name, _ in names if name and name not in known_names}):
        closest = "".join(f". The closest name is {each}" for each in get_close_matches(name, own_names, 1, 0.5))
        owners = {created.cached(ownership_of).root_owner(pod): None for each, pod in names if each == name}
        yield check.finding(
            f'{kind} "{name}" not found, so the API server rejects the new pods that name it{closest}',
            [WorkloadKey(kind, "", name)],
            blocks=owners if created.simulator or created.is_trial else (),
        )
