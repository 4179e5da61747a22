"""Render a gate as GitHub Actions annotations."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import filterfalse
from pathlib import Path

from kschedctl.reports.gate.model import Gate, ScenarioResult
from kschedctl.reports.layout.document import CAVEAT_LABEL
from kschedctl.reports.model import SourcePlace
from kschedctl.safe_text import with_safe_text
from kschedctl.writers.ci_annotations import advice_text, diagnosed, finding_annotation
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.paths import relative_path


def github_pieces(reports: Iterable[Gate], display: DisplayOptions) -> Iterator[str]:
    """Yield one workflow command per line, and a notice if the gate passes."""
    for report in map(with_safe_text, reports):
        for scenario in report.scenarios:
            yield from _annotations(scenario, advice_text(scenario, report))
        if report.all_scenarios_pass:
            yield f"::notice title=kschedctl gate::{_escape_data(diagnosed(report).verdict.text)}\n"


def _annotations(scenario: ScenarioResult, advice: str) -> Iterator[str]:
    if scenario.error is not None:
        yield _workflow_command("error", f"{scenario.name} could not be run", scenario.source, scenario.error)
    for blocker in scenario.blockers:
        yield _workflow_command("error", f"{scenario.name}: {blocker.summary}", *finding_annotation(blocker, scenario))
    for expectation in scenario.expectations:
        title = f"{scenario.name}: not met: {expectation.title}"
        for finding in filterfalse(scenario.repeats_blocker, expectation.findings):
            yield _workflow_command("error", title, *finding_annotation(finding, expectation, scenario))
    for margin in scenario.impact.lost_margins if scenario.impact else ():
        yield _workflow_command("warning", f"{scenario.name}: margin lost", *finding_annotation(margin, scenario))
    if advice:
        yield _workflow_command("notice", scenario.name, scenario.source, advice)
    for caveat in scenario.caveats:
        if not caveat.blocks:
            level = "warning" if caveat.may_change_answer or caveat.is_loss else "notice"
            yield _workflow_command(level, f"{scenario.name}: {CAVEAT_LABEL}", scenario.source, caveat.message)


def _workflow_command(annotation_level: str, title: str, source_location: SourcePlace, message: str) -> str:
    location = ""
    if path := source_location.file:
        file = relative_path(path, Path.cwd()) or path
        location = f"file={_escape_property(file)},line={source_location.line or 1},"
    return f"::{annotation_level} {location}title={_escape_property(title)}::{_escape_data(message)}\n"


def _escape_data(text: str) -> str:
    return text.replace("%", "%25").replace("\r", "%0D").replace("\n", "%0A")


def _escape_property(text: str) -> str:
    return _escape_data(text).replace(":", "%3A").replace(",", "%2C")
