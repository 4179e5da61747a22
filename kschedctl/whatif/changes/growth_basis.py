"""Measure a cluster before it grows: the size and nodes of each workload's pods, and when it rounds up."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.apiserver.request import Refused
from kschedctl.control_plane.autoscaling.instance_types.labels import zone_from_labels
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.workloads.workload import WorkloadKey, replica_count
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.well_known import INSTANCE_TYPE
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.store import pod_key
from kschedctl.simulation.workloads.replicas import scale
from kschedctl.whatif.changes.changes import AddNode
from kschedctl.whatif.changes.growth import Grow, GrowingWorkload, growing_workloads
from kschedctl.whatif.changes.growth_limits import own_limits, shared_claims
from kschedctl.whatif.changes.growth_order import GrowthBasis, PodSize
from kschedctl.whatif.changes.pool_names import pool_rows
from kschedctl.whatif.changes.utilization import PODS, ResourceUsage, Utilization
from kschedctl.whatif.own_nodes import NodeDemands, node_demands

_SCARCE_SLOTS: Final = 0.5
"""Below this share, pod slots are not a pool's fullest resource, although it may have more of everything else."""


def measure_basis(settled: Simulator, growth: Grow) -> GrowthBasis:
    """Measure the workloads that a growth selects. The cluster is left as it is."""
    settled.sync()
    workloads = growing_workloads(settled.api_state, growth.selection(settled.api_state))
    cluster = settled.session.cluster
    pools = {name: [cluster.nodes.names[row] for row in rows] for name, rows in pool_rows(cluster)}
    sizes = dict(_pod_sizes(settled, workloads, pools))
    sized = [workload for workload in workloads if workload.scaled_key in sizes]
    blocked = {workload.scaled_key: 0.0 for workload in _blocked(settled, sized, sizes, pools)}
    return GrowthBasis(sizes, own_limits(settled, workloads) | blocked)


def _pod_sizes(
    settled: Simulator, workloads: Sequence[GrowingWorkload], pools: Mapping[str, Sequence[str]]
) -> Iterator[tuple[WorkloadKey, PodSize]]:
    """Measure the pods that run, which have their sidecars and defaults, by the fullest resource that they request."""
    cluster = settled.session.cluster
    utilization = Utilization.from_cluster(cluster)
    workers = [cluster.nodes.objects[cluster.nodes.row_of[name]] for nodes in pools.values() for name in nodes]
    nodes_by_demands: dict[str, frozenset[str]] = {}
    resources: dict[tuple[str, frozenset[str]], list[str]] = {}
    placed: dict[tuple[str, str], tuple[str, PodRecord]] = {
        (record.namespace, record.name): (name, record)
        for name, nodes in pools.items()
        for node in nodes
        for record in map(cluster.pods.records.__getitem__, cluster.usage.pods[cluster.nodes.row_of[node]])
    }
    for workload in workloads:
        keys = map(pod_key, settled.api_state.descendant_pods(workload.scaled_key))
        if not (pods := [placed[key] for key in keys if key in placed]):
            continue
        counts = Counter(pool for pool, _ in pods)
        pool = max(sorted(counts), key=counts.__getitem__)
        requests = [record.pod_class.requests for _, record in pods]
        if not any(amount for own in requests for amount in own.values()):
            continue
        demands = _demands_of_next_replica(pods[0][1].pod, workload.scaled_key, settled.api_state)
        if demands.key not in nodes_by_demands:
            nodes_by_demands[demands.key] = frozenset(node.name for node in workers if demands.is_own(node))
        usable = nodes_by_demands[demands.key]
        if (pool, usable) not in resources:
            resources[pool, usable] = _fullest_first(utilization.total(usable & set(pools[pool]) or set(pools[pool])))
        for resource in resources[pool, usable]:
            if amount := 1 if resource == PODS else max(own.get(resource, 0) for own in requests):
                yield workload.scaled_key, PodSize(pool, resource, amount, usable)
                break


