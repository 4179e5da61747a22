"""Derive the workloads of a custom resource from the rows of its kind in a PodTemplates file."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.errors import InputError, Place
from kschedctl.objects.kueue import QUEUE_LABEL
from kschedctl.objects.text.phrases import format_names
from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.deployments import rolling_limits
from kschedctl.sources.operators.embedded_template import PLACEHOLDER_PATH, EmbeddedTemplate, StagedStrategy
from kschedctl.sources.operators.row_gaps import applies, is_switched_off, mark_as_read, row_gaps
from kschedctl.sources.operators.row_pods import (
    PLACEMENT_FIELDS,
    assembled_template,
    claim_templates,
    main_resources,
    written_template,
)
from kschedctl.sources.operators.row_values import RowScope
from kschedctl.sources.operators.templates import claim_volume, container, resource_name, with_spec
from kschedctl.sources.parsing.line_map import FieldPath, path_text

_POD_FIELD: Final = re.compile(
    "|".join(PLACEMENT_FIELDS) + "|resources|replicas|instances|count|containers|initContainers|sidecars|podTemplate"
    "|volumeClaimTemplates?|storageClass(Name)?|persistence|storage"
)
"""The usual names of fields that count, size or place pods."""
_NO_PODS: Final = EmbeddedTemplate(
    {"spec": {"containers": [container("none", {})]}}, PLACEHOLDER_PATH, 0, "", is_synthesized=True, selector={}
)


class KindRows(Struct, frozen=True):
    """One entry of `kinds` in a PodTemplates file, as it is written.

    Attributes:
        definition: The entry.
        user_places: The location of each row, if a user wrote them. Built-in rows are not checked for mistakes.
    """

    definition: Mapping[str, Any]
    user_places: tuple[Place, ...] = ()

    def pod_templates(
        self,
        raw_resource: Mapping[str, Any],
        neighbors: Iterable[Mapping[str, Any]] = (),
        find_pod: Callable[[EmbeddedTemplate], Any] | None = None,
    ) -> Iterator[EmbeddedTemplate]:
        """Yield an object's pod templates.

        Args:
            raw_resource: The custom resource.
            neighbors: The custom resources of the release in its namespace.
            find_pod: Returns a running pod of a template as JSON-like data, or None.

        Raises:
            BadValueError: A field that determines them is invalid.
            InputError: A user's row points to the wrong kind of field.
        """
        resource = CustomField(raw_resource)
        related = CustomField(self._related(resource, neighbors), ("$related",))
        scope = RowScope(resource, resource, {"$related": related})
        templates: list[EmbeddedTemplate] = []
        for index, row in enumerate(self.definition["pods"]):
            for row_scope in scope.entries_of(row):
                if applies(row, row_scope):
                    if self.user_places:
                        _check_resources(row, row_scope, self.user_places[index])
                    templates += _row_templates(row, row_scope, find_pod)
                elif self.user_places and is_switched_off(row, row_scope):
                    mark_as_read(row, row_scope)
        if not templates and not all("when" in row for row in self.definition["pods"]):
            return
        scope.read(self.definition.get("ignored"))
        unmodeled = (*_unmodeled(self.definition, scope), *_unread_fields(resource["spec"], scope.read_paths))
        unmodeled += resource["metadata"]["labels"].paths_in_use(QUEUE_LABEL)
        affects = scope.read(self.definition.get("affects")).mapping()
        gaps = row_gaps(self.definition, scope) if self.user_places else ()
        for template in templates or [_NO_PODS]:
            yield replace(template, unmodeled=template.unmodeled + unmodeled, affects=affects, row_gaps=gaps)

    def _related(self, resource: CustomField, neighbors: Iterable[Mapping[str, Any]]) -> Mapping[str, Any] | None:
        conditions = self.definition.get("related", {})
        for neighbor in neighbors if conditions else ():
            scope = RowScope(resource, CustomField(neighbor))
            if all(scope.read(pointer).value == scope.read(value).value for pointer, value in conditions.items()):
                return neighbor
        return None


def _check_resources(row: Mapping[str, Any], scope: RowScope, place: Place) -> None:
    """Reject a pointer that ends above or below the resources. A misspelled `requests` is the manifest's fault."""
    resources = scope.with_let(row).peek(row.get("resources"))
    fields = resources.mapping()
    has_amounts = any(not isinstance(value, Mapping | list) for value in fields.values())
    if (has_amounts or "resources" in fields) and not resources.pick("requests", "limits"):
        title = f"{scope.resource['kind'].value} {resource_name(scope.resource)}"
        raise InputError(
            f"resources must find requests or limits, but finds {format_names(list(fields))} in {title}",
            place=place,
            hint="Point to the field that has requests and limits, or write resources: {requests: POINTER}.",
        )


