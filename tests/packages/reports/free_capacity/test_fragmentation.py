"""Fragmentation of free capacity, checked against precomputed numbers."""

import pytest

from kschedctl import Cluster, SimulationQuestion, simulate
from kschedctl.reports.free_capacity.fragmentation_tables import fragmentation_blocks
from kschedctl.reports.layout.document import blocks_for_medium
from kschedctl.reports.layout.output_media import FULL_MEDIA, OutputMedium
from tests.support.builders import node, pod
from tests.support.input_files import write_list

GPU = "nvidia.com/gpu"
TYPE = "node.kubernetes.io/instance-type"


def replica(name, on="", **more):
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "r"}
    return pod(name, on, owner=owner, **more)


def simulate_cluster(tmp_path, *data, **question):
    path = tmp_path / "cluster.json"
    write_list(path, list(data))
    return simulate(Cluster.load(str(path)), SimulationQuestion(**question))


def group(report, by, name=""):
    (item,) = [g for g in report.fragmentation.groups if (g.by, g.name) == (by, name)]
    return item


def test_allocated_and_stranded_capacity_is_grouped_by_zone_pool_and_size(tmp_path):
    report = simulate_cluster(
        tmp_path,
        node("n1", "a", cpu="4", memory="8Gi", labels={TYPE: "small"}),
        node("n2", "b", cpu="8", memory="16Gi", labels={TYPE: "large"}),
        replica("full", "n1", cpu="4", memory="2Gi"),
        replica("half", "n2", cpu="4", memory="2Gi"),
        replica("comes", cpu="2", memory="1Gi"),
    )

    whole = group(report, "cluster")
    assert (whole.nodes, whole.allocatable["cpu"], whole.before["cpu"], whole.after["cpu"]) == (
        2,
        12000,
        8000,
        10000,
    )
    assert whole.stranded == whole.stranded_before == {"memory": 6 * 2**30, "pods": 109}
    assert group(report, "zone", "a").stranded["memory"] == 6 * 2**30
    assert group(report, "zone", "b").stranded == {}
    assert group(report, "pool", "large").after["cpu"] == 6000
    assert group(report, "shape", "8000m cpu, 16Gi memory").after["cpu"] == 6000


def test_counts_how_many_more_pods_of_each_size_fit(tmp_path):
    daemon = {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "d"}
    report = simulate_cluster(
        tmp_path,
        node("n1", cpu="4", memory="8Gi"),
        node("n2", cpu="4", memory="8Gi"),
        pod("daemon", "n1", cpu="500m", owner=daemon),
        replica("a", "n1", cpu="1500m"),
        replica("b", "n2", cpu="1500m"),
        replica("waits", cpu="5"),
    )

    waits, runs = report.fragmentation.sizes
    assert (waits.requests, waits.pending, waits.running) == ({"cpu": 5000}, 1, 0)
    # 2 and 2.5 cores are free. Each fits one 1.5-core pod, but 4.5 cores on one node would fit three.
    assert (runs.requests, runs.running, runs.pending) == ({"cpu": 1500}, 2, 0)
    assert (runs.before, runs.after, runs.nodes, runs.in_one_piece) == (2, 2, 2, 3)


def test_reports_free_gpus_that_no_pending_pod_can_use(tmp_path):
    report = simulate_cluster(
        tmp_path,
        node("g1", cpu="4", more={GPU: "4"}),
        node("g2", cpu="4", more={GPU: "2"}),
        node("plain", cpu="4"),
        replica("eats", "g1", cpu="3500m"),
        replica("some", "g2", cpu="1", more={GPU: "1"}),
        replica("trains", cpu="1", more={GPU: "2"}),
    )

    assert report.fragmentation.useless == {GPU: 5}
    (facts,) = blocks_for_medium(fragmentation_blocks(report.fragmentation), OutputMedium.TABLE)
    assert facts.facts[0].texts == [f"5 {GPU} are free on nodes where no pending pod that requests it fits"]


def test_gpus_are_not_stranded_if_a_pending_pod_has_enough_resources(tmp_path):
    report = simulate_cluster(
        tmp_path,
        node("g1", cpu="4", more={GPU: "4"}),
        replica("far", cpu="1", more={GPU: "2"}, nodeSelector={"not": "there"}),
    )

    assert report.pending
    assert report.fragmentation.useless == {}


def test_totals_reflect_added_and_removed_nodes(tmp_path):
    from kschedctl.whatif.changes.changes import AddNode, RemoveNode

    report = simulate_cluster(
        tmp_path,
        node("n1", cpu="4"),
        node("n2", cpu="4"),
        replica("a", "n1", cpu="1"),
        changes=[RemoveNode("n2"), AddNode(2, like="n1", name="new")],
    )

    whole = group(report, "cluster")
    assert (whole.nodes, whole.allocatable_before["cpu"], whole.allocatable["cpu"]) == (3, 8000, 12000)
    (size,) = report.fragmentation.sizes
    assert (size.before, size.after) == (7, 11)


@pytest.mark.parametrize("medium", sorted(FULL_MEDIA))
def test_fragmentation_tables_appear_only_in_detailed_formats(tmp_path, medium):
    report = simulate_cluster(
        tmp_path,
        node("n1", cpu="4"),
        node("n2", cpu="8"),
        replica("full", "n1", cpu="4"),
        replica("waits", cpu="9"),
    )

    titles = [
        table.columns[0].title for table in blocks_for_medium(fragmentation_blocks(report.fragmentation), medium)
    ]
    assert titles == ["node size", "stranded", "pod size"]
    assert not list(blocks_for_medium(fragmentation_blocks(report.fragmentation), OutputMedium.TABLE))
    assert not list(fragmentation_blocks(None))
