"""How allocation grows as pods arrive."""

import pytest

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.reports.simulate.allocation import (
    AllocationSample,
    allocation_charts,
    allocation_samples,
    allocation_table,
)
from kschedctl.simulation.pods.tracked_pod import PodOrigin, TrackedPod
from kschedctl.whatif.changes.utilization import Utilization
from tests.support.builders import node, pod, session


def arrived(count, placed):
    """Build `count` 1-CPU tasks for a 40-CPU node with 2 CPUs in use. The first `placed` are scheduled."""
    objects = [
        node("a", cpu="40"),
        pod("old", "a", cpu="2"),
        *(pod(f"p{at}", cpu="1") for at in range(count)),
    ]
    asked = session(*objects)
    tasks = []
    for at in range(count):
        record = asked.find("default", f"p{at}")
        if at < placed:
            asked.cluster.assume(record.id, asked.cluster.nodes.row_of["a"])
        tasks.append(
            TrackedPod(record.pod.source, record, WorkloadKey("Pod", "default", f"p{at}"), PodOrigin.PENDING,
                 node="a" if at < placed else None)
        )  # fmt: skip
    return tasks, Utilization.from_cluster(asked.cluster)


def test_allocation_curve_ends_at_final_utilization():
    tasks, after = arrived(30, 20)
    samples = allocation_samples(tasks, after)
    assert [sample.pods for sample in samples] == list(range(31))
    assert (samples[0].asked["cpu"], samples[0].allocated["cpu"]) == (2000, 2000)
    assert (samples[20].asked["cpu"], samples[20].allocated["cpu"]) == (22000, 22000)
    assert (samples[30].asked["cpu"], samples[30].allocated["cpu"]) == (32000, 22000)
    assert samples[30].allocated["cpu"] == after.total()["cpu"].requested


def test_allocation_curve_is_downsampled_for_many_pods():
    tasks, after = arrived(450, 0)
    samples = allocation_samples(tasks, after)
    assert len(samples) == 151
    assert samples[-1].pods == 450


def test_amounts_saturate_at_int64_max():
    tasks, after = arrived(30, 0)
    for task in tasks:
        task.record.pod_class.requests["cpu"] = 2**62
    samples = allocation_samples(tasks, after)
    assert samples[-1].asked["cpu"] == 2**63 - 1


def test_no_allocation_curve_for_fewer_than_20_pods():
    assert allocation_samples(*arrived(19, 0)) == []
    assert allocation_charts([], {"cpu": 1}) == []


@pytest.mark.parametrize(
    ("room", "titles"),
    [
        pytest.param({"cpu": 8000, "pods": 110}, ["cpu"], id="what is asked for"),
        pytest.param({"memory": 8}, [], id="nothing of it"),
    ],
)
def test_allocation_curve_is_a_fraction_of_allocatable(room, titles):
    samples = [
        AllocationSample(0, {"cpu": 2000, "pods": 1}, {"cpu": 2000, "pods": 1}),
        AllocationSample(40, {"cpu": 10000, "pods": 9}, {"cpu": 6000, "pods": 5}),
    ]
    result = allocation_charts(samples, room)
    assert [item.title.partition(" ")[0] for item in result] == titles
    for item in result:
        assert {curve.label: curve.points for curve in item.curves} == {
            "requested": [(0, 0.25), (40, 1.25)],
            "allocated": [(0, 0.25), (40, 0.75)],
        }


def test_allocation_table_has_ten_rows():
    tasks, after = arrived(30, 20)
    table = allocation_table(allocation_samples(tasks, after), {"cpu": 40_000})

    assert [row.cells[0] for row in table.rows] == list(range(3, 31, 3))
    assert [table.rows[at].cells[1] for at in (0, -1)] == ["12.5%/12.5%", "55.0%/80.0%"]
    assert allocation_table([], {"cpu": 40_000}) is None
