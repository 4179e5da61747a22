"""Rules for the objects that add kinds to the API server: CRDs and APIServices."""

from __future__ import annotations

from typing import Any, Final

from kschedctl.control_plane.admission.validation.custom_schemas import schema_problems, with_defaults
from kschedctl.control_plane.admission.validation.field import (
    Field,
    Problems,
    validate_in_range,
    validate_required_strings,
    validate_unique,
)
from kschedctl.control_plane.admission.validation.placeholders import (
    unless_placeholder,
    validate_choice,
    validate_explicit,
    validate_optional,
    validate_present,
    validate_required_choice,
)
from kschedctl.control_plane.admission.validation.syntax import (
    validate_dns_1035_label,
    validate_kind_name,
    validate_port_number,
)
from kschedctl.sources.parsing.placeholder_text import is_placeholder

API_SERVICE_TYPE: Final = "apiregistration.k8s.io/v1/APIService"
_COLUMN_TYPES: Final = ("boolean", "date", "integer", "number", "string")
_SCHEMA_TYPES: Final = ("array", "boolean", "integer", "number", "object", "string")
_UNTYPED: Final = ("x-kubernetes-int-or-string", "x-kubernetes-preserve-unknown-fields")
_LIST_TYPE: Final = "x-kubernetes-list-type"
_MAP_KEYS: Final = "x-kubernetes-list-map-keys"
_CHECKED_KEYWORDS: Final = frozenset((_LIST_TYPE, _MAP_KEYS, "default", "x-kubernetes-validations"))
_MAX_GROUP_PRIORITY: Final = 20_000
_MAX_VERSION_PRIORITY: Final = 1000


def validate_definition(manifest: Field) -> Problems:
    """Validate the names and versions of a CRD, and the structure of its schemas."""
    spec = manifest["spec"]
    name = manifest.at("metadata.name")
    plural, group = spec.at("names.plural").text, spec["group"].text
    if plural and group and name.text != f"{plural}.{group}" and not is_placeholder(f"{name.text} {group}"):
        yield name.invalid('must be spec.names.plural+"."+spec.group')
    if group and "." not in group and not is_placeholder(group):
        yield spec["group"].invalid("should be a domain with at least one dot")
    yield from validate_choice(spec["scope"], "Cluster", "Namespaced")
    for path in ("plural", "singular"):
        yield from validate_optional(validate_dns_1035_label, spec["names"][path])
    for alias in (*spec.each("names.shortNames[]"), *spec.each("names.categories[]")):
        yield from unless_placeholder(validate_dns_1035_label, alias)
    for path in ("kind", "listKind"):
        yield from validate_optional(validate_kind_name, spec["names"][path])
    versions = spec["versions"]
    if versions.items and sum(version["storage"].is_true for version in versions.items) != 1:
        names = [version["name"].text for version in versions.items]
        yield versions.invalid_value(names, "must have exactly one version marked as storage version")
    yield from validate_unique(spec.each("versions[].name"))
    for version in versions.items:
        yield from _validate_version(version)


def _validate_version(version: Field) -> Problems:
    yield from unless_placeholder(validate_dns_1035_label, version["name"])
    for column in version["additionalPrinterColumns"].items:
        yield from validate_required_strings(column, "name")
        yield from validate_required_choice(column["type"], *_COLUMN_TYPES)
        yield from validate_present(lambda path: _validate_json_path(path, "."), column["jsonPath"])
    for scale in version.each("subresources.scale"):
        yield from validate_present(lambda path: _validate_json_path(path, ".spec."), scale["specReplicasPath"])
        yield from validate_present(lambda path: _validate_json_path(path, ".status."), scale["statusReplicasPath"])
    schema = version.at("schema.openAPIV3Schema")
    if not schema.is_set:
        yield schema.required("schemas are required")
    yield from _validate_schemas(schema)


def _validate_json_path(path: Field, prefix: str) -> Problems:
    if not path.text.startswith(prefix):
        yield path.must_be(f"a simple json path starting with {prefix}")


def _validate_schemas(root: Field) -> Problems:
    """A generated schema has thousands of plain fields, which need no `Field`."""
    pending: list[tuple[str, Any]] = [(root.path, root.value)]
    while pending:
        path, schema = pending.pop()
        if not isinstance(schema, dict):
            continue
        if schema.get("type") not in _SCHEMA_TYPES[1:] or not _CHECKED_KEYWORDS.isdisjoint(schema):
            yield from _validate_schema(Field(path, schema))
        if isinstance(properties := schema.get("properties"), dict):
            pending += ((f"{path}.properties[{name}]", child) for name, child in properties.items())
        pending += ((f"{path}.{name}", schema[name]) for name in ("items", "additionalProperties") if name in schema)


def _validate_schema(schema: Field) -> Problems:
    if not (schema["type"].text or any(schema[name].is_true for name in _UNTYPED)):
        yield schema["type"].required("must not be empty for specified fields", _SCHEMA_TYPES)
    yield from validate_choice(schema["type"], *_SCHEMA_TYPES)
    if schema["type"].text == "array" and not schema["items"].is_set:
        yield schema["items"].required("must be specified")
    if schema[_LIST_TYPE].is_set:
        yield from validate_required_choice(schema[_LIST_TYPE], "atomic", "map", "set")
    if bool(schema[_MAP_KEYS].items) != (schema[_LIST_TYPE].text == "map"):
        yield schema[_LIST_TYPE].required(f"must be map if, and only if, {_MAP_KEYS} is non-empty")
    yield from validate_unique(schema[_MAP_KEYS].items)
    for key in schema[_MAP_KEYS].strings:
        default = schema.at("items.properties")[key]["default"]
        if key not in schema.at("items.properties").mapping:
            yield schema[_MAP_KEYS].invalid("entries must all be names of item properties")
        elif not (default.is_set or key in schema.at("items.required").strings):
            yield default.required(f"this property is in {_MAP_KEYS}, so it must have a default or be required")
    default = schema["default"]
    yield from schema_problems(default.with_value(with_defaults(default.value, schema)), schema)
    for rule in schema["x-kubernetes-validations"].items:
        yield from validate_required_strings(rule, "rule")


def stored_version_problems(old: Field, new: Field) -> Problems:
    """Report the versions that an update of a CRD drops, although objects may still be stored in them."""
    names = {version["name"].text for version in new.at("spec.versions").items}
    for version in old.at("status.storedVersions").items if names else ():
        if version.text not in names:
            yield version.invalid("missing from spec.versions")


def validate_api_service(manifest: Field) -> Problems:
    """Follow kube-aggregator's `ValidateAPIService`, for the fields that a manifest sets."""
    spec = manifest["spec"]
    name = manifest.at("metadata.name")
    expected = f"{spec['version'].text}.{spec['group'].text}"
    if spec["version"].text and name.text != expected and not is_placeholder(f"{name.text} {expected}"):
        yield name.invalid(f'must be `spec.version+"."+spec.group`: "{expected}"')
    for path, limit in (("groupPriorityMinimum", _MAX_GROUP_PRIORITY), ("versionPriority", _MAX_VERSION_PRIORITY)):
        yield from validate_in_range(spec[path], 1, limit) if not spec[path].text else ()
    for service in spec.each("service"):
        yield from validate_required_strings(service, "name", "namespace")
        yield from validate_explicit(validate_port_number, service["port"])
    if spec["insecureSkipTLSVerify"].is_true and spec["caBundle"].text:
        yield spec["insecureSkipTLSVerify"].invalid("may not be true if caBundle is present")
