"""Refuse a plan for so many new pods that its search, which simulates them all again and again, would not end."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads.workload import WorkloadKey, replica_count
from kschedctl.errors import UsageError
from kschedctl.operations.plan.scope import without_growth
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation
from kschedctl.simulation.controllers.horizontal_autoscaler import replica_bounds_by_workload
from kschedctl.whatif.simulate import applicable_changes, build_api_state

MAX_NEW_PODS: Final = 20_000
MAX_NEW_PODS_PER_POD: Final = 10
"""A large cluster may ask for more: as many as the highest percentage of `--grow` adds."""


def check_new_pod_count(prepared: PreparedSimulation) -> None:
    """Count the replicas that the manifests and changes add, before any pod is created.

    Raises:
        UsageError: They are too many.
    """
    session = prepared.cluster.session
    spec = without_growth(prepared.plan())
    if not (spec.manifests or spec.changes):
        return
    spec = replace(spec, changes=applicable_changes(session, spec))  # one may name a node of the pool's replacement
    api_state = build_api_state(session.objects, spec, runs_in_phases=False, session=session)
    all_bounds = replica_bounds_by_workload(api_state)
    added: dict[WorkloadKey, int] = {}
    for key in sorted({*api_state.scaled_workloads, *api_state.deployed}):
        if workload := api_state.ownership.workload(key):
            replicas = replica_count(workload) or 0
            replicas = all_bounds[key].clamp(replicas) if key in all_bounds else replicas
            added[key] = max(replicas - len(api_state.loaded.descendant_pods(key)), 0)
    limit = max(MAX_NEW_PODS, MAX_NEW_PODS_PER_POD * len(session.loaded_pods))
    if (total := sum(added.values())) > limit:
        largest = max(added, key=added.__getitem__)
        raise UsageError(
            f"cannot plan for {total:,} new pods: the limit for this cluster is {limit:,}",
            hint=f"Plan for fewer replicas of {largest}, and multiply the nodes.",
        )
