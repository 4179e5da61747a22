"""Read `kind: Catalogue`, a list of node types with their prices, limits and zones."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from io import BytesIO
from pathlib import Path
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.autoscaling.instance_types.from_nodes import TYPE_KEYS
from kschedctl.autoscaling.instance_types.model import INSTANCE_TYPE
from kschedctl.errors import InputError, KschedError, Place
from kschedctl.objects.node import Node
from kschedctl.sources.document import Document, raise_all
from kschedctl.sources.load import load
from kschedctl.sources.own_files import packaged_schema, problems_of
from kschedctl.sources.unknown_fields import unknown_field_text
from kschedctl.sources.written_nodes import written_nodes

_HINT: Final = (
    "A catalogue begins with apiVersion: kschedctl.dev/v1alpha1 and kind: Catalogue. "
    "The output of aws ec2 describe-instance-types --output json also works."
)
_SOURCES: Final = ("like", "file", "node")


class CatalogueEntry(Struct, frozen=True):
    """One entry of `shapes`. `place` locates its `like`, `file` or `node` field."""

    name: str
    like: str
    template: Node | None
    price: float | None
    limit: int | None
    zones: tuple[str, ...]
    place: Place


def catalogue_schema() -> dict[str, Any]:
    """Return the JSON Schema of a catalogue."""
    return packaged_schema("kschedctl.autoscaling.instance_types", "catalogue.schema.json")


def read_catalogue(document: Document, directory: Path) -> tuple[CatalogueEntry, ...]:
    """Validate a catalogue and return its entries. Node files are relative to `directory`.

    Raises:
        InputError: The input has one problem.
        InputErrors: The input has several problems.
    """
    raise_all(list(problems_of(document, "Catalogue", catalogue_schema(), _HINT)))
    shapes: Sequence[Mapping[str, Any]] = document.data["shapes"]
    priced = any("pricePerHour" in shape for shape in shapes)
    problems: list[KschedError] = []
    entries: dict[str, CatalogueEntry] = {}
    for index, shape in enumerate(shapes):
        if shape["name"] in entries:
            place = document.place("shapes", index, "name")
            problems.append(InputError(f"duplicate shape name {shape['name']}", place=place))
        if priced and "pricePerHour" not in shape:
            place = document.place("shapes", index, "pricePerHour")
            problems.append(InputError("required because other shapes have a price", place=place))
        try:
            entries[shape["name"]] = _entry(document, index, shape, directory)
        except KschedError as error:
            problems.append(error)
    raise_all(problems)
    return tuple(entries.values())


def _entry(document: Document, index: int, shape: Mapping[str, Any], directory: Path) -> CatalogueEntry:
    sources = [name for name in _SOURCES if name in shape]
    if len(sources) != 1:
        raise InputError("expected exactly one of like, file or node", place=document.place("shapes", index))
    path, template = ("shapes", index, sources[0]), None
    if "like" not in shape:
        nodes = (
            written_nodes(str(directory / shape["file"]))
            if "file" in shape
            else _inline(document, index, shape)
        )
        if len(nodes) != 1:
            raise InputError(f"expected one Node, found {len(nodes)}", place=document.place(*path))
        metadata = nodes[0].metadata
        labels = metadata.labels | {INSTANCE_TYPE: metadata.first_label(TYPE_KEYS) or shape["name"]}
        template = replace(nodes[0], metadata=replace(metadata, labels=labels))
    return CatalogueEntry(
        name=shape["name"],
        like=shape.get("like", ""),
        template=template,
        price=float(shape["pricePerHour"]) if "pricePerHour" in shape else None,
        limit=shape.get("limit"),
        zones=tuple(dict.fromkeys(shape.get("zones") or ())),
        # Finding lines parses the file again, and only `like` can still fail.
        place=document.position.place(path, find_line="like" in shape),
    )


def _inline(document: Document, index: int, shape: Mapping[str, Any]) -> list[Node]:
    node = shape["node"]
    if (unknown := unknown_field_text(node, Node)) is not None:
        raise InputError(unknown, place=document.place("shapes", index, "node"))
    metadata = node.get("metadata") or {}
    if isinstance(metadata, Mapping):
        metadata = {"name": shape["name"], **metadata}
    manifest = json.dumps({"apiVersion": "v1", "kind": "Node", **node, "metadata": metadata})
    try:
        return [obj for obj in load(["-"], stdin=BytesIO(manifest.encode())).objects if isinstance(obj, Node)]
    except KschedError as error:
        raise InputError(
            error.message, place=document.place("shapes", index, "node"), hint=error.hint
        ) from error
