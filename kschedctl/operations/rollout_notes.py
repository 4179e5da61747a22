"""Notes on stuck or unevenly spread rollouts, with fixes that are verified by another simulation."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.apps import Deployment, DeploymentStrategy, RollingUpdateDeployment
from kschedctl.objects.meta import TopLevel
from kschedctl.operations.cluster import Cluster
from kschedctl.reports.next_steps import SURGE_ADVICE
from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.apply import apply_manifests
from kschedctl.simulation.controllers.deployment import resolve_fenceposts
from kschedctl.simulation.modes import RolloutMode
from kschedctl.whatif.rollout_spread import (
    SpreadAfterRollout,
    spreads_after_rollout,
    with_spread_per_revision,
)
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec
from kschedctl.whatif.simulate import simulate as run_plan
from kschedctl.workloads import WorkloadKey, replica_count, workload_key
from kschedctl.workloads.replica_sets import HASH_LABEL

_DEPLOYMENT: Final = "Deployment"
_MAX_PODS_TO_RESIMULATE: Final = 500
"""A larger release is not simulated again to verify a fix for a few of its workloads."""


def rollout_notes(
    cluster: Cluster, options: SchedulingOptions, spec: SimulationSpec, result: SimulationResult
) -> list[str]:
    """Return notes on the result `result` of simulating `spec`."""
    return [*spread_notes(cluster, options, spec, result), *surge_steps(cluster, options, spec, result)]


def spread_notes(
    cluster: Cluster, options: SchedulingOptions, spec: SimulationSpec, result: SimulationResult
) -> list[str]:
    """Describe the rollouts that end unevenly spread, or that could."""
    spreads = spreads_after_rollout(result.session, result.tasks, result.rollouts)
    return [
        *_uneven_spread_notes(
            cluster, options, spec, result, [spread for spread in spreads if spread.is_violated]
        ),
        *_cross_revision_notes(result, spreads),
    ]


def _uneven_spread_notes(
    cluster: Cluster,
    options: SchedulingOptions,
    spec: SimulationSpec,
    result: SimulationResult,
    violated: Sequence[SpreadAfterRollout],
) -> list[str]:
    if not violated:
        return []
    manifests = with_spread_per_revision(spec.manifests, [spread.workload for spread in violated])
    fixed_manifests = [new for new, old in zip(manifests, spec.manifests, strict=True) if new != old]
    evenly_spread, verification_text = set[tuple[WorkloadKey, str]](), "verified"
    if fixed_manifests and (len(result.tasks) <= _MAX_PODS_TO_RESIMULATE or spec.replay is not None):
        evenly_spread = _evenly_spread(run_plan(cluster.session, options, replace(spec, manifests=manifests)))
    elif fixed_manifests:
        evenly_spread, verification_text = (
            _evenly_spread_afterward(result, fixed_manifests),
            "verified as a follow-up rollout",
        )
    return [
        f"{spread.workload} ends unevenly spread over {spread.topology_key}: "
        f"{', '.join(map(str, spread.domain_counts))} pods (skew "
        f"{spread.skew}, maxSkew {spread.max_skew}), because old pods were counted during the rollout"
        + (
            f". Set matchLabelKeys: [{HASH_LABEL}] on the constraint ({verification_text})"
            if (spread.workload, spread.topology_key) in evenly_spread
            else ""
        )
        for spread in violated
    ]


def _evenly_spread(result: SimulationResult) -> set[tuple[WorkloadKey, str]]:
    """Return the workloads and topology keys whose constraints hold, or none if the release does not complete."""
    if result.pending or result.stuck_rollouts:
        return set()
    spreads = spreads_after_rollout(result.session, result.tasks, result.rollouts)
    return {(spread.workload, spread.topology_key) for spread in spreads if not spread.is_violated}


def _evenly_spread_afterward(
    result: SimulationResult, fixed: Sequence[TopLevel]
) -> set[tuple[WorkloadKey, str]]:
    """Roll out the fix in the cluster that the release leaves, with the replica counts that it has there."""
    with result.simulator.fork() as fork:
        keys = [workload_key(obj) for obj in fixed]
        stored = list(filter(None, map(fork.api_state.ownership.workload, keys)))
        apply_manifests(fork.api_state, with_spread_per_revision(stored, keys), RolloutMode.ROLLING)
        fork.settle()
        return _evenly_spread(SimulationResult(fork, result.spec, result.session))


def _cross_revision_notes(result: SimulationResult, spreads: Sequence[SpreadAfterRollout]) -> Iterator[str]:
    """Warn about constraints that this rollout satisfies only because of its deletion order."""
    rolling_workloads = {update.workload for update in result.rollouts if update.steps > 1}
    for spread in spreads:
        if (
            spread.workload in rolling_workloads
            and not spread.is_violated
            and not spread.is_per_revision
            and spread.workload.kind == _DEPLOYMENT
        ):
            yield (
                f"{spread.workload}: its spread over {spread.topology_key} also counts old pods, so a "
                f"rollout can end uneven. This one ends with {', '.join(map(str, spread.domain_counts))} "
                f"(skew {spread.skew}, maxSkew "
                f"{spread.max_skew}). No change is needed now; to prevent it, set matchLabelKeys: [{HASH_LABEL}]"
            )


def surge_steps(
    cluster: Cluster, options: SchedulingOptions, spec: SimulationSpec, result: SimulationResult
) -> list[str]:
    """Suggest a strategy for Deployments that their own old pods block, unless a fix already does."""
    already_fixed = {
        tracked_pod.workload
        for tracked_pod in result.pending
        for fix in getattr(tracked_pod.inspected, "suggestions", ())
        if fix.changes[0].kind == "rollout"
    }
    stuck = {update.workload for update in result.stuck_rollouts} - already_fixed
    manifests = [_without_surge(obj, stuck) for obj in spec.manifests]
    if not stuck or manifests == list(spec.manifests):
        return []
    retry_result = run_plan(cluster.session, options, replace(spec, manifests=manifests))
    still_stuck = {update.workload for update in retry_result.stuck_rollouts}
    downtime = {
        workload_key(new): "its only replica stops first, which causes an outage"
        if replica_count(new) == 1
        else f"1 of {replica_count(new)} replicas is down at a time"
        for new, old in zip(manifests, spec.manifests, strict=True)
        if new is not old and isinstance(new, Deployment)
    }
    return [
        f"{key} is blocked by its own old pods. {SURGE_ADVICE} (verified by simulation; trade-off: {consequence})"
        for key, consequence in downtime.items()
        if key not in still_stuck
    ]


def _without_surge(obj: TopLevel, stuck: Collection[WorkloadKey]) -> TopLevel:
    """Make a stuck Deployment delete an old pod before it creates a new one."""
    if not isinstance(obj, Deployment) or workload_key(obj) not in stuck:
        return obj
    if not resolve_fenceposts(obj, replica_count(obj) or 0)[0]:
        return obj
    update = RollingUpdateDeployment(max_surge=0, max_unavailable=1)
    strategy = DeploymentStrategy(type="RollingUpdate", rolling_update=update)
    return replace(obj, spec=replace(obj.spec, strategy=strategy))
