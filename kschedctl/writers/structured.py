"""Render JSON and YAML. Like kubectl, print one object by itself and several as a List."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import chain, islice

import msgspec

from kschedctl.reports.model import API_VERSION, ReportObject
from kschedctl.reports.report_list import ReportList
from kschedctl.safe_text import safe_json
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.yaml_text import yaml_text


def json_pieces(reports: Iterable[ReportObject], display: DisplayOptions) -> Iterator[str]:
    """Stream the reports as indented JSON. `-q` omits per-node data."""
    report_list = _as_list(reports)
    first_report, all_reports = _peek_reports(_brief_if_quiet(report_list, display))
    if first_report is not None and all_reports is None:
        yield f"{_report_json(first_report)}\n"
        return
    yield f'{{\n  "apiVersion": "{API_VERSION}",\n  "kind": "List",\n  "items": ['
    for index, report in enumerate(all_reports or ()):
        # JSON strings contain no raw newlines, so this only indents.
        yield "," * bool(index) + f"\n{_report_json(report)}".replace("\n", "\n    ")
    yield ("\n  ]," if all_reports else "],") + _report_json(report_list.summary).removeprefix("{") + "\n"


def yaml_pieces(reports: Iterable[ReportObject], display: DisplayOptions) -> Iterator[str]:
    """Stream the reports as YAML."""
    report_list = _as_list(reports)
    first_report, all_reports = _peek_reports(_brief_if_quiet(report_list, display))
    if first_report is not None and all_reports is None:
        yield yaml_text(msgspec.to_builtins(first_report))
        return
    yield f"apiVersion: {API_VERSION}\nkind: List\nitems:{'' if all_reports else ' []'}\n"
    for report in all_reports or ():
        yield yaml_text([msgspec.to_builtins(report)])
    yield yaml_text(msgspec.to_builtins(report_list.summary))


def _as_list(reports: Iterable[ReportObject]) -> ReportList:
    return reports if isinstance(reports, ReportList) else ReportList(reports)


def _brief_if_quiet(reports: Iterable[ReportObject], display: DisplayOptions) -> Iterable[ReportObject]:
    return (report.brief() for report in reports) if display.quiet else reports


def _peek_reports(reports: Iterable[ReportObject]) -> tuple[ReportObject | None, Iterator[ReportObject] | None]:
    """Return the first report, if any, and an iterator over all of them if there are several."""
    remaining_reports = iter(reports)
    first_two_reports = list(islice(remaining_reports, 2))
    return (first_two_reports[0] if first_two_reports else None), chain(first_two_reports, remaining_reports) if len(
        first_two_reports
    ) > 1 else None


def _report_json(report: ReportObject) -> str:
    return safe_json(msgspec.json.format(msgspec.json.encode(report), indent=2).decode())
