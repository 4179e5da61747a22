"""Withdraw a positive verdict that `--strict-caveats` does not accept."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Any

from msgspec.structs import replace

from kschedctl.reports.caveats.registry import CORRECTIONS
from kschedctl.reports.document import Headline, ReportDocument
from kschedctl.reports.gate.model import Gate
from kschedctl.reports.tone import Tone


def strict_documents(
    reports: Iterable[Any],
    layout: Callable[[Iterable[Any]], Iterable[ReportDocument]],
    allowed: Collection[str],
) -> Iterator[ReportDocument]:
    """Lay out reports. A document passes only if the reports that were read for it have no blocking caveat."""
    ids: dict[str, None] = {}

    def watched() -> Iterator[Any]:
        for report in reports:
            ids.update((code, None) for code in _blocking(report) if code not in allowed)
            yield report

    for document in layout(watched()):
        yield _withdrawn(document, ids) if ids and document.verdict.tone is Tone.YES else document
        ids.clear()


def _blocking(report: Any) -> list[str]:
    parts = (
        [(scenario.caveats, scenario.allowed_caveats) for scenario in report.scenarios]
        if isinstance(report, Gate)
        else [(report.cluster.caveats, getattr(report, "allowed_caveats", []))]
    )
    return [
        c.code for caveats, allowed in parts for c in caveats if c.may_change_answer and c.code not in allowed
    ]


def _withdrawn(document: ReportDocument, ids: Collection[str]) -> ReportDocument:
    steps = [CORRECTIONS[code] for code in ids if code in CORRECTIONS]
    if flags := " ".join(f"--allow-caveat {code}" for code in ids if code not in CORRECTIONS):
        steps.append(f"Resolve the {'other ' if steps else ''}caveats below, or accept them with {flags}")
    return replace(
        document,
        verdict=Headline(
            Tone.MIXED,
            "No verdict: a caveat could change the result (--strict-caveats)",
            f"No verdict (--strict-caveats). If the caveats are accepted: {document.verdict.text}",
        ),
        lead=[
            f"Next step: {'. '.join(steps)}",
            f"{'If accepted' if flags else 'As written'}: {document.verdict.text}",
            *document.lead,
        ],
    )
