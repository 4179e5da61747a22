"""Split a list of changes into phases. The cluster settles after each phase, but not within one.

Most lists have one phase. `--right-size vpa --grow 50% --add-node like=n1` has two, because the growth builds on the
new requests: first the rollouts finish, and then the growth and the node come together.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import islice

from kschedctl.errors import UsageError
from kschedctl.simulation.pods.tracked_pod import FreedBy
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.changes import AddNode, Assumption, Change, Transition


def in_phases(changes: Sequence[Change], cluster: Store) -> list[list[Change]]:
    """Return at least one phase. The changes keep their order, and each phase ends with all assumptions."""
    assumptions = [change for change in changes if isinstance(change, Assumption)]
    remaining = [change for change in in_order(changes) if not isinstance(change, Assumption)]
    phases: list[list[Change]] = []
    while remaining or not phases:
        length = _first_phase_length(remaining, cluster)
        phases.append([*remaining[:length], *assumptions])
        remaining = remaining[length:]
    return phases


def in_order(changes: Iterable[Change]) -> list[Change]:
    """Move the nodes that are added `first` to the front."""
    return sorted(changes, key=lambda change: not (isinstance(change, AddNode) and change.first))


def with_new_nodes(changes: Sequence[Change], additions: Iterable[Change]) -> list[Change]:
    """Add the nodes of a plan at the end of the first phase, so that every phase can use them."""
    length = _first_phase_length(changes, Store(()))
    return [*changes[:length], *additions, *changes[length:]]


def apply_phase(api_state: ApiState, changes: Sequence[Change]) -> None:
    """Apply the changes of one phase.

    Raises:
        UsageError: The target of a change was not found.
    """
    for change in changes:
        if isinstance(change, Assumption):
            change.lift(api_state)
    for change in changes:
        stopped_count = len(api_state.stopped_pods)
        try:
            change.apply(api_state)
        except UsageError as error:
            error.place = error.place or change.place
            raise
        if getattr(change, "is_requested", True):  # a program's own change gives no reason for what it deletes
            for key in islice(api_state.stopped_pods, stopped_count, None):
                api_state.freed_by.setdefault(key, FreedBy.CHANGE)


def transition_of(change: Change) -> Transition | None:
    """Return what a change starts. A custom change only needs the method `apply`, and then starts nothing."""
    return getattr(change, "transition", None)


def _first_phase_length(changes: Sequence[Change], cluster: Store) -> int:
    under_way: set[Transition] = set()
    for index, change in enumerate(changes):
        if isinstance(change, Change) and any(change.waits_for(transition, cluster) for transition in under_way):
            return index
        if (started := transition_of(change)) is not None:
            under_way.add(started)
    return len(changes)
