"""Notes on unevenly spread rollouts, with fixes that are verified by another simulation."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.findings.checks.placement import REPLICAS_END_TOGETHER
from kschedctl.objects.meta import TopLevel
from kschedctl.operations.cluster import Cluster
from kschedctl.reports.model import Caveat
from kschedctl.reports.summaries import caveat_of
from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.apply import apply_manifests
from kschedctl.simulation.modes import RolloutMode
from kschedctl.whatif.rollout_spread import (
    SpreadAfterRollout,
    newly_together,
    spreads_after_rollout,
    with_spread_per_revision,
)
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec
from kschedctl.whatif.simulate import simulate as run_plan
from kschedctl.workloads import WorkloadKey, workload_key
from kschedctl.workloads.replica_sets import HASH_LABEL

_DEPLOYMENT: Final = "Deployment"
_MAX_PODS_TO_RESIMULATE: Final = 500
"""A larger release is not simulated again to verify a fix for a few of its workloads."""


def rollout_notes(
    cluster: Cluster, options: SchedulingOptions, spec: SimulationSpec, simulation_result: SimulationResult
) -> list[str]:
    """Return notes on the result `simulation_result` of simulating `spec`."""
    uneven_notes, background_notes = spread_notes(cluster, options, spec, simulation_result)
    return [*uneven_notes, *background_notes]


def spread_notes(
    cluster: Cluster, options: SchedulingOptions, spec: SimulationSpec, simulation_result: SimulationResult
) -> tuple[list[str], list[str]]:
    """Describe the rollouts that end unevenly spread, and those that could."""
    spreads = spreads_after_rollout(simulation_result.session, simulation_result.tasks, simulation_result.rollouts)
    violated_spreads = [spread for spread in spreads if spread.is_violated]
    return (
        list(_uneven_spread_notes(cluster, options, spec, simulation_result, violated_spreads)),
        list(_cross_revision_notes(simulation_result, spreads)),
    )


def together_caveats(
    cluster: Cluster, options: SchedulingOptions, spec: SimulationSpec, result: SimulationResult
) -> Iterator[Caveat]:
    """Yield a note for each rollout that leaves replicas together which were apart."""
    if not (together := newly_together(result.api_state, result.rollouts)):
        return
    from kschedctl.causes.placement.wording import located_in  # few rollouts end that way

    repaired = _apart_per_revision(cluster, options, spec, result, list(together))
    places = spec.release.workload_locations if spec.release else {}
    for key, distribution in together.items():
        count = distribution.counts[distribution.fullest]
        place = located_in(distribution.topology_key, distribution.fullest)
        message = f"the rollout leaves {'both' if count == 2 else f'all {count:,}'} pods of {key.full_name} {place}"
        evidence = ["They run apart now."]
        step = ""
        if key in repaired:
            message += ", because its spread constraint also counts the old pods"
            step = f"Add matchLabelKeys: [{HASH_LABEL}] to that constraint. With it, the simulated pods end apart"
        finding = REPLICAS_END_TOGETHER.finding(
            message, [key], place=places.get(key), evidence=evidence, next_step=step
        )
        caveat = caveat_of(finding, cluster.allowed_caveats)
        # The headline is for a workload that has asked to be spread.
        yield caveat if distribution.rule else replace(caveat, summary="")


def _apart_per_revision(
    cluster: Cluster,
    options: SchedulingOptions,
    spec: SimulationSpec,
    result: SimulationResult,
    workloads: Sequence[WorkloadKey],
) -> set[WorkloadKey]:
    """Return the workloads whose replicas end apart if their constraints count only the new revision."""
    manifests = with_spread_per_revision(spec.manifests, workloads)
    changed = {workload_key(new) for new, old in zip(manifests, spec.manifests, strict=True) if new != old}
    if not changed or len(result.tasks) > _MAX_PODS_TO_RESIMULATE:
        return set()
    trial = run_plan(cluster.session, options, replace(spec, manifests=manifests))
    return changed.difference(newly_together(trial.api_state, trial.rollouts)) if trial.succeeds else set()


def _uneven_spread_notes(
    cluster: Cluster,
    options: SchedulingOptions,
    spec: SimulationSpec,
    result: SimulationResult,
    violated_spreads: Sequence[SpreadAfterRollout],
) -> list[str]:
    if not violated_spreads:
        return []
    manifests = with_spread_per_revision(spec.manifests, [spread.workload for spread in violated_spreads])
    fixed_manifests = [fixed for fixed, original in zip(manifests, spec.manifests, strict=True) if fixed != original]
    evenly_spread = set[tuple[WorkloadKey, str]]()
    verification_text = "verified"
    if fixed_manifests and (len(result.tasks) <= _MAX_PODS_TO_RESIMULATE or spec.replay is not None):
        evenly_spread = _evenly_spread(run_plan(cluster.session, options, replace(spec, manifests=manifests)))
    elif fixed_manifests:
        evenly_spread = _evenly_spread_afterward(result, fixed_manifests)
        verification_text = "verified as a follow-up rollout"
    return [
        f"{spread.workload} ends unevenly spread over {spread.topology_key}: "
        f"{', '.join(map(str, spread.domain_counts))} pods (skew "
        f"{spread.skew}, maxSkew {spread.max_skew}), because old pods were counted during the rollout"
        + (
            f". Set matchLabelKeys: [{HASH_LABEL}] on the constraint ({verification_text})"
            if (spread.workload, spread.topology_key) in evenly_spread
            else ""
        )
        for spread in violated_spreads
    ]


def _evenly_spread(result: SimulationResult) -> set[tuple[WorkloadKey, str]]:
    """Return the workloads and topology keys whose constraints hold, or none if the release does not complete."""
    if result.pending or result.stuck_rollouts:
        return set()
    spreads = spreads_after_rollout(result.session, result.tasks, result.rollouts)
    return {(spread.workload, spread.topology_key) for spread in spreads if not spread.is_violated}


def _evenly_spread_afterward(
    result: SimulationResult, fixed_manifests: Sequence[TopLevel]
) -> set[tuple[WorkloadKey, str]]:
    """Roll out the fix in the cluster that the release leaves, with the replica counts that it has there."""
    with result.simulator.fork() as fork:
        workload_keys = [workload_key(obj) for obj in fixed_manifests]
        stored_workloads = list(filter(None, map(fork.api_state.ownership.workload, workload_keys)))
        apply_manifests(fork.api_state, with_spread_per_revision(stored_workloads, workload_keys), RolloutMode.ROLLING)
        fork.settle()
        return _evenly_spread(SimulationResult(fork, result.spec, result.session))


def _cross_revision_notes(result: SimulationResult, spreads: Sequence[SpreadAfterRollout]) -> Iterator[str]:
    """Warn about constraints that this rollout satisfies only because of its deletion order."""
    rolling_workloads = {rollout.workload for rollout in result.rollouts if rollout.steps > 1}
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
