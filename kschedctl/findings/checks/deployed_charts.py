"""Checks for the objects and hooks of a chart that Helm refuses, cannot delete or waits for in vain."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import chain, filterfalse, repeat

from msgspec.structs import replace

from kschedctl.apiserver.object_names import ClusterNames
from kschedctl.errors import Place
from kschedctl.findings.checks.deploy_tools import (
    WAVE_DEADLOCK,
    manifests_of,
    mounts_claim,
    release_controllers,
    release_of,
)
from kschedctl.findings.finding import Finding, Weight, blocker_if
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import SettledCluster
from kschedctl.findings.wording import title_of, titles_of
from kschedctl.objects.apps import Job
from kschedctl.objects.kinds import is_upstream_group, object_key
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.references import HelmOwner, ObjectNames
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.products.deploy_tools import CHART_LABEL, FLUX, HELM, RELEASE_NAME, Option, helm_owner
from kschedctl.simulation.controllers.release import waits_for_consumer
from kschedctl.simulation.pvc_binding import resolve_storage_class
from kschedctl.simulation.stages import Stage
from kschedctl.sources.charts import HelmRun
from kschedctl.sources.content import CHART_PREFIX
from kschedctl.sources.untyped_data import mapping_at
from kschedctl.workloads import WorkloadKey, workload_key
from kschedctl.workloads.manifest_set import ManifestSet, names_of
from kschedctl.workloads.release import Release, is_hook
from kschedctl.workloads.workload import user_facing_key

WAIT_TIMES_OUT = register(
    "helm-wait-times-out",
    Stage.APPLY,
    Weight.UNKNOWN,
    "A chart has a PVC that no pod binds, or an unchanged workload that lacks pods. That fails only with "
    "`helm --wait`.",
    "helm --wait would time out on {}",
    "If you deploy with --wait, remove the PVC from the chart until a pod uses it",
)
HISTORY_UNKNOWN = register(
    "helm-history-unknown",
    Stage.APPLY,
    Weight.UNKNOWN,
    "The verdict depends on what Helm deletes, which hooks it runs or the revision number, for a chart or after a "
    "base revision that fails.",
    "Helm's history decides what happens to {}",
    "Find the deployed revision with helm history, save it with helm get manifest, and pass that file as --base",
)
OBJECT_EXISTS = register(
    "object-exists",
    Stage.APPLY,
    Weight.UNKNOWN,
    "Helm refuses an object that exists, depending on its version and flags: a hook's previous run, or one that it "
    "does not manage.",
    "Helm may refuse {}, which already exists",
    "Add before-hook-creation to its helm.sh/hook-delete-policy",
)


@runs_on(SettledCluster)
def helm_resources(settled: SettledCluster) -> Iterator[Finding]:
    """Report the objects of a chart that Helm does not adopt, or waits for in vain."""
    release = settled.cached(release_of)
    if release.tool is not HELM or release.managers == [FLUX]:
        return
    helm = manifests_of(settled).helm
    keys = {
        workload_key(obj) for obj, place in _located(manifests_of(settled)) if settled.cached(_chart_test)(obj, place)
    }
    resources = [obj for obj in release.resources if workload_key(obj) in keys]
    if not (helm and helm.takes_ownership):
        yield from _foreign_skipped_objects(settled)
        deleted_first = set(map(workload_key, settled.result.api_state.recreated))
        for obj in (obj for obj in resources if workload_key(obj) not in deleted_first):
            yield from _foreign_object(obj, release, helm)
    if settled.result.succeeds and not (helm and helm.waits is False):
        for obj in resources:
            key = WorkloadKey(obj.kind, *object_key(obj))
            if isinstance(obj, PersistentVolumeClaim):
                yield from _unused_claim_findings(settled, obj, key)
            elif isinstance(obj, Job) and obj.spec.suspend and helm and helm.waits_for_jobs:
                yield WAIT_TIMES_OUT.finding(
                    f"helm --wait-for-jobs would time out, because {title_of(key)} is suspended",
                    [key],
                    next_step="Resume the Job, or deploy without --wait-for-jobs",
                )


def _chart_test(settled: SettledCluster) -> Callable[[TopLevel, Place], bool]:
    """Return a test for the manifests that Helm applies. It adds its label itself, so a template needs none."""
    manifests = manifests_of(settled)
    release = settled.cached(release_of)
    labeled = [(obj, place) for obj, place in _located(manifests) if CHART_LABEL in obj.metadata.labels.items()]
    # If labeled objects exist without Helm's annotation, they come from `helm template | kubectl apply`.
    is_install = bool(labeled) and not any(release.live_object(obj) for obj, _ in labeled)
    uses_helm = release.managers == [HELM] or is_install
    uncommented_files = {place.file for _, place in labeled if not place.template and not is_install}

    def is_from_chart(obj: TopLevel, place: Place) -> bool:
        is_rendered = bool(place.template) or place.file in uncommented_files
        is_known = (place.file or "").startswith(CHART_PREFIX)
        return is_known or CHART_LABEL in obj.metadata.labels.items() or (uses_helm and is_rendered)

    return is_from_chart


def _located(manifests: ManifestSet) -> Iterator[tuple[TopLevel, Place]]:
    """Objects that were built in Python have no locations."""
    return zip(manifests.objects, chain(manifests.source_locations, repeat(Place())), strict=False)


def _not_adopted(key: WorkloadKey, evidence: str, helm: HelmRun | None) -> Finding:
    """Only a run of Helm whose flags are known is certain to lack --take-ownership."""
    finding = OBJECT_EXISTS.finding(
        f"{title_of(key)} already exists, and Helm refuses an object that it does not manage",
        [key],
        weight=blocker_if(helm is not None and helm.takes_ownership is False),
        evidence=[evidence],
        next_step="Give it another name in the chart. Or deploy with --take-ownership to overwrite the live one",
    )
    advice = (
        f"Give {title_of(key)} another name in the chart, or use another release name or namespace. "
        "The live one is not part of this release. To take it over, match that field and deploy with --take-ownership"
    )
    return replace(finding, instead_of_update=advice)


def _other_release(key: WorkloadKey, owner: HelmOwner | None, helm: HelmRun | None) -> Iterator[Finding]:
    if helm and owner and not helm.owns(owner):
        name = "/".join(filter(None, (owner.release_namespace, owner.release)))
        evidence = f"It belongs to the release {name}." if name else f"The live object lacks {RELEASE_NAME}."
        yield _not_adopted(key, evidence, helm)


def _cluster_names(settled: SettledCluster) -> ClusterNames:
    return settled.cluster.session.admission_inputs.cluster.cached(ClusterNames)


def _skipped_object_key(record: ObjectNames, manifests: ManifestSet) -> WorkloadKey:
    kind = record.names[0].partition("/")[0]
    return WorkloadKey(kind, record.metadata.namespace or manifests.namespace, record.name)


def _foreign_skipped_objects(settled: SettledCluster) -> Iterator[Finding]:
    """Report the chart's objects that are known only by name, and exist outside of its release."""
    manifests = manifests_of(settled)
    names = _cluster_names(settled)
    for obj in manifests.skipped_objects:
        for record in filterfalse(is_hook, names_of([obj])):
            key = _skipped_object_key(record, manifests)
            if not settled.cached(_chart_test)(record, obj.place):
                continue
            if not names.managed_by_helm.get(key.namespace, {}).get(record.names[0], True):
                yield _not_adopted(key, f"The live object lacks {'='.join(CHART_LABEL)}.", manifests.helm)
            else:
                owner = names.helm_owners.get(key.namespace, {}).get(record.names[0])
                yield from _other_release(key, owner, manifests.helm)


