"""Lay out suggested fixes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from kschedctl.objects.phrases import names_text, plural
from kschedctl.reports.document import Block, FactList, Section, TextLines
from kschedctl.reports.suggest.model import SuggestionReport

_MOST_NODES = 3
_INVESTIGATIONS = ("node-repair", "gate")
FALLBACK = "If that is not an option"
"""Introduces a last-resort fix that follows a next step."""


def fits_if(
    found: Sequence[SuggestionReport], label: str = "next step", *, where: bool = True
) -> Iterator[tuple[str, str]]:
    """Yield one row for each fix that is not disruptive. With `where`, name the node that a smaller request fits."""
    for index, fix in enumerate(fix for fix in found if fix.risk != "disruptive"):
        node = f" to fit {fix.node}" if where and [c.kind for c in fix.changes] == ["request"] else ""
        effect = f" ({_effect(fix)})" if fix.risk else ""
        text = f"or {fix.text[:1].lower()}{fix.text[1:]}" if index else fix.text
        yield "" if index else label, f"{text}{node}{effect}"


def _effect(fix: SuggestionReport) -> str:
    """Describe what to expect. "verified" sets a simulated fix apart from general advice."""
    is_verified = not fix.one_pod_only and all(c.kind not in _INVESTIGATIONS for c in fix.changes)
    parts = [
        "verified by simulation" if is_verified else "",
        fix.consequence if fix.risk == "safe" else f"{fix.risk}: {fix.consequence}",
        fix.change_in and f"change it in {fix.change_in}",
    ]
    return "; ".join(filter(None, parts))


def introduced(rows: Iterable[tuple[str, str]], clause: str) -> Iterator[tuple[str, str]]:
    """Start the labeled row of `fits_if` with a clause, if one is given."""
    for label, text in rows:
        yield label, f"{clause}, {text[:1].lower()}{text[1:]}" if label and clause else text


def in_full(found: Sequence[SuggestionReport]) -> Iterator[Block]:
    """Yield a section for each fix, with its consequence and commands."""
    for number, one in enumerate(found, 1):
        goes = f"{one.node}, {plural(len(one.nodes), 'node')} feasible" if one.nodes[1:] else one.node
        rows = [("risk", one.risk), ("effect", one.consequence), ("change in", one.change_in), ("node", goes)]
        facts = [*(row for row in rows if row[1]), ("cost", f"{one.cost:g}"), *_to_write(one)]
        blocks: list[Block] = [FactList.of(facts)]
        if one.commands:
            blocks.append(TextLines(one.commands, whole=True))
        mark = "[disruptive] " if one.risk == "disruptive" else ""
        yield Section(f"{number}. {mark}{one.text}", blocks)


def _to_write(one: SuggestionReport) -> Iterator[tuple[str, str]]:
    """Describe the manifest edits that have no command."""
    places: dict[tuple[str, str, str], list[str]] = {}
    for edit in (edit for change in one.changes for edit in change.edits):
        if edit.file is not None and not any(edit.file in command for command in one.commands):
            space = f"{edit.target.namespace}/" if edit.target.namespace else ""
            for text in edit.words:
                names = places.setdefault((edit.file, edit.target.kind, text), [])
                names.append(f"{space}{edit.target.name}")
    for (file, kind, text), names in places.items():
        yield "edit", f"{file}, {kind} {names_text(names, _MOST_NODES)}: {text}"
