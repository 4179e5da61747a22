"""Read the inventory, and extract the lists that it must cover from Kubernetes' help texts and API schema."""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import yaml

_HERE = Path(__file__).parent
INVENTORY: dict[str, list[dict[str, Any]]] = yaml.safe_load((_HERE / "inventory.yaml").read_text(encoding="utf-8"))
RECORDED: dict[str, dict[str, str]] = yaml.safe_load((_HERE / "recorded.yaml").read_text(encoding="utf-8"))

_POD_SPEC = "io.k8s.api.core.v1.PodSpec"
_CLASSIFIED_AS_A_WHOLE = ("Reference", "ObjectMeta", "LabelSelector", "NodeSelectorTerm", "EphemeralContainer")


def entries(text: str) -> list[str]:
    """Split at whitespace, and expand `Type.{a,b}` as a shell does."""
    return [
        prefix + name
        for prefix, names in re.findall(r"([^\s{]+)(?:\{([^}]+)\})?", text)
        for name in re.split(r",\s*", names)
    ]


def classified(section: str) -> list[str]:
    return [entry for row in INVENTORY[section] for entry in entries(row["entries"])]


def admission_plugins(api_server_help: str) -> set[str]:
    """Return every plugin, whether or not it is on by default."""
    (names,) = set(re.findall(r"Comma-delimited list of admission plugins: ([\w, ]+)\.", api_server_help))
    return set(names.split(", "))


def drain_flags(drain_help: str) -> set[str]:
    return set(re.findall(r"^ +(?:-\w, )?(--[-\w]+)=", drain_help, re.MULTILINE))


def pod_fields(schemas: Mapping[str, Any], name: str = _POD_SPEC) -> Iterator[str]:
    """Yield `Type.field` for every value in a pod spec. The schema does not say which of them name an object."""
    for field, schema in schemas[name]["properties"].items():
        item = schema.get("items", schema)
        target = item.get("allOf", [item])[0].get("$ref", "").rpartition("/")[2]
        if "properties" in schemas.get(target, ()) and not target.endswith(_CLASSIFIED_AS_A_WHOLE):
            yield from pod_fields(schemas, target)
        else:
            yield f"{name.rpartition('.')[2]}.{field}"
