"""Notes on stuck or unevenly spread rollouts, with fixes that are verified by another simulation."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.apps import Deployment, DeploymentStrategy, RollingUpdateDeployment
from kschedctl.objects.meta import TopLevel
from kschedctl.questions.cluster import Cluster
from kschedctl.reports.next_steps import SURGE_ADVICE
from kschedctl.scheduling.options import SchedulingOptions
from kschedctl.simulation.apply import apply_manifests
from kschedctl.simulation.controllers.deployment import surge_and_unavailable
from kschedctl.simulation.modes import RolloutMode
from kschedctl.whatif.rollout_spread import SpreadAtEnd, by_revision, spreads_at_end
from kschedctl.whatif.simulate import Plan, SimulationResult
from kschedctl.whatif.simulate import simulate as run_plan
from kschedctl.workloads import WorkloadKey, key_of, replicas_of
from kschedctl.workloads.replicated import HASH_LABEL

_DEPLOYMENT: Final = "Deployment"
_MAX_PODS_REPEATED: Final = 500
"""A larger release is not simulated again to verify a fix for a few of its workloads."""


def rollout_notes(
    cluster: Cluster, options: SchedulingOptions, plan: Plan, found: SimulationResult
) -> list[str]:
    """Return notes on the result `found` of simulating `plan`."""
    return [*spread_notes(cluster, options, plan, found), *surge_steps(cluster, options, plan, found)]


def spread_notes(
    cluster: Cluster, options: SchedulingOptions, plan: Plan, found: SimulationResult
) -> list[str]:
    """Describe the rollouts that end unevenly spread, or that could."""
    spreads = spreads_at_end(found.session, found.tasks, found.rollouts)
    return [
        *_of_spread(cluster, options, plan, found, [one for one in spreads if one.broken]),
        *_of_both_revisions(found, spreads),
    ]


def _of_spread(
    cluster: Cluster,
    options: SchedulingOptions,
    plan: Plan,
    found: SimulationResult,
    broken: Sequence[SpreadAtEnd],
) -> list[str]:
    if not broken:
        return []
    manifests = by_revision(plan.manifests, [one.workload for one in broken])
    fixed = [new for new, old in zip(manifests, plan.manifests, strict=True) if new != old]
    even, verified = set[tuple[WorkloadKey, str]](), "verified"
    if fixed and (len(found.tasks) <= _MAX_PODS_REPEATED or plan.replay is not None):
        even = _evenly_spread(run_plan(cluster.session, options, replace(plan, manifests=manifests)))
    elif fixed:
        even, verified = _evenly_spread_afterward(found, fixed), "verified as a follow-up rollout"
    return [
        f"{one.workload} ends unevenly spread over {one.key}: {', '.join(map(str, one.counts))} pods (skew "
        f"{one.skew}, maxSkew {one.max_skew}), because old pods were counted during the rollout"
        + (
            f". Set matchLabelKeys: [{HASH_LABEL}] on the constraint ({verified})"
            if (one.workload, one.key) in even
            else ""
        )
        for one in broken
    ]


def _evenly_spread(result: SimulationResult) -> set[tuple[WorkloadKey, str]]:
    """Return the workloads and topology keys whose constraints hold, or none if the release does not complete."""
    if result.pending or result.stuck:
        return set()
    spreads = spreads_at_end(result.session, result.tasks, result.rollouts)
    return {(spread.workload, spread.key) for spread in spreads if not spread.broken}


def _evenly_spread_afterward(
    result: SimulationResult, fixed: Sequence[TopLevel]
) -> set[tuple[WorkloadKey, str]]:
    """Roll out the fix in the cluster that the release leaves, with the replica counts that it has there."""
    with result.simulator.fork() as fork:
        keys = [key_of(obj) for obj in fixed]
        stored = list(filter(None, map(fork.world.ownership.workload, keys)))
        apply_manifests(fork.world, by_revision(stored, keys), RolloutMode.ROLLING)
        fork.settle()
        return _evenly_spread(SimulationResult(fork, result.plan, result.session))


def _of_both_revisions(found: SimulationResult, spreads: Sequence[SpreadAtEnd]) -> Iterator[str]:
    """Warn about constraints that this rollout satisfies only because of its deletion order."""
    replacing = {update.workload for update in found.rollouts if update.steps > 1}
    for one in spreads:
        if (
            one.workload in replacing
            and not one.broken
            and not one.own_revision
            and one.workload.kind == _DEPLOYMENT
        ):
            yield (
                f"{one.workload}: its spread over {one.key} also counts old pods, so a "
                f"rollout can end uneven. This one ends with {', '.join(map(str, one.counts))} "
                f"(skew {one.skew}, maxSkew "
                f"{one.max_skew}). No change is needed now; to prevent it, set matchLabelKeys: [{HASH_LABEL}]"
            )


def surge_steps(
    cluster: Cluster, options: SchedulingOptions, plan: Plan, found: SimulationResult
) -> list[str]:
    """Suggest a strategy for Deployments that their own old pods block, unless a fix already does."""
    fixed = {
        task.workload
        for task in found.pending
        for fix in getattr(task.inspected, "suggestions", ())
        if fix.changes[0].kind == "rollout"
    }
    stuck = {update.workload for update in found.stuck} - fixed
    manifests = [_without_surge(obj, stuck) for obj in plan.manifests]
    if not stuck or manifests == list(plan.manifests):
        return []
    again = run_plan(cluster.session, options, replace(plan, manifests=manifests))
    left = {update.workload for update in again.stuck}
    downtime = {
        key_of(new): "its only replica stops first, which causes an outage"
        if replicas_of(new) == 1
        else f"1 of {replicas_of(new)} replicas is down at a time"
        for new, old in zip(manifests, plan.manifests, strict=True)
        if new is not old and isinstance(new, Deployment)
    }
    return [
        f"{key} is blocked by its own old pods. {SURGE_ADVICE} (verified by simulation; trade-off: {consequence})"
        for key, consequence in downtime.items()
        if key not in left
    ]


def _without_surge(obj: TopLevel, stuck: Collection[WorkloadKey]) -> TopLevel:
    """Make a stuck Deployment delete an old pod before it creates a new one."""
    if not isinstance(obj, Deployment) or key_of(obj) not in stuck:
        return obj
    if not surge_and_unavailable(obj, replicas_of(obj) or 0)[0]:
        return obj
    update = RollingUpdateDeployment(max_surge=0, max_unavailable=1)
    strategy = DeploymentStrategy(type="RollingUpdate", rolling_update=update)
    return replace(obj, spec=replace(obj.spec, strategy=strategy))
