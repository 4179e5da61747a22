"""Fixes that add copies of existing nodes."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from functools import partial
from typing import Final

import numpy as np
from msgspec.structs import replace

from kschedctl.advice.measure import Addition, Measure
from kschedctl.advice.obstacles.nodes import untolerated
from kschedctl.advice.risk import Risk
from kschedctl.advice.situation import Ints, Mask, Situation
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import plural
from kschedctl.objects.pod import Pod
from kschedctl.objects.resource import ResourceSlice
from kschedctl.objects.storage import CsiNode
from kschedctl.objects.well_known import HOSTNAME, TOPOLOGY_LABELS, UNREACHABLE_TAINT, ZONE
from kschedctl.plugins.node_affinity import required_node_mask
from kschedctl.simulation.nodes import add_nodes
from kschedctl.simulation.world import World
from kschedctl.volumes.claims import claim_uses
from kschedctl.volumes.cluster_storage import ClusterStorage
from kschedctl.volumes.topology import affinity_terms
from kschedctl.whatif.changes.utilization import CONTROL_PLANE_ROLES, POOL_KEYS
from kschedctl.workloads.controllers import is_daemon

_MOST_SHAPES: Final = 4
_STORAGE: Final = ("VolumeBinding", "VolumeZone")
_ACCELERATOR: Final = re.compile(r"gpu|\btpu|nvidia\.com/mig|neuron|gaudi")


def new_nodes(situation: Situation, closed: Collection[str] = ()) -> Iterator[Measure]:
    """Add one node of each suitable type. Verification raises the count to cover all replicas.

    None is added in a zone that is being evacuated: it has all the `closed` nodes, and no other suitable one.
    """
    if is_daemon(situation.record.pod):
        return
    nodes, spec = situation.cluster.nodes.objects, situation.spec
    rows = _suitable(situation, np.arange(len(nodes)))
    closing = {_zone(node) for node in nodes if node.name in closed}
    staying = {_zone(nodes[row]) for row in rows if nodes[row].name not in closed}
    evacuated = closing - staying if staying and len(closing) == 1 < len(closed) else set()
    shapes = _shapes(situation, [row for row in rows if _zone(nodes[row]) not in evacuated])
    place, elsewhere = _place_of_volumes(situation), _rejected(situation, *_STORAGE)
    spreads = _spreads_over_zones(situation)
    zonal = spreads or bool(place or evacuated) or ZONE in str((spec.node_selector, spec.affinity))
    for row in shapes[:_MOST_SHAPES]:
        like, moves = nodes[row], elsewhere[row] and place
        shape = _moved(like, place) if moves else like
        models = {_zone(shape): (shape, like)}
        for node in (nodes[other] for other in shapes if spreads and not moves):
            if len({(_pool(n), n.status.allocatable.get("cpu")) for n in (node, like)}) == 1:
                models.setdefault(_zone(node), (node, node))
        if _zone(shape) not in evacuated:
            yield _sized(situation, list(models.values()), zonal, 1)


def _zone(node: Node) -> str | None:
    return node.metadata.labels.get(ZONE)


def _spreads_over_zones(situation: Situation) -> bool:
    """Return whether the replicas may need new nodes in several zones."""
    spec, owner = situation.spec, situation.pod.metadata.controller
    anti = spec.affinity.pod_anti_affinity if spec.affinity else None
    keys = [
        c.topology_key for c in spec.topology_spread_constraints if c.when_unsatisfiable == "DoNotSchedule"
    ]
    keys += [term.topology_key for term in (anti.required if anti else ())]
    return ZONE in keys or bool(owner and owner.kind == "StatefulSet" and _place_of_volumes(situation))


def _pool(node: Node) -> str | None:
    keys = [key for key in POOL_KEYS if not key.endswith("instance-type")]
    return node.metadata.first_label([*keys, "pool", "nodepool", "node-pool"])


def _text(like: Node, count: int) -> str:
    pool, size = _pool(like), like.metadata.labels.get("node.kubernetes.io/instance-type")
    if pool is None:
        return f"Add {plural(count, 'node')} like {like.name}"
    nodes = plural(count, f"{size} node" if size else "node")
    if node_pool := like.metadata.labels.get(NODE_POOL):  # a NodePool has no size to raise by hand
        return f"Check that the limits and requirements of NodePool {node_pool} let Karpenter add {nodes}"
    return f"Add {nodes} to pool {pool}"


def _sized(situation: Situation, models: list[tuple[Node, Node]], zonal: bool, count: int) -> Measure:
    """Add nodes round-robin from `models`, each a new node and the existing node that it copies."""
    edits, places = [], []
    for at, (shape, like) in enumerate(models[:count]):
        share, labels = len(range(at, count, len(models))), shape.metadata.labels
        edits.append(Addition(_with_company(situation, shape, like, share)))
        moved = {key: value for key, value in labels.items() if like.metadata.labels.get(key) != value}
        if place := labels.get(ZONE) if ZONE in moved or not moved else _labels_text(moved):
            places.append(place if share == count else f"{place} ({share})")
    text = _text(models[0][1], count) + (f" in {', '.join(places)}" if zonal and places else "")
    change = Measure(
        "new-node", text, tuple(edits), topic="shape", resized=partial(_sized, situation, models, zonal)
    )
    nodes = (situation.cluster.nodes.objects[row] for row in np.flatnonzero(situation.cluster.present.mask))
    up = {_zone(node) for node in nodes if all(t.key != UNREACHABLE_TAINT for t in node.spec.taints)}
    if down := [zone for shape, _ in models[:count] if (zone := _zone(shape)) and zone not in up]:
        return replace(change, size=2, risk=Risk.TRADE_OFF, note=f"only if zone {down[0]} is available")
    if _needs_devices(situation):
        return replace(change, size=2, risk=Risk.TRADE_OFF, note="nodes with these devices can be expensive")
    if places and _place_of_volumes(situation):
        return replace(change, note="adds cost; the pod's volumes require that location")
    return change


def _needs_devices(situation: Situation) -> bool:
    return bool(situation.spec.resource_claims) or any(map(_ACCELERATOR.search, situation.needs))


def more_nodes(situation: Situation, rows: Ints, count: int, within: str) -> Measure | None:
    """Add nodes of the smallest suitable type among `rows`. `within` is appended to the text."""
    shapes = _shapes(situation, _suitable(situation, rows))
    if not shapes:
        return None
    like = situation.cluster.nodes.objects[shapes[0]]
    added = Addition(_with_company(situation, like, like, count))
    return Measure("new-node", _text(like, count) + within, (added,), size=count, topic="shape")


def _suitable(situation: Situation, rows: Ints) -> list[int]:
    """Return the worker nodes whose copies the pod could use without wasting a GPU, closest first."""
    cluster, nodes = situation.cluster, situation.cluster.nodes.objects
    possible = required_node_mask(situation.spec, cluster) & cluster.present.mask
    for name, need in situation.needs.items():
        possible &= situation.total(name) >= need
    if not _needs_devices(situation):
        for name in filter(_ACCELERATOR.search, {name for node in nodes for name in node.status.allocatable}):
            possible &= situation.total(name) == 0
        slices = (s.spec for s in cluster.objects.all(ResourceSlice).values())
        with_gpus = {spec.node_name for spec in slices if _ACCELERATOR.search(spec.driver)}
        possible &= np.array([node.name not in with_gpus for node in nodes], bool)
    constraints = [mask for name, mask in situation.refusals.items() if name != "NodeResourcesFit"]
    rows, distance = rows[possible[rows]], sum(constraints) + situation.shortfall() / 2
    return [
        row
        for row in rows[distance[rows].argsort(kind="stable")].tolist()
        if all(t.key.startswith("node.kubernetes.io/") for t in untolerated(situation, nodes[row]))
        and CONTROL_PLANE_ROLES.isdisjoint(nodes[row].metadata.labels)
    ]


def _shapes(situation: Situation, rows: list[int]) -> list[int]:
    """Return one row per node type: first those in a suitable location, then the smallest."""
    elsewhere, unlike = _rejected(situation, *_STORAGE), _rejected(situation, "NodeAffinity")
    crowded = _rejected(situation, "PodTopologySpread", "InterPodAffinity")
    zonal, shapes = _spreads_over_zones(situation), dict[object, int]()
    for row in rows:
        node = situation.cluster.nodes.objects[row]
        amounts = tuple(sorted(node.status.allocatable.items(), key=str))
        shapes.setdefault((amounts, zonal and _zone(node), unlike[row], elsewhere[row], crowded[row]), row)
    size = situation.total("cpu")
    ordered = sorted(shapes.values(), key=lambda row: (elsewhere[row], crowded[row], size[row]))
    # DaemonSet pods may leave too little on the small types, so the largest is always among those tried.
    largest = sorted(ordered, key=lambda row: -size[row])[:1]
    return list(dict.fromkeys([*ordered[: _MOST_SHAPES - 1], *largest, *ordered]))


def _rejected(situation: Situation, *plugins: str) -> Mask:
    """Return the mask of nodes that any of the plugins rejects."""
    nowhere = np.zeros(situation.cluster.nodes.count, bool)
    return np.asarray(np.any([situation.refusals.get(name, nowhere) for name in plugins], axis=0))


def _place_of_volumes(situation: Situation) -> Mapping[str, str]:
    """Return the node labels that the pod's bound volumes require, if a new node can have them."""
    catalog = ClusterStorage.of(situation.cluster).catalog
    found: dict[str, str] = {}
    for use in claim_uses(situation.pod):
        claim = catalog.claims.get(use.key)
        volume = catalog.volumes.get(claim.spec.volume_name) if claim is not None else None
        affinity = volume.spec.node_affinity if volume is not None else None
        terms = affinity_terms(affinity.required) if affinity is not None else ()
        for requirement in terms[0] if terms else ():
            if requirement.operator != "In" or requirement.key == HOSTNAME:
                return {}
            if found.setdefault(requirement.key, requirement.values[0]) not in requirement.values:
                return {}
    return found


