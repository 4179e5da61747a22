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

from kschedctl.sources.held_template import HeldTemplate, pods_counted
from kschedctl.sources.lines import FieldPath
from kschedctl.sources.operators.field import CustomField
from kschedctl.sources.operators.registry import OPERATORS
from kschedctl.sources.untyped import value_at

_KUEUE_QUEUE = "kueue.x-k8s.io/queue-name"
_HEAD = "Start the file with apiVersion: kschedctl.dev/v1alpha1 and kind: PodTemplates."


class TemplateSource(Protocol):
    """Extracts pod templates from objects of one kind."""

    def held(self, data: Mapping[str, Any]) -> Iterator[HeldTemplate]:
        """Return an object's pod templates.

        Raises:
            BadValueError: A field that determines them is invalid.
        """


class PodTemplateRule(Struct, frozen=True):
    """The location of a pod template in objects of one kind.

    Attributes:
        template: The path of the template.
        replicas: Paths whose values multiply to the replica count; an unset value is 1.
        each: The path of a list or mapping. If set, the other paths are relative to each entry.
        name: The path of a suffix for pod names.
        called: A fixed suffix for pod names.
    """

    template: FieldPath
    replicas: tuple[FieldPath, ...] = ()
    each: FieldPath | None = None
    name: FieldPath | None = None
    called: str = ""

    def held(self, data: Mapping[str, Any]) -> Iterator[HeldTemplate]:
        """See `TemplateSource.held`."""
        for part, path, key in _parts(data, self):
            template = value_at(part, self.template)
            if not isinstance(template, Mapping) or "spec" not in template:
                continue
            name = value_at(part, self.name) if self.name is not None else self.called or key
            count = 1
            for pointer in self.replicas:
                count *= pods_counted(value_at(part, pointer), (*path, *pointer))
            yield HeldTemplate(template, (*path, *self.template), count, str(name or ""))


class _BatchConventions(Struct, frozen=True):
    """Applies the fields that batch operators share: suspension, queues and gang scheduling."""

    source: TemplateSource

    def held(self, data: Mapping[str, Any]) -> Iterator[HeldTemplate]:
        spec = CustomField(data)["spec"]
        policy, queue = spec["runPolicy"], CustomField(data)["metadata"]["labels"].used(_KUEUE_QUEUE)
        # Kueue resumes the jobs in its queues.
        suspended = (spec["suspend"] or policy["suspend"]).flag() and not queue
        unmodeled = (*queue, *policy.used("schedulingPolicy"), *spec.used("elasticPolicy"))
        if spec["tasks"]:  # Volcano applies these to the pods of every task
            unmodeled += spec.used("schedulerName", "minAvailable", "queue", "priorityClassName", "volumes")
        for held in self.source.held(data):
            if suspended:
                yield replace(held, replicas=0, unmodeled=())
            else:
                yield replace(held, unmodeled=held.unmodeled + unmodeled)


PodTemplates = Mapping[tuple[str, str], tuple[TemplateSource, ...]]
"""Template sources by `(group, kind)`. An empty entry means that the kind creates no pods."""


def _parts(data: Mapping[str, Any], rule: PodTemplateRule) -> Iterator[tuple[Any, FieldPath, str]]:
    """Yield each part of an object that a rule applies to, with its path and, for a mapping entry, its key."""
    if rule.each is None:
        yield data, (), ""
        return
    match value_at(data, rule.each):
        case list() as entries:
            yield from ((entry, (*rule.each, at), "") for at, entry in enumerate(entries))
        case dict() as entries:
            yield from ((entry, (*rule.each, key), str(key).lower()) for key, entry in entries.items())


@cache
def built_in() -> PodTemplates:
    """Return the rules for the custom resources that are supported by default."""
    text = files("kschedctl.sources").joinpath("custom_workloads.json").read_text("utf-8")
    sources = {**_rules(json.loads(text)), **{kind: (source,) for kind, source in OPERATORS.items()}}
    return MappingProxyType({kind: tuple(map(_BatchConventions, rules)) for kind, rules in sources.items()})


def load_pod_templates(path: str) -> PodTemplates:
    """Read a PodTemplates file and merge it over the built-in rules.

    Raises:
        InputError: The input has one problem.
        InputErrors: The input has several problems.
    """
    from kschedctl.sources.document import load_document, raise_all
    from kschedctl.sources.own_files import problems_of

    document = load_document(path)
    raise_all(list(problems_of(document, "PodTemplates", pod_templates_schema(), _HEAD)))
    return MappingProxyType({**built_in(), **_rules(document.data)})


def pod_templates_schema() -> dict[str, Any]:
    """Return the JSON Schema of a PodTemplates file."""
    from kschedctl.sources.own_files import packaged_schema

    return packaged_schema("kschedctl.sources", "pod_templates.schema.json")


def _rules(data: Mapping[str, Any]) -> PodTemplates:
    return MappingProxyType(
        {(one["group"], one["kind"]): tuple(_rule(entry) for entry in one["pods"]) for one in data["kinds"]}
    )


def _rule(data: Mapping[str, Any]) -> PodTemplateRule:
    replicas = data.get("replicas", [])
    return PodTemplateRule(
        template=_pointer(data["template"]),
        replicas=tuple(map(_pointer, [replicas] if isinstance(replicas, str) else replicas)),
        each=_pointer(data["each"]) if "each" in data else None,
        name=_pointer(data["name"]) if "name" in data else None,
        called=data.get("called", ""),
    )


def _pointer(text: str) -> FieldPath:
    return tuple(step.replace("~1", "/").replace("~0", "~") for step in text.split("/")[1:])
