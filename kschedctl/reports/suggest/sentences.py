"""Lay out suggested fixes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from kschedctl.causes.steps.kinds import Trait, has_trait
from kschedctl.objects.phrases import format_names, lower_first, plural
from kschedctl.reports.cause.model import RootCause
from kschedctl.reports.document import Block, FactList, Section, TextLines
from kschedctl.reports.suggest.fixes import IF_ADMITTED, not_verified, proof_text
from kschedctl.reports.suggest.model import SuggestionReport
from kschedctl.scheduler.framework.rejection_cause import CauseCode

_MAX_NAMES = 3
_REPAIR_KINDS = frozenset({"pool-limit", "priority", "profile"})
_LAST_RESORT_KINDS = frozenset({"request", "pod-limit"})


def action_rows(cause: RootCause | None, fixes: Sequence[SuggestionReport], hint: str = "") -> list[tuple[str, str]]:
    """Return the verified fixes. The advice follows if there is none, or if none changes the cause.

    A `hint` replaces the cause's own advice.
    """
    rows, advice = list(fix_rows(fixes)), hint or (cause.next_step if cause else "")
    if advice in ("", *(fix.text for fix in fixes)):
        return rows
    if not rows:
        return [("next step", not_verified(advice))]
    if cause and not hint and comes_first(cause, fixes[0].changes[0].kind):
        return after_own_step(cause, rows[:1])
    kinds = {change.kind for fix in fixes if fix.risk != "disruptive" for change in fix.changes}
    is_workaround = kinds <= _LAST_RESORT_KINDS or (cause and (hint or _outlasts(cause, kinds, fixes[0].risk)))
    if kinds.isdisjoint(_REPAIR_KINDS) and is_workaround:
        rows.append(("", not_verified(f"or {lower_first(advice)}")))
    return rows


def _outlasts(cause: RootCause, kinds: set[str], risk: str | None) -> bool:
    # A new node beside a volume is no safe fix if its zone may be down.
    needs_fallback = cause.code == CauseCode.VOLUME_TOPOLOGY and kinds == {"new-node"} and risk != "safe"
    return cause.decisive or cause.recurs or needs_fallback


def comes_first(cause: RootCause, fix_kind: str) -> bool:
    """Return whether a cause's own step precedes the best verified fix."""
    return cause.next_step_first and bool(cause.next_step) and fix_kind != "autoscale"


def after_own_step(cause: RootCause, rows: Sequence[tuple[str, str]]) -> list[tuple[str, str]]:
    """Return the cause's own step, with the fixes in `rows` as alternatives."""
    (_, first), *others = rows
    return [("next step", not_verified(cause.next_step)), ("", f"or {lower_first(first)}"), *others]


def fix_rows(
    fixes: Sequence[SuggestionReport], label: str = "next step", *, show_node: bool = True
) -> Iterator[tuple[str, str]]:
    """Yield one row for each fix that is not disruptive.

    With `show_node`, name the node that a smaller request fits.
    """
    for index, fix in enumerate(fix for fix in fixes if fix.risk != "disruptive"):
        node_clause = (
            f" to fit {fix.node}"
            if show_node and [fix_change.kind for fix_change in fix.changes] == ["request"]
            else ""
        )
        effect_clause = f" ({_effect_text(fix)})" if fix.risk else ""
        fix_text = f"or {lower_first(fix.text)}" if index else fix.text
        yield "" if index else label, f"{fix_text}{node_clause}{effect_clause}"


def _effect_text(fix: SuggestionReport) -> str:
    """Describe what to expect. "verified" sets a simulated fix apart from general advice."""
    is_verified = not fix.one_pod_only and not any(has_trait(change.kind, Trait.ASSUMED) for change in fix.changes)
    proof = proof_text("some-orders" if fix.depends_on_order else "passes") if is_verified else ""
    effect_phrases = [
        IF_ADMITTED if fix.may_be_refused else proof,
        fix.consequence if fix.risk == "safe" else f"{fix.risk}: {fix.consequence}",
        fix.change_in and f"change it in {fix.change_in}",
    ]
    return "; ".join(filter(None, effect_phrases))


def with_leading_clause(rows: Iterable[tuple[str, str]], leading_clause: str) -> Iterator[tuple[str, str]]:
    """Start the labeled row of `fix_rows` with a clause, if one is given."""
    for label, row_text in rows:
        yield (
            label,
            f"{leading_clause}, {lower_first(row_text)}" if label and leading_clause else row_text,
        )


def fix_sections(fixes: Sequence[SuggestionReport]) -> Iterator[Block]:
    """Yield a section for each fix, with its consequence and commands."""
    for fix_number, fix in enumerate(fixes, 1):
        node_text = f"{fix.node}, {plural(len(fix.nodes), 'node')} feasible" if fix.nodes[1:] else fix.node
        rows = [("risk", fix.risk), ("effect", fix.consequence), ("change in", fix.change_in), ("node", node_text)]
        facts = [*(row for row in rows if row[1]), ("cost", f"{fix.cost:g}"), *_manifest_edit_rows(fix)]
        blocks: list[Block] = [FactList.from_pairs(facts)]
        if fix.commands:
            blocks.append(TextLines(fix.commands, no_wrap=True))
        risk_marker = "[disruptive] " if fix.risk == "disruptive" else ""
        yield Section(f"{fix_number}. {risk_marker}{fix.text}", blocks)


def _manifest_edit_rows(fix: SuggestionReport) -> Iterator[tuple[str, str]]:
    """Describe the manifest edits that have no command."""
    names_by_edit: dict[tuple[str, str, str], list[str]] = {}
    for edit in (edit for change in fix.changes for edit in change.edits):
        if edit.file is not None and not any(edit.file in command for command in fix.commands):
            namespace_prefix = f"{edit.target.namespace}/" if edit.target.namespace else ""
            for edit_text in edit.words:
                object_names = names_by_edit.setdefault((edit.file, edit.target.kind, edit_text), [])
                object_names.append(f"{namespace_prefix}{edit.target.name}")
    for (file, kind, edit_text), object_names in names_by_edit.items():
        yield "edit", f"{file}, {kind} {format_names(object_names, _MAX_NAMES)}: {edit_text}"
