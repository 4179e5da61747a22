"""Make a document show what its findings do to the verdict."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.findings.checks.earlier_state import CHANGED
from kschedctl.objects.phrases import plural
from kschedctl.reports.document import (
    CAVEAT_LABEL,
    Block,
    FactList,
    Headline,
    ReportDocument,
    TextLines,
    wide_only,
    with_cause_first,
)
from kschedctl.reports.grouping import taking_turns
from kschedctl.reports.model import Caveat
from kschedctl.reports.tone import Tone

_MAX_CAUSES: Final = 3
_MAX_CLAUSES_WIDTH: Final = 120
_BACKGROUND_NOTES: Final = frozenset(
    {
        "all-candidates-compared",
        "all-nodes-scored",
        "cloud-capacity-unknown",
        "cluster-changed-by-candidates",
        "device-texts-kept",
        "extender-bind-not-called",
        "gate-shown",
        "list-restarted",
        "nodes-gone",
        "nodes-listed-again",
    }
)
"""Notes that need no action and explain nothing in the result."""


def with_findings(document: ReportDocument, caveats: Sequence[Caveat], answer: str = "") -> ReportDocument:
    """Lead with the blockers, if any. Otherwise, qualify a success, or mark an undecided `answer` as open."""
    simulated_headline = document.verdict
    if not (blockers := list(dict.fromkeys(caveat for caveat in caveats if caveat.blocks))):
        if answer == "undecided":
            document = replace(document, verdict=replace(simulated_headline, tone=Tone.MIXED))
            return with_leading_facts(document, unevaluated_steps(caveats))
        rows = [("next step", caveat.next_step) for caveat in caveats if caveat.voids_pass][:1]
        rows = [] if simulated_headline.tone is Tone.NO else rows + note_steps(caveats)
        return with_leading_facts(replace(document, verdict=qualified(simulated_headline, caveats)), rows)
    rows = blocker_facts(
        taking_turns(blockers, lambda caveat: caveat.code), None if document.fits_screen else _MAX_CAUSES
    )
    if simulated_headline.tone is Tone.NO:
        headline = replace(simulated_headline, text=f"{simulated_headline.text}; {_summary_clauses_text(blockers)}")
        return with_leading_facts(replace(document, verdict=headline), rows)
    summary = capitalized(_summary_clauses_text(blockers))
    headline = Headline(Tone.NO, summary, f"{summary}. Apart from that: {simulated_headline.text}")
    outcome_line = f"Apart from that: {simulated_headline.text}"
    if document.fits_screen:
        document = replace(document, blocks=[TextLines([outcome_line]), *document.blocks])
    else:
        document = replace(document, lead_lines=[outcome_line, *document.lead_lines])
    return with_leading_facts(replace(document, verdict=headline), rows)


def unevaluated_steps(caveats: Iterable[Caveat]) -> list[tuple[str, str]]:
    """Return the step for pods that cannot be evaluated, if there are any."""
    return [("next step", caveat.next_step) for caveat in caveats if caveat.code == "not-judged"][:1]


def note_steps(caveats: Iterable[Caveat]) -> list[tuple[str, str]]:
    """Return the fixes of notes. Show them only on success, as they do not repair a failure."""
    notes = (caveat for caveat in caveats if caveat.weight == "note" and not caveat.accepted)
    return [("next step", note.next_step) for note in notes if note.next_step]


def with_leading_facts(document: ReportDocument, rows: Sequence[tuple[str, str]]) -> ReportDocument:
    """Put causes and next steps before the document's own."""
    if document.fits_screen:
        return with_cause_first(document, rows)
    return replace(
        document, lead_lines=[*(f"{capitalized(label)}: {text}" for label, text in rows), *document.lead_lines]
    )


