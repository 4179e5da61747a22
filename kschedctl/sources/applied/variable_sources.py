"""Summarize where the variables of a live workload get their values, and who set that.

A write merges into a variable, and the API server refuses one that ends up with two sources. Neither a variable's name
nor its value is kept, only a digest of its place.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from kschedctl.objects.digests.template_digest import CONTAINER_LISTS
from kschedctl.objects.meta import FieldOwnership, VariableSource
from kschedctl.products.appliers import applier_of
from kschedctl.sources.applied.field_managers import path_digest, tool_entries
from kschedctl.sources.applied.kept_annotations import LAST_APPLIED
from kschedctl.sources.parsing.line_map import FieldPath
from kschedctl.sources.parsing.untyped_data import mapping_at

LITERAL: Final = "value"
"""The source of a variable without `valueFrom`."""
_POD_SPEC_PATHS: Final = (("spec", "template", "spec"), ("spec", "jobTemplate", "spec", "template", "spec"))


class Variable(NamedTuple):
    """An entry of `env` in a document.

    Attributes:
        path: Its path, by position.
        container: The name of its container.
        name: Its name.
        source: `value`, or the field of `valueFrom`. Empty if it has neither.
        fields: The entry itself.
    """

    path: FieldPath
    container: str
    name: str
    source: str
    fields: Mapping[str, Any]

    @property
    def digest(self) -> str:
        """What stands for it in a summary."""
        return path_digest((self.container, self.name))


def variables_of(document: Mapping[str, Any]) -> Iterator[Variable]:
    """Yield the variables in a workload's pod template."""
    for spec_path in _POD_SPEC_PATHS:
        for list_name in CONTAINER_LISTS:
            for index, container in _entries(mapping_at(document, *spec_path), list_name):
                for position, fields in _entries(container, "env"):
                    path = (*spec_path, list_name, index, "env", position)
                    yield Variable(path, str(container.get("name")), str(fields.get("name")), _source(fields), fields)


def _source(fields: Mapping[str, Any]) -> str:
    if isinstance(references := fields.get("valueFrom"), dict):
        for name, reference in references.items():
            if reference is not None:
                return str(name)
    return LITERAL if fields.get(LITERAL) else ""


def _entries(parent: Mapping[str, Any], name: str) -> Iterator[tuple[int, Mapping[str, Any]]]:
    items = parent.get(name)
    for index, item in enumerate(items if isinstance(items, list) else ()):
        if isinstance(item, dict):
            yield index, item


def source_names(document: Mapping[str, Any]) -> set[tuple[str, str, str]]:
    """Return the container, the name and the source of each variable."""
    return {(variable.container, variable.name, variable.source) for variable in variables_of(document)}


def with_variable_sources(ownership: FieldOwnership, document: Mapping[str, Any]) -> FieldOwnership:
    """Add the sources of a stored workload to the summary for each of its deploy tools."""
    earlier = [replace(tool, variables=_sources(document, tool.manager)) for tool in ownership.earlier_tools]
    return replace(ownership, variables=_sources(document, ownership.manager), earlier_tools=tuple(earlier))


def _sources(document: Mapping[str, Any], tool_manager: str) -> dict[str, VariableSource]:
    """Return the sources by digest. A plain value that the deploy tool has set is left out."""
    variables = [variable for variable in variables_of(document) if variable.source]
    if not variables:
        return {}
    last_applied = mapping_at(document, "metadata", "annotations").get(LAST_APPLIED)
    applied = source_names(json.loads(last_applied)) if last_applied else None
    applier = applier_of(tool_manager)
    entries = tool_entries(document, applier)[1] if applier else []
    sources = {}
    for variable in variables:
        source = VariableSource(
            field=variable.source,
            manager=next((str(entry.get("manager")) for entry in entries if _owns(entry, variable)), ""),
            unapplied=applied is not None and (variable.container, variable.name, variable.source) not in applied,
        )
        if source != VariableSource(field=LITERAL):
            sources[variable.digest] = source
    return sources


def _owns(entry: Mapping[str, Any], variable: Variable) -> bool:
    """Return whether an entry of `managedFields` has the source of a variable."""
    names = [f"f:{token}" for token in variable.path[:-3]]
    names += [_key(variable.container), "f:env", _key(variable.name)]
    return ("f:value" if variable.source == LITERAL else "f:valueFrom") in mapping_at(entry, "fieldsV1", *names)


def _key(name: str) -> str:
    return f'k:{{"name":"{name}"}}'
