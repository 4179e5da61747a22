"""Collect the names of the ServiceAccounts and ConfigMaps in a cluster's files."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from kschedctl.objects.kinds import NAMED_KINDS, OBJECT_NAMES
from kschedctl.objects.references import ObjectNames, object_names
from kschedctl.sources.cluster_autoscaler import CONFIG_MAP_MARKER, is_autoscaler_config_map

NAMED_TYPES: Final = frozenset((kind.api_versions[0], kind.kind) for kind in (*NAMED_KINDS, OBJECT_NAMES))


class _Name(msgspec.Struct):
    name: str
    namespace: str | None = None


class _Named(msgspec.Struct):
    metadata: _Name
    names: tuple[str, ...] = ()


class NamesByNamespace(dict[str, set[str]]):
    """The `Kind/name` of the objects in each namespace."""

    def add(self, kind: str, source: Mapping[str, Any] | msgspec.Raw | memoryview) -> bool:
        """Add an object of one of the `NAMED_TYPES`. Return False if it is malformed or has to be read whole."""
        try:
            if not isinstance(source, Mapping):
                if kind == "ConfigMap" and CONFIG_MAP_MARKER.search(bytes(source)):
                    return False
                named = msgspec.json.decode(source, type=_Named)
            elif kind == "ConfigMap" and is_autoscaler_config_map(source):
                return False
            else:
                named = msgspec.convert(source, _Named)
        except msgspec.ValidationError:
            return False
        names = named.names if kind == OBJECT_NAMES.kind else [f"{kind}/{named.metadata.name}"]
        self.setdefault(named.metadata.namespace or "default", set()).update(names)
        return True

    @property
    def objects(self) -> list[ObjectNames]:
        """A record for each namespace."""
        return [object_names(*each) for each in self.items()]
