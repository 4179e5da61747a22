"""The order in which pods are deleted when a workload has too many."""

from typing import Any

import pytest

from kschedctl.control_plane.workloads.deletion_order import job_deletion_order, replica_deletion_order
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.objects.pod import Pod
from tests.support.builders import Data, made, pod

NOT_READY = {"conditions": [{"type": "Ready", "status": "False"}]}
READY = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}


def make_pod(name: str, on: str = "n1", cost: str = "", created: str = "", **status: Any) -> Pod:
    data: Data = pod(name, on)
    data["metadata"]["annotations"] = {"controller.kubernetes.io/pod-deletion-cost": cost} if cost else {}
    data["metadata"]["creationTimestamp"] = created or None
    data["status"] |= status
    result = made(data)
    assert isinstance(result, Pod)
    return result


@pytest.mark.parametrize(
    ("first", "then"),
    [
        pytest.param(make_pod("z", on=""), make_pod("a", on="n1", **NOT_READY), id="on no node"),
        pytest.param(make_pod("z", phase="Pending"), make_pod("a", phase="Unknown"), id="pending before unknown"),
        pytest.param(make_pod("z", phase="Unknown"), make_pod("a", **NOT_READY), id="unknown before running"),
        pytest.param(make_pod("z", **NOT_READY), make_pod("a", cost="-5", **READY), id="not ready before cheap"),
        pytest.param(make_pod("z", cost="-5"), make_pod("a"), id="the cheapest"),
        pytest.param(
            make_pod("z", created="2024-01-02T00:00:00Z"),
            make_pod("a", created="2024-01-01T00:00:00Z"),
            id="the youngest",
        ),
        pytest.param(make_pod("a"), make_pod("b"), id="by name at last"),
    ],
)
def test_replica_set_deletes_unscheduled_unready_and_cheap_pods_first(first, then):
    assert replica_deletion_order([first, then]) == [first, then]
    assert replica_deletion_order([then, first]) == [first, then]


def test_pods_on_the_node_with_most_replicas_are_deleted_first():
    pods = [
        make_pod("a", "n1"),
        make_pod("b", "n2"),
        make_pod("c", "n2"),
        make_pod("d", "n1", cost="9"),
        make_pod("e", "n1", cost="9"),
    ]

    assert [p.name for p in replica_deletion_order(pods)] == ["a", "b", "c", "d", "e"]


def test_job_deletion_order_ignores_deletion_cost_and_colocation():
    pods = [
        make_pod("a", "n1"),
        make_pod("b", "n2", cost="-9"),
        make_pod("c", "n2"),
        make_pod("d", "n1", **NOT_READY),
    ]

    assert [p.name for p in job_deletion_order(pods)] == ["d", "a", "b", "c"]


@pytest.mark.parametrize(
    ("status", "ready"),
    [
        ({}, True),
        ({"phase": "Running"}, True),
        (READY, True),
        ({"phase": "Running", **NOT_READY}, False),
        ({"phase": "Running", "conditions": [{"type": "Ready", "status": "Unknown"}]}, False),
        ({"phase": "Pending"}, False),
        ({"phase": "Unknown"}, False),
    ],
)
def test_pod_is_ready_unless_its_phase_or_condition_says_otherwise(status, ready):
    assert is_ready(make_pod("a", **status)) is ready
