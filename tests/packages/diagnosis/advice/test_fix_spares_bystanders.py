"""A fix does not edit another team's healthy workload to make room for its own step."""

import pytest

from tests.support import manifests as m
from tests.support.agent_clusters import daemon_set
from tests.support.cases import Case, with_fix
from tests.support.check_clusters import app, running

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def loss_of_two_nodes(agent_cpu):
    """All four displaced pods fit on one new node, but only without the agent, whose priority is lower."""
    urgent = {"priority": 1000, "priorityClassName": "urgent"}
    cluster = [
        *(m.node(name) for name in ("a1", "a2", "a3")),
        m.priority_class("urgent", 1000),
        *app("db", "a1", cpu=3500, pod=urgent),
        *app("api", "a2", "a2", "a3", "a3", cpu=980, pod=urgent),
        *running(daemon_set("agent", cpu=agent_cpu), "a1", "a2", "a3"),
    ]
    return Case("simulate --remove-node a2 --remove-node a3", cluster)


@pytest.mark.parametrize(("agent_cpu", "node_count"), [(80, 1), (100, 2)], ids=["fits", "crowded out"])
def test_new_nodes_leave_room_for_a_healthy_agent(agent_cpu, node_count):
    case = loss_of_two_nodes(agent_cpu)

    fixes = case.run().report["fixes"]

    assert not any(change["object"]["name"] == "agent" for fix in fixes for change in fix["changes"])
    assert sum(change["entry"]["add-node"].get("count", 1) for change in fixes[0]["changes"]) == node_count
    assert (fixes[0]["proof"], with_fix(case, fixes[0])["verdict"]) == ("passes", "yes")
