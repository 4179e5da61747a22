"""Kubelet admission for pods that set `spec.nodeName` and so bypass the scheduler."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property
from typing import Final

import numpy as np
from msgspec import Struct

from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.pod_requests import is_extended_resource
from kschedctl.objects.tolerations import is_tolerated
from kschedctl.scheduler.cache.node_rows import Rows
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.framework.configuration import SchedulerConfiguration, load_configuration
from kschedctl.scheduler.framework.plugin import AnyPlugin, PluginContext
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.scheduler.plugins.node_affinity import NodeAffinity
from kschedctl.scheduler.plugins.node_ports import NodePorts
from kschedctl.scheduler.plugins.node_resources_fit import NodeResourcesFit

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
    def _filters(self) -> list[AnyPlugin]:
        version, gates = self._configuration.version, self._configuration.gates
        (defaults,) = load_configuration(None, version, gates, self._configuration.registry).profiles
        return [
            plugin_type(PluginContext(version.facts, gates, defaults.args(plugin_type.spec.name)))
            for plugin_type in _FILTERS
        ]

    def rejection(self, pod: PodRecord, cluster: ClusterState) -> KubeletRejection | None:
        """Return why the kubelet rejects a pod, or None. The pod must not be counted on its node yet."""
        row = cluster.row_of(pod.pod.node_name)
        if row is None:
            return KubeletRejection("NodeNotFound", f"node {pod.pod.node_name} is not in the cluster")
        return next(self._rejections(pod, cluster, row), None)

    def _rejections(self, pod: PodRecord, cluster: ClusterState, row: int) -> Iterator[KubeletRejection]:
        rows, node = Rows(cluster, np.array([row])), cluster.nodes.objects[row]
        for plugin in self._filters:
            result = plugin.pre_filter(pod, cluster)
            if result.status is not None:
                yield KubeletRejection(plugin.name, result.status.message)
                continue
            verdicts = None if result.skip else plugin.filter(result.state, rows)
            if verdicts is None or verdicts.codes is None:
                continue
            details = {d.reason: d for d in reversed(plugin.details(result.state, rows, 0))}
            for reason in verdicts.reasons_of(0):
                detail = details.get(reason)
                if detail is None or detail.cause.code not in _INSUFFICIENT_CODES:
                    yield KubeletRejection(plugin.name, reason if detail is None else detail.text)
                elif not _is_missing_extended_resource(detail.cause.key, node):
                    yield KubeletRejection(f"OutOf{detail.cause.key}", detail.text)
        comparison = self._configuration.gates.enabled("TaintTolerationComparisonOperators")
        for taint in node.spec.taints:
            if taint.effect == "NoExecute" and not is_tolerated(
                pod.pod.spec.tolerations, taint, allow_comparison=comparison
            ):
                yield KubeletRejection("TaintToleration", f"taint {taint} is not tolerated")


def _is_missing_extended_resource(resource: str, node: Node) -> bool:
    """Return whether a resource is an extended resource that the node lacks. The kubelet ignores those."""
    return is_extended_resource(resource) and resource not in node.status.allocatable
