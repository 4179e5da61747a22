"""Decode documents to typed objects, expanding Lists and counting irrelevant kinds.

JSON is decoded straight to typed objects. YAML, and JSON with nulls or errors, goes through generic data.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cache
from typing import Any

import msgspec
from msgspec import field

from kschedctl.errors import InputError
from kschedctl.objects.apps import Job
from kschedctl.objects.digests.field_digests import with_field_digests
from kschedctl.objects.digests.template_digest import with_digest
from kschedctl.objects.karpenter import Ec2NodeClass, NodePool
from kschedctl.objects.kind_names import suggest_kind
from kschedctl.objects.kinds import AUTOSCALER_CONFIG_MAPS, KIND_BY_GVK, KIND_BY_TYPE, Kind, is_built_in_group
from kschedctl.objects.kueue import KUEUE_GROUP
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.objects.workload_autoscalers import ScaledObject
from kschedctl.products.appliers import APPLIERS
from kschedctl.products.bundles import bundle_kind
from kschedctl.products.deploy_tools import RELEASE_NAME
from kschedctl.products.generated_secrets import secret_generator
from kschedctl.products.operator_behavior import OTHER_OPERATOR_GROUPS, operator_behavior
from kschedctl.sources.applied.applied_configuration import applied_configuration
from kschedctl.sources.applied.kept_annotations import LAST_APPLIED
from kschedctl.sources.files.content import release_pages
from kschedctl.sources.loading.collected_objects import CollectedObjects
from kschedctl.sources.loading.custom_resources import add_custom_resource, template_rules
from kschedctl.sources.loading.list_items import decode_type_meta, decoder_for, item_from_data, item_from_json
from kschedctl.sources.loading.shared_parts import SharedParts, SharedSpecs
from kschedctl.sources.parsing.document import JsonPart
from kschedctl.sources.parsing.json import JsonText, TypeMeta, decode_generic, syntax_problem
from kschedctl.sources.parsing.line_map import FieldPath
from kschedctl.sources.parsing.misplaced_inputs import (
    MISPLACED_KINDS,
    UNTYPED_ITEMS_HINT,
    is_misplaced,
    missing_kind_hint,
)
from kschedctl.sources.parsing.object_limits import MAX_PROBLEMS, resembles_object
from kschedctl.sources.parsing.position import DocumentPosition
from kschedctl.sources.parsing.provenance import SkippedObject
from kschedctl.sources.parsing.typed_decoding import SchemaMismatchError, decode, describe
from kschedctl.sources.recorded.cluster_autoscaler import (
    CONFIG_MAP_MARKER,
    is_autoscaler_config_map,
    with_autoscaler_command,
)
from kschedctl.sources.recorded.controller_settings import with_controller_flags
from kschedctl.sources.recorded.csi_registration import with_csi_driver
from kschedctl.sources.recorded.evidence import EVIDENCE_TYPES, with_managed_fields
from kschedctl.sources.recorded.object_names import NAMED_TYPES
from kschedctl.sources.recorded.pod_metrics import POD_METRICS_TYPES, is_listed_pod_metrics
from kschedctl.sources.recorded.ready_times import with_ready_time
from kschedctl.sources.snapshots.completeness import OBJECT_MALFORMED
from kschedctl.sources.snapshots.snapshot import Note, is_snapshot
from kschedctl.sources.snapshots.stored_kinds import unstored_kinds, with_unstored_kinds
from kschedctl.sources.validation.auxiliary_objects import decode_auxiliary, evidence_note, malformed_note
from kschedctl.sources.validation.data_size import data_size
from kschedctl.sources.validation.older_api_versions import OLDER_VERSIONS
from kschedctl.sources.validation.quantities import quantity_message

UNUSED_EVIDENCE = "routine, superseded or malformed Events, Leases and CRDs"
_LIST = "List"
_CONFIG_MAP = ("v1", "ConfigMap")
_MAX_LIST_DEPTH = 8
_MAX_DIGESTED_PODS = 200
"""Digesting a bare pod takes several times as long as decoding it. Without the marks of a deploy tool, further
ones get their digests only when a write or a snapshot needs them.
"""
_DEPLOY_MARKS = frozenset(
    {LAST_APPLIED, RELEASE_NAME, *(marker for applier in APPLIERS for marker in applier.markers)}
)
_UNMERGED_TYPES = frozenset({Job, PersistentVolume, PersistentVolumeClaim, Pod})
"""The kinds whose digests, and not a merge, show what the next apply removes."""
_EXPORTED_KINDS = frozenset(
    {
        *("CronJob", "CSIDriver", "Node", "PersistentVolume", "Pod", "ResourceClaimTemplate", "Service"),
        *("StorageClass", "VolumeAttributesClass"),
    }
)
"""The built-in simulated kinds whose other fields can make an apply fail, and are in no digest."""
_KIND_NAME = re.compile(r"[-A-Za-z0-9]+")
_POD_KEYS = frozenset({"apiVersion", "kind", "metadata", "spec", "status"})
_POD_METRICS_KEYS = frozenset({"apiVersion", "kind", "metadata", "containers", "timestamp", "window"})
"""Another key may be a tool's message, such as `Warning: text`, which the loader has yet to see."""
_SAMPLE = TopLevel()
"""Stands in a List or a document for a PodMetrics that is already collected."""

