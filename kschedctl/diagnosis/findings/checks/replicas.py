"""Checks for replica counts that autoscalers should have set, or did not allow."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Final

from kschedctl.control_plane.workloads import WORKLOAD_TYPES, Workload, WorkloadKey, replica_count, workload_key
from kschedctl.control_plane.workloads.limits import MAX_GENERATED_PODS
from kschedctl.control_plane.workloads.workload import user_facing_key
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Prominence, Weight, unknown_if
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import CreatedPods, Disruptions, DrainedNodes, SettledCluster
from kschedctl.diagnosis.findings.wording import GRANT_ACCESS, PRINT_ROLE, listed, split_words, title_of
from kschedctl.objects.apps import ReplicaSet
from kschedctl.objects.patches.json_patch import add_op
from kschedctl.objects.reporting.proposal import Proposal, ProposedPatch
from kschedctl.objects.text.phrases import format_names
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler, ScaledObject
from kschedctl.simulation.modes import ReplicaMode
from kschedctl.simulation.stages import Stage
from kschedctl.sources.operators.embedded_template import ELASTIC

if TYPE_CHECKING:
    from kschedctl.objects.pod import Pod
    from kschedctl.simulation.simulator import Simulator
    from kschedctl.simulation.state.api_state import ApiState
    from kschedctl.whatif.simulate import SimulationResult

REPLICAS_NOT_APPLIED = register(
    "replicas-not-applied",
    Stage.APPLY,
    Weight.UNKNOWN,
    "A requested replica count or autoscaler bound could not be applied, or an autoscaler may undo a lower `--scale`.",
    "a replica count was not applied",
    "Set the replicas that you expect in the workload or its autoscaler, and run this again",
    excuse=Excuse.SHARED,
)
KEDA_FALLBACK = register(
    "keda-fallback",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "KEDA's fallback would run more replicas than were simulated. A note unless they would be pending.",
    "KEDA's fallback may not fit",
    "Lower fallback.replicas in the ScaledObject, or add the nodes for that many pods",
    can_change="yes",
    excuse=Excuse.SHARED,
)

REPLICAS_MAY_FALL = register(
    "replicas-may-fall",
    Stage.EVICT,
    Weight.UNKNOWN,
    "A PDB allows a drain only with added replicas, which an HPA or ScaledObject can remove again.",
    "an autoscaler may undo the added replicas",
    "Raise the minimum of the autoscaler instead of the replicas of the workload",
    excuse=Excuse.SHARED,
)
PREEMPTED_BY_CHANGES = register(
    "preempted-by-changes",
    Stage.SCHEDULE,
    Weight.NOTE,
    "Pods that a change such as `--scale` creates preempt others, before the pod in question is evaluated.",
    prominence=Prominence.ALWAYS,
)
GROWN_SHARE = register(
    "grown-share",
    Stage.APPLY,
    Weight.NOTE,
    "The share of the requested cpu whose replicas `--grow` has raised, and the stores that lack volumes to grow.",
    prominence=Prominence.REQUESTED,
)

_MAX_TRIAL_PODS: Final = 5000
"""The most replicas that a trial adds to a workload at once, and the largest fallback for which a fix is sought."""


@runs_on(SettledCluster)
def unscaled_workloads(settled_cluster: SettledCluster) -> Iterator[Finding]:
    """Report the counts that were not applied. Unreadable autoscalers count only for a bound or for growth."""
    api_state = settled_cluster.result.api_state
    changes = settled_cluster.result.spec.changes
    gaps = settled_cluster.cluster.gaps
    for reason in dict.fromkeys(api_state.ignored_scaling):
        yield REPLICAS_NOT_APPLIED.finding(split_words(reason), proposals=api_state.scaling_proposals.get(reason, ()))
    from kschedctl.whatif.changes.changes import Autoscale
    from kschedctl.whatif.changes.growth import Grow

    grows = any(isinstance(change, Grow) for change in changes)
    if grows or any(isinstance(change, Autoscale) and change.mode != ReplicaMode.CURRENT for change in changes):
        for kind in (HorizontalPodAutoscaler, ScaledObject):
            if kind in gaps:
                message = f"{gaps[kind].kind.plural} could not be read, so their workloads were not scaled"
                yield REPLICAS_NOT_APPLIED.finding(message, next_step=GRANT_ACCESS, commands=[PRINT_ROLE])
    if any(isinstance(change, Autoscale) and change.mode == ReplicaMode.MAX for change in changes):
        elastic = {user_facing_key(obj) for obj in api_state.all(ReplicaSet) if ELASTIC in obj.metadata.annotations}
        for key in sorted(elastic):
            yield REPLICAS_NOT_APPLIED.finding(
                f"{title_of(key)} keeps its initial size, because its own autoscaler is not simulated"
            )


@runs_on(SettledCluster)
def victims_of_changes(settled: SettledCluster) -> Iterator[Finding]:
    """Name the pods that are preempted while the cluster is prepared, since the report starts after that."""
    evictions = settled.result.evictions if settled.is_preparation else ()
    if victims := [eviction.victim for eviction in evictions if not eviction.was_scheduled_in_simulation]:
        yield PREEMPTED_BY_CHANGES.finding(f"pods from the simulated changes first preempt {format_names(victims)}")


@runs_on(SettledCluster)
def extent_of_growth(settled: SettledCluster) -> Iterator[Finding]:
    """Say how much of the cluster `--grow` has scaled, since single replicas and some stores keep their size."""
    from kschedctl.whatif.changes.growth import Grow

    result = settled.result
    if not any(isinstance(change, Grow) for change in result.spec.changes):
        return
    from kschedctl.whatif.growth.pools import grown_share, pools_of, share_text  # Only growth needs this import.

    state = result.api_state
    share = grown_share(pools_of(result.base_session.cluster, state.loaded), state.grown)
    message = f"replicas grew in workloads with {share_text(share)} in the cluster"
    if stores := sorted(key.full_name for key in state.short_of_disks):
        message += f", but more replicas of {format_names(stores)} would need new PersistentVolumes, and are left out"
    yield GROWN_SHARE.finding(message)


@runs_on(SettledCluster)
def scale_downs_that_may_not_last(settled: SettledCluster) -> Iterator[Finding]:
    """Report the workloads that `--scale` has left with fewer pods than their autoscaler chose for today's load."""
    from kschedctl.simulation.controllers.horizontal_autoscaler import replica_bounds_by_workload
    from kschedctl.whatif.changes.changes import Autoscale, Scale

    changes = settled.result.spec.changes
    assumes_other_load = any(
        isinstance(change, Autoscale) and change.mode != ReplicaMode.CURRENT for change in changes
    )
    if assumes_other_load or not any(isinstance(change, Scale) for change in changes):
        return
    api_state = settled.result.api_state
    for key, bounds in replica_bounds_by_workload(api_state).items():
        workload = api_state.ownership.workload(key)
        before = api_state.original.ownership.workload(key)
        if workload is None or before is None:
            continue
        replicas = replica_count(workload) or 0
        earlier_replicas = min(replica_count(before) or 0, bounds.maximum)
        if replicas < earlier_replicas and bounds.scales_out and bounds.is_active(replicas):
            autoscaler = title_of(workload_key(bounds.source))
            yield REPLICAS_NOT_APPLIED.finding(
                f"{autoscaler} may scale {title_of(key)} from {replicas} back to {earlier_replicas}",
                [key],
                evidence=["It does so unless the load falls, but this result uses the freed capacity."],
                next_step=f"To keep the lower count, lower the maximum of {autoscaler} too",
            )


