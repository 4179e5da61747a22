"""What more nodes cannot help. Answers about capacity set it aside, name it, and hold for the rest.

That is a pending pod that no new node takes, a pod that is pinned to what is lost, and the growth of a store beyond
its disks. Nothing is removed from the cluster: such pods keep their requests and their nodes.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from itertools import chain
from math import isqrt
from typing import TYPE_CHECKING

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.instance_types.labels import zone_from_labels
from kschedctl.control_plane.autoscaling.results import NoScaleUpCode
from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.scheduler.volumes.claims import volume_capacity, volume_class_name
from kschedctl.control_plane.scheduler.volumes.near_misses import is_static_volume, unfit_fields
from kschedctl.control_plane.scheduler.volumes.unscheduled_claims import pvc_names
from kschedctl.control_plane.workloads.controllers import is_recreated
from kschedctl.control_plane.workloads.daemon_set import matches_node
from kschedctl.control_plane.workloads.stateful_set import desired_ordinals
from kschedctl.control_plane.workloads.uneven_labels import required_labels, selected_label_keys, uneven_labels
from kschedctl.control_plane.workloads.workload import WorkloadKey, workload_key
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.nodes.node_pools import pool_or_instance_type
from kschedctl.objects.pod import Pod
from kschedctl.objects.selectors import NodeTerm, Requirement, lenient_node_terms, required_node_affinity
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim, StorageClass
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.simulation.pods.tracked_pod import PodOrigin, TrackedPod
from kschedctl.simulation.store import Store
from kschedctl.whatif.own_nodes import node_demands, volume_affinities

if TYPE_CHECKING:
    from kschedctl.simulation.simulator import Simulator
    from kschedctl.simulation.state.api_state import ApiState


def pending_beyond_help(settled: Simulator, new_nodes: Sequence[Callable[[ApiState], None]]) -> frozenset[str]:
    """Name the pods that were already pending, and stay so however often each of `new_nodes` adds its node."""
    names = {pod.name for pod in settled.tasks if _is_left_pending(pod)}
    if not (names and new_nodes):
        return frozenset()
    with settled.fork() as fork:
        waiting = list(fork.tasks)
        count = 1
        while names:
            for add_node in [*new_nodes] * count:
                add_node(fork.api_state)
            fork.settle()
            if not any(pod.placed for pod in waiting):  # so the last nodes were empty, and still of no use
                break
            names -= {pod.name for pod in waiting if pod.placed}
            waiting = [pod for pod in waiting if not pod.placed]
            count *= 2
    return frozenset(names)


def _is_left_pending(pod: TrackedPod) -> bool:
    """Leave out what a few more nodes prove nothing about: gangs, other schedulers and pools at their limit."""
    is_at_limit = any(reason.code is NoScaleUpCode.LIMIT for reason in pod.no_scale_up_reasons)
    is_judged = pod.outcome in (Outcome.UNSCHEDULABLE, Outcome.GATED) and not pod.pod.spec.pod_group
    return pod.was_pending and not pod.placed and is_judged and not is_at_limit


def is_pinned(pod: Pod, node: str, store: ApiState, zones: Collection[str] = ()) -> bool:
    """Return whether a pod that ran on a `node` can run only there, or has a volume that is only in some `zones`."""

    def names_host(rule: Requirement) -> bool:
        return rule.key in (HOSTNAME, "metadata.name") and len(set(rule.values)) == 1

    def names_place(rule: Requirement) -> bool:  # each storage driver has its own label keys
        return names_host(rule) or set(rule.values) <= (set(zones) if rule.key.endswith("zone") else {node})

    volumes = (terms for claim, terms in volume_affinities(pod, store.find) if claim in pod.spec.claim_names)
    affinity = required_node_affinity(pod.spec)
    return bool(
        node_demands(pod, store.find).pinned_node
        or HOSTNAME in (pod.spec.node_selector or {})
        or (affinity and _requires(lenient_node_terms(affinity), names_host))
        or any(_requires(terms, names_place) for terms in volumes)
        or _selects_marked_node(pod, node, store)
    )


def _selects_marked_node(pod: Pod, name: str, store: ApiState) -> bool:
    """Return whether a pod selects one node by a label that the rest of its pool lacks, and so would a new node.

    The nodes of the input count too, so that a plan cannot pin a pod by removing its other nodes.
    """
    node = store.original.find(Node, name) if selected_label_keys(pod.spec) else None
    if node is None:
        return False
    spec = replace(pod.spec, node_name="", topology_spread_constraints=())
    nodes = store.original.nodes
    sample = nodes[:: isqrt(len(nodes))]  # the nodes of the pod's pool may be the last of thousands
    if any(other.name != name and matches_node(spec, other) for other in chain(sample, nodes, store.nodes)):
        return False
    pool = pool_or_instance_type(node)
    peers = [other for other in nodes if pool and pool_or_instance_type(other) == pool]
    return NODE_POOL not in node.metadata.labels and bool(required_labels(spec, node, uneven_labels(peers)))


def _requires(terms: Sequence[NodeTerm], is_narrow: Callable[[Requirement], bool]) -> bool:
    """Return whether all terms, which are alternatives, have the same narrow requirement."""
    values_by_term = [
        {tuple(rule.values) for rule in (*term.expressions, *term.fields) if rule.operator == "In" and is_narrow(rule)}
        for term in terms
    ]
    return bool(terms and set.intersection(*values_by_term))


def is_pinned_to_lost(pod: TrackedPod, nodes: Collection[str], store: ApiState, zones: Collection[str] = ()) -> bool:
    """Return whether a replacement can run only on lost nodes. A pinned pod that is preempted lacks capacity."""
    is_displaced = pod.origin is PodOrigin.DISPLACED and pod.running_on in nodes
    return is_displaced and is_pinned(pod.pod, pod.running_on, store, zones)


def pinned_workloads(store: ApiState, *, to_zones: bool = False) -> set[WorkloadKey]:
    """Return the workloads that have a pod which is pinned to its node, or with `to_zones`, also to its zone."""
    zones = {node.name: [zone_from_labels(node.metadata.labels)] if to_zones else [] for node in store.nodes}
    pods = filter(is_recreated, store.pods_on(zones))
    samples = {(store.workload_of(pod), *pvc_names(pod)): pod for pod in pods}.values()
    return {
        store.workload_of(pod)
        for pod in samples
        if is_pinned(pod, pod.spec.node_name, store, zones[pod.spec.node_name])
    }


def spare_disks(stateful_sets: Iterable[StatefulSet], store: Store) -> dict[WorkloadKey, int]:
    """Count the further replicas that have volumes, for each StatefulSet whose volumes no provisioner creates.

    StatefulSets that can use the same PVs take turns.
    """
    volumes = sorted(store.all(PersistentVolume), key=lambda volume: volume_capacity(volume).nano)
    free = [volume for volume in volumes if volume.spec.claim_ref is None and volume.status.phase != "Bound"]
    reserved = {(claim.namespace, claim.name) for volume in volumes if (claim := volume.spec.claim_ref)}
    turns = [(owner, templates) for owner in stateful_sets if (templates := list(_static_templates(owner, store)))]
    counts = {workload_key(owner): 0 for owner, _ in turns}
    while turns:
        owner, templates = turns.pop(0)
        suffix = f"{owner.name}-{desired_ordinals(owner).stop + counts[workload_key(owner)]}"
        if all(
            (owner.namespace, f"{template.name}-{suffix}") in reserved or _take_volume(free, template, class_name)
            for template, class_name in templates
        ):
            counts[workload_key(owner)] += 1
            turns.append((owner, templates))
    return counts


def _static_templates(owner: StatefulSet, store: Store) -> Iterator[tuple[PersistentVolumeClaim, str]]:
    """Yield the PVC templates that need an existing PV, each with the StorageClass of the first replica's."""
    for template in owner.spec.volume_claim_templates:
        name = f"{template.name}-{owner.name}-{desired_ordinals(owner).start}"
        claim = store.find(PersistentVolumeClaim, name, owner.namespace)
        if claim and (volume := store.find(PersistentVolume, claim.spec.volume_name)):
            class_name = template.spec.storage_class_name or volume_class_name(volume)
            if is_static_volume(volume, store.find(StorageClass, class_name)):
                yield template, class_name


def _take_volume(free: list[PersistentVolume], claim: PersistentVolumeClaim, class_name: str) -> bool:
    for index, volume in enumerate(free):
        if volume_class_name(volume) == class_name and not any(unfit_fields(volume, claim)):
            del free[index]
            return True
    return False
