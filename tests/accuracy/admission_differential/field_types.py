"""Derive the table of field types from the OpenAPI v2 documents of API servers (`kubectl get --raw /openapi/v2`)."""

import argparse
import json
from pathlib import Path

from kschedctl.control_plane.admission.validation.value_types import TABLE_PATH

_SCALARS = {"Quantity": "Quantity", "IntOrString": "IntOrString", "Time": "string", "MicroTime": "string"}
_UNCHECKED_GROUPS = ("apiextensions.k8s.io", "authentication.k8s.io", "authorization.k8s.io")


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m tests.accuracy.admission_differential.field_types", description=__doc__
    )
    parser.add_argument("documents", nargs="+", type=Path, help="one for each supported version")
    table = {}
    for path in parser.parse_args().documents:
        definitions = json.loads(path.read_text())["definitions"]
        for definition in definitions.values():
            for kind in definition.get("x-kubernetes-group-version-kind", ()):
                is_object = definition["properties"].get("metadata", {}).get("$ref", "").endswith(".ObjectMeta")
                if is_object and kind["version"][1:].isdecimal() and kind["group"] not in _UNCHECKED_GROUPS:
                    name = "/".join(filter(None, (kind["group"], kind["version"], kind["kind"])))
                    _add_type(table, name, definition, definitions)
    lines = (
        f"{json.dumps(name)}:{json.dumps(table[name], separators=(',', ':'), sort_keys=True)}"
        for name in sorted(table)
    )
    TABLE_PATH.write_text("{\n" + ",\n".join(lines) + "\n}\n")


def _add_type(table, name, definition, definitions):
    """Merge a type's fields into the table. A field whose type differs between versions accepts any value."""
    fields = table.setdefault(name, {})
    for field, schema in definition["properties"].items():
        type_name = "any" if field == "status" else _type_name(table, schema, definitions)
        fields[field] = type_name if fields.get(field, type_name) == type_name else "any"


def _type_name(table, schema, definitions):
    if reference := schema.get("$ref", "").rpartition("/")[2]:
        group, _, name = reference.split(".")[-3:]
        if "properties" not in definitions[reference]:
            return _SCALARS.get(name, "any")
        name = name if group in ("core", "meta") else f"{group}.{name}"
        _add_type(table, name, definitions[reference], definitions)
        return name
    match schema.get("type"):
        case "array":
            return "[]" + _type_name(table, schema["items"], definitions)
        case "object" if "additionalProperties" in schema:
            return "map[string]" + _type_name(table, schema["additionalProperties"], definitions)
        case "integer":
            return schema["format"]
        case "boolean":
            return "bool"
        case "string" if schema.get("format") != "byte":  # bytes may also be an array of numbers
            return "string"
    return "any"


if __name__ == "__main__":
    main()
