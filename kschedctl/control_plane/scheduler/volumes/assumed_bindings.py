"""Volume bindings assumed for earlier pods, as in the scheduler's cache before any controller acts."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final, TypeVar

from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.change_log import ChangeLog
from kschedctl.control_plane.scheduler.volumes.claims import ClaimKey

K = TypeVar("K")
V = TypeVar("V")

_MAX_CHANGES: Final = 1024


class ClaimReference(Struct, frozen=True):
    """A PV's `claimRef`. An empty UID matches any PVC with that name."""

    key: ClaimKey
    uid: str

    def matches(self, key: ClaimKey, uid: str) -> bool:
        """Return whether the reference matches this PVC."""
        return self.key == key and self.uid in ("", uid)


class BindingPlan(Struct, frozen=True):
    """The bindings needed to place a pod on one node.

    Attributes:
        node: The node name.
        static_bindings: Pairs of PV name and the PVC to bind it to.
        claims_to_provision: The PVCs to provision on the node.
    """

    node: str
    static_bindings: tuple[tuple[str, ClaimReference], ...] = ()
    claims_to_provision: tuple[ClaimKey, ...] = ()


class AssumedBindings(Struct):
    """Assumed PV bindings, and the selected nodes of PVCs to be provisioned.

    The PV and PVC objects do not change. Controllers update them later.

    Attributes:
        claim_by_volume: The assumed PVC, by PV name.
        node_by_claim: The selected node, by PVC.
        changes: A log of the PV names that were assumed or released.
    """

    claim_by_volume: dict[str, ClaimReference] = field(default_factory=dict)
    node_by_claim: dict[ClaimKey, str] = field(default_factory=dict)
    changes: ChangeLog[str] = field(default_factory=lambda: ChangeLog(_MAX_CHANGES))

    def commit(self, binding_plan: BindingPlan) -> Callable[[], None]:
        """Apply a plan and return an undo function. Undo commits in reverse order."""
        undo_steps: list[Callable[[], object]] = []
        undo_steps += [
            _set_with_undo(self.claim_by_volume, volume, claim) for volume, claim in binding_plan.static_bindings
        ]
        undo_steps += [
            _set_with_undo(self.node_by_claim, claim, binding_plan.node) for claim in binding_plan.claims_to_provision
        ]
        self.changes.extend(volume for volume, _ in binding_plan.static_bindings)
        return partial(self._undo, binding_plan, undo_steps)

    def release(self, binding_plan: BindingPlan) -> Callable[[], None]:
        """Revert a plan, regardless of later commits, and return an undo function."""
        undo_steps = [_remove_with_undo(self.claim_by_volume, volume) for volume, _ in binding_plan.static_bindings]
        undo_steps += [_remove_with_undo(self.node_by_claim, claim) for claim in binding_plan.claims_to_provision]
        self.changes.extend(volume for volume, _ in binding_plan.static_bindings)
        return partial(self._undo, binding_plan, undo_steps)

    def _undo(self, binding_plan: BindingPlan, undo_steps: Sequence[Callable[[], object]]) -> None:
        for undo_step in reversed(undo_steps):
            undo_step()
        self.changes.extend(volume for volume, _ in binding_plan.static_bindings)


def _remove_with_undo(table: dict[K, V], key: K) -> Callable[[], object]:
    """Remove an entry, and return a function that restores it."""
    if key not in table:  # the binding has since been written to the API objects
        return lambda: None
    previous_value = table.pop(key)
    return partial(table.__setitem__, key, previous_value)


def _set_with_undo(table: dict[K, V], key: K, value: V) -> Callable[[], object]:
    """Set an entry, and return a function that restores the previous state."""
    previous_value = table.get(key)
    table[key] = value
    return partial(table.pop, key) if previous_value is None else partial(table.__setitem__, key, previous_value)
