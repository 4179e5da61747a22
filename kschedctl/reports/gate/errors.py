"""Word input errors for a report that CI publishes. CI masks secrets in its log, but not in a comment."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Final

from kschedctl.errors import KschedError
from kschedctl.findings.checks.manifests import DOCUMENT_INVALID
from kschedctl.reports.model import Caveat
from kschedctl.reports.summaries import caveat_of

# Each pattern takes the longest match, because a value can contain anything, including the text that follows it.
_VALUES: Final = (
    (r"\bthe (string|number) (?:\".*\"|-?\d[-+.\w]*)", r"a \1"),
    (r"\bgot ['\"\[{\d-].*", "got another value"),
    (r"^.* (is not a valid|is out of range)", r"the value \1"),
    (r"\b((?:Invalid|Unsupported|Duplicate) value|Not found): (?:\"(?:[^\"\\]|\\.)*\"|[\[{].*[\]}]|-?\d[^:]*)", r"\1"),
)


def error_text(error: KschedError) -> str:
    """Return an error with its location, but without the value at that location."""
    message = error.message
    for pattern, replacement in _VALUES:
        message = re.sub(pattern, replacement, message, flags=re.DOTALL)
    return str(KschedError(message, place=error.place))


def skipped_document(error: KschedError, allowed_caveats: Collection[str]) -> Caveat:
    """Report an invalid document that the base revision has too."""
    return caveat_of(DOCUMENT_INVALID.finding(error_text(error)), allowed_caveats)
