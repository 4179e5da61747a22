"""Migrate a stored report as a plain document.

Conversion to a model drops unknown keys silently. So before a key leaves a model, add a step here that moves its
content.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache
from typing import Any

import msgspec
from msgspec import inspect

from kschedctl.objects.reporting.report_object import ReportObject
from kschedctl.objects.text.phrases import as_sentence
from kschedctl.reports.model import Caveat, ChainRoot
from kschedctl.writers.migration.fixes import with_migrated_fixes


def migrated(documents: Sequence[Any], model: type[ReportObject]) -> list[Any]:
    """Return stored reports with today's keys. What does not match the model is left for the conversion to reject.

    Raises:
        msgspec.ValidationError: The content of a former key is invalid.
    """
    expected = _type_info(model)
    return [_migrated_value(document, expected) for document in documents]


@cache
def _type_info(model: type[ReportObject]) -> inspect.Type:
    """Inspecting a model takes longer than migrating a report, and a List may need it for each of its reports."""
    return inspect.type_info(model)


def _migrated_value(value: Any, expected: inspect.Type) -> Any:
    """Follow the model, because a label or a patch of the user's may have the name of a former key."""
    match expected, value:
        case inspect.Metadata(type=inner), _:
            return _migrated_value(value, inner)
        case inspect.UnionType(types=alternatives), _:
            for alternative in alternatives:
                value = _migrated_value(value, alternative)
            return value
        case inspect.CollectionType(item_type=item_type), list():
            return [_migrated_value(item, item_type) for item in value]
        case inspect.DictType(value_type=value_type), dict():
            return {key: _migrated_value(item, value_type) for key, item in value.items()}
        case inspect.StructType() as struct, dict():
            return _migrated_part(value, struct)
        case _:
            return value


def _migrated_part(stored: dict[str, Any], struct: inspect.StructType) -> dict[str, Any]:
    types = {field.encode_name: field.type for field in struct.fields}
    part = {key: _migrated_value(value, types[key]) if key in types else value for key, value in stored.items()}
    if struct.cls is Caveat:
        return _with_weight(part)
    if struct.cls is ChainRoot:
        return _with_cause(part)
    if "fixes" in types:
        return with_migrated_fixes(part, types.keys())
    return part


def _with_weight(finding: dict[str, Any]) -> dict[str, Any]:
    """The first releases had only `mayChangeAnswer`."""
    if finding.get("mayChangeAnswer") and finding.get("weight", "note") == "note":
        return finding | {"weight": "unknown"}
    return finding


def _with_cause(root: dict[str, Any]) -> dict[str, Any]:
    """Before 0.9, the root of a chain had its cause only as `facts`."""
    if root.get("cause") is not None or not root.get("facts"):
        return root
    reason, *facts = msgspec.convert(root["facts"], list[str])
    cause = {
        "code": root.get("code"),
        "type": root.get("code"),
        "text": reason,
        "evidence": list(map(as_sentence, facts)),
        "nextStep": root.get("nextStep"),
    }
    return root | {"cause": cause}
