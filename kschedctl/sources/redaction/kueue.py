"""Redaction rules for Kueue's objects, which refer to each other by name."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from kschedctl.objects import kueue
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.sources.redaction.rewriting import Rule
from kschedctl.sources.redaction.values import RedactionScope, labels, object_name


def _flavor_name(name: str, scope: RedactionScope) -> str:
    return object_name(KIND_BY_TYPE[kueue.ResourceFlavor], name, scope)


KUEUE_RULES: Final[dict[type, Rule]] = {
    kueue.ResourceFlavorSpec: lambda spec, scope: replace(spec, node_labels=labels(spec.node_labels, scope)),
    kueue.AdmissionCheckRule: lambda rule, scope: replace(
        rule, on_flavors=tuple(_flavor_name(name, scope) for name in rule.on_flavors)
    ),
    kueue.PodSetAssignment: lambda assignment, scope: replace(
        assignment, flavors={resource: _flavor_name(name, scope) for resource, name in assignment.flavors.items()}
    ),
}
