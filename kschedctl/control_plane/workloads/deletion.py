"""What the owner of a manifest does with its live object when a change removes, moves or reinstalls it.

An owner is a resource that deploys manifests, such as a Flux Kustomization. The outcome depends on both revisions and
on the owner's own owners, so it is worked out once, and travels with the manifest as an annotation.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from functools import lru_cache

import msgspec
from msgspec import Struct

from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.errors import InputError
from kschedctl.objects.meta import ObjectMeta
from kschedctl.products.deploy_tools import DELETION, OWNER_TOOLS, Option, OwnerKind


class Fate(StrEnum):
    """Whether an object is deleted, from no to yes."""

    KEPT = "kept"
    RACE = "race"
    """It depends on which controller acts first."""
    UNCONFIRMED = "unconfirmed"
    """It is deleted once someone confirms that."""
    DELETED = "deleted"

    @property
    def certainty(self) -> int:
        """A number by which fates can be compared."""
        return list(Fate).index(self)


class Trigger(StrEnum):
    """What a change does to an owner."""

    DROPS_OBJECT = "drops-object"
    SWITCHES_PRUNING = "switches-pruning"
    """It also drops the object."""
    DELETES_OWNER = "deletes-owner"
    REINSTALLS = "reinstalls"


class Deletion(Struct, frozen=True, rename="camel"):
    """The fate of one object. If the new revision has it too, it is created again afterward.

    Attributes:
        fate: Whether it is deleted.
        trigger: What the change does to `owner`.
        owner: The owner with which the deletion starts.
        deleted_by: The kind of the object's own owner, which may be further down.
        goes_with_owner: Whether that owner is deleted or uninstalled, rather than synced.
        awaited_owner: The owner that someone has to sync before the object is created again, if there is one.
    """

    fate: Fate
    trigger: Trigger
    owner: WorkloadKey
    deleted_by: OwnerKind
    goes_with_owner: bool = False
    awaited_owner: WorkloadKey | None = None

    @property
    def annotations(self) -> dict[str, str]:
        """What marks a manifest with it."""
        return {DELETION: msgspec.json.encode(self).decode()}

    def spares(self, live: ObjectMeta) -> bool:
        """Return whether a live object is protected, as `kubectl annotate` can do without a manifest."""
        option = Option.OUTLIVE_OWNER if self.goes_with_owner else Option.KEEP
        rules = OWNER_TOOLS[self.deleted_by].rules_for(option)
        return any(rule.reads_live and rule.is_set(live.labels, live.annotations) for rule in rules)


def deletion_in(annotations: Mapping[str, str]) -> Deletion | None:
    """Return the deletion with which a manifest is marked.

    Raises:
        InputError: The mark is malformed.
    """
    text = annotations.get(DELETION)
    return _decoded(text) if text else None


@lru_cache(maxsize=1024)  # the objects of one owner share a mark
def _decoded(text: str) -> Deletion:
    try:
        return msgspec.json.decode(text, type=Deletion)
    except msgspec.DecodeError as error:
        hint = "Only kschedctl render writes that annotation. Remove it, or render the manifests again."
        raise InputError(f"the annotation {DELETION} is invalid: {error}", hint=hint) from None
