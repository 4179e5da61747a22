"""Checks for replica counts that autoscalers should have set, or did not allow."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Final

from kschedctl.findings.finding import Finding, Weight, unknown_if
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import (
    CreatedPods,
    SettledCluster,
)
from kschedctl.objects.apps import ReplicaSet
from kschedctl.objects.phrases import format_names
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler, ScaledObject
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.modes import ReplicaMode
from kschedctl.simulation.stages import Stage
from kschedctl.sources.embedded_template import ELASTIC
from kschedctl.workloads import WORKLOAD_TYPES, Workload, WorkloadKey, replica_count, workload_key
from kschedctl.workloads.workload import user_facing_key

if TYPE_CHECKING:
    from kschedctl.simulation.simulator import Simulator

REPLICAS_NOT_APPLIED = register(
    "replicas-not-applied",
    Stage.APPLY,
    Weight.UNKNOWN,
    "A requested replica count or autoscaler bound could not be applied.",
    "a replica count was not applied",
)
KEDA_FALLBACK = register(
    "keda-fallback",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "KEDA's fallback would run more replicas than were simulated. A note unless they would be pending.",
    "KEDA's fallback may not fit",
)

_MAX_FALLBACK_PODS: Final = 5000


@runs_on(SettledCluster)
def unscaled_workloads(settled: SettledCluster) -> Iterator[Finding]:
    """Report the counts that were not applied. Unreadable autoscalers count only if a bound was requested."""
    world, changes, gaps = settled.result.api_state, settled.result.spec.changes, settled.cluster.gaps
    messages = list(dict.fromkeys(world.ignored_scaling))
    from kschedctl.whatif.changes.changes import Autoscale

    if any(isinstance(change, Autoscale) and change.mode != ReplicaMode.CURRENT for change in changes):
        messages += [
            f"{gaps[kind].kind.plural} could not be read, so their workloads were not scaled (see snapshot rbac)"
            for kind in (HorizontalPodAutoscaler, ScaledObject)
            if kind in gaps
        ]
    if any(isinstance(change, Autoscale) and change.mode == ReplicaMode.MAX for change in changes):
        elastic = {user_facing_key(rs) for rs in world.all(ReplicaSet) if ELASTIC in rs.metadata.annotations}
        messages += [
            f"{key} keeps its initial size: its own autoscaler is not simulated" for key in sorted(elastic)
        ]
    return map(REPLICAS_NOT_APPLIED.finding, messages)


@runs_on(CreatedPods)
def keda_fallback(new: CreatedPods) -> Iterator[Finding]:
    """Report that KEDA's fallback would scale up a workload of the pods or manifests.

    It counts if the additional pods would be pending in the simulation. Without one, the verdict is about a single
    pod or the free capacity, and does not depend on the replica count.
    """
    cluster, pods, manifests, simulator = new.session.cluster, new.pods, new.manifests, new.simulator
    namespaces = {
        scaled.namespace for scaled in cluster.objects.all(ScaledObject).values() if scaled.spec.fallback
    }
    if not namespaces:
        return
    if simulator is not None:
        world, owners = (
            simulator.api_state,
            {task.workload for task in simulator.tasks if not task.was_pending},
        )
    elif namespaces := namespaces & {record.namespace for record in pods}:
        stored = (
            obj for kind in (ScaledObject, *WORKLOAD_TYPES) for obj in cluster.objects.all(kind).values()
        )
        world = ApiState(
            list(
                {
                    workload_key(obj): obj for obj in (*stored, *manifests) if obj.namespace in namespaces
                }.values()
            )
        )
        owners = {world.ownership.root_owner(record.pod.source) for record in pods if record.pod.source}
    else:
        return
    if not (counts := list(_fallback_counts(world, owners.union(map(workload_key, manifests))))):
        return
    targets = format_names([f"{user_facing_key(workload)} to {count}" for workload, count in counts])
    fits = None if simulator is None else _fallback_fits(simulator, counts)
    outlook = {True: "fits", False: "may not fit", None: "was not checked (use kschedctl simulate --scale)"}[
        fits
    ]
    text = f"if triggers fail, KEDA's fallback scales {targets}, which {outlook}"
    yield KEDA_FALLBACK.finding(
        text, [user_facing_key(workload) for workload, _ in counts], weight=unknown_if(fits is False)
    )


def _fallback_fits(simulator: Simulator, counts: Sequence[tuple[Workload, int]]) -> bool:
    if sum(count for _, count in counts) > _MAX_FALLBACK_PODS:
        return False  # the trial would be slow, so assume that it fails
    from kschedctl.simulation.replicas import scale

    with simulator.fork() as fork:
        for workload, count in counts:
            scale(fork.api_state, workload, count)
        fork.settle()
        return not fork.newly_unscheduled


def _fallback_counts(world: ApiState, simulated: set[WorkloadKey]) -> Iterator[tuple[Workload, int]]:
    from kschedctl.simulation.controllers.horizontal_autoscaler import (
        replica_bounds_by_workload,
        scale_target,
    )

    for key, bounds in replica_bounds_by_workload(world).items():
        fallback = bounds.source.spec.fallback if isinstance(bounds.source, ScaledObject) else None
        if fallback is None or not fallback.can_scale_up or bounds.paused:
            continue
        workload = scale_target(world, key) if simulated & {key, workload_key(bounds.source)} else None
        count = bounds.clamp(fallback.replicas)  # the fallback is a metric for the HPA, so the bounds apply
        if workload is not None and count > (replica_count(workload) or 0):
            yield workload, count
