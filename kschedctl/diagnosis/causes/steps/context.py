"""What the generators of fixes need to know about an unschedulable pod: every filter that fails on every node.

The scheduler stops at the first filter that rejects a node. If node n1 is tainted and also full, it reports only the
taint, and a toleration alone would not help. `FixContext` therefore runs each filter plugin separately.

Nodes are identified by their row in the scheduler's node table. A mask has one boolean for each row.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from functools import cached_property
from itertools import chain
from typing import Any

import msgspec
import numpy as np
import numpy.typing as npt
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.runtime import PreFilterPhase
from kschedctl.control_plane.scheduler.plugins.node_unschedulable import NodeUnschedulable
from kschedctl.control_plane.scheduler.plugins.taint_toleration import TaintToleration
from kschedctl.control_plane.workloads import Ownership, WorkloadKey
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep, CandidateSteps, pod_patches
from kschedctl.diagnosis.causes.steps.edits import PodPatch
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.near_misses import Vocabulary, near_misses
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.patches.json_patch import apply_patch, to_document
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pods.tolerations import is_tolerated
from kschedctl.objects.well_known import CORDON_TAINT
from kschedctl.simulation.session import Session
from kschedctl.whatif.own_nodes import OwnNodes, own_nodes

_UNSCHEDULABLE_PLUGIN = NodeUnschedulable.spec.name
_TAINT_PLUGIN = TaintToleration.spec.name


class FixContext:
    """An unschedulable pod and its failed filters. Valid only while the cluster is unchanged.

    Attributes:
        pod: The unbound pod before admission.
        record: The pod as the scheduler saw it.
        pre_filter_phase: The PreFilter states. Plugins that reject the pod outright are skipped.
        rejected_by_plugin: The mask of nodes that each plugin rejects, in PreFilter or Filter.
        protected_pods: The IDs of the already placed members of the pod's group, which no fix may evict.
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
        if _UNSCHEDULABLE_PLUGIN in self.rejected_by_plugin and _TAINT_PLUGIN in self.rejected_by_plugin:
            # Uncordoning a node also removes the cordon's taint, so that taint needs no fix of its own.
            is_tainted = self.rejected_by_plugin[_TAINT_PLUGIN]
            for row in np.flatnonzero(is_tainted & self.rejected_by_plugin[_UNSCHEDULABLE_PLUGIN]).tolist():
                is_tainted[row] = bool(self.untolerated_taints(self.cluster.nodes.objects[row]))

    @property
    def spec(self) -> PodSpec:
        """The spec after admission."""
        return self.record.pod.spec

    @cached_property
    def document(self) -> Any:
        """The pod as JSON-like data, against which the paths of a `PodPatch` are written."""
        return to_document(self.pod)

    @cached_property
    def ownership(self) -> Ownership:
        """The cluster's workloads."""
        return self.session.cluster.objects.ownership

    @cached_property
    def nodes(self) -> list[Node]:
        """The cluster's nodes, without those that the user's simulated changes have removed."""
        return [self.cluster.nodes.objects[row] for row in np.flatnonzero(self.cluster.present.mask)]

    @cached_property
    def own(self) -> OwnNodes:
        """The nodes that the pod is meant for."""
        return own_nodes(self.record.pod, self.nodes, self.cluster.objects.find)

    @cached_property
    def own_without_typos(self) -> OwnNodes:
        """The nodes that the pod is meant for, as it would select them with the likely typos corrected."""
        corrections = () if self.own.selected else self.typo_steps("nodeSelector", "affinity/nodeAffinity")
        if not corrections:
            return self.own
        document = apply_patch(self.document, chain.from_iterable(pod_patches(corrections)))
        return own_nodes(msgspec.convert(document, Pod), self.nodes, self.cluster.objects.find)

    @cached_property
    def _typos(self) -> CandidateSteps:
        return typo_steps(self.pod, self.session)

    def typo_steps(self, *sections: str) -> CandidateSteps:
        """Return the corrections of likely typos in some `sections` of the spec, such as `tolerations`, or in all."""
        path_prefixes = tuple(f"/spec/{section}" for section in sections) or ("/spec/",)
        return tuple(step for step in self._typos if step.evidence[0].path.startswith(path_prefixes))

    @cached_property
    def rows(self) -> Rows:
        """A view of all nodes, in the form that filter plugins take."""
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
        """Run PreFilter and Filter of the named plugins, or of all if None, without stopping at a rejection.

        Return the PreFilter states, and for each plugin the mask of the nodes that it rejects.
        """
        nodes = self.cluster.nodes
        phase = PreFilterPhase()
        rejected_by_plugin: dict[str, Mask] = {}
        if plugins is not None:
            phase.skipped |= {plugin.name for plugin in self.framework.plugins} - set(plugins)

        for plugin in self.framework.plugins_at(ExtensionPoint.PRE_FILTER):
            if plugin.name in phase.skipped:
                continue
            result = plugin.pre_filter(pod_record, self.cluster)
            phase.states[plugin.name] = result.state
            rejects_all_nodes = result.status is not None
            if rejects_all_nodes:
                rejected_by_plugin[plugin.name] = np.ones(nodes.count, bool)
            elif result.nodes is not None:
                rejected_by_plugin[plugin.name] = np.array([name not in result.nodes for name in nodes.names])
            if result.skip or rejects_all_nodes:
                phase.skipped.add(plugin.name)

        filter_results = self.framework.run_filter_plugins(pod_record, phase, self.rows, run_all=True)
        for plugin, verdicts in filter_results.verdicts:
            rejected_in_pre_filter = rejected_by_plugin.get(plugin.name, np.zeros(nodes.count, bool))
            rejected_in_filter = np.asarray(verdicts.codes) != 0
            rejected_by_plugin[plugin.name] = rejected_in_pre_filter | rejected_in_filter
        return phase, rejected_by_plugin

    def untolerated_taints(self, node: Node) -> tuple[Taint, ...]:
        """Return the taints, other than a cordon, that keep the pod off a node."""
        return tuple(
            taint
            for taint in node.spec.taints
            if taint.is_hard
            and not (node.spec.unschedulable and taint.key == CORDON_TAINT)
            and not is_tolerated(self.spec.tolerations, taint, allow_comparison=self.allows_comparison_operators)
        )

    def nodes_by_failed_filters(self) -> Iterator[tuple[frozenset[str], Ints]]:
        """Yield each set of plugins that reject some node, with the rows of the nodes that fail exactly that set.

        The groups that are easiest to fix come first: those with the fewest plugins, and then with the most nodes.
        """
        plugin_names = [name for name, rejected in self.rejected_by_plugin.items() if rejected.any()]
        # A node's pattern has one bit for each plugin that rejects the node.
        pattern_by_node = np.zeros(self.cluster.nodes.count, np.int64)
        for bit, name in enumerate(plugin_names):
            pattern_by_node |= self.rejected_by_plugin[name].astype(np.int64) << bit
        pattern_by_node[~self.cluster.present.mask] = 0
        node_counts = Counter[int](pattern_by_node[pattern_by_node != 0].tolist())
        for pattern in sorted(node_counts, key=lambda bits: (bits.bit_count(), -node_counts[bits], bits)):
            failed_plugins = frozenset(name for bit, name in enumerate(plugin_names) if pattern & (1 << bit))
            yield failed_plugins, np.flatnonzero(pattern_by_node == pattern).astype(np.int64)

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
        """Return each node's free amount of a resource, as it was before the `protected_pods` were placed."""
        free_by_node = self.free(resource).copy()
        pods = self.cluster.pods
        for pod_id in sorted(self.protected_pods):
            free_by_node[pods.node[pod_id]] += pods.records[pod_id].pod_class.requests.get(resource, 0)
        return free_by_node

    def allocatable(self, resource: str) -> Ints:
        """Return each node's allocatable amount of a resource."""
        resource_column = self.cluster.resources.column(resource)
        if resource_column is None:
            return np.zeros(self.cluster.nodes.count, np.int64)
        return self.rows.allocatable[:, resource_column]

    def shortfall(self) -> npt.NDArray[np.float64]:
        """Return the largest share of a request that each node lacks: 0.25 if it has 3 of 4 CPUs, 0 if all fit."""
        worst_shortfall = np.zeros(self.cluster.nodes.count)
        for resource_name, amount in self.requests.items():
            worst_shortfall = np.maximum(worst_shortfall, (amount - self.free(resource_name)) / amount)
        return worst_shortfall

    def closest_rows(self, node_rows: Ints, max_rows: int) -> Ints:
        """Return the nodes that come closest to fitting the pod's requests. Ties go by name, with n2 before n10."""
        node_names = self.cluster.nodes.names
        shortfalls = self.shortfall()
        sorted_rows = sorted(
            node_rows.tolist(),
            key=lambda row: (round(float(shortfalls[row]), 6), len(node_names[row]), node_names[row]),
        )
        return np.array(sorted_rows[:max_rows], np.int64)


def typo_steps(pod: Pod, session: Session) -> CandidateSteps:
    """Return a correction for each likely typo in a pod's spec, such as `pool: genral` if nodes have `general`."""
    suspects = near_misses(WorkloadKey("Pod", pod.namespace, pod.name), pod.spec, ("spec",), Vocabulary(session))
    return tuple(
        CandidateStep(FixKind.TYPO, suspect.text, (PodPatch(suspect.operations),), evidence=suspect.evidence)
        for suspect in suspects
    )


def as_unbound_pod(pod: Pod | PodRecord) -> Pod:
    """Return a pod that can be scheduled: an existing pod without its nodeName, or a new pod unchanged."""
    if isinstance(pod, Pod):
        return pod
    source_pod = pod.pod.source
    assert source_pod is not None
    if not source_pod.spec.node_name:
        return source_pod
    return replace(source_pod, spec=replace(source_pod.spec, node_name=""))
