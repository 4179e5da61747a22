"""Extraction of the field path from a configuration error, whose wording is fixed by kube-scheduler."""

from __future__ import annotations

import re
from typing import Final

_PATH_PATTERN: Final = r"[A-Za-z]\w*(?:\.\w+|\[\d+\])*"
_PLUGIN_CONFIG_PATTERN: Final = rf"decoding \.({_PATH_PATTERN}): "
_UNKNOWN_FIELD_PATTERN: Final = rf'unknown field "({_PATH_PATTERN})"'
_LEADING_PATH_PATTERN: Final = rf"\[?({_PATH_PATTERN}): "
_SEGMENT_PATTERN: Final = r"\w+|(?<=\[)\d+(?=\])"


def field_path_from_error(message: str) -> tuple[str | int, ...]:
    """Return the full path of the first field named in an error message, or () if there is none.

    For an unknown field in plugin arguments, kube-scheduler prints the `pluginConfig` entry and the path
    within `args` separately. This joins them.
    """
    unknown_field = re.search(_UNKNOWN_FIELD_PATTERN, message)
    plugin_config = re.search(_PLUGIN_CONFIG_PATTERN, message)
    if plugin_config and not (unknown_field and unknown_field.start() < plugin_config.start()):
        return (*_split_path(plugin_config[1]), "args", *(_split_path(unknown_field[1]) if unknown_field else ()))
    path_match = unknown_field or re.match(_LEADING_PATH_PATTERN, message)
    return _split_path(path_match[1]) if path_match else ()


def _split_path(path: str) -> tuple[str | int, ...]:
    return tuple(int(segment) if segment.isdigit() else segment for segment in re.findall(_SEGMENT_PATTERN, path))
