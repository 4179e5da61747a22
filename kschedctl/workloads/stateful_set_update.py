"""A StatefulSet's `spec.updateStrategy`, which selects the replicas to update."""

from __future__ import annotations

from collections.abc import Collection

from kschedctl.objects.apps import StatefulSet
from kschedctl.workloads.limits import split_pod_count
from kschedctl.workloads.stateful_set import desired_ordinals, expand_stateful_set
from kschedctl.workloads.workload import Expansion


def uses_on_delete_strategy(owner: StatefulSet) -> bool:
    """Return whether the update strategy is OnDelete."""
    strategy = owner.spec.update_strategy
    return strategy is not None and strategy.type == "OnDelete"


def update_partition(owner: StatefulSet) -> int:
    """Return how many of the lowest replicas a rolling update leaves at the old revision (0 for OnDelete)."""
    strategy = owner.spec.update_strategy
    if strategy is None or strategy.rolling_update is None or uses_on_delete_strategy(owner):
        return 0
    return strategy.rolling_update.partition or 0


def is_deleted_by_update(owner: StatefulSet, ordinal: int) -> bool:
    """Return whether an update deletes this replica, either to replace it or to scale down."""
    ordinals = desired_ordinals(owner)
    if ordinal not in ordinals:
        return True
    return not uses_on_delete_strategy(owner) and ordinal >= ordinals.start + update_partition(owner)


def replicas_created_by_update(
    owner: StatefulSet, previous: StatefulSet, existing_ordinals: Collection[int]
) -> Expansion:
    """Return the replicas that an update creates, in ordinal order, and their PVCs.

    Missing replicas below the partition use the old template. OnDelete replaces no replica, but creates
    missing ones from the new template.

    Args:
        owner: The updated StatefulSet.
        previous: The StatefulSet before the update.
        existing_ordinals: The ordinals of the existing replicas.

    Raises:
        UsageError: Too many pods would be generated.
    """
    ordinals = desired_ordinals(owner)
    split_pod_count(ordinals.stop - ordinals.start, None, owner)
    partition = ordinals.start + update_partition(owner)
    old_ordinals = [i for i in ordinals if i < partition and i not in existing_ordinals]
    new_ordinals = [
        i
        for i in ordinals
        if is_deleted_by_update(owner, i) or (i >= partition and i not in existing_ordinals)
    ]
    from_old, from_new = expand_stateful_set(previous, old_ordinals), expand_stateful_set(owner, new_ordinals)
    return Expansion((*from_old.pods, *from_new.pods), (*from_old.others, *from_new.others))
