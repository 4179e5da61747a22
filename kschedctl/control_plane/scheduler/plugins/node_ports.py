"""NodePorts: host ports that are taken."""

from __future__ import annotations

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Mask
from kschedctl.control_plane.scheduler.cache.host_ports import HostPort, ports_conflict
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.cluster_event import Interest
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import Plugin, PreFilterResult
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec, Reads
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.scheduler.framework.status import Code, Detail
from kschedctl.control_plane.scheduler.framework.verdicts import Verdicts
from kschedctl.control_plane.scheduler.plugins.signatures import SignatureFragments

REASON = "node(s) didn't have free ports for the requested pod ports"


class NodePorts(Plugin[tuple[HostPort, ...], None]):
    """Rejects nodes on which any requested host port is in use."""

    spec = PluginSpec(
        name="NodePorts",
        points=frozenset({ExtensionPoint.PRE_FILTER, ExtensionPoint.FILTER}),
        reads=Reads.ROW,
        filter_state_missing='reading "PreFilterNodePorts" from cycleState: not found',
    )

    def signature(self, pod: PodRecord, cluster: ClusterState) -> SignatureFragments:
        """Return the numbers of the host ports."""
        return {"HostPorts": sorted({port[2] for port in pod.pod_class.ports})}

    def interests(self) -> tuple[Interest, ...]:
        """Requeue on freed host ports and new nodes."""
        from kschedctl.control_plane.scheduler.plugins.queueing_hints.ports import NODE_PORTS_INTERESTS

        return NODE_PORTS_INTERESTS

    def pre_filter(self, pod: PodRecord, cluster: ClusterState) -> PreFilterResult[tuple[HostPort, ...]]:
        """Compute the wanted ports. Skip if the pod wants none."""
        ports = pod.pod_class.ports
        return PreFilterResult(ports, skip=not ports)

    def filter(self, state: tuple[HostPort, ...], rows: Rows) -> Verdicts:
        """Reject rows on which a requested host port is in use."""
        has_port_conflict: Mask = np.zeros(len(rows), bool)
        for port in state:
            has_port_conflict |= rows.port_conflicts(port)
        return Verdicts.reject(has_port_conflict, Code.UNSCHEDULABLE, REASON)

    def details(self, state: tuple[HostPort, ...], rows: Rows, row: int) -> tuple[Detail, ...]:
        """Name each conflicting port and the pod that holds it."""
        details = []
        for port in state:
            holder = _pod_using_port(rows, row, port)
            if holder is not None:
                port_and_protocol = f"{port[2]}/{port[1]}"
                cause = Cause(CauseCode.HOST_PORT, port_and_protocol, "Pod", holder.namespace, holder.name)
                subject = f"Host port {port_and_protocol} is in use"
                details.append(Detail(self.name, REASON, subject, f"{subject} by {holder.full_name}", cause=cause))
        return tuple(details)


def _pod_using_port(rows: Rows, row: int, port: HostPort) -> PodRecord | None:
    for pod in rows.pods(row):
        pod_record = rows.cluster.pods.records[pod]
        if any(ports_conflict(port, used_port) for used_port in pod_record.pod_class.ports):
            return pod_record
    return None
