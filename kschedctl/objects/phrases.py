"""Text helpers for counts and abbreviated lists."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

_MOST_NAMES: Final = 5


def plural(count: int, noun: str) -> str:
    """Format a count with its noun: `1 pod`, `2 pods`, `1,000,000 pods`."""
    return f"{count:,} {noun}" if count == 1 else f"{count:,} {noun}s"


def names_text(names: Sequence[str], most: int = _MOST_NAMES) -> str:
    """Join the first `most` names and count the rest: `a, b and 3 more`."""
    return and_more(names[:most], len(names))


def and_more(some: Sequence[str], total: int) -> str:
    """Join `some` names, and append how many of `total` were omitted."""
    more = f" and {total - len(some)} more" if total > len(some) else ""
    return ", ".join(some) + more


def either(options: Sequence[str]) -> str:
    """Join alternatives: `a`, `a or b`, `a, b or c`."""
    return " or ".join(part for part in (", ".join(options[:-1]), options[-1]) if part)


def missing_text(kind: str, name: str) -> str:
    """Return the hint for an object that is missing from the input but may exist in the cluster."""
    return f"{kind} {name} is not in the input; add its manifest, or take the snapshot with that kind"


def devices_text(devices: Sequence[str], nodes: Collection[str]) -> str:
    """Name DRA devices given as `pool/name`: `device "full" on n1`. Most pools are named after their node."""
    pool, where = devices[0].rpartition("/")[0] if devices else "", ""
    if pool in nodes and all(device.rpartition("/")[0] == pool for device in devices):
        devices, where = [device.rpartition("/")[2] for device in devices], f" on {pool}"
    names = names_text([f'"{device}"' for device in devices], 4)
    return f"{'devices' if devices[1:] else 'device'} {names}{where}"
