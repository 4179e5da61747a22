"""Extraction of the field path from a configuration error, whose wording is fixed by kube-scheduler."""

from __future__ import annotations

import re
from typing import Final

_PATH: Final = r"[A-Za-z]\w*(?:\.\w+|\[\d+\])*"
_ENTRY: Final = rf"decoding \.({_PATH}): "
_UNKNOWN: Final = rf'unknown field "({_PATH})"'
_LEADING: Final = rf"\[?({_PATH}): "
_STEP: Final = r"\w+|(?<=\[)\d+(?=\])"


def field_of(message: str) -> tuple[str | int, ...]:
    """Return the full path of the first field named in an error message, or () if there is none.

    For an unknown field in plugin arguments, kube-scheduler prints the `pluginConfig` entry and the path
    within `args` separately. This joins them.
    """
    unknown = re.search(_UNKNOWN, message)
    entry = re.search(_ENTRY, message)
    if entry and not (unknown and unknown.start() < entry.start()):
        return (*_steps(entry[1]), "args", *(_steps(unknown[1]) if unknown else ()))
    found = unknown or re.match(_LEADING, message)
    return _steps(found[1]) if found else ()


def _steps(path: str) -> tuple[str | int, ...]:
    return tuple(int(step) if step.isdigit() else step for step in re.findall(_STEP, path))
