"""Let the node types of a catalogue join the cluster's pools.

A price list describes machines. Which pods can use a new machine depends on the labels and taints of its pool. So a
type is offered in each pool that some pod needs. On a managed platform, where no node exists outside a pool, the other
pods get the main pool. Elsewhere, a type without zones gets those of the main Karpenter pool by joining it. An entry
that has taints or a pool label of its own stays as it is.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.instance_types.instance_type_file import InstanceTypeFile
from kschedctl.control_plane.autoscaling.instance_types.labels import ClusterLabels
from kschedctl.control_plane.scheduler.cache.mutation.fargate import is_fargate_node
from kschedctl.control_plane.scheduler.cache.mutation.platform_admission import detect_platform
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_recreated
from kschedctl.objects.node import Node, allocatable_of
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.nodes.taint_roles import CONTROL_PLANE_ROLES
from kschedctl.objects.pods.pod_requests import pod_requests
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.well_known import ARCH
from kschedctl.observer import Observer
from kschedctl.products.accelerators import names_accelerator
from kschedctl.products.node_types import RESERVATIONS
from kschedctl.simulation.nodes.lifecycle import lasting_taints
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.changes.pool_names import UNNAMED_POOL, pool_members, pool_rows
from kschedctl.whatif.changes.pool_nodes import PoolNodes
from kschedctl.whatif.changes.pool_types import PoolTypes, architecture
from kschedctl.whatif.node_planning.node_type_catalog import NodeType, NodeTypeCatalog
from kschedctl.whatif.own_nodes import NodeDemands, node_demands
from kschedctl.whatif.simulate import SimulationResult


class _JoinablePool:
    """An existing pool, and what the types of a `file` would be in it."""

    def __init__(self, api_state: ApiState, name: str, file: InstanceTypeFile) -> None:
        self._nodes = PoolNodes(api_state, name)
        self.members = self._nodes.members
        self._types = PoolTypes(self.members, api_state.loaded.nodes, file)

    def offer(self, node_type: NodeType) -> NodeType | None:
        """Return a type as a node of this pool, or None if it has another architecture or other zones."""
        pool_type = self._types.get(node_type.name)
        zones = self._nodes.zones_for(pool_type)
        if not zones or architecture(pool_type.labels) != architecture(self.members[0].metadata.labels):
            return None
        joined = replace(node_type, pool=self._nodes.name, zones=pool_type.zones or tuple(filter(None, zones)))
        if pool_type.like is not None and any(map(pool_type.describes, self.members)):
            return replace(joined, like=pool_type.like.name, template=None)
        # The plan must hold even if every estimate and assumption about the new type is wrong.
        labels = {key: value for key, value in pool_type.labels.items() if key not in pool_type.assumed_labels}
        return replace(joined, template=self._nodes.new_node(replace(pool_type, labels=labels), zones[0], "low"))

    def offers_for(self, node_types: Sequence[NodeType], demands: Sequence[NodeDemands]) -> list[NodeType]:
        """Return the types for the pods that need this pool. It keeps its own type if that can hold them."""
        offers = list(filter(None, map(self.offer, node_types)))
        own_types = [offer for offer in offers if offer.like]
        samples = [node for node in self.members if any(node.name == offer.like for offer in own_types)]
        are_enough = all(any(_is_large_enough(node, demand) for node in samples) for demand in demands)
        return own_types if are_enough else offers


def with_joined_pools(
    catalog: NodeTypeCatalog, file: InstanceTypeFile, result: SimulationResult, *, for_failures: bool
) -> NodeTypeCatalog:
    """Return a catalogue whose types have joined pools.

    Args:
        catalog: The types as the `file` describes them.
        file: The catalogue or list of instance types.
        result: The simulation without new nodes.
        for_failures: Whether the running pods may need new nodes too.
    """
    plain = [node_type for node_type in catalog.shapes if _is_plain(node_type)]
    if not plain:
        return catalog
    pools = _joinable_pools(result, file)
    offers = list(catalog.shapes)
    if main_pool := _main_pool(pools):
        joined = {}
        for node_type in plain:
            if home := _accelerator_pool(node_type, pools):
                joined[node_type.name] = home.offer(node_type)
            elif _is_on_managed_platform(main_pool) or not node_type.zones:
                joined[node_type.name] = main_pool.offer(node_type)
        offers = [joined.get(node_type.name) or node_type for node_type in offers]
    unmet = _unmet_demands(result, offers, for_failures=for_failures)
    for pool in pools:
        if pool is main_pool and _is_on_managed_platform(pool):
            continue  # every type has joined it already
        demands = [demand for demand in unmet if any(map(demand.is_own, pool.members))]
        for offer in pool.offers_for(plain, demands) if demands else ():
            # A limit counts all nodes of a type, so such a type is offered only once.
            offers = [other for other in offers if offer.limit is None or other.name != offer.name]
            if offer not in offers:
                offers.append(offer)
    places = {node_type.name: place for node_type, place in zip(catalog.shapes, catalog.places, strict=False)}
    return replace(catalog, shapes=tuple(offers), places=tuple(places[offer.name] for offer in offers))


def without_new_architectures(catalog: NodeTypeCatalog, nodes: Sequence[Node], observer: Observer) -> NodeTypeCatalog:
    """Leave out the types whose name shows an architecture that no node has, unless their entry states it."""
    present = {architecture(node.metadata.labels) for node in nodes} | {"amd64"}
    kept = []
    for node_type, place in zip(catalog.shapes, catalog.places, strict=False):
        labels = node_type.template.metadata.labels if node_type.template else {}
        if ARCH in labels or architecture(labels) in present:
            kept.append((node_type, place))
        else:
            observer.warning(
                f"{node_type.name} is left out, because it needs {architecture(labels)} images; "
                f"to use it, give its entry the label {ARCH}"
            )
    return replace(catalog, shapes=tuple(shape for shape, _ in kept), places=tuple(place for _, place in kept))


def _is_plain(node_type: NodeType) -> bool:
    template = node_type.template
    return template is not None and not template.spec.taints and node_pool(template) is None


def _joinable_pools(result: SimulationResult, file: InstanceTypeFile) -> list[_JoinablePool]:
    cluster = result.session.cluster
    api_state = result.api_state
    pools = []
    for name, rows in pool_rows(cluster):
        nodes = list(filter(None, (api_state.loaded.find(Node, cluster.nodes.names[row]) for row in rows)))
        if nodes and all(map(_is_worker, pool_members(api_state, name or UNNAMED_POOL))):
            pools.append(_JoinablePool(api_state, name or UNNAMED_POOL, file))
    return pools


def _is_worker(node: Node) -> bool:
    return CONTROL_PLANE_ROLES.isdisjoint(node.metadata.labels) and not is_fargate_node(node)


def _is_managed(pool: _JoinablePool) -> bool:
    return NODE_POOL in pool.members[0].metadata.labels or _is_on_managed_platform(pool)


def _is_on_managed_platform(pool: _JoinablePool) -> bool:
    return detect_platform(pool.members).name in RESERVATIONS


def _accelerator_pool(node_type: NodeType, pools: Sequence[_JoinablePool]) -> _JoinablePool | None:
    """Return the largest pool that has a type's accelerator. In the main pool, ordinary pods would fill its nodes."""
    accelerators = set(filter(names_accelerator, allocatable_of(node_type.template) if node_type.template else ()))
    matching = [pool for pool in pools if not accelerators.isdisjoint(allocatable_of(pool.members[0]))]
    return max(matching, key=lambda pool: len(pool.members), default=None)