def _moved(node: Node, place: Mapping[str, str]) -> Node:
    """Copy a node to another location, keeping its zone and region consistent with the driver's labels."""
    old = node.metadata.labels
    renamed = {old[key]: value for key, value in place.items() if key in old}
    labels = {
        key: renamed.get(value, value) if key in TOPOLOGY_LABELS else value for key, value in old.items()
    }
    return replace(node, metadata=replace(node.metadata, labels=labels | dict(place)))


def _labels_text(labels: Mapping[str, str]) -> str:
    return " and ".join(f"{key}={value}" for key, value in labels.items())


def _with_company(
    situation: Situation, shape: Node, like: Node, count: int
) -> tuple[Node | Pod | CsiNode | ResourceSlice, ...]:
    """Build new nodes with the DaemonSet pods, CSI drivers and devices of `like`."""
    cluster = situation.cluster
    row = cluster.nodes.row_of[like.name]
    there = [cluster.pods.records[p].pod.source for p in cluster.usage.pods[row]]
    nodes = list(cluster.nodes.objects)
    beside = [*cluster.objects.all(DaemonSet).values(), *cluster.objects.all(ResourceSlice).values()]
    csi_node = cluster.objects.find(CsiNode, like.name)
    world = World([*nodes, *filter(None, there), *beside, *filter(None, [csi_node])])
    known = {id(obj) for obj in world.objects}
    add_nodes(world, shape, count, like)
    return tuple(obj for obj in world.objects if id(obj) not in known)  # type: ignore[misc]
