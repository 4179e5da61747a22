"""Lay out suggested fixes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from kschedctl.causes.steps.kinds import FixKind
from kschedctl.objects.json_patch import describe_operation
from kschedctl.objects.phrases import format_names, lower_first, plural
from kschedctl.reports.cause.model import RootCause
from kschedctl.reports.diagnostic.paragraphs import edit_lines
from kschedctl.reports.document import Block, FactList, Section, TextLines
from kschedctl.reports.model import ClusterSummary
from kschedctl.reports.suggest.fixes import FixReport, RemedyChange, not_verified, proof_text
from kschedctl.reports.suggest.next_step import step_of_fix
from kschedctl.scheduler.framework.rejection_cause import CauseCode

_MAX_NAMES = 3
_MAX_STEPS = 4
_REPAIR_KINDS = frozenset({FixKind.POOL_LIMIT, FixKind.PRIORITY, FixKind.PROFILE})
_LAST_RESORT_KINDS = frozenset({FixKind.REQUEST, FixKind.POD_LIMIT})


def action_rows(cause: RootCause | None, fixes: Sequence[FixReport], hint: str = "") -> list[tuple[str, str]]:
    """Return the verified fixes. The advice follows if there is none, or if none changes the cause.

    A `hint` replaces the cause's own advice.
    """
    rows = list(fix_rows(fixes))
    advice = hint or (cause.next_step if cause else "")
    if advice in ("", *(fix.steps[0].text for fix in fixes)):
        return rows
    if not rows:
        return [("next step", not_verified(advice))]
    if cause and not hint and comes_first(cause, fixes[0]):
        return after_own_step(cause, rows[:1])
    kinds = {kind for fix in fixes if fix.risk != "disruptive" for kind in fix.kinds}
    is_workaround = kinds <= _LAST_RESORT_KINDS or (cause and (hint or _outlasts(cause, kinds, fixes[0].risk)))
    if kinds.isdisjoint(_REPAIR_KINDS) and is_workaround:
        rows.append(("", not_verified(f"or {lower_first(advice)}")))
    return rows


def _outlasts(cause: RootCause, kinds: set[str], risk: str | None) -> bool:
    # A new node beside a volume is no safe fix if its zone may be down.
    needs_fallback = cause.code == CauseCode.VOLUME_TOPOLOGY and kinds == {FixKind.NEW_NODE} and risk != "safe"
    return cause.decisive or cause.recurs or needs_fallback


def comes_first(cause: RootCause, fix: FixReport) -> bool:
    """Return whether a cause's own step precedes the best verified fix."""
    return cause.next_step_first and bool(cause.next_step) and fix.steps[0].kind != FixKind.AUTOSCALE


def after_own_step(cause: RootCause, rows: Sequence[tuple[str, str]]) -> list[tuple[str, str]]:
    """Return the cause's own step, with the fixes in `rows` as alternatives."""
    (_, first), *others = rows
    return [("next step", not_verified(cause.next_step)), ("", f"or {lower_first(first)}"), *others]


def fix_rows(
    fixes: Sequence[FixReport], label: str = "next step", *, show_node: bool = True
) -> Iterator[tuple[str, str]]:
    """Yield one row for each fix that is not disruptive.

    With `show_node`, name the node that a smaller request fits.
    """
    for index, fix in enumerate(fix for fix in fixes if fix.risk != "disruptive"):
        row_label = "" if index else label
        first, *others = fix.steps
        if others:
            yield row_label, f"{'or make' if index else 'Make'} these {len(fix.steps)} changes ({proof_text(fix)}):"
            yield from (("", line) for line in _numbered_steps(fix.steps))
            continue
        text = f"or {lower_first(first.text)}" if index else first.text
        if show_node and fix.placement and fix.kinds == [FixKind.REQUEST]:
            text += f" to fit {fix.placement.node}"
        effect = "; ".join(filter(None, [proof_text(fix), _effect_text(first)]))
        yield row_label, f"{text} ({effect})" if fix.risk else text  # the first release rated no fix


