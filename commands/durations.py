"""Parsers for time flags, which accept Go durations and plain seconds."""

from __future__ import annotations

import math
import os
from typing import Final

import typer

from kschedctl.errors import UsageError

RENDER_TIMEOUT_VARIABLE: Final = "KSCHEDCTL_RENDER_TIMEOUT"
DEFAULT_RENDER_TIMEOUT: Final = 600.0
"""The seconds that one call of git, Helm or Kustomize may take."""


def parse_seconds(duration_text: str) -> float:
    """Convert `90`, `90s` or `1m30s` to seconds."""
    try:
        seconds = float(duration_text)
    except ValueError:
        from kschedctl.control_plane.scheduler.framework.configuration.duration import parse_duration

        try:
            seconds = parse_duration(duration_text) / 1e9
        except ValueError:
            seconds = math.nan
    if math.isnan(seconds) or seconds < 0:
        raise typer.BadParameter(f"expected a duration such as 30s, 5m or 1h30m, got {duration_text!r}")
    return seconds


def parse_age(duration_text: str) -> float:
    """Convert the value of `--max-age` to seconds."""
    from kschedctl.operations.shared.inputs.snapshot_age import parse_max_age

    try:
        return parse_max_age(duration_text)
    except ValueError as error:
        raise typer.BadParameter(str(error)) from None


def age_argument(seconds: float) -> str:
    """Return the value of `--max-age` for a number of seconds."""
    if seconds == math.inf:
        return "none"
    return f"{seconds / 86_400:.0f}d" if seconds % 86_400 == 0 else f"{seconds:.0f}s"


def parse_timeout(duration_text: str) -> float:
    """Convert a timeout to seconds. As in kubectl, 0 means no limit."""
    return parse_seconds(duration_text) or math.inf


def render_timeout() -> float:
    """Return the time limit for each call of Helm or Kustomize."""
    text = os.environ.get(RENDER_TIMEOUT_VARIABLE)
    try:
        return parse_timeout(text) if text else DEFAULT_RENDER_TIMEOUT
    except typer.BadParameter as error:
        raise UsageError(f"{RENDER_TIMEOUT_VARIABLE}: {error.message}") from None
