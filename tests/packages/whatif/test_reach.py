"""Which nodes the workloads of a cluster compete for."""

from kschedctl.whatif.reach import NodeGroups
from kschedctl.whatif.simulate import SimulationSpec, start_simulator
from tests.support.builders import node, pod, session


def simulator_of(names, pods):
    loaded = session([node(name, labels={"pool": name[0]}) for name in names], *pods)
    return start_simulator(loaded, loaded.scheduler.options, SimulationSpec())


def nodes_by_pod(*pods, later_states=()):
    simulator = simulator_of(("a1", "a2", "b1"), pods)
    groups = NodeGroups(simulator, *later_states)
    return {own.name: groups.nodes_of(simulator.api_state.workload_of(own)) for own in simulator.api_state.pods}


def test_workloads_of_one_pool_share_one_set_of_nodes():
    nodes = nodes_by_pod(*(pod(f"on-{host}", nodeName=host, nodeSelector={"pool": "a"}) for host in ("a1", "a2")))

    assert nodes["on-a1"] == {"a1", "a2"}
    assert nodes["on-a1"] is nodes["on-a2"]


def test_they_still_do_if_a_change_replaces_the_nodes():
    def pods_on(host):
        return [pod(name, nodeName=host, nodeSelector={"pool": "a"}) for name in ("web", "api")]

    nodes = nodes_by_pod(*pods_on("a1"), later_states=[simulator_of(("a3", "b1"), pods_on("a3"))])

    assert nodes["web"] == {"a1", "a2", "a3"}
    assert nodes["web"] is nodes["api"]


def test_node_that_a_pod_no_longer_selects_is_among_its_nodes():
    assert nodes_by_pod(pod("stray", nodeName="b1", nodeSelector={"pool": "a"})) == {"stray": {"a1", "a2", "b1"}}
