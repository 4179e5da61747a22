"""The cluster objects that admission policies read, with all their fields. They are never stored."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any, Final

import msgspec

from kschedctl.errors import InputError
from kschedctl.objects.admission_policies import ValidatingAdmissionPolicy
from kschedctl.objects.kinds import KIND_BY_GVK, KINDS
from kschedctl.objects.meta import ObjectMeta, TopLevel
from kschedctl.sources.files.content import Input, paused_gc
from kschedctl.sources.parsing.document import parse

Key = tuple[str, str, str]
"""A kind, a namespace and a name."""

KEPT_KINDS: Final = frozenset({"Namespace", "Pod", *(kind.kind for kind in KINDS if kind.is_workload)})
_ERRORS: Final = (msgspec.MsgspecError, UnicodeError, RecursionError, OverflowError, TypeError)


class FullObjects:
    """Workloads, Namespaces, one pod of each template, and the parameters of policies.

    Args:
        encoded: The former, as JSON, by `source_key`.
        parameters: The latter.
        listed_bindings: The bindings whose parameters were all read from the API server.
        files: The inputs to read again for more. Most questions never need that.
        parameter_types: The `(apiVersion, kind)` of the parameters to look for in them.
    """

    def __init__(
        self,
        encoded: dict[Key, bytes] | None = None,
        parameters: Iterable[dict[str, Any]] = (),
        listed_bindings: Collection[str] = (),
        files: Sequence[Input] = (),
        parameter_types: Collection[tuple[str, str]] = (),
    ) -> None:
        self._encoded = encoded or {}
        self._parameters = list(parameters)
        self.listed_bindings = listed_bindings
        self._files = files
        self._parameter_types = parameter_types

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle the objects, since an archive or a stream is open in only one process."""
        return FullObjects, (*self._contents, self.listed_bindings)

    def __add__(self, other: FullObjects) -> FullObjects:
        encoded = self._contents[0] | other._contents[0]
        bindings = {*self.listed_bindings, *other.listed_bindings}
        return FullObjects(encoded, [*self.parameters, *other.parameters], bindings)

    def find(self, key: Key) -> dict[str, Any] | None:
        """Return an object as JSON-like data."""
        with suppress(KeyError, *_ERRORS):
            return dict(msgspec.json.decode(self._contents[0][key]))
        return None

    @property
    def parameters(self) -> list[dict[str, Any]]:
        """The objects of the kinds that policies take as parameters."""
        return self._contents[1]

    @cached_property
    def _contents(self) -> tuple[dict[Key, bytes], list[dict[str, Any]]]:
        with paused_gc():
            for file in self._files:
                if file.read_again() is not None:
                    with suppress(InputError):
                        self._read(file)
        return self._encoded, self._parameters

    def _read(self, file: Input) -> None:
        parsed = parse(file, self._take_item)
        for part in parsed.json:
            if part.envelope is None or part.envelope.items is None:
                self._take_item(msgspec.Raw(bytes(part.text.view)))
            else:
                self._take_list(part.envelope.api_version, part.envelope.kind, part.envelope.items)
        for document in parsed.yaml:
            self._take_item(document.data)

    def _take_list(self, api_version: str, kind: str, items: Iterable[Any]) -> None:
        for item in items:
            self._take_item(item, {"apiVersion": api_version, "kind": kind.removesuffix("List")})

    def _take_item(self, item: Any, implied_type: dict[str, str] | None = None) -> Any:
        """Keep an object if it matters. Return a placeholder, or the item if only its List knows its kind."""
        with suppress(*_ERRORS, AttributeError, KeyError):
            data = msgspec.json.decode(item) if isinstance(item, msgspec.Raw) else item
            if isinstance(data, list):
                self._take_list("", "", data)
            elif isinstance(data, dict):
                data = data if data.get("kind") else data | (implied_type or {})
                if not data.get("kind"):
                    return item
                if not data["kind"].endswith("List") or "items" not in data:
                    self._take_object(data)
                else:
                    self._take_list(data["apiVersion"], data["kind"], data["items"])
        return _TAKEN

    def _take_object(self, data: dict[str, Any]) -> None:
        object_type = (data["apiVersion"], data["kind"])
        metadata = {key: value for key, value in data["metadata"].items() if key != "managedFields" and value}
        if object_type in self._parameter_types and "name" in metadata:
            self._parameters.append(data | {"metadata": metadata})
        if data["kind"] in KEPT_KINDS and object_type in KIND_BY_GVK:
            names = (container.get("name", "") for container in (data.get("spec") or {}).get("containers") or ())
            key = source_key(data["kind"], msgspec.convert(metadata, ObjectMeta), names)
            if key not in self._encoded:
                encoded = msgspec.json.encode({"metadata": metadata, "spec": data.get("spec") or {}})
                # An object that was copied out of a snapshot has lost its other fields.
                if not any(mark in encoded for mark in (b'"kschedctlDigest', b'"kschedctlSecurity"')):
                    self._encoded[key] = encoded


_TAKEN: Final = TopLevel()


def source_key(kind: str, metadata: ObjectMeta, container_names: Iterable[str] = ()) -> Key:
    """Identify an object. The pods of one revision of a controller share a key."""
    name = metadata.name
    if kind == "Pod" and (owner := metadata.controller):
        revision = metadata.labels.get("controller-revision-hash", "")
        name = "/".join((owner.kind, owner.name, revision, *container_names))
    return kind, "" if kind == "Namespace" else metadata.namespace or "default", name


def parameter_types(objects: Iterable[TopLevel]) -> Iterator[tuple[str, tuple[str, str]]]:
    """Yield each policy's name with the type of its parameters. Secrets are never read."""
    for obj in objects:
        if type(obj) is ValidatingAdmissionPolicy and (kind := obj.spec.param_kind) and kind.kind != "Secret":
            yield obj.name, (kind.api_version, kind.kind)
