"""Caveats and notes on a prediction of Karpenter's nodes."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.autoscaling.instance_types.model import SPOT
from kschedctl.autoscaling.karpenter.cluster_view import ApiReader
from kschedctl.autoscaling.karpenter.constraints import untolerated
from kschedctl.autoscaling.karpenter.hosts import PlannedClaim
from kschedctl.autoscaling.karpenter.node_classes import NodeClassTypes, unmodeled_settings
from kschedctl.autoscaling.results import NewNode
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.karpenter import CapacityBuffer, Ec2NodeClass, NodeClaim, NodeOverlay, NodePool
from kschedctl.objects.pod_requests import EPHEMERAL_STORAGE, is_extended_resource


def cluster_caveats(api: ApiReader) -> Iterator[str]:
    """Describe the features in use that are not simulated."""
    for kind in (NodeOverlay, CapacityBuffer):
        if api.all(kind):
            yield f"{kind.__name__} objects are not simulated"
    if any(not (c.status.provider_id or c.status.node_name or c.is_deleting) for c in api.all(NodeClaim)):
        yield "NodeClaims that have not launched yet are ignored; Karpenter waits for them"
    for pool in api.all(NodePool):
        reference = pool.spec.template.spec.node_class_ref
        if pool.spec.replicas:
            yield f"NodePool {pool.name} is static; its missing nodes are not replaced"
        elif not reference.is_ec2:
            yield f"{reference.kind}.{reference.group} is not read; assuming the rules of the AWS provider"
        elif node_class := api.find(Ec2NodeClass, reference.name):
            for setting in unmodeled_settings(node_class.spec):
                yield f"EC2NodeClass {reference.name}: {setting} are not simulated"


def launch_caveats(api: ApiReader, claim: PlannedClaim, known: NodeClassTypes, new: NewNode) -> Iterator[str]:
    """Describe what must hold for a new node to come up."""
    pool = claim.template.pool
    spec = pool.spec.template.spec
    kubelet = (api.find(Ec2NodeClass, spec.node_class_ref.name) or Ec2NodeClass()).spec.kubelet
    is_tuned = (
        kubelet.kube_reserved or kubelet.system_reserved or kubelet.eviction_hard or kubelet.pods_per_core
    )
    if new.instance_type in known.borrowed and (is_tuned or EPHEMERAL_STORAGE in claim.requested):
        yield f"the disk size and reserved resources of {new.instance_type} come from another node class"
    for resource in sorted(filter(is_extended_resource, claim.requested.keys() - known.advertised)):
        if not any(_is_device_plugin(daemon_set, new) for daemon_set in api.all(DaemonSet)):
            yield f"found no device plugin for NodePool {pool.name}; assuming that its nodes advertise {resource}"
    if (new.instance_type, new.zone) in known.unverified:
        yield f"assuming that {new.instance_type} is offered in {new.zone}, where the cluster has no such node"
    if known.is_partial and any(requirement.min_values for requirement in spec.requirements):
        yield f"NodePool {pool.name}: minValues cannot be checked without a full list of instance types"
    if known.lacks_daemon_sets and not new.like:
        yield "no DaemonSets in the input (kubectl get daemonsets -A), so new nodes lack their pods"
    if known.assumes_defaults:
        yield f"node class {spec.node_class_ref.name} is not in the input; assuming default kubelet settings"
    agents = [*(d.spec.template.spec for d in api.all(DaemonSet)), *(pod.spec for pod in known.model_daemons)]
    for taint in spec.startup_taints:
        if all(untolerated(agent.tolerations, [taint]) for agent in agents):
            yield f"NodePool {pool.name}: no DaemonSet tolerates startup taint {taint}; assuming it is removed"


def _is_device_plugin(daemon_set: DaemonSet, new: NewNode) -> bool:
    """Ignore node selectors, because feature discovery adds the labels that device plugins select later."""
    spec = daemon_set.spec.template.spec
    names = (daemon_set.name, *(container.image for container in spec.containers))
    return any("device-plugin" in name for name in names) and not untolerated(
        spec.tolerations, new.node.spec.taints
    )


def launch_notes(known: NodeClassTypes, new: NewNode) -> Iterator[str]:
    """Describe why the real node may differ."""
    if known.is_partial:
        yield "only some instance types are known, so the number and size of nodes may differ"
    elif new.price is None:
        yield "prices are unknown, so each node has the smallest instance type that fits"
    elif new.capacity_type == SPOT:
        yield "the cloud provider may choose another spot offering than the cheapest"
