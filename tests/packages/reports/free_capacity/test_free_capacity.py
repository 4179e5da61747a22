"""Test per-node capacity: largest pods, free amounts and stranded resources."""

import pytest

from kschedctl.objects.text.units import format_resource_amount
from kschedctl.reports.free_capacity.build import current_node_capacities, node_capacities_before_after
from kschedctl.reports.free_capacity.charted_resources import charted_resources
from kschedctl.reports.free_capacity.histogram import histogram
from kschedctl.reports.free_capacity.model import NodeRoom
from kschedctl.reports.free_capacity.node_grid import capacity_charts, capacity_grid, node_capacity_text
from kschedctl.reports.free_capacity.stranded import stranded_capacity
from kschedctl.reports.free_capacity.utilization_charts import free_capacity_summary, utilization_strips
from kschedctl.reports.layout.charts import NodeGroup
from kschedctl.whatif.changes.largest_pods import largest_pods
from kschedctl.whatif.changes.utilization import Utilization
from kschedctl.writers.report_kinds import REPORT_KINDS
from tests.support.builders import node, pod, session

ZONE = "topology.kubernetes.io/zone"
RACK = "topology.kubernetes.io/rack"


def node_capacity(name, has=4000, used=0, *, before=None, closed=None, **facts):
    """Build a node that has the same number for cpu and memory requests."""
    after = None if used is None else {"cpu": used, "memory": used, "pods": 1}
    return NodeRoom(
        name=name,
        zone=facts.pop("zone", None),
        pool=None,
        rack=None,
        closed=closed,
        allocatable={"cpu": has, "memory": facts.pop("memory", has), "pods": 110},
        before=None if before is None else {"cpu": before, "memory": before, "pods": 1},
        after=after,
        largest=facts.pop("largest", []),
    )


def test_largest_pods_are_ranked_by_dominant_resource_share():
    nodes = [node("a", cpu="4", memory="4Gi"), node("b", cpu="4", memory="64Gi"), node("c")]
    pods = [
        pod("cpu", "a", cpu="2"),
        pod("nothing", "a"),
        pod("memory", "a", memory="3Gi"),
        pod("small", "a", cpu="100m"),
        pod("least", "a", cpu="50m"),
        pod("cpu", "b", cpu="2", namespace="other"),
        pod("memory", "b", memory="3Gi"),
        pod("pending", cpu="1"),
    ]
    result = largest_pods(session(*nodes, *pods).cluster, 3)
    assert result == [
        ["default/memory", "default/cpu", "default/small"],
        ["other/cpu", "default/memory"],
        [],
    ]


def test_empty_nodes_have_no_largest_pods():
    assert largest_pods(session(node("a"), node("b")).cluster, 3) == [[], []]


def test_node_summary_has_capacity_zone_pool_and_rack():
    here = node("a", cpu="4", memory="8Gi", labels={ZONE: "z", "agentpool": "p", RACK: "r"}, cordoned=True)
    (result,) = current_node_capacities(session(here, pod("x", "a", cpu="1500m")).cluster)
    assert (result.zone, result.pool, result.rack, result.closed) == ("z", "p", "r", "cordoned")
    assert (result.allocatable["cpu"], result.after["cpu"], result.before) == (4000, 1500, None)
    assert result.share("cpu") == 0.375
    assert format_resource_amount("cpu", result.free("cpu")) == "2500m"
    assert result.largest == ["default/x"]


def test_before_and_after_usage_is_matched_by_node_name():
    was = Utilization.from_cluster(session(node("a", cpu="4"), node("b", cpu="4"), pod("x", "b", cpu="1")).cluster)
    then = session(node("b", cpu="4"), node("c", cpu="4"), pod("x", "b", cpu="2")).cluster
    result = {item.name: item for item in node_capacities_before_after(was, Utilization.from_cluster(then), then)}
    assert list(result) == ["b", "c", "a"]
    assert (result["b"].before["cpu"], result["b"].after["cpu"]) == (1000, 2000)
    assert (result["c"].before, result["c"].after["cpu"]) == (None, 0)
    assert (result["a"].before["cpu"], result["a"].after) == (0, None)


def test_unrequested_resources_are_omitted():
    nodes = [node("a", more={"example.com/gpu": "1", "example.com/nic": "1"})]
    capacities = current_node_capacities(session(*nodes, pod("x", "a", more={"example.com/gpu": "1"})).cluster)
    assert charted_resources(capacities) == ["cpu", "memory", "example.com/gpu", "pods"]


@pytest.mark.parametrize(
    ("rooms", "amount", "nodes"),
    [
        pytest.param([node_capacity("a", 4000, 1000, memory=1000)], 3000, 1, id="memory is used up"),
        pytest.param([node_capacity("a", 4000, 1000, memory=1100)], 0, 0, id="some memory is left"),
        pytest.param([node_capacity("a", 4000, 1000, memory=1000, closed="cordoned")], 0, 0, id="a closed node"),
        pytest.param([node_capacity("a", 4000, None, before=1000, memory=1000)], 0, 0, id="a node that is gone"),
        pytest.param([node_capacity("a", 4000, 4000)], 0, 0, id="full of both"),
        pytest.param(
            [node_capacity("a", 4000, 1000, memory=1000), node_capacity("b", 4000, 2000, memory=2000)],
            5000,
            2,
            id="two nodes",
        ),
    ],
)
def test_capacity_is_stranded_by_an_exhausted_resource(rooms, amount, nodes):
    assert stranded_capacity("cpu", rooms) == (amount, nodes)