def _main_pool(pools: Sequence[_JoinablePool]) -> _JoinablePool | None:
    """Return the largest pool of a managed platform that has no taints."""
    managed = [pool for pool in pools if _is_managed(pool)]
    open_pools = [pool for pool in managed if not any(map(lasting_taints, pool.members))]
    return max(open_pools, key=lambda pool: len(pool.members), default=None)


def _unmet_demands(result: SimulationResult, offers: Sequence[NodeType], *, for_failures: bool) -> list[NodeDemands]:
    """Return what those pods ask of a node that may need a new one, and can use none of the `offers`."""
    api_state = result.api_state
    labels = ClusterLabels(api_state.nodes)
    offered_nodes = []
    for offer in offers:
        like = api_state.loaded.find(Node, offer.like)
        if like or offer.template:
            offered_nodes += [offer.add_nodes_change(zone, 1).node(like, labels) for zone in offer.zones or [""]]
    pods = {task.workload: task.record.pod if task.record else task.pod for task in result.unscheduled}
    if for_failures:
        pods |= {api_state.workload_of(pod): pod for pod in api_state.pods if is_recreated(pod)}
    demands = [node_demands(pod, api_state.find) for pod in pods.values() if not is_daemon_set_pod(pod)]
    return [demand for demand in demands if not any(map(demand.is_own, offered_nodes))]


def _is_large_enough(node: Node, demand: NodeDemands) -> bool:
    allocatable = allocatable_of(node)
    requests = pod_requests(demand.spec)
    return all(amount.nano <= parse_quantity(allocatable.get(name, 0)).nano for name, amount in requests.items())
