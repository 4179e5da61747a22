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

_SPEC_FIELDS: Final = ("containers", "init_containers", "affinity", "tolerations", "topology_spread_constraints")
_METADATA_FIELDS: Final = ("labels", "owner_references")
_STATUS_FIELDS: Final = ("conditions", "container_statuses", "init_container_statuses")
_MAX_CACHE_SIZE: Final = 1 << 14
"""The cache size, which bounds memory if most pods are unique."""


class SharedParts:
    """A cache of the parts of recently read pods, keyed by content."""

    def __init__(self) -> None:
        self._spec_cache = _FieldCache(_SPEC_FIELDS)
        self._metadata_cache = _FieldCache(_METADATA_FIELDS)
        self._status_cache = _FieldCache(_STATUS_FIELDS)

    def share(self, pod: Pod) -> None:
        """Replace a pod's parts in place with equal ones from an earlier pod."""
        spec = pod.spec
        metadata = pod.metadata
        status = pod.status
        self._spec_cache.share(spec)
        self._metadata_cache.share(metadata)
        self._status_cache.share(status)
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

    def share(self, pod: Pod, raw_pod: dict[str, Any], pod_json: msgspec.Raw | memoryview) -> bool:
        """Replace the spec in a pod and its source data with an earlier equal one. Return whether one exists."""
        cache_key = bytes(self._decode(pod_json).spec)
        if cache_key in self._cache:
            spec, raw_pod["spec"] = self._cache[cache_key]
            force_setattr(pod, "spec", spec)
            return True
        if len(self._cache) >= _MAX_CACHE_SIZE:
            self._cache.clear()
        if cache_key:
            self._cache[cache_key] = pod.spec, raw_pod["spec"]
        return False


class _FieldCache:
    """A cache for a group of fields that usually repeat together."""

    def __init__(self, field_names: tuple[str, ...]) -> None:
        self._field_names = field_names
        self._get_field_values = attrgetter(*field_names)
        self._encode = msgspec.msgpack.Encoder().encode
        self._cache: dict[bytes, tuple[tuple[str, Any], ...]] = {}

    def share(self, owner: Struct) -> None:
        field_values = self._get_field_values(owner)
        cache_key = self._encode(field_values)
        cached_fields = self._cache.get(cache_key)
        if cached_fields is not None:
            for field_name, field_value in cached_fields:
                force_setattr(owner, field_name, field_value)
        else:
            if len(self._cache) >= _MAX_CACHE_SIZE:
                self._cache.clear()
            self._cache[cache_key] = tuple(compress(zip(self._field_names, field_values, strict=True), field_values))
