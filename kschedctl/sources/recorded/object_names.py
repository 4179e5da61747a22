"""Collect the names of the ServiceAccounts and ConfigMaps in a cluster's files."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from kschedctl.objects.kinds import NAMED_KINDS, OBJECT_NAMES
from kschedctl.objects.meta import ToolFields
from kschedctl.objects.references import HelmOwner, ObjectNames, object_names
from kschedctl.products.deploy_tools import CHART_LABEL, helm_owner
from kschedctl.sources.applied.config_map_fields import ManagedFieldsEntry, foreign_keys
from kschedctl.sources.recorded.cluster_autoscaler import CONFIG_MAP_MARKER, is_autoscaler_config_map

NAMED_TYPES: Final = frozenset((kind.api_versions[0], kind.kind) for kind in (*NAMED_KINDS, OBJECT_NAMES))


class _Name(msgspec.Struct, rename="camel"):
    name: str
    namespace: str | None = None
    uid: Any = None
    labels: dict[str, Any] | None = None
    annotations: dict[str, Any] | None = None
    managed_fields: list[ManagedFieldsEntry] | None = None


class _Named(msgspec.Struct, rename="camel"):
    metadata: _Name
    names: tuple[str, ...] = ()
    managed_by_helm: dict[str, bool] = msgspec.field(default_factory=dict)
    helm_owners: dict[str, HelmOwner] = msgspec.field(default_factory=dict)
    foreign_keys: dict[str, ToolFields] = msgspec.field(default_factory=dict)


class NamesByNamespace(dict[str, dict[str, bool | None]]):
    """The `Kind/name` of the objects in each namespace, and whether Helm manages them."""

    def __init__(self) -> None:
        super().__init__()
        self._owners: dict[str, dict[str, HelmOwner]] = {}
        self._foreign_keys: dict[str, dict[str, ToolFields]] = {}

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
        metadata = named.metadata
        names = self.setdefault(metadata.namespace or "default", {})
        owners = self._owners.setdefault(metadata.namespace or "default", {})
        foreign = self._foreign_keys.setdefault(metadata.namespace or "default", {})
        if kind == "ConfigMap" and len(entries := metadata.managed_fields or []) > 1:
            config_map = source if isinstance(source, Mapping) else msgspec.json.decode(source)
            if fields := foreign_keys(entries, config_map):
                foreign[f"{kind}/{metadata.name}"] = fields
        if kind == OBJECT_NAMES.kind:
            foreign |= named.foreign_keys
            names |= {name: named.managed_by_helm.get(name) for name in named.names}
            owners |= named.helm_owners
        else:  # a file that was written by hand may omit the labels
            names[f"{kind}/{metadata.name}"] = CHART_LABEL in (metadata.labels or {}).items() if metadata.uid else None
            owners[f"{kind}/{metadata.name}"] = helm_owner(metadata.annotations or {})
        return True

    @property
    def objects(self) -> list[ObjectNames]:
        """A record for each namespace."""
        return [
            object_names(namespace, names, self._owners.get(namespace), self._foreign_keys.get(namespace))
            for namespace, names in self.items()
        ]
