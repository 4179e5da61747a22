"""DeferredPodScheduling: restricts a running pod with a deferred in-place resize to its own node."""

from __future__ import annotations

import numpy as np

from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.cluster_event import Action, ClusterEvent, Interest, Resource
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import Plugin, PreFilterResult
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec, Reads
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.scheduler.framework.status import Code, Detail
from kschedctl.control_plane.scheduler.framework.verdicts import PASS, Verdicts, first_failures
from kschedctl.control_plane.scheduler.plugins.signatures import SignatureFragments

REASON_OTHER_NODE = "pod assigned to different node"
REASON_NO_PREEMPTION = "node had resize preemption disabled"


class DeferredPodScheduling(Plugin[str, None]):
    """Allows only the pod's current node, and only if that node permits resize preemption."""

    spec = PluginSpec(
        name="DeferredPodScheduling",
        points=frozenset(
            {ExtensionPoint.PRE_FILTER, ExtensionPoint.FILTER, ExtensionPoint.PERMIT, ExtensionPoint.BIND}
        ),
        reads=Reads.NODES,
        judges_deferred_pods=True,
    )

    def signature(self, pod: PodRecord, cluster: ClusterState) -> SignatureFragments | None:
        """Return an empty signature, or None for a resize and in versions in which the plugin prevents batching."""
        return {} if self.context.facts.resizes_are_queued and not pod.pod.is_resize_deferred else None

    def interests(self) -> tuple[Interest, ...]:
        """Requeue when the pod's node starts to allow resize preemption."""
        actions = Action.ADD | Action.UPDATE_NODE_PREEMPTION_POLICY
        return (Interest(Resource.NODE, actions, _node_now_allows_preemption),)

    def pre_filter(self, pod: PodRecord, cluster: ClusterState) -> PreFilterResult[str]:
        """Compute the pod's node. Skips for all other pods."""
        gate = "InPlacePodVerticalScalingSchedulerPreemption"
        if not pod.pod.is_resize_deferred or not self.context.gates.enabled(gate):
            return PreFilterResult("", skip=True)
        node = pod.pod.node_name
        return PreFilterResult(node, nodes=frozenset({node}) if self.context.facts.resizes_are_queued else None)

    def filter(self, state: str, rows: Rows) -> Verdicts:
        """Reject other nodes, and nodes that disable resize preemption."""
        if not state:  # the profile disables PreFilter, which would have skipped the pod
            return PASS
        nodes = rows.cluster.nodes
        forbids_preemption = np.array([bool(node.spec.forbids_resize_preemption) for node in nodes.objects], bool)
        is_other_node = np.asarray(rows.index != nodes.row_of.get(state, -1))
        return first_failures(
            Verdicts.reject(is_other_node, Code.UNRESOLVABLE, REASON_OTHER_NODE),
            Verdicts.reject(rows.column(forbids_preemption), Code.UNRESOLVABLE, REASON_NO_PREEMPTION),
        )

    def details(self, state: str, rows: Rows, row: int) -> tuple[Detail, ...]:
        """Name the pod's node, or the node setting that forbids preemption."""
        if rows.node(row).name != state:
            detail_text = f"The pod is waiting for a resize on {state}"
            return (Detail(self.name, REASON_OTHER_NODE, detail_text, detail_text, cause=Cause(CauseCode.RESIZE)),)
        detail_text = "Node sets spec.podPreemptionPolicy.disableResizePreemption"
        return (Detail(self.name, REASON_NO_PREEMPTION, detail_text, detail_text, cause=Cause(CauseCode.RESIZE)),)


def _node_now_allows_preemption(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
    was_forbidden = event.old is None or event.old.spec.forbids_resize_preemption
    return bool(event.new.name == pod.pod.node_name and was_forbidden and not event.new.spec.forbids_resize_preemption)
