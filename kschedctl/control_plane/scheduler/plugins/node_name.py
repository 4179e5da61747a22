"""NodeName: a pod that names its node."""

from __future__ import annotations

import numpy as np

from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.cluster_event import Action, Interest, Resource
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import Plugin, PreFilterResult
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec, Reads
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.scheduler.framework.status import Code, Detail
from kschedctl.control_plane.scheduler.framework.verdicts import PASS, Verdicts
from kschedctl.control_plane.scheduler.plugins.signatures import SignatureFragments

REASON = "node(s) didn't match the requested node name"


class NodeName(Plugin[str, None]):
    """Rejects every node but the one in `spec.nodeName`."""

    spec = PluginSpec(
        name="NodeName",
        points=frozenset({ExtensionPoint.PRE_FILTER, ExtensionPoint.FILTER}),
        reads=Reads.NODES,
        judges_deferred_pods=True,
    )

    def signature(self, pod: PodRecord, cluster: ClusterState) -> SignatureFragments:
        """Return the node that the pod asks for."""
        return {"NodeName": pod.pod.node_name}

    def interests(self) -> tuple[Interest, ...]:
        """Requeue on new nodes."""
        return (Interest(Resource.NODE, Action.ADD),)

    def pre_filter(self, pod: PodRecord, cluster: ClusterState) -> PreFilterResult[str]:
        """Compute the name that the pod asks for; no other node can match."""
        node_name = pod.pod.node_name
        return PreFilterResult(node_name, nodes=frozenset({node_name}) if node_name else None)

    def filter(self, state: str, rows: Rows) -> Verdicts:
        """Reject all other nodes."""
        if not state:
            return PASS
        target_row = rows.cluster.nodes.row_of.get(state, -1)
        return Verdicts.reject(np.asarray(rows.index != target_row), Code.UNRESOLVABLE, REASON)

    def pre_filter_cause(self, pod: PodRecord, cluster: ClusterState) -> Cause:
        """Attribute the rejection to `spec.nodeName`."""
        return Cause(CauseCode.NODE_NAME, kind="Node", name=pod.pod.node_name)

    def details(self, state: str, rows: Rows, row: int) -> tuple[Detail, ...]:
        """Return which node the pod asks for."""
        text = f"spec.nodeName requires {state}"
        return (Detail(self.name, REASON, text, text, cause=Cause(CauseCode.NODE_NAME, kind="Node", name=state)),)
