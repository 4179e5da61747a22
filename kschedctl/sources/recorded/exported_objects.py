"""The objects of an export that a manifest can collide with, and whose fields no simulation reads.

They stay in memory as JSON, and no snapshot stores them. Of a ConfigMap's or a Secret's value, only a
fingerprint is kept, except for the settings that a check reads.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from itertools import chain
from typing import Any, Final, TypeVar

import msgspec

from kschedctl.objects.digests.field_digests import with_field_digests
from kschedctl.objects.kinds import Kind
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.products.config_map_settings import CONFIG_MAP_SETTINGS, ConfigMapSetting
from kschedctl.sources.applied.applied_configuration import applied_configuration
from kschedctl.sources.applied.fingerprints import with_fingerprints

_T = TypeVar("_T", bound=TopLevel)
_Source = Mapping[str, Any] | msgspec.Raw | memoryview
_Key = tuple[str, str, str, str]
"""An API group, a kind, a namespace and a name."""

_ERRORS: Final = (msgspec.MsgspecError, UnicodeError, RecursionError, OverflowError, TypeError)
_DATA_TYPES: Final = (("v1", "ConfigMap"), ("v1", "Secret"))
_PROVISIONED_BY: Final = "pv.kubernetes.io/provisioned-by"


class _Metadata(msgspec.Struct, rename="camel"):
    name: str
    namespace: str | None = None
    owner_references: list[Any] | None = None


class _Named(msgspec.Struct):
    metadata: _Metadata


class _WithSpec(msgspec.Struct):
    spec: msgspec.Raw


_decode_spec: Final = msgspec.json.Decoder(_WithSpec).decode


class ExportedObjects(msgspec.Struct, frozen=True):
    """The objects, by identity. Of several copies, the last one counts."""

    _encoded: dict[_Key, bytes] = {}
    _settings: dict[tuple[str, _Key], str] = {}
    _pod_specs: dict[tuple[str, str], bytes] = {}
    """The bare pods that have no digests yet, by full name and uid."""

    def __bool__(self) -> bool:
        return bool(self._encoded)

    def __add__(self, other: ExportedObjects) -> ExportedObjects:
        return ExportedObjects(
            self._encoded | other._encoded, self._settings | other._settings, self._pod_specs | other._pod_specs
        )

    def add(self, api_version: str, kind: str, source: _Source) -> None:
        """Keep an object, unless it is malformed. Of those that a controller owns, pods and PVCs read only data."""
        with suppress(*_ERRORS):
            encoded = msgspec.json.encode(source) if isinstance(source, Mapping) else bytes(source)
            metadata = msgspec.json.decode(encoded, type=_Named).metadata
            key = (api_version.rpartition("/")[0], kind, metadata.namespace or "", metadata.name)
            if (api_version, kind) in _DATA_TYPES:
                document = _decoded(encoded) | {"kind": kind}
                self._encoded[key] = msgspec.json.encode(with_fingerprints(document))
                for setting in CONFIG_MAP_SETTINGS:
                    if (text := setting.value_in(document)) is not None:
                        self._settings[setting.key, key] = text
            elif not metadata.owner_references or kind in ("Application", "VolumeSnapshot"):
                self._encoded[key] = encoded

    def add_simulated(self, obj: TopLevel, kind: Kind, source: _Source) -> None:
        """Keep an object of a simulated kind, if a release may have a manifest for it.

        Nodes, Pods and provisioned volumes are many, so they count only after a server-side apply. Without a
        resource version, an object may have been written by hand, or reduced to the fields that are simulated.
        """
        is_numerous = kind.kind in ("Node", "Pod") or _PROVISIONED_BY in obj.metadata.annotations
        is_whole = bool(obj.metadata.resource_version)
        if is_whole and not obj.metadata.owner_references and (not is_numerous or _was_applied(source)):
            self.add(obj.api_version or kind.api_versions[0], kind.kind, source)

    def defer_digests(self, pod: Pod, source: _Source) -> None:
        """Keep a bare pod's spec for `with_digests`, without the indentation that is most of kubectl's JSON."""
        with suppress(KeyError, *_ERRORS):
            spec = msgspec.json.encode(source["spec"]) if isinstance(source, Mapping) else _decode_spec(source).spec
            self._pod_specs[pod.full_name, pod.metadata.uid] = msgspec.json.format(spec, indent=-1)

    def with_digests(self, obj: _T) -> _T:
        """Return a live object with the digests that were deferred, if there are any."""
        if not (self._pod_specs and type(obj) is Pod and obj.metadata.kschedctl_digests is None):
            return obj
        spec = self._pod_specs.get((obj.full_name, obj.metadata.uid))
        if spec is None:
            return obj
        whole = self.find("v1", "Pod", obj.metadata.namespace, obj.name)
        return with_field_digests(obj, {"spec": _decoded(spec)}, whole and applied_configuration(whole))

    def find(self, api_version: str, kind: str, namespace: str, name: str) -> dict[str, Any] | None:
        """Return an object of a namespace, or one without any. Another API version may have other fields."""
        group = api_version.rpartition("/")[0]
        encoded = self._encoded.get((group, kind, namespace, name)) or self._encoded.get((group, kind, "", name))
        # The items of a typed List do not repeat its type.
        document = {"apiVersion": api_version, "kind": kind} | _decoded(encoded or b"")
        return document if "metadata" in document and document["apiVersion"] == api_version else None

    def setting(self, setting: ConfigMapSetting, manifests: Iterable[Mapping[str, Any]]) -> str:
        """Return a setting from some manifests, or else from the export. It is empty if neither has it."""
        live = (text for (key, _), text in self._settings.items() if key == setting.key)
        written = (text for text in map(setting.value_in, manifests) if text is not None)
        return next(chain(written, live), "")

    def bundles(self) -> list[dict[str, Any]]:
        """Return the Applications of Argo CD and the HelmReleases of Flux."""
        types = (("argoproj.io", "Application"), ("helm.toolkit.fluxcd.io", "HelmRelease"))
        return [each | {"kind": kind} for group, kind in types for each in self.of_kind(group, kind)]

    def of_kind(self, group: str, kind: str, *, name_suffix: str = "") -> Iterator[dict[str, Any]]:
        """Yield the objects of a kind whose names have a suffix."""
        for key, encoded in self._encoded.items():
            if key[:2] == (group, kind) and key[3].endswith(name_suffix):
                yield _decoded(encoded)


def _decoded(encoded: bytes) -> dict[str, Any]:
    with suppress(*_ERRORS):
        return dict(msgspec.json.decode(encoded))
    return {}


def _was_applied(source: _Source) -> bool:
    if not isinstance(source, Mapping):
        return b'"Apply"' in bytes(source)
    entries = source["metadata"].get("managedFields")
    return isinstance(entries, list) and any(
        isinstance(entry, dict) and entry.get("operation") == "Apply" for entry in entries
    )
