"""Decoders for API responses, built at import time, before any thread starts.

msgspec builds type information on first use, and concurrent first use can crash the process. Reader threads
must therefore never decode with `type=`.
"""

from __future__ import annotations

from typing import Final

import msgspec

from kschedctl.objects.kinds import KINDS
from kschedctl.objects.meta import ToolFields, TopLevel
from kschedctl.objects.references import HelmOwner
from kschedctl.products.deploy_tools import helm_owner
from kschedctl.sources.applied.config_map_fields import ManagedFieldsEntry, foreign_keys


class _PageMeta(msgspec.Struct, frozen=True, rename="camel"):
    resource_version: str = ""
    continue_: str | None = msgspec.field(default=None, name="continue")
    remaining_item_count: int | None = None


class Page(msgspec.Struct, frozen=True):
    """A page of a list; its items are decoded one by one."""

    items: list[msgspec.Raw] | None
    metadata: _PageMeta


class _RowMetadata(msgspec.Struct, frozen=True, rename="camel"):
    annotations: dict[str, str] = {}
    managed_fields: list[ManagedFieldsEntry] | None = None


class _RowObject(msgspec.Struct, frozen=True):
    metadata: _RowMetadata = _RowMetadata()


class TableRow(msgspec.Struct, frozen=True):
    """An object in a `NameTable`, with its metadata if that was requested."""

    cells: list[object]
    included: _RowObject | None = msgspec.field(default=None, name="object")

    @property
    def helm_owner(self) -> HelmOwner | None:
        """The release that its annotations name."""
        return None if self.included is None else helm_owner(self.included.metadata.annotations)

    @property
    def foreign_keys(self) -> ToolFields | None:
        """The keys of a ConfigMap that others have set."""
        return foreign_keys(self.included.metadata.managed_fields or (), None) if self.included else None


class NameTable(msgspec.Struct, frozen=True):
    """A list as `kubectl get` prints it. The first cell of a row is the name."""

    rows: list[TableRow] | None
    metadata: _PageMeta


class _StatusMeta(msgspec.Struct, frozen=True):
    continue_: str = msgspec.field(default="", name="continue")


class ApiStatus(msgspec.Struct, frozen=True):
    """The Status object in an error response."""

    message: str = ""
    reason: str = ""
    metadata: _StatusMeta = _StatusMeta()


class ServerVersion(msgspec.Struct, frozen=True, rename="camel"):
    """The response of `/version`."""

    git_version: str = ""
    minor: str = ""
    emulation_minor: str = ""

    @property
    def text(self) -> str:
        """The version, followed by the emulated version if that differs."""
        if self.emulation_minor in ("", self.minor.rstrip("+")):
            return self.git_version
        return f"{self.git_version} emulating 1.{self.emulation_minor}"


class _GroupVersion(msgspec.Struct, frozen=True):
    version: str = ""


class ApiGroup(msgspec.Struct, frozen=True):
    """The versions of an API group."""

    versions: tuple[_GroupVersion, ...] = ()
    name: str = ""


class _Resource(msgspec.Struct, frozen=True):
    name: str = ""
    kind: str = ""


class _AggregatedResource(msgspec.Struct, frozen=True, rename="camel"):
    response_kind: _Resource | None = None


class _AggregatedVersion(msgspec.Struct, frozen=True):
    version: str = ""
    resources: tuple[_AggregatedResource, ...] | None = None
    freshness: str = ""


class _GroupMeta(msgspec.Struct, frozen=True):
    name: str = ""


class _AggregatedGroup(msgspec.Struct, frozen=True):
    metadata: _GroupMeta = _GroupMeta()
    versions: tuple[_AggregatedVersion, ...] = ()


class Discovery(msgspec.Struct, frozen=True):
    """The response of `/api` or `/apis`. It has `items` if the server aggregates discovery, and else `groups`."""

    groups: tuple[ApiGroup, ...] = ()
    items: tuple[_AggregatedGroup, ...] = ()


class Resources(msgspec.Struct, frozen=True):
    """The resources of a version of an API group."""

    resources: tuple[_Resource, ...] = ()


OBJECT_DECODERS: Final[dict[type[TopLevel], msgspec.json.Decoder[TopLevel]]] = {
    kind.type: msgspec.json.Decoder(kind.type) for kind in KINDS
}
DECODE_ERRORS: Final = (msgspec.DecodeError, UnicodeDecodeError, RecursionError)
"""The exceptions that decoding raises for malformed input."""

PAGE_DECODER: Final = msgspec.json.Decoder(Page)
TABLE_DECODER: Final = msgspec.json.Decoder(NameTable)
STATUS_DECODER: Final = msgspec.json.Decoder(ApiStatus)
VERSION_DECODER: Final = msgspec.json.Decoder(ServerVersion)
GROUP_DECODER: Final = msgspec.json.Decoder(ApiGroup)
DISCOVERY_DECODER: Final = msgspec.json.Decoder(Discovery)
RESOURCES_DECODER: Final = msgspec.json.Decoder(Resources)
