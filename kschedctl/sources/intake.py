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
from kschedctl.objects.kind_names import meant_kind
from kschedctl.objects.kinds import AUTOSCALER_CONFIG_MAPS, BY_GVK, Kind
from kschedctl.objects.meta import KubeObject, TopLevel
from kschedctl.objects.pod import Pod, PodTemplateSpec
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.objects.template_digest import with_digest
from kschedctl.objects.written import with_written
from kschedctl.sources.auxiliary import decode_auxiliary, malformed_note
from kschedctl.sources.cluster_autoscaler import (
    CONFIG_MAP_MARKER,
    is_autoscaler_config_map,
    with_autoscaler_command,
)
from kschedctl.sources.content import forget
from kschedctl.sources.document import JsonPart
from kschedctl.sources.held_template import BadValueError, HeldTemplate, held_at
from kschedctl.sources.json import Head, JsonText, syntax_problem
from kschedctl.sources.lines import FieldPath
from kschedctl.sources.list_items import decode_head, decoder_for, item_from_data, item_from_json
from kschedctl.sources.list_metadata import ListRecords
from kschedctl.sources.older_versions import OLDER
from kschedctl.sources.position import Position
from kschedctl.sources.quantities import QuantityCheck, quantity_message
from kschedctl.sources.shape import ShapeError, decode, describe
from kschedctl.sources.shared_parts import SharedParts, SharedSpecs
from kschedctl.sources.snapshot import Header as SnapshotHeader
from kschedctl.sources.snapshot import Note, is_snapshot

if TYPE_CHECKING:
    from kschedctl.sources.custom_workloads import PodTemplates, TemplateSource
    from kschedctl.sources.unknown_fields import UnknownField
from kschedctl.sources.provenance import DocumentOrigin, Provenance, UnreadObject

_LIST = "List"
_CONFIG_MAP = ("v1", "ConfigMap")
_MAX_LIST_DEPTH = 8
_KIND_NAME = re.compile(r"[-A-Za-z0-9]+")

_KUSTOMIZE = "build it first: kubectl kustomize DIR > built.yaml, or pipe it to -f -"
_HELM = (
    "this is part of a Helm chart; render it first: helm template CHART > rendered.yaml, or pipe it to -f -"
)
_TRUNCATED = "kubectl prints `kind: List` after the items, so the file may be truncated."

_MISPLACED: dict[str, tuple[str, str, str]] = {
    "KubeSchedulerConfiguration": (
        "kubescheduler.config.k8s.io",
        "a scheduler configuration",
        "pass it with --scheduler-config",
    ),
    "Config": ("", "a kubeconfig", "pass it with --kubeconfig"),
    "Kustomization": ("kustomize.config.k8s.io", "a kustomization", _KUSTOMIZE),
    "Scenario": ("kschedctl.dev", "a scenario", "pass it to gate, or to simulate with --scenario"),
}
"""Kinds passed to the wrong option, with group, description and hint. Skipping them would hide the mistake."""

_UNBUILT: dict[str, str] = {
    "kustomization.yaml": _KUSTOMIZE,
    "kustomization.yml": _KUSTOMIZE,
    "Chart.yaml": _HELM,
    "values.yaml": _HELM,
}
"""Hints for Helm and Kustomize source files, by file name."""

_MAX_LINES_FOUND = 1_000
"""The number of problems that get a line number. Each lookup takes about a millisecond."""

_ITEMS_AT_A_TIME = 4096
"""The number of List items decoded between releases of mapped memory."""


