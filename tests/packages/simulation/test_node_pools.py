"""Every command names a node's pool alike."""

import pytest

from kschedctl.objects.nodes.node_group_members import GroupMatcher
from tests.support.builders import made
from tests.support.whatif import node, workload


def nodes(label):
    return [node(name, labels={label: name[:-1], "os": "linux"}) for name in ("blue1", "blue2", "green1")]


@pytest.mark.parametrize("label", ["pool", "node-pool", "kops.k8s.io/instancegroup"])
def test_tables_and_upgrades_know_the_same_pools(ask, label):
    simulation = ask("simulate -f r.json -c c.json", c=nodes(label), r=[workload("Deployment", "web", 1)])[1]
    upgrade = ask("drain -l os=linux --replace -c c.json")[1]["upgrade"]
    assert {usage["pool"] for usage in simulation["rooms"]} == {"blue", "green"}
    assert [pool["name"] for pool in upgrade["pools"]] == ["blue", "green"]


@pytest.mark.parametrize(("label", "group"), [("pool", None), ("kops.k8s.io/instancegroup", "blue")])
def test_only_a_providers_label_names_an_autoscaler_group(label, group):
    assert GroupMatcher(["blue"]).group_for_node(made(nodes(label)[0])) == group
