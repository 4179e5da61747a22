"""Test the edits with which rollouts end evenly spread. No edit changes which running pods a constraint counts."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.workloads import WorkloadKey, replica_count, workload_key
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.replica_sets import HASH_LABEL
from kschedctl.diagnosis.advice.best_effort import fix_errors
from kschedctl.diagnosis.advice.question import NO_BETTER, FixOutcome
from kschedctl.diagnosis.causes.changes.rollouts import without_surge
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.step import ChangeStep
from kschedctl.objects.apps import Deployment
from kschedctl.objects.patches.json_patch import add_op
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.shared.fixes.questions import definitions_of, fixes_among
from kschedctl.simulation.controllers.deployment import resolve_fenceposts
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.changes.object_changes import JsonPatch, with_patches
from kschedctl.whatif.rollout_spread import can_count_per_revision
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec, simulate

_MAX_WORKLOADS: Final = 20
"""Each edit is checked against the whole release and all earlier edits, so their cost grows faster than the input."""


def spreading_steps(
    cluster: Cluster,
    options: SchedulingOptions,
    spec: SimulationSpec,
    result: SimulationResult,
    find_uneven: Callable[[SimulationResult], Collection[WorkloadKey]],
    *,
    is_follow_up: bool = False,
) -> dict[WorkloadKey, ChangeStep]:
    """Return a tested step for each of the first uneven workloads that has one.

    A follow-up is rolled out in the cluster that the release leaves, which is cheaper than repeating the release.
    """
    in_release = set(map(workload_key, spec.manifests))
    keys = [key for key in find_uneven(result) if key in in_release][:_MAX_WORKLOADS]
    alternatives = {key: list(_edits(result.api_state, key)) for key in keys}

    def outcome(trial: SimulationResult, changes: Sequence[Change]) -> FixOutcome:
        edited = frozenset(key for key in keys if any(step.changes[0] in changes for step in alternatives[key]))
        if trial.pending or trial.stuck_rollouts:
            return replace(NO_BETTER, remaining=edited)
        even = {rollout.workload for rollout in trial.rollouts}.difference(find_uneven(trial))
        return FixOutcome() if edited <= even else replace(NO_BETTER, remaining=edited - even)

    def ask(changes: Sequence[Change]) -> FixOutcome:
        if not is_follow_up:
            manifests = with_patches(ManifestSet(tuple(spec.manifests)), changes, None).objects
            return outcome(simulate(cluster.session, options, replace(spec, manifests=manifests)), changes)
        with result.simulator.fork() as fork:
            for change in changes:
                change.apply(fork.api_state)
            fork.settle()
            return outcome(SimulationResult(fork, result.spec, result.session), changes)

    with fix_errors():
        steps = [[(step,) for step in own] for own in alternatives.values()]
        fixes = fixes_among(steps, definitions_of(cluster, spec.release), ask, keys, "result")
        return {key: step for fix in fixes if fix.is_complete for step in fix.steps for key in step.workloads}
    return {}


def _edits(store: Store, key: WorkloadKey) -> Iterator[ChangeStep]:
    deployment = store.ownership.workload(key)
    if not isinstance(deployment, Deployment):
        return
    target = Reference(*key)
    constraints = deployment.spec.template.spec.topology_spread_constraints
    path = ("spec", "template", "spec", "topologySpreadConstraints")
    operations = [
        add_op([*constraint.match_label_keys, HASH_LABEL], *path, index, "matchLabelKeys")
        for index, constraint in enumerate(constraints)
        if can_count_per_revision(store, key, constraint)
    ]
    if operations:
        text = f"Set matchLabelKeys: [{HASH_LABEL}] on the constraint"
        yield ChangeStep(FixKind.SPREAD_ADD, text, (JsonPatch(target.path, operations),), workloads=frozenset([key]))
    replicas = replica_count(deployment) or 0
    if constraints and resolve_fenceposts(deployment, replicas)[0]:
        price = "an outage" if replicas == 1 else "one replica"
        text = f"At the cost of {price} during each rollout, set maxSurge: 0 and maxUnavailable: 1"
        patch = JsonPatch(target.path, without_surge(target).operations)
        yield ChangeStep(FixKind.ROLLOUT, text, (patch,), workloads=frozenset([key]))
