"""VolumeZone: zone labels of bound volumes must agree with the node's."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.cluster_event import Interest
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import PreFilterResult
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.scheduler.framework.status import Code, Detail, Status
from kschedctl.control_plane.scheduler.framework.verdicts import Verdicts
from kschedctl.control_plane.scheduler.plugins.volume_plugin import VolumePlugin
from kschedctl.control_plane.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.control_plane.scheduler.volumes.zones import (
    UnknownZones,
    ZoneConstraint,
    ZoneProblem,
    violating_nodes,
    zone_constraints,
)
from kschedctl.objects.go.semantics import quote

REASON = "node(s) had no available volume zone"

_MESSAGE_BY_PROBLEM = {
    ZoneProblem.CLAIM_UNNAMED: "PersistentVolumeClaim had no name",
    ZoneProblem.CLAIM_MISSING: "persistentvolumeclaim {} not found",
    ZoneProblem.NEITHER_VOLUME_NOR_CLASS: "PersistentVolumeClaim had no pv name and storageClass name",
    ZoneProblem.CLASS_MISSING: "storageclass.storage.k8s.io {} not found",
    ZoneProblem.VOLUME_UNNAMED: "PersistentVolume had no name",
    ZoneProblem.VOLUME_MISSING: "persistentvolume {} not found",
}


class VolumeZone(VolumePlugin[Sequence[ZoneConstraint], None]):
    """Evaluates each PV topology label against all nodes at once."""

    spec = PluginSpec(
        name="VolumeZone", points=frozenset({ExtensionPoint.PRE_FILTER, ExtensionPoint.FILTER}), ignores_pods=True
    )

    def interests(self) -> tuple[Interest, ...]:
        """Requeue on changes to PVs, PVCs, StorageClasses and nodes."""
        from kschedctl.control_plane.scheduler.plugins.queueing_hints.volumes import VOLUME_ZONE_INTERESTS

        return VOLUME_ZONE_INTERESTS

    def pre_filter(self, pod: PodRecord, cluster: ClusterState) -> PreFilterResult[Sequence[ZoneConstraint]]:
        """Compute the constraints. Skip if no volume has a usable zone or region label."""
        constraints = zone_constraints(pod.pod, ClusterStorage.of(cluster).catalog)
        if isinstance(constraints, UnknownZones):
            reason = _MESSAGE_BY_PROBLEM[constraints.problem].format(quote(constraints.missing_name))
            return PreFilterResult((), status=Status(Code.UNRESOLVABLE, (reason,)))
        return PreFilterResult(constraints, skip=not constraints)

    def filter(self, state: Sequence[ZoneConstraint], rows: Rows) -> Verdicts:
        """Reject rows that violate any zone constraint."""
        outside_zone = np.zeros(rows.cluster.nodes.count, bool)
        for constraint in state:
            outside_zone |= violating_nodes(constraint, rows.cluster.nodes)
        return Verdicts.reject(rows.column(outside_zone), Code.UNRESOLVABLE, REASON)

    def details(self, state: Sequence[ZoneConstraint], rows: Rows, row: int) -> tuple[Detail, ...]:
        """Return which volume belongs to which zone."""
        node = int(rows.index[row])
        violated = (constraint for constraint in state if violating_nodes(constraint, rows.cluster.nodes)[node])
        return tuple(map(_zone_detail, violated))


def _zone_detail(constraint: ZoneConstraint) -> Detail:
    from kschedctl.control_plane.scheduler.volumes.messages import describe_label_values

    zone_phrase = describe_label_values(constraint.key, constraint.values)
    detail_text = (
        f"PVC {constraint.claim.name} is bound to PV {constraint.volume}, whose labels place it {zone_phrase}"
    )
    cause = Cause.of_pvc(CauseCode.VOLUME_TOPOLOGY, constraint.claim.namespace, constraint.claim.name)
    return Detail(VolumeZone.spec.name, REASON, f"PV {constraint.volume} is {zone_phrase}", detail_text, cause=cause)
