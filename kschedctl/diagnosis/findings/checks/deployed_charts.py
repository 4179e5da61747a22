"""Checks for the objects of a chart that Helm refuses, or waits for in vain."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterator
from itertools import chain, filterfalse, repeat

from msgspec.structs import replace

from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.apiserver.object_names import ClusterNames
from kschedctl.control_plane.workloads import WorkloadKey, workload_key
from kschedctl.control_plane.workloads.manifest_set import ManifestSet, names_of
from kschedctl.control_plane.workloads.release import Release, is_hook
from kschedctl.diagnosis.findings.checks.deploy_tools import (
    manifests_of,
    mounts_claim,
    release_controllers,
    release_of,
)
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight, blocker_if
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import SettledCluster
from kschedctl.diagnosis.findings.wording import title_of, titles_of
from kschedctl.errors import Place
from kschedctl.objects.apps import Job
from kschedctl.objects.kinds import is_upstream_group, object_key
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.references import HelmOwner, ObjectNames
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.products.deploy_tools import CHART_LABEL, FLUX, HELM, RELEASE_NAME, helm_owner
from kschedctl.simulation.controllers.release import waits_for_consumer
from kschedctl.simulation.stages import Stage
from kschedctl.simulation.volumes.pvc_binding import resolve_storage_class
from kschedctl.sources.files.content import CHART_PREFIX
from kschedctl.sources.manifests.charts import HelmRun
from kschedctl.whatif.motion.deadlines import timing_of

WAIT_TIMES_OUT = register(
    "helm-wait-times-out",
    Stage.APPLY,
    Weight.UNKNOWN,
    "A chart has a PVC that no pod binds, an unchanged workload that lacks pods, or an edited `OnDelete` DaemonSet. "
    "That fails only with `helm --wait`.",
    "helm --wait would time out on {}",
    "If you deploy with --wait, remove the PVC from the chart until a pod uses it",
    excuse=Excuse.STOPS_HELM,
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
    excuse=Excuse.STOPS_HELM,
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
    if not (helm and (helm.takes_ownership or helm.has_passed_dry_run)):
        yield from _foreign_skipped_objects(settled)
        deleted_first = set(map(workload_key, settled.result.api_state.recreated))
        for obj in (obj for obj in resources if workload_key(obj) not in deleted_first):
            yield from _foreign_object(obj, release, manifests_of(settled))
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


@runs_on(SettledCluster)
def outdated_daemon_pods(settled: SettledCluster) -> Iterator[Finding]:
    """Follow `daemonsetConditions` of kstatus, which wants every pod updated, even under `OnDelete`."""
    result = settled.result
    keys = [each.workload for each in result.rollouts if each.kept_reason and each.workload.kind == "DaemonSet"]
    exported = result.session.admission_inputs.cluster.exported
    helm_waits = timing_of(manifests_of(settled), result.api_state.loaded, exported).helm_waits if keys else {}
    for key in keys:
        if (wait := helm_waits.get(key)) is None or wait.is_legacy:
            continue
        tool = wait.resource.in_words if wait.resource else "helm --wait"
        waiter = "Flux" if wait.checks_again else "Helm 4"
        setting = "waitStrategy: {name: legacy}" if wait.resource else "--wait=legacy"
        step = f"Deploy with {setting}, or delete the old pods while Helm waits"
        yield WAIT_TIMES_OUT.finding(
            f"{tool} would time out, because {title_of(key)} keeps its old pods",
            [key],
            evidence=[f"{waiter} waits until all pods of a DaemonSet are updated, and OnDelete updates none."],
            place=manifests_of(settled).locate_field(key),
            next_step="Delete the old pods, or leave it out of the health checks" if wait.checks_again else step,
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


def _without_owner(key: WorkloadKey, evidence: str, manifests: ManifestSet) -> Iterator[Finding]:
    """Report an object that names no release. An upgrade checks only those that its last revision lacks."""
    helm = manifests.helm
    finding = _not_adopted(key, evidence, helm)
    if helm is None or helm.action == "install":
        yield finding
    elif manifests.base_documents:  # they stand for that revision
        yield from () if _is_in_base(key, manifests) else (finding,)
    else:
        command = shlex.join(["helm", "get", "manifest", helm.name, "-n", helm.namespace])
        yield replace(
            finding,
            weight=Weight.UNKNOWN,
            message=f"{title_of(key)} already exists, and Helm refuses it unless the deployed revision has it",
            next_step="Save that revision's manifest and pass it as --base. If it lacks the object, give that another "
            "name in the chart, or deploy with --take-ownership to overwrite the live one",
            commands=(f"{command} > deployed.yaml",),
        )


def _is_in_base(key: WorkloadKey, manifests: ManifestSet) -> bool:
    return any(
        (document["kind"].text, document.at("metadata.name").text) == (key.kind, key.name)
        and key.namespace in ("", document.at("metadata.namespace").text or manifests.namespace)
        for document in (Field("", data) for data in manifests.base_documents)
    )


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


def _other_release(key: WorkloadKey, owner: HelmOwner | None, manifests: ManifestSet) -> Iterator[Finding]:
    if (helm := manifests.helm) and owner and not helm.owns(owner):
        if name := "/".join(filter(None, (owner.release_namespace, owner.release))):
            yield _not_adopted(key, f"It belongs to the release {name}.", helm)
        else:
            yield from _without_owner(key, f"The live object lacks {RELEASE_NAME}.", manifests)


def cluster_names(settled: SettledCluster) -> ClusterNames:
    """Return what the input shows about the objects that it has only by name."""
    return settled.cluster.session.admission_inputs.cluster.cached(ClusterNames)


def skipped_object_key(record: ObjectNames, manifests: ManifestSet) -> WorkloadKey:
    """Return the key of a manifest whose kind is not simulated."""
    kind = record.names[0].partition("/")[0]
    if manifests.helm and (kind, "", record.name) in (manifests.helm.existing_hooks or ()):  # it is cluster-scoped
        return WorkloadKey(kind, "", record.name)
    return WorkloadKey(kind, record.metadata.namespace or manifests.namespace, record.name)


def _foreign_skipped_objects(settled: SettledCluster) -> Iterator[Finding]:
    """Report the chart's objects that are known only by name, and exist outside of its release."""
    manifests = manifests_of(settled)
    names = cluster_names(settled)
    for obj in manifests.skipped_objects:
        for record in filterfalse(is_hook, names_of([obj])):
            key = skipped_object_key(record, manifests)
            if not settled.cached(_chart_test)(record, obj.place):
                continue
            if not names.managed_by_helm.get(key.namespace, {}).get(record.names[0], True):
                yield from _without_owner(key, f"The live object lacks {'='.join(CHART_LABEL)}.", manifests)
            else:
                owner = names.helm_owners.get(key.namespace, {}).get(record.names[0])
                yield from _other_release(key, owner, manifests)


