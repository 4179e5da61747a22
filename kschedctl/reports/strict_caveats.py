"""Withdraw a positive verdict that `--strict-caveats` does not accept."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator

from msgspec.structs import replace

from kschedctl.findings.registry import all_checks
from kschedctl.reports.document import Headline, ReportDocument
from kschedctl.reports.model import Caveat, Report
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import allow_flags


def strict_documents(
    reports: Iterable[Report],
    layout: Callable[[Iterable[Report]], Iterable[ReportDocument]],
    allowed_codes: Collection[str],
) -> Iterator[ReportDocument]:
    """Lay out reports. A document passes only if the reports that were read for it have no unknown."""
    unknowns: list[Caveat] = []

    def track_caveats() -> Iterator[Report]:
        for report in reports:
            unknowns.extend(c for c in report.all_caveats() if c.is_open and c.code not in allowed_codes)
            yield report

    for document in layout(track_caveats()):
        yield (
            _without_verdict(document, unknowns)
            if unknowns and document.verdict.tone is Tone.YES
            else document
        )
        unknowns.clear()


def is_mistake(caveat: Caveat) -> bool:
    """Return whether a caveat should be corrected and not accepted."""
    check = all_checks().get(caveat.code)
    return check is not None and check.is_mistake


def _without_verdict(document: ReportDocument, unknowns: Collection[Caveat]) -> ReportDocument:
    steps = list(dict.fromkeys(caveat.next_step for caveat in unknowns if is_mistake(caveat)))
    if flags := allow_flags(caveat for caveat in unknowns if not is_mistake(caveat)):
        steps.append(f"Resolve the {'other ' if steps else ''}caveats below, or accept them with {flags}")
    return replace(
        document,
        verdict=Headline(
            Tone.MIXED,
            "No verdict: a caveat could change the result (--strict-caveats)",
            f"No verdict (--strict-caveats). If the caveats are accepted: {document.verdict.text}",
        ),
        lead_lines=[
            f"Next step: {'. '.join(steps)}",
            f"{'If accepted' if flags else 'As written'}: {document.verdict.text}",
            *document.lead_lines,
        ],
    )
