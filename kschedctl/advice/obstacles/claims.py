"""Combine the fixes for all of a pod's PVCs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

import numpy as np
from msgspec.structs import replace

from kschedctl.admission.invalid import Invalid
from kschedctl.advice.costs import COSTS, cheapest_first
from kschedctl.advice.measure import Measure, Measures
from kschedctl.advice.obstacles.broken_claims import ephemeral_missing, made_anew, made_for_pod, missing
from kschedctl.advice.obstacles.other_claims import otherwise
from kschedctl.advice.situation import Ints, Mask, Situation
from kschedctl.volumes.claims import ClaimUse, claim_uses
from kschedctl.volumes.cluster_storage import ClusterStorage
from kschedctl.volumes.pod_volumes import VolumeClaimProblem, problem_of

_MAX_COMBINATIONS: Final = 24
_MAX_SETS: Final = 4
_PLUGINS: Final = frozenset({"VolumeBinding", "VolumeZone", "VolumeRestrictions"})


def claims(situation: Situation, rows: Ints) -> Iterator[Measures]:
    """Fix every unusable PVC, and then those that rule out some nodes."""
    broken, others = dict[ClaimUse, list[Measures]](), dict[ClaimUse, list[Measures]]()
    for use in claim_uses(situation.pod):
        is_broken, changes = _fixes_for(situation, use, rows)
        (broken if is_broken else others)[use] = [(change,) for change in changes]
    for needed in islice(cheapest_first(list(broken.values()), COSTS), _MAX_COMBINATIONS):
        if needed:
            yield needed
        for together in _blocking_sets(situation, list(others), rows):
            for more in islice(cheapest_first([others[use] for use in together], COSTS), _MAX_COMBINATIONS):
                yield (*needed, *more)


def _blocking_sets(situation: Situation, uses: Sequence[ClaimUse], rows: Ints) -> list[tuple[ClaimUse, ...]]:
    """Return the sets of PVCs that rule out a node, smallest first."""
    alone: list[tuple[ClaimUse, ...]] = [(use,) for use in uses]
    if len(uses) < 2:
        return alone
    masks = [_rejected_nodes(situation, use)[rows] for use in uses]
    kinds = dict.fromkeys(
        tuple(use for use, mask in zip(uses, masks, strict=True) if mask[at]) for at in range(len(rows))
    )
    smallest = sorted(filter(None, kinds), key=len)[:_MAX_SETS]
    return list(dict.fromkeys([*smallest, *(alone if () in kinds else ())]))


def _rejected_nodes(situation: Situation, use: ClaimUse) -> Mask:
    """Return the mask of nodes that one volume rules out."""
    pod, session = situation.pod, situation.session
    with session.cluster.fork():
        volumes = tuple(volume for volume in pod.spec.volumes if volume.name == use.volume)
        record = session.enter(replace(pod, spec=replace(pod.spec, volumes=volumes)))
        if isinstance(record, Invalid):
            return np.ones(situation.cluster.nodes.count, bool)
        return situation.refused(record, _PLUGINS)


def _fixes_for(situation: Situation, use: ClaimUse, rows: Ints) -> tuple[bool, Iterator[Measure]]:
    """Return whether a PVC is unusable on every node, and its candidate fixes."""
    catalog = ClusterStorage.of(situation.cluster).catalog
    claim = catalog.claims.get(use.key)
    problem = problem_of(use, situation.pod, catalog)
    if claim is None:
        return True, (ephemeral_missing if use.ephemeral else missing)(situation, use, catalog)
    if problem is VolumeClaimProblem.NOT_OWNER:
        owner = claim.metadata.controller
        why = f"it belongs to {owner.kind} {owner.name}" if owner else "it has no owner"
        return True, made_for_pod(situation, use, claim, why)
    if problem in (VolumeClaimProblem.LOST, VolumeClaimProblem.DELETED):
        why = "its volume is lost" if claim.status.phase == "Lost" else "it is being deleted"
        return True, made_anew(situation, use, claim, catalog, why)
    is_unbound, volume = problem is VolumeClaimProblem.UNBOUND, claim.spec.volume_name
    if not is_unbound and volume and volume not in catalog.volumes:
        return True, made_anew(situation, use, claim, catalog, f"PersistentVolume {volume} was not found")
    return is_unbound, otherwise(situation, use, claim, rows, catalog)