@runs_on(DrainedNodes)
def replicas_of_drain(drained: DrainedNodes) -> Iterator[Finding]:
    """Report the added replicas on which a drain depends, if an autoscaler can remove them."""
    return _temporary_replicas(
        drained.result, lambda: (drained_pod.pod for drained_pod in drained.result.pods if drained_pod.wave)
    )


@runs_on(Disruptions)
def replicas_of_drainable(disruptions: Disruptions) -> Iterator[Finding]:
    """Like `replicas_of_drain`, for the drains of a scenario."""
    if disruptions.drains:
        yield from _temporary_replicas(
            disruptions.result, lambda: filter(None, (record.pod.source for record in disruptions.displaced))
        )


def _temporary_replicas(result: SimulationResult, evicted_pods: Callable[[], Iterable[Pod]]) -> Iterator[Finding]:
    from kschedctl.simulation.controllers.horizontal_autoscaler import replica_bounds_by_workload
    from kschedctl.simulation.eviction.disruption_budgets import DisruptionBudgets

    api_state = result.api_state
    floors = {}
    has_changes = result.spec.manifests or result.spec.changes
    for key, bounds in replica_bounds_by_workload(api_state).items() if has_changes else ():
        workload = api_state.ownership.workload(key)
        before = api_state.original.ownership.workload(key)
        # Under the same load, the autoscaler returns to the count from before.
        floor = bounds.clamp(max(1, (before and replica_count(before)) or 0))
        if workload and bounds.scales_in and floor < (replicas := replica_count(workload) or 0) and not bounds.paused:
            floors[key] = bounds, floor, replicas
    pdbs = DisruptionBudgets(api_state)
    for pod in evicted_pods() if floors else ():
        if (key := api_state.ownership.scale_owner(pod)) in floors:
            bounds, floor, replicas = floors.pop(key)
            for pdb in (pdb for pdb in pdbs.of(pod) if pdb.blocks_without(replicas - floor)):
                yield REPLICAS_MAY_FALL.finding(
                    f"an autoscaler can remove the added replicas of {key.full_name}, and PDB {pdb.name} then "
                    "allows no eviction",
                    [key],
                    evidence=[
                        f"{title_of(workload_key(bounds.source))} can scale it from {replicas} back to {floor}."
                    ],
                    next_step=f"Raise the minimum of {title_of(workload_key(bounds.source))} to {replicas}",
                    proposals=[bounds.raised("min", replicas)] if replicas <= bounds.maximum else (),
                )


