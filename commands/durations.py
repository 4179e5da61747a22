"""Parsers for time flags, which accept Go durations and plain seconds."""

from __future__ import annotations

import math
import os
import re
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
    """Like `parse_seconds`, but also accept days as kubectl prints them: `7d` or `1d12h`."""
    days_match = re.fullmatch(r"([0-9]{1,6})d(.*)", duration_text)
    try:
        if days_match is None:
            return parse_seconds(duration_text)
        return int(days_match[1]) * 86_400 + parse_seconds(days_match[2] or "0")
    except typer.BadParameter:
        raise typer.BadParameter(f"expected a duration such as 7d or 36h, got {duration_text!r}") from None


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
