"""Checks for what Helm, Argo CD and Flux do with a release."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.findings.checks.rejections import APPLY_REJECTED
from kschedctl.findings.finding import Finding, Weight
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import SettledCluster
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod import Pod
from kschedctl.products.deploy_tools import FLUX, Option
from kschedctl.simulation.controllers.release import ReleaseController
from kschedctl.simulation.stages import Stage
from kschedctl.whatif.manifests import ManifestSet
from kschedctl.workloads import WORKLOAD_TYPES, WorkloadKey
from kschedctl.workloads.release import Release
from kschedctl.workloads.workload import user_facing_key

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
    "The deploy tool waits for a PVC that no pod uses by then, a suspended or failed Job, or a paused Deployment.",
    "the release waits forever for {}",
    "Move the PVC to the sync wave or Kustomization of the first pod that uses it",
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
    for controller in settled.result.simulator.controllers:
        if isinstance(controller, ReleaseController) and controller.stall and (reason := controller.blocker):
            assert reason.blocker is not None
            step = "Delete it" if "failed" in controller.stall else "Resume it"
            yield WAVE_DEADLOCK.finding(
                f"{reason.text} {controller.stall}, so the release does not get past it",
                [reason.blocker],
                place=_manifests(settled).locate_field(reason.blocker),
                next_step=f"{step}, or deploy it last" * (reason.blocker.kind != "PersistentVolumeClaim"),
            )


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
