"""One sync of the StatefulSet controller: upstream updateStatefulSet, as a function of the state of each ordinal.

Upstream also creates pods here. A simulation requests every missing replica beforehand, so that reports can name the
blocked ones. So a replica that does not exist stands for a creation that has failed, or that is not due yet.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from kschedctl.control_plane.workloads.stateful_set import creates_in_order, desired_ordinals
from kschedctl.control_plane.workloads.stateful_set_update import update_partition
from kschedctl.control_plane.workloads.workload import uses_on_delete_strategy
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.int_or_percent import scaled_value

_MAX_BATCH_SIZE: Final = 500


class SyncRules(NamedTuple):
    """What differs between versions. `VersionBehavior` describes the last three."""

    has_max_unavailable: bool = False
    updates_unavailable_first: bool = False
    budget_starts_at_partition: bool = False
    deletes_surplus_first: bool = False


class Replica(NamedTuple):
    """The state of a pod that exists. One that terminates or has ended is not available."""

    is_available: bool = True
    is_terminating: bool = False
    has_ended: bool = False
    is_outdated: bool = False


@dataclass
class Sync:
    """What one sync does, by ordinal.

    Attributes:
        ended: The Failed and Succeeded replicas that it deletes.
        condemned: The pods outside the desired ordinals that it deletes.
        outdated: The pods that it deletes in order to update them.
        awaited: The pod at which it stops, because that is missing, terminating or not available.
        creates_pods: Whether it gets as far as the missing replicas.
    """

    ended: list[int] = field(default_factory=list)
    condemned: list[int] = field(default_factory=list)
    outdated: list[int] = field(default_factory=list)
    awaited: int | None = None
    creates_pods: bool = True


def update_stateful_set(stateful_set: StatefulSet, pods: Mapping[int, Replica], rules: SyncRules) -> Sync:
    """Return what the controller does next with the existing `pods`, which are keyed by ordinal."""
    sync = Sync()
    strategy = stateful_set.spec.update_strategy
    recreates = strategy is not None and strategy.type == "Recreate"
    if recreates and _recreate_delete_and_wait(pods, sync):
        return sync
    phases = [_process_replicas, _process_condemned]
    if rules.deletes_surplus_first and not creates_in_order(stateful_set):
        phases.reverse()
    should_exit = any(phase(stateful_set, pods, sync) for phase in phases)
    if should_exit or recreates or uses_on_delete_strategy(stateful_set):
        return sync
    if rules.has_max_unavailable:
        _update_after_invariant_established(stateful_set, pods, rules, sync)
    else:
        _update_highest_replica(stateful_set, pods, sync)
    return sync


def _recreate_delete_and_wait(pods: Mapping[int, Replica], sync: Sync) -> bool:
    """Delete all pods of earlier revisions, and return whether any is left."""
    outdated = sorted(ordinal for ordinal, pod in pods.items() if pod.is_outdated)
    sync.outdated = [ordinal for ordinal in outdated if not pods[ordinal].is_terminating]
    sync.awaited = min(outdated, default=None)
    sync.creates_pods = not outdated
    return bool(outdated)


def _process_replicas(stateful_set: StatefulSet, pods: Mapping[int, Replica], sync: Sync) -> bool:
    """Follow upstream processReplica for each desired ordinal, and return whether the sync ends.

    OrderedReady stops at the first replica that is not available. Parallel stops only after a failed creation.
    """
    is_monotonic = creates_in_order(stateful_set)
    for batch in _slow_start_batches(desired_ordinals(stateful_set)):
        for ordinal in batch:
            pod = pods.get(ordinal)
            if pod is not None and pod.has_ended and not pod.is_terminating:
                sync.ended.append(ordinal)
            if is_monotonic and not (pod and pod.is_available):
                sync.awaited = ordinal
                return True
        sync.awaited = next((ordinal for ordinal in batch if ordinal not in pods), None)
        if sync.awaited is not None:
            return True
    return False


def _slow_start_batches(ordinals: range) -> Iterator[range]:
    size = 1
    while ordinals:
        yield ordinals[:size]
        ordinals = ordinals[size:]
        size = min(2 * size, _MAX_BATCH_SIZE)


def _process_condemned(stateful_set: StatefulSet, pods: Mapping[int, Replica], sync: Sync) -> bool:
    """Follow upstream processCondemned, highest ordinal first, and return whether the sync ends."""
    desired = desired_ordinals(stateful_set)
    condemned = sorted((ordinal for ordinal in pods if ordinal not in desired), reverse=True)
    if not creates_in_order(stateful_set):
        sync.condemned = [ordinal for ordinal in condemned if not pods[ordinal].is_terminating]
        return False
    if not condemned:
        return False
    highest = condemned[0]
    if pods[highest].is_terminating:
        sync.awaited = highest
        return True
    # A pod that is not available is deleted only if no lower one is unavailable too.
    unavailable = (ordinal for ordinal in reversed(condemned) if not pods[ordinal].is_available)
    if pods[highest].is_available or (first_unavailable := next(unavailable)) == highest:
        sync.condemned = [highest]
    else:
        sync.awaited = first_unavailable
    return True


def _update_targets(stateful_set: StatefulSet) -> range:
    """Return the ordinals from the highest down to the partition."""
    return desired_ordinals(stateful_set)[update_partition(stateful_set) :][::-1]


def _needs_deleting(pod: Replica) -> bool:
    return pod.is_outdated and not (pod.is_terminating or pod.has_ended)


def _update_highest_replica(stateful_set: StatefulSet, pods: Mapping[int, Replica], sync: Sync) -> None:
    for ordinal in _update_targets(stateful_set):
        if _needs_deleting(pods[ordinal]):
            sync.outdated = [ordinal]
            return
        if not pods[ordinal].is_available:
            sync.awaited = ordinal
            return


def _update_after_invariant_established(
    stateful_set: StatefulSet, pods: Mapping[int, Replica], rules: SyncRules, sync: Sync
) -> None:
    """Follow upstream updateStatefulSetAfterInvariantEstablished, which applies `maxUnavailable`."""
    targets = _update_targets(stateful_set)
    counted = targets if rules.budget_starts_at_partition else desired_ordinals(stateful_set)
    strategy = stateful_set.spec.update_strategy
    limit = (strategy and strategy.rolling_update and strategy.rolling_update.max_unavailable) or 1
    max_unavailable = max(scaled_value(limit, len(counted), round_up=False), 1)
    unavailable = [ordinal for ordinal in counted if not pods[ordinal].is_available]
    budget = max(max_unavailable - len(unavailable), 0)
    outdated = [ordinal for ordinal in targets if _needs_deleting(pods[ordinal])]
    if rules.updates_unavailable_first and not creates_in_order(stateful_set):
        sync.outdated = [ordinal for ordinal in outdated if not pods[ordinal].is_available]
        outdated = [ordinal for ordinal in outdated if pods[ordinal].is_available]
    sync.outdated += outdated[:budget]
    sync.awaited = None if budget else min(unavailable)
