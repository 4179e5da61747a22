"""Redact a scheduler configuration that an object holds as text."""

from __future__ import annotations

import json
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.objects import (
    platforms,
)
from kschedctl.sources.auxiliary_objects import embedded_configuration
from kschedctl.sources.redaction.values import (
    RedactionScope,
    label_value,
    node_name,
    scheduler_name,
)

_KEPT_CONFIGURATION_FIELDS: Final = frozenset(
    {"apiVersion", "kind", "name", "type", "key", "operator", "ignoredResources", "ignoredResourceGroups"}
    | {"defaultingType", "topologyKey", "whenUnsatisfiable", "nodeAffinityPolicy", "nodeTaintsPolicy"}
)


def redact_aks_scheduler(
    spec: platforms.AksSchedulerSpec, scope: RedactionScope
) -> platforms.AksSchedulerSpec:
    """Redact the configuration that an AKS SchedulerConfiguration embeds."""
    data = _redact_configuration(embedded_configuration(spec.raw_config), "", scope)
    return replace(spec, raw_config=json.dumps(data, default=str) if data else "")


def _redact_configuration(value: Any, field: str, scope: RedactionScope) -> Any:
    """Replace the strings in a scheduler configuration, except plugin names, resource names, keys and enums."""
    match value:
        case {"key": str(key), "operator": str(operator), "values": list(values)}:
            replaced = [
                node_name(v, scope) if field == "matchFields" else label_value(key, v, scope)
                for v in map(str, values)
            ]
            return {"key": key, "operator": operator, "values": replaced}
        case dict():
            return {key: _redact_configuration(item, key, scope) for key, item in value.items()}
        case list():
            return [_redact_configuration(item, field, scope) for item in value]
        case str() if field not in _KEPT_CONFIGURATION_FIELDS:
            return scheduler_name(value, scope)
        case _:
            return value
