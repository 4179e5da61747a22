"""Whether the cluster has enough free capacity, and which pods use it."""

from __future__ import annotations

import pytest

from kschedctl.reports.explain.closest_node import nearest_nodes
from kschedctl.reports.explain.node_reports import node_reports
from kschedctl.reports.explain.resource_consumers import resource_consumers
from kschedctl.reports.explain.resource_shortage import resource_shortages, shortage_texts
from tests.support.builders import decide, node, pod, session


def _shortage(objects, candidate):
    decision = decide(session(objects, every_failure=True), candidate)
    rejected = [item for item in node_reports(decision) if not item.feasible]
    return decision, rejected, resource_shortages(decision, rejected)


@pytest.mark.parametrize(
    ("objects", "candidate", "verdict", "text"),
    [
        pytest.param(
            [node("n1", cpu="2"), node("n2", cpu="4")],
            pod("new", cpu="8"),
            "LargerThanAnyNode",
            "The pod requests 8 cpu, but the largest node has 4 allocatable",
            id="larger than any node",
        ),
        pytest.param(
            [node("n1", cpu="2", memory="8Gi"), node("n2", cpu="4", memory="1Gi")],
            pod("new", cpu="4", memory="4Gi"),
            "NotTogether",
            "Even when empty, no eligible node can provide 4 cpu and 4Gi memory along with the pod's other requests",
            id="on no node together",
        ),
        pytest.param(
            [node("n1", cpu="2"), node("n2", cpu="2"), pod("a", "n1", cpu="1"), pod("b", "n2", cpu="500m")],
            pod("new", cpu="2"),
            "Fragmented",
            "cpu is fragmented: the 2 nodes have 2.5 cpu free in total, but at most 1.5 cpu on one node (n2)",
            id="in pieces",
        ),
        pytest.param(
            [node("n1", cpu="2"), node("n2", cpu="2"), pod("a", "n1", cpu="2"), pod("b", "n2", cpu="1500m")],
            pod("new", cpu="2"),
            "Full",
            "cpu is exhausted: the 2 nodes have 500m cpu free in total",
            id="full",
        ),
        pytest.param(
            [node("n1", cpu="2"), node("n2", taints=["a:NoSchedule"]), pod("a", "n1", cpu="2")],
            pod("new", cpu="2"),
            "Full",
            None,
            id="nodes that something else closes do not count",
        ),
    ],
)
def test_shortage_is_classified_as_too_large_fragmented_or_full(objects, candidate, verdict, text):
    _, _, capacities = _shortage(objects, candidate)
    assert capacities[0].verdict == verdict
    assert list(shortage_texts(capacities)) == ([] if text is None else [text])


def test_pods_using_the_scarce_resource_are_listed_largest_first():
    init = [{"name": "init", "image": "x", "resources": {"requests": {"cpu": "1500m"}}}]
    objects = [
        node("n1", cpu="4"),
        pod("small", "n1", cpu="500m"),
        pod("large", "n1", cpu="1", initContainers=init),
        pod("going", "n1", cpu="1", terminating=True),
    ]
    decision, rejected, _ = _shortage(objects, pod("new", cpu="4"))
    held = resource_consumers(decision, nearest_nodes(rejected, 1))
    assert [(h.pod, h.amount, h.terminating) for h in held] == [
        ("default/large", 1500, False),
        ("default/going", 1000, True),
        ("default/small", 500, False),
    ]
    assert held[0].why == "init container init 1500m"
