"""Caches that outlast a change of objects, or the deletion of a node, change no placement."""

from contextlib import nullcontext

from kschedctl.control_plane.scheduler.cache import state
from kschedctl.control_plane.scheduler.cache.node_operations import NodeOperations
from kschedctl.simulation.informer import Informer
from kschedctl.simulation.order import EventOrder
from kschedctl.whatif.changes.replace_pool import ReplacePool
from kschedctl.whatif.risks.disruption import Disruption
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.risks.search import pods_by_workload
from kschedctl.whatif.simulate import SimulationSpec, simulate
from tests.support.builders import session
from tests.support.cases import labeled, parsed
from tests.support.check_clusters import generated


def simulated(seed, spec, **reporting):
    objects = generated(seed, (4, 6))[1]
    pool = {"eks.amazonaws.com/nodegroup": "general"}
    nodes = [labeled(obj, pool) for obj in objects if obj["kind"] == "Node"]
    loaded = session(parsed(*nodes, *(obj for obj in objects if obj["kind"] != "Node")), score_single=False)
    return simulate(loaded, loaded.scheduler.options, spec, **reporting)


def placements(result):
    return [(pod.name, pod.node, pod.message) for pod in result.tasks]


def after_restarts(seed):
    simulator = simulated(seed, SimulationSpec()).simulator
    results = []
    for key in pods_by_workload(simulator.api_state):
        for node in ("n0", "n1"):
            with Disruption(DisruptionKind.NODE_LOSS, (node,), key).trial(simulator) as result:
                results.append(placements(result))
    return results


def after_move(seed):
    change = ReplacePool("general", count=2 + seed % 3)
    result = simulated(seed, SimulationSpec(changes=[change], order=EventOrder(seed % 2)))
    return placements(result), result.session.cluster.nodes.names


def test_restarts_place_pods_as_with_new_extensions(sample_size, monkeypatch):
    seeds = range(sample_size(60, at_least=5))
    with_shortcut = list(map(after_restarts, seeds))
    monkeypatch.setattr(state, "lasting_extensions", lambda *_: {})

    assert list(map(after_restarts, seeds)) == with_shortcut


def test_move_places_pods_as_with_a_new_node_table(sample_size, monkeypatch):
    seeds = range(sample_size(60, at_least=8))
    with_shortcut = list(map(after_move, seeds))
    monkeypatch.setattr(Informer, "removing_many_nodes", lambda _: nullcontext())

    assert list(map(after_move, seeds)) == with_shortcut
    assert any(moved for moved, _ in with_shortcut)


def test_move_with_an_inspector_rebuilds_the_node_table_no_more_often(monkeypatch):
    """The undo journal keeps each table, which takes gigabytes if a large pool is replaced."""
    set_nodes = NodeOperations.set_nodes

    def rebuild_count(**reporting):
        calls = []
        monkeypatch.setattr(NodeOperations, "set_nodes", lambda *arguments: calls.append(set_nodes(*arguments)))
        result = simulated(0, SimulationSpec(changes=[ReplacePool("general", count=1)]), **reporting)
        assert len(result.api_state.pool_moves[0].removed) > 1
        return len(calls)

    assert rebuild_count(inspector=lambda _: lambda decision: None) == rebuild_count()
