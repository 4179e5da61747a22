"""Read reports that were saved as JSON, YAML or HTML."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, BinaryIO, Final

import msgspec
from msgspec import Struct

from kschedctl.errors import InputError, Place
from kschedctl.objects.report_object import ReportObject
from kschedctl.reports.model import API_VERSION
from kschedctl.sources.content import Input
from kschedctl.sources.document import read_documents
from kschedctl.writers.html.embedded_json import extract_reports
from kschedctl.writers.report_kinds import REPORT_KINDS, ReportKind

_HINT: Final = "Save one with -o json: kschedctl explain pod.yaml -o json > report.json"
_RERUN_HINT: Final = "It may come from another kschedctl version. Run the original command again."


class SavedReports(Struct, frozen=True):
    """One or more reports of the same kind, and where they were read."""

    kind: ReportKind
    reports: list[ReportObject]
    place: Place

    def render_all(self, pieces: Iterable[str]) -> list[str]:
        """Render the reports completely.

        An edited report can match the schema and still be inconsistent, which only shows during rendering.

        Raises:
            InputError: A report is inconsistent.
        """
        try:
            return list(pieces)
        except (LookupError, TypeError, ValueError, ArithmeticError) as error:
            raise InputError(f"inconsistent report: {error}", place=self.place, hint=_RERUN_HINT) from error


def read_saved_reports(path: str, stdin: BinaryIO | None = None) -> SavedReports:
    """Read a report, a List of reports, or the reports embedded in an HTML page.

    Raises:
        InputError: The file is not a report that this version supports.
    """
    source = Input.from_path(path, stdin)
    source_location = Place(file=source.name)
    raw_reports = extract_reports(source.read())
    if raw_reports is None:
        raw_reports = _read_raw_reports(source, source_location)
    elif not all(isinstance(each, Mapping) and each.get("apiVersion") == API_VERSION for each in raw_reports):
        raise InputError(f"the page contains no {API_VERSION} report", place=source_location, hint=_HINT)
    items = raw_reports if isinstance(raw_reports, list) else []
    kind_names = {str(each.get("kind")) for each in items if isinstance(each, Mapping)}
    kind = REPORT_KINDS.get(kind_names.pop()) if len(kind_names) == 1 else None
    if kind is None:
        raise InputError(f"unknown report kind; expected one of {', '.join(REPORT_KINDS)}", place=source_location)
    return SavedReports(kind, _decode_reports(raw_reports, kind, source_location), source_location)


def _read_raw_reports(source: Input, source_location: Place) -> Any:
    """Return the unvalidated reports in a JSON or YAML file."""
    documents = read_documents(source)
    raw_document = documents[0].data if len(documents) == 1 else None
    if not isinstance(raw_document, Mapping) or raw_document.get("apiVersion") != API_VERSION:
        raise InputError(f"not a {API_VERSION} report", place=source_location, hint=_HINT)
    return raw_document.get("items") if raw_document.get("kind") == "List" else [raw_document]


def _decode_reports(raw_reports: Any, kind: ReportKind, source_location: Place) -> list[ReportObject]:
    try:
        return [msgspec.convert(raw_report, kind.type()) for raw_report in raw_reports]
    except msgspec.ValidationError as error:
        raise InputError(f"invalid report: {error}", place=source_location, hint=_RERUN_HINT) from error
