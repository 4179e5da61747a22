"""The number of sets that must fit, and the nodes that it needs."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence

from kschedctl.control_plane.workloads import workload_key
from kschedctl.control_plane.workloads.replica_bounds import Autoscaler, scale_target_key
from kschedctl.objects.kind_names import find_kind
from kschedctl.observer import Observer
from kschedctl.operations.capacity.question import CapacityQuestion
from kschedctl.reports.capacity.build import target_report
from kschedctl.reports.capacity.model import AutoscalerReach, Target
from kschedctl.simulation.controllers.horizontal_autoscaler import replica_bounds_by_workload
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.capacity.fill_cluster import CapacityCounter, FillRequest, in_rotation
from kschedctl.whatif.capacity.fill_cluster import CapacityResult as Filled
from kschedctl.whatif.changes.changes import AddNode
from kschedctl.whatif.changes.replicas import ReplicaSource


def required_sets(
    question: CapacityQuestion, sources: Sequence[ReplicaSource], reaches: Sequence[AutoscalerReach]
) -> int | None:
    """Return the number of sets that must fit. If an autoscaler is named, the default is what its maximum needs."""
    if question.target is None and len(sources) == 1 and reaches and any(map(_is_autoscaler, question.references)):
        missing_pods = reaches[0].maximum - reaches[0].running
        return max(math.ceil(missing_pods / sources[0].pods_per_set), 0)
    return question.target


def _is_autoscaler(reference: str) -> bool:
    kind = find_kind(reference.split("/")[-2]) if "/" in reference else None
    return kind is not None and issubclass(kind.type, Autoscaler)


def autoscaler_reaches(replica_sources: Sequence[ReplicaSource], filled: Filled) -> Iterator[AutoscalerReach]:
    """Compare the count of each autoscaled workload with its maximum."""
    if (api_state := filled.api_state) is None:
        return
    bounds_by_workload = replica_bounds_by_workload(api_state)
    for source in replica_sources:
        if bounds := bounds_by_workload.get(workload_key(source.source)) or bounds_by_workload.get(source.key):
            pods = api_state.descendant_pods(scale_target_key(bounds.source))
            running_pod_count = sum(bool(pod.spec.node_name) and not pod.is_terminating for pod in pods)
            yield AutoscalerReach(
                workload=str(source.key),
                autoscaler=str(workload_key(bounds.source)),
                running=running_pod_count,
                reachable=running_pod_count + filled.fill_result.sets * source.pods_per_set,
                maximum=bounds.maximum,
                default_maximum=bounds.has_default_maximum,
            )


def reach_target(
    counter: CapacityCounter,
    request: FillRequest,
    filled: Filled,
    target_sets: int,
    shapes: Sequence[tuple[str, AddNode]],
    observer: Observer,
) -> tuple[Target, list[AddNode]]:
    """Compare the count with the target, and return the nodes that close the gap."""
    node_types = [node_type for _, node_type in shapes]
    current_sets = filled.fill_result.sets
    missing_nodes = None
    additions = list[AddNode]()
    if current_sets >= target_sets:
        for node_type in node_types:  # report an unknown node name even if no node is needed
            node_type.apply(ApiState(filled.session.objects))
    elif node_types:
        missing_nodes = counter.find_missing_nodes(request, target_sets, node_types, current_sets, observer)
        additions = in_rotation(node_types, missing_nodes.nodes or 0)
    return target_report(target_sets, current_sets, [name for name, _ in shapes], missing_nodes), additions
