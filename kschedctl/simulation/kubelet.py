"""Kubelet admission for pods that set `spec.nodeName` and so bypass the scheduler."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property
from typing import Final

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.configuration import SchedulerConfiguration, load_configuration
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin, PluginContext
from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.control_plane.scheduler.plugins.node_affinity import NodeAffinity
from kschedctl.control_plane.scheduler.plugins.node_ports import NodePorts
from kschedctl.control_plane.scheduler.plugins.node_resources_fit import NodeResourcesFit
from kschedctl.objects.node import Node, is_unreachable
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.pod_requests import is_extended_resource
from kschedctl.objects.pods.tolerations import is_tolerated

_FILTERS: Final[tuple[type[AnyPlugin], ...]] = (NodeResourcesFit, NodeAffinity, NodePorts)
"""The scheduler filters that the kubelet also runs, in the kubelet's order and with default arguments."""
_INSUFFICIENT_CODES: Final = (CauseCode.INSUFFICIENT_RESOURCE, CauseCode.TOO_MANY_PODS)
_NON_RETRYING_OWNERS: Final = frozenset({"Job", "Node"})
"""Owners that do not recreate a failed pod indefinitely. A Job stops at its backoffLimit."""


class KubeletRejection(Struct, frozen=True):
    """Why the kubelet rejects a pod, which then fails.

    Attributes:
        reason: The pod's `status.reason`, such as `OutOfcpu` or `NodeAffinity`.
        text: The details.
    """

    reason: str
    text: str

    def __str__(self) -> str:
        return f"{self.reason}: {self.text}"


def is_retried_after_rejection(pod: Pod) -> bool:
    """Return whether the pod's controller recreates it after every rejection."""
    owner = pod.metadata.controller
    return owner is not None and owner.kind not in _NON_RETRYING_OWNERS


class Kubelet:
    """Runs the kubelet's admission checks, except those for volumes and devices.

    Only the first reason for a rejection is reported, as in a pod's status.

    Args:
        configuration: Supplies the version and feature gates. Scheduler profiles do not affect the kubelet.
    """

    def __init__(self, configuration: SchedulerConfiguration) -> None:
        self._configuration = configuration

    @cached_property
    def _filter_plugins(self) -> list[AnyPlugin]:
        version = self._configuration.version
        gates = self._configuration.gates
        (default_profile,) = load_configuration(None, version, gates, self._configuration.registry).profiles
        return [
            plugin_type(PluginContext(version.facts, gates, default_profile.args(plugin_type.spec.name)))
            for plugin_type in _FILTERS
        ]

    def rejection(self, pod: PodRecord, cluster: ClusterState) -> KubeletRejection | None:
        """Return why the kubelet rejects a pod, or None. The pod must not be counted on its node yet."""
        node_row = cluster.row_of(pod.pod.node_name)
        if node_row is None:
            return KubeletRejection("NodeNotFound", f"node {pod.pod.node_name} is not in the cluster")
        # The pod tolerates that node's taint for five minutes, but no kubelet is there to start it.
        if is_unreachable(cluster.nodes.objects[node_row]):
            return KubeletRejection("NodeLost", f"node {pod.pod.node_name} is unreachable")
        return next(self._rejections(pod, cluster, node_row), None)

    def _rejections(self, pod: PodRecord, cluster: ClusterState, node_row: int) -> Iterator[KubeletRejection]:
        rows = Rows(cluster, np.array([node_row]))
        node = cluster.nodes.objects[node_row]
        for plugin in self._filter_plugins:
            pre_filter_result = plugin.pre_filter(pod, cluster)
            if pre_filter_result.status is not None:
                yield KubeletRejection(plugin.name, pre_filter_result.status.message)
                continue
            filter_verdicts = None if pre_filter_result.skip else plugin.filter(pre_filter_result.state, rows)
            if filter_verdicts is None or filter_verdicts.codes is None:
                continue
            detail_by_reason = {
                detail.reason: detail for detail in reversed(plugin.details(pre_filter_result.state, rows, 0))
            }
            for reason in filter_verdicts.reasons_of(0):
                filter_detail = detail_by_reason.get(reason)
                if filter_detail is None or filter_detail.cause.code not in _INSUFFICIENT_CODES:
                    yield KubeletRejection(plugin.name, reason if filter_detail is None else filter_detail.text)
                elif not _is_missing_extended_resource(filter_detail.cause.key, node):
                    yield KubeletRejection(f"OutOf{filter_detail.cause.key}", filter_detail.text)
        allow_comparison = self._configuration.gates.enabled("TaintTolerationComparisonOperators")
        tolerations = pod.pod.spec.tolerations
        for taint in node.spec.taints:
            if taint.effect == "NoExecute" and not is_tolerated(tolerations, taint, allow_comparison=allow_comparison):
                yield KubeletRejection("TaintToleration", f"taint {taint} is not tolerated")


def _is_missing_extended_resource(resource: str, node: Node) -> bool:
    """Return whether a resource is an extended resource that the node lacks. The kubelet ignores those."""
    return is_extended_resource(resource) and resource not in node.status.allocatable