def _foreign_object(obj: TopLevel, release: Release, manifests: ManifestSet) -> Iterator[Finding]:
    """Report a manifest whose live object is not of its release. The pods of a custom resource do not show that."""
    live = release.live_object(obj)
    if live is None or not live.metadata.uid or obj.metadata.controller:
        return
    key = WorkloadKey(obj.kind, *object_key(obj))
    if RELEASE_NAME in live.metadata.annotations:
        yield from _other_release(key, helm_owner(live.metadata.annotations), manifests)
    # One with the label may come from `helm template | kubectl apply`, if no other object shows Helm.
    elif release.managers == [HELM] or CHART_LABEL not in live.metadata.labels.items():
        yield from _without_owner(key, f"The live object lacks {RELEASE_NAME}.", manifests)


def _unused_claim_findings(
    settled: SettledCluster, claim: PersistentVolumeClaim, key: WorkloadKey
) -> Iterator[Finding]:
    """Report a PVC that Helm waits for, but that no pod causes to be bound."""
    api_state = settled.result.api_state
    api_state.commit_claims()
    helm = manifests_of(settled).helm
    users = [
        api_state.ownership.owner_chain(pod)[-1]
        for pod in api_state.pods_in(claim.namespace)
        if uses_claim(pod, claim)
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


def uses_claim(obj: TopLevel, claim: TopLevel) -> bool:
    """Return whether an object is a pod or Job that mounts a PVC."""
    return isinstance(obj, Pod | Job) and mounts_claim(obj, workload_key(claim))