def _foreign_object(obj: TopLevel, release: Release, helm: HelmRun | None) -> Iterator[Finding]:
    """Report a manifest whose live object is not of its release. The pods of a custom resource do not show that."""
    live = release.live_object(obj)
    if live is None or not live.metadata.uid or obj.metadata.controller:
        return
    key = WorkloadKey(obj.kind, *object_key(obj))
    if RELEASE_NAME in live.metadata.annotations:
        yield from _other_release(key, helm_owner(live.metadata.annotations), helm)
    # One with the label may come from `helm template | kubectl apply`, if no other object shows Helm.
    elif release.managers == [HELM] or CHART_LABEL not in live.metadata.labels.items():
        yield _not_adopted(key, f"The live object lacks {RELEASE_NAME}.", helm)


def _unused_claim_findings(
    settled: SettledCluster, claim: PersistentVolumeClaim, key: WorkloadKey
) -> Iterator[Finding]:
    """Report a PVC that Helm waits for, but that no pod causes to be bound."""
    api_state = settled.result.api_state
    api_state.commit_claims()
    helm = manifests_of(settled).helm
    users = [
        api_state.ownership.owner_chain(pod)[-1] for pod in api_state.pods_in(claim.namespace) if _uses(pod, claim)
    ]
    is_late = any(key in controller.unbound_claims for controller in release_controllers(settled))
    if not users and (is_late or waits_for_consumer(api_state, key)):
        timing = " before the post hooks" if is_late else ""
        yield WAIT_TIMES_OUT.finding(
            f"helm --wait would time out, because no pod uses {title_of(key)}{timing}",
            [key],
            weight=blocker_if(bool(helm and helm.waits) and not is_late and not _has_later_user(settled, key)),
            evidence=["With WaitForFirstConsumer, it stays Pending until one does."],
            place=manifests_of(settled).locate_field(key),
        )
    elif users and all(user.kind == "CronJob" for user in users) and _is_unbound_until_used(settled, claim):
        yield WAIT_TIMES_OUT.finding(
            f"helm --wait would time out, because only {titles_of(users[:1])} uses {title_of(key)}",
            [key],
            evidence=["With WaitForFirstConsumer, it stays Pending until the next run."],
            place=manifests_of(settled).locate_field(key),
            next_step="Deploy without --wait, or give the PVC a StorageClass with volumeBindingMode: Immediate",
        )


