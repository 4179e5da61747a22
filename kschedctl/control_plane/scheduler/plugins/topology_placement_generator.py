"""TopologyPlacementGenerator: a placement for each value of a topology label."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.placement import Placement, PodGroupInfo
from kschedctl.control_plane.scheduler.framework.plugin import Plugin
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec
from kschedctl.control_plane.scheduler.framework.status import Code, Status

_UNKNOWN_DOMAIN_PREFIX = "cannot determine domain for already scheduled pods: "


class TopologyPlacementGenerator(Plugin[None, None]):
    """Generates placements sorted by name. kube-scheduler uses hash map order."""

    spec = PluginSpec(name="TopologyPlacementGenerator", points=frozenset({ExtensionPoint.PLACEMENT_GENERATE}))

    def generate_placements(
        self, group: PodGroupInfo, cluster: ClusterState, rows: Ints
    ) -> tuple[Placement, ...] | Status:
        """Return one placement per domain, or only the domain of any already scheduled members."""
        topology_key = group.topology_key
        if topology_key is None:
            return (Placement("", rows),)
        ignores_empty = self.context.facts.groups.ignores_empty_domains
        members = group.scheduled_pods
        scheduled_domain = _scheduled_pods_domain(members, topology_key, cluster, ignores_empty=ignores_empty)
        if isinstance(scheduled_domain, Status):
            return scheduled_domain
        rows_by_domain: dict[str, list[int]] = {}
        for row in rows.tolist():
            domain = cluster.nodes.labels(row).get(topology_key)
            if domain is not None and scheduled_domain in (None, domain) and (domain or not ignores_empty):
                rows_by_domain.setdefault(domain, []).append(row)
        return tuple(Placement(name, np.array(rows_by_domain[name], np.int64)) for name in sorted(rows_by_domain))


def _scheduled_pods_domain(
    pods: Sequence[PodRecord], topology_key: str, cluster: ClusterState, *, ignores_empty: bool
) -> str | Status | None:
    common_domain: str | None = None
    for pod in pods:
        row = int(cluster.pods.node[pod.id])
        if row < 0:
            missing = f'nodeinfo not found for node name "{pod.pod.node_name}"'
            return _unknown_domain_status(f"getting node for pod {pod.full_name}: {missing}")
        domain = cluster.nodes.labels(row).get(topology_key)
        if domain is None:
            return _unknown_domain_status(f"no topology domain found for pod {pod.full_name}")
        if ignores_empty and not domain:
            return _unknown_domain_status(f"empty topology domain found for pod {pod.full_name}")
        if common_domain and common_domain != domain:
            domains_text = f'"{common_domain}", "{domain}"' if ignores_empty else f"{common_domain}, {domain}"
            return _unknown_domain_status(f"more than 1 domain found for pod group: {domains_text}")
        common_domain = domain
    return common_domain


def _unknown_domain_status(error_detail: str) -> Status:
    return Status(Code.ERROR, (_UNKNOWN_DOMAIN_PREFIX + error_detail,))
