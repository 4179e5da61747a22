"""Caveats and notes on a prediction of Karpenter's nodes."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.autoscaling.instance_types.model import SPOT
from kschedctl.autoscaling.karpenter.cluster_view import ApiReader
from kschedctl.autoscaling.karpenter.constraints import untolerated
from kschedctl.autoscaling.karpenter.node_classes import NodeClassTypes, unmodeled_settings
from kschedctl.autoscaling.results import NewNode
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.karpenter import CapacityBuffer, Ec2NodeClass, NodeClaim, NodeOverlay, NodePool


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


def launch_caveats(api: ApiReader, pool: NodePool, known: NodeClassTypes, new: NewNode) -> Iterator[str]:
    """Describe what must hold for a new node to come up."""
    spec = pool.spec.template.spec
    if (new.instance_type, new.zone) in known.unverified:
        yield f"assuming that {new.instance_type} is offered in {new.zone}, where the cluster has no such node"
    if known.is_partial and any(requirement.min_values for requirement in spec.requirements):
        yield f"NodePool {pool.name}: minValues cannot be checked without a full list of instance types"
    if known.assumes_defaults:
        yield f"node class {spec.node_class_ref.name} is not in the input; assuming default kubelet settings"
    agents = [*(d.spec.template.spec for d in api.all(DaemonSet)), *(pod.spec for pod in known.model_daemons)]
    for taint in spec.startup_taints:
        if all(untolerated(agent.tolerations, [taint]) for agent in agents):
            yield f"NodePool {pool.name}: no DaemonSet tolerates startup taint {taint}; assuming it is removed"


def launch_notes(known: NodeClassTypes, new: NewNode) -> Iterator[str]:
    """Describe why the real node may differ."""
    if known.is_partial:
        yield "only some instance types are known, so the number and size of nodes may differ"
    elif new.price is None:
        yield "prices are unknown, so each node has the smallest instance type that fits"
    elif new.capacity_type == SPOT:
        yield "the cloud provider may choose another spot offering than the cheapest"
