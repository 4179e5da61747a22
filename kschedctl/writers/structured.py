"""Render JSON and YAML. Like kubectl, print one object by itself and several as a List."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import chain, islice

import msgspec

from kschedctl.reports.model import API_VERSION, ReportObject
from kschedctl.safe_text import safe_json
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.yaml_text import yaml_text


def json_pieces(reports: Iterable[ReportObject], display: DisplayOptions) -> Iterator[str]:
    """Stream the reports as indented JSON. `-q` omits per-node data."""
    first_report, all_reports = _peek_reports(_brief_if_quiet(reports, display))
    if first_report is None:
        yield f'{{\n  "apiVersion": "{API_VERSION}",\n  "kind": "List",\n  "items": []\n}}\n'
        return
    if all_reports is None:
        yield f"{_report_json(first_report)}\n"
        return
    item_prefix = f'{{\n  "apiVersion": "{API_VERSION}",\n  "kind": "List",\n  "items": [\n    '
    for report in all_reports:
        # JSON strings contain no raw newlines, so this only indents.
        yield item_prefix + _report_json(report).replace("\n", "\n    ")
        item_prefix = ",\n    "
    yield "\n  ]\n}\n"


def yaml_pieces(reports: Iterable[ReportObject], display: DisplayOptions) -> Iterator[str]:
    """Stream the reports as YAML."""
    first_report, all_reports = _peek_reports(_brief_if_quiet(reports, display))
    if first_report is None:
        yield f"apiVersion: {API_VERSION}\nkind: List\nitems: []\n"
        return
    if all_reports is None:
        yield yaml_text(msgspec.to_builtins(first_report))
        return
    yield f"apiVersion: {API_VERSION}\nkind: List\nitems:\n"
    for report in all_reports:
        yield yaml_text([msgspec.to_builtins(report)])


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