class Intake(Struct):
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
    unread: list[UnreadObject] = field(default_factory=list)
    """Skipped manifest objects and their locations."""
    pod_templates: PodTemplates | None = None
    """Pod template locations in custom resources, or None for the built-in ones."""
    lists: ListRecords = field(default_factory=ListRecords)
    notes: list[Note] = field(default_factory=list)
    """Notes on the malformed cluster objects that were ignored."""
    _quantities: QuantityCheck = field(default_factory=QuantityCheck)
    _parts: SharedParts = field(default_factory=SharedParts)
    _in_snapshot: bool = False
    _specs: SharedSpecs = field(default_factory=SharedSpecs)

    def take_json(self, part: JsonPart) -> None:
        """Add the objects in a JSON document."""
        first = self._begin(part.position)
        envelope = part.envelope
        if envelope is not None and is_snapshot(envelope.api_version, envelope.kind):
            try:
                self._take_snapshot(part.text.view, ())
            except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
                found = syntax_problem(error, part.text.buffer, part.text.start)
                self.problems.append(InputError(found.message, place=part.position.at_line(found.line)))
        elif envelope is not None and envelope.items is not None and envelope.kind.endswith(_LIST):
            self._record_list(envelope.kind, len(envelope.items), envelope.metadata, ())
            self._take_items(envelope.items, _item_head(envelope.api_version, envelope.kind), (), part.text)
        else:
            self._take_raw(part.text.view, (), None)
        self._check_quantities(first)

    def take_data(self, data: Any, position: Position) -> None:
        """Add the objects in a document that was decoded to generic data."""
        first = self._begin(position)
        self._take(data, (), None)
        self._check_quantities(first)

    def decode_item(self, data: Any) -> Any:
        """Decode an item of a cluster's List ahead of `take_data` or `take_json`, or return it unchanged."""
        if self.check_fields:
            return data
        obj = item_from_json(data, None) if data.__class__ is msgspec.Raw else item_from_data(data)
        return data if obj is None else self._finished(obj, data)

    def _finished(self, obj: TopLevel, source: Mapping[str, Any] | msgspec.Raw) -> TopLevel:
        if obj.__class__ is not Pod:
            return self._with_digest(obj, source)
        self._parts.share(obj)
        return obj

    def _begin(self, position: Position) -> int:
        self.provenance.origins.append(DocumentOrigin(len(self.objects), position))
        return len(self.objects)

    def _take_snapshot(self, text: bytes | memoryview | msgspec.Raw, path: FieldPath) -> None:
        """Add a snapshot's objects, validating each pod template once."""
        from kschedctl.sources.snapshot_reader import read_snapshot
        from kschedctl.sources.stored_kinds import unstored_kinds, with_unstored_kinds

        try:
            snapshot = read_snapshot(text)
        except ShapeError as error:
            for mismatch in error.mismatches:
                self._refuse(path + mismatch.path, mismatch.message)
            return
        known = len(self.problems)
        for i, template in enumerate(snapshot.templates):
            for field_, raw in self._quantities.bad(template):
                self._refuse((*path, "podTemplates", i, *field_), quantity_message(field_, raw))
        if len(self.problems) > known:
            return
        first = len(self.objects)
        self.objects += snapshot.pods()
        self.provenance.paths += [(*path, "pods", i) for i in range(len(snapshot.rows))]
        self._in_snapshot = True
        self._take_items(snapshot.items, None, path)
        self._in_snapshot = False
        # Only the snapshot's own objects show which release wrote it.
        unstored = unstored_kinds(snapshot.header, set(map(type, self.objects[first:])))
        self.snapshots.append(with_unstored_kinds(snapshot.header, unstored))

    def _take_items(
        self,
        items: Sequence[msgspec.Raw | TopLevel],
        missing: Head | None,
        path: FieldPath,
        text: JsonText | None = None,
    ) -> None:
        """Add the items of a List.

        If `text` is given, its memory is released as the items are decoded.
        """
        if len(path) > 2 * _MAX_LIST_DEPTH:
            self._refuse(path, f"Lists are nested more than {_MAX_LIST_DEPTH} deep")
            return
        read = released = 0 if text is None else text.start
        if text is not None:  # finding the items has already paged in the whole text
            forget(text.buffer, text.start, text.end)
        for i, raw in enumerate(items):
            if isinstance(raw, TopLevel):
                self._add(raw, (*path, "items", i))
                continue
            read += len(raw)
            obj = None if self.check_fields else item_from_json(raw, missing)
            if obj is None:
                self._take_raw(raw, (*path, "items", i), missing)
            else:
                self._add(self._finished(obj, raw), (*path, "items", i))
            if text is not None and i % _ITEMS_AT_A_TIME == 0:
                forget(text.buffer, released, read)
                released = read

    def _take_raw(self, raw: msgspec.Raw | memoryview, path: FieldPath, missing: Head | None) -> None:
        """Add one raw JSON object; `missing` supplies the type for List items that omit it."""
        try:
            head = decode_head(raw)
            decoder = decoder_for(head.api_version, head.kind)
            if decoder is not None:
                self._add(obj := self._with_digest(decoder.decode(raw), raw), path)
                if self.check_fields:
                    data = msgspec.json.decode(raw)
                    is_repeated = isinstance(obj, Pod) and self._specs.share(obj, data, raw)
                    self._keep_written(data, path, spec_is_checked=is_repeated and not self.unknown)
                return
            if is_snapshot(head.api_version, head.kind):
                self._take_snapshot(raw, path)
                return
            gvk = head.api_version, head.kind
            is_read = (
                gvk in OLDER or gvk in BY_GVK or (gvk == _CONFIG_MAP and CONFIG_MAP_MARKER.search(bytes(raw)))
            )
            if _is_skipped(head) and not is_read and not self._rules(head):
                self._skip(head, path)
                return
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
            pass  # the slow path handles nulls and describes errors
        try:
            data = msgspec.json.decode(raw)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            self._refuse(path, syntax_problem(error, bytes(raw)).message)
        else:
            self._take(data, path, missing)

    def _take(self, data: Any, path: FieldPath, missing: Head | None) -> None:
        """Add one object or List from generic data."""
        if not isinstance(data, Mapping):
            self._refuse(path, f"expected an object with apiVersion and kind, got {describe(data)}")
            return
        if missing is not None and not data.get("kind"):
            data = {**data, "apiVersion": missing.api_version, "kind": missing.kind}
        head = self._head(data, path)
        if head is None:
            return
        older = OLDER.get((head.api_version, head.kind))
        # kubectl cannot apply an API version that has been removed.
        if older is not None and not (older.until and self.check_fields):
            data, head = older.read(data), Head(older.today, head.kind)
        known = BY_GVK.get((head.api_version, head.kind))
        if (head.api_version, head.kind) == _CONFIG_MAP and not self.check_fields:
            known = AUTOSCALER_CONFIG_MAPS if is_autoscaler_config_map(data) else None
        if is_snapshot(head.api_version, head.kind):
            self._take_snapshot(_json(data), path)
        elif known is not None:
            self._take_known(data, path, known)
        elif head.kind in _MISPLACED and not _is_skipped(head):
            _, what, hint = _MISPLACED[head.kind]
            self._refuse(path, f"this is {what}, not a cluster object", hint=hint)
        elif head.kind.endswith(_LIST) and "items" in data:
            self._take_list(data, path, head)
        elif head.kind == _LIST or (head.api_version, head.kind.removesuffix(_LIST)) in BY_GVK:
            self._refuse((*path, "items"), f"missing; a {head.kind} requires this field")
        elif not self._take_custom(data, path, head):
            self._skip(head, path)

    def _take_known(self, data: Mapping[str, Any], path: FieldPath, kind: Kind) -> None:
        try:
            obj = decode_auxiliary(data, kind) if kind.auxiliary else decode(data, kind.type)
        except ShapeError as error:
            if kind.auxiliary and not self.check_fields:
                self.notes.append(malformed_note(data, kind, error))
                return
            for mismatch in error.mismatches:
                self._refuse(path + mismatch.path, mismatch.message)
            return
        self._add(self._with_digest(obj, data), path)
        if self.check_fields:
            self._keep_written(data, path)

    def _rules(self, head: Head) -> Sequence[TemplateSource] | None:
        """Return a kind's template sources: empty if it creates no pods, None if it is unknown."""
        group = head.api_version.rpartition("/")[0]
        if not self.check_fields or "." not in group:
            return None
        from kschedctl.sources.custom_workloads import built_in  # lazy: custom workloads are rare

        known = built_in() if self.pod_templates is None else self.pod_templates
        return known.get((group, head.kind))

    def _take_custom(self, data: Mapping[str, Any], path: FieldPath, head: Head) -> bool:
        """Add a custom resource's pod templates and return whether it has any."""
        rules = self._rules(head)
        if not rules:
            return False
        try:
            found = [held for rule in rules for held in rule.held(data)]
        except BadValueError as error:
            self._refuse((*path, *error.path), str(error))
            return True
        metadata = data.get("metadata")
        name = (metadata.get("name") or "") if isinstance(metadata, Mapping) else ""
        if found and not isinstance(metadata, Mapping):
            self._refuse((*path, "metadata"), f"expected a mapping, got {describe(metadata)}")
            return True
        if found and not isinstance(name, str):
            self._refuse((*path, "metadata", "name"), f"expected a string, got {describe(name)}")
            return True
        for held in found:
            self._take_template(held, held.workload(data), path)
        return bool(found)

    def _take_template(self, held: HeldTemplate, data: Mapping[str, Any], path: FieldPath) -> None:
        try:
            made: TopLevel = decode(data, ReplicaSet if held.stateful is None else StatefulSet)
        except ShapeError as error:
            for mismatch in error.mismatches:
                self._refuse((*path, *_in_template(mismatch.path, held.path)), mismatch.message)
            return
        for name, spec in held.claims.items():
            metadata = {"name": name, "namespace": made.metadata.namespace}
            claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec}
            if (pvc := decode(claim, PersistentVolumeClaim)) not in self.objects[
                self.provenance.origins[-1].first :
            ]:
                self._add(pvc, path)
        self._add(with_written(made, data), path)
        type_ = Pod if held.data.get("kind") == "Pod" else PodTemplateSpec
        self._check_fields(held.data, (*path, *held.path), type_)

    def _record_list(self, kind: str, count: int, metadata: Any, path: FieldPath) -> None:
        for mismatch in self.lists.add(self.provenance.origins[-1].position.file, kind, count, metadata):
            self._refuse((*path, "metadata", *mismatch.path), mismatch.message)

    def _take_list(self, data: Mapping[str, Any], path: FieldPath, head: Head) -> None:
        items = [] if data["items"] is None else data["items"]
        if not isinstance(items, list):
            self._refuse((*path, "items"), f"expected a list, got {describe(items)}")
        elif len(path) > 2 * _MAX_LIST_DEPTH:
            self._refuse(path, f"Lists are nested more than {_MAX_LIST_DEPTH} deep")
        else:
            self._record_list(head.kind, len(items), data.get("metadata"), path)
            missing = _item_head(head.api_version, head.kind)
            for i, item in enumerate(items):
                if isinstance(item, TopLevel):
                    self._add(item, (*path, "items", i))
                else:
                    self._take(item, (*path, "items", i), missing)

    def _head(self, data: Mapping[str, Any], path: FieldPath) -> Head | None:
        """Return the apiVersion and kind, or record a problem and return None."""
        values = []
        for name in ("apiVersion", "kind"):
            value = data.get(name)
            if isinstance(value, str) and value:
                values.append(value)
            elif value is None or value == "":
                hint = (_TRUNCATED if "items" in data else self._unbuilt()) if name == "kind" else None
                self._refuse((*path, name), f"missing; every object must set {name}", hint=hint)
            else:
                self._refuse((*path, name), f"expected a string, got {describe(value)}")
        return Head(*values) if len(values) == 2 else None

    def _unbuilt(self) -> str | None:
        """Return a hint if the current file is a Helm or Kustomize source file."""
        file = self._place((), len(self.problems)).file or ""
        return _UNBUILT.get(os.path.basename(file))

    def _add(self, obj: TopLevel, path: FieldPath) -> None:
        self.objects.append(obj)
        self.provenance.paths.append(path)

    def _skip(self, head: Head, path: FieldPath) -> None:
        if self._rules(head) == ():
            return  # declared to create no pods
        meant = meant_kind(head.api_version, head.kind)
        if meant is not None or not _KIND_NAME.fullmatch(head.kind):
            message = f'no matches for kind "{head.kind}" in version "{head.api_version}"'
            self._refuse((*path, "kind"), message, hint=meant and f"did you mean {meant}?")
            return
        self.skipped[head.api_version, head.kind] += 1
        if self.check_fields:
            position = self.provenance.origins[-1].position
            self.unread.append(UnreadObject(head.api_version, head.kind, position.place_of_object(path)))

    def _with_digest(self, obj: TopLevel, source: Mapping[str, Any] | msgspec.Raw | memoryview) -> TopLevel:
        """Add the template digest and autoscaler flags. A manifest keeps its source; a snapshot already has both."""
        if self.check_fields or self._in_snapshot:
            return obj
        return with_autoscaler_command(with_digest(obj, source), source)

    def _keep_written(self, data: Any, path: FieldPath, *, spec_is_checked: bool = False) -> None:
        """Attach the source data to the last object for validation, and check it for unknown fields."""
        self.objects[-1] = with_written(self.objects[-1], data)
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
            for path, raw in check.bad(self.objects[i]):
                template = held_at(self.objects[i])
                written = path if template is None else _in_template(path, template)
                self._refuse(self.provenance.paths[i] + written, quantity_message(path, raw))

    def _refuse(self, path: FieldPath, message: str, hint: str | None = None) -> None:
        place = self._place(path, len(self.problems))
        self.problems.append(InputError(message, place=place, hint=hint))

    def _place(self, path: FieldPath, found: int) -> Place:
        """Locate a field; `found` is the number of problems already reported."""
        position = self.provenance.origins[-1].position
        return position.place(path, find_line=found < _MAX_LINES_FOUND)


def _in_template(path: FieldPath, template: FieldPath) -> FieldPath:
    """Map a field of a synthetic ReplicaSet back to its custom resource."""
    if path[:2] == ("spec", "template"):
        return (*template, *path[2:])
    return path if path[:1] == ("metadata",) else template


def _json(data: Any) -> bytes:
    """Encode generic data, which may hold integers of any size."""
    try:
        return msgspec.json.encode(data)
    except OverflowError:
        return json.dumps(data).encode()


def _item_head(api_version: str, kind: str) -> Head | None:
    """Return the item type that a typed list such as PodList implies."""
    item = kind.removesuffix(_LIST)
    return Head(api_version, item) if item else None


def _is_skipped(head: Head) -> bool:
    """Return whether an unrecognized object can be skipped: it has a type and is not a List or misplaced."""
    if not head.api_version or not head.kind or head.kind.endswith(_LIST):
        return False
    if head.kind not in _MISPLACED:
        return True
    group = head.api_version.rpartition("/")[0]
    return group not in ("", _MISPLACED[head.kind][0])
