"""The order in which the scheduler visits nodes."""

import pytest

from kschedctl.control_plane.scheduler.cache.node_order import NodeTree, order_by_zone, zone_key
from tests.support.builders import ZONE, node, session

BETA_ZONE = "failure-domain.beta.kubernetes.io/zone"
REGION = "topology.kubernetes.io/region"


@pytest.mark.parametrize(
    ("labels", "order"),
    [
        pytest.param([{ZONE: "1"}, {ZONE: "1"}, {ZONE: "2"}, {ZONE: "1"}, {ZONE: "3"}], "acebd", id="round robin"),
        pytest.param([{}, {}, {}], "abc", id="no zones"),
        pytest.param([{ZONE: "1"}, {ZONE: "1"}, {}, {}], "acbd", id="no zone is a zone"),
        pytest.param([{ZONE: "1"}, {ZONE: "1", REGION: "r"}, {ZONE: "1"}], "abc", id="region and zone make the zone"),
        pytest.param([{ZONE: "1"}, {ZONE: "2", BETA_ZONE: "1"}, {ZONE: "2"}], "acb", id="the beta label wins"),
        pytest.param([{ZONE: "1"}, {ZONE: "1"}, {ZONE: "1", BETA_ZONE: ""}], "acb", id="it wins even empty"),
    ],
)
def test_nodes_are_ordered_round_robin_across_zones(labels, order):
    assert "".join("abcdef"[position] for position in order_by_zone(map(zone_key, labels))) == order


def test_nodes_are_added_to_their_zones_in_name_order():
    nodes = [node(name, zone) for name, zone in [("e", "3"), ("d", "1"), ("c", "2"), ("b", "1"), ("a", "1")]]
    assert session(nodes).cluster.nodes.names == ["a", "c", "e", "b", "d"]


def tree(*zones):
    """Build a tree of nodes a, b, c, ... in these zones."""
    return NodeTree((name, {ZONE: zone}) for name, zone in zip("abcdef", zones, strict=False))


def test_new_node_tree_has_round_robin_zone_order():
    assert "".join(tree("1", "1", "2", "1", "3").order) == "acebd"


def test_zone_keeps_its_position_when_its_first_node_is_removed():
    nodes = tree("1", "2", "1")
    nodes.remove("a")
    assert "".join(nodes.order) == "cb"


def test_emptied_and_refilled_zone_comes_last():
    nodes = tree("1", "2", "3")
    nodes.remove("a")
    nodes.add("a", {ZONE: "1"})
    assert "".join(nodes.order) == "bca"


def test_zone_change_reorders_nodes_only_after_a_node_is_added():
    nodes = tree("1", "2", "1")
    nodes.update("a", {ZONE: "2"})
    before = "".join(nodes.order)
    nodes.add("d", {ZONE: "3"})
    assert (before, "".join(nodes.order)) == ("abc", "cbda")


def test_changing_a_non_zone_label_keeps_the_node_order():
    nodes = tree("1", "1")
    nodes.update("a", {ZONE: "1", "x": "y"})
    nodes.remove("b")
    nodes.add("b", {ZONE: "1"})
    assert "".join(nodes.order) == "ab"
