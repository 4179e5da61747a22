"""The changes that make a whole question pass: their model, and the next step that they give."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Annotated, Final

from kschedctl.causes.steps.kinds import Proof, Trait, has_trait
from kschedctl.objects.phrases import format_names, lower_first, plural
from kschedctl.objects.report_object import ReportObject, doc
from kschedctl.reports.cause.model import RootCause
from kschedctl.reports.suggest.fixes import IF_ADMITTED, not_verified, proof_text
from kschedctl.reports.suggest.sentences import after_own_step, comes_first

_MAX_CHANGES: Final = 4


class RemedyNodes(ReportObject, frozen=True):
    """Copies of one node in one zone."""

    like: Annotated[str, doc("The existing node.")]
    zone: Annotated[str, doc("Their zone. Empty if the node has none.")]
    count: Annotated[int, doc("How many.")]


class RemedyChange(ReportObject, frozen=True, kw_only=True):
    """One change."""

    kind: Annotated[str, doc("The kind of fix, as named in a `--costs` file.")]
    text: Annotated[str, doc("The change as an instruction.")]
    subject: Annotated[str, doc("The workload, PDB or limit that it is for, if there is a single one.")]
    risk: Annotated[str, doc("`safe` or `trade-off`.")]
    consequence: Annotated[str, doc("What to expect from it.")]
    commands: Annotated[list[str], doc("Shell commands that make it, if kubectl can.")]
    nodes: Annotated[list[RemedyNodes], doc("The nodes that it adds.")] = []


class RemedyReport(ReportObject, frozen=True, kw_only=True):
    """Changes that were verified together, by asking the same question again."""

    changes: Annotated[list[RemedyChange], doc("The changes. All of them are needed.")]
    complete: Annotated[bool, doc("Whether the question passes with them. If not, they fix a part of it.")]
    remaining: Annotated[list[str], doc("The workloads that still lack pods.")] = []
    depends_on_order: Annotated[bool, doc("Whether it passes in some orders of events only.")] = False
    proof: Annotated[Proof | None, doc("In a failing `check`, how far they fix all of it, as in `fixes`.")] = None
    may_be_refused: Annotated[bool, doc("Whether admission could not be decided for one of the changes.")] = False


REMEDIES_DOC: Final = doc("Fixes for the whole question, best first. Empty if none was found.")


def is_fixed(remedies: Sequence[RemedyReport], workload: str) -> bool:
    """Return whether the first remedy gets a workload its pods, so that it needs no advice of its own."""
    return bool(remedies) and workload not in remedies[0].remaining


def has_change(remedies: Sequence[RemedyReport], subject: str) -> bool:
    """Return whether the first remedy changes an object."""
    return bool(remedies) and any(change.subject == subject for change in remedies[0].changes)


def is_complete(remedies: Sequence[RemedyReport]) -> bool:
    """Return whether the first remedy makes the question pass."""
    return bool(remedies) and remedies[0].complete


def remedy_rows(
    remedies: Sequence[RemedyReport], causes: Iterable[RootCause | None] = ()
) -> Iterator[tuple[str, str]]:
    """Yield the next step: the first remedy, then its alternatives. One of the `causes` may add its own step."""
    rows = list(_remedy_rows(remedies))
    for cause in filter(None, causes if rows else ()):
        if comes_first(cause, remedies[0].changes[0].kind):
            rows = after_own_step(cause, rows)
            break
        if cause.recurs:
            rows.append(("", not_verified(f"or {lower_first(cause.next_step)}")))
            break
    yield from rows


def _remedy_rows(remedies: Sequence[RemedyReport]) -> Iterator[tuple[str, str]]:
    for index, remedy in enumerate(remedies):
        label, (first, *others) = "" if index else "next step", remedy.changes
        if not others:
            text = f"or {lower_first(first.text)}" if index else first.text
            yield label, f"{text} ({'; '.join(filter(None, [_verified_text(remedy), _effect_text(first)]))})"
            continue
        yield label, f"Make these {len(remedy.changes)} changes ({_verified_text(remedy)}):"
        shown = remedy.changes if len(remedy.changes) <= _MAX_CHANGES else remedy.changes[: _MAX_CHANGES - 1]
        effects = [_effect_text(change) for change in shown]
        for number, (change, effect) in enumerate(zip(shown, effects, strict=True)):
            is_new_effect = effect and effect not in effects[:number]
            yield "", f"{number + 1}. {change.text}{f' ({effect})' if is_new_effect else ''}"
        if omitted := remedy.changes[len(shown) :]:
            subjects = format_names(list(dict.fromkeys(change.subject or change.text for change in omitted)), 2)
            yield "", f"{plural(len(omitted), 'more change')}, for {subjects}; see -o json"


def _verified_text(remedy: RemedyReport) -> str:
    if any(has_trait(change.kind, Trait.ASSUMED) for change in remedy.changes):
        return proof_text("assumed")
    if remedy.may_be_refused:
        return IF_ADMITTED
    if remedy.proof == "partial" and remedy.complete:  # the check still fails for another cause
        return f"{proof_text('passes')} for this cause"
    if remedy.proof:
        return proof_text(remedy.proof)
    if remedy.remaining:
        return f"{proof_text('passes')}, except for {format_names(remedy.remaining, 2)}"
    return proof_text("partial" if not remedy.complete else "some-orders" if remedy.depends_on_order else "passes")


def _effect_text(change: RemedyChange) -> str:
    return change.consequence if change.risk == "safe" else f"{change.risk}: {change.consequence}"
