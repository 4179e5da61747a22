"""Checks for the volumes and workloads that a change deletes, itself or through their owners."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.deletion import Deletion, Trigger
from kschedctl.diagnosis.findings.checks.kinds import gap_findings
from kschedctl.diagnosis.findings.deletion_words import safe_way, what_happens
from kschedctl.diagnosis.findings.finding import Finding, Prominence, Weight, blocker_if
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.required_kinds import Reading
from kschedctl.diagnosis.findings.subjects import CheckedScenario, SettledCluster
from kschedctl.diagnosis.findings.wording import agreeing, titles_of
from kschedctl.objects.reporting.loss import ChangeLoss, LossKind, loss_clauses, safeguard, worst_first
from kschedctl.objects.storage import PersistentVolume
from kschedctl.objects.text.phrases import as_sentence
from kschedctl.simulation.stages import Stage
from kschedctl.simulation.state.losses import lost_claims

if TYPE_CHECKING:
    from kschedctl.whatif.scenarios.erased_claims import ErasedClaim
    from kschedctl.whatif.scenarios.owner_deletions import Cascade

VOLUME_DELETED = register(
    "volume-deleted",
    Stage.APPLY,
    Weight.BLOCKER,
    "A bound PVC is [deleted](fixes.md#losses). It fails a gate if the release erases [data that is still "
    "needed, or is not its own](gate.md#erased-data). Otherwise, it is a note that every report shows.",
    "the release deletes {}",
    "Keep the PVC, or first set the reclaim policy of its PV to Retain",
    prominence=Prominence.ALWAYS,
    can_change="yes",
)
DELETED_BY_OWNER = register(
    "deleted-by-owner",
    Stage.APPLY,
    Weight.UNKNOWN,
    "A CRD takes resources with it that the change does not remove, or the answer depends on a race for pruning. "
    "It is a note if an [owner](gate.md#deletion-by-owners) only recreates workloads.",
    "the change may delete {}",
    "Make this change in two steps, so that nothing is deleted",
    prominence=Prominence.ALWAYS,
)
POSSIBLE_DELETION = replace(VOLUME_DELETED, summary="the release may delete {}")
_DELETION_NOTE = replace(VOLUME_DELETED, weight=Weight.NOTE, summary="", next_step="", can_change="both")
_RECREATION_NOTE = replace(DELETED_BY_OWNER, weight=Weight.NOTE, summary="", next_step="")


@runs_on(SettledCluster)
def deleted_volumes(settled: SettledCluster) -> Iterator[Finding]:
    """Name the PVCs that go. A blocked drain counts as finished, since the user is about to unblock it."""
    result = settled.result
    if losses := worst_first(lost_claims(result.api_state, result.leaving_pods)):
        yield _deletion_note(losses)


def _deletion_note(losses: Sequence[ChangeLoss]) -> Finding:
    clauses = list(loss_clauses(losses))
    return _DELETION_NOTE.finding(
        clauses[0], map(claim_key, losses), evidence=map(as_sentence, clauses[1:]), next_step=safeguard(losses)
    )


def claim_key(loss: ChangeLoss) -> WorkloadKey:
    """Identify the PVC of a loss."""
    return WorkloadKey("PersistentVolumeClaim", *loss.name.split("/", 1))


@runs_on(CheckedScenario)
def release_deletions(scenario: CheckedScenario) -> Iterator[Finding]:
    """Fail a release that erases the data of an application that goes on, and name the workloads that it stops."""
    from kschedctl.whatif.scenarios.erased_claims import erased_by_release  # only a gate needs them
    from kschedctl.whatif.scenarios.owner_deletions import find_cascades

    spec = scenario.result.spec
    if not (spec.manifests or spec.pruned or (spec.release and spec.release.base_objects)):
        return
    cascades = scenario.result.cached(find_cascades)
    erased = scenario.result.cached(erased_by_release)
    if needed := [claim for claim in erased if claim.evidence]:
        yield _erased_data(needed)
        if needed[0].loss.kind is not LossKind.DATA:  # The reclaim policy may be unknown.
            yield from gap_findings(scenario.cluster.gaps, [Reading(PersistentVolume, True)])
    if unneeded := [claim.loss for claim in erased if claim.cascade and not claim.evidence]:
        yield _deletion_note(unneeded)
    for cascade in cascades:
        if not any(claim.cascade is cascade for claim in needed):
            yield from _stopped_workloads(cascade)


def _erased_data(erased: Sequence[ErasedClaim]) -> Finding:
    first = erased[0]
    losses = [claim.loss for claim in erased]
    keys = list(map(claim_key, losses))
    clauses = list(loss_clauses(losses))
    cause, step = cause_and_step(first.cascade)
    deletion = first.cascade and first.cascade.deletion
    if not step or (deletion and deletion.trigger is Trigger.SWITCHES_PRUNING):  # Pruning for certain saves no data.
        step = safeguard(losses)
    is_race = first.cascade is not None and not first.cascade.is_certain
    return (POSSIBLE_DELETION if is_race else VOLUME_DELETED).finding(
        clauses[0],
        keys,
        weight=blocker_if(first.loss.kind is LossKind.DATA),
        evidence=map(as_sentence, filter(None, [cause, first.evidence, *clauses[1:]])),
        next_step=step,
    )


def cause_and_step(cascade: Cascade | None) -> tuple[str, str]:
    """Say why a cascade starts, and how to make the change without it."""
    if cascade is None:
        return "", ""
    names = sorted({cascade.definitions[key] for key in cascade.recreated_workloads if key in cascade.definitions})
    if names and cascade.is_certain:
        definitions = titles_of(WorkloadKey("CRD", "", name) for name in names)
        cause = f"deleting {definitions} deletes every resource of {agreeing(names, 'that kind', 'those kinds')}"
        pronoun = agreeing(names, "it", "them")
        return cause, f"Keep {definitions}, or protect {pronoun} from pruning in an earlier change"
    return (what_happens(cascade.deletion), safe_way(cascade.deletion)) if cascade.deletion else ("", "")


def _stopped_workloads(cascade: Cascade) -> Iterator[Finding]:
    keys = cascade.recreated_workloads
    if not keys or (cascade.deletion and cascade.deletion.awaited_owner):  # The last guard fails for those.
        return
    cause, step = cause_and_step(cascade)
    evidence = [as_sentence(cause)] if cause else []
    if cascade.is_certain and (lost := [key for key in keys if key in cascade.definitions]):
        text = f"{titles_of(lost)} would be deleted, with all pods"
        yield DELETED_BY_OWNER.finding(text, lost, evidence=evidence, next_step=step, can_change="yes")
    else:
        text = f"{titles_of(keys)} {'would' if cascade.is_certain else 'may'} be deleted and created again"
        yield _RECREATION_NOTE.finding(text, keys, evidence=evidence, next_step=step)


def doubt_about_race(keys: Sequence[WorkloadKey], deletion: Deletion, problem: str, *, fails: bool) -> Finding:
    """Return the doubt about removed objects that their owner may prune or keep. The answer is for keeping them."""
    outcome = agreeing(keys, "stays", "stay") if fails else agreeing(keys, "is pruned", "are pruned")
    return DELETED_BY_OWNER.finding(
        f"if {titles_of(keys)} {outcome}, {problem}",
        keys,
        evidence=[as_sentence(what_happens(deletion))],
        next_step=safe_way(deletion),
    )
