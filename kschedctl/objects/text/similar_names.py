"""Tell a misspelled name from the name of something else."""

from __future__ import annotations

import re
from collections.abc import Collection
from difflib import get_close_matches
from functools import lru_cache

_DISTINGUISHING_PARTS = re.compile(r"[a-z]{0,8}\d[a-z\d.]*|\b[a-z]\b|(?:ss|hd)d|[cgt]pu|xlarge")


def closest_name(name: str, known_names: Collection[str]) -> str | None:
    """Return the only known name that an unknown one resembles.

    Names that differ in a number, a model or a one-letter part (`data-1`, `m5.large`, `team-a`) are different
    things rather than typos.
    """
    if name in known_names:
        return None
    distinguishing_parts = _DISTINGUISHING_PARTS.findall(name.lower())
    similar_names = {
        known_name.lower(): known_name
        for known_name in sorted(known_names)
        if abs(len(known_name) - len(name)) <= 1
        and _DISTINGUISHING_PARTS.findall(known_name.lower()) == distinguishing_parts
    }
    close_matches = get_close_matches(name.lower(), similar_names, 2, 0.8)
    return similar_names.get(name.lower()) or (similar_names[close_matches[0]] if len(close_matches) == 1 else None)


@lru_cache(maxsize=4096)
def is_similar(name: str, other_name: str) -> bool:
    """Return whether one name or label key may be a misspelling of another. A shared prefix does not count."""
    prefix, _, short_name = name.rpartition("/")
    other_prefix, _, other_short_name = other_name.rpartition("/")
    if prefix != other_prefix:
        return short_name == other_short_name
    return closest_name(short_name, [other_short_name]) is not None


def is_other_form(name: str, other_name: str) -> bool:
    """Return whether one name is the other with further words, or with initials written out.

    A chart's prefix and Kustomize's hash do that: `web-config` becomes `shop-web-config` or `web-config-7h8k9`.
    """
    short, full = sorted((name.split("-"), other_name.split("-")), key=len)
    initials = "".join(word[:1] for word in full)
    abbreviations = [word for word in short if word not in full]
    is_shortened = len(abbreviations) < len(short) < len(full)
    return is_shortened and all(len(word) > 1 and word in initials for word in abbreviations)
