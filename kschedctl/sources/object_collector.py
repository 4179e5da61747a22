"""Decode documents to typed objects, expanding Lists and counting irrelevant kinds.

JSON is decoded straight to typed objects. YAML, and JSON with nulls or errors, goes through generic data.
"""

from __future__ import annotations

import json
import os
import re
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

import msgspec
from msgspec import Struct, field

from kschedctl.errors import InputError, KschedError, Place
from kschedctl.objects.apps import ReplicaSet, StatefulSet
from kschedctl.objects.kind_names import suggest_kind
from kschedctl.objects.kinds import AUTOSCALER_CONFIG_MAPS, KIND_BY_GVK, Kind
from kschedctl.objects.manifest_spec import with_manifest
from kschedctl.objects.meta import KubeObject, TopLevel
from kschedctl.objects.pod import Pod, PodTemplateSpec
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.objects.template_digest import with_digest
from kschedctl.sources.auxiliary_objects import decode_auxiliary, malformed_note
from kschedctl.sources.cluster_autoscaler import (
    CONFIG_MAP_MARKER,
    is_autoscaler_config_map,
    with_autoscaler_command,
)
from kschedctl.sources.content import release_pages
from kschedctl.sources.document import JsonPart
from kschedctl.sources.embedded_template import BadValueError, EmbeddedTemplate, embedded_template_path
from kschedctl.sources.json import JsonText, TypeMeta, syntax_problem
from kschedctl.sources.line_map import FieldPath
from kschedctl.sources.list_items import decode_type_meta, decoder_for, item_from_data, item_from_json
from kschedctl.sources.list_metadata import ListRecords
from kschedctl.sources.older_api_versions import OLDER_VERSIONS
from kschedctl.sources.position import DocumentPosition
from kschedctl.sources.quantities import QuantityCheck, quantity_message
from kschedctl.sources.shared_parts import SharedParts, SharedSpecs
from kschedctl.sources.snapshot import Header as SnapshotHeader
from kschedctl.sources.snapshot import Note, is_snapshot
from kschedctl.sources.typed_decoding import SchemaMismatchError, decode, describe

if TYPE_CHECKING:
    from kschedctl.sources.custom_workloads import PodTemplates, TemplateSource
    from kschedctl.sources.unknown_fields import UnknownField
from kschedctl.sources.provenance import DocumentOrigin, Provenance, SkippedObject

_LIST = "List"
_CONFIG_MAP = ("v1", "ConfigMap")
_MAX_LIST_DEPTH = 8
_KIND_NAME = re.compile(r"[-A-Za-z0-9]+")

_KUSTOMIZE_HINT = "build it first: kubectl kustomize DIR > built.yaml, or pipe it to -f -"
_HELM_HINT = (
    "this is part of a Helm chart; render it first: helm template CHART > rendered.yaml, or pipe it to -f -"
)
_TRUNCATED_HINT = "kubectl prints `kind: List` after the items, so the file may be truncated."

_MISPLACED_KINDS: dict[str, tuple[str, str, str]] = {
    "KubeSchedulerConfiguration": (
        "kubescheduler.config.k8s.io",
        "a scheduler configuration",
        "pass it with --scheduler-config",
    ),
    "Config": ("", "a kubeconfig", "pass it with --kubeconfig"),
    "Kustomization": ("kustomize.config.k8s.io", "a kustomization", _KUSTOMIZE_HINT),
    "Scenario": ("kschedctl.dev", "a scenario", "pass it to gate, or to simulate with --scenario"),
}
"""Kinds passed to the wrong option, with group, description and hint. Skipping them would hide the mistake."""

_HINT_BY_FILE_NAME: dict[str, str] = {
    "kustomization.yaml": _KUSTOMIZE_HINT,
    "kustomization.yml": _KUSTOMIZE_HINT,
    "Chart.yaml": _HELM_HINT,
    "values.yaml": _HELM_HINT,
}
"""Hints for Helm and Kustomize source files, by file name."""

_MAX_LINE_LOOKUPS = 1_000
"""The number of problems that get a line number. Each lookup takes about a millisecond."""

