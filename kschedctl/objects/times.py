"""API timestamps as seconds."""

from __future__ import annotations

from datetime import UTC, datetime
from functools import lru_cache


@lru_cache(maxsize=4096)  # each step of a rollout ranks the same pods again
def epoch_seconds(timestamp: str | None) -> float | None:
    """Return an RFC 3339 time as seconds since 1970, or None if it is missing, invalid or Go's zero time."""
    try:
        time = datetime.fromisoformat(timestamp or "")
    except ValueError:
        return None
    if time.tzinfo is None:
        time = time.replace(tzinfo=UTC)
    return time.timestamp() if time.year > 1970 else None
