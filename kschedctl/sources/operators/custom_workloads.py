"""Find the pod templates and replica counts in custom resources.

Each template becomes a workload owned by the custom resource, so its pods are created, counted and named like
those of any workload. Most operators are rows in `products/operators`; the others are code in `operators`.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping
from functools import cache
from importlib.resources import files
from types import MappingProxyType
from typing import Any, Protocol

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.errors import InputError, Place
from kschedctl.objects.kueue import QUEUE_LABEL
from kschedctl.objects.patches.json_patch import split_pointer
from kschedctl.products.queue_integrations import queue_integration
from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.embedded_template import EmbeddedTemplate, parse_pod_count
from kschedctl.sources.operators.registry import OPERATORS
from kschedctl.sources.operators.row_gaps import row_gaps
from kschedctl.sources.operators.row_values import RowScope, value_problems
from kschedctl.sources.operators.rows import KindRows
from kschedctl.sources.parsing.document import load_document, raise_all
from kschedctl.sources.parsing.line_map import FieldPath
from kschedctl.sources.parsing.schema_validation import packaged_schema, schema_errors
from kschedctl.sources.parsing.untyped_data import value_at
from kschedctl.sources.parsing.yaml import read_yaml

_HEADER_HINT = "Start the file with apiVersion: kschedctl.dev/v1alpha1 and kind: PodTemplates."
_WHOLE_TEMPLATE_KEYS = frozenset({"each", "template", "replicas", "name", "called"})


class TemplateSource(Protocol):
    """Extracts pod templates from objects of one kind."""

    def pod_templates(self, raw_resource: Mapping[str, Any]) -> Iterator[EmbeddedTemplate]:
        """Return an object's pod templates.

        Raises:
            BadValueError: A field that determines them is invalid.
        """


class PodTemplateRule(Struct, frozen=True):
    """The location of a pod template in objects of one kind.

    Attributes:
        template: The path of the template.
        replicas: Paths whose values multiply to the replica count; an unset value is 1.
        entries_path: The path of a list or mapping. If set, the other paths are relative to each entry.
        name: The path of a suffix for pod names.
        fixed_suffix: A fixed suffix for pod names.
        user_kind: The entry of `kinds` that has this rule, if a user wrote it.
    """

    template: FieldPath
    replicas: tuple[FieldPath, ...] = ()
    entries_path: FieldPath | None = None
    name: FieldPath | None = None
    fixed_suffix: str = ""
    user_kind: Mapping[str, Any] | None = None

    def pod_templates(self, raw_resource: Mapping[str, Any]) -> Iterator[EmbeddedTemplate]:
        """See `TemplateSource.pod_templates`."""
        resource = CustomField(raw_resource)
        gaps = row_gaps(self.user_kind, RowScope(resource, resource)) if self.user_kind else ()
        for resource_section, path, key in _matching_parts(raw_resource, self):
            template = value_at(resource_section, self.template)
            if not isinstance(template, Mapping) or "spec" not in template:
                continue
            name = value_at(resource_section, self.name) if self.name is not None else self.fixed_suffix or key
            replica_count = 1
            for replicas_path in self.replicas:
                replica_count *= parse_pod_count(value_at(resource_section, replicas_path), (*path, *replicas_path))
            yield EmbeddedTemplate(template, (*path, *self.template), replica_count, str(name or ""), row_gaps=gaps)


class _BatchConventions(Struct, frozen=True):
    """Applies the fields that batch operators share: suspension, queues and gang scheduling."""

    source: TemplateSource

    def pod_templates(self, raw_resource: Mapping[str, Any]) -> Iterator[EmbeddedTemplate]:
        spec = CustomField(raw_resource)["spec"]
        run_policy = spec["runPolicy"]
        kueue_label_paths = CustomField(raw_resource)["metadata"]["labels"].paths_in_use(QUEUE_LABEL)
        # Kueue resumes the jobs in its queues.
        is_suspended = (spec["suspend"] or run_policy["suspend"]).flag() and not kueue_label_paths
        is_admitted_whole = queue_integration(str(raw_resource.get("apiVersion")), str(raw_resource.get("kind")))
        unmodeled = (
            *(() if is_admitted_whole else kueue_label_paths),
            *run_policy.paths_in_use("schedulingPolicy"),
            *spec.paths_in_use("elasticPolicy"),
        )
        if spec["tasks"]:  # Volcano applies these to the pods of every task
            unmodeled += spec.paths_in_use("schedulerName", "minAvailable", "queue", "priorityClassName", "volumes")
        for pod_template in self.source.pod_templates(raw_resource):
            if is_suspended:
                yield replace(pod_template, replicas=0, unmodeled=())
            else:
                yield replace(pod_template, unmodeled=pod_template.unmodeled + unmodeled)


PodTemplates = Mapping[tuple[str, str], tuple[TemplateSource, ...]]
"""Template sources by `(group, kind)`. An empty entry means that the kind creates no pods."""


def _matching_parts(raw_resource: Mapping[str, Any], rule: PodTemplateRule) -> Iterator[tuple[Any, FieldPath, str]]:
    """Yield each part of an object that a rule applies to, with its path and, for a mapping entry, its key."""
    if rule.entries_path is None:
        yield raw_resource, (), ""
        return
    match value_at(raw_resource, rule.entries_path):
        case list() as resource_sections:
            for index, resource_section in enumerate(resource_sections):
                yield resource_section, (*rule.entries_path, index), ""
        case dict() as resource_sections:
            for key, resource_section in resource_sections.items():
                yield resource_section, (*rule.entries_path, key), str(key).lower()


@cache
def built_in_rules() -> PodTemplates:
    """Return the rules for the custom resources that are supported by default."""
    rules_json = files("kschedctl.sources.operators").joinpath("custom_workloads.json").read_text("utf-8")
    sources_by_kind = {
        **_parse_rules(json.loads(rules_json)),
        **{kind: (source,) for kind, source in OPERATORS.items()},
    }
    rules: dict[tuple[str, str], tuple[TemplateSource, ...]] = {
        kind: tuple(map(_BatchConventions, sources)) for kind, sources in sources_by_kind.items()
    }
    for file in files("kschedctl.products").joinpath("operators").iterdir():
        if file.name.endswith(".yaml"):
            rules |= _parse_rules(next(read_yaml(file.read_bytes())).data)
    return MappingProxyType(rules)


def load_pod_templates(path: str) -> PodTemplates:
    """Read a PodTemplates file and merge it over the built-in rules.

    Raises:
        InputError: The input has one problem.
        InputErrors: The input has several problems.
    """
    document = load_document(path)
    raise_all(list(schema_errors(document, "PodTemplates", pod_templates_schema(), _HEADER_HINT)))
    problems = value_problems(document.data["kinds"], ("kinds",))
    raise_all([InputError(text, place=document.place(*path)) for path, text in problems])
    return MappingProxyType({**built_in_rules(), **_parse_rules(document.data, document.place)})


def pod_templates_schema() -> dict[str, Any]:
    """Return the JSON Schema of a PodTemplates file."""
    return packaged_schema("kschedctl.sources", "pod_templates.schema.json")


def _parse_rules(rules_document: Mapping[str, Any], locate: Callable[..., Place] | None = None) -> PodTemplates:
    """Build the sources of each kind. Only a user's file comes with `locate`."""
    rules = {}
    for index, kind in enumerate(rules_document["kinds"]):
        places = tuple(locate("kinds", index, "pods", row) for row in range(len(kind["pods"]))) if locate else ()
        rules[kind["group"], kind["kind"]] = _parse_kind(kind, places)
    return MappingProxyType(rules)


