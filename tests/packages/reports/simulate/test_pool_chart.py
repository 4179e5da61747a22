"""The before-and-after chart of node pools."""

from kschedctl.reports.layout.charts import ShareChange
from kschedctl.reports.simulate.model import Load, LoadChange, ResourceLoad
from kschedctl.reports.simulate.pool_chart import pool_charts, pool_loads


def change(before, after):
    loads = [side and Load(requested=side[0], allocatable=side[1]) for side in (before, after)]
    return LoadChange(before=loads[0], after=loads[1])


def chart_of(total, pools):
    load = ResourceLoad(resource="cpu", before=total.before, after=total.after, fullest=[], zones={}, pools=pools)
    (chart,) = pool_charts(pool_loads([load]))
    return chart


def test_pools_that_change_most_come_first_and_unlabeled_nodes_are_counted():
    pools = {"idle": change((0, 1000), (0, 1000)), "gone": change((500, 1000), None)}
    assert chart_of(change((500, 4000), (500, 3000)), pools).pools == [
        ("gone", [ShareChange(0.5, None, "500m → 0 free")]),
        ("(no pool label)", [ShareChange(0, 0.25, "2 → 1.5 free")]),
        ("idle", [ShareChange(0, 0, "1 free")]),
    ]


def test_cluster_without_pools_is_one_row():
    assert [name for name, _ in chart_of(change((0, 1000), (500, 1000)), {}).pools] == ["all nodes"]


def test_chart_fits_the_first_screen_however_many_pools_there_are():
    pools = {f"p{i}": change((0, 100), (i, 100)) for i in range(20)}
    chart = chart_of(change((0, 2000), (190, 2000)), pools)
    assert [name for name, _ in chart.pools] == [f"p{i}" for i in range(19, 11, -1)]
    assert "12 pools" in chart.note


def test_third_column_is_a_device_that_changes_or_a_resource_that_is_nearly_full():
    loads = {"cpu": {"a": change((0, 1), (0, 1))}, "pods": {"a": change((1, 110), (2, 110))}}
    for others, resources in (
        ({}, ["cpu"]),
        ({"pods": {"a": change((1, 110), (109, 110))}}, ["cpu", "pods"]),
        ({"example.com/gpu": {"a": change((0, 8), (1, 8))}}, ["cpu", "example.com/gpu"]),
    ):
        assert pool_charts(loads | others)[0].resources == resources