def _has_later_user(settled: SettledCluster, claim: WorkloadKey) -> bool:
    """Return whether a pod that was not simulated, such as an operator's, may yet use a PVC."""
    return any(not is_upstream_group(obj.api_version) for obj in manifests_of(settled).skipped_objects) or any(
        mounts_claim(obj, claim) for obj in manifests_of(settled).objects
    )


def _is_unbound_until_used(settled: SettledCluster, claim: PersistentVolumeClaim) -> bool:
    """Return whether a PVC waits for a first pod, although a simulated one has bound it."""
    live = settled.cached(release_of).live_object(claim)
    if claim.spec.volume_name or (isinstance(live, PersistentVolumeClaim) and live.spec.volume_name):
        return False
    api_state = settled.result.api_state
    stored = api_state.find(PersistentVolumeClaim, claim.name, claim.namespace) or claim
    storage_class = resolve_storage_class(api_state, stored)
    return storage_class is not None and storage_class.volume_binding_mode == "WaitForFirstConsumer"


@runs_on(SettledCluster)
def helm_hooks(settled: SettledCluster) -> Iterator[Finding]:
    """Report the hooks that Helm cannot create because they exist, and the PVCs among them that it cannot delete."""
    manifests = manifests_of(settled)
    records = list(filter(is_hook, names_of(manifests.skipped_objects)))
    release = (
        Release([*manifests.objects, *records], settled.cluster.objects) if records else settled.cached(release_of)
    )
    hooks = [*release.pre_hooks, *release.post_hooks] if release.tool is HELM else []
    for index, hook in enumerate(hooks):
        key = _skipped_object_key(hook, manifests) if isinstance(hook, ObjectNames) else user_facing_key(hook)
        earlier_hooks = hooks[:index]
        exists = _hook_exists(settled, release, hook, earlier_hooks)
        if exists and not release.deletes_first(hook):
            yield OBJECT_EXISTS.finding(
                f"the hook {title_of(key)} still exists from an earlier run",
                [key],
                evidence=["Helm 3 fails on it, and Helm 4 does not run it again."],
                place=manifests.locate_field(key),
            )
        elif isinstance(hook, PersistentVolumeClaim):
            holders = _live_holders(settled, release, hook, earlier_hooks) if exists else []
            holders += _hooks_outliving(hook, hooks, release)
            if holders:
                users = [obj for obj in (*release.resources, *holders) if mounts_claim(obj, key)]
                yield _undeletable_claim(key, holders[0], manifests, holds_data=any(map(_is_long_running, users)))


