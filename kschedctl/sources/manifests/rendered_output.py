"""Recognize the output of `render`, and refuse what a failed run has left."""

from __future__ import annotations

import os
from contextlib import suppress
from typing import Final

from kschedctl.errors import InputError, Place

RENDERED_SUFFIX: Final = ".rendered.yaml"
"""Ends the names of the files that `render` writes."""
FAILURE_FILE: Final = f"+failed{RENDERED_SUFFIX}"
"""Exists from the start of a run until it succeeds. No application's file can have this name."""
FAILURE_HEADER: Final = "---\n@ kschedctl render did not finish\n"
"""Precedes the error in that file. It is not YAML, so that the output cannot be used through a pipe either."""
_MAX_REASON_LENGTH: Final = 1000


def reject_failed_render(directory: str) -> None:
    """Raise InputError if the last `render` into a directory did not succeed."""
    path = os.path.join(directory, FAILURE_FILE)
    if not os.path.isfile(path):
        return
    reason = ""
    with suppress(OSError), open(path, encoding="utf-8", errors="replace") as file:
        if file.read(len(FAILURE_HEADER)) == FAILURE_HEADER:
            reason = file.readline(_MAX_REASON_LENGTH).strip()
    raise InputError(
        f"kschedctl render failed: {reason}" if reason else "kschedctl render did not finish",
        place=Place(directory or "."),
        hint="Correct what it reported, and run it again.",
    )
