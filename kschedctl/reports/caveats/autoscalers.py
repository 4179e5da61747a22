"""Caveats for replica counts that autoscalers should have set, or did not allow."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.objects.apps import ReplicaSet
from kschedctl.objects.autoscaling import HorizontalPodAutoscaler, ScaledObject
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import names_text
from kschedctl.reports.caveats.missing_kinds import Gaps
from kschedctl.reports.model import Caveat
from kschedctl.simulation.controllers.horizontal_autoscaler import autoscaled, scale_target
from kschedctl.simulation.modes import ReplicaMode
from kschedctl.simulation.replicas import scale
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.world import World
from kschedctl.sources.held_template import ELASTIC
from kschedctl.whatif.changes.changes import Autoscale, Change
from kschedctl.workloads import WORKLOADS, Workload, WorkloadKey, key_of, replicas_of
from kschedctl.workloads.workload import known_as

_MAX_FALLBACK_PODS: Final = 5000


def autoscaler_caveats(world: World, changes: Sequence[Change], gaps: Gaps) -> Iterator[Caveat]:
    """Yield the caveats of a simulation. Unreadable autoscalers count only if a bound was requested."""
    messages = list(dict.fromkeys(world.unscaled))
    if any(isinstance(change, Autoscale) and change.mode != ReplicaMode.CURRENT for change in changes):
        messages += [
            f"{gaps[kind].kind.plural} could not be read, so their workloads were not scaled (see snapshot rbac)"
            for kind in (HorizontalPodAutoscaler, ScaledObject)
            if kind in gaps
        ]
    if any(isinstance(change, Autoscale) and change.mode == ReplicaMode.MAX for change in changes):
        elastic = {known_as(rs) for rs in world.all(ReplicaSet) if ELASTIC in rs.metadata.annotations}
        messages += [
            f"{key} keeps its initial size: its own autoscaler is not simulated" for key in sorted(elastic)
        ]
    for message in messages:
        yield Caveat(code="replicas-not-applied", message=message, may_change_answer=True)


def keda_fallback_caveats(
    cluster: ClusterState,
    pods: Sequence[PodRecord],
    manifests: Sequence[TopLevel],
    simulator: Simulator | None,
) -> Iterator[Caveat]:
    """Yield a caveat if KEDA's fallback would scale up a workload of the pods or manifests.

    It counts if the additional pods would be pending in `simulator`. Without one, the verdict is about a single pod
    or the free capacity, and does not depend on the replica count.
    """
    namespaces = {
        scaled.namespace for scaled in cluster.objects.all(ScaledObject).values() if scaled.spec.fallback
    }
    if not namespaces:
        return
    if simulator is not None:
        world, owners = simulator.world, {task.workload for task in simulator.tasks if not task.was_pending}
    elif namespaces := namespaces & {record.namespace for record in pods}:
        stored = (obj for kind in (ScaledObject, *WORKLOADS) for obj in cluster.objects.all(kind).values())
        world = World(
            list({key_of(obj): obj for obj in (*stored, *manifests) if obj.namespace in namespaces}.values())
        )
        owners = {world.ownership.root(record.pod.source) for record in pods if record.pod.source}
    else:
        return
    if not (counts := list(_fallback_counts(world, owners.union(map(key_of, manifests))))):
        return
    targets = names_text([f"{known_as(workload)} to {count}" for workload, count in counts])
    fits = None if simulator is None else _fallback_fits(simulator, counts)
    outlook = {True: "fits", False: "may not fit", None: "was not checked (use kschedctl simulate --scale)"}[
        fits
    ]
    text = f"if triggers fail, KEDA's fallback scales {targets}, which {outlook}"
    yield Caveat(code="keda-fallback", message=text, may_change_answer=fits is False)


def _fallback_fits(simulator: Simulator, counts: Sequence[tuple[Workload, int]]) -> bool:
    if sum(count for _, count in counts) > _MAX_FALLBACK_PODS:
        return False  # the trial would be slow, so assume that it fails
    with simulator.fork() as fork:
        for workload, count in counts:
            scale(fork.world, workload, count)
        fork.settle()
        return not fork.stranded


def _fallback_counts(world: World, simulated: set[WorkloadKey]) -> Iterator[tuple[Workload, int]]:
    for key, bounds in autoscaled(world).items():
        fallback = bounds.source.spec.fallback if isinstance(bounds.source, ScaledObject) else None
        if fallback is None or not fallback.can_scale_up or bounds.paused:
            continue
        workload = scale_target(world, key) if simulated & {key, key_of(bounds.source)} else None
        count = bounds.clamp(fallback.replicas)  # the fallback is a metric for the HPA, so the bounds apply
        if workload is not None and count > (replicas_of(workload) or 0):
            yield workload, count