def _hook_exists(settled: SettledCluster, release: Release, hook: TopLevel, earlier_hooks: Sequence[TopLevel]) -> bool:
    """Return whether a hook's object exists when Helm reaches the hook."""
    stays_after_run = not release.has_option(hook, Option.DELETE_SUCCEEDED)
    if any(earlier_hook is hook for earlier_hook in earlier_hooks):  # its second phase
        return stays_after_run
    if not isinstance(hook, ObjectNames):
        return release.live_object(hook) is not None
    manifests = manifests_of(settled)
    key = _skipped_object_key(hook, manifests)
    if key.kind == "Secret" and stays_after_run:  # Secrets are never listed
        base_records = [hook] if manifests.base_objects is None else names_of(manifests.base_objects)
        has_run = any(map(release.live_object, manifests.objects))
        return has_run and any(record.names == hook.names for record in base_records)
    return hook.names[0] in _cluster_names(settled).listed(key.namespace)


def _live_holders(
    settled: SettledCluster, release: Release, claim: PersistentVolumeClaim, earlier_hooks: Sequence[TopLevel]
) -> list[TopLevel]:
    """Return the cluster's pods and Jobs that still use a PVC after the earlier hooks."""
    deleted_keys = {workload_key(hook) for hook in earlier_hooks if release.deletes_first(hook)}
    return [obj for obj in settled.cluster.objects if _uses(obj, claim) and _is_holder(obj, deleted_keys)]


def _hooks_outliving(claim: PersistentVolumeClaim, hooks: Sequence[TopLevel], release: Release) -> list[TopLevel]:
    """Return the hooks that use a PVC, and stay when Helm deletes it after a successful run."""
    if not release.has_option(claim, Option.DELETE_SUCCEEDED):
        return []
    return [hook for hook in hooks if _uses(hook, claim) and not release.has_option(hook, Option.DELETE_SUCCEEDED)]


def _is_long_running(user: TopLevel) -> bool:
    """Return whether the user of a PVC is part of the application, and not a run of a hook."""
    owner = user.metadata.controller
    return owner.kind != "Job" if owner else not isinstance(user, Job | Pod)


def _undeletable_claim(key: WorkloadKey, holder: TopLevel, manifests: ManifestSet, *, holds_data: bool) -> Finding:
    # Even a completed pod keeps the PVC's protection finalizer, unless a TTL deletes its Job.
    specs = (mapping_at(document, "spec") for document in manifests.documents_by_id().values())
    next_step = "Give the hooks that use it the delete policy hook-succeeded, and delete their old runs"
    if holds_data:
        next_step = (
            "Limit the PVC's helm.sh/hook annotation to pre-install, so that an upgrade leaves the PVC alone. "
            "Installing again would still delete it"
        )
    return WAVE_DEADLOCK.finding(
        f"Helm deletes the hook {title_of(key)}, but {title_of(workload_key(holder))} still uses it",
        [key],
        weight=blocker_if(not any("ttlSecondsAfterFinished" in spec for spec in specs)),
        place=manifests.locate_field(key),
        next_step=next_step,
    )


def _is_holder(obj: TopLevel, deleted_keys: set[WorkloadKey]) -> bool:
    owner = obj.metadata.controller if isinstance(obj, Pod) else None
    has_run = obj.status.succeeded if isinstance(obj, Job) else isinstance(obj, Pod) and obj.spec.node_name
    key = WorkloadKey(owner.kind, obj.namespace, owner.name) if owner else workload_key(obj)
    return bool(has_run) and key not in deleted_keys


def _uses(obj: TopLevel, claim: TopLevel) -> bool:
    return isinstance(obj, Pod | Job) and mounts_claim(obj, workload_key(claim))
