"""The annotation in which the LimitRanger admission plugin lists the defaults that it gave a pod."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Final

LIMIT_RANGER_ANNOTATION: Final = "kubernetes.io/limit-ranger"
_PREFIX: Final = "LimitRanger plugin set: "
_ENTRY: Final = r"([^;]+) (request|limit) for ((?:init )?container) (\S+)"
"""Such as `cpu, memory request for container app` (upstream `mergeContainerResources`)."""


def _entries(value: str) -> list[re.Match[str]]:
    return [match for entry in value.removeprefix(_PREFIX).split("; ") if (match := re.fullmatch(_ENTRY, entry))]


def defaulted_resources(annotations: Mapping[str, str]) -> set[tuple[str, str, str]]:
    """Return the container, `requests` or `limits`, and the resource of each default that a pod got."""
    entries = _entries(annotations.get(LIMIT_RANGER_ANNOTATION, ""))
    return {(entry[4], f"{entry[2]}s", resource) for entry in entries for resource in entry[1].split(", ")}


def with_container_names(value: str, rename: Callable[[str], str]) -> str:
    """Return the annotation for renamed containers. Text in any other format is dropped."""
    return _PREFIX + "; ".join(f"{entry[1]} {entry[2]} for {entry[3]} {rename(entry[4])}" for entry in _entries(value))
