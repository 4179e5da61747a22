"""Find the pod templates and replica counts in custom resources.

Each template becomes a workload owned by the custom resource, so its pods are created, counted and named like
those of any workload. The rules of specific operators are in `operators`.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from functools import cache
from importlib.resources import files
from types import MappingProxyType
from typing import Any, Protocol

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.sources.embedded_template import EmbeddedTemplate, parse_pod_count
from kschedctl.sources.line_map import FieldPath
from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.registry import OPERATORS
from kschedctl.sources.untyped_data import value_at

_KUEUE_QUEUE = "kueue.x-k8s.io/queue-name"
_HEADER_HINT = "Start the file with apiVersion: kschedctl.dev/v1alpha1 and kind: PodTemplates."


class TemplateSource(Protocol):
    """Extracts pod templates from objects of one kind."""

    def pod_templates(self, data: Mapping[str, Any]) -> Iterator[EmbeddedTemplate]:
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
    """

    template: FieldPath
    replicas: tuple[FieldPath, ...] = ()
    entries_path: FieldPath | None = None
    name: FieldPath | None = None
    fixed_suffix: str = ""

    def pod_templates(self, data: Mapping[str, Any]) -> Iterator[EmbeddedTemplate]:
        """See `TemplateSource.pod_templates`."""
        for part, path, key in _matching_parts(data, self):
            template = value_at(part, self.template)
            if not isinstance(template, Mapping) or "spec" not in template:
                continue
            name = value_at(part, self.name) if self.name is not None else self.fixed_suffix or key
            count = 1
            for pointer in self.replicas:
                count *= parse_pod_count(value_at(part, pointer), (*path, *pointer))
            yield EmbeddedTemplate(template, (*path, *self.template), count, str(name or ""))


class _BatchConventions(Struct, frozen=True):
    """Applies the fields that batch operators share: suspension, queues and gang scheduling."""

    source: TemplateSource

    def pod_templates(self, data: Mapping[str, Any]) -> Iterator[EmbeddedTemplate]:
        spec = CustomField(data)["spec"]
        policy, queue = spec["runPolicy"], CustomField(data)["metadata"]["labels"].paths_in_use(_KUEUE_QUEUE)
        # Kueue resumes the jobs in its queues.
        suspended = (spec["suspend"] or policy["suspend"]).flag() and not queue
        unmodeled = (*queue, *policy.paths_in_use("schedulingPolicy"), *spec.paths_in_use("elasticPolicy"))
        if spec["tasks"]:  # Volcano applies these to the pods of every task
            unmodeled += spec.paths_in_use(
                "schedulerName", "minAvailable", "queue", "priorityClassName", "volumes"
            )
        for pod_template in self.source.pod_templates(data):
            if suspended:
                yield replace(pod_template, replicas=0, unmodeled=())
            else:
                yield replace(pod_template, unmodeled=pod_template.unmodeled + unmodeled)


PodTemplates = Mapping[tuple[str, str], tuple[TemplateSource, ...]]
"""Template sources by `(group, kind)`. An empty entry means that the kind creates no pods."""


def _matching_parts(data: Mapping[str, Any], rule: PodTemplateRule) -> Iterator[tuple[Any, FieldPath, str]]:
    """Yield each part of an object that a rule applies to, with its path and, for a mapping entry, its key."""
    if rule.entries_path is None:
        yield data, (), ""
        return
    match value_at(data, rule.entries_path):
        case list() as entries:
            yield from ((entry, (*rule.entries_path, index), "") for index, entry in enumerate(entries))
        case dict() as entries:
            yield from (
                (entry, (*rule.entries_path, key), str(key).lower()) for key, entry in entries.items()
            )


@cache
def built_in_rules() -> PodTemplates:
    """Return the rules for the custom resources that are supported by default."""
    text = files("kschedctl.sources").joinpath("custom_workloads.json").read_text("utf-8")
    sources = {**_parse_rules(json.loads(text)), **{kind: (source,) for kind, source in OPERATORS.items()}}
    return MappingProxyType({kind: tuple(map(_BatchConventions, rules)) for kind, rules in sources.items()})


def load_pod_templates(path: str) -> PodTemplates:
    """Read a PodTemplates file and merge it over the built-in rules.

    Raises:
        InputError: The input has one problem.
        InputErrors: The input has several problems.
    """
    from kschedctl.sources.document import load_document, raise_all
    from kschedctl.sources.schema_validation import schema_errors

    document = load_document(path)
    raise_all(list(schema_errors(document, "PodTemplates", pod_templates_schema(), _HEADER_HINT)))
    return MappingProxyType({**built_in_rules(), **_parse_rules(document.data)})


def pod_templates_schema() -> dict[str, Any]:
    """Return the JSON Schema of a PodTemplates file."""
    from kschedctl.sources.schema_validation import packaged_schema

    return packaged_schema("kschedctl.sources", "pod_templates.schema.json")


def _parse_rules(data: Mapping[str, Any]) -> PodTemplates:
    return MappingProxyType(
        {
            (kind_entry["group"], kind_entry["kind"]): tuple(
                _parse_rule(entry) for entry in kind_entry["pods"]
            )
            for kind_entry in data["kinds"]
        }
    )


def _parse_rule(data: Mapping[str, Any]) -> PodTemplateRule:
    replicas = data.get("replicas", [])
    return PodTemplateRule(
        template=_parse_pointer(data["template"]),
        replicas=tuple(map(_parse_pointer, [replicas] if isinstance(replicas, str) else replicas)),
        entries_path=_parse_pointer(data["each"]) if "each" in data else None,
        name=_parse_pointer(data["name"]) if "name" in data else None,
        fixed_suffix=data.get("called", ""),
    )


def _parse_pointer(text: str) -> FieldPath:
    return tuple(step.replace("~1", "/").replace("~0", "~") for step in text.split("/")[1:])
