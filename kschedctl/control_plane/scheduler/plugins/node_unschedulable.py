"""NodeUnschedulable: cordoned nodes."""

from __future__ import annotations

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.cluster_event import Interest
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import Plugin, PreFilterResult
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec, Reads
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.scheduler.framework.status import Code, Detail
from kschedctl.control_plane.scheduler.framework.verdicts import PASS, Verdicts
from kschedctl.control_plane.scheduler.plugins.signatures import SignatureFragments, tolerations_signature
from kschedctl.objects.node import Taint
from kschedctl.objects.pods.tolerations import is_tolerated
from kschedctl.objects.well_known import CORDON_TAINT

REASON = "node(s) were unschedulable"
_UNSCHEDULABLE_TAINT = Taint(key=CORDON_TAINT, effect="NoSchedule")


class NodeUnschedulable(Plugin[bool, None]):
    """Rejects nodes with `spec.unschedulable`, unless the pod tolerates the corresponding taint."""

    spec = PluginSpec(
        name="NodeUnschedulable",
        points=frozenset({ExtensionPoint.PRE_FILTER, ExtensionPoint.FILTER}),
        reads=Reads.NODES,
        reads_only_taints=True,
    )

    def signature(self, pod: PodRecord, cluster: ClusterState) -> SignatureFragments:
        """Return the tolerations."""
        return tolerations_signature(pod.pod.spec)

    def interests(self) -> tuple[Interest, ...]:
        """Requeue on uncordoned nodes and new tolerations."""
        from kschedctl.control_plane.scheduler.plugins.queueing_hints.nodes import cordon_interests

        allow_comparison = self.context.gates.enabled("TaintTolerationComparisonOperators")
        return cordon_interests(_UNSCHEDULABLE_TAINT, comparison_operators=allow_comparison)

    def pre_filter(self, pod: PodRecord, cluster: ClusterState) -> PreFilterResult[bool]:
        """Determine whether the pod may go to cordoned nodes."""
        allow_comparison = self.context.gates.enabled("TaintTolerationComparisonOperators")
        tolerations = pod.pod.spec.tolerations
        return PreFilterResult(is_tolerated(tolerations, _UNSCHEDULABLE_TAINT, allow_comparison=allow_comparison))

    def filter(self, state: bool, rows: Rows) -> Verdicts:
        """Reject cordoned rows."""
        if state:
            return PASS
        is_cordoned = rows.column(rows.cluster.nodes.unschedulable)
        return Verdicts.reject(np.asarray(is_cordoned), Code.UNRESOLVABLE, REASON)

    def details(self, state: bool, rows: Rows, row: int) -> tuple[Detail, ...]:
        """Report that the node is cordoned."""
        return (Detail(self.name, REASON, "cordoned", "Node is cordoned", cause=Cause(CauseCode.CORDONED)),)

    def detail_inputs(self, state: bool, rows: Rows) -> tuple[()]:
        """Return nothing, since all rows have the same details."""
        return ()

    def details_of(self, state: bool, rows: Rows, index: Ints) -> list[tuple[Detail, ...]]:
        """Return the same details for every row."""
        return [self.details(state, rows, 0)] * len(index)
