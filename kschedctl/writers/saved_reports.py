"""Read reports that were saved as JSON, YAML or HTML."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, BinaryIO, Final

import msgspec
from msgspec import Struct

from kschedctl.errors import InputError, Place
from kschedctl.reports.model import API_VERSION, ReportObject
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
    place = Place(file=source.name)
    items = extract_reports(source.read())
    if items is None:
        items = _items(source, place)
    elif not all(isinstance(item, Mapping) and item.get("apiVersion") == API_VERSION for item in items):
        raise InputError(f"the page contains no {API_VERSION} report", place=place, hint=_HINT)
    names = (
        {str(item.get("kind")) for item in items if isinstance(item, Mapping)}
        if isinstance(items, list)
        else set()
    )
    kind = REPORT_KINDS.get(names.pop()) if len(names) == 1 else None
    if kind is None:
        raise InputError(f"unknown report kind; expected one of {', '.join(REPORT_KINDS)}", place=place)
    return SavedReports(kind, _reports(items, kind, place), place)


def _items(source: Input, place: Place) -> Any:
    """Return the unvalidated reports in a JSON or YAML file."""
    documents = read_documents(source)
    data = documents[0].data if len(documents) == 1 else None
    if not isinstance(data, Mapping) or data.get("apiVersion") != API_VERSION:
        raise InputError(f"not a {API_VERSION} report", place=place, hint=_HINT)
    return data.get("items") if data.get("kind") == "List" else [data]


def _reports(items: Any, kind: ReportKind, place: Place) -> list[ReportObject]:
    try:
        return [msgspec.convert(item, kind.type()) for item in items]
    except msgspec.ValidationError as error:
        raise InputError(f"invalid report: {error}", place=place, hint=_RERUN_HINT) from error
