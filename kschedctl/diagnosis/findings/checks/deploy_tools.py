"""Checks for the order and the way in which Helm, Argo CD and Flux apply and prune a release."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.control_plane.admission.object_quota import ObjectUsage
from kschedctl.control_plane.apiserver.apply_method import ApplyMethods
from kschedctl.control_plane.workloads import WORKLOAD_TYPES, WorkloadKey, workload_key
from kschedctl.control_plane.workloads.deletion import Fate
from kschedctl.control_plane.workloads.job import IdleReason
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.release import Release
from kschedctl.control_plane.workloads.workload import pod_template, setting_of, user_facing_key
from kschedctl.diagnosis.findings.checks.admission import APPLY_REJECTED
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import SettledCluster
from kschedctl.diagnosis.findings.wording import agreeing, title_of, titles_of
from kschedctl.objects.apps import CronJob, Deployment
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.kinds import object_key
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.patches.json_patch import add_op
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.proposal import Proposal, ProposedPatch
from kschedctl.products.deploy_tools import FLUX, KUSTOMIZATION, Option, Phase
from kschedctl.simulation.controllers.release import PAUSED, ReleaseController
from kschedctl.simulation.stages import Stage

HOOKS_NOT_PHASED = register(
    "hooks-not-phased",
    Stage.APPLY,
    Weight.UNKNOWN,
    "A queue replay started hooks or sync waves together with the release.",
    "hooks or waves ran out of order",
    "Run this again without --queue replay and --arrivals, which keeps the order of the release",
    excuse=Excuse.SHARED,
)
WAVE_DEADLOCK = register(
    "wave-deadlock",
    Stage.APPLY,
    Weight.BLOCKER,
    "The deploy tool waits for something that never happens: for a PVC to bind before its first pod or to be deleted "
    "while in use, for a suspended or failed Job, or for a paused or unhealthy workload.",
    "the release waits forever for {}",
    "Move the PVC to the sync wave or Kustomization of the first pod that uses it",
    excuse=Excuse.SHARED,
)
HOOK_WAITS_FOR_JOB = register(
    "hook-waits-for-job",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A post hook gets its pods only once an ordinary Job of the release has finished.",
    "a hook has to wait for {}",
    "Check that the Job finishes well within Helm's --timeout",
    excuse=Excuse.SHARED,
)
PRUNE_UNCONFIRMED = register(
    "prune-unconfirmed",
    Stage.APPLY,
    Weight.UNKNOWN,
    "An object that only the base revision has needs a confirmation, as with `Prune=confirm`, before it is deleted.",
    "the sync waits for a confirmation to prune {}",
    "Confirm the pruning in Argo CD after the merge",
    excuse=Excuse.SHARED,
)
NAMESPACE_PRUNED = register(
    "namespace-pruned",
    Stage.APPLY,
    Weight.UNKNOWN,
    "Only the base revision has a Namespace that the manifests still use.",
    "pruning would delete {}",
    "Restore the Namespace, or annotate it so that it is not pruned before you remove it",
    alternative="Annotate the Namespace so that it is not pruned, before you remove it",
    excuse=Excuse.SHARED,
)
_STUCK_PODS: Final = {True: "a pending pod", False: "a pod that is not ready"}


def release_of(settled: SettledCluster) -> Release:
    """Return the steps in which the deploy tool applies the manifests."""
    return Release(settled.result.spec.manifests, settled.cluster.objects, settled.result.spec.pruned)


def _methods(settled: SettledCluster) -> ApplyMethods:
    return ApplyMethods(manifests_of(settled), settled.cached(release_of))


def release_controllers(settled: SettledCluster) -> list[ReleaseController]:
    """Return the controllers that ran those steps."""
    return [
        controller for controller in settled.result.simulator.controllers if isinstance(controller, ReleaseController)
    ]


def manifests_of(settled: SettledCluster) -> ManifestSet:
    """Return the manifests of the release, which are empty if there is none."""
    return settled.release or ManifestSet()


def mounts_claim(obj: TopLevel, claim: WorkloadKey) -> bool:
    """Return whether an object is a pod or a workload that mounts a PVC."""
    if not isinstance(obj, (Pod, *WORKLOAD_TYPES)) or obj.namespace != claim.namespace:
        return False
    return claim.name in (obj if isinstance(obj, Pod) else pod_template(obj)).spec.claim_names


@runs_on(SettledCluster)
def unphased_hooks(settled: SettledCluster) -> Iterator[Finding]:
    """Name the hooks and waves whose pods a queue replay started out of order."""
    if settled.result.spec.replay is None:
        return
    release = settled.cached(release_of)
    keys = {
        user_facing_key(obj)
        for step in release.steps
        for obj in step.objects
        if isinstance(obj, (Pod, *WORKLOAD_TYPES)) and (release.is_hook(obj) or (step.wave and len(release.steps) > 1))
    }
    if sorted_keys := sorted(keys, key=str):
        parts = f"{release.tool.name} hooks{' and sync waves' if release.tool.has_waves else ''}"
        yield HOOKS_NOT_PHASED.finding(
            f"--queue replay starts {'Flux dependents' if release.steps[-1].tool is FLUX else parts} "
            "together with the release, not before or after it",
            sorted_keys,
            evidence=[f"That affects {titles_of(sorted_keys)}."],
        )


@runs_on(SettledCluster)
def deadlocked_waves(settled: SettledCluster) -> Iterator[Finding]:
    """Report what keeps a step from ever ending, if no pending pod shows that failure."""
    for controller in release_controllers(settled):
        if controller.stall and (reason := controller.blocker):
            assert reason.blocker is not None
            assert reason.wording is not None
            field = {PAUSED: "paused", IdleReason.SUSPENDED: "suspend"}.get(controller.stall, "")
            wait = f"it waits for that {reason.blocker.kind} to become healthy" if field else reason.wording.reason
            if reason.blocker.kind == "PersistentVolumeClaim":
                step, proposals = _move_claim_step(settled.cached(release_of), reason.blocker)
            else:
                step, proposals = _idle_workload_step(settled.cached(release_of), reason.blocker, field)
            yield WAVE_DEADLOCK.finding(
                f"{title_of(reason.blocker)} {controller.stall}",
                [reason.blocker],
                evidence=[f"The release never finishes, because {wait}."],
                place=manifests_of(settled).locate_field(reason.blocker, ("spec", field) if field else ()),
                next_step=step,
                settings=[setting_of(reason.blocker, "spec", field)] if field else (),
                proposals=proposals,
            )


@runs_on(SettledCluster)
def unhealthy_waves(settled: SettledCluster) -> Iterator[Finding]:
    """Report the workloads that lacked pods before the release, if a later sync wave has a part of the change."""
    release = settled.cached(release_of)
    manifests = manifests_of(settled)
    if not release.tool.has_waves or manifests.is_baseline:
        return
    from kschedctl.whatif.held_waves import held_by_resources, held_waves  # only Argo CD needs it

    blockers = {controller.blocker.blocker for controller in release_controllers(settled) if controller.blocker}
    for wave in held_waves(release, manifests, settled.result):
        if wave.workload in blockers:
            continue
        title = title_of(wave.workload)
        state = _STUCK_PODS[wave.is_pending]
        advice = f"Repair {title} first"
        yield WAVE_DEADLOCK.finding(
            f"Argo CD applies {titles_of(wave.held)} only after {title}, which has {state}",
            [wave.workload],
            evidence=[f"Sync wave {wave.wave} ends only when all its objects are healthy, even unchanged ones."],
            weight=Weight.BLOCKER if wave.is_certain else Weight.UNKNOWN,
            place=manifests.locate_field(wave.workload),
            next_step=f"{advice}, or move it to the last sync wave",
            proposals=[_last_wave(release, wave.workload, advice)],
        )
    for wave, condition in held_by_resources(release, manifests, settled.result):
        title = title_of(wave.workload)
        yield WAVE_DEADLOCK.finding(
            f"Argo CD may apply {titles_of(wave.held)} only after {title}, which has {condition}",
            [wave.workload],
            evidence=[f"If Argo CD has a health check for its kind, sync wave {wave.wave} waits for it."],
            weight=Weight.UNKNOWN,
            next_step=f"Repair {title} first, or move it to the last sync wave",
        )


@runs_on(SettledCluster)
def unhealthy_applications(settled: SettledCluster) -> Iterator[Finding]:
    """Doubt a change that comes after an Application with a workload that lacked pods before the release."""
    manifests = manifests_of(settled)
    if manifests.is_baseline or not any(obj.kind == "Application" for obj in manifests.skipped_objects):
        return
    from kschedctl.whatif.held_waves import held_applications  # only Argo CD needs it

    for wave in held_applications(settled.cached(release_of), manifests, settled.result):
        assert wave.application is not None
        title = title_of(wave.workload)
        yield WAVE_DEADLOCK.finding(
            f"Argo CD applies {titles_of(wave.held)} only after {title}, which has {_STUCK_PODS[wave.is_pending]}",
            [wave.workload],
            evidence=[
                f"It belongs to {title_of(wave.application)} in sync wave {wave.wave}.",
                "A script in argocd-cm makes a wave wait for the health of its Applications.",
            ],
            weight=Weight.UNKNOWN,
            next_step=f"Repair {title} first",
        )


@runs_on(SettledCluster)
def unhealthy_dependencies(settled: SettledCluster) -> Iterator[Finding]:
    """Doubt a change to a Kustomization whose dependency waits for a workload that lacked pods before the release."""
    manifests = manifests_of(settled)
    if manifests.is_baseline or not any(obj.kind == KUSTOMIZATION.kind for obj in manifests.skipped_objects):
        return
    from kschedctl.whatif.held_waves import held_dependents  # only Flux needs it

    for held in held_dependents(settled.cached(release_of), manifests, settled.result):
        title = title_of(held.workload)
        yield WAVE_DEADLOCK.finding(
            f"Flux applies {title_of(held.dependent)} only after {title}, which has {_STUCK_PODS[held.is_pending]}",
            [held.workload],
            evidence=[f"It depends on {title_of(held.dependency)}, which is not ready until that workload is."],
            weight=Weight.UNKNOWN,
            next_step=f"Repair {title} first",
        )


def _last_wave(release: Release, workload: WorkloadKey, other_advice: str) -> Proposal:
    wave = max(step.wave for step in release.steps) + 1
    patch = ProposedPatch.of(workload, add_op(str(wave), "metadata", "annotations", release.tool.weights[0]))
    instruction = f"Deploy it last, in sync wave {wave}"
    return Proposal(instruction, patches=[patch], names_object=True, other_advice=other_advice, is_workaround=True)


def _idle_workload_step(release: Release, workload: WorkloadKey, field: str) -> tuple[str, list[Proposal]]:
    """Say how to get past a workload that `field` keeps idle, or else past a failed Job."""
    advice = f"{'Resume' if field else 'Delete'} {title_of(workload)}"
    proposals = [_resumption(workload, field)] if field else []
    if release.tool.has_waves:
        proposals.append(_last_wave(release, workload, advice))
    return advice, proposals


def _resumption(workload: WorkloadKey, field: str) -> Proposal:
    """Propose to resume a paused Deployment or a suspended Job."""
    patch = ProposedPatch.of(workload, add_op(False, "spec", field))
    return Proposal(
        f"Set {field}: false in {workload.in_words}", "First check that it may start.", [patch], names_object=True
    )


def _move_claim_step(release: Release, claim: WorkloadKey) -> tuple[str, list[Proposal]]:
    """Say how to apply a PVC together with the first workload that mounts it, with the patch if one is enough."""
    for step in release.steps:
        for obj in (obj for obj in step.objects if mounts_claim(obj, claim)):
            user = title_of(user_facing_key(obj))
            if step.phase is not Phase.MAIN or isinstance(obj, CronJob):
                storage_class = "a StorageClass with volumeBindingMode: Immediate"
                return f"Give the PVC {storage_class}, so that it binds without {user}", []
            if not step.tool.has_waves:
                return f"Move the PVC to the Kustomization of {user}, which uses it", []
            annotation = step.tool.weights[0]
            advice = f'Annotate the PVC with {annotation}: "{step.wave}", the wave in which {user} mounts it'
            patch = ProposedPatch.of(claim, add_op(str(step.wave), "metadata", "annotations", annotation))
            instruction = f"Move {title_of(claim)} to sync wave {step.wave}, in which {user} mounts it"
            return advice, [Proposal(instruction, patches=[patch], names_object=True)]
    return "Deploy the PVC together with the first workload that mounts it", []


@runs_on(SettledCluster)
def jobs_before_hooks(settled: SettledCluster) -> Iterator[Finding]:
    """Name the Jobs that had to finish for the post hooks to run. How long they take is not known."""
    hooks = set(map(user_facing_key, settled.cached(release_of).post_hooks))
    if not hooks or any(pod.workload in hooks for pod in settled.result.unscheduled):
        return
    for controller in release_controllers(settled):
        if keys := sorted(controller.outlasted_jobs):
            text = f"a post hook fits only after {titles_of(keys)} {agreeing(keys, 'has', 'have')} finished"
            yield HOOK_WAITS_FOR_JOB.finding(text, keys, place=manifests_of(settled).locate_field(keys[0]))


@runs_on(SettledCluster)
def pruning(settled: SettledCluster) -> Iterator[Finding]:
    """Report the deletions that wait for a person, or that would take objects of the release with them."""
    release = settled.cached(release_of)
    for name in release.namespaces_in_use:
        yield NAMESPACE_PRUNED.finding(
            f"pruning would delete Namespace {name} and everything in it",
            [WorkloadKey("Namespace", "", name)],
            evidence=["This change removes the Namespace from the manifests, but they still have objects in it."],
        )
    for obj in (obj for step in release.steps for obj in step.pruned):
        if release.fate_if_removed(obj) is Fate.UNCONFIRMED and release.live_object(obj):
            key = user_facing_key(obj)
            yield PRUNE_UNCONFIRMED.finding(
                f"Argo CD waits for someone to confirm the deletion of {title_of(key)}",
                [key],
                evidence=["Its sync options ask for that. This result assumes that someone confirms."],
            )


@runs_on(SettledCluster)
def forced_server_side_applies(settled: SettledCluster) -> Iterator[Finding]:
    """Report the sync options that some versions of Argo CD refuse together. The others ignore the force."""
    release = settled.cached(release_of)
    for obj in (obj for obj in release.resources if release.has_option(obj, Option.FORCE)):
        if release.tool.has_waves and settled.cached(_methods).of_object(obj).is_server_side:
            key = user_facing_key(obj)
            yield APPLY_REJECTED.finding(
                f"Argo CD 3.5 refuses {title_of(key)}, because --force cannot be used with --server-side",
                [key],
                weight=Weight.UNKNOWN,
                next_step="Remove Force=true or ServerSideApply=true from its sync-options",
            )


@runs_on(SettledCluster)
def leftover_strategies(settled: SettledCluster) -> Iterator[Finding]:
    """Report each Deployment that changes to Recreate. A server-side apply keeps the defaults of rollingUpdate."""
    release = settled.cached(release_of)
    for obj in release.resources:
        live = release.live_object(obj)
        if not (isinstance(obj, Deployment) and isinstance(live, Deployment)) or release.may_recreate(obj):
            continue
        if (merge := manifests_of(settled).merges.get(workload_key(obj))) and merge.history.is_exact:
            continue  # admission has validated the result
        limits = live.spec.strategy and live.spec.strategy.rolling_update
        has_defaults = limits and "25%" in (limits.max_surge, limits.max_unavailable)
        is_recreate = obj.spec.strategy and obj.spec.strategy.type == "Recreate"
        if has_defaults and is_recreate and settled.cached(_methods).of_object(obj).is_server_side is not False:
            yield APPLY_REJECTED.finding(
                f"a server-side apply cannot change the strategy of {title_of(workload_key(obj))} to Recreate",
                [workload_key(obj)],
                evidence=[
                    "Helm 4 and Flux apply that way. It keeps the defaults of rollingUpdate, which Recreate forbids."
                ],
                weight=Weight.UNKNOWN,
                place=manifests_of(settled).locate_field(workload_key(obj), ("spec", "strategy")),
                next_step="Set maxSurge and maxUnavailable in an earlier release, so that this one removes them",
            )


@runs_on(SettledCluster)
def late_quotas(settled: SettledCluster) -> Iterator[Finding]:
    """Report the objects that need a raised quota. Flux makes a dry run of all objects before it applies any."""
    release = settled.cached(release_of)
    for step in release.steps if release.managers == [FLUX] else ():
        for quota in (release.live_object(obj) for obj in step.objects if isinstance(obj, ResourceQuota)):
            if not isinstance(quota, ResourceQuota):
                continue
            usage = ObjectUsage(obj for obj in settled.cluster.objects if obj.namespace == quota.namespace)
            for obj in (obj for obj in step.objects if object_key(obj)[0] == quota.namespace):
                if not isinstance(obj, Pod) and (message := usage.exceeded_quota_message([quota], [obj])):
                    yield APPLY_REJECTED.finding(
                        f"Flux checks {title_of(workload_key(obj))} against the old quota before it applies the "
                        "new one",
                        [workload_key(obj)],
                        evidence=[f"The error is: exceeded {message}."],
                        next_step=f"Raise ResourceQuota {quota.full_name} in a release of its own, before this one",
                    )
