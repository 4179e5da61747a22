"""What to use instead of an option that users know from another command."""

from __future__ import annotations

from typing import Final

_HINTS: Final = (
    (
        ("snapshot", "take"),
        ("-c", "--cluster", "-f", "--filename"),
        "To make a snapshot from files, run: kschedctl snapshot convert FILE -o OUTPUT",
    ),
    (
        ("gate",),
        ("--headroom",),
        "To keep 20% of each pool free, use --max-utilization cpu=80%. A scenario's headroom is a cluster total.",
    ),
)


def option_hint(command: str, flag: str) -> str:
    """Return the advice for a flag that a command lacks, or an empty string. `command` is its last word."""
    return next((hint for commands, flags, hint in _HINTS if command in commands and flag in flags), "")