def blocker_facts(blockers: Sequence[Caveat], max_causes: int | None = _MAX_CAUSES) -> list[tuple[str, str]]:
    """Return the cause and the next step of the first few blockers."""
    blockers = list({caveat.message: caveat for caveat in blockers}.values())
    shown_blockers = blockers[:max_causes]
    omitted_blockers = blockers[max_causes or len(blockers) :]
    return [
        *(("cause", caveat.message) for caveat in shown_blockers),
        *([("cause", f"{plural(len(omitted_blockers), 'more blocker')}, see -o json")] if omitted_blockers else []),
        *(
            ("next step", next_step_text)
            for next_step_text in dict.fromkeys(caveat.next_step for caveat in shown_blockers)
            if next_step_text
        ),
    ]


def qualified(headline: Headline, caveats: Iterable[Caveat]) -> Headline:
    """Extend a headline by the unknowns, or else by the notes that it would mislead without."""
    limiting_caveats = [
        caveat
        for caveat in caveats
        if caveat.is_open or (caveat.weight == "note" and caveat.summary and not caveat.accepted)
    ]
    if headline.tone is Tone.NO or not limiting_caveats:
        return headline
    if voiding := next((caveat for caveat in limiting_caveats if caveat.voids_pass), None):
        return Headline(Tone.MIXED, f"Result unknown: {voiding.summary}")
    caveat_clause = (
        f"{'uncertain:' if any(caveat.is_open for caveat in limiting_caveats) else 'but'} "
        f"{decisive_text(limiting_caveats)}"
    )
    text = f"{headline.text}, {caveat_clause}" if headline.text.endswith(")") else f"{headline.text} ({caveat_clause})"
    return replace(headline, text=text, is_qualified=True)


def capitalized(text: str) -> str:
    """Start a sentence. A clause that starts with an object's name, such as shop/Job/backup, stays as it is."""
    return text if "/" in text.partition(" ")[0] else text[:1].upper() + text[1:]


def decisive_text(caveats: Iterable[Caveat]) -> str:
    """Name the caveats that matter most: unknowns before notes, and those that stop a workload before the others.

    Among equals, the checks of the operation run after those of the input, and say more.
    """
    ranked = sorted(caveats, key=lambda caveat: (caveat.is_open, bool(caveat.stage), bool(caveat.objects)))
    return _summary_clauses_text(reversed(ranked))


def _summary_clauses_text(caveats: Iterable[Caveat]) -> str:
    """Join the first clause and, if both are short, the second. The report lists all caveats."""
    clauses = list(dict.fromkeys(caveat.summary or f"see caveat {caveat.code}" for caveat in caveats))
    return text if len(text := "; ".join(clauses[:2])) <= _MAX_CLAUSES_WIDTH else clauses[0]


def allow_flags(caveats: Iterable[Caveat]) -> str:
    """Return the options that accept these caveats."""
    return " ".join(
        f"--allow-caveat {caveat_code}" for caveat_code in dict.fromkeys(caveat.code for caveat in caveats)
    )


def caveat_blocks(caveats: Iterable[Caveat]) -> list[Block]:
    """List the unknowns, then the notes. Those that need no action are left to `-o wide`."""
    caveats = taking_turns(dict.fromkeys(caveats), lambda caveat: caveat.code)
    caveats.sort(key=lambda caveat: (not caveat.is_open, not (caveat.weight == "note" and caveat.next_step)))
    background = [caveat for caveat in caveats if caveat.code in _BACKGROUND_NOTES and not caveat.may_change_answer]
    return [
        FactList.from_pairs(caveat_facts(caveat for caveat in caveats if caveat not in background)),
        wide_only(FactList.from_pairs(caveat_facts(background))),
    ]


def caveat_facts(caveats: Iterable[Caveat]) -> list[tuple[str, str]]:
    """Return a row for each caveat, except the blockers, which are the cause. What `--since` found is a result."""
    return [
        (
            "since" if caveat.code == CHANGED.id else CAVEAT_LABEL,
            f"{caveat.message} (accepted)" if caveat.accepted and caveat.may_change_answer else caveat.message,
        )
        for caveat in caveats
        if not caveat.blocks
    ]
