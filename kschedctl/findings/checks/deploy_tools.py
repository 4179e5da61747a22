"""Checks for what Helm, Argo CD and Flux do with a release."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.admission.object_quota import ObjectUsage
from kschedctl.apiserver.object_names import ClusterNames
from kschedctl.findings.checks.admission import APPLY_REJECTED
from kschedctl.findings.finding import Finding, Weight, blocker_if
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import SettledCluster
from kschedctl.objects.apps import Deployment, Job
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.kinds import object_key
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod import Pod
from kschedctl.objects.references import ObjectNames
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.products.deploy_tools import CHART_LABEL, FLUX, HELM, Option
from kschedctl.simulation.controllers.release import ReleaseController, waits_for_consumer
from kschedctl.simulation.stages import Stage
from kschedctl.sources.untyped_data import mapping_at
from kschedctl.workloads import WORKLOAD_TYPES, WorkloadKey, workload_key
from kschedctl.workloads.manifest_set import ManifestSet, names_of
from kschedctl.workloads.release import Release, is_hook
from kschedctl.workloads.workload import pod_template, user_facing_key

HOOKS_NOT_PHASED = register(
    "hooks-not-phased",
    Stage.APPLY,
    Weight.UNKNOWN,
    "A queue replay started hooks or sync waves together with the release.",
    "hooks or waves ran out of order",
)
WAVE_DEADLOCK = register(
    "wave-deadlock",
    Stage.APPLY,
    Weight.BLOCKER,
    "The deploy tool waits for something that never happens: for a PVC to bind before its first pod or to be deleted "
    "while in use, for a suspended or failed Job, or for a paused Deployment.",
    "the release waits forever for {}",
    "Move the PVC to the sync wave or Kustomization of the first pod that uses it",
)
WAIT_TIMES_OUT = register(
    "helm-wait-times-out",
    Stage.APPLY,
    Weight.UNKNOWN,
    "A chart has a PVC that no pod binds, or an unchanged workload that lacks pods. That fails only with "
    "`helm --wait`.",
    "helm --wait would time out on {}",
    "Remove the PVC until a pod uses it. If you deploy without --wait, accept this finding",
)
HOOK_WAITS_FOR_JOB = register(
    "hook-waits-for-job",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A post hook gets its pods only once an ordinary Job of the release has finished.",
    "a hook has to wait for {}",
    "If the Job finishes well within Helm's --timeout, accept this finding",
)
HISTORY_UNKNOWN = register(
    "helm-history-unknown",
    Stage.APPLY,
    Weight.UNKNOWN,
    "The base revision fails, and the verdict depends on what Helm then prunes or which hooks it runs.",
    "Helm's history decides what happens to {}",
    "Find the deployed revision with helm history, and pass its helm get manifest as --base",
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
PRUNE_UNCONFIRMED = register(
    "prune-unconfirmed",
    Stage.APPLY,
    Weight.UNKNOWN,
    "An object that only the base revision has is marked `Prune=confirm`, so its sync wave waits for a person.",
    "the sync waits for a confirmation to prune {}",
    "Accept this finding, and confirm the pruning in Argo CD after the merge",
)
NAMESPACE_PRUNED = register(
    "namespace-pruned",
    Stage.APPLY,
    Weight.UNKNOWN,
    "Only the base revision has a Namespace that the manifests still use.",
    "pruning would delete {}",
    "Restore the Namespace, or annotate it so that it is not pruned before you remove it",
)


def _release(settled: SettledCluster) -> Release:
    return Release(settled.result.spec.manifests, settled.cluster.objects, settled.result.spec.pruned)


def _controllers(settled: SettledCluster) -> list[ReleaseController]:
    return [
        controller for controller in settled.result.simulator.controllers if isinstance(controller, ReleaseController)
    ]


def _manifests(settled: SettledCluster) -> ManifestSet:
    return settled.release or ManifestSet()


@runs_on(SettledCluster)
def unphased_hooks(settled: SettledCluster) -> Iterator[Finding]:
    """Name the hooks and waves whose pods a queue replay started out of order."""
    if settled.result.spec.replay is None:
        return
    release = settled.cached(_release)
    keys = {
        user_facing_key(obj)
        for step in release.steps
        for obj in step.objects
        if isinstance(obj, (Pod, *WORKLOAD_TYPES)) and (release.is_hook(obj) or (step.wave and len(release.steps) > 1))
    }
    if sorted_keys := sorted(keys, key=str):
        parts = f"{release.tool.name} hooks{' and sync waves' if release.tool.has_waves else ''}"
        yield HOOKS_NOT_PHASED.finding(
            f"a queue replay starts {'Flux dependents' if release.steps[-1].tool is FLUX else parts} "
            f"together with the release, not before or after it: {format_names(list(map(str, sorted_keys)))}",
            sorted_keys,
        )


@runs_on(SettledCluster)
def deadlocked_waves(settled: SettledCluster) -> Iterator[Finding]:
    """Report what keeps a step from ever ending, if no pending pod shows that failure."""
    for controller in _controllers(settled):
        if controller.stall and (reason := controller.blocker):
            assert reason.blocker is not None
            step = "Delete it" if "failed" in controller.stall else "Resume it"
            yield WAVE_DEADLOCK.finding(
                f"{reason.text} {controller.stall}, so the release does not get past it",
                [reason.blocker],
                place=_manifests(settled).locate_field(reason.blocker),
                next_step=f"{step}, or deploy it last" * (reason.blocker.kind != "PersistentVolumeClaim"),
            )


@runs_on(SettledCluster)
def jobs_before_hooks(settled: SettledCluster) -> Iterator[Finding]:
    """Name the Jobs that had to finish for the post hooks to run. How long they take is not known."""
    hooks = set(map(user_facing_key, settled.cached(_release).post_hooks))
    if not hooks or any(pod.workload in hooks for pod in settled.result.unscheduled):
        return
    for controller in _controllers(settled):
        if keys := sorted(controller.outlasted_jobs):
            text = f"a post hook fits only after {format_names(list(map(str, keys)))} has finished"
            yield HOOK_WAITS_FOR_JOB.finding(text, keys, place=_manifests(settled).locate_field(keys[0]))


@runs_on(SettledCluster)
def pruning(settled: SettledCluster) -> Iterator[Finding]:
    """Report the deletions that wait for a person, or that would take objects of the release with them."""
    release = settled.cached(_release)
    for name in release.namespaces_in_use:
        yield NAMESPACE_PRUNED.finding(
            f"Namespace {name} left the manifests, but they still have objects in it; pruning it deletes them all",
            [WorkloadKey("Namespace", "", name)],
        )
    for obj in (obj for step in release.steps for obj in step.pruned):
        if release.has_option(obj, Option.CONFIRM_PRUNE) and release.live_object(obj):
            key = user_facing_key(obj)
            yield PRUNE_UNCONFIRMED.finding(f"{key} has Prune=confirm; assuming that someone confirms", [key])


@runs_on(SettledCluster)
def forced_server_side_applies(settled: SettledCluster) -> Iterator[Finding]:
    """Report the sync options that some versions of Argo CD refuse together. The others ignore the force."""
    release = settled.cached(_release)
    for obj in (obj for obj in release.resources if release.has_option(obj, Option.FORCE)):
        if release.has_option(obj, Option.SERVER_SIDE) and not release.has_option(obj, Option.REPLACE):
            text = f"Argo CD 3.5 refuses {user_facing_key(obj)}: --force cannot be used with --server-side"
            step = "Remove Force=true or ServerSideApply=true from its sync-options"
            yield APPLY_REJECTED.finding(text, [user_facing_key(obj)], weight=Weight.UNKNOWN, next_step=step)


@runs_on(SettledCluster)
def leftover_strategies(settled: SettledCluster) -> Iterator[Finding]:
    """Report each Deployment that changes to Recreate. A server-side apply keeps the defaults of rollingUpdate."""
    release = settled.cached(_release)
    for obj in release.resources if release.managers else ():
        live = release.live_object(obj)
        if not (isinstance(obj, Deployment) and isinstance(live, Deployment)) or release.may_recreate(obj):
            continue
        limits = live.spec.strategy and live.spec.strategy.rolling_update
        has_defaults = limits and "25%" in (limits.max_surge, limits.max_unavailable)
        may_be_server_side = not release.tool.has_waves or release.has_option(obj, Option.SERVER_SIDE)
        if has_defaults and may_be_server_side and obj.spec.strategy and obj.spec.strategy.type == "Recreate":
            yield APPLY_REJECTED.finding(
                f"a server-side apply, as in Helm 4 and Flux, cannot change {workload_key(obj)} to Recreate",
                [workload_key(obj)],
                weight=Weight.UNKNOWN,
                place=_manifests(settled).locate_field(workload_key(obj), ("spec", "strategy")),
                next_step="Set maxSurge and maxUnavailable in an earlier release, so that this one removes them",
            )


@runs_on(SettledCluster)
def late_quotas(settled: SettledCluster) -> Iterator[Finding]:
    """Report the objects that need a raised quota. Flux makes a dry run of all objects before it applies any."""
    release = settled.cached(_release)
    for step in release.steps if release.managers == [FLUX] else ():
        for quota in (release.live_object(obj) for obj in step.objects if isinstance(obj, ResourceQuota)):
            if not isinstance(quota, ResourceQuota):
                continue
            usage = ObjectUsage(obj for obj in settled.cluster.objects if obj.namespace == quota.namespace)
            for obj in (obj for obj in step.objects if object_key(obj)[0] == quota.namespace):
                if not isinstance(obj, Pod) and (message := usage.exceeded_quota_message([quota], [obj])):
                    text = f"Flux tries {workload_key(obj)} before it applies the quota: exceeded {message}"
                    yield APPLY_REJECTED.finding(text, [workload_key(obj)], next_step="Raise the quota first")


@runs_on(SettledCluster)
def helm_resources(settled: SettledCluster) -> Iterator[Finding]:
    """Report the objects of a chart that Helm does not adopt, or waits for in vain."""
    release = settled.cached(_release)
    api_state = settled.result.api_state
    if release.tool is not HELM or release.managers == [FLUX]:
        return
    step = "Give it another name. If you deploy with --take-ownership, accept this finding"
    for record in names_of(_manifests(settled).skipped_objects):
        namespace = record.metadata.namespace or _manifests(settled).namespace
        reference = record.names[0]
        is_managed = (
            settled.cluster.session.admission_inputs.cluster.cached(ClusterNames)
            .managed_by_helm.get(namespace, {})
            .get(reference, True)
        )
        if not (is_managed or is_hook(record)) and CHART_LABEL in record.metadata.labels.items():
            key = WorkloadKey(reference.partition("/")[0], namespace, record.name)
            yield OBJECT_EXISTS.finding(f"{key} exists, and lacks {'='.join(CHART_LABEL)}", [key], next_step=step)
    for obj in (obj for obj in release.resources if CHART_LABEL in obj.metadata.labels.items()):
        key = WorkloadKey(obj.kind, *object_key(obj))
        live = release.live_object(obj)
        is_foreign = live and live.metadata.uid and HELM.markers[0] not in live.metadata.annotations
        # One with the label may come from `helm template | kubectl apply`, if no other object shows Helm.
        if live and is_foreign and (release.managers == [HELM] or CHART_LABEL not in live.metadata.labels.items()):
            yield OBJECT_EXISTS.finding(f"{key} exists, and lacks {HELM.markers[0]}", [key], next_step=step)
        if isinstance(obj, PersistentVolumeClaim) and settled.result.succeeds:
            api_state.commit_claims()
            is_used = any(_uses(pod, obj) for pod in api_state.pods_in(obj.namespace))
            is_late = any(key in controller.unbound_claims for controller in _controllers(settled))
            if not is_used and (is_late or waits_for_consumer(api_state, key)):
                timing = " before the post hooks" if is_late else ""
                text = f"no pod uses {key}{timing}, so it stays Pending (WaitForFirstConsumer)"
                yield WAIT_TIMES_OUT.finding(text, [key], place=_manifests(settled).locate_field(key))


@runs_on(SettledCluster)
def helm_hooks(settled: SettledCluster) -> Iterator[Finding]:
    """Report the hooks that Helm cannot create because they exist, and the PVCs among them that it cannot delete."""
    manifests = _manifests(settled)
    cluster = settled.cluster
    records = [object_names for object_names in names_of(manifests.skipped_objects) if is_hook(object_names)]
    release = Release([*manifests.objects, *records], cluster.objects) if records else settled.cached(_release)
    hooks = [*release.pre_hooks, *release.post_hooks] if release.tool is HELM else []
    for index, hook in enumerate(hooks):
        key = user_facing_key(hook)
        exists = release.live_object(hook) is not None
        if isinstance(hook, ObjectNames):
            namespace = hook.metadata.namespace or manifests.namespace
            key = WorkloadKey(hook.names[0].partition("/")[0], namespace, hook.name)
            exists = hook.names[0] in cluster.session.admission_inputs.cluster.cached(ClusterNames).listed(namespace)
            if key.kind == "Secret" and not release.has_option(hook, Option.DELETE_SUCCEEDED):  # they are never listed
                earlier = records if manifests.base_objects is None else names_of(manifests.base_objects)
                has_run = any(map(release.live_object, manifests.objects))
                exists = has_run and any(object_names.names == hook.names for object_names in earlier)
        if any(earlier_hook is hook for earlier_hook in hooks[:index]):  # its second phase
            exists = not release.has_option(hook, Option.DELETE_SUCCEEDED)
        if exists and not release.deletes_first(hook):
            text = f"hook {key} exists from an earlier run; Helm 3 fails, and Helm 4 does not run it again"
            yield OBJECT_EXISTS.finding(text, [key], place=manifests.locate_field(key))
        elif isinstance(hook, PersistentVolumeClaim):
            # Even a completed pod keeps the PVC's protection finalizer, unless a TTL deletes its Job.
            gone = {
                workload_key(earlier_hook) for earlier_hook in hooks[:index] if release.deletes_first(earlier_hook)
            }
            users = [obj for obj in cluster.objects if exists and _uses(obj, hook) and _is_holder(obj, gone)]
            if release.has_option(hook, Option.DELETE_SUCCEEDED):
                users += (o for o in hooks if _uses(o, hook) and not release.has_option(o, Option.DELETE_SUCCEEDED))
            specs = (mapping_at(document, "spec") for document in manifests.documents_by_id().values())
            for user in users[:1]:
                yield WAVE_DEADLOCK.finding(
                    f"Helm waits until hook {key} is deleted, but {workload_key(user)} still uses it",
                    [key],
                    weight=blocker_if(not any("ttlSecondsAfterFinished" in spec for spec in specs)),
                    place=manifests.locate_field(key),
                    next_step="Give the hooks that use it the delete policy hook-succeeded, and delete their old runs",
                )


def _is_holder(obj: TopLevel, gone: set[WorkloadKey]) -> bool:
    owner = obj.metadata.controller if isinstance(obj, Pod) else None
    has_run = obj.status.succeeded if isinstance(obj, Job) else isinstance(obj, Pod) and obj.spec.node_name
    key = WorkloadKey(owner.kind, obj.namespace, owner.name) if owner else workload_key(obj)
    return bool(has_run) and key not in gone


def _uses(obj: TopLevel, claim: TopLevel) -> bool:
    if not isinstance(obj, Pod | Job) or obj.namespace != claim.namespace:
        return False
    volumes = (obj if isinstance(obj, Pod) else pod_template(obj)).spec.volumes
    return any(
        volume.persistent_volume_claim.claim_name == claim.name for volume in volumes if volume.persistent_volume_claim
    )
