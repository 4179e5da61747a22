"""Utilization counts only schedulable nodes."""

from collections.abc import Mapping

import pytest

from kschedctl.simulation.modes import FailMode
from kschedctl.whatif.changes.changes import Change, Cordon, DrainNodes, FailDomain
from kschedctl.whatif.changes.utilization import ResourceUsage, UnschedulableReason, Utilization
from kschedctl.whatif.scenarios.expectations import check_expectations
from kschedctl.whatif.scenarios.scenario import Expectations
from tests.support.builders import session
from tests.support.whatif import Data, node, replica, run

NOT_READY = "node.kubernetes.io/not-ready:NoExecute"
CLUSTER = [
    node("n1", "a", cpu="4"),
    node("n2", "a", cpu="4"),
    node("n3", "b", cpu="4"),
    replica("p1", "n1", cpu="1"),
    replica("p2", "n2", cpu="2"),
    replica("p3", "n3", cpu="1"),
]


def cpu(usage: Mapping[str, ResourceUsage]) -> tuple[int, int]:
    return usage["cpu"].requested, usage["cpu"].allocatable


@pytest.mark.parametrize(
    ("closed", "why"),
    [
        (node("n4", "b", cordoned=True), UnschedulableReason.CORDONED),
        (
            node("n4", "b", taints=["node.kubernetes.io/unschedulable:NoSchedule"]),
            UnschedulableReason.CORDONED,
        ),
        (node("n4", "b", taints=[NOT_READY]), UnschedulableReason.NOT_READY),
        (
            node("n4", "b", taints=["node.kubernetes.io/unreachable:NoSchedule"]),
            UnschedulableReason.NOT_READY,
        ),
        (node("n4", "b", taints=[NOT_READY], cordoned=True), UnschedulableReason.CORDONED),
        (node("n4", "b", taints=["node.kubernetes.io/unreachable:PreferNoSchedule"]), None),
        (node("n4", "b", taints=["dedicated=gpu:NoSchedule"]), None),
    ],
)
def test_cordoned_and_not_ready_nodes_are_excluded_from_totals(closed: Data, why: UnschedulableReason):
    result = Utilization.from_cluster(session(*CLUSTER, closed, replica("p4", "n4", cpu="3")).cluster)

    assert cpu(result.total()) == ((4000, 12000) if why else (7000, 16000))
    assert cpu(result.by_zone()["b"]) == ((1000, 4000) if why else (4000, 8000))
    assert result.unschedulable_nodes == ({"n4": why} if why else {})
    assert result.requested_fractions("cpu")["n4"] == 0.75


@pytest.mark.parametrize(
    ("change", "before", "after", "closed"),
    [
        (Cordon("n3"), (4000, 12000), (3000, 8000), {"n3": UnschedulableReason.CORDONED}),
        (DrainNodes("n3"), (4000, 12000), (4000, 8000), {"n3": UnschedulableReason.CORDONED}),
        (
            FailDomain("topology.kubernetes.io/zone", "b", FailMode.UNREACHABLE),
            (4000, 12000),
            (4000, 8000),
            {"n3": UnschedulableReason.NOT_READY},
        ),
        (Cordon("*"), (4000, 12000), (0, 0), dict.fromkeys(("n1", "n2", "n3"), UnschedulableReason.CORDONED)),
    ],
)
def test_utilization_after_a_change_counts_only_schedulable_nodes(
    change: Change, before: tuple[int, int], after: tuple[int, int], closed: Mapping[str, UnschedulableReason]
):
    result = run(CLUSTER, change)

    assert (cpu(result.utilization_before.total()), cpu(result.utilization_after.total())) == (before, after)
    assert result.utilization_after.unschedulable_nodes == closed


@pytest.mark.parametrize(
    ("changes", "percent", "finding"),
    [
        ((), 66, None),
        (
            (),
            67,
            "66.6% of cpu is free on schedulable nodes, expected 67% "
            "(pods request 4 of 12 cpu; lower requests by 40m, or add nodes with 122m cpu)",
        ),
        ((DrainNodes("n3"),), 50, None),
        (
            (DrainNodes("n3"),),
            51,
            "50% of cpu is free on schedulable nodes, expected 51% "
            "(pods request 4 of 8 cpu; lower requests by 80m, or add nodes with 164m cpu)",
        ),
        ((Cordon("*"),), 0, "no schedulable node has any cpu"),
    ],
)
def test_headroom_counts_only_schedulable_nodes(changes: tuple[Change, ...], percent: int, finding: str | None):
    (check,) = check_expectations(Expectations(headroom={"cpu": percent}), run(CLUSTER, *changes))

    assert [f.message for f in check.findings] == ([finding] if finding else [])


@pytest.mark.parametrize(
    ("requests", "shown"),
    [
        pytest.param(("8Ei", "1Gi"), 2**63 - 1, id="more than 64 bits"),
        pytest.param(("4Ei", "4Ei", "4Ei", "4Ei"), 2**63 - 1, id="twice as much"),
        pytest.param(("1Ei", "1Gi"), 2**60 + 2**30, id="large"),
    ],
)
@pytest.mark.parametrize("spread", [False, True], ids=["on one node", "on several nodes"])
def test_huge_totals_saturate_instead_of_overflowing(requests, shown, spread):
    nodes = [node(f"n{i}", memory="8Ei") for i in range(len(requests))]
    pods = [replica(f"p{i}", f"n{i if spread else 0}", memory=amount) for i, amount in enumerate(requests)]
    used = Utilization.from_cluster(session(*nodes, *pods).cluster)
    assert used.total()["memory"].requested == shown
    assert used.total()["memory"].allocatable == 2**63 - 1
    assert all(share >= 0 for share in used.requested_fractions("memory").values())
