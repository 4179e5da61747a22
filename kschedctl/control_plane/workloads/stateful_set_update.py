"""A StatefulSet's `spec.updateStrategy`, which selects the replicas to update."""

from __future__ import annotations

from collections.abc import Collection

from kschedctl.control_plane.workloads.limits import split_pod_count
from kschedctl.control_plane.workloads.stateful_set import creates_in_order, desired_ordinals, expand_stateful_set
from kschedctl.control_plane.workloads.workload import Expansion, uses_on_delete_strategy
from kschedctl.objects.apps import StatefulSet


def keeps_pending_pods(stateful_set: StatefulSet) -> bool:
    """Return whether a pending pod outlives a change of the template. OrderedReady waits until all pods are ready."""
    return creates_in_order(stateful_set) or uses_on_delete_strategy(stateful_set)


def update_partition(stateful_set: StatefulSet) -> int:
    """Return how many of the lowest replicas a rolling update leaves at the old revision (0 for OnDelete)."""
    strategy = stateful_set.spec.update_strategy
    if strategy is None or strategy.rolling_update is None or uses_on_delete_strategy(stateful_set):
        return 0
    return strategy.rolling_update.partition or 0


def is_deleted_by_update(stateful_set: StatefulSet, ordinal: int) -> bool:
    """Return whether an update deletes this replica, either to replace it or to scale down."""
    ordinals = desired_ordinals(stateful_set)
    if ordinal not in ordinals:
        return True
    return not uses_on_delete_strategy(stateful_set) and ordinal >= ordinals.start + update_partition(stateful_set)


def replicas_created_by_update(
    stateful_set: StatefulSet, previous_stateful_set: StatefulSet, existing_ordinals: Collection[int]
) -> Expansion:
    """Return the replicas that an update creates, in ordinal order, and their PVCs.

    Missing replicas below the partition use the old template. OnDelete replaces no replica, but creates
    missing ones from the new template.

    Args:
        stateful_set: The updated StatefulSet.
        previous_stateful_set: The StatefulSet before the update.
        existing_ordinals: The ordinals of the existing replicas.

    Raises:
        UsageError: Too many pods would be generated.
    """
    ordinals = desired_ordinals(stateful_set)
    split_pod_count(ordinals.stop - ordinals.start, None, stateful_set)
    partition = ordinals.start + update_partition(stateful_set)
    old_ordinals = [i for i in ordinals if i < partition and i not in existing_ordinals]
    new_ordinals = [
        i for i in ordinals if is_deleted_by_update(stateful_set, i) or (i >= partition and i not in existing_ordinals)
    ]
    old_expansion = expand_stateful_set(previous_stateful_set, old_ordinals)
    new_expansion = expand_stateful_set(stateful_set, new_ordinals)
    return Expansion((*old_expansion.pods, *new_expansion.pods), (*old_expansion.others, *new_expansion.others))