def _row_templates(
    row: Mapping[str, Any], scope: RowScope, find_pod: Callable[[EmbeddedTemplate], Any] | None
) -> list[EmbeddedTemplate]:
    scope = scope.with_let(row)
    templates = _workloads(row, scope)
    if find_pod is not None and (pod := find_pod(templates[0])) is not None:
        return _workloads(row, scope.with_variable("$pod", CustomField(pod, ("$pod",))))
    return templates


def _workloads(row: Mapping[str, Any], scope: RowScope) -> list[EmbeddedTemplate]:
    claims = claim_templates(row, scope)
    key = scope.read("$key").value
    suffix = scope.read(row.get("name")).value or row.get("called") or ("" if key is None else key)
    full_name = scope.read(row.get("workloadName")).text()
    resources_path = main_resources(row, scope).path
    is_written = resources_path[:1] == ("spec",) and resources_path != scope.entry.path
    template = EmbeddedTemplate(
        assembled_template(row, scope, claims),
        written_template(row, scope).path or scope.entry.path,
        _replica_count(row.get("replicas"), scope),
        str(suffix),
        is_synthesized=True,
        full_name=full_name,
        unmodeled=_unmodeled(row, scope),
        elastic=scope.holds(row.get("elastic")),
        selector=scope.read(row.get("selector")).mapping() if full_name or "selector" in row else None,
        resources_path=resources_path if is_written else (),
    )
    strategy = scope.read(row.get("strategy"))
    match row.get("workload", "StatefulSet" if claims else None):
        case "Pods":
            return _instances(template, full_name or resource_name(scope.resource), claims)
        case "StatefulSet":
            spec = {
                "volumeClaimTemplates": list(claims.values()),
                "podManagementPolicy": scope.read(row.get("podManagementPolicy")).text("Parallel"),
                "updateStrategy": strategy.mapping(),
            }
            return [replace(template, stateful_set_spec=spec)]
        case "DaemonSet":
            template = replace(template, daemon_set_spec={"updateStrategy": strategy.mapping()})
        case "Deployment":
            stages = _deployment_strategy(strategy)
            template = replace(template, strategy=stages, is_recreated=stages is None)
    volumes = [
        {"name": name, "ephemeral": {"volumeClaimTemplate": {"spec": claim["spec"]}}} for name, claim in claims.items()
    ]
    return [with_spec(template, volumes=volumes)]


def _replica_count(expression: Any, scope: RowScope) -> int:
    count = 1
    for factor in expression if isinstance(expression, list) else [expression]:
        count *= scope.read(factor).count()
    return count


def _deployment_strategy(strategy: CustomField) -> StagedStrategy | None:
    match strategy["type"].text():
        case "Recreate":
            return None
        case "BlueGreen":
            return StagedStrategy()
    return StagedStrategy(limits=rolling_limits(strategy["rollingUpdate"]))


def _instances(template: EmbeddedTemplate, prefix: str, claims: Mapping[str, Any]) -> list[EmbeddedTemplate]:
    """Return one template for each pod, with PVCs that are named as those of a StatefulSet are."""
    instances = []
    for number in range(CustomField(template.replicas, template.path).group_count()):
        pod_name = f"{prefix}-{number}"
        specs = {f"{name}-{pod_name}": claim["spec"] for name, claim in claims.items()}
        instance = with_spec(template, volumes=list(map(claim_volume, claims, specs)))
        instances.append(replace(instance, replicas=1, full_name=pod_name, claims=specs, is_instance=True))
    return instances or [replace(template, full_name=f"{prefix}-0", is_instance=True)]


def _unmodeled(definition: Mapping[str, Any], scope: RowScope) -> tuple[str, ...]:
    """Return the paths of the listed pointers that are in use, and the texts that other entries evaluate to."""
    return tuple(
        path_text(field.path) if isinstance(entry, str) else str(field.value)
        for entry in definition.get("unmodeled", ())
        if (field := scope.read(entry)).value
    )


def _unread_fields(field: CustomField, read_paths: Collection[FieldPath]) -> Iterator[str]:
    """Yield the fields that look as if they affect pods, and of which no row has read anything."""
    if not field.value or field.path in read_paths:
        return
    depth = len(field.path)
    if _POD_FIELD.fullmatch(str(field.path[-1])) and not any(path[:depth] == field.path for path in read_paths):
        yield path_text(field.path)
    elif isinstance(field.value, Mapping):
        for key, value in field.value.items():
            yield from _unread_fields(CustomField(value, (*field.path, key)), read_paths)
    elif isinstance(field.value, list):
        for entry in field.entries():
            yield from _unread_fields(entry, read_paths)
