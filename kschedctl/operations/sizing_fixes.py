"""Search for the settings that make `capacity` or `plan` fail. Nodes are what those commands count themselves."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import islice
from typing import Final

from msgspec.structs import replace

from kschedctl.advice.best_effort import best_effort, candidate_errors
from kschedctl.advice.fix import Fix
from kschedctl.causes.steps.edits import Reference
from kschedctl.objects.apps import Deployment, ReplicaSet, StatefulSet
from kschedctl.operations.fixes import Advice
from kschedctl.operations.inspectors import add_causes, inspector
from kschedctl.operations.prepared import PreparedSimulation
from kschedctl.whatif.changes.changes import AddNode, Scale
from kschedctl.whatif.changes.object_changes import with_patches
from kschedctl.whatif.changes.replicas import ReplicaSource
from kschedctl.whatif.orders import Question
from kschedctl.whatif.simulate import SimulationSpec, simulate
from kschedctl.workloads import replica_count

_MAX_FIXES: Final = 2
_MAX_NEW_PODS: Final = 500


@best_effort
def sizing_fixes(
    prepared: PreparedSimulation, spec: SimulationSpec, passes: Callable[[PreparedSimulation], bool]
) -> list[Fix]:
    """Return the fixes for a simulation of `spec` with which the command itself `passes`."""
    cluster = prepared.cluster
    without_fixes = cluster.with_options(replace(cluster.options, fixes=False))
    verified = []
    with candidate_errors():
        first = simulate(cluster.session, prepared.scheduling, spec, inspector=inspector(cluster, prepared.head))
        add_causes(first, cluster)
        fixes = Advice(prepared, prepared.scheduling, first, Question()).fixes
        settings = (fix for fix in fixes if not any(isinstance(change, AddNode) for change in fix.changes))
        for fix in islice((fix for fix in settings if fix.is_complete), _MAX_FIXES):
            options = replace(prepared.options, changes=[*prepared.options.changes, *fix.changes], change_texts=None)
            release = with_patches(prepared.release, fix.changes, cluster.pod_templates)
            if passes(PreparedSimulation(without_fixes.with_autoscaler_changes(fix.changes), options, release)):
                verified.append(fix)
    return verified


def spec_with_sets(prepared: PreparedSimulation, sources: Sequence[ReplicaSource], sets: int) -> SimulationSpec:
    """Return a simulation in which each counted workload has the pods of some more sets."""
    spec = prepared.plan(ignore_pending=True, count_excess_pods=True)
    scalings = []
    for source in sources:
        if isinstance(source.source, Deployment | StatefulSet | ReplicaSet):
            live = prepared.cluster.records.store.ownership.workload(source.key)
            count = ((live and replica_count(live)) or 0) + min(sets * source.pods_per_set, _MAX_NEW_PODS)
            scalings.append(Scale(Reference(*source.key).path, count))
    return replace(spec, changes=[*spec.changes, *scalings])
