"""Group a scenario's failures by cause."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from itertools import groupby
from typing import Final

from msgspec import Struct

from kschedctl.objects.phrases import format_names
from kschedctl.reports.document import CheckItem
from kschedctl.reports.gate.model import GateFinding, ScenarioResult
from kschedctl.reports.gate.sentences import failure_text, place_text
from kschedctl.reports.verdicts import capitalized

_MAX_NAMES: Final = 3
_MAX_LENGTH: Final = 500


class FailureCause(Struct, frozen=True):
    """Findings with one cause: what fails, the first finding with the other workloads, and its location."""

    failure: str
    text: str
    location: str


def causes(scenario: ScenarioResult, *, in_repository: bool = False) -> Iterator[FailureCause]:
    """Yield the blockers, then the findings of each expectation. See `place_text` for `in_repository`."""
    locate = partial(place_text, scenario, in_repository=in_repository)
    for _, group in groupby(scenario.blockers, lambda blocker: blocker.code):
        first, *others = group
        text = clipped(first.message) + (f"; {len(others)} more like it" if others else "")
        yield FailureCause(capitalized(first.summary), text, locate(first.source or scenario.source))
    for expectation in scenario.expectations:
        groups: dict[object, list[GateFinding]] = {}
        for finding in expectation.findings:
            groups.setdefault((finding.cause or finding.message, finding.change == "existing"), []).append(finding)
        for findings in groups.values():
            location = locate(findings[0].source)
            yield FailureCause(capitalized(failure_text(expectation)), _group_text(findings), location)


def check_items(shown_causes: Iterable[FailureCause]) -> list[CheckItem]:
    """List causes under what fails."""
    return [
        CheckItem(False, failure, [(cause.text, cause.location) for cause in group])
        for failure, group in groupby(shown_causes, lambda cause: cause.failure)
    ]


def clipped(text: str, max_length: int = _MAX_LENGTH) -> str:
    """Cut a text that would crowd out the rest of a report."""
    return text if len(text) <= max_length else f"{text[:max_length]}…"


def _group_text(findings: Sequence[GateFinding]) -> str:
    first, *others = findings
    text = clipped(first.summary or first.message)
    if workloads := {other.workload: None for other in others if other.workload and other.workload != first.workload}:
        return f"{text}. Same cause: {format_names(list(workloads), _MAX_NAMES)}"
    return text + (f"; {len(others)} more like it" if others else "")
