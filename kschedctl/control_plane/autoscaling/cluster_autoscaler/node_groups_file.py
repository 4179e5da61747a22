"""Read a `--node-groups` file."""

from __future__ import annotations

from collections.abc import Iterator
from difflib import get_close_matches
from typing import Any, BinaryIO, Final

from msgspec import Struct

from kschedctl.errors import InputError, Place
from kschedctl.objects.autoscaler_flags import FLAG_FIELDS, AutoscalerFlags, split_flags
from kschedctl.objects.meta import KubeObject, ResourceList
from kschedctl.objects.name_validation import label_key_problems, label_value_problems
from kschedctl.objects.node import Taint
from kschedctl.objects.quantity import QuantityError, parse_quantity
from kschedctl.sources.parsing.document import load_document, raise_all
from kschedctl.sources.parsing.line_map import FieldPath
from kschedctl.sources.parsing.schema_validation import packaged_schema, schema_errors
from kschedctl.sources.parsing.typed_decoding import SchemaMismatchError, decode
from kschedctl.sources.validation.quantities import quantity_message

_HEADER_HINT: Final = "A node groups file begins with apiVersion: kschedctl.dev/v1alpha1 and kind: NodeGroups."


class GroupTemplate(Struct, frozen=True):
    """`template` of a group."""

    labels: dict[str, str] = {}
    taints: tuple[Taint, ...] | None = None
    allocatable: ResourceList = {}
    capacity: ResourceList = {}


class GroupEntry(KubeObject, frozen=True):
    """An entry of `groups`. The schema describes the fields."""

    name: str
    min_size: int | None = None
    max_size: int | None = None
    node_selector: dict[str, str] | None = None
    like: str = ""
    template: GroupTemplate = GroupTemplate()
    zones: tuple[str, ...] = ()
    priority: int | None = None
    price_per_hour: float | None = None


class _GroupsDocument(KubeObject, frozen=True):
    groups: tuple[GroupEntry, ...] = ()
    flags: tuple[str, ...] = ()


class NodeGroupFile(Struct, frozen=True):
    """A `--node-groups` file. `locations` locates each group, for the errors that depend on the cluster."""

    groups: tuple[GroupEntry, ...] = ()
    flags: tuple[str, ...] = ()
    locations: dict[str, Place] = {}

    def error(self, group_entry: GroupEntry, message: str, hint: str | None = None) -> InputError:
        """Return an error about one of the groups."""
        return InputError(message, place=self.locations.get(group_entry.name), hint=hint)


def node_groups_schema() -> dict[str, Any]:
    """Return the JSON Schema of the file."""
    return packaged_schema("kschedctl.control_plane.autoscaling.cluster_autoscaler", "node_groups.schema.json")


def load_node_groups(path: str, stdin: BinaryIO | None = None) -> NodeGroupFile:
    """Read and validate a node groups file.

    Raises:
        InputError: The input has one problem.
        InputErrors: The input has several problems.
    """
    document = load_document(path, stdin)
    raise_all(list(schema_errors(document, "NodeGroups", node_groups_schema(), _HEADER_HINT)))
    try:
        groups_document = decode(document.data, _GroupsDocument)
        problems = list(_document_problems(groups_document))
    except SchemaMismatchError as error:
        problems = [(mismatch.path, mismatch.message) for mismatch in error.mismatches]
    raise_all([InputError(message, place=document.place(*field_path)) for field_path, message in problems])
    locations = {entry.name: document.place("groups", index) for index, entry in enumerate(groups_document.groups)}
    return NodeGroupFile(groups_document.groups, groups_document.flags, locations)


def _document_problems(groups_document: _GroupsDocument) -> Iterator[tuple[FieldPath, str]]:
    for index, flag in enumerate(groups_document.flags):
        yield from ((("flags", index), message) for message in _flag_problems(flag))
    group_names = [entry.name for entry in groups_document.groups]
    for index, entry in enumerate(groups_document.groups):
        if entry.name in group_names[:index]:
            yield ("groups", index, "name"), f"duplicate group name {entry.name}"
        yield from ((("groups", index, *field_path), message) for field_path, message in _group_problems(entry))


def _flag_problems(flag: str) -> Iterator[str]:
    if not flag.startswith("--") or len(flag.split()) > 1:
        yield "expected one flag as --name=value"
        return
    ((name, value),) = split_flags([flag])
    if name not in FLAG_FIELDS:
        suggestions = get_close_matches(name, FLAG_FIELDS, n=1, cutoff=0.8)
        yield f"--{name} is not simulated; " + (f"did you mean --{suggestions[0]}?" if suggestions else "remove it")
    elif not value:
        yield f"expected --{name}=VALUE"
    else:
        try:
            AutoscalerFlags().with_flag(name, value)
        except ValueError as error:
            yield str(error)


def _group_problems(entry: GroupEntry) -> Iterator[tuple[FieldPath, str]]:
    template = entry.template
    if entry.max_size is not None and entry.max_size < (entry.min_size or 0):
        yield ("maxSize",), f"must be at least minSize ({entry.min_size}), got {entry.max_size}"
    if not (entry.price_per_hour or 0) >= 0:
        yield ("pricePerHour",), "expected a number, got NaN"
    label_entries: list[tuple[FieldPath, str, str]] = [
        *((("nodeSelector", key), key, value) for key, value in (entry.node_selector or {}).items()),
        *((("template", "labels", key), key, value) for key, value in template.labels.items()),
        *((("template", "taints", i), taint.key, taint.value) for i, taint in enumerate(template.taints or ())),
        *((("zones", i), "zone", zone) for i, zone in enumerate(entry.zones)),
    ]
    for field_path, key, value in label_entries:
        for problem in (*label_key_problems(key), *label_value_problems(value))[:1]:
            yield field_path, problem
    for name, resources in (("allocatable", template.allocatable), ("capacity", template.capacity)):
        for resource, amount in resources.items():
            field_path = ("template", name, resource)
            try:
                if not 0 <= parse_quantity(amount).nano <= 10**24:
                    yield field_path, f"must be between 0 and 1P, got {amount}"
            except QuantityError:
                yield field_path, quantity_message(field_path, amount)
