"""Decode documents to typed objects, expanding Lists and counting irrelevant kinds.

JSON is decoded straight to typed objects. YAML, and JSON with nulls or errors, goes through generic data.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from typing import Any

import msgspec
from msgspec import field

from kschedctl.errors import InputError
from kschedctl.objects.kind_names import suggest_kind
from kschedctl.objects.kinds import AUTOSCALER_CONFIG_MAPS, KIND_BY_GVK, Kind
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.template_digest import with_digest
from kschedctl.sources.auxiliary_objects import decode_auxiliary, malformed_note
from kschedctl.sources.cluster_autoscaler import (
    CONFIG_MAP_MARKER,
    is_autoscaler_config_map,
    with_autoscaler_command,
)
from kschedctl.sources.collected_objects import CollectedObjects
from kschedctl.sources.content import release_pages
from kschedctl.sources.custom_resources import add_custom_resource, template_rules
from kschedctl.sources.document import JsonPart
from kschedctl.sources.json import JsonText, TypeMeta, syntax_problem
from kschedctl.sources.line_map import FieldPath
from kschedctl.sources.list_items import decode_type_meta, decoder_for, item_from_data, item_from_json
from kschedctl.sources.misplaced_inputs import MISPLACED_KINDS, is_misplaced, missing_kind_hint
from kschedctl.sources.older_api_versions import OLDER_VERSIONS
from kschedctl.sources.position import DocumentPosition
from kschedctl.sources.provenance import SkippedObject
from kschedctl.sources.quantities import quantity_message
from kschedctl.sources.shared_parts import SharedParts, SharedSpecs
from kschedctl.sources.snapshot import is_snapshot
from kschedctl.sources.typed_decoding import SchemaMismatchError, decode, describe

_LIST = "List"
_CONFIG_MAP = ("v1", "ConfigMap")
_MAX_LIST_DEPTH = 8
_KIND_NAME = re.compile(r"[-A-Za-z0-9]+")

_ITEMS_PER_RELEASE = 4096
"""The number of List items decoded between releases of mapped memory."""


class ObjectCollector(CollectedObjects):
    """Decodes documents and collects their objects and problems."""

    _shared_parts: SharedParts = field(default_factory=SharedParts)
    _in_snapshot: bool = False
    _shared_specs: SharedSpecs = field(default_factory=SharedSpecs)

    def add_json(self, part: JsonPart) -> None:
        """Add the objects in a JSON document."""
        first = self._begin_document(part.position)
        envelope = part.envelope
        if envelope is not None and is_snapshot(envelope.api_version, envelope.kind):
            try:
                self._add_snapshot(part.text.view, ())
            except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
                problem = syntax_problem(error, part.text.buffer, part.text.start)
                self.problems.append(InputError(problem.message, place=part.position.at_line(problem.line)))
        elif envelope is not None and envelope.items is not None and envelope.kind.endswith(_LIST):
            self._record_list(envelope.kind, len(envelope.items), envelope.metadata, ())
            self._add_items(envelope.items, _item_head(envelope.api_version, envelope.kind), (), part.text)
        else:
            self._add_raw(part.text.view, (), None)
        self._check_quantities(first)

    def add_data(self, data: Any, position: DocumentPosition) -> None:
        """Add the objects in a document that was decoded to generic data."""
        first = self._begin_document(position)
        self._add_generic(data, (), None)
        self._check_quantities(first)

    def decode_item(self, data: Any) -> Any:
        """Decode an item of a cluster's List ahead of `add_data` or `add_json`, or return it unchanged."""
        if self.check_fields:
            return data
        obj = item_from_json(data, None) if data.__class__ is msgspec.Raw else item_from_data(data)
        return data if obj is None else self._finalize(obj, data)

    def _finalize(self, obj: TopLevel, source: Mapping[str, Any] | msgspec.Raw) -> TopLevel:
        if obj.__class__ is not Pod:
            return self._with_digest(obj, source)
        self._shared_parts.share(obj)
        return obj

    def _add_snapshot(self, text: bytes | memoryview | msgspec.Raw, path: FieldPath) -> None:
        """Add a snapshot's objects, validating each pod template once."""
        from kschedctl.sources.snapshot_reader import read_snapshot
        from kschedctl.sources.stored_kinds import unstored_kinds, with_unstored_kinds

        try:
            snapshot = read_snapshot(text)
        except SchemaMismatchError as error:
            for mismatch in error.mismatches:
                self.report_problem(path + mismatch.path, mismatch.message)
            return
        problem_count = len(self.problems)
        for i, template in enumerate(snapshot.templates):
            for field_, raw in self._quantities.find_invalid(template):
                self.report_problem((*path, "podTemplates", i, *field_), quantity_message(field_, raw))
        if len(self.problems) > problem_count:
            return
        first = len(self.objects)
        self.objects += snapshot.pods()
        self.provenance.paths += [(*path, "pods", i) for i in range(len(snapshot.rows))]
        self._in_snapshot = True
        self._add_items(snapshot.items, None, path)
        self._in_snapshot = False
        # Only the snapshot's own objects show which release wrote it.
        unstored = unstored_kinds(snapshot.header, set(map(type, self.objects[first:])))
        self.snapshots.append(with_unstored_kinds(snapshot.header, unstored))

    def _add_items(
        self,
        items: Sequence[msgspec.Raw | TopLevel],
        implied_type: TypeMeta | None,
        path: FieldPath,
        text: JsonText | None = None,
    ) -> None:
        """Add the items of a List.

        If `text` is given, its memory is released as the items are decoded.
        """
        if len(path) > 2 * _MAX_LIST_DEPTH:
            self.report_problem(path, f"Lists are nested more than {_MAX_LIST_DEPTH} deep")
            return
        read = released = 0 if text is None else text.start
        if text is not None:  # finding the items has already paged in the whole text
            release_pages(text.buffer, text.start, text.end)
        for i, raw in enumerate(items):
            if isinstance(raw, TopLevel):
                self.add_object(raw, (*path, "items", i))
                continue
            read += len(raw)
            obj = None if self.check_fields else item_from_json(raw, implied_type)
            if obj is None:
                self._add_raw(raw, (*path, "items", i), implied_type)
            else:
                self.add_object(self._finalize(obj, raw), (*path, "items", i))
            if text is not None and i % _ITEMS_PER_RELEASE == 0:
                release_pages(text.buffer, released, read)
                released = read

    def _add_raw(self, raw: msgspec.Raw | memoryview, path: FieldPath, implied_type: TypeMeta | None) -> None:
        """Add one raw JSON object; `implied_type` supplies the type for List items that omit it."""
        try:
            type_meta = decode_type_meta(raw)
            decoder = decoder_for(type_meta.api_version, type_meta.kind)
            if decoder is not None:
                self.add_object(obj := self._with_digest(decoder.decode(raw), raw), path)
                if self.check_fields:
                    data = msgspec.json.decode(raw)
                    is_repeated = isinstance(obj, Pod) and self._shared_specs.share(obj, data, raw)
                    self._attach_source_data(data, path, spec_is_checked=is_repeated and not self.unknown)
                return
            if is_snapshot(type_meta.api_version, type_meta.kind):
                self._add_snapshot(raw, path)
                return
            gvk = type_meta.api_version, type_meta.kind
            is_read = (
                gvk in OLDER_VERSIONS
                or gvk in KIND_BY_GVK
                or (gvk == _CONFIG_MAP and CONFIG_MAP_MARKER.search(bytes(raw)))
            )
            if _is_skipped(type_meta) and not is_read and not template_rules(self, type_meta):
                self._skip(type_meta, path)
                return
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
            pass  # the slow path handles nulls and describes errors
        try:
            data = msgspec.json.decode(raw)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            self.report_problem(path, syntax_problem(error, bytes(raw)).message)
        else:
            self._add_generic(data, path, implied_type)

    def _add_generic(self, data: Any, path: FieldPath, implied_type: TypeMeta | None) -> None:
        """Add one object or List from generic data."""
        if not isinstance(data, Mapping):
            self.report_problem(path, f"expected an object with apiVersion and kind, got {describe(data)}")
            return
        if implied_type is not None and not data.get("kind"):
            data = {**data, "apiVersion": implied_type.api_version, "kind": implied_type.kind}
        type_meta = self._read_type_meta(data, path)
        if type_meta is None:
            return
        older = OLDER_VERSIONS.get((type_meta.api_version, type_meta.kind))
        # kubectl cannot apply an API version that has been removed.
        if older is not None and not (older.removed_in and self.check_fields):
            data, type_meta = older.upgrade(data), TypeMeta(older.current_version, type_meta.kind)
        known_kind = KIND_BY_GVK.get((type_meta.api_version, type_meta.kind))
        if (type_meta.api_version, type_meta.kind) == _CONFIG_MAP and not self.check_fields:
            known_kind = AUTOSCALER_CONFIG_MAPS if is_autoscaler_config_map(data) else None
        if is_snapshot(type_meta.api_version, type_meta.kind):
            self._add_snapshot(_encode_json(data), path)
        elif known_kind is not None:
            self._add_known_kind(data, path, known_kind)
        elif type_meta.kind in MISPLACED_KINDS and not _is_skipped(type_meta):
            _, description, hint = MISPLACED_KINDS[type_meta.kind]
            self.report_problem(path, f"this is {description}, not a cluster object", hint=hint)
        elif type_meta.kind.endswith(_LIST) and "items" in data:
            self._add_list(data, path, type_meta)
        elif (
            type_meta.kind == _LIST
            or (type_meta.api_version, type_meta.kind.removesuffix(_LIST)) in KIND_BY_GVK
        ):
            self.report_problem((*path, "items"), f"missing; a {type_meta.kind} requires this field")
        elif not add_custom_resource(self, data, path, type_meta):
            self._skip(type_meta, path)

    def _add_known_kind(self, data: Mapping[str, Any], path: FieldPath, kind: Kind) -> None:
        try:
            obj = decode_auxiliary(data, kind) if kind.auxiliary else decode(data, kind.type)
        except SchemaMismatchError as error:
            if kind.auxiliary and not self.check_fields:
                self.notes.append(malformed_note(data, kind, error))
                return
            for mismatch in error.mismatches:
                self.report_problem(path + mismatch.path, mismatch.message)
            return
        self.add_object(self._with_digest(obj, data), path)
        if self.check_fields:
            self._attach_source_data(data, path)

    def _record_list(self, kind: str, count: int, metadata: Any, path: FieldPath) -> None:
        for mismatch in self.lists.add(self.provenance.origins[-1].position.file, kind, count, metadata):
            self.report_problem((*path, "metadata", *mismatch.path), mismatch.message)

    def _add_list(self, data: Mapping[str, Any], path: FieldPath, type_meta: TypeMeta) -> None:
        items = [] if data["items"] is None else data["items"]
        if not isinstance(items, list):
            self.report_problem((*path, "items"), f"expected a list, got {describe(items)}")
        elif len(path) > 2 * _MAX_LIST_DEPTH:
            self.report_problem(path, f"Lists are nested more than {_MAX_LIST_DEPTH} deep")
        else:
            self._record_list(type_meta.kind, len(items), data.get("metadata"), path)
            implied_type = _item_head(type_meta.api_version, type_meta.kind)
            for i, item in enumerate(items):
                if isinstance(item, TopLevel):
                    self.add_object(item, (*path, "items", i))
                else:
                    self._add_generic(item, (*path, "items", i), implied_type)

    def _read_type_meta(self, data: Mapping[str, Any], path: FieldPath) -> TypeMeta | None:
        """Return the apiVersion and kind, or record a problem and return None."""
        values = []
        for name in ("apiVersion", "kind"):
            value = data.get(name)
            if isinstance(value, str) and value:
                values.append(value)
            elif value is None or value == "":
                file = self.provenance.origins[-1].position.file
                hint = missing_kind_hint(data, file) if name == "kind" else None
                self.report_problem((*path, name), f"missing; every object must set {name}", hint=hint)
            else:
                self.report_problem((*path, name), f"expected a string, got {describe(value)}")
        return TypeMeta(*values) if len(values) == 2 else None

    def _skip(self, type_meta: TypeMeta, path: FieldPath) -> None:
        if template_rules(self, type_meta) == ():
            return  # declared to create no pods
        suggested_kind = suggest_kind(type_meta.api_version, type_meta.kind)
        if suggested_kind is not None or not _KIND_NAME.fullmatch(type_meta.kind):
            message = f'no matches for kind "{type_meta.kind}" in version "{type_meta.api_version}"'
            self.report_problem(
                (*path, "kind"), message, hint=suggested_kind and f"did you mean {suggested_kind}?"
            )
            return
        self.skipped[type_meta.api_version, type_meta.kind] += 1
        if self.check_fields:
            position = self.provenance.origins[-1].position
            self.skipped_objects.append(
                SkippedObject(type_meta.api_version, type_meta.kind, position.place_of_object(path))
            )

    def _with_digest(self, obj: TopLevel, source: Mapping[str, Any] | msgspec.Raw | memoryview) -> TopLevel:
        """Add the template digest and autoscaler flags. A manifest keeps its source; a snapshot already has both."""
        if self.check_fields or self._in_snapshot:
            return obj
        return with_autoscaler_command(with_digest(obj, source), source)


def _encode_json(data: Any) -> bytes:
    """Encode generic data, which may hold integers of any size."""
    try:
        return msgspec.json.encode(data)
    except OverflowError:
        return json.dumps(data).encode()


def _item_head(api_version: str, kind: str) -> TypeMeta | None:
    """Return the item type that a typed list such as PodList implies."""
    item = kind.removesuffix(_LIST)
    return TypeMeta(api_version, item) if item else None


def _is_skipped(type_meta: TypeMeta) -> bool:
    """Return whether an unrecognized object can be skipped: it has a type and is not a List or misplaced."""
    if not type_meta.api_version or not type_meta.kind or type_meta.kind.endswith(_LIST):
        return False
    return not is_misplaced(type_meta)
