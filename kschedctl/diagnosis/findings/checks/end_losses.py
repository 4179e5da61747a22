"""The findings of a gate's last guard: what the cluster has lost with a change, and has not without it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from kschedctl.diagnosis.findings.checks.deleted_volumes import (
    POSSIBLE_DELETION,
    VOLUME_DELETED,
    cause_and_step,
    claim_key,
)
from kschedctl.diagnosis.findings.finding import Finding, Prominence, Weight, blocker_if
from kschedctl.diagnosis.findings.registry import register
from kschedctl.diagnosis.findings.wording import agreeing, titles_of
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.reporting.loss import LossKind, loss_clauses, safeguard
from kschedctl.objects.text.phrases import as_sentence, plural
from kschedctl.simulation.stages import Stage

if TYPE_CHECKING:
    from kschedctl.whatif.scenarios.displaced_pods import Displacement
    from kschedctl.whatif.scenarios.owner_deletions import Cascade
    from kschedctl.whatif.scenarios.unmeant_deletions import Bystander, UndeclaredClaim

LOST_BY_CHANGE = register(
    "lost-by-change",
    Stage.APPLY,
    Weight.BLOCKER,
    "A gate ends with [a loss](gate.md#losses) that it does not have without the change: running pods that get no "
    "node again, or a workload that is deleted unasked.",
    "the change stops {}",
    "Make room first, or keep what the change deletes",
    prominence=Prominence.ALWAYS,
    can_change="yes",
)
_DISPLACED: Final = replace(LOST_BY_CHANGE, stage=Stage.SCHEDULE, summary="the change displaces pods of {}")
_POSSIBLE_LOSS: Final = replace(LOST_BY_CHANGE, summary="the change may stop {}")
_OPERATOR_CHAIN: Final = "The input does not show whether an operator has made {} for this application."


def displaced_pods(displaced: Sequence[Displacement]) -> Finding:
    """Report running pods that end up without a node. The first workload stands for all."""
    first = displaced[0]
    keys = [each.workload for each in displaced]
    if first.workload.kind == "Pod":
        text = f"{first.workload.in_words} would be preempted, and nothing recreates it"
    else:
        text = f"{first.workload.in_words} would lose {first.lost} of its {plural(first.running, 'running pod')}"
    evidence = ["Without this change, that does not happen."]
    step = "Add nodes before this change"
    if first.preemptors:
        preemptors = titles_of(first.preemptors)
        evidence = [f"This change lets {preemptors} preempt {'it' if first.lost == 1 else 'them'}."]
        step += f", or lower the priority of {preemptors}"
    if others := keys[1:]:
        evidence.append(as_sentence(f"{titles_of(others)} would lose running pods too"))
    return _DISPLACED.finding(text, keys, blocks=keys, evidence=evidence, next_step=step)


def undeclared_data(claims: Sequence[UndeclaredClaim]) -> Iterator[Finding]:
    """Report erased PVCs that the base revision has not made, the certain losses first."""
    groups = group_pairs((claim.is_certain, claim) for claim in claims)
    for is_certain, own in sorted(groups.items(), reverse=True):
        losses = [claim.erased.loss for claim in own]
        keys = list(map(claim_key, losses))
        first, *others = loss_clauses(losses)
        cause, step = cause_and_step(own[0].erased.cascade)
        if own[0].goes_with_namespace and not step:
            step = f"Keep Namespace {keys[0].namespace} in the manifests"
        pronoun = agreeing(keys, "it", "them")
        evidence = [*filter(None, [cause, *others]), f"the base revision declares neither {pronoun} nor an owner"]
        is_deleted = losses[0].kind is LossKind.DATA
        yield (VOLUME_DELETED if is_deleted else POSSIBLE_DELETION).finding(
            first,
            keys,
            weight=blocker_if(is_certain),
            evidence=[
                *map(as_sentence, evidence),
                _OPERATOR_CHAIN.format(pronoun) if is_deleted and not is_certain else "",
            ],
            next_step=step or safeguard(losses),
        )


def bystanders(found: Sequence[Bystander]) -> Iterator[Finding]:
    """Report the workloads that go with a Namespace or a CRD, although the base revision has not made them."""
    for (holder, is_certain), own in group_pairs(((each.holder, each.is_certain), each) for each in found).items():
        keys = [each.workload for each in own]
        cascade = own[0].cascade
        is_deleted = cascade is None or cascade.is_certain
        cause, step = cause_and_step(cascade) if holder.kind == "Namespace" else ("", "")
        pronoun = agreeing(keys, "it", "them")
        evidence = [*filter(None, [cause]), f"the base revision declares neither {pronoun} nor an owner"]
        yield (LOST_BY_CHANGE if is_certain else _POSSIBLE_LOSS).finding(
            f"{titles_of(keys)} {'would' if is_deleted else 'may'} be deleted with {holder.in_words}",
            keys,
            weight=blocker_if(is_certain),
            evidence=[
                *map(as_sentence, evidence),
                _OPERATOR_CHAIN.format(pronoun) if is_deleted and not is_certain else "",
            ],
            next_step=step or f"Keep {holder.in_words} in the manifests",
        )


def awaiting_sync(cascade: Cascade) -> Iterator[Finding]:
    """Report the workloads that their old owner deletes, and that stay down until someone syncs the new one."""
    keys = cascade.recreated_workloads
    if not (keys and cascade.deletion and (awaited := cascade.deletion.awaited_owner)):
        return
    cause, step = cause_and_step(cascade)
    is_certain = cascade.is_certain
    yield (LOST_BY_CHANGE if is_certain else _POSSIBLE_LOSS).finding(
        f"{titles_of(keys)} {'would' if is_certain else 'may'} be deleted until someone syncs {awaited.in_words}",
        keys,
        weight=blocker_if(is_certain),
        evidence=[as_sentence(cause)],
        next_step=step,
    )