@runs_on(CreatedPods)
def keda_fallback(created: CreatedPods) -> Iterator[Finding]:
    """Report that KEDA's fallback would scale up a workload of the pods or manifests.

    It counts if the additional pods would be pending in the simulation. Without one, the verdict is about a single
    pod or the free capacity, and does not depend on the replica count.
    """
    cluster = created.session.cluster
    pods = created.pods
    manifests = created.manifests
    simulator = created.simulator
    namespaces = {obj.namespace for obj in cluster.objects.all(ScaledObject).values() if obj.spec.fallback}
    if not namespaces:
        return
    from kschedctl.simulation.state.api_state import ApiState

    if simulator is not None:
        api_state = simulator.api_state
        owners = {tracked_pod.workload for tracked_pod in simulator.tasks if not tracked_pod.was_pending}
    elif namespaces := namespaces & {record.namespace for record in pods}:
        stored_objects = (
            obj for kind in (ScaledObject, *WORKLOAD_TYPES) for obj in cluster.objects.all(kind).values()
        )
        objects = (obj for obj in (*stored_objects, *manifests) if obj.namespace in namespaces)
        api_state = ApiState(list({workload_key(obj): obj for obj in objects}.values()))
        owners = {api_state.ownership.root_owner(record.pod.source) for record in pods if record.pod.source}
    else:
        return
    if not (fallback_counts := list(_fallback_counts(api_state, owners.union(map(workload_key, manifests))))):
        return
    targets_text = listed(f"{title_of(user_facing_key(workload))} to {count}" for workload, count in fallback_counts)
    fallback_fits = None if simulator is None else replicas_fit(simulator, fallback_counts)
    outlooks = {True: "fits", False: "may not fit", None: "simulate --scale can check"}
    yield KEDA_FALLBACK.finding(
        f"if triggers fail, KEDA's fallback scales {targets_text}, which {outlooks[fallback_fits]}",
        [user_facing_key(workload) for workload, _ in fallback_counts],
        weight=unknown_if(fallback_fits is False),
        proposals=_lower_fallback(simulator, fallback_counts) if simulator and not fallback_fits else (),
    )


def _lower_fallback(simulator: Simulator, counts: Sequence[tuple[Workload, int]]) -> list[Proposal]:
    """Propose the largest fallback that fits. Only the user can divide the capacity among several workloads."""
    from kschedctl.simulation.controllers.horizontal_autoscaler import replica_bounds_by_workload

    (workload, fallback), *others = counts
    bounds = replica_bounds_by_workload(simulator.api_state).get(workload_key(workload))
    if others or bounds is None or fallback > _MAX_TRIAL_PODS or simulator.newly_unscheduled:
        return []
    current = replica_count(workload) or 0
    higher_counts = range(current + 1, fallback)
    fitting = current + bisect_left(
        higher_counts, True, key=lambda count: not replicas_fit(simulator, [(workload, count)])
    )
    proposal = Proposal(
        f"Lower fallback.replicas to {fitting}",
        "That many replicas must then carry the load while the triggers fail.",
        [ProposedPatch.of(workload_key(bounds.source), add_op(fitting, "spec", "fallback", "replicas"))],
        other_advice=f"Add the nodes for {fallback} pods",
    )
    return [proposal] if fitting else []


def replicas_fit(simulator: Simulator, counts: Sequence[tuple[Workload, int]]) -> bool:
    """Return whether all new pods would run if the workloads had these replica counts at the same time.

    Large counts are reached in steps, so that the work ends once the cluster is full.
    """
    if sum(replicas for _, replicas in counts) > MAX_GENERATED_PODS:
        return False  # more than Kubernetes supports
    from kschedctl.simulation.workloads.replicas import scale

    with simulator.fork() as forked_simulator:
        added_count = 0
        is_complete = False
        while not (is_complete or forked_simulator.newly_unscheduled):
            added_count += _MAX_TRIAL_PODS
            is_complete = True
            for workload, replicas in counts:
                step_count = min(replicas, (replica_count(workload) or 0) + added_count)
                scale(forked_simulator.api_state, workload, step_count)
                is_complete &= step_count == replicas
            forked_simulator.settle()
        return not forked_simulator.newly_unscheduled


def _fallback_counts(api_state: ApiState, simulated_workloads: set[WorkloadKey]) -> Iterator[tuple[Workload, int]]:
    from kschedctl.simulation.controllers.horizontal_autoscaler import replica_bounds_by_workload, scale_target

    for target_key, replica_bounds in replica_bounds_by_workload(api_state).items():
        fallback = replica_bounds.source.spec.fallback if isinstance(replica_bounds.source, ScaledObject) else None
        if fallback is None or not fallback.can_scale_up or replica_bounds.paused:
            continue
        if not simulated_workloads & {target_key, workload_key(replica_bounds.source)}:
            continue
        workload = scale_target(api_state, target_key)
        # The fallback is a metric for the HPA, so the bounds apply.
        fallback_replicas = replica_bounds.clamp(fallback.replicas)
        if workload is not None and fallback_replicas > (replica_count(workload) or 0):
            yield workload, fallback_replicas
