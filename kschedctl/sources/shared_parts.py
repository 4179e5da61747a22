"""Share equal parts between pods to save memory; replicas differ in little more than name and node."""

from __future__ import annotations

from itertools import compress
from operator import attrgetter
from sys import intern
from typing import Any, Final

import msgspec
from msgspec import Struct
from msgspec.structs import force_setattr

from kschedctl.objects.pod import Pod, PodSpec

_SPEC_FIELDS: Final = (
    "containers",
    "init_containers",
    "affinity",
    "tolerations",
    "topology_spread_constraints",
)
_METADATA_FIELDS: Final = ("labels", "owner_references")
_STATUS_FIELDS: Final = ("conditions", "container_statuses")
_MAX_CACHE_SIZE: Final = 1 << 14
"""The cache size, which bounds memory if most pods are unique."""


class SharedParts:
    """A cache of the parts of recently read pods, keyed by content."""

    def __init__(self) -> None:
        self._spec, self._metadata, self._status = (
            _FieldCache(_SPEC_FIELDS),
            _FieldCache(_METADATA_FIELDS),
            _FieldCache(_STATUS_FIELDS),
        )

    def share(self, pod: Pod) -> None:
        """Replace a pod's parts in place with equal ones from an earlier pod."""
        spec, metadata, status = pod.spec, pod.metadata, pod.status
        self._spec.share(spec)
        self._metadata.share(metadata)
        self._status.share(status)
        force_setattr(spec, "node_name", intern(spec.node_name))
        force_setattr(metadata, "namespace", intern(metadata.namespace))
        force_setattr(status, "phase", intern(status.phase))


class _SpecText(Struct):
    spec: msgspec.Raw = msgspec.Raw()


class SharedSpecs:
    """A cache of the specs of recently read Pod manifests, keyed by their JSON text."""

    def __init__(self) -> None:
        self._decode = msgspec.json.Decoder(_SpecText).decode
        self._cache: dict[bytes, tuple[PodSpec, Any]] = {}

    def share(self, pod: Pod, data: dict[str, Any], text: msgspec.Raw | memoryview) -> bool:
        """Replace the spec in a pod and its source data with an earlier equal one. Return whether one exists."""
        key = bytes(self._decode(text).spec)
        if key in self._cache:
            spec, data["spec"] = self._cache[key]
            force_setattr(pod, "spec", spec)
            return True
        if len(self._cache) >= _MAX_CACHE_SIZE:
            self._cache.clear()
        if key:
            self._cache[key] = pod.spec, data["spec"]
        return False


class _FieldCache:
    """A cache for a group of fields that usually repeat together."""

    def __init__(self, names: tuple[str, ...]) -> None:
        self._names = names
        self._values = attrgetter(*names)
        self._encode = msgspec.msgpack.Encoder().encode
        self._cache: dict[bytes, tuple[tuple[str, Any], ...]] = {}

    def share(self, owner: Struct) -> None:
        values = self._values(owner)
        key = self._encode(values)
        cached = self._cache.get(key)
        if cached is not None:
            for name, value in cached:
                force_setattr(owner, name, value)
        else:
            if len(self._cache) >= _MAX_CACHE_SIZE:
                self._cache.clear()
            self._cache[key] = tuple(compress(zip(self._names, values, strict=True), values))