def _parse_kind(kind: Mapping[str, Any], user_places: tuple[Place, ...]) -> tuple[TemplateSource, ...]:
    if kind.keys() <= {"group", "kind", "pods", "source"} and all(map(_is_whole_template, kind["pods"])):
        return tuple(_parse_rule(row, kind if user_places else None) for row in kind["pods"])
    return (KindRows(kind, user_places),)


def _is_whole_template(row: Mapping[str, Any]) -> bool:
    """Return whether a row only points to a template, which suggested fixes can then patch."""
    replicas = row.get("replicas", [])
    values = [row.get("template"), row.get("each", ""), *(replicas if isinstance(replicas, list) else [replicas])]
    has_only_pointers = all(isinstance(value, str) and value[:1] in ("", "/") for value in values)
    return row.keys() <= _WHOLE_TEMPLATE_KEYS and has_only_pointers


def _parse_rule(raw_rule: Mapping[str, Any], user_kind: Mapping[str, Any] | None) -> PodTemplateRule:
    replicas = raw_rule.get("replicas", [])
    return PodTemplateRule(
        template=_parse_pointer(raw_rule["template"]),
        replicas=tuple(map(_parse_pointer, [replicas] if isinstance(replicas, str) else replicas)),
        entries_path=_parse_pointer(raw_rule["each"]) if "each" in raw_rule else None,
        name=_parse_pointer(raw_rule["name"]) if "name" in raw_rule else None,
        fixed_suffix=raw_rule.get("called", ""),
        user_kind=user_kind,
    )


def _parse_pointer(json_pointer: str) -> FieldPath:
    return tuple(split_pointer(json_pointer))
