"""Read `kind: Catalogue`, a list of node types with their prices, limits and zones."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from io import BytesIO
from pathlib import Path
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.instance_types.from_nodes import INSTANCE_TYPE_LABELS
from kschedctl.control_plane.autoscaling.instance_types.model import INSTANCE_TYPE
from kschedctl.errors import InputError, KschedError, Place
from kschedctl.objects.node import Node
from kschedctl.sources.load import load
from kschedctl.sources.node_templates import load_node_templates
from kschedctl.sources.parsing.document import Document, raise_all
from kschedctl.sources.parsing.schema_validation import packaged_schema, schema_errors
from kschedctl.sources.validation.unknown_fields import unknown_field_text

_HINT: Final = (
    "A catalogue begins with apiVersion: kschedctl.dev/v1alpha1 and kind: Catalogue. "
    "The output of aws ec2 describe-instance-types --output json also works."
)
_NODE_SOURCE_FIELDS: Final = ("like", "file", "node")


class CatalogueEntry(Struct, frozen=True):
    """One entry of `shapes`. `location` locates its `like_node`, `file` or `node` field."""

    name: str
    like_node: str
    template: Node | None
    price: float | None
    limit: int | None
    zones: tuple[str, ...]
    location: Place


def catalogue_schema() -> dict[str, Any]:
    """Return the JSON Schema of a catalogue."""
    return packaged_schema("kschedctl.control_plane.autoscaling.instance_types", "catalogue.schema.json")


def read_catalogue(document: Document, directory: Path) -> tuple[CatalogueEntry, ...]:
    """Validate a catalogue and return its entries. Node files are relative to `directory`.

    Raises:
        InputError: The input has one problem.
        InputErrors: The input has several problems.
    """
    raise_all(list(schema_errors(document, "Catalogue", catalogue_schema(), _HINT)))
    node_types: Sequence[Mapping[str, Any]] = document.data["shapes"]
    has_prices = any("pricePerHour" in node_type for node_type in node_types)
    problems: list[KschedError] = []
    entry_by_name: dict[str, CatalogueEntry] = {}
    for shape_index, node_type in enumerate(node_types):
        if node_type["name"] in entry_by_name:
            location = document.place("shapes", shape_index, "name")
            problems.append(InputError(f"duplicate shape name {node_type['name']}", place=location))
        if has_prices and "pricePerHour" not in node_type:
            location = document.place("shapes", shape_index, "pricePerHour")
            problems.append(InputError("required because other shapes have a price", place=location))
        try:
            entry_by_name[node_type["name"]] = _parse_entry(document, shape_index, node_type, directory)
        except KschedError as error:
            problems.append(error)
    raise_all(problems)
    return tuple(entry_by_name.values())


def _parse_entry(document: Document, index: int, node_type: Mapping[str, Any], directory: Path) -> CatalogueEntry:
    source_fields = [name for name in _NODE_SOURCE_FIELDS if name in node_type]
    if len(source_fields) != 1:
        raise InputError("expected exactly one of like, file or node", place=document.place("shapes", index))
    source_path = ("shapes", index, source_fields[0])
    template = None
    if "like" not in node_type:
        if "file" in node_type:
            nodes = load_node_templates(str(directory / node_type["file"]))
        else:
            nodes = _inline_nodes(document, index, node_type)
        if len(nodes) != 1:
            raise InputError(f"expected one Node, found {len(nodes)}", place=document.place(*source_path))
        metadata = nodes[0].metadata
        labels = metadata.labels | {INSTANCE_TYPE: metadata.first_label(INSTANCE_TYPE_LABELS) or node_type["name"]}
        template = replace(nodes[0], metadata=replace(metadata, labels=labels))
    return CatalogueEntry(
        name=node_type["name"],
        like_node=node_type.get("like", ""),
        template=template,
        price=float(node_type["pricePerHour"]) if "pricePerHour" in node_type else None,
        limit=node_type.get("limit"),
        zones=tuple(dict.fromkeys(node_type.get("zones") or ())),
        # Finding lines parses the file again, and only `like_node` can still fail.
        location=document.position.place(source_path, find_line="like" in node_type),
    )


def _inline_nodes(document: Document, index: int, node_type: Mapping[str, Any]) -> list[Node]:
    node = node_type["node"]
    if (unknown_field_message := unknown_field_text(node, Node)) is not None:
        raise InputError(unknown_field_message, place=document.place("shapes", index, "node"))
    metadata = node.get("metadata") or {}
    if isinstance(metadata, Mapping):
        metadata = {"name": node_type["name"], **metadata}
    manifest = json.dumps({"apiVersion": "v1", "kind": "Node", **node, "metadata": metadata})
    try:
        return [obj for obj in load(["-"], stdin=BytesIO(manifest.encode())).objects if isinstance(obj, Node)]
    except KschedError as error:
        raise InputError(error.message, place=document.place("shapes", index, "node"), hint=error.hint) from error
