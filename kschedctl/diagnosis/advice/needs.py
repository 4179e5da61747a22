"""Tell a need from a choice. More replicas, memory or devices are taken as meant, so they are never the fault."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from kschedctl.diagnosis.causes.base import BlockCause
from kschedctl.diagnosis.causes.rejection import FilterRejection
from kschedctl.diagnosis.causes.steps.suspect import SuspectField
from kschedctl.diagnosis.causes.suspects.field_differences import parse_amount
from kschedctl.objects.patches.json_patch import split_pointer

_COUNTS: Final = ("replicas", "replicacount", "parallelism", "completions")
_RESOURCE_HOLDERS: Final = ("containers", "initContainers", "resources", "requests", "limits")


def is_amount(path: str) -> bool:
    """Return whether a field sets a count of pods, or their resources."""
    return "/resources" in path or path.lower().endswith(_COUNTS)


def is_need(field: SuspectField, causes: Iterable[BlockCause]) -> bool:
    """Return whether a change asks for more replicas, memory or devices."""
    if not field.source:
        return False
    name = next((token for token in reversed(split_pointer(field.path)) if not token.isdecimal()), "")
    if name in _RESOURCE_HOLDERS:  # It asks for several resources, of which the scarce one counts.
        scarce = {cause.main.cause.key for cause in causes if isinstance(cause, FilterRejection)}
        return bool(field.now) and scarce != {"cpu"}
    if "/resourceClaims" in field.path or "/resources/claims" in field.path or "/devices/" in field.path:
        return bool(field.now)
    is_resource = name.startswith(("memory", "hugepages-")) or ("/resources/" in field.path and "/" in name)
    now, before = parse_amount(field.now), parse_amount(field.before)
    is_raised = now is not None and (before is None or now.nanos > before.nanos)
    return is_raised and (is_resource or name.lower().endswith(_COUNTS))
