"""Redact a scheduler configuration that an object holds as text."""

from __future__ import annotations

import json
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.objects import platforms
from kschedctl.sources.redaction.values import RedactionScope, label_value, node_name, scheduler_name
from kschedctl.sources.validation.auxiliary_objects import embedded_configuration

_KEPT_CONFIGURATION_FIELDS: Final = frozenset(
    {"apiVersion", "kind", "name", "type", "key", "operator", "ignoredResources", "ignoredResourceGroups"}
    | {"defaultingType", "topologyKey", "whenUnsatisfiable", "nodeAffinityPolicy", "nodeTaintsPolicy"}
)


def redact_aks_scheduler(
    spec: platforms.AksSchedulerSpec, redaction_scope: RedactionScope
) -> platforms.AksSchedulerSpec:
    """Redact the configuration that an AKS SchedulerConfiguration embeds."""
    redacted_configuration = _redact_configuration(embedded_configuration(spec.raw_config), "", redaction_scope)
    return replace(spec, raw_config=json.dumps(redacted_configuration, default=str) if redacted_configuration else "")


def _redact_configuration(config_value: Any, field: str, scope: RedactionScope) -> Any:
    """Replace the strings in a scheduler configuration, except plugin names, resource names, keys and enums."""
    match config_value:
        case {"key": str(key), "operator": str(operator), "values": list(values)}:
            redacted_values = [
                node_name(value, scope) if field == "matchFields" else label_value(key, value, scope)
                for value in map(str, values)
            ]
            return {"key": key, "operator": operator, "values": redacted_values}
        case dict():
            return {key: _redact_configuration(nested, key, scope) for key, nested in config_value.items()}
        case list():
            return [_redact_configuration(nested, field, scope) for nested in config_value]
        case str() if field not in _KEPT_CONFIGURATION_FIELDS:
            return scheduler_name(config_value, scope)
        case _:
            return config_value