def _numbered_steps(steps: Sequence[RemedyChange]) -> Iterator[str]:
    shown = steps if len(steps) <= _MAX_STEPS else steps[: _MAX_STEPS - 1]
    effects = list(map(_effect_text, shown))
    for number, (step, effect) in enumerate(zip(shown, effects, strict=True)):
        is_new_effect = effect and effect not in effects[:number]
        yield f"{number + 1}. {step.text}{f' ({effect})' if is_new_effect else ''}"
    if omitted := steps[len(shown) :]:
        subjects = format_names(list(dict.fromkeys(step.subject or step.text for step in omitted)), 2)
        yield f"{plural(len(omitted), 'more change')}, for {subjects}; see -o json"


def _effect_text(step: RemedyChange) -> str:
    return step.consequence if step.risk == "safe" else f"{step.risk}: {step.consequence}"


def question_rows(fixes: Sequence[FixReport], causes: Iterable[RootCause | None] = ()) -> list[tuple[str, str]]:
    """Return the first fix for a question, then its alternatives. One of the `causes` may add its own step."""
    rows = list(fix_rows(fixes))
    for cause in filter(None, causes if rows else ()):
        if comes_first(cause, fixes[0]):
            return after_own_step(cause, rows)
        if cause.recurs:
            return [*rows, ("", not_verified(f"or {lower_first(cause.next_step)}"))]
    return rows


def with_leading_clause(rows: Iterable[tuple[str, str]], leading_clause: str) -> Iterator[tuple[str, str]]:
    """Start the labeled row of `fix_rows` with a clause, if one is given."""
    for label, row_text in rows:
        yield (
            label,
            f"{leading_clause}, {lower_first(row_text)}" if label and leading_clause else row_text,
        )


def fix_sections(fixes: Sequence[FixReport], cluster: ClusterSummary | None = None) -> Iterator[Block]:
    """Yield a section for each fix, with its consequence and commands."""
    for fix_number, fix in enumerate(fixes, 1):
        step = step_of_fix(fix, cluster)
        (action,) = step.actions
        placement = fix.placement
        assert placement is not None
        feasible = f", {plural(len(placement.nodes), 'node')} feasible" if placement.nodes[1:] else ""
        rows = [
            ("risk", fix.risk),
            ("effect", " ".join([*action.price, *step.limits])),
            ("proof", "" if fix.proof == "passes" else step.proof),
            ("node", placement.node + feasible),
            ("cost", f"{placement.cost:g}"),
        ]
        blocks: list[Block] = [FactList.from_pairs([*(row for row in rows if row[1]), *_manifest_edit_rows(fix)])]
        edits = [line for edit in action.edits for line in (edit.location, *edit_lines(edit))]
        if edits or action.commands:
            blocks.append(TextLines([*edits, *action.commands], no_wrap=True))
        risk_marker = "[disruptive] " if fix.risk == "disruptive" else ""
        yield Section(f"{fix_number}. {risk_marker}{action.instruction}", blocks)


def _manifest_edit_rows(fix: FixReport) -> Iterator[tuple[str, str]]:
    """Describe the manifest edits that have neither lines nor a command, as in a report of an earlier release."""
    names_by_edit: dict[tuple[str, str, str], list[str]] = {}
    for edit in () if fix.steps[0].edits else fix.changes:
        if edit.file is not None and not any(edit.file in command for command in fix.steps[0].commands):
            namespace_prefix = f"{edit.object.namespace}/" if edit.object.namespace else ""
            for edit_text in map(describe_operation, edit.patch):
                object_names = names_by_edit.setdefault((edit.file, edit.object.kind, edit_text), [])
                object_names.append(f"{namespace_prefix}{edit.object.name}")
    for (file, kind, edit_text), object_names in names_by_edit.items():
        yield "edit", f"{file}, {kind} {format_names(object_names, _MAX_NAMES)}: {edit_text}"
