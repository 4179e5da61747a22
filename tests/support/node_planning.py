"""Node types and plans, and small bin-packing problems that are solved by exhaustive search."""

import random
from itertools import product

import numpy as np

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.whatif.node_planning.cheapest_mix import find_cheapest_mix
from kschedctl.whatif.node_planning.node_type_catalog import NodeType
from kschedctl.whatif.node_planning.requirements import PlanRequirements
from kschedctl.whatif.simulate import SimulationSpec, simulate
from tests.support.builders import session
from tests.support.whatif import node, objects

OPTIONS = SchedulingOptions()
HIGH = {
    "apiVersion": "scheduling.k8s.io/v1",
    "kind": "PriorityClass",
    "metadata": {"name": "high"},
    "value": 9,
}


def packs(room, counts, requests):
    """Check by exhaustive search whether the pods fit on the nodes."""
    if not any(counts):
        return True
    at = next(i for i, count in enumerate(counts) if count)
    left = [count - (i == at) for i, count in enumerate(counts)]
    return any(
        packs([*room[:n], room[n] - requests[at], *room[n + 1 :]], left, requests)
        for n in range(len(room))
        if room[n] >= requests[at]
    )


def random_packing(seed, most):
    """Generate a problem with two node types and two pod classes. Return its fields and the cheapest cost.

    Args:
        seed: Random seed.
        most: Exclusive upper bound on the number of nodes of each type.
    """
    rng = random.Random(seed)
    sizes = [rng.randint(3, 6), rng.randint(7, 12)]
    prices = [rng.randint(2, 4), rng.randint(4, 8)]
    requests = [rng.randint(1, 3), rng.randint(2, 3)]
    counts = [rng.randint(1, 3), rng.randint(1, 3)]
    cheapest = min(
        a * prices[0] + b * prices[1]
        for a, b in product(range(most), repeat=2)
        if packs([sizes[0]] * a + [sizes[1]] * b, counts, requests)
    )
    fields = {
        "price": np.array(prices, float),
        "shape": np.array([0, 1]),
        "limit": [None, None],
        "room": np.array([[size, 110] for size in sizes], float),
        "count": np.array(counts),
        "request": np.array([[request, 1] for request in requests], float),
        "most": np.array([[size // request for size in sizes] for request in requests]),
        "at_home": np.zeros(2, np.int64),
    }
    return fields, cheapest


def node_type(name, cpu, price, *, zones=(), limit=None, **more):
    (template,) = objects([node(name, cpu=str(cpu), **more)])
    return NodeType(name, template=template, price=price, zones=zones, limit=limit)


def plan_nodes(cluster, release, shapes, config=None, **requirements):
    return find_cheapest_mix(
        session(cluster, config=config),
        OPTIONS,
        PlanRequirements(SimulationSpec(objects(release)), shapes, **requirements),
    )


def counts(fleet, shapes):
    result = {}
    for column, count in zip(fleet.columns, fleet.mix, strict=True):
        if count:
            result[shapes[column.node_type_index].name, column.zone] = count
    return result


def from_scratch(cluster, release, shapes, mix, columns):
    """Run an independent simulation with the nodes of a mix."""
    added = [
        shapes[column.node_type_index].add_nodes_change(column.zone, count)
        for column, count in zip(columns, mix, strict=True)
        if count
    ]
    return simulate(session(cluster), OPTIONS, SimulationSpec(objects(release), changes=added))


def one_per(key, app):
    term = {"topologyKey": key, "labelSelector": {"matchLabels": {"app": app}}}
    return {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}
