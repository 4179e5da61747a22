"""A custom resource, with all that the input shows of its earlier state."""

from __future__ import annotations

import re
from collections.abc import Container, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.manifest_set import EditObjection
from kschedctl.control_plane.workloads.running_resources import RunningResources
from kschedctl.products.operator_behavior import OperatorBehavior, operator_behavior
from kschedctl.sources.operators.embedded_template import EmbeddedTemplate
from kschedctl.sources.parsing.line_map import FieldPath, path_text
from kschedctl.sources.parsing.untyped_data import mapping_at, value_at


class Leaf(NamedTuple):
    """A scalar or an empty mapping, with its path and the value that contains it."""

    path: FieldPath
    value: Any
    parent: Any


def leaves(resource: Mapping[str, Any]) -> dict[str, Leaf]:
    """Index the spec, labels and annotations by paths in which list entries have their names, if those are unique."""
    metadata = {key: dict(mapping_at(resource, "metadata", key)) or None for key in ("labels", "annotations")}
    return dict(_leaves("/", Leaf((), {"metadata": metadata, "spec": resource.get("spec")}, None)))


def _leaves(field: str, node: Leaf) -> Iterator[tuple[str, Leaf]]:
    path, data, _ = node
    if isinstance(data, list):
        names = [str(value_at(entry, ("name",)) or index) for index, entry in enumerate(data)]
        for index, name in enumerate(names if len(set(names)) == len(names) else range(len(names))):
            yield from _leaves(f"{field}{name}/", Leaf((*path, index), data[index], data))
    elif isinstance(data, dict) and data:
        for key, value in data.items():
            yield from _leaves(f"{field}{key}/", Leaf((*path, key), value, data))
    elif data is not None:
        yield field, node


def _settings(fields: Mapping[str, Leaf], pattern: str) -> Iterator[Leaf]:
    return (leaf for field, leaf in fields.items() if re.search(pattern, field + str(leaf.value).lower()))


class ResourceEdit(Struct, frozen=True, dict=True):
    """A manifest that is applied to a cluster. The rules collect their objections here.

    Attributes:
        key: The custom resource.
        document: Its manifest.
        related: The manifests of other kinds of its operator in its namespace.
        running: The live objects of its namespace.
        base: Its manifest in the base revision, if there is one.
        base_templates: The templates of that manifest.
        live: The live resource, if the cluster input has it.
        known_secrets: The Secrets that a live workload uses or the release may supply, in their `stored_form`.
        objections: What the operator refuses, or may.
    """

    key: WorkloadKey
    document: Mapping[str, Any]
    related: Sequence[Mapping[str, Any]]
    running: RunningResources
    base: Mapping[str, Any] | None
    base_templates: Sequence[EmbeddedTemplate]
    live: Mapping[str, Any] | None
    known_secrets: Container[str] = ()
    objections: list[EditObjection] = []

    @cached_property
    def behavior(self) -> OperatorBehavior:
        """What is known of its operator."""
        return operator_behavior(self.document["apiVersion"], self.key.kind)

    @cached_property
    def fields(self) -> dict[str, Leaf]:
        """The fields of the manifest."""
        return leaves(self.document)

    @cached_property
    def earlier_fields(self) -> dict[str, Leaf]:
        """The fields before the edit. Without an earlier version, only the pods can show a difference."""
        return leaves(self.base or self.live or self.document)

    @cached_property
    def changed_fields(self) -> dict[str, Leaf]:
        """The fields that are known to differ. One that only the live resource has may be a default."""
        old = self.earlier_fields
        new = self.fields
        candidates = old | new if self.base else {key: leaf for key, leaf in new.items() if leaf.value or key in old}
        return {
            field: leaf
            for field, leaf in candidates.items()
            if field not in old or field not in new or str(old[field].value) != str(new[field].value)
            # An empty section is no change in itself if both versions have the section.
            if leaf.value != {} or not all(any(other.startswith(field) for other in side) for side in (old, new))
        }

    def base_template(self, template: EmbeddedTemplate) -> EmbeddedTemplate | None:
        """Return a template as the base revision has it. For a new instance, return that of a peer."""
        peers = [old for old in self.base_templates if old.group == template.group]
        return min(peers, key=lambda old: old.full_name != template.full_name, default=None)

    def settings(self, pattern: str) -> Iterator[Leaf]:
        """Yield the fields that match when they are followed by their value in lowercase."""
        return _settings(self.fields, pattern)

    @cached_property
    def pauses(self) -> dict[FieldPath, str]:
        """The fields that hold back updates, or that name a paused parent, each with a sentence that says so."""
        pauses = {
            leaf.path: f"The setting {path_text(leaf.path)} holds back updates."
            for leaf in self.settings(self.behavior.paused_by)
        }
        label = ("metadata", "labels", self.behavior.parent_label)
        name = value_at(self.document, label)
        for other in self.related if name else ():
            row = operator_behavior(other["apiVersion"], other["kind"])
            is_parent = row is self.behavior and value_at(other, ("metadata", "name")) == name
            if is_parent and any(_settings(leaves(other), row.paused_by)):
                pauses[label] = f"It belongs to {other['kind']} {name}, which is paused."
        return pauses

    def path_of(self, pattern: str, value: object) -> FieldPath:
        """Return the matching field that most likely holds a value of the derived pods."""
        fields = {field: leaf for field, leaf in self.fields.items() if re.search(pattern, field)}
        ranked = sorted(fields, key=lambda key: (str(fields[key].value) != str(value), key not in self.changed_fields))
        return fields[ranked[0]].path if ranked else ()

    def object_to(
        self,
        path: FieldPath,
        evidence: str,
        *,
        is_refused: bool = False,
        is_cautious: bool = False,
        next_step: str = "",
    ) -> None:
        """Record an objection, unless the field has one of that weight."""
        objection = EditObjection(self.key, path, evidence, is_refused, is_cautious, next_step)
        if all(replace(other, evidence=evidence) != objection for other in self.objections):
            self.objections.append(objection)
