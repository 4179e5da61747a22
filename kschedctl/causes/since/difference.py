"""One thing that has changed since an earlier state."""

from __future__ import annotations

from msgspec import Struct

from kschedctl.causes.suspect import Suspect, SuspectField
from kschedctl.objects.json_patch import Operation
from kschedctl.objects.meta import TopLevel


class Edit(Struct, frozen=True, eq=False):
    """A patch for an object of the cluster, or for a manifest."""

    target: TopLevel
    operations: tuple[Operation, ...]


class StateDifference(Struct, frozen=True, eq=False):
    """A change, and how a trial undoes it. The same change on the nodes of one pool is a single difference.

    Attributes:
        evidence: The fields, with their old values.
        restoration: The public change that undoes it, if there is one.
        edits: The patches that undo it.
        added: The new objects and manifests, which a trial leaves out.
        removed: The objects that are gone, which a trial brings back.
        frees_capacity: Whether undoing it takes capacity away, and so can hide that another undoing helps.
    """

    evidence: tuple[SuspectField, ...]
    restoration: Suspect | None = None
    edits: tuple[Edit, ...] = ()
    added: tuple[TopLevel, ...] = ()
    removed: tuple[TopLevel, ...] = ()
    frees_capacity: bool = False
