"""Match nodes to Cluster Autoscaler's node groups, whose status lists no members, by each provider's naming."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import Final

from kschedctl.objects.node import Node
from kschedctl.objects.well_known import BETA_ZONE, ZONE

NODE_GROUP_ANNOTATION: Final = "kschedctl.dev/node-group"
"""The annotation that names the group of a simulated node, or of a node in a redacted snapshot."""
GKE_POOL: Final = "cloud.google.com/gke-nodepool"
AKS_POOL: Final = ("kubernetes.azure.com/agentpool", "agentpool")
_EKS_POOL: Final = "eks.amazonaws.com/nodegroup"
_EKSCTL_POOL: Final = "alpha.eksctl.io/nodegroup-name"
_KOPS_POOL: Final = "kops.k8s.io/instancegroup"
CLOUD_GROUP_LABELS: Final = (_EKS_POOL, _EKSCTL_POOL, _KOPS_POOL, GKE_POOL, *AKS_POOL)
"""The pool labels that a provider sets. A label such as `pool` does not prove that a cloud group exists."""
_CAPI_OWNER: Final = "cluster.x-k8s.io/owner-name"
_CAPI_MACHINE: Final = "cluster.x-k8s.io/machine"
_OPENSHIFT_MACHINE: Final = "machine.openshift.io/machine"
MACHINE_ANNOTATIONS: Final = (_CAPI_OWNER, _CAPI_MACHINE, _OPENSHIFT_MACHINE)

_GROUP_NAME_PATTERNS: Final = (
    ("eks", r"eks-(.+)-[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"),
    ("eksctl", r"eksctl-.+?-nodegroup-(.+)-NodeGroup-\w+"),
    ("kops", r"([^./]+)\.[^/]+"),
    ("gce", r"([^/]+)/([^/]+?)(?:-grp)?"),
    ("aks", r"aks-(\w+)-[0-9]+-vmss"),
    ("aks", r"aks(\w{1,6})"),  # Windows
    ("aks-vms", r"(\w+)/(\w+)"),
    ("scale-set", r"(.+)"),
    ("machines", r"Machine(?:Set|Pool)/[^/]+/(.+)"),
    ("machine-deployment", r"MachineDeployment/[^/]+/(.+)"),
)
_GENERATED_FROM_POOL: Final = ("eks", "eksctl", "aks", "machines", "machine-deployment")
_NODE_NAME_PATTERNS: Final = (
    ("(.*)0[0-9a-z]{5}", "learn.microsoft.com: Understand instance IDs for Azure Virtual Machine Scale Set VMs"),
    ("(.+)-[0-9a-f]{12,16}", "kubernetes/autoscaler: cloudprovider/hetzner/hetzner_node_group.go, newNodeName"),
)
"""Node names that start with the name of their group, each with its source."""
_MAX_NAME_LENGTH: Final = 600


def short_group_name(name: str) -> str:
    """Shorten the URL of a GCE instance group to `ZONE/NAME`, and return any other name unchanged."""
    match name.split("/"):
        case [*_, "zones", zone, "instanceGroups" | "instanceGroupManagers", group]:
            return f"{zone}/{group}"
    return name


def pool_of_group(name: str) -> str:
    """Return the pool from whose name a provider has generated a group's, or else the group's own name."""
    if name.isalnum() or len(name) > _MAX_NAME_LENGTH:  # a plain word may start with a provider's prefix by chance
        return name
    for naming_scheme, pattern in _GROUP_NAME_PATTERNS:
        if naming_scheme in _GENERATED_FROM_POOL and (match := re.fullmatch(pattern, name)):
            return match[1]
    return name


class GroupMatcher:
    """Finds the group of a node among some group names."""

    def __init__(self, groups: Iterable[str]) -> None:
        self._groups_by_lookup_key: dict[tuple[str | None, ...], set[str]] = {}
        for group in groups:
            name = short_group_name(group)
            self._groups_by_lookup_key["annotation", name] = {group}
            for naming_scheme, pattern in _GROUP_NAME_PATTERNS if len(name) <= _MAX_NAME_LENGTH else ():
                if match := re.fullmatch(pattern, name):
                    self._groups_by_lookup_key.setdefault((naming_scheme, *match.groups()), set()).add(group)

    def group_for_node(self, node: Node) -> str | None:
        """Return a node's group, or None if no group or more than one matches."""
        return self._first_unique_match(_node_lookup_keys(node))

    def group_by_name(self, name: str) -> str | None:
        """Return the only group that has a name, or that belongs to the pool with that name."""
        naming_schemes = ("annotation", *(naming_scheme for naming_scheme, _ in _GROUP_NAME_PATTERNS))
        return self._first_unique_match((naming_scheme, short_group_name(name)) for naming_scheme in naming_schemes)

    def _first_unique_match(self, lookup_keys: Iterable[tuple[str | None, ...]]) -> str | None:
        for lookup_key in lookup_keys:
            if len(groups := self._groups_by_lookup_key.get(lookup_key, ())) == 1:
                return next(iter(groups))
        return None


def _node_lookup_keys(node: Node) -> Iterator[tuple[str | None, ...]]:
    metadata = node.metadata
    labels = node.metadata.labels
    annotations = node.metadata.annotations
    yield "annotation", short_group_name(annotations.get(NODE_GROUP_ANNOTATION, ""))
    yield "eks", labels.get(_EKS_POOL)
    yield "eksctl", labels.get(_EKSCTL_POOL)
    yield "kops", labels.get(_KOPS_POOL)
    match node.spec.provider_id.split("/"):
        case ["gce:", "", _, gce_zone, instance]:
            yield "gce", gce_zone, _without_suffix(instance)
        case ["azure:", *_, scale_set, "virtualMachines", _]:
            yield "scale-set", scale_set
    # Without a provider ID, rely on nodes being named after their instances.
    name_prefix = node.name
    zone = metadata.first_label((ZONE, BETA_ZONE))
    while name_prefix := _without_suffix(name_prefix):
        yield "gce", zone, name_prefix
    for pattern, _source in _NODE_NAME_PATTERNS:
        if match := re.fullmatch(pattern, node.name):
            yield "scale-set", match[1]
    yield "aks", metadata.first_label(AKS_POOL)
    yield "aks-vms", metadata.first_label(AKS_POOL), labels.get("node.kubernetes.io/instance-type")
    machine_name = annotations.get(_CAPI_MACHINE) or annotations.get(_OPENSHIFT_MACHINE, "").rpartition("/")[2]
    machine_owner_name = annotations.get(_CAPI_OWNER) or _without_suffix(machine_name)
    yield "machines", machine_owner_name
    yield "machine-deployment", _without_suffix(machine_owner_name)
    for pool_label in CLOUD_GROUP_LABELS:  # a group that was created by hand may have just the name of its pool
        yield "scale-set", labels.get(pool_label)


def _without_suffix(name: str) -> str:
    return name.rpartition("-")[0]
