"""Remember how pods fare on an empty node of each template, since launching those takes most of a round.

Such a result depends on the template, the pods that start with it, the pod's class and its volumes. The other nodes
matter only through topology spread, whose effect is part of the key. Whatever else could read them is not remembered.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Sequence

import msgspec

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.autoscaling.cluster_autoscaler.balancing import TemplateNodeInfo
from kschedctl.control_plane.autoscaling.cluster_autoscaler.spare_nodes import spread_keys
from kschedctl.control_plane.autoscaling.results import NewNode
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.runtime import Framework
from kschedctl.control_plane.scheduler.framework.status import Status
from kschedctl.control_plane.scheduler.plugins.existing_affinity_terms import ExistingTerms
from kschedctl.control_plane.scheduler.plugins.spread_counts import PLUGIN_NAME as SPREAD
from kschedctl.control_plane.scheduler.plugins.spread_counts import HardConstraintCounts
from kschedctl.control_plane.scheduler.volumes.claims import claim_uses
from kschedctl.control_plane.workloads.uneven_labels import selects_by_name
from kschedctl.objects.dra import DeviceClass
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.objects.well_known import HOSTNAME


class TemplateMemory:
    """What rounds have found while the templates, the DaemonSets and admission stayed the same.

    Attributes:
        daemon_pods: The DaemonSet pods of each template, by group and zone.
        node_infos: What those leave free.
        results: The rejection and the DaemonSet overhead for each of the `keys`.
    """

    def __init__(self, framework: Framework) -> None:
        self.framework = framework
        self.daemon_pods: dict[tuple[str, str], list[AdmittedPod]] = {}
        self.node_infos: dict[tuple[str, str], TemplateNodeInfo] = {}
        self.results: dict[Hashable, tuple[Status | None, str]] = {}
        self._residents: dict[Hashable, PodRecord] = {}

    def note_residents(self, pods: Iterable[PodRecord]) -> None:
        """Take note of the pods that start on a new node, or try to."""
        self._residents |= {(pod.pod_class.controller, pod.pod_class.group): pod for pod in pods}

    def applies_to(self, cluster: ClusterState) -> bool:
        """Return whether a new node starts with the same pods wherever others run, and they affect no other node."""
        return all(
            _ignores_other_nodes(pod, cluster) and not (spread_keys(pod) or any(claim_uses(pod.pod)))
            for pod in self._residents.values()
        )

    def keys(self, pod: PodRecord, templates: Sequence[NewNode], cluster: ClusterState) -> list[Hashable] | None:
        """Return the key of a pod's result on each template, or None if no key captures it."""
        if not _ignores_other_nodes(pod, cluster) or selects_by_name(pod.pod.spec):
            return None
        if (volumes := _bound_volumes(pod, cluster)) is None:
            return None
        skews = []
        if topology_keys := spread_keys(pod):
            result = self.framework.plugin(SPREAD).pre_filter(pod, cluster)
            may_count_residents = any(other.namespace == pod.namespace for other in self._residents.values())
            if HOSTNAME in topology_keys or may_count_residents or not result.state:
                return None
            skews = [
                _are_skewed(spread, key, templates) for spread, key in zip(result.state, topology_keys, strict=True)
            ]
        return [
            (template.pool, template.zone, pod.pod_class.index, volumes, *is_skewed)
            for template, *is_skewed in zip(templates, *skews, strict=True)
        ]


def _ignores_other_nodes(pod: PodRecord, cluster: ClusterState) -> bool:
    """Return whether no required affinity term and no device links a pod to what runs elsewhere."""
    pod_class = pod.pod_class
    if pod_class.terms.required or pod_class.has_own_claims or pod_class.spec.pod_group:
        return False
    if cluster.objects.has_any(DeviceClass) and any("/" in name for name in pod_class.requests):
        return False
    others = ExistingTerms.for_cluster(cluster).matching(pod).anti_affinity_keys()
    return {*others, *(term.topology_key for term in pod_class.terms.required_anti)} <= {HOSTNAME}


def _bound_volumes(pod: PodRecord, cluster: ClusterState) -> bytes | None:
    """Encode a pod's PVCs and PVs. Return None if other pods or a node's name have a say in where they work."""
    objects = []
    for use in claim_uses(pod.pod):
        claim = cluster.objects.find(PersistentVolumeClaim, use.key.name, pod.namespace)
        volume = cluster.objects.find(PersistentVolume, claim.spec.volume_name) if claim else None
        if claim is None or volume is None or "ReadWriteOncePod" in claim.spec.access_modes:
            return None
        required = volume.spec.node_affinity.required if volume.spec.node_affinity else None
        for term in required.node_selector_terms if required else ():
            if term.match_fields or any(rule.key == HOSTNAME for rule in term.match_expressions):
                return None
        objects.append((claim, volume))
    return msgspec.json.encode(objects)


def _are_skewed(spread: HardConstraintCounts, topology_key: str, templates: Sequence[NewNode]) -> list[bool]:
    """Return whether a pod would exceed maxSkew on a new node of each template."""
    constraint = spread.constraint
    counts: dict[str | None, int] = {
        constraint.column.values[code]: spread.counts.item(code) for code in spread.eligible_domains.nonzero()[0]
    }
    # A node in a new domain counts no pod, so it is within any skew.
    limit = constraint.max_skew + spread.minimum - spread.self_match
    return [counts.get(template.node.metadata.labels.get(topology_key), 0) > limit for template in templates]
