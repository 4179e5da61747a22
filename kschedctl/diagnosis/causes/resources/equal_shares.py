"""Find the largest requests with which several replicas fit on the existing nodes.

Suppose that two nodes have 3500m and 3 cpu free. One replica can request 3500m, and two can request 3 cpu each. A
third must share the first node, which leaves 1750m for each. Placement rules are ignored, so a trial must follow.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from heapq import heapify, heappop, heappush

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.diagnosis.causes.steps.context import FixContext


def equal_shares(
    context: FixContext, node_rows: Ints, short_resources: Sequence[str], pod_count: int
) -> Mapping[str, int] | None:
    """Return how much of the `short_resources` each of `pod_count` replicas can get on the nodes at `node_rows`.

    Return None if the nodes cannot hold that many pods, however little of those resources they request.
    """
    requests = context.requests
    free, pod_slots = _free_without_replicas(context)

    def share_of_request(row: int, pods_on_node: int) -> float:
        """Return the smallest fraction of its short requests that a pod gets, or 0 if it lacks anything else."""
        fractions = {name: int(free[name][row]) / (pods_on_node * amount) for name, amount in requests.items()}
        lacks_other_resource = any(fractions[name] < 1 for name in requests if name not in short_resources)
        if lacks_other_resource or pods_on_node > pod_slots[row]:
            return 0
        return min(fractions[name] for name in short_resources)

    # Each pod in turn goes to the node where it gets the largest share. The heap yields its smallest entry first.
    next_places = [(-share_of_request(row, 1), row) for row in node_rows.tolist()]
    heapify(next_places)
    pods_by_row = Counter[int]()
    for _ in range(pod_count):
        negative_share, row = heappop(next_places)
        if negative_share >= 0:
            return None
        pods_by_row[row] += 1
        heappush(next_places, (-share_of_request(row, pods_by_row[row] + 1), row))
    return {name: min(int(free[name][row]) // count for row, count in pods_by_row.items()) for name in short_resources}


def _free_without_replicas(context: FixContext) -> tuple[dict[str, Ints], Ints]:
    """Return each node's free resources and pod slots without the pod's siblings, which get the new requests too."""
    cluster = context.cluster
    pod = context.record.pod
    free = {name: context.free(name).copy() for name in context.requests}
    pod_slots = cluster.nodes.allowed_pods - context.rows.pod_count
    if pod.metadata.controller is None:
        return free, pod_slots
    for pod_id in (cluster.pods.node >= 0).nonzero()[0].tolist():
        record = cluster.pods.records[pod_id]
        if record.namespace == pod.namespace and record.pod.metadata.controller == pod.metadata.controller:
            row = cluster.pods.node[pod_id]
            pod_slots[row] += 1
            for name in free:
                free[name][row] += record.pod_class.requests.get(name, 0)
    return free, pod_slots
