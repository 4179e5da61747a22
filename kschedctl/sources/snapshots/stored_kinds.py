"""Which kinds the writer of a snapshot stored. The cluster may have had objects of any other kind."""

from __future__ import annotations

import re
from collections.abc import Collection

from msgspec.structs import replace

from kschedctl.objects.kinds import STORED_KINDS
from kschedctl.objects.meta import TopLevel
from kschedctl.sources.snapshots.snapshot import Header

ReleaseNumber = tuple[int, ...]
"""A version. A fourth number orders the releases that report the same one."""


def unstored_kinds(header: Header, present_types: Collection[type[TopLevel]] = ()) -> frozenset[type[TopLevel]]:
    """Return the kinds that a snapshot's writer did not store, given the types of the snapshot's own objects."""
    if header.stored_kinds:
        return frozenset(kind.type for kind in STORED_KINDS if kind.resource not in header.stored_kinds)
    release = writer_release(header, present_types)
    return frozenset(kind.type for kind in STORED_KINDS if release and kind.stored_since > release)


def writer_release(header: Header, present_types: Collection[type[TopLevel]] = ()) -> ReleaseNumber | None:
    """Return the release whose fields a snapshot has, if kschedctl wrote it.

    If several releases report the same version, the writer is the earliest that knows every kind in the snapshot.
    """
    version_match = re.fullmatch(r"kschedctl ([0-9]{1,9})\.([0-9]{1,9})\.([0-9]{1,9})", header.taken_by)
    if version_match is None:
        return None
    version = tuple(map(int, version_match.groups()))
    mentioned = {*header.stored_kinds, *header.resource_versions, *(kind.resource for kind in header.missing)}
    releases = [kind.stored_since for kind in STORED_KINDS if kind.resource in mentioned or kind.type in present_types]
    return max((release for release in releases if release[:3] == version), default=version)


def with_unstored_kinds(header: Header, unstored_types: frozenset[type[TopLevel]]) -> Header:
    """Return a header that implies these unstored kinds, listing the stored ones only if necessary."""
    if unstored_kinds(header) == unstored_types:
        return header
    stored_kinds = tuple(kind.resource for kind in STORED_KINDS if kind.type not in unstored_types)
    return replace(header, stored_kinds=stored_kinds)
