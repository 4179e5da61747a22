"""Combine the candidate fixes for a pod's single PVCs into fixes for the whole pod.

A pod is scheduled only if all its PVCs work on the same node. Suppose that PVC logs is missing, PVC a is bound in zone
1, and PVC b is bound in zone 2. Every combination must then create logs, and also replace either a or b.

A `ClaimUse` is one volume of the pod that refers to a PVC. `node_rows` are the rejected nodes, as rows of the
scheduler's node table.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

import numpy as np
from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.volumes.claims import ClaimUse, claim_uses
from kschedctl.control_plane.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.control_plane.scheduler.volumes.pod_volumes import VolumeClaimProblem, claim_problem
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep, CandidateSteps
from kschedctl.diagnosis.causes.steps.context import FixContext
from kschedctl.diagnosis.causes.steps.costs import COSTS, cheapest_first
from kschedctl.diagnosis.causes.volumes.unusable_pvc_fixes import (
    delete_conflicting_claim,
    missing_claim_fixes,
    missing_ephemeral_fixes,
    recreate_claim,
)
from kschedctl.diagnosis.causes.volumes.valid_pvc_fixes import is_used_by_other_pods, valid_claim_fixes

_MAX_COMBINATIONS: Final = 24
_MAX_BLOCKING_SETS: Final = 4
_PLUGINS: Final = frozenset({"VolumeBinding", "VolumeZone", "VolumeRestrictions"})


def pvc_fixes(context: FixContext, node_rows: Ints) -> Iterator[CandidateSteps]:
    """Yield groups of steps that may make all of the pod's PVCs work on one node.

    Every group fixes all the PVCs that are unusable everywhere. A group may also fix the PVCs that rule out one node.
    """
    fixes_by_unusable_claim = dict[ClaimUse, list[CandidateSteps]]()
    fixes_by_usable_claim = dict[ClaimUse, list[CandidateSteps]]()
    for claim_use in claim_uses(context.pod):
        is_unusable, fixes = _fixes_for_claim(context, claim_use, node_rows)
        alternatives = [fix if isinstance(fix, tuple) else (fix,) for fix in fixes]
        if is_unusable:
            fixes_by_unusable_claim[claim_use] = alternatives
        else:
            fixes_by_usable_claim[claim_use] = alternatives
    for required_steps in _cheapest_combinations(list(fixes_by_unusable_claim.values())):
        if required_steps:
            yield required_steps
        for blocking_set in _blocking_claim_sets(context, list(fixes_by_usable_claim), node_rows):
            for extra_steps in _cheapest_combinations(
                [fixes_by_usable_claim[claim_use] for claim_use in blocking_set]
            ):
                yield (*required_steps, *extra_steps)


def _cheapest_combinations(fixes_per_claim: list[list[CandidateSteps]]) -> Iterator[CandidateSteps]:
    """Return the cheapest ways to choose one fix for each PVC. Without PVCs, the only way is the empty one."""
    return islice(cheapest_first(fixes_per_claim, COSTS), _MAX_COMBINATIONS)


def _blocking_claim_sets(
    context: FixContext, claim_uses: Sequence[ClaimUse], node_rows: Ints
) -> list[tuple[ClaimUse, ...]]:
    """Return a few sets of PVCs, the smallest first. Each set holds the PVCs that keep the pod off one node."""
    single_sets: list[tuple[ClaimUse, ...]] = [(claim_use,) for claim_use in claim_uses]
    if len(claim_uses) < 2:
        return single_sets
    rejected_by_claim = {claim_use: _rejected_nodes(context, claim_use)[node_rows] for claim_use in claim_uses}

    def claims_blocking(node_index: int) -> tuple[ClaimUse, ...]:
        return tuple(claim_use for claim_use, is_rejected in rejected_by_claim.items() if is_rejected[node_index])

    distinct_sets = dict.fromkeys(claims_blocking(node_index) for node_index in range(len(node_rows)))
    blocking_sets = sorted(filter(None, distinct_sets), key=len)[:_MAX_BLOCKING_SETS]
    if () in distinct_sets:
        # Some node accepts each PVC alone. The PVCs may compete for one PV there, so a fix for any of them may help.
        blocking_sets += single_sets
    return list(dict.fromkeys(blocking_sets))


def _rejected_nodes(context: FixContext, claim_use: ClaimUse) -> Mask:
    """Return the mask of nodes that one PVC rules out, by filtering a copy of the pod that has only that volume."""
    pod = context.pod
    session = context.session
    with session.cluster.fork():
        volumes = tuple(volume for volume in pod.spec.volumes if volume.name == claim_use.volume)
        pod_record = session.add_candidate(replace(pod, spec=replace(pod.spec, volumes=volumes)))
        if isinstance(pod_record, AdmissionRejection):
            return np.ones(context.cluster.nodes.count, bool)
        return context.rejected_nodes(pod_record, _PLUGINS)


def _fixes_for_claim(
    context: FixContext, claim_use: ClaimUse, node_rows: Ints
) -> tuple[bool, Iterator[CandidateStep | CandidateSteps]]:
    """Return whether a PVC is unusable on every node, and its candidate fixes."""
    catalog = ClusterStorage.of(context.cluster).catalog
    claim = catalog.claims.get(claim_use.key)
    problem = claim_problem(claim_use, context.pod, catalog)
    if claim is None:
        if claim_use.ephemeral:
            return True, missing_ephemeral_fixes(context, claim_use, catalog)
        return True, missing_claim_fixes(context, claim_use, catalog)
    if problem is VolumeClaimProblem.NOT_OWNER:
        owner = claim.metadata.controller
        reason = f"it belongs to {owner.kind} {owner.name}" if owner else "it has no owner"
        return True, delete_conflicting_claim(context, claim_use, claim, reason)
    if problem in (VolumeClaimProblem.LOST, VolumeClaimProblem.DELETED):
        if is_used_by_other_pods(context, claim_use):
            return True, iter(())
        reason = "its volume is lost" if claim.status.phase == "Lost" else "it is being deleted"
        return True, recreate_claim(claim_use, claim, catalog, reason)
    is_unbound = problem is VolumeClaimProblem.UNBOUND
    volume_name = claim.spec.volume_name
    if not is_unbound and volume_name and volume_name not in catalog.volumes:
        return True, recreate_claim(claim_use, claim, catalog, f"PersistentVolume {volume_name} was not found")
    return is_unbound, valid_claim_fixes(context, claim_use, claim, node_rows, catalog)
