"""Evaluate every filter separately for an unschedulable pod."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from functools import cached_property
from typing import Any

import numpy as np
import numpy.typing as npt
from msgspec.structs import replace

from kschedctl.advice.json_patch import to_document
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.tolerations import is_tolerated
from kschedctl.objects.well_known import CORDON_TAINT
from kschedctl.scheduler.cache.arrays import Ints, Mask
from kschedctl.scheduler.cache.node_rows import Rows
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.decision import Decision
from kschedctl.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.scheduler.framework.runtime import PreFilterPhase
from kschedctl.scheduler.plugins.node_unschedulable import NodeUnschedulable
from kschedctl.scheduler.plugins.taint_toleration import TaintToleration
from kschedctl.simulation.session import Session
from kschedctl.workloads import WORKLOAD_TYPES, Ownership

_UNSCHEDULABLE_PLUGIN, _TAINT_PLUGIN = NodeUnschedulable.spec.name, TaintToleration.spec.name


class FixContext:
    """An unschedulable pod and its failed filters. Valid only while the cluster is unchanged.

    Attributes:
        pod: The unbound pod before admission.
        record: The pod as the scheduler saw it.
        pre_filter_phase: The PreFilter states. Plugins that reject the pod outright are skipped.
        rejected_by_plugin: The mask of nodes that each plugin rejects, in PreFilter or Filter.
        protected_pods: The IDs of pods that this request placed, which must not be evicted.
    """

    def __init__(
        self, session: Session, pod: Pod, decision: Decision, protected_pods: frozenset[int] = frozenset()
    ) -> None:
        framework = decision.framework
        assert framework is not None
        self.session, self.pod, self.record, self.framework = session, pod, decision.pod, framework
        self.cluster, self.protected_pods = session.cluster, protected_pods
        self.pre_filter_phase, self.rejected_by_plugin = self._run_plugins(self.record, None)
        if (
            _UNSCHEDULABLE_PLUGIN in self.rejected_by_plugin and _TAINT_PLUGIN in self.rejected_by_plugin
        ):  # a cordon and its taint are one cause
            self.rejected_by_plugin[_TAINT_PLUGIN] &= (
                ~self.rejected_by_plugin[_UNSCHEDULABLE_PLUGIN] | self._other_taints_mask()
            )

    @property
    def spec(self) -> PodSpec:
        """The spec after admission."""
        return self.record.pod.spec

    @cached_property
    def document(self) -> Any:
        """The pod as JSON-like data. Patches refer to it."""
        return to_document(self.pod)

    @cached_property
    def ownership(self) -> Ownership:
        """The cluster's workloads."""
        return index_workloads(self.session)

    @cached_property
    def rows(self) -> Rows:
        """All nodes."""
        return Rows(self.cluster)

    @cached_property
    def pod_dependent_plugins(self) -> frozenset[str]:
        """The plugins whose rejections can depend on other pods."""
        return frozenset(plugin.name for plugin in self.framework.plugins if plugin.spec.refuses_for_pods)

    @cached_property
    def allows_comparison_operators(self) -> bool:
        """Whether tolerations may compare numbers."""
        return self.session.scheduler.configuration.gates.enabled("TaintTolerationComparisonOperators")

    def rejected_nodes(self, record: PodRecord, plugins: Collection[str]) -> Mask:
        """Return the mask of nodes that any of the plugins rejects for another pod."""
        _, rejections = self._run_plugins(record, plugins)
        rejected = np.zeros(self.cluster.nodes.count, bool)
        for mask in rejections.values():
            rejected |= mask
        return rejected

    def _run_plugins(
        self, record: PodRecord, plugins: Collection[str] | None
    ) -> tuple[PreFilterPhase, dict[str, Mask]]:
        """Run each of the plugins independently. None selects all."""
        count, phase, rejections = self.cluster.nodes.count, PreFilterPhase(), dict[str, Mask]()
        if plugins is not None:
            phase.skipped |= {plugin.name for plugin in self.framework.plugins} - set(plugins)
        for plugin in self.framework.plugins_at(ExtensionPoint.PRE_FILTER):
            if plugin.name in phase.skipped:
                continue
            result = plugin.pre_filter(record, self.cluster)
            phase.states[plugin.name] = result.state
            if result.status is not None:
                rejections[plugin.name] = np.ones(count, bool)
            elif result.nodes is not None:
                names = result.nodes
                rejections[plugin.name] = np.array([name not in names for name in self.cluster.nodes.names])
            if result.skip or result.status is not None:
                phase.skipped.add(plugin.name)
        for plugin, verdicts in self.framework.run_filter_plugins(
            record, phase, self.rows, run_all=True
        ).verdicts:
            rejected = np.asarray(verdicts.codes) != 0
            rejections[plugin.name] = rejections.get(plugin.name, np.zeros(count, bool)) | rejected
        return phase, rejections

    def _other_taints_mask(self) -> Mask:
        """Return the mask of nodes with an untolerated hard taint other than the cordon's."""
        taints = self.cluster.nodes.taints
        is_untolerated = [
            t.key != CORDON_TAINT
            and t.is_hard
            and not is_tolerated(self.spec.tolerations, t, allow_comparison=self.allows_comparison_operators)
            for t in taints
        ]
        return np.asarray(self.cluster.nodes.taint_counts[:, np.array(is_untolerated, bool)].any(axis=1))

    def nodes_by_failed_filters(self) -> Iterator[tuple[frozenset[str], Ints]]:
        """Group node rows by their failed filters, fewest filters and most nodes first."""
        names = [name for name, mask in self.rejected_by_plugin.items() if mask.any()]
        failure_bits = np.zeros(self.cluster.nodes.count, np.int64)
        for bit, name in enumerate(names):
            failure_bits |= self.rejected_by_plugin[name].astype(np.int64) << bit
        failure_bits[~self.cluster.present.mask] = 0
        patterns, counts = np.unique(failure_bits[failure_bits != 0], return_counts=True)
        order = sorted(
            zip(patterns.tolist(), counts.tolist(), strict=True),
            key=lambda k: (k[0].bit_count(), -k[1], k[0]),
        )
        for pattern, _ in order:
            plugins = frozenset(name for bit, name in enumerate(names) if pattern >> bit & 1)
            yield plugins, np.flatnonzero(failure_bits == pattern).astype(np.int64)

    @cached_property
    def requests(self) -> Mapping[str, int]:
        """The pod's nonzero requests, in scheduler units."""
        return {name: amount for name, amount in self.record.pod_class.requests.items() if amount > 0}

    def free(self, resource: str) -> Ints:
        """Return each node's free amount of a resource."""
        column = self.cluster.resources.column(resource)
        if column is None:
            return np.zeros(self.cluster.nodes.count, np.int64)
        return self.rows.allocatable[:, column] - self.rows.requested[:, column]

    def free_without_protected(self, resource: str) -> Ints:
        """Return each node's free amount, ignoring the spared pods."""
        free, pods = self.free(resource).copy(), self.cluster.pods
        for pod in sorted(self.protected_pods):
            free[pods.node[pod]] += pods.records[pod].pod_class.requests.get(resource, 0)
        return free

    def allocatable(self, resource: str) -> Ints:
        """Return each node's allocatable amount of a resource."""
        column = self.cluster.resources.column(resource)
        if column is None:
            return np.zeros(self.cluster.nodes.count, np.int64)
        return self.rows.allocatable[:, column]

    def shortfall(self) -> npt.NDArray[np.float64]:
        """Return, for each node, the largest fraction of a request that it lacks."""
        worst = np.zeros(self.cluster.nodes.count)
        for name, amount in self.requests.items():
            worst = np.maximum(worst, (amount - self.free(name)) / amount)
        return worst

    def closest_rows(self, rows: Ints, max_rows: int) -> Ints:
        """Return the rows with the smallest shortfall, breaking ties by name."""
        names, shortfalls = self.cluster.nodes.names, self.shortfall()
        order = sorted(
            rows.tolist(), key=lambda row: (round(float(shortfalls[row]), 6), len(names[row]), names[row])
        )
        return np.array(order[:max_rows], np.int64)


def as_unbound_pod(pod: Pod | PodRecord) -> Pod:
    """Return an existing pod without its node, or a new pod unchanged."""
    if isinstance(pod, Pod):
        return pod
    source_pod = pod.pod.source
    assert source_pod is not None
    return (
        replace(source_pod, spec=replace(source_pod.spec, node_name=""))
        if source_pod.spec.node_name
        else source_pod
    )


def index_workloads(session: Session) -> Ownership:
    """Index the cluster's workloads."""
    return Ownership(obj for kind in WORKLOAD_TYPES for obj in session.cluster.objects.all(kind).values())
