"""Lay out suggested fixes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from kschedctl.objects.phrases import format_names, plural
from kschedctl.reports.document import Block, FactList, Section, TextLines
from kschedctl.reports.suggest.model import SuggestionReport

_MAX_NAMES = 3
_INVESTIGATION_KINDS = ("node-repair", "gate")
FALLBACK_CLAUSE = "If that is not an option"
"""Introduces a last-resort fix that follows a next step."""


def fix_rows(
    fixes: Sequence[SuggestionReport], label: str = "next step", *, show_node: bool = True
) -> Iterator[tuple[str, str]]:
    """Yield one row for each fix that is not disruptive.

    With `show_node`, name the node that a smaller request fits.
    """
    for index, fix in enumerate(fix for fix in fixes if fix.risk != "disruptive"):
        node = f" to fit {fix.node}" if show_node and [c.kind for c in fix.changes] == ["request"] else ""
        effect = f" ({_effect_text(fix)})" if fix.risk else ""
        text = f"or {fix.text[:1].lower()}{fix.text[1:]}" if index else fix.text
        yield "" if index else label, f"{text}{node}{effect}"


def _effect_text(fix: SuggestionReport) -> str:
    """Describe what to expect. "verified" sets a simulated fix apart from general advice."""
    is_verified = not fix.one_pod_only and all(c.kind not in _INVESTIGATION_KINDS for c in fix.changes)
    parts = [
        "verified by simulation" if is_verified else "",
        fix.consequence if fix.risk == "safe" else f"{fix.risk}: {fix.consequence}",
        fix.change_in and f"change it in {fix.change_in}",
    ]
    return "; ".join(filter(None, parts))


def with_leading_clause(rows: Iterable[tuple[str, str]], clause: str) -> Iterator[tuple[str, str]]:
    """Start the labeled row of `fix_rows` with a clause, if one is given."""
    for label, text in rows:
        yield label, f"{clause}, {text[:1].lower()}{text[1:]}" if label and clause else text


def fix_sections(fixes: Sequence[SuggestionReport]) -> Iterator[Block]:
    """Yield a section for each fix, with its consequence and commands."""
    for number, fix in enumerate(fixes, 1):
        node_text = f"{fix.node}, {plural(len(fix.nodes), 'node')} feasible" if fix.nodes[1:] else fix.node
        rows = [
            ("risk", fix.risk),
            ("effect", fix.consequence),
            ("change in", fix.change_in),
            ("node", node_text),
        ]
        facts = [*(row for row in rows if row[1]), ("cost", f"{fix.cost:g}"), *_manifest_edit_rows(fix)]
        blocks: list[Block] = [FactList.from_pairs(facts)]
        if fix.commands:
            blocks.append(TextLines(fix.commands, no_wrap=True))
        mark = "[disruptive] " if fix.risk == "disruptive" else ""
        yield Section(f"{number}. {mark}{fix.text}", blocks)


def _manifest_edit_rows(fix: SuggestionReport) -> Iterator[tuple[str, str]]:
    """Describe the manifest edits that have no command."""
    names_by_edit: dict[tuple[str, str, str], list[str]] = {}
    for edit in (edit for change in fix.changes for edit in change.edits):
        if edit.file is not None and not any(edit.file in command for command in fix.commands):
            namespace_prefix = f"{edit.target.namespace}/" if edit.target.namespace else ""
            for text in edit.words:
                names = names_by_edit.setdefault((edit.file, edit.target.kind, text), [])
                names.append(f"{namespace_prefix}{edit.target.name}")
    for (file, kind, text), names in names_by_edit.items():
        yield "edit", f"{file}, {kind} {format_names(names, _MAX_NAMES)}: {text}"
