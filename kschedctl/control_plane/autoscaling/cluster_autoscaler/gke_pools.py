"""Find the instance groups of a GKE pool by their names, since an empty group has no node with the pool's label.

GKE has one group for each zone of a pool, named `gke-CLUSTER-POOL-HASH-grp`, and cuts off long names in it.
The rule for that comes from the names of real nodes: `CLUSTER-POOL` has at most 33 characters, and neither name is cut
below 16. Cluster Autoscaler needs no such rule, because it asks GCE for each group's base instance name.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_group_members import GKE_POOL

_GROUP_NAME: Final = re.compile(r"[^/]+/gke-(.{3,60})-[0-9a-f]{8}-grp")
_NODE_NAME: Final = re.compile(r"gke-(.{3,60})-[0-9a-f]{8}-\w{4}")
_MIN_CUT_LENGTH: Final = 16
"""A shorter name is taken to be whole."""
_MAX_JOINED_LENGTH: Final = 33


def groups_of_gke_pool(pool: str, groups: Iterable[str], nodes: Sequence[Node]) -> list[str]:
    """Return the groups, each as `ZONE/NAME`, that belong to a pool.

    The nodes show the cluster's name, so that pool `gpu` does not get the groups of pool `large-gpu`.
    """
    known_clusters = set[str]()
    for node in nodes:
        if match := _NODE_NAME.fullmatch(node.name):
            known_clusters.update(_cluster_names(match[1], node.metadata.labels.get(GKE_POOL, "")))
    groups_by_cluster: dict[str, list[str]] = {}
    for group in groups:
        if match := _GROUP_NAME.fullmatch(group):
            for cluster in _cluster_names(match[1], pool):
                groups_by_cluster.setdefault(cluster, []).append(group)
    for cluster in sorted(groups_by_cluster, key=len):
        is_known = any(_stands_for(cluster, known) or _stands_for(known, cluster) for known in known_clusters)
        if is_known or not known_clusters:
            return groups_by_cluster[cluster]
    return []


def _cluster_names(cluster_and_pool: str, pool: str) -> Iterator[str]:
    """Yield the first part of `CLUSTER-POOL`, if the rest names a pool."""
    may_be_cut = len(cluster_and_pool) >= _MAX_JOINED_LENGTH
    for hyphen in re.finditer("-", cluster_and_pool):
        rest = cluster_and_pool[hyphen.end() :]
        if rest == pool or (may_be_cut and _stands_for(rest, pool)):
            yield cluster_and_pool[: hyphen.start()]


def _stands_for(part: str, name: str) -> bool:
    return part == name or (len(part) >= _MIN_CUT_LENGTH and name.startswith(part))