_ITEMS_PER_RELEASE = 4096
"""The number of List items decoded between releases of mapped memory."""


class ObjectCollector(CollectedObjects):
    """Decodes documents and collects their objects and problems."""

    _shared_parts: SharedParts = field(default_factory=SharedParts)
    _in_snapshot: bool = False
    _bare_pod_count: int = 0
    _shared_specs: SharedSpecs = field(default_factory=SharedSpecs)

    def add_json(self, json_part: JsonPart) -> None:
        """Add the objects in a JSON document."""
        first_object_index = self._begin_document(json_part.position)
        envelope = json_part.envelope
        if envelope is not None and is_snapshot(envelope.api_version, envelope.kind):
            try:
                first_object_index += self._add_snapshot(json_part.text.view, ())
            except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
                problem = syntax_problem(error, json_part.text.buffer, json_part.text.start)
                self.problems.append(InputError(problem.message, place=json_part.position.at_line(problem.line)))
        elif envelope is not None and envelope.items is not None and envelope.kind.endswith(_LIST):
            self._record_list(envelope.kind, len(envelope.items), envelope.metadata, ())
            item_type = _implied_item_type(envelope.api_version, envelope.kind)
            self._add_items(envelope.items, item_type, (), json_part.text)
        else:
            self._add_raw(json_part.text.view, (), None)
        self._check_quantities(first_object_index)

    def add_data(self, raw_object: Any, position: DocumentPosition) -> None:
        """Add the objects in a document that was decoded to generic data, or by `decode_document`."""
        first_object_index = self._begin_document(position)
        if not isinstance(raw_object, TopLevel):
            self._add_generic(raw_object, (), None)
        elif raw_object is not _SAMPLE:
            self.add_object(raw_object, ())
        self._check_quantities(first_object_index)

    def decode_item(self, raw_object: Any) -> Any:
        """Decode an item of a cluster's List ahead of `add_data` or `add_json`, or return it unchanged."""
        if self.check_fields:
            return raw_object
        if is_listed_pod_metrics(raw_object):
            with suppress(SchemaMismatchError):  # it is reported later, with its place
                self.usage.add(raw_object)
                return _SAMPLE
        obj = item_from_json(raw_object, None) if raw_object.__class__ is msgspec.Raw else item_from_data(raw_object)
        return raw_object if obj is None else self._finalize_object(obj, raw_object)

    def decode_document(self, raw_object: dict[str, Any]) -> Any:
        """Decode an exported replica or its PodMetrics ahead of `add_data`. Return any other document unchanged.

        These are most of a cluster, have no untyped fields, and are never kept as written.
        """
        if raw_object.keys() <= _POD_KEYS:
            match raw_object:
                case {"kind": "Pod", "metadata": {"uid": str(uid), "ownerReferences": [_, *_]}} if uid:
                    return self.decode_item(raw_object)
        is_sample = raw_object.keys() <= _POD_METRICS_KEYS and is_listed_pod_metrics(raw_object)
        return self.decode_item(raw_object) if is_sample else raw_object

    def _finalize_object(self, obj: TopLevel, source: Mapping[str, Any] | msgspec.Raw) -> TopLevel:
        if obj.__class__ is not Pod:
            return self._with_digest(obj, source)
        self._shared_parts.share(obj)
        if not obj.metadata.owner_references:
            return self._with_digest(obj, source)
        self.usage.note_restarts(obj, source)
        return with_ready_time(obj, source)

    def _add_snapshot(self, json_text: bytes | memoryview | msgspec.Raw, object_path: FieldPath) -> int:
        """Add a snapshot's objects. Return how many pods come first, whose templates are already validated."""
        from kschedctl.sources.snapshots.reader import read_snapshot

        try:
            snapshot = read_snapshot(json_text)
        except SchemaMismatchError as error:
            for mismatch in error.mismatches:
                self.report_problem(object_path + mismatch.path, mismatch.message)
            return 0
        problem_count = len(self.problems)
        for i, template in enumerate(snapshot.templates):
            for path, quantity in self._quantities.find_invalid(template):
                self.report_problem((*object_path, "podTemplates", i, *path), quantity_message(path, quantity))
        if len(self.problems) > problem_count:
            return 0
        first_object_index = len(self.objects)
        self.objects += snapshot.pods()
        self.provenance.paths += [(*object_path, "pods", i) for i in range(len(snapshot.rows))]
        self._in_snapshot = True
        self._add_items(snapshot.items, None, object_path)
        self._in_snapshot = False
        self.usage.stored += snapshot.usage
        # Only the snapshot's own objects show which release wrote it.
        unstored_types = unstored_kinds(snapshot.header, set(map(type, self.objects[first_object_index:])))
        self.snapshots.append(with_unstored_kinds(snapshot.header, unstored_types))
        return len(snapshot.rows)

    def _add_items(
        self,
        items: Sequence[msgspec.Raw | TopLevel],
        implied_type: TypeMeta | None,
        object_path: FieldPath,
        json_text: JsonText | None = None,
    ) -> None:
        """Add the items of a List.

        If `json_text` is given, its memory is released as the items are decoded.
        """
        if len(object_path) > 2 * _MAX_LIST_DEPTH:
            self.report_problem(object_path, f"Lists are nested more than {_MAX_LIST_DEPTH} deep")
            return
        read_offset = released_offset = 0 if json_text is None else json_text.start
        if json_text is not None:  # finding the items has already paged in the whole text
            release_pages(json_text.buffer, json_text.start, json_text.end)
        for i, raw_json in enumerate(items):
            if isinstance(raw_json, TopLevel):
                if raw_json is not _SAMPLE:
                    self.add_object(raw_json, (*object_path, "items", i))
                continue
            read_offset += len(raw_json)
            obj = None if self.check_fields else item_from_json(raw_json, implied_type)
            if obj is None:
                if self._gives_up(object_path):
                    return
                self._add_raw(raw_json, (*object_path, "items", i), implied_type)
            else:
                self.add_object(self._finalize_object(obj, raw_json), (*object_path, "items", i))
                if not self._in_snapshot:
                    self._check_handwritten_fields(raw_json, (*object_path, "items", i))
            if json_text is not None and i % _ITEMS_PER_RELEASE == 0:
                release_pages(json_text.buffer, released_offset, read_offset)
                released_offset = read_offset

    def _add_raw(
        self, raw_json: msgspec.Raw | memoryview, object_path: FieldPath, implied_type: TypeMeta | None
    ) -> None:
        """Add one raw JSON object; `implied_type` supplies the type for List items that omit it."""
        try:
            type_meta = decode_type_meta(raw_json)
            decoder = decoder_for(type_meta.api_version, type_meta.kind)
            if decoder is not None:
                self.add_object(obj := self._with_digest(decoder.decode(raw_json), raw_json), object_path)
                if self.check_fields:
                    raw_object = decode_generic(raw_json)
                    has_repeated_spec = isinstance(obj, Pod) and self._shared_specs.share(obj, raw_object, raw_json)
                    is_checked = has_repeated_spec and not self.unknown
                    self._attach_source_data(raw_object, object_path, spec_is_checked=is_checked)
                self._check_handwritten_fields(raw_json, object_path)
                return
            if is_snapshot(type_meta.api_version, type_meta.kind):
                self._add_snapshot(raw_json, object_path)
                return
            if self._add_evidence(type_meta if type_meta.kind else implied_type, raw_json, object_path):
                return
            gvk = type_meta.api_version, type_meta.kind
            is_supported_kind = (
                gvk in OLDER_VERSIONS
                or gvk in KIND_BY_GVK
                or (gvk == _CONFIG_MAP and CONFIG_MAP_MARKER.search(bytes(raw_json)))
            )
            if _is_skipped(type_meta) and not (is_supported_kind or self.check_fields or _is_compared(type_meta)):
                self._skip_object(type_meta, object_path)
                return
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
            pass  # the slow path handles nulls and describes errors
        try:
            raw_object = decode_generic(raw_json)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            self.report_problem(object_path, syntax_problem(error, bytes(raw_json)).message)
        else:
            self._add_generic(raw_object, object_path, implied_type)

    def _add_generic(self, raw_object: Any, object_path: FieldPath, implied_type: TypeMeta | None) -> None:
        """Add one object or List from generic data."""
        if isinstance(raw_object, list) and not object_path and any(map(resembles_object, raw_object)):
            self._add_array(raw_object)
            return
        if not isinstance(raw_object, Mapping):
            content = "plain text" if isinstance(raw_object, str) else describe(raw_object)  # it may be a token
            self.report_problem(object_path, f"expected an object with apiVersion and kind, got {content}")
            return
        if implied_type is not None and not raw_object.get("kind"):
            raw_object = {**raw_object, "apiVersion": implied_type.api_version, "kind": implied_type.kind}
        type_meta = self._read_type_meta(raw_object, object_path)
        if type_meta is None or self._add_evidence(type_meta, raw_object, object_path):
            return
        older_version = OLDER_VERSIONS.get((type_meta.api_version, type_meta.kind))
        # kubectl cannot apply an API version that has been removed.
        if older_version is not None and not (older_version.removed_in and self.check_fields):
            raw_object = older_version.upgrade(raw_object)
            type_meta = TypeMeta(older_version.current_version, type_meta.kind)
        known_kind = KIND_BY_GVK.get((type_meta.api_version, type_meta.kind))
        if (type_meta.api_version, type_meta.kind) == _CONFIG_MAP:
            known_kind = AUTOSCALER_CONFIG_MAPS if is_autoscaler_config_map(raw_object) else None
            if known_kind is not None and self.check_fields:  # its `data` is parsed, not declared
                self._add_known_kind(raw_object, object_path, known_kind, keeps_source=False)
                return
        if is_snapshot(type_meta.api_version, type_meta.kind):
            self._add_snapshot(_encode_json(raw_object), object_path)
        elif known_kind is not None:
            self._add_known_kind(raw_object, object_path, known_kind)
        elif type_meta.kind in MISPLACED_KINDS and not _is_skipped(type_meta):
            _, description, hint = MISPLACED_KINDS[type_meta.kind]
            self.report_problem(object_path, f"this is {description}, not a cluster object", hint=hint)
        elif type_meta.kind.endswith(_LIST) and "items" in raw_object:
            self._add_list(raw_object, object_path, type_meta)
        elif type_meta.kind == _LIST or (type_meta.api_version, type_meta.kind.removesuffix(_LIST)) in KIND_BY_GVK:
            self.report_problem((*object_path, "items"), f"missing; a {type_meta.kind} requires this field")
        else:
            first_object_index = len(self.objects)
            if not add_custom_resource(self, raw_object, object_path, type_meta):
                self._skip_object(type_meta, object_path, raw_object)
            if self.check_fields:
                self._keep_document(raw_object, object_path, first_object_index)

    def _add_array(self, items: Sequence[Any]) -> None:
        """Add a bare array of objects, as `jq .items` prints. kubectl does not apply one."""
        if self.check_fields:
            hint = 'Put the objects in a List: jq \'{apiVersion: "v1", kind: "List", items: .}\''
            self.report_problem((), "expected an object with apiVersion and kind, got a list", hint=hint)
            return
        for i, item in enumerate(items):
            if self._gives_up(()):
                return
            self._add_generic(item, (i,), None)

    def _gives_up(self, list_path: FieldPath) -> bool:
        """Return whether there are too many problems to go on with a List, and if so, report that."""
        if len(self.problems) < MAX_PROBLEMS:
            return False
        self.report_problem(list_path, f"the rest of this list was not read, after {MAX_PROBLEMS:,} problems")
        return True

    def _add_evidence(
        self, type_meta: TypeMeta | None, source: Mapping[str, Any] | msgspec.Raw | memoryview, object_path: FieldPath
    ) -> bool:
        """Add a cluster's evidence or the name of its object, and return whether that is all to be read."""
        if self.check_fields or type_meta is None:
            return False
        if (type_meta.api_version, type_meta.kind) in POD_METRICS_TYPES:
            self._add_sample(source, object_path)
            return True
        if not self._in_snapshot and _may_be_in_release(type_meta):
            self.exported.add(type_meta.api_version, type_meta.kind, source)
        if (type_meta.api_version, type_meta.kind) in NAMED_TYPES:
            return self.names.add(type_meta.kind, source)
        if (type_meta.api_version, type_meta.kind) not in EVIDENCE_TYPES:
            return False
        self.evidence.add(type_meta.api_version, type_meta.kind, source)
        self.ignored[UNUSED_EVIDENCE] += 1
        if note := evidence_note(type_meta.kind, source):  # an exporter makes the same mistake in every object
            self.evidence_notes.setdefault(type_meta.kind, note)
        return True

    def _add_sample(self, source: Mapping[str, Any] | msgspec.Raw | memoryview, object_path: FieldPath) -> None:
        """Add a PodMetrics. A sample never fails a command, so the first malformed one only gets a note."""
        try:
            self.usage.add(source)
        except SchemaMismatchError as error:
            if "PodMetrics" not in self.evidence_notes:
                mismatch = error.mismatches[0]
                place = self._source_location(object_path + mismatch.path, 0)
                text = f"ignored malformed PodMetrics, the first at {place}: {mismatch.rule or mismatch.message}"
                self.evidence_notes["PodMetrics"] = Note(code=OBJECT_MALFORMED, text=text)

    def _add_known_kind(
        self, raw_object: Mapping[str, Any], object_path: FieldPath, kind: Kind, *, keeps_source: bool = True
    ) -> None:
        try:
            obj = decode_auxiliary(raw_object, kind) if kind.auxiliary else decode(raw_object, kind.type)
        except SchemaMismatchError as error:
            # Without one of Kueue's objects, a queue would seem to have less quota, or more.
            if kind.auxiliary and not self.check_fields and kind.group != KUEUE_GROUP:
                self.notes.append(malformed_note(raw_object, kind, error))
                return
            for mismatch in error.mismatches:
                self.report_problem(object_path + mismatch.path, mismatch.message)
            return
        self.add_object(self._with_digest(obj, raw_object), object_path)
        self._check_handwritten_fields(raw_object, object_path)
        if self.check_fields and keeps_source:
            self._attach_source_data(raw_object, object_path)

    def _record_list(self, kind: str, item_count: int, metadata: Any, object_path: FieldPath) -> None:
        for mismatch in self.lists.add(self.provenance.origins[-1].position.file, kind, item_count, metadata):
            self.report_problem((*object_path, "metadata", *mismatch.path), mismatch.message)

    def _add_list(self, raw_object: Mapping[str, Any], object_path: FieldPath, type_meta: TypeMeta) -> None:
        items = [] if raw_object["items"] is None else raw_object["items"]
        if not isinstance(items, list):
            self.report_problem((*object_path, "items"), f"expected a list, got {describe(items)}")
        elif len(object_path) > 2 * _MAX_LIST_DEPTH:
            self.report_problem(object_path, f"Lists are nested more than {_MAX_LIST_DEPTH} deep")
        else:
            self._record_list(type_meta.kind, len(items), raw_object.get("metadata"), object_path)
            implied_type = _implied_item_type(type_meta.api_version, type_meta.kind)
            for i, item in enumerate(items):
                if not isinstance(item, TopLevel):
                    if self._gives_up(object_path):
                        return
                    self._add_generic(item, (*object_path, "items", i), implied_type)
                elif item is not _SAMPLE:
                    self.add_object(item, (*object_path, "items", i))

    def _read_type_meta(self, raw_object: Mapping[str, Any], object_path: FieldPath) -> TypeMeta | None:
        """Return the apiVersion and kind, or record a problem and return None."""
        if object_path and not (raw_object.get("apiVersion") or raw_object.get("kind")):
            message = "missing; every item must set apiVersion and kind"
            self.report_problem((*object_path, "kind"), message, hint=UNTYPED_ITEMS_HINT)
            return None
        if "Items" in raw_object and "kind" not in raw_object:
            self.report_problem(object_path, "a list without apiVersion and kind", hint=UNTYPED_ITEMS_HINT)
            return None
        type_meta_values = []
        for name in ("apiVersion", "kind"):
            field_value = raw_object.get(name)
            if isinstance(field_value, str) and field_value:
                type_meta_values.append(field_value)
            elif field_value is None or field_value == "":
                file = self.provenance.origins[-1].position.file
                hint = missing_kind_hint(raw_object, file) if name == "kind" else None
                self.report_problem((*object_path, name), f"missing; every object must set {name}", hint=hint)
            else:
                self.report_problem((*object_path, name), f"expected a string, got {describe(field_value)}")
        return TypeMeta(*type_meta_values) if len(type_meta_values) == 2 else None

    def _skip_object(self, type_meta: TypeMeta, object_path: FieldPath, raw_object: Mapping[str, Any] = {}) -> None:
        if template_rules(self, type_meta) == ():
            self.ignored[f"{type_meta.kind} ({type_meta.api_version}): creates no pods"] += 1
            return
        suggestion = suggest_kind(type_meta.api_version, type_meta.kind)
        if suggestion is not None or not _KIND_NAME.fullmatch(type_meta.kind):
            message = f'no matches for kind "{type_meta.kind}" in version "{type_meta.api_version}"'
            self.report_problem((*object_path, "kind"), message, hint=suggestion and f"did you mean {suggestion}?")
            return
        self.skipped[type_meta.api_version, type_meta.kind] += 1
        if self.check_fields or _is_compared(type_meta):
            place = self.provenance.origins[-1].position.place_of_object(object_path)
            needs_spec = any(find(type_meta.api_version, type_meta.kind) for find in (bundle_kind, secret_generator))
            fields = ("metadata", "spec") if needs_spec or not self.check_fields else ("metadata",)
            data = {name: raw_object.get(name) for name in fields}
            size = data_size(raw_object)
            self.skipped_objects.append(
                SkippedObject(type_meta.api_version, type_meta.kind, place, data, data_size=size)
            )

    def _with_digest(self, obj: TopLevel, source: Mapping[str, Any] | msgspec.Raw | memoryview) -> TopLevel:
        """Add what only the source data shows. A manifest keeps its source; a snapshot already has it all."""
        if self._in_snapshot:
            return obj
        obj = with_controller_flags(with_csi_driver(obj, source), source)
        if self.check_fields:
            # Validation digests the other kinds itself, and only if they exist.
            is_compared = isinstance(obj, NodePool | Ec2NodeClass | ScaledObject)
            return with_field_digests(obj, source) if is_compared else with_autoscaler_command(obj, source)
        kind = KIND_BY_TYPE[obj.__class__]
        if kind.kind in _EXPORTED_KINDS or not is_built_in_group(kind.api_versions[0]):
            self.exported.add_simulated(obj, kind, source)
        if obj.__class__ is Pod:
            self.usage.note_restarts(obj, source)
            if obj.metadata.owner_references:
                return with_ready_time(obj, source)
            self._bare_pod_count += 1
            if self._bare_pod_count <= _MAX_DIGESTED_PODS or _has_deploy_marks(obj):
                return _with_live_digests(obj, source)
            self.exported.defer_digests(obj, source)
            return obj
        obj = _with_live_digests(obj, source)
        return with_managed_fields(with_autoscaler_command(with_digest(obj, source), source), source)