@pytest.mark.parametrize(
    ("rooms", "told"),
    [
        pytest.param([node_capacity("a", 4000, 1000)], "3 free on 1 node", id="one"),
        pytest.param(
            [
                node_capacity("a", 4000, 1000),
                node_capacity("b", 4000, 2000),
                node_capacity("c", 4000, 0, closed="cordoned"),
            ],
            "5 free on 2 nodes, at most 3 on one node",
            id="pieces",
        ),
        pytest.param(
            [node_capacity("a", 4000, 1000, memory=1000)],
            "3 free on 1 node; 3 stranded on 1 node by another exhausted resource",
            id="stranded",
        ),
        pytest.param([node_capacity("a", 4000, 4000), node_capacity("b", 4000, 5000)], "0 free on 2 nodes", id="full"),
    ],
)
def test_summary_states_free_and_stranded_capacity(rooms, told):
    assert free_capacity_summary("cpu", rooms) == told


@pytest.mark.parametrize(
    ("resource", "free", "told"),
    [
        pytest.param("cpu", [0, 0], [("none", 2)], id="none"),
        pytest.param(
            "cpu",
            [250, 900, 3000, 4000],
            [
                ("up to 250m", 1),
                ("250m to 500m", 0),
                ("500m to 1", 1),
                ("1 to 2", 0),
                ("2 to 4", 2),
            ],
            id="doubling",
        ),
        pytest.param(
            "cpu",
            [0, 16000],
            [
                ("none", 1),
                ("up to 1", 0),
                ("1 to 2", 0),
                ("2 to 4", 0),
                ("4 to 8", 0),
                ("8 to 16", 1),
            ],
            id="a gap",
        ),
        pytest.param("memory", [3 * 2**30], [("2Gi to 4Gi", 1)], id="bytes"),
        pytest.param("cpu", [3], [("up to 7m", 1)], id="next to nothing"),
        pytest.param("cpu", [], [], id="no node"),
    ],
)
def test_free_capacity_histogram_bins_double_in_size(resource, free, told):
    assert histogram(resource, free) == told


def test_utilization_chart_is_sorted_and_omits_unschedulable_nodes():
    capacities = [
        node_capacity("a", 4000, 1000, before=4000),
        node_capacity("b", 4000, 3000),
        node_capacity("c", 4000, 0, closed="not ready"),
    ]
    (result,) = utilization_strips(capacities)
    assert [strip.label for strip in result.strips] == ["cpu", "memory", "pods"]
    assert (result.strips[0].before, result.strips[0].after) == ([1.0], [0.75, 0.25])
    assert utilization_strips([]) == []


def test_node_description_lists_free_resources_and_largest_pods():
    reported = node_capacity_text(
        node_capacity("a", 4000, 1000, zone="z", closed="cordoned", largest=["shop/web", "shop/db"])
    )
    assert (
        reported == "z, cordoned, cpu 3 of 4 free, memory 2.9Ki of 3.9Ki free, pods 109 of 110 free, "
        "largest pods: shop/web, shop/db"
    )
    assert node_capacity_text(node_capacity("a", used=None, zone="z")) == "z, removed"


def test_node_grid_is_shaded_by_free_capacity_and_grouped_by_zone():
    capacities = [
        node_capacity("a", 4000, 1000, zone="y"),
        node_capacity("b", 4000, 6000, zone="z"),
        node_capacity("c", 0, 0),
    ]
    grid = capacity_grid("nodes", [NodeGroup("fits", True, [("a", "41 points"), ("b", "")])], "verdict", capacities)
    shares = {shading.label: shading.fraction_by_node for shading in grid.shadings}
    assert shares["free cpu"] == {"a": 0.75, "b": 0.0}
    assert [(part.label, part.group_by_node) for part in grid.partitions] == [("zone", {"a": "y", "b": "z"})]
    assert [reported.partition(";")[0] for _, reported in grid.groups[0].nodes] == ["41 points", "fits"]


def test_every_node_appears_once_in_the_node_grid():
    capacities = [
        node_capacity("a"),
        node_capacity("b"),
        node_capacity("c", closed="cordoned"),
        node_capacity("d", used=None),
    ]
    grid, _ = capacity_charts("nodes", [("gets pods", {"b": "gets x"})], capacities)
    assert [(group.label, group.is_desirable, [name for name, _ in group.nodes]) for group in grid.groups] == [
        ("gets pods", True, ["b"]),
        ("other nodes", True, ["a"]),
        ("cordoned", False, ["c"]),
        ("removed", False, ["d"]),
    ]
    assert capacity_charts("nodes", [], []) == []


@pytest.mark.parametrize(
    "kind", [name for name, report_kind in REPORT_KINDS.items() if hasattr(report_kind.type(), "rooms")]
)
def test_quiet_reports_omit_per_node_capacity(kind, monkeypatch):
    """Per-node data would dominate `-q` output on a large cluster."""
    made = REPORT_KINDS[kind].type()
    monkeypatch.setattr(
        made, "simulated_answer", lambda self: "yes", raising=False
    )  # the other fields are placeholders
    monkeypatch.setattr(made, "all_caveats", lambda self: [], raising=False)
    values = {name: [] for name in made.__struct_fields__} | {
        "rooms": [node_capacity("a")],
        "preemption": None,
        "running": None,
    }
    report = made(**{name: value for name, value in values.items() if name in made.__struct_fields__})
    assert report.brief().rooms == []
