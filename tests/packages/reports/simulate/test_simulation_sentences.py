import pytest

from kschedctl.reports.simulate.model import ClosedNode, NotCreatedGroup
from kschedctl.reports.simulate.sentences import excluded_nodes_text, not_created_rows

CORDONED = "cordoned"
NOT_READY = "not ready"


@pytest.mark.parametrize(
    ("closed", "told"),
    [
        ([], ""),
        ([(CORDONED, CORDONED)], "Figures exclude 1 cordoned node."),
        ([(CORDONED, CORDONED)] * 2, "Figures exclude 2 cordoned nodes."),
        ([(None, CORDONED)] * 2, '"After" excludes 2 cordoned nodes.'),
        ([(NOT_READY, None)], '"Before" excludes 1 NotReady node.'),
        (
            [(CORDONED, CORDONED), (None, NOT_READY)],
            '"Before" excludes 1 cordoned node. "After" excludes 1 cordoned node and 1 NotReady node.',
        ),
    ],
)
def test_note_lists_nodes_excluded_from_utilization(closed, told):
    nodes = [ClosedNode(name=f"n{i}", before=was, after=then) for i, (was, then) in enumerate(closed)]

    assert excluded_nodes_text(nodes) == told


@pytest.mark.parametrize(
    ("pods", "told"),
    [
        (["ns/db-2"], "ns/StatefulSet/db: db-2 is waiting for db-1"),
        (["ns/db-2", "ns/db-3"], "ns/StatefulSet/db: db-2 and db-3 are waiting for db-1"),
    ],
)
def test_uncreated_statefulset_pods_name_the_pod_they_wait_for(pods, told):
    group = NotCreatedGroup(workload="ns/StatefulSet/db", pods=pods, counted=0, waits_for="db-1")

    assert not_created_rows([group]) == [("not created", told)]
