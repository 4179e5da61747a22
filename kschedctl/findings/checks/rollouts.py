"""Checks for rollouts that the simulated change does not start, but that would get stuck."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from msgspec.structs import replace

from kschedctl.findings.finding import Finding, Weight
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import (
    SettledCluster,
)
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.phrases import format_names
from kschedctl.objects.template_digest import ROLLOUT_KINDS, UNKNOWN_DIGEST
from kschedctl.simulation.api_state import AppliedWorkload
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.stages import Stage
from kschedctl.simulation.tracked_pod import PodOrigin
from kschedctl.workloads import WorkloadKey, replica_count, workload_key
from kschedctl.workloads.replica_sets import with_changed_template
from kschedctl.workloads.revisions import outdated_pods

if TYPE_CHECKING:
    from kschedctl.whatif.simulate import SimulationResult

WORKLOAD_UNFINISHED = register(
    "workload-unfinished",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A rollout or scale-up that is under way in the input would not complete.",
    "later pods would not fit",
)
ROLLOUT_MAY_BE_STUCK = register(
    "rollout-may-be-stuck",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A rollout would get stuck, and the input does not show whether one starts.",
    "a rollout may get stuck",
)


@runs_on(SettledCluster)
def unfinished_workloads(settled: SettledCluster) -> Iterator[Finding]:
    """Let the affected workloads that were unfinished in the input continue, and name those that get stuck."""
    run = settled.result
    if not run.succeeds or run.spec.replay is not None:
        return
    applied = {workload_key(obj) for obj in run.spec.manifests}
    rolling = set(_in_rollout(run, applied))
    if not (keys := rolling | (set(_short_of_pods(run)) - applied)):
        return
    with run.simulator.fork() as fork:
        fork.api_state.deployed.update(dict.fromkeys(sorted(keys), AppliedWorkload(RolloutMode.ROLLING)))
        fork.settle()
        stuck = {t.workload for t in fork.newly_unscheduled if t.pending or t.workload in rolling} & keys
    if stuck:
        text = (
            f"{format_names(sorted(map(str, stuck)))}: the cluster input shows an unfinished rollout or missing "
            "replicas, and the remaining pods would not fit; add the manifest to the simulation to see why"
        )
        yield WORKLOAD_UNFINISHED.finding(text, sorted(stuck))


def _in_rollout(run: SimulationResult, applied: set[WorkloadKey]) -> Iterator[WorkloadKey]:
    world = run.api_state
    for key in {
        task.workload for task in run.tasks if task.placed and task.origin is not PodOrigin.DAEMON
    } - applied:
        workload = world.ownership.workload(key)
        if workload is not None and outdated_pods(workload, world.replica_sets_of(workload), world.pods_of):
            yield key


def _short_of_pods(run: SimulationResult) -> Iterator[WorkloadKey]:
    """Yield the workloads with missing replicas in the namespaces whose quota the manifests change."""
    world = run.api_state
    namespaces = {
        old.namespace
        for old in world.loaded.all(ResourceQuota)
        if (world.find(ResourceQuota, old.name, old.namespace) or old).spec != old.spec
    }
    workloads: list[Deployment | StatefulSet] = [*world.all(Deployment), *world.all(StatefulSet)]
    for workload in workloads:
        if workload.namespace in namespaces and len(world.pods_of(workload)) < (replica_count(workload) or 0):
            yield workload_key(workload)


@runs_on(SettledCluster)
def possible_rollouts(settled: SettledCluster) -> Iterator[Finding]:
    """Simulate the rollouts that the input can neither confirm nor rule out, and name those that would be stuck."""
    run = settled.result
    if not (undecided := set(run.api_state.maybe_changed_workloads)):
        return
    manifests = [
        with_changed_template(obj)
        if isinstance(obj, ROLLOUT_KINDS) and workload_key(obj) in undecided
        else obj
        for obj in run.spec.manifests
    ]
    from kschedctl.whatif.simulate import simulate

    rolled = simulate(
        settled.cluster.session, run.session.scheduler.options, replace(run.spec, manifests=manifests)
    )
    if not (stuck := [update.workload for update in rolled.stuck_rollouts if update.workload in undecided]):
        return
    # With a digest, only the template of an earlier ReplicaSet can be unknown.
    live = (obj for obj in run.api_state.loaded.all(Deployment) if workload_key(obj) in stuck)
    if sum(obj.spec.template.kschedctl_digest not in ("", UNKNOWN_DIGEST) for obj in live) == len(stuck):
        doubt = "exactly matches the earlier revision; if it does, this is a rollback that keeps its pods"
    else:
        doubt = "changed; take a new snapshot without --redact"
    yield ROLLOUT_MAY_BE_STUCK.finding(
        f"a rollout of {format_names(list(map(str, stuck)))} would get stuck, and the cluster input does not show "
        f"whether the pod template {doubt}",
        stuck,
    )
