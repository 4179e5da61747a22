"""Make a document show what its findings do to the verdict."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.phrases import plural
from kschedctl.reports.document import CAVEAT_LABEL, Headline, ReportDocument
from kschedctl.reports.model import Caveat
from kschedctl.reports.tone import Tone

_MAX_CAUSES: Final = 3
_MAX_CLAUSES: Final = 2


def with_findings(document: ReportDocument, caveats: Sequence[Caveat]) -> ReportDocument:
    """Lead with the blockers, if there are any. Otherwise, qualify a success by what limits it."""
    simulated = document.verdict
    if not (blockers := list(dict.fromkeys(caveat for caveat in caveats if caveat.blocks))):
        return replace(document, verdict=qualified(simulated, caveats))
    lead = [f"{_capitalized(label)}: {text}" for label, text in blocker_facts(blockers)]
    if simulated.tone is Tone.NO:
        headline = replace(simulated, text=f"{simulated.text}; {_clauses(blockers)}")
        return replace(document, verdict=headline, lead_lines=[*lead, *document.lead_lines])
    summary = _capitalized(_clauses(blockers))
    headline = Headline(Tone.NO, summary, f"{summary}. If accepted: {simulated.text}")
    lead.append(f"If accepted ({allow_flags(blockers)}): {simulated.text}")
    return replace(document, verdict=headline, lead_lines=[*lead, *document.lead_lines])


def blocker_facts(blockers: Sequence[Caveat]) -> list[tuple[str, str]]:
    """Return the cause and the next step of the first few blockers."""
    shown, rest = blockers[:_MAX_CAUSES], blockers[_MAX_CAUSES:]
    return [
        *(("cause", caveat.message) for caveat in shown),
        *([("cause", f"{plural(len(rest), 'more blocker')}, see -o json")] if rest else []),
        *(("next step", step) for step in dict.fromkeys(caveat.next_step for caveat in shown) if step),
    ]


def qualified(headline: Headline, caveats: Iterable[Caveat]) -> Headline:
    """Extend a headline by the unknowns, or else by the notes that it would mislead without."""
    limiting = [c for c in caveats if c.is_open or (c.weight == "note" and c.summary and not c.accepted)]
    if headline.tone is Tone.NO or not limiting:
        return headline
    # The checks of the operation run after those of the input, and say more.
    clause = f"{'uncertain:' if any(c.is_open for c in limiting) else 'but'} {_clauses(reversed(limiting))}"
    text = f"{headline.text}, {clause}" if headline.text.endswith(")") else f"{headline.text} ({clause})"
    return replace(headline, text=text, is_qualified=True)


def _capitalized(text: str) -> str:
    """Start a sentence. A clause that starts with an object's name, such as shop/Job/backup, stays as it is."""
    return text if "/" in text.partition(" ")[0] else text[:1].upper() + text[1:]


def _clauses(caveats: Iterable[Caveat]) -> str:
    clauses = list(dict.fromkeys(caveat.summary or f"see caveat {caveat.code}" for caveat in caveats))
    more = len(clauses) - _MAX_CLAUSES
    return "; ".join(clauses[:_MAX_CLAUSES]) + (f"; {more} more" if more > 0 else "")


def allow_flags(caveats: Iterable[Caveat]) -> str:
    """Return the options that accept these caveats."""
    return " ".join(f"--allow-caveat {code}" for code in dict.fromkeys(caveat.code for caveat in caveats))


def caveat_facts(caveats: Iterable[Caveat]) -> list[tuple[str, str]]:
    """Return a row for each caveat, except the blockers, which are shown as the cause."""
    return [
        (
            CAVEAT_LABEL,
            f"{caveat.message} (accepted)"
            if caveat.accepted and caveat.may_change_answer
            else caveat.message,
        )
        for caveat in caveats
        if not caveat.blocks
    ]