def _with_live_digests(obj: TopLevel, source: Mapping[str, Any] | msgspec.Raw | memoryview) -> TopLevel:
    is_applied_by_digests = obj.__class__ in _UNMERGED_TYPES and not obj.metadata.owner_references
    return with_field_digests(obj, source, applied_configuration(source) if is_applied_by_digests else None)


def _encode_json(raw_object: Any) -> bytes:
    """Encode generic data, which may hold integers of any size."""
    try:
        return msgspec.json.encode(raw_object)
    except OverflowError:
        return json.dumps(raw_object).encode()


def _implied_item_type(api_version: str, kind: str) -> TypeMeta | None:
    """Return the item type that a typed list such as PodList implies."""
    item_kind = kind.removesuffix(_LIST)
    return TypeMeta(api_version, item_kind) if item_kind else None


@cache
def _is_compared(type_meta: TypeMeta) -> bool:
    """Return whether a live custom resource is kept in memory, to show what a manifest changes in it."""
    group = type_meta.api_version.partition("/")[0]
    return group in OTHER_OPERATOR_GROUPS or bool(operator_behavior(type_meta.api_version, type_meta.kind).kinds)


def _has_deploy_marks(obj: TopLevel) -> bool:
    return not (_DEPLOY_MARKS.isdisjoint(obj.metadata.annotations) and _DEPLOY_MARKS.isdisjoint(obj.metadata.labels))


def _may_be_in_release(type_meta: TypeMeta) -> bool:
    """Return whether a release may have objects of a kind that is not simulated."""
    is_record = type_meta.kind in ("Event", "Lease", "Endpoints", "ObjectNames") or type_meta.kind.endswith(_LIST)
    return not is_record and (type_meta.api_version, type_meta.kind) not in KIND_BY_GVK


def _is_skipped(type_meta: TypeMeta) -> bool:
    """Return whether an unrecognized object can be skipped: it has a type and is not a List or misplaced."""
    if not type_meta.api_version or not type_meta.kind or type_meta.kind.endswith(_LIST):
        return False
    return not is_misplaced(type_meta)
