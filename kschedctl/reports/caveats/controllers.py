"""Caveats about what workload controllers would do beyond the simulated change."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.phrases import names_text
from kschedctl.reports.model import Caveat
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.task import PodOrigin
from kschedctl.simulation.world import Deployed
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WorkloadKey, key_of, replicas_of
from kschedctl.workloads.revisions import outdated_pods


def unfinished_workload_caveats(run: SimulationResult) -> Iterator[Caveat]:
    """Let the affected workloads that were unfinished in the input continue, and name those that get stuck."""
    if not run.possible or run.plan.replay is not None:
        return
    applied = {key_of(obj) for obj in run.plan.manifests}
    rolling = set(_in_rollout(run, applied))
    if not (keys := rolling | (set(_short_of_pods(run)) - applied)):
        return
    with run.simulator.fork() as fork:
        fork.world.deployed.update(dict.fromkeys(sorted(keys), Deployed(RolloutMode.ROLLING)))
        fork.settle()
        stuck = {t.workload for t in fork.stranded if t.pending or t.workload in rolling} & keys
    if stuck:
        text = (
            f"{names_text(sorted(map(str, stuck)))}: the cluster input shows an unfinished rollout or missing "
            "replicas, and the remaining pods would not fit; add the manifest to the simulation to see why"
        )
        yield Caveat(code="workload-unfinished", message=text, may_change_answer=True)


def _in_rollout(run: SimulationResult, applied: set[WorkloadKey]) -> Iterator[WorkloadKey]:
    world = run.world
    for key in {
        task.workload for task in run.tasks if task.placed and task.origin is not PodOrigin.DAEMON
    } - applied:
        workload = world.ownership.workload(key)
        if workload is not None and outdated_pods(workload, world.replica_sets_of(workload), world.pods_of):
            yield key


def _short_of_pods(run: SimulationResult) -> Iterator[WorkloadKey]:
    """Yield the workloads with missing replicas in the namespaces whose quota the manifests change."""
    world = run.world
    namespaces = {
        old.namespace
        for old in world.loaded.all(ResourceQuota)
        if (world.find(ResourceQuota, old.name, old.namespace) or old).spec != old.spec
    }
    workloads: list[Deployment | StatefulSet] = [*world.all(Deployment), *world.all(StatefulSet)]
    for workload in workloads:
        if workload.namespace in namespaces and len(world.pods_of(workload)) < (replicas_of(workload) or 0):
            yield key_of(workload)