_ITEMS_PER_RELEASE = 4096
"""The number of List items decoded between releases of mapped memory."""


class ObjectCollector(Struct):
    """The objects and problems collected so far."""

    objects: list[TopLevel] = field(default_factory=list)
    provenance: Provenance = field(default_factory=Provenance)
    skipped: Counter[tuple[str, str]] = field(default_factory=Counter)
    problems: list[KschedError] = field(default_factory=list)
    snapshots: list[SnapshotHeader] = field(default_factory=list)
    """The headers of the documents that are snapshots."""
    check_fields: bool = False
    """Whether the inputs are manifests, which keep their source data and are checked for unknown fields."""
    unknown: list[UnknownField] = field(default_factory=list)
    skipped_objects: list[SkippedObject] = field(default_factory=list)
    """Skipped manifest objects and their locations."""
    pod_templates: PodTemplates | None = None
    """Pod template locations in custom resources, or None for the built-in ones."""
    lists: ListRecords = field(default_factory=ListRecords)
    notes: list[Note] = field(default_factory=list)
    """Notes on the malformed cluster objects that were ignored."""
    _quantities: QuantityCheck = field(default_factory=QuantityCheck)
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

    def _begin_document(self, position: DocumentPosition) -> int:
        self.provenance.origins.append(DocumentOrigin(len(self.objects), position))
        return len(self.objects)

    def _add_snapshot(self, text: bytes | memoryview | msgspec.Raw, path: FieldPath) -> None:
        """Add a snapshot's objects, validating each pod template once."""
        from kschedctl.sources.snapshot_reader import read_snapshot
        from kschedctl.sources.stored_kinds import unstored_kinds, with_unstored_kinds

        try:
            snapshot = read_snapshot(text)
        except SchemaMismatchError as error:
            for mismatch in error.mismatches:
                self._report_problem(path + mismatch.path, mismatch.message)
            return
        problem_count = len(self.problems)
        for i, template in enumerate(snapshot.templates):
            for field_, raw in self._quantities.find_invalid(template):
                self._report_problem((*path, "podTemplates", i, *field_), quantity_message(field_, raw))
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
            self._report_problem(path, f"Lists are nested more than {_MAX_LIST_DEPTH} deep")
            return
        read = released = 0 if text is None else text.start
        if text is not None:  # finding the items has already paged in the whole text
            release_pages(text.buffer, text.start, text.end)
        for i, raw in enumerate(items):
            if isinstance(raw, TopLevel):
                self._add(raw, (*path, "items", i))
                continue
            read += len(raw)
            obj = None if self.check_fields else item_from_json(raw, implied_type)
            if obj is None:
                self._add_raw(raw, (*path, "items", i), implied_type)
            else:
                self._add(self._finalize(obj, raw), (*path, "items", i))
            if text is not None and i % _ITEMS_PER_RELEASE == 0:
                release_pages(text.buffer, released, read)
                released = read

    def _add_raw(self, raw: msgspec.Raw | memoryview, path: FieldPath, implied_type: TypeMeta | None) -> None:
        """Add one raw JSON object; `implied_type` supplies the type for List items that omit it."""
        try:
            type_meta = decode_type_meta(raw)
            decoder = decoder_for(type_meta.api_version, type_meta.kind)
            if decoder is not None:
                self._add(obj := self._with_digest(decoder.decode(raw), raw), path)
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
            if _is_skipped(type_meta) and not is_read and not self._template_rules(type_meta):
                self._skip(type_meta, path)
                return
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
            pass  # the slow path handles nulls and describes errors
        try:
            data = msgspec.json.decode(raw)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            self._report_problem(path, syntax_problem(error, bytes(raw)).message)
        else:
            self._add_generic(data, path, implied_type)

    def _add_generic(self, data: Any, path: FieldPath, implied_type: TypeMeta | None) -> None:
        """Add one object or List from generic data."""
        if not isinstance(data, Mapping):
            self._report_problem(path, f"expected an object with apiVersion and kind, got {describe(data)}")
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
        elif type_meta.kind in _MISPLACED_KINDS and not _is_skipped(type_meta):
            _, description, hint = _MISPLACED_KINDS[type_meta.kind]
            self._report_problem(path, f"this is {description}, not a cluster object", hint=hint)
        elif type_meta.kind.endswith(_LIST) and "items" in data:
            self._add_list(data, path, type_meta)
        elif (
            type_meta.kind == _LIST
            or (type_meta.api_version, type_meta.kind.removesuffix(_LIST)) in KIND_BY_GVK
        ):
            self._report_problem((*path, "items"), f"missing; a {type_meta.kind} requires this field")
        elif not self._add_custom_resource(data, path, type_meta):
            self._skip(type_meta, path)

    def _add_known_kind(self, data: Mapping[str, Any], path: FieldPath, kind: Kind) -> None:
        try:
            obj = decode_auxiliary(data, kind) if kind.auxiliary else decode(data, kind.type)
        except SchemaMismatchError as error:
            if kind.auxiliary and not self.check_fields:
                self.notes.append(malformed_note(data, kind, error))
                return
            for mismatch in error.mismatches:
                self._report_problem(path + mismatch.path, mismatch.message)
            return
        self._add(self._with_digest(obj, data), path)
        if self.check_fields:
            self._attach_source_data(data, path)

    def _template_rules(self, type_meta: TypeMeta) -> Sequence[TemplateSource] | None:
        """Return a kind's template sources: empty if it creates no pods, None if it is unknown."""
        group = type_meta.api_version.rpartition("/")[0]
        if not self.check_fields or "." not in group:
            return None
        from kschedctl.sources.custom_workloads import built_in_rules  # lazy: custom workloads are rare

        rules_by_kind = built_in_rules() if self.pod_templates is None else self.pod_templates
        return rules_by_kind.get((group, type_meta.kind))

    def _add_custom_resource(self, data: Mapping[str, Any], path: FieldPath, type_meta: TypeMeta) -> bool:
        """Add a custom resource's pod templates and return whether it has any."""
        rules = self._template_rules(type_meta)
        if not rules:
            return False
        try:
            templates = [pod_template for rule in rules for pod_template in rule.pod_templates(data)]
        except BadValueError as error:
            self._report_problem((*path, *error.path), str(error))
            return True
        metadata = data.get("metadata")
        name = (metadata.get("name") or "") if isinstance(metadata, Mapping) else ""
        if templates and not isinstance(metadata, Mapping):
            self._report_problem((*path, "metadata"), f"expected a mapping, got {describe(metadata)}")
            return True
        if templates and not isinstance(name, str):
            self._report_problem((*path, "metadata", "name"), f"expected a string, got {describe(name)}")
            return True
        for pod_template in templates:
            self._add_template(pod_template, pod_template.to_workload(data), path)
        return bool(templates)

    def _add_template(self, pod_template: EmbeddedTemplate, data: Mapping[str, Any], path: FieldPath) -> None:
        try:
            workload: TopLevel = decode(
                data, ReplicaSet if pod_template.stateful_set_spec is None else StatefulSet
            )
        except SchemaMismatchError as error:
            for mismatch in error.mismatches:
                self._report_problem(
                    (*path, *_path_in_custom_resource(mismatch.path, pod_template.path)), mismatch.message
                )
            return
        for name, spec in pod_template.claims.items():
            metadata = {"name": name, "namespace": workload.metadata.namespace}
            claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec}
            if (pvc := decode(claim, PersistentVolumeClaim)) not in self.objects[
                self.provenance.origins[-1].first_index :
            ]:
                self._add(pvc, path)
        self._add(with_manifest(workload, data), path)
        type_ = Pod if pod_template.data.get("kind") == "Pod" else PodTemplateSpec
        self._check_fields(pod_template.data, (*path, *pod_template.path), type_)

    def _record_list(self, kind: str, count: int, metadata: Any, path: FieldPath) -> None:
        for mismatch in self.lists.add(self.provenance.origins[-1].position.file, kind, count, metadata):
            self._report_problem((*path, "metadata", *mismatch.path), mismatch.message)

    def _add_list(self, data: Mapping[str, Any], path: FieldPath, type_meta: TypeMeta) -> None:
        items = [] if data["items"] is None else data["items"]
        if not isinstance(items, list):
            self._report_problem((*path, "items"), f"expected a list, got {describe(items)}")
        elif len(path) > 2 * _MAX_LIST_DEPTH:
            self._report_problem(path, f"Lists are nested more than {_MAX_LIST_DEPTH} deep")
        else:
            self._record_list(type_meta.kind, len(items), data.get("metadata"), path)
            implied_type = _item_head(type_meta.api_version, type_meta.kind)
            for i, item in enumerate(items):
                if isinstance(item, TopLevel):
                    self._add(item, (*path, "items", i))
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
                hint = (
                    (_TRUNCATED_HINT if "items" in data else self._unrendered_hint())
                    if name == "kind"
                    else None
                )
                self._report_problem((*path, name), f"missing; every object must set {name}", hint=hint)
            else:
                self._report_problem((*path, name), f"expected a string, got {describe(value)}")
        return TypeMeta(*values) if len(values) == 2 else None

    def _unrendered_hint(self) -> str | None:
        """Return a hint if the current file is a Helm or Kustomize source file."""
        file = self._place((), len(self.problems)).file or ""
        return _HINT_BY_FILE_NAME.get(os.path.basename(file))

    def _add(self, obj: TopLevel, path: FieldPath) -> None:
        self.objects.append(obj)
        self.provenance.paths.append(path)

    def _skip(self, type_meta: TypeMeta, path: FieldPath) -> None:
        if self._template_rules(type_meta) == ():
            return  # declared to create no pods
        suggested_kind = suggest_kind(type_meta.api_version, type_meta.kind)
        if suggested_kind is not None or not _KIND_NAME.fullmatch(type_meta.kind):
            message = f'no matches for kind "{type_meta.kind}" in version "{type_meta.api_version}"'
            self._report_problem(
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

    def _attach_source_data(self, data: Any, path: FieldPath, *, spec_is_checked: bool = False) -> None:
        """Attach the source data to the last object for validation, and check it for unknown fields."""
        self.objects[-1] = with_manifest(self.objects[-1], data)
        self._check_fields({**data, "spec": {}} if spec_is_checked else data, path, type(self.objects[-1]))

    def _check_fields(self, data: Any, path: FieldPath, type_: type[KubeObject]) -> None:
        from kschedctl.sources.unknown_fields import UnknownField, unknown_fields

        index = len(self.objects) - 1
        for field_, hint in unknown_fields(data, type_):
            place = self._place(path + field_, len(self.unknown))
            self.unknown.append(UnknownField(index, place, hint))

    def _check_quantities(self, first: int) -> None:
        check = self._quantities
        for i in range(first, len(self.objects)):
            for path, raw in check.find_invalid(self.objects[i]):
                template = embedded_template_path(self.objects[i])
                source_path = path if template is None else _path_in_custom_resource(path, template)
                self._report_problem(self.provenance.paths[i] + source_path, quantity_message(path, raw))

    def _report_problem(self, path: FieldPath, message: str, hint: str | None = None) -> None:
        place = self._place(path, len(self.problems))
        self.problems.append(InputError(message, place=place, hint=hint))

    def _place(self, path: FieldPath, problem_count: int) -> Place:
        """Locate a field; `problem_count` is the number of problems already reported."""
        position = self.provenance.origins[-1].position
        return position.place(path, find_line=problem_count < _MAX_LINE_LOOKUPS)


def _path_in_custom_resource(path: FieldPath, template: FieldPath) -> FieldPath:
    """Map a field of a synthetic ReplicaSet back to its custom resource."""
    if path[:2] == ("spec", "template"):
        return (*template, *path[2:])
    return path if path[:1] == ("metadata",) else template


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
    if type_meta.kind not in _MISPLACED_KINDS:
        return True
    group = type_meta.api_version.rpartition("/")[0]
    return group not in ("", _MISPLACED_KINDS[type_meta.kind][0])
