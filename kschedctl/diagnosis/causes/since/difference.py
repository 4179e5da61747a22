"""One thing that has changed since an earlier state of the cluster, such as a new taint or a deleted PriorityClass.

A difference can be undone in two ways. A trial simulation rewrites the objects directly, which works even for a node's
status. A user needs a change that an API server accepts, and not every difference has one.
"""

from __future__ import annotations

from msgspec import Struct

from kschedctl.diagnosis.causes.steps.suspect import Suspect, SuspectField
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.patches.json_patch import Operation


class Edit(Struct, frozen=True, eq=False):
    """A patch for an object of the cluster, or for a manifest."""

    target: TopLevel
    operations: tuple[Operation, ...]


class StateDifference(Struct, frozen=True, eq=False):
    """A change, and how to undo the change. The same change on the nodes of one pool is a single difference.

    Attributes:
        evidence: The changed fields, with their old and new values.
        restoration: The fix with which a user can undo the change, if there is one.
        edits: The patches with which a trial undoes the change.
        added: The new objects and manifests, which a trial leaves out.
        removed: The deleted objects, which a trial brings back.
        frees_capacity: Whether the change probably helped pods, as a new node does. Such a change is tried last,
            because undoing it can make a trial fail that would otherwise pass.
    """

    evidence: tuple[SuspectField, ...]
    restoration: Suspect | None = None
    edits: tuple[Edit, ...] = ()
    added: tuple[TopLevel, ...] = ()
    removed: tuple[TopLevel, ...] = ()
    frees_capacity: bool = False
