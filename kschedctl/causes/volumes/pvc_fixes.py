"""Combine the fixes for all of a pod's PVCs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

import numpy as np
from msgspec.structs import replace

from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.causes.steps.candidate import CandidateStep, CandidateSteps
from kschedctl.causes.steps.context import FixContext
from kschedctl.causes.steps.costs import COSTS, cheapest_first
from kschedctl.causes.volumes.unusable_pvc_fixes import (
    delete_conflicting_claim,
    missing_claim_fixes,
    missing_ephemeral_fixes,
    recreate_claim,
)
from kschedctl.causes.volumes.valid_pvc_fixes import valid_claim_fixes
from kschedctl.scheduler.cache.arrays import Ints, Mask
from kschedctl.scheduler.volumes.claims import ClaimUse, claim_uses
from kschedctl.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.scheduler.volumes.pod_volumes import VolumeClaimProblem, claim_problem

_MAX_COMBINATIONS: Final = 24
_MAX_SETS: Final = 4
_PLUGINS: Final = frozenset({"VolumeBinding", "VolumeZone", "VolumeRestrictions"})


def pvc_fixes(context: FixContext, node_rows: Ints) -> Iterator[CandidateSteps]:
    """Fix every unusable PVC, and then those that rule out some nodes."""
    unusable_fixes = dict[ClaimUse, list[CandidateSteps]]()
    other_fixes = dict[ClaimUse, list[CandidateSteps]]()
    for claim_use in claim_uses(context.pod):
        is_broken, fixes = _fixes_for(context, claim_use, node_rows)
        (unusable_fixes if is_broken else other_fixes)[claim_use] = [
            fix if isinstance(fix, tuple) else (fix,) for fix in fixes
        ]
    for required_steps in islice(cheapest_first(list(unusable_fixes.values()), COSTS), _MAX_COMBINATIONS):
        if required_steps:
            yield required_steps
        for blocking_set in _blocking_sets(context, list(other_fixes), node_rows):
            for extra_steps in islice(
                cheapest_first([other_fixes[claim_use] for claim_use in blocking_set], COSTS), _MAX_COMBINATIONS
            ):
                yield (*required_steps, *extra_steps)


def _blocking_sets(context: FixContext, claim_uses: Sequence[ClaimUse], node_rows: Ints) -> list[tuple[ClaimUse, ...]]:
    """Return the sets of PVCs that rule out a node, smallest first."""
    single_sets: list[tuple[ClaimUse, ...]] = [(claim_use,) for claim_use in claim_uses]
    if len(claim_uses) < 2:
        return single_sets
    rejected_masks = [_rejected_nodes(context, claim_use)[node_rows] for claim_use in claim_uses]
    distinct_sets = dict.fromkeys(
        tuple(claim_use for claim_use, mask in zip(claim_uses, rejected_masks, strict=True) if mask[index])
        for index in range(len(node_rows))
    )
    smallest_sets = sorted(filter(None, distinct_sets), key=len)[:_MAX_SETS]
    return list(dict.fromkeys([*smallest_sets, *(single_sets if () in distinct_sets else ())]))


def _rejected_nodes(context: FixContext, claim_use: ClaimUse) -> Mask:
    """Return the mask of nodes that one volume rules out."""
    pod = context.pod
    session = context.session
    with session.cluster.fork():
        volumes = tuple(volume for volume in pod.spec.volumes if volume.name == claim_use.volume)
        pod_record = session.add_candidate(replace(pod, spec=replace(pod.spec, volumes=volumes)))
        if isinstance(pod_record, AdmissionRejection):
            return np.ones(context.cluster.nodes.count, bool)
        return context.rejected_nodes(pod_record, _PLUGINS)


def _fixes_for(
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
        reason = "its volume is lost" if claim.status.phase == "Lost" else "it is being deleted"
        return True, recreate_claim(claim_use, claim, catalog, reason)
    is_unbound = problem is VolumeClaimProblem.UNBOUND
    volume = claim.spec.volume_name
    if not is_unbound and volume and volume not in catalog.volumes:
        return True, recreate_claim(claim_use, claim, catalog, f"PersistentVolume {volume} was not found")
    return is_unbound, valid_claim_fixes(context, claim_use, claim, node_rows, catalog)
