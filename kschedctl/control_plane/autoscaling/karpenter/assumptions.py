"""Caveats and notes on a prediction of Karpenter's nodes."""

from __future__ import annotations

from collections.abc import Iterator
from math import ceil, log2

from kschedctl.control_plane.autoscaling.instance_types.model import SPOT
from kschedctl.control_plane.autoscaling.karpenter.cluster_view import ApiReader
from kschedctl.control_plane.autoscaling.karpenter.constraints import first_untolerated_taint
from kschedctl.control_plane.autoscaling.karpenter.expected_memory import memory_shortfall
from kschedctl.control_plane.autoscaling.karpenter.extended_resources import overlay_caveats
from kschedctl.control_plane.autoscaling.karpenter.hosts import PlannedClaim
from kschedctl.control_plane.autoscaling.karpenter.node_classes import NodeClassTypes, unmodeled_settings
from kschedctl.control_plane.autoscaling.results import NewNode
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.karpenter import CapacityBuffer, Ec2NodeClass, NodeClaim, NodeOverlay, NodePool
from kschedctl.objects.node import Node
from kschedctl.objects.pods.pod_requests import CPU, EPHEMERAL_STORAGE, MEMORY, is_extended_resource, pod_requests
from kschedctl.objects.quantity import ZERO, parse_quantity
from kschedctl.objects.well_known import INSTANCE_TYPE


def cluster_caveats(api: ApiReader) -> Iterator[str]:
    """Describe the features in use that are not simulated."""
    yield from overlay_caveats(api.all(NodeOverlay))
    if api.all(CapacityBuffer):
        yield "CapacityBuffer objects are not simulated"
    if any(
        not (claim.status.provider_id or claim.status.node_name or claim.is_deleting) for claim in api.all(NodeClaim)
    ):
        yield "NodeClaims that have not launched yet are ignored; Karpenter waits for them"
    for pool in api.all(NodePool):
        node_class_ref = pool.spec.template.spec.node_class_ref
        if pool.spec.replicas:
            yield f"NodePool {pool.name} is static; its missing nodes are not replaced"
        elif not node_class_ref.is_ec2:
            yield f"{node_class_ref.kind}.{node_class_ref.group} is not read; assuming the rules of the AWS provider"
        elif node_class := api.find(Ec2NodeClass, node_class_ref.name):
            for unmodeled_setting in unmodeled_settings(node_class.spec):
                yield f"EC2NodeClass {node_class_ref.name}: {unmodeled_setting} are not simulated"


