"""NodeDeclaredFeatures: features of the kubelet that a pod needs."""

from __future__ import annotations

import numpy as np

from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.cluster_event import ClusterEvent, Interest
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import Plugin, PreFilterResult
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec, Reads
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.scheduler.framework.status import Code, Detail
from kschedctl.control_plane.scheduler.framework.verdicts import Verdicts
from kschedctl.control_plane.scheduler.plugins.signatures import SignatureFragments
from kschedctl.objects.pod import PodSpec

REASON = "node(s) didn't match Pod's required features"
REASON_WITH_LIST = "node declared features check failed - unsatisfied requirements: "
_RESTART_ALL = "RestartAllContainersOnContainerExits"
_USER_NAMESPACE_HOST_NETWORK = "UserNamespacesHostNetworkSupport"
_BIND_MOUNT_OPTIONS = "VolumeBindMountOptions"


class NodeDeclaredFeatures(Plugin[tuple[str, ...], None]):
    """Rejects nodes that do not declare a feature that the pod's spec uses."""

    spec = PluginSpec(
        name="NodeDeclaredFeatures",
        points=frozenset({ExtensionPoint.PRE_FILTER, ExtensionPoint.FILTER}),
        reads=Reads.NODES,
        filter_state_missing='reading "PreFilterNodeDeclaredFeatures" from cycleState: not found',
    )

    def signature(self, pod: PodRecord, cluster: ClusterState) -> SignatureFragments:
        """Return the features that the pod needs."""
        return {"Features": sorted(self._required_features(pod))}

    def interests(self) -> tuple[Interest, ...]:
        """Requeue when a node's declared features or the pod's required features change."""
        from kschedctl.control_plane.scheduler.plugins.queueing_hints.nodes import feature_interests

        return feature_interests(self._required_features_changed)

    def _required_features_changed(self, pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
        """Return whether an update of the pod changes which features it needs."""
        return self._required_features(event.old) != self._required_features(event.new)

    def _required_features(self, pod: PodRecord) -> frozenset[str]:
        return required_features(pod.pod.spec) & self.context.facts.declared_features

    def pre_filter(self, pod: PodRecord, cluster: ClusterState) -> PreFilterResult[tuple[str, ...]]:
        """Compute the required features, sorted. Skip if there are none."""
        required_names = tuple(sorted(self._required_features(pod)))
        return PreFilterResult(required_names, skip=not required_names)

    def filter(self, state: tuple[str, ...], rows: Rows) -> Verdicts:
        """Reject nodes that lack a feature, evaluating each distinct feature list once."""
        nodes = rows.cluster.nodes.objects
        lacks_by_features = {
            features: self._first_missing_feature(state, features) is not None
            for features in {node.status.declared_features for node in nodes}
        }
        lacks_feature = np.array([lacks_by_features[node.status.declared_features] for node in nodes], bool)
        return Verdicts.reject(rows.column(lacks_feature), Code.UNRESOLVABLE, self._rejection_reason(state))

    def _first_missing_feature(self, required_names: tuple[str, ...], declared_names: tuple[str, ...]) -> str | None:
        """Return the first required feature that a node lacks, or None if it has all."""
        known_features = self.context.facts.known_features
        if known_features is None:
            return next((name for name in required_names if name not in declared_names), None)
        return _first_missing_in_sorted(required_names, [name for name in declared_names if name in known_features])

    def _rejection_reason(self, required_names: tuple[str, ...]) -> str:
        """Return the upstream text; a version that lists features can only infer one."""
        if self.context.facts.declared_features_reason_lists_them:
            return f"{REASON_WITH_LIST}{', '.join(required_names)}"
        return REASON

    def details(self, state: tuple[str, ...], rows: Rows, row: int) -> tuple[Detail, ...]:
        """Return the feature that is missing."""
        missing_feature = self._first_missing_feature(state, rows.node(row).status.declared_features)
        text = f"The kubelet does not declare feature {missing_feature}"
        cause = Cause(CauseCode.NODE_FEATURE, missing_feature or "")
        return (Detail(self.name, self._rejection_reason(state), text, text, cause=cause),)


def required_features(spec: PodSpec) -> frozenset[str]:
    """Return the features that a pod needs on its node."""
    needed_features = set()
    containers = (*spec.containers, *spec.init_containers)
    restart_rules = (rule for container in containers for rule in container.restart_policy_rules)
    if any(rule.action == "RestartAllContainers" for rule in restart_rules):
        needed_features.add(_RESTART_ALL)
    if spec.host_network and spec.host_users is False:
        needed_features.add(_USER_NAMESPACE_HOST_NETWORK)
    if any(mount.bind_mount_options for container in containers for mount in container.volume_mounts):
        needed_features.add(_BIND_MOUNT_OPTIONS)
    if any(volume.has_mldsa_certificate for volume in spec.volumes):
        needed_features.add("PodCertificateMLDSA")
    return frozenset(needed_features)


def _first_missing_in_sorted(required_names: tuple[str, ...], declared_names: list[str]) -> str | None:
    """Return the first feature that a sorted merge misses. As upstream, an unsorted list can hide entries."""
    position = 0
    for feature in required_names:
        while position < len(declared_names) and declared_names[position] < feature:
            position += 1
        if position == len(declared_names) or declared_names[position] != feature:
            return feature
        position += 1
    return None
