"""Errors, warnings and notes on stderr."""

from __future__ import annotations

import sys


def print_stderr(text: str, label: str = "") -> None:
    """Print one line to stderr, with an optional label such as `error` or `hint`.

    Control characters and line breaks are escaped. The text may quote user input, which could otherwise start a
    line that a CI system runs as a workflow command.
    """
    from kschedctl.safe_text import safe_text

    print(f"{label}: {safe_text(text)}" if label else safe_text(text), file=sys.stderr)
