"""Build the reports of suggested fixes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from kschedctl.advice.commands import PodHome, commands_of
from kschedctl.advice.costs import cost_of
from kschedctl.advice.json_patch import document_of, in_words
from kschedctl.advice.measure import (
    Addition,
    Consequence,
    Departure,
    Edit,
    Measure,
    ObjectPatch,
    PodPatch,
    Reference,
    Replacement,
    pod_patches,
    risk_of,
)
from kschedctl.advice.proof import Displacement, Proof
from kschedctl.advice.risk import EFFECTS
from kschedctl.advice.search import Suggestion
from kschedctl.objects.kinds import BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import names_text, plural
from kschedctl.reports.suggest.model import (
    ChangeReport,
    EditReport,
    MoveReport,
    SuggestionReport,
    TargetReference,
)

_ONE_POD = "verified for one pod only"


def suggestion_reports(found: Sequence[Suggestion], home: PodHome) -> list[SuggestionReport]:
    """Report the fixes that can be made in the objects that define the pod."""
    return [
        SuggestionReport(
            text=one.text,
            cost=one.cost,
            node=one.proof.node,
            nodes=list(one.proof.nodes),
            preempts=list(one.proof.victims),
            moves=[_move(move) for move in one.proof.moves],
            needs_new_pod=home.needs_new_pod(one),
            changes=_changes(one, home),
            commands=commands_of(one, home),
            risk=str(one.risk),
            consequence="; ".join(dict.fromkeys(filter(None, _consequences(one, home)))),
            remaining=one.proof.remaining,
            one_pod_only=_is_for_one_pod(one.proof, home),
            change_in=(home.owner or home.source) if _edits_workload(one) else "",
        )
        for one in found
        if home.can_be_written(one)
    ]


def object_fix_report(
    change: Measure, target: Reference, nodes: Sequence[str], change_in: str
) -> SuggestionReport:
    """Report a verified change to one object, after which all affected pods are scheduled on `nodes`."""
    fix = Suggestion(
        (change,), cost_of((change,)), Proof(nodes[0], tuple(nodes), remaining=0), risk_of((change,))
    )
    return replace(suggestion_reports([fix], PodHome(target))[0], change_in=change_in)


def for_one_of_several(fix: SuggestionReport) -> SuggestionReport:
    """Mark a fix that was verified for one pod, although it is reported for several."""
    return replace(fix, remaining=None, one_pod_only=True, consequence=f"{fix.consequence}; {_ONE_POD}")


def _edits_workload(fix: Suggestion) -> bool:
    kinds = {change.kind for change in fix.changes}
    return "rollout" in kinds or ("gate" not in kinds and bool(pod_patches(fix.changes)))


def _consequences(fix: Suggestion, home: PodHome) -> Iterator[str]:
    proof = fix.proof
    yield from (change.note or EFFECTS[change.kind][1] for change in fix.changes)
    evicted = {
        f"{edit.target.namespace}/{edit.target.name}"
        for change in fix.changes
        if change.kind in ("move", "evict")
        for edit in change.edits
        if isinstance(edit, Departure)
    }
    for move in (move for move in proof.moves if move.pod in evicted):
        outcome = "is down until the autoscaler adds a node" if move.new_node else "stays pending"
        outcome = f"restarts on {move.target}" if move.target else outcome
        yield f"{move.pod.rpartition('/')[2]} {outcome if move.returns else 'is not recreated'}"
    if proof.victims:
        yield f"preempts {names_text(proof.victims, 2)}"
    if proof.restarts and home.file is None:
        yield f"the rollout restarts {plural(proof.restarts, 'pod')}"
    if home.needs_new_pod(fix):
        is_job = home.target.kind in ("Job", "CronJob")
        yield "the Job must be recreated and its progress is lost" if is_job else "the pod must be recreated"
    if proof.remaining:
        state = f"waiting for {proof.waits_for}" if proof.waits_for else "unscheduled"
        yield f"leaves {plural(proof.remaining, 'replica')} {state}"
    elif _is_for_one_pod(proof, home):
        yield _ONE_POD


def _is_for_one_pod(proof: Proof, home: PodHome) -> bool:
    return proof.remaining is None and (home.target.kind != "Pod" or bool(home.owner))


def _move(move: Displacement) -> MoveReport:
    return MoveReport(
        pod=move.pod,
        source=move.source,
        returns=move.returns,
        target=move.target or move.new_node,
        may_come_first=move.first,
    )


def _changes(one: Suggestion, home: PodHome) -> list[ChangeReport]:
    patches = {target: iter(home.patches(one, target) or ()) for target in home.targets}
    return [
        ChangeReport(
            kind=change.kind,
            text=change.text,
            note=change.note,
            edits=[report for edit in change.edits for report in _edits(edit, home, patches)],
        )
        for change in one.changes
    ]


def _edits(
    edit: Edit, home: PodHome, patches: Mapping[Reference, Iterator[list[dict[str, Any]]]]
) -> Iterator[EditReport]:
    match edit:
        case PodPatch():
            for target, own in patches.items():
                yield _edit(target, file=home.file, patch=next(own))
        case ObjectPatch(target, operations):
            file = home.manifests.files.get(target)
            yield _edit(target, file=file, patch=[dict(operation) for operation in operations])
        case Addition(objects):
            for obj in objects:
                yield _edit(_reference(obj), added=document_of(obj))
        case Replacement(obj):
            yield _edit(_reference(obj), added=document_of(obj), deleted=True)
        case Consequence():
            pass
        case Departure():
            yield _edit(edit.target, deleted=True)


def _edit(
    target: Reference,
    *,
    file: str | None = None,
    patch: list[dict[str, Any]] | None = None,
    added: dict[str, Any] | None = None,
    deleted: bool = False,
) -> EditReport:
    reference = TargetReference(kind=target.kind, namespace=target.namespace or None, name=target.name)
    words = [in_words(operation) for operation in patch or []]
    return EditReport(
        target=reference, file=file, patch=patch or [], words=words, added=added, deleted=deleted
    )


def _reference(obj: TopLevel) -> Reference:
    kind = BY_TYPE[type(obj)]
    return Reference(kind.kind, obj.namespace if kind.namespaced else "", obj.name)
