"""Evaluate every filter separately for an unschedulable pod."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from functools import cached_property
from typing import TYPE_CHECKING, Any

import numpy as np
import numpy.typing as npt
from msgspec.structs import replace

from kschedctl.causes.near_misses import Vocabulary, near_misses
from kschedctl.causes.steps.candidate import CandidateStep, CandidateSteps
from kschedctl.causes.steps.edits import PodPatch
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.objects.json_patch import to_document
from kschedctl.objects.node import Node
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
from kschedctl.workloads import Ownership, WorkloadKey

if TYPE_CHECKING:
    from kschedctl.whatif.own_nodes import OwnNodes

_UNSCHEDULABLE_PLUGIN = NodeUnschedulable.spec.name
_TAINT_PLUGIN = TaintToleration.spec.name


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
        self.session = session
        self.pod = pod
        self.record = decision.pod
        self.framework = framework
        self.cluster = session.cluster
        self.protected_pods = protected_pods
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
        return self.session.cluster.objects.ownership

    @cached_property
    def nodes(self) -> list[Node]:
        """The nodes that the question has not removed."""
        return [self.cluster.nodes.objects[row] for row in np.flatnonzero(self.cluster.present.mask)]

    @cached_property
    def own(self) -> OwnNodes:
        """The nodes that the pod is meant for."""
        from kschedctl.whatif.own_nodes import own_nodes  # a pod that fits does not need it

        return own_nodes(self.record.pod, self.nodes, self.cluster.objects.find)

    @cached_property
    def _typos(self) -> CandidateSteps:
        return typo_steps(self.pod, self.session)

    def typo_steps(self, *sections: str) -> CandidateSteps:
        """Return the corrections of all near misses in some fields of the spec, or in any."""
        paths = tuple(f"/spec/{section}" for section in sections or [""])
        return tuple(step for step in self._typos if step.evidence[0].path.startswith(paths))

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

    def rejected_nodes(self, pod_record: PodRecord, plugins: Collection[str]) -> Mask:
        """Return the mask of nodes that any of the plugins rejects for another pod."""
        _, rejected_by_plugin = self._run_plugins(pod_record, plugins)
        rejected_mask = np.zeros(self.cluster.nodes.count, bool)
        for plugin_mask in rejected_by_plugin.values():
            rejected_mask |= plugin_mask
        return rejected_mask

    def _run_plugins(
        self, pod_record: PodRecord, plugins: Collection[str] | None
    ) -> tuple[PreFilterPhase, dict[str, Mask]]:
        """Run each of the plugins independently. None selects all."""
        node_count = self.cluster.nodes.count
        pre_filter_phase = PreFilterPhase()
        rejected_by_plugin = dict[str, Mask]()
        if plugins is not None:
            pre_filter_phase.skipped |= {plugin.name for plugin in self.framework.plugins} - set(plugins)
        for plugin in self.framework.plugins_at(ExtensionPoint.PRE_FILTER):
            if plugin.name in pre_filter_phase.skipped:
                continue
            pre_filter_result = plugin.pre_filter(pod_record, self.cluster)
            pre_filter_phase.states[plugin.name] = pre_filter_result.state
            if pre_filter_result.status is not None:
                rejected_by_plugin[plugin.name] = np.ones(node_count, bool)
            elif pre_filter_result.nodes is not None:
                allowed_node_names = pre_filter_result.nodes
                rejected_by_plugin[plugin.name] = np.array(
                    [node_name not in allowed_node_names for node_name in self.cluster.nodes.names]
                )
            if pre_filter_result.skip or pre_filter_result.status is not None:
                pre_filter_phase.skipped.add(plugin.name)
        for plugin, verdicts in self.framework.run_filter_plugins(
            pod_record, pre_filter_phase, self.rows, run_all=True
        ).verdicts:
            rejected_mask = np.asarray(verdicts.codes) != 0
            rejected_by_plugin[plugin.name] = (
                rejected_by_plugin.get(plugin.name, np.zeros(node_count, bool)) | rejected_mask
            )
        return pre_filter_phase, rejected_by_plugin

    def _other_taints_mask(self) -> Mask:
        """Return the mask of nodes with an untolerated hard taint other than the cordon's."""
        taints = self.cluster.nodes.taints
        is_untolerated = [
            taint.key != CORDON_TAINT
            and taint.is_hard
            and not is_tolerated(self.spec.tolerations, taint, allow_comparison=self.allows_comparison_operators)
            for taint in taints
        ]
        return np.asarray(self.cluster.nodes.taint_counts[:, np.array(is_untolerated, bool)].any(axis=1))

    def nodes_by_failed_filters(self) -> Iterator[tuple[frozenset[str], Ints]]:
        """Group node rows by their failed filters, fewest filters and most nodes first."""
        rejecting_plugins = [
            plugin_name for plugin_name, plugin_mask in self.rejected_by_plugin.items() if plugin_mask.any()
        ]
        failure_bits = np.zeros(self.cluster.nodes.count, np.int64)
        for bit, plugin_name in enumerate(rejecting_plugins):
            failure_bits |= self.rejected_by_plugin[plugin_name].astype(np.int64) << bit
        failure_bits[~self.cluster.present.mask] = 0
        failure_patterns, nodes_per_pattern = np.unique(failure_bits[failure_bits != 0], return_counts=True)
        sorted_patterns = sorted(
            zip(failure_patterns.tolist(), nodes_per_pattern.tolist(), strict=True),
            key=lambda k: (k[0].bit_count(), -k[1], k[0]),
        )
        for failure_pattern, _ in sorted_patterns:
            plugins = frozenset(
                plugin_name for bit, plugin_name in enumerate(rejecting_plugins) if failure_pattern >> bit & 1
            )
            yield plugins, np.flatnonzero(failure_bits == failure_pattern).astype(np.int64)

    @cached_property
    def requests(self) -> Mapping[str, int]:
        """The pod's nonzero requests, in scheduler units."""
        return {name: amount for name, amount in self.record.pod_class.requests.items() if amount > 0}

    def free(self, resource: str) -> Ints:
        """Return each node's free amount of a resource."""
        resource_column = self.cluster.resources.column(resource)
        if resource_column is None:
            return np.zeros(self.cluster.nodes.count, np.int64)
        return self.rows.allocatable[:, resource_column] - self.rows.requested[:, resource_column]

    def free_without_protected(self, resource: str) -> Ints:
        """Return each node's free amount, ignoring the spared pods."""
        free_by_node = self.free(resource).copy()
        pods = self.cluster.pods
        for pod in sorted(self.protected_pods):
            free_by_node[pods.node[pod]] += pods.records[pod].pod_class.requests.get(resource, 0)
        return free_by_node

    def allocatable(self, resource: str) -> Ints:
        """Return each node's allocatable amount of a resource."""
        resource_column = self.cluster.resources.column(resource)
        if resource_column is None:
            return np.zeros(self.cluster.nodes.count, np.int64)
        return self.rows.allocatable[:, resource_column]

    def shortfall(self) -> npt.NDArray[np.float64]:
        """Return, for each node, the largest fraction of a request that it lacks."""
        worst_shortfall = np.zeros(self.cluster.nodes.count)
        for resource_name, amount in self.requests.items():
            worst_shortfall = np.maximum(worst_shortfall, (amount - self.free(resource_name)) / amount)
        return worst_shortfall

    def closest_rows(self, node_rows: Ints, max_rows: int) -> Ints:
        """Return the rows with the smallest shortfall, breaking ties by name."""
        node_names = self.cluster.nodes.names
        shortfalls = self.shortfall()
        sorted_rows = sorted(
            node_rows.tolist(),
            key=lambda row: (round(float(shortfalls[row]), 6), len(node_names[row]), node_names[row]),
        )
        return np.array(sorted_rows[:max_rows], np.int64)


def typo_steps(pod: Pod, session: Session) -> CandidateSteps:
    """Return a step for each value in a pod's spec that names nothing in the cluster, but nearly does."""
    suspects = near_misses(WorkloadKey("Pod", pod.namespace, pod.name), pod.spec, ("spec",), Vocabulary(session))
    return tuple(
        CandidateStep(FixKind.TYPO, suspect.text, (PodPatch(suspect.operations),), evidence=suspect.evidence)
        for suspect in suspects
    )


def as_unbound_pod(pod: Pod | PodRecord) -> Pod:
    """Return an existing pod without its node, or a new pod unchanged."""
    if isinstance(pod, Pod):
        return pod
    source_pod = pod.pod.source
    assert source_pod is not None
    return (
        replace(source_pod, spec=replace(source_pod.spec, node_name="")) if source_pod.spec.node_name else source_pod
    )
