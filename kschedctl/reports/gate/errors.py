"""Word input errors for a report that CI publishes. CI masks secrets in its log, but not in a comment."""

from __future__ import annotations

from collections.abc import Collection

from kschedctl.diagnosis.findings.checks.manifests import DOCUMENT_INVALID
from kschedctl.errors import KschedError
from kschedctl.reports.model import Caveat
from kschedctl.reports.quoted_values import without_values
from kschedctl.reports.summaries import caveat_of


def error_text(error: KschedError) -> str:
    """Return an error with its location, but without the value at that location."""
    return str(KschedError(without_values(error.message), place=error.place))


def skipped_document(error: KschedError, allowed_caveats: Collection[str]) -> Caveat:
    """Report an invalid document that the base revision has too."""
    return caveat_of(DOCUMENT_INVALID.finding(error_text(error)), allowed_caveats)
