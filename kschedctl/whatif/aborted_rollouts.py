"""Find the rollouts that their controller gave up at the progress deadline. Their pending pods are gone by then."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.apps import ReplicaSet
from kschedctl.objects.go.semantics import parse_int
from kschedctl.objects.times import epoch_seconds
from kschedctl.products.rollout_controllers import ROLLOUT_CONTROLLERS, RolloutController
from kschedctl.simulation.recorded.records import Record, Records

ROLLOUT_ABORTED: Final = "rollout-aborted"


class AbortedRollout(NamedTuple):
    """A rollout whose newest ReplicaSet has had no replicas since an abort.

    Attributes:
        workload: The custom resource.
        replica_set: That ReplicaSet.
        record: The Event. If it has no message, as in a redacted snapshot, the abort may have had another reason.
        controller: The facts about its kind.
    """

    workload: WorkloadKey
    replica_set: ReplicaSet
    record: Record
    controller: RolloutController


def aborted_rollouts(records: Records) -> Iterator[AbortedRollout]:
    """Yield those whose latest abort was a timeout, or may have been."""
    for controller in ROLLOUT_CONTROLLERS:
        latest: dict[WorkloadKey, Record] = {}
        for record in records.events(controller.abort_reason):
            if record.subject.kind == controller.kind:
                latest.setdefault(record.subject, record)
        for key, record in sorted(latest.items(), key=lambda item: item[0]):
            replica_set = _newest(_replica_sets_of(records, record, controller), controller)
            if (
                replica_set is not None
                and replica_set.spec.replicas == 0
                and _is_about(record, replica_set, controller)
            ):
                yield AbortedRollout(key, replica_set, record, controller)


def _replica_sets_of(records: Records, record: Record, controller: RolloutController) -> list[ReplicaSet]:
    """Return the ReplicaSets of an Event's object, and not of a later one with the same name."""
    uid = record.event.involved_object.uid if record.event else ""
    return [
        replica_set
        for replica_set in records.store.all(ReplicaSet)
        if (owner := replica_set.metadata.controller)
        and (owner.kind, replica_set.namespace, owner.name) == record.subject
        and owner.api_version.partition("/")[0] == controller.group
        and (not (uid and owner.uid) or uid == owner.uid)
        and not replica_set.metadata.deletion_timestamp
    ]


def _newest(replica_sets: Sequence[ReplicaSet], controller: RolloutController) -> ReplicaSet | None:
    """Older snapshots lack the revisions, so that only the creation times are left."""

    def revision(replica_set: ReplicaSet) -> tuple[int, float]:
        number = parse_int(replica_set.metadata.annotations.get(controller.revision_annotation, ""), 64)
        return number or 0, epoch_seconds(replica_set.metadata.creation_timestamp) or 0

    return max(replica_sets, key=revision, default=None)


def _is_about(record: Record, replica_set: ReplicaSet, controller: RolloutController) -> bool:
    if not record.message:
        return (epoch_seconds(replica_set.metadata.creation_timestamp) or 0) <= (record.seconds or 0)
    match = re.search(controller.timeout_message, record.message)
    return match is not None and match[1] == replica_set.name