def launch_caveats(
    api: ApiReader, claim: PlannedClaim, class_types: NodeClassTypes, new_node: NewNode
) -> Iterator[str]:
    """Describe what must hold for a new node to come up."""
    pool = claim.template.pool
    spec = pool.spec.template.spec
    kubelet = (api.find(Ec2NodeClass, spec.node_class_ref.name) or Ec2NodeClass()).spec.kubelet
    has_overrides = kubelet.kube_reserved or kubelet.system_reserved or kubelet.eviction_hard or kubelet.pods_per_core
    is_borrowed = new_node.instance_type in class_types.borrowed_types
    if is_borrowed and (has_overrides or EPHEMERAL_STORAGE in claim.requested):
        yield f"the disk size and reserved resources of {new_node.instance_type} come from another node class"
    if spec.node_class_ref.is_ec2 and _is_within_memory_margin(api, claim, class_types, new_node):
        yield (
            f"the size of {new_node.instance_type} comes from node {new_node.like_node}, which Karpenter did not "
            f"launch. Karpenter assumes less memory (VM_MEMORY_OVERHEAD_PERCENT is {class_types.vm_memory_overhead}), "
            "so it may launch no node for a pod this large"
        )
    # Karpenter may have learned the real size since it created its NodeClaims, so they prove no refusal.
    specs = (pod.spec for pod in claim.pods)
    shortfall = memory_shortfall(specs, api.all(NodeClaim), INSTANCE_TYPE, new_node.instance_type)
    if shortfall and new_node.like_node:
        yield (
            f"a pod requests {shortfall.requested} of memory, but Karpenter expects only {shortfall.expected} on "
            f"{new_node.instance_type}. Its NodeClaims have less than its Nodes, so it may launch no node"
        )
    for resource in sorted(filter(is_extended_resource, claim.requested.keys() - class_types.advertised_resources)):
        if not any(_is_device_plugin(daemon_set, new_node) for daemon_set in api.all(DaemonSet)):
            yield f"found no device plugin for NodePool {pool.name}; assuming that its nodes advertise {resource}"
    if class_types.earlier_zones and new_node.zone not in class_types.earlier_zones:
        yield (
            f"EC2NodeClass {spec.node_class_ref.name} has no subnet in {new_node.zone} now; assuming that the "
            "subnetSelectorTerms in its manifest select one"
        )
    if (new_node.instance_type, new_node.zone) in class_types.unverified_offerings:
        yield (
            f"assuming that {new_node.instance_type} is offered in {new_node.zone}, where the cluster has no such node"
            " (see --instance-types)"
        )
    if class_types.is_partial and any(requirement.min_values for requirement in spec.requirements):
        yield f"NodePool {pool.name}: minValues cannot be checked without a full list of instance types"
    if class_types.lacks_daemon_sets and not new_node.like_node:
        yield "no DaemonSets in the input (kubectl get daemonsets -A), so new nodes lack their pods"
    if class_types.assumes_defaults:
        yield f"node class {spec.node_class_ref.name} is not in the input; assuming default kubelet settings"
    daemon_specs = [daemon_set.spec.template.spec for daemon_set in api.all(DaemonSet)]
    daemon_specs += [pod.spec for pod in class_types.sample_daemon_pods]
    for taint in spec.startup_taints:
        if all(first_untolerated_taint(daemon_spec.tolerations, [taint]) for daemon_spec in daemon_specs):
            yield f"NodePool {pool.name}: no DaemonSet tolerates startup taint {taint}; assuming it is removed"


def _is_within_memory_margin(
    api: ApiReader, claim: PlannedClaim, class_types: NodeClassTypes, new_node: NewNode
) -> bool:
    """Return whether a pod fits a real node, but not Karpenter's estimate for a type that it has never launched."""
    sample = api.find(Node, new_node.like_node)
    if sample is None or new_node.instance_type in class_types.launched_types:
        return False
    cpu, memory = (parse_quantity(sample.status.capacity.get(name, 0)).nano for name in (CPU, MEMORY))
    if cpu <= 0 or memory <= 0:
        return False
    # Most types have a power of two in GiB per vCPU. For the others, the real capacity is a lower bound.
    nominal = cpu * 2 ** ceil(log2(memory / cpu))
    margin = int(memory - (nominal if nominal < 1.1 * memory else memory) * (1 - class_types.vm_memory_overhead))
    largest = max((pod_requests(pod.spec).get(MEMORY, ZERO).nano for pod in claim.pods), default=0)
    return margin > 0 and not claim.options & claim.template.available(MEMORY).at_least(largest + margin)


def _is_device_plugin(daemon_set: DaemonSet, new_node: NewNode) -> bool:
    """Ignore node selectors, because feature discovery adds the labels that device plugins select later."""
    spec = daemon_set.spec.template.spec
    name_and_images = (daemon_set.name, *(container.image for container in spec.containers))
    is_plugin = any("device-plugin" in name for name in name_and_images)
    return is_plugin and not first_untolerated_taint(spec.tolerations, new_node.node.spec.taints)


def launch_notes(class_types: NodeClassTypes, new_node: NewNode) -> Iterator[str]:
    """Describe why the real node may differ."""
    if class_types.is_partial:
        yield "only some instance types are known, so the number and size of nodes may differ"
    elif new_node.price is None:
        yield "prices are unknown, so each node has the smallest instance type that fits"
    elif new_node.capacity_type == SPOT:
        yield "the cloud provider may choose another spot offering than the cheapest"
