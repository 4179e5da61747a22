"""Errors, warnings and notes on stderr."""

from __future__ import annotations

import sys


def print_stderr(text: str, label: str = "") -> None:
    """Print one masked line to stderr, with an optional label such as `error` or `hint`.

    Control characters and line breaks are escaped. The text may quote user input, which could otherwise start a
    line that a CI system runs as a workflow command.
    """
    from kschedctl.reports.masking import masked
    from kschedctl.safe_text import safe_text

    line = safe_text(masked(text))
    print(f"{label}: {line}" if label else line, file=sys.stderr)
