"""Read from the refusals of quotas and LimitRanges how large a workload's pods are after admission."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import chain
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.quota import recorded_shortages, resource_entry
from kschedctl.control_plane.autoscaling.settings import LoadedCluster
from kschedctl.control_plane.scheduler.cache.mutation.refused_sizes import RefusedPod
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.workload import key_of, pod_template
from kschedctl.objects.apps import Deployment, ReplicaSet
from kschedctl.objects.events import CoreEvent
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.object_list import objects_of
from kschedctl.objects.pod import Pod
from kschedctl.objects.quantity import Quantity, is_quantity, parse_quantity

_POD_MAXIMUM: Final = re.compile(r"maximum (\S+) usage per Pod is \S+, but (limit|request) is ([\d.]+[A-Za-z]*)")


class RecordedRefusals(Struct, frozen=True):
    """The refusals of a cluster before any change. They are read when the first pod is created."""

    loaded: LoadedCluster

    def refused_pod(self, owners: Sequence[WorkloadKey]) -> RefusedPod | None:
        """See `Refusals.refused_pod`. A refusal that has ended still shows the size."""
        by_workload = self.loaded.cached(_refused_pods, lambda: _refused_pods(self.loaded))
        return next((by_workload[key] for key in owners if key in by_workload), None)


def _has_refusals(objects: Sequence[TopLevel]) -> bool:
    controllers: list[Deployment | ReplicaSet] = [*objects_of(objects, Deployment), *objects_of(objects, ReplicaSet)]
    of_conditions = (condition.reason for controller in controllers for condition in controller.status.conditions)
    of_events = (event.reason for event in objects_of(objects, CoreEvent))
    return "FailedCreate" in chain(of_events, of_conditions)


def _refused_pods(loaded: LoadedCluster) -> dict[WorkloadKey, RefusedPod]:
    """Return the latest refused pod of each workload. Those of ReplicaSets and Jobs are listed under their owners."""
    if not _has_refusals(loaded.objects):
        return {}
    from kschedctl.simulation.recorded.records import created_after, loaded_records  # few clusters need it here

    records = loaded_records(loaded)
    refused = {}
    refusals = [(each, record) for each in records.workloads if (record := records.last_refusal(each))]
    for controller, record in sorted(refusals, key=lambda pair: pair[1].seconds or 0):
        if isinstance(controller, Deployment) and records.store.replica_sets_of(controller):
            continue  # it repeats the record of a ReplicaSet, which may have another template
        key = key_of(records.owner(controller) or controller)
        totals = dict(_totals(record.as_written.message))
        if totals and not created_after(records.store.descendant_pods(key), record.seconds):
            template = pod_template(controller)
            metadata = replace(template.metadata, namespace=controller.namespace)
            refused[key] = RefusedPod(Pod(metadata=metadata, spec=template.spec), totals)
    return refused


def _totals(message: str) -> Iterator[tuple[str, Quantity]]:
    for shortage in recorded_shortages(message):
        if entry := resource_entry(shortage.name):
            yield entry, shortage.requested
    for resource, side, amount in _POD_MAXIMUM.findall(message):
        if is_quantity(amount) and (entry := resource_entry(f"{side}s.{resource}")):
            yield entry, parse_quantity(amount)
