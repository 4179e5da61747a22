"""Caveats for replica counts that autoscalers should have set, or did not allow."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.objects.apps import ReplicaSet
from kschedctl.objects.autoscaling import HorizontalPodAutoscaler, ScaledObject
from kschedctl.objects.phrases import names_text
from kschedctl.reports.caveats.missing_kinds import Gaps
from kschedctl.reports.model import Caveat
from kschedctl.simulation.controllers.horizontal_autoscaler import autoscaled, scale_target
from kschedctl.simulation.modes import ReplicaMode
from kschedctl.simulation.replicas import scale
from kschedctl.simulation.world import World
from kschedctl.sources.held_template import ELASTIC
from kschedctl.whatif.changes.changes import Autoscale, Change
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import Workload, key_of, replicas_of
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


def keda_fallback_caveat(run: SimulationResult) -> Caveat | None:
    """Return a caveat if KEDA's fallback would scale up a simulated workload. It counts if pods would be pending."""
    counts = list(_fallback_counts(run))
    if not counts:
        return None
    # Past this count the trial is slow, so assume that it fails.
    fits = sum(count for _, count in counts) <= _MAX_FALLBACK_PODS
    if fits:
        with run.simulator.fork() as fork:
            for workload, count in counts:
                scale(fork.world, workload, count)
            fork.settle()
            fits = not fork.stranded
    targets = names_text([f"{known_as(workload)} to {count}" for workload, count in counts])
    text = f"if triggers fail, KEDA's fallback scales {targets}, which {'fits' if fits else 'may not fit'}"
    return Caveat(code="keda-fallback", message=text, may_change_answer=not fits)


def _fallback_counts(run: SimulationResult) -> Iterator[tuple[Workload, int]]:
    if not any(scaled.spec.fallback for scaled in run.world.all(ScaledObject)):
        return
    simulated = {task.workload for task in run.tasks if not task.was_pending} | set(
        map(key_of, run.plan.manifests)
    )
    for key, bounds in autoscaled(run.world).items():
        fallback = bounds.source.spec.fallback if isinstance(bounds.source, ScaledObject) else None
        if fallback is None or not fallback.can_scale_up or bounds.paused:
            continue
        workload = scale_target(run.world, key) if simulated & {key, key_of(bounds.source)} else None
        count = bounds.clamp(fallback.replicas)  # the fallback is a metric for the HPA, so the bounds apply
        if workload is not None and count > (replicas_of(workload) or 0):
            yield workload, count
