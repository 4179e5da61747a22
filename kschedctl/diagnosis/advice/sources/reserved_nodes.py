"""Reserve new nodes for a few pods, if other pods would fill ordinary new nodes first.

Suppose that a drain displaces many small pods and one large one. The scheduler spreads the small pods over all empty
nodes, so it may take 6 new nodes until one has enough left for the large pod. A single node with a PreferNoSchedule
taint does as well: the small pods avoid it, and the large pod, which fits nowhere else, needs no toleration.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from kschedctl.diagnosis.advice.question import Failures
from kschedctl.diagnosis.causes.pools.new_node_fixes import add_nodes_text
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.step import ChangeStep
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.well_known import ZONE
from kschedctl.simulation.pods.tracked_pod import pod_count
from kschedctl.whatif.changes.changes import AddNode, Change, TaintNodes

_DEDICATED_KEY = "dedicated"
_MAX_NODES_PER_POD = 2
_MAX_LABEL_VALUE_LENGTH = 63


def reserved_node_step(changes: Sequence[Change], failures: Failures) -> ChangeStep | None:
    """Return an untested step that adds one tainted node for each unscheduled pod.

    Return None unless the pods belong to one workload, and the `changes` only add nodes, more than two for each pod.
    """
    additions = [change for change in changes if isinstance(change, AddNode)]
    workloads = {pod.workload for pod in failures.pods}
    if len(workloads) != 1 or len(additions) < len(changes):
        return None
    node_count = pod_count(failures.pods)
    if sum(addition.count for addition in additions) <= _MAX_NODES_PER_POD * node_count:
        return None
    workload_name = workloads.pop().name
    copied_node = failures.definitions.cluster.find(Node, additions[0].like)
    if copied_node is None or not _can_label_with(workload_name, copied_node, failures):
        return None

    copies = [addition for addition in additions if addition.like == copied_node.name]
    labeled_additions = [
        replace(addition, labels={**addition.labels, _DEDICATED_KEY: workload_name})
        for addition in _spread_over_zones(copies, node_count)
    ]
    # With NoSchedule, the nodes would lack the DaemonSets that do not tolerate the taint.
    taint = Taint(key=_DEDICATED_KEY, value=workload_name, effect="PreferNoSchedule")
    return ChangeStep(
        FixKind.NEW_NODE,
        f"{add_nodes_text(copied_node, node_count)}{_zones_text(labeled_additions)}, with label and taint {taint}",
        changes=(*labeled_additions, TaintNodes(f"{_DEDICATED_KEY}={workload_name}", taint)),
        consequence="That adds cost. Without the taint, other pods take the new nodes first.",
    )


def _spread_over_zones(additions: list[AddNode], node_count: int) -> list[AddNode]:
    """Return additions of `node_count` nodes in total, spread evenly over the zones of the given `additions`."""
    addition_by_zone = {addition.labels.get(ZONE): addition for addition in additions}
    count_per_zone, remainder = divmod(node_count, len(addition_by_zone))
    resized_additions = []
    for index, addition in enumerate(addition_by_zone.values()):
        count = count_per_zone + 1 if index < remainder else count_per_zone
        if count:
            resized_additions.append(replace(addition, count=count))
    return resized_additions


def _zones_text(additions: list[AddNode]) -> str:
    """Return a suffix such as ` (2 in zone-a, 1 in zone-b)`, or an empty string for nodes without zones."""
    phrases = [f"{addition.count} in {addition.labels[ZONE]}" for addition in additions if addition.labels.get(ZONE)]
    return f" ({', '.join(phrases)})" if phrases else ""


def _can_label_with(value: str, copied_node: Node, failures: Failures) -> bool:
    """Return whether `dedicated=VALUE` is short enough, overwrites no label, and selects only the new nodes."""
    if len(value) > _MAX_LABEL_VALUE_LENGTH or _DEDICATED_KEY in copied_node.metadata.labels:
        return False
    return all(node.metadata.labels.get(_DEDICATED_KEY) != value for node in failures.definitions.cluster.nodes)
