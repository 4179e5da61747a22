"""Withdraw a positive verdict that `--strict-caveats` does not accept."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator

from msgspec.structs import replace

from kschedctl.findings.registry import all_checks
from kschedctl.reports.document import Headline, ReportDocument
from kschedctl.reports.model import Caveat, Report
from kschedctl.reports.next_steps import caveat_steps
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import allow_flags, decisive_text, with_leading_facts


def strict_documents(
    reports: Iterable[Report],
    build_documents: Callable[[Iterable[Report]], Iterable[ReportDocument]],
    allowed_codes: Collection[str],
) -> Iterator[ReportDocument]:
    """Lay out reports. A document passes only if the reports that were read for it have no unknown."""
    open_caveats: list[Caveat] = []

    def track_caveats() -> Iterator[Report]:
        for report in reports:
            open_caveats.extend(
                caveat for caveat in report.all_caveats() if caveat.is_open and caveat.code not in allowed_codes
            )
            yield report

    for document in build_documents(track_caveats()):
        is_undecided = open_caveats and document.verdict.tone is Tone.YES
        yield _without_verdict(document, open_caveats) if is_undecided else document
        open_caveats.clear()


def is_mistake(caveat: Caveat) -> bool:
    """Return whether a caveat should be corrected and not accepted."""
    check = all_checks().get(caveat.code)
    return check is not None and check.is_mistake


def _without_verdict(document: ReportDocument, open_caveats: Collection[Caveat]) -> ReportDocument:
    next_step_texts = list(dict.fromkeys(caveat.next_step for caveat in open_caveats if is_mistake(caveat)))
    if allow_flags_text := allow_flags(caveat for caveat in open_caveats if not is_mistake(caveat)):
        next_step_texts.append(
            f"Resolve the {'other ' if next_step_texts else ''}caveats below, or accept them with {allow_flags_text}"
        )
    document = replace(
        document,
        verdict=Headline(
            Tone.MIXED,
            f"No verdict: {decisive_text(open_caveats)} (--strict-caveats)",
            f"No verdict (--strict-caveats). If the caveats are accepted: {document.verdict.text}",
        ),
        lead_lines=[
            f"{'If accepted' if allow_flags_text else 'As written'}: {document.verdict.text}",
            *document.lead_lines,
        ],
    )
    # What resolves a caveat comes before the offer to accept it.
    steps = caveat_steps(caveat for caveat in open_caveats if not is_mistake(caveat)) if document.fits_screen else []
    return with_leading_facts(document, [("next step", text) for text in (*steps, ". ".join(next_step_texts))])