def _demands_of_next_replica(pod: AdmittedPod, workload: WorkloadKey, api_state: ApiState) -> NodeDemands:
    """Leave out the volumes that are only this pod's, since a further replica gets its own wherever it runs."""
    shared = shared_claims(workload, api_state)
    volumes = tuple(
        volume
        for volume in pod.spec.volumes
        if volume.persistent_volume_claim and volume.persistent_volume_claim.claim_name in shared
    )
    return node_demands(replace(pod, spec=replace(pod.spec, volumes=volumes)), api_state.find)


def _fullest_first(usage: Mapping[str, ResourceUsage]) -> list[str]:
    shares = {name: amounts.requested_fraction for name, amounts in usage.items()}
    if shares.get(PODS, 0) < _SCARCE_SLOTS:
        shares[PODS] = -1
    return sorted(shares, key=lambda name: (-shares[name], name))


def _blocked(
    settled: Simulator,
    workloads: Sequence[GrowingWorkload],
    sizes: Mapping[WorkloadKey, PodSize],
    pools: Mapping[str, Sequence[str]],
) -> Iterator[GrowingWorkload]:
    """Yield those whose next replica no new node would help, and of those that only lack room, each pool's largest.

    With all that lack room, a nearly full pool would round up nearly everything for the least growth.
    """
    at_maximum = [workload for workload in workloads if workload.is_at_maximum]
    suspects = _without_next_replica(settled, [workload for workload in workloads if not workload.is_at_maximum])
    beyond_help = _beyond_help(settled, suspects, pools)
    yield from (*at_maximum, *beyond_help)
    beyond_keys = {workload.scaled_key for workload in beyond_help}
    others = [(sizes[own.scaled_key], own) for own in suspects if own.scaled_key not in beyond_keys]
    others.sort(key=lambda pair: -pair[0].amount)
    for largest_first in group_pairs(((size.pool, size.resource), own) for size, own in others).values():
        yield from next(filter(None, (_without_next_replica(settled, [own]) for own in largest_first)), ())


def _beyond_help(
    settled: Simulator, workloads: list[GrowingWorkload], pools: Mapping[str, Sequence[str]]
) -> list[GrowingWorkload]:
    """Drop those that get a replica on new nodes. If none of the rest gets one, they did not hold each other up."""
    cluster = settled.session.cluster
    kinds = {}
    for pool, nodes in pools.items():
        for name in sorted(nodes):
            labels = cluster.nodes.objects[cluster.nodes.row_of[name]].metadata.labels
            kinds[pool, labels.get(INSTANCE_TYPE), zone_from_labels(labels)] = name
    count = 1
    while workloads:
        new_nodes = [AddNode(count, like=name) for name in kinds.values()]
        rest = _without_next_replica(settled, workloads, new_nodes)
        if len(rest) == len(workloads):
            break
        count *= 2 if len(rest) > count * len(kinds) else 1
        workloads = rest
    return workloads


def _without_next_replica(
    settled: Simulator, workloads: Sequence[GrowingWorkload], new_nodes: Sequence[AddNode] = ()
) -> list[GrowingWorkload]:
    """Add a replica to all these workloads at once, and return those that do not get it without preemption."""
    pending = {pod.key for pod in settled.tasks if pod.node is None}
    with settled.fork(without=pending) as fork:
        api_state = fork.api_state
        for change in new_nodes:
            change.apply(api_state)
        refused = set()
        for workload in workloads:
            known_count = len(api_state.objections)
            if owner := api_state.ownership.workload(workload.scaled_key):
                sender = "HorizontalPodAutoscaler" if workload.bounds else ""
                scale(api_state, owner, (replica_count(owner) or 0) + 1, sender=sender)
            if any(isinstance(response, Refused) for response in api_state.objections[known_count:]):
                refused.add(workload.key)
        with fork.session.scheduling_with(replace(fork.session.scheduler.options, preemption=False)):
            fork.settle()
        blocked = refused | {pod.workload for pod in fork.newly_unscheduled}
    return [workload for workload in workloads if workload.key in blocked]
