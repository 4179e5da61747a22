"""The one-pass formula gives the same verdicts and scores as the two resource plugins."""

import pickle
import random

import numpy as np
import pytest

from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cycle.row_results import passing_rows
from kschedctl.control_plane.scheduler.framework.versions import get_version
from kschedctl.control_plane.scheduler.plugins.resource_fast_path import (
    ARRAY_OPS,
    SCALAR_OPS,
    ResourceFormula,
    ResourceTable,
)
from tests.support.builders import enter, made, node, pod, profile, session

NODES = 20
GPU = "example.com/gpu"


def random_node(rng, name):
    memory = rng.choice(["1000", "8Gi", f"{rng.randrange(1, 2**26)}Ki", str(2**46 - 1)])
    cpu = rng.choice(["1", "3920m", "10", "96"])
    gpus = rng.choice([{}, {GPU: "2"}])
    return node(name, cpu=cpu, memory=memory, pods=rng.choice(["2", "110"]), more=gpus)


def random_pod(rng, name):
    cpu = rng.choice([None, "0", "100m", "1", f"{rng.randrange(5000)}m"])
    memory = rng.choice([None, "0", "10", "1Gi", str(rng.randrange(2**34)), str(2**46 // 100)])
    return pod(name, cpu=cpu, memory=memory, more=rng.choice([{}, {}, {GPU: "1"}, {f"new.io/{name}": "1"}]))


def plugins_for(loaded, data, weights=(1, 1)):
    record = enter(loaded, data)
    cluster = loaded.cluster
    framework = loaded.scheduler.frameworks["default-scheduler"]
    plugins = [framework.plugin(name) for name in ("NodeResourcesFit", "NodeResourcesBalancedAllocation")]
    states = [plugin.pre_score(record, cluster, cluster.nodes.rows).state for plugin in plugins]
    filters = [(plugins[0], plugins[0].pre_filter(record, cluster).state)]
    return filters, list(zip(plugins, weights, states, strict=True))


def strategy(**fields):
    return profile("NodeResourcesFit", {"scoringStrategy": fields})


@pytest.mark.parametrize("version", ["1.34", "1.36", "1.38"])
@pytest.mark.parametrize("kind", ["LeastAllocated", "MostAllocated"])
def test_fast_path_matches_the_plugins_as_the_cluster_changes(version, kind):
    rng = random.Random(kind)
    loaded = session(
        [random_node(rng, f"n{i}") for i in range(NODES)],
        version=get_version(version),
        config=strategy(type=kind),
    )
    cluster = loaded.cluster
    for step in range(80):
        mark = cluster.mark()
        for index in range(rng.choice([0, 1, 1, 2, 30])):
            cluster.assume(enter(loaded, random_pod(rng, f"p{index}")).id, rng.randrange(NODES))
        if step % 7 == 0:
            cluster.patch_nodes([made(random_node(rng, rng.choice(cluster.nodes.names)))])
        filters, scorers = plugins_for(loaded, random_pod(rng, f"q{step % 9}"), rng.choice([(1, 1), (2, 5)]))
        formula = ResourceFormula.for_plugins(filters, scorers)
        table = ResourceTable.for_cluster(cluster)
        rows = Rows(cluster)
        fits = (np.ones(NODES, bool) & passing_rows(filters[0][0].filter(filters[0][1], rows))).tolist()
        totals = sum(weight * plugin.score(state, rows) for plugin, weight, state in scorers).tolist()
        assert [column.tolist() for column in formula.evaluate(table.columns, ARRAY_OPS)] == [fits, totals]
        singly = [formula.evaluate(terms, SCALAR_OPS) for terms in table.terms.T.tolist()]
        assert singly == list(zip(fits, totals, strict=True))
        if rng.random() < 0.85:
            cluster.undo_to(mark)


@pytest.mark.parametrize(
    "fields",
    [
        {
            "type": "LeastAllocated",
            "resources": [{"name": "cpu", "weight": 2}, {"name": "memory", "weight": 1}],
        },
        {
            "type": "MostAllocated",
            "resources": [{"name": name, "weight": 1} for name in ("cpu", "memory", GPU)],
        },
        {
            "type": "RequestedToCapacityRatio",
            "requestedToCapacityRatio": {"shape": [{"utilization": 0, "score": 1}]},
        },
    ],
)
def test_fast_path_is_skipped_for_custom_scoring_strategies(fields):
    loaded = session(node("a"), config=strategy(**fields))
    assert ResourceFormula.for_plugins(*plugins_for(loaded, pod("p", cpu="1", more={GPU: "1"}))) is None


@pytest.mark.parametrize("amounts", [{"cpu": "0"}, {"memory": "0"}, {"memory": "64Ti"}, {"cpu": "-1"}])
def test_fast_path_is_skipped_for_zero_or_huge_allocatable(amounts):
    assert ResourceTable.for_cluster(session(node("a"), node("b", **amounts)).cluster) is None


def test_fast_path_is_skipped_for_huge_requests():
    loaded = session(node("a"))
    assert ResourceTable.for_cluster(loaded.cluster) is not None
    loaded.cluster.assume(enter(loaded, pod("p", memory="64Ti")).id, 0)
    assert ResourceTable.for_cluster(loaded.cluster) is None


def test_unpickled_fast_path_table_sees_later_placements():
    loaded = session(node("a", cpu="4"))
    ResourceTable.for_cluster(loaded.cluster)
    loaded = pickle.loads(pickle.dumps(loaded))
    loaded.cluster.assume(enter(loaded, pod("p", cpu="3")).id, 0)
    formula = ResourceFormula.for_plugins(*plugins_for(loaded, pod("q", cpu="2")))
    assert formula.evaluate(ResourceTable.for_cluster(loaded.cluster).columns, ARRAY_OPS)[0].tolist() == [False]
