"""Render a gate as GitHub Actions annotations."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path

from kschedctl.reports.document import CAVEAT_LABEL
from kschedctl.reports.gate.model import Gate
from kschedctl.reports.gate.sentences import headline
from kschedctl.reports.model import SourcePlace
from kschedctl.safe_text import with_safe_text
from kschedctl.writers.ci_annotations import advice_text, finding_annotation
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.paths import relative_path


def github_pieces(reports: Iterable[Gate], display: DisplayOptions) -> Iterator[str]:
    """Yield one workflow command per line, and a notice if the gate passes."""
    working_directory = Path.cwd()
    for report in map(with_safe_text, reports):
        yield from (f"{line}\n" for line in _annotation_lines(report, working_directory))


def _annotation_lines(report: Gate, working_directory: Path) -> Iterator[str]:
    for scenario in report.scenarios:
        if scenario.error is not None:
            yield _workflow_command(
                "error", scenario.source, f"{scenario.name} could not be run", scenario.error, working_directory
            )
        for blocker in scenario.blockers:
            source_location, message = finding_annotation(blocker, scenario)
            yield _workflow_command(
                "error", source_location, f"{scenario.name}: {blocker.summary}", message, working_directory
            )
        for expectation in scenario.expectations:
            title = f"{scenario.name}: not met: {expectation.title}"
            for finding in expectation.findings:
                source_location, message = finding_annotation(finding, expectation, scenario)
                yield _workflow_command("error", source_location, title, message, working_directory)
        for margin in scenario.impact.lost_margins if scenario.impact else ():
            source_location, message = finding_annotation(margin, scenario)
            yield _workflow_command(
                "warning", source_location, f"{scenario.name}: margin lost", message, working_directory
            )
        if advice := advice_text(scenario):
            yield _workflow_command("notice", scenario.source, scenario.name, advice, working_directory)
        for caveat in (caveat for caveat in scenario.caveats if not caveat.blocks):
            annotation_level = "warning" if caveat.may_change_answer else "notice"
            yield _workflow_command(
                annotation_level,
                scenario.source,
                f"{scenario.name}: {CAVEAT_LABEL}",
                caveat.message,
                working_directory,
            )
    if report.passed:
        yield f"::notice title=kschedctl gate::{_escape_data(headline(report).text)}"


def _workflow_command(
    annotation_level: str, source_location: SourcePlace, title: str, message: str, working_directory: Path
) -> str:
    location = ""
    if path := source_location.file:
        file = relative_path(path, working_directory) or path
        location = f"file={_escape_property(file)},line={source_location.line or 1},"
    return f"::{annotation_level} {location}title={_escape_property(title)}::{_escape_data(message)}"


def _escape_data(text: str) -> str:
    return text.replace("%", "%25").replace("\r", "%0D").replace("\n", "%0A")


def _escape_property(text: str) -> str:
    return _escape_data(text).replace(":", "%3A").replace(",", "%2C")
