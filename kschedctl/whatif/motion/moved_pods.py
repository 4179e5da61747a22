"""Find the capacity that operations under way hold only until they finish."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.pod_requests import pod_requests
from kschedctl.simulation.pods.lingering_pods import stand_in_for
from kschedctl.simulation.store import Store


def stand_ins_for_moved_pods(before: Sequence[TopLevel], after: Sequence[TopLevel]) -> Iterator[Pod]:
    """Yield one for each pod that leaves a usable node, unless its workload has as large a pod there instead."""
    earlier, later = Store(before), Store(after)
    nodes = [node.name for node in later.nodes if not (node.spec.unschedulable or node.is_down)]
    later_pods = _pods_by_place(later, nodes)
    for place, pods in _pods_by_place(earlier, nodes).items():
        others = later_pods.get(place, [])
        for pod in pods:
            if (replacement := next((other for other in others if _covers(other, pod)), None)) is None:
                yield stand_in_for(pod)
            else:
                others.remove(replacement)


def _pods_by_place(store: Store, nodes: Sequence[str]) -> dict[tuple[WorkloadKey, str], list[Pod]]:
    return group_pairs(((store.workload_of(pod), pod.spec.node_name), pod) for pod in store.pods_on(nodes))


def _covers(pod: Pod, other: Pod) -> bool:
    if pod.spec is other.spec:
        return True
    requests = pod_requests(pod.spec)
    return all(name in requests and requests[name] >= amount for name, amount in pod_requests(other.spec).items())
